// Shutdown, hot swap (handover.hh) and re-exec of the supervisor.
//
// Only the daemon can save in-flight guest data. The supervisor therefore lets it complete its
// shutdown, and starts another daemon to save the data if the first is killed.
#include <poll.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <string>
#include <utility>

#include "daemon/supervisor/supervisor.hh"
#include "store/base/crash_point.hh"

namespace vxs::supervisor {

namespace {

/// The history writer skips a journal record after crashing on it twice. Allowing three restarts
/// therefore lets the shutdown complete despite such a record.
constexpr int kMaxShutdownRestarts = 3;
/// How long a hot swap waits for a busy service manager.
constexpr std::chrono::seconds kManagerTimeout{2};
/// Timeout for the --version check. No clients are accepted while it runs.
constexpr int kVersionCheckTimeoutMs = 5000;

/// Returns true if `file --version` succeeds before the timeout.
bool is_runnable(const std::string& file) {
  const auto binary = Binary::open(file);
  const auto pair = Channel::make_pair();
  if (!binary || !pair) return false;
  auto child = Child::start(*binary, {file, "--version"}, pair->second.get());
  if (!child) return false;
  pollfd exited{child->fd(), POLLIN, 0};
  if (::poll(&exited, 1, kVersionCheckTimeoutMs) != 1) child->signal(SIGKILL);
  return child->reap() == 0;
}

}  // namespace

void Supervisor::handle_signal() {
  signalfd_siginfo info{};
  while (::read(signals_.get(), &info, sizeof(info)) == sizeof(info)) {
    const int number = static_cast<int>(info.ssi_signo);
    if (number == SIGTERM || number == SIGINT) {
      handle_stop(number);
      continue;
    }
    // If every restart fails with an error status, SIGHUP probably means that the administrator has
    // corrected the configuration file.
    if (number == SIGHUP && !is_ready() && ever_ready_ && WIFEXITED(previous_status_) &&
        WEXITSTATUS(previous_status_) != 0 && !is_journal_failure(previous_status_)) {
      spdlog::info("supervisor: the configuration file will be reloaded at the next restart");
      release(std::string(kConfigurationName));
    }
    // A daemon that is not ready may not have installed its signal handlers, so the signal could
    // kill it.
    if (is_ready()) {
      child_.signal(number);
    } else if (number == SIGHUP) {
      sighup_pending_ = true;  // The daemon may already have read the old configuration.
    }
  }
}

/// Handles SIGTERM and SIGINT. The signal would kill a daemon that is not ready, so the first one
/// is deferred until READY. A second signal is forwarded immediately.
void Supervisor::handle_stop(int number) {
  const bool defer = !is_ready() && !stopping_;
  begin_shutdown();
  if (defer) {
    spdlog::info(
        "supervisor: shutdown deferred until the daemon is ready; send the signal again to stop "
        "immediately");
    if (!child_) restart_at_ = Clock::now();
    backoff_ = std::chrono::milliseconds(0);
  } else if (child_) {
    child_.signal(number);
  } else {
    exit_code_ = 0;
  }
}

void Supervisor::begin_shutdown() {
  if (!std::exchange(stopping_, true)) manager_.notify("STOPPING=1");
}

/// Returns true if another daemon must be started to complete the shutdown, because this one was
/// killed, had a journal failure, or was preparing a hot swap that the shutdown has cancelled.
bool Supervisor::must_resume_shutdown(int status) {
  const bool interrupted = WIFSIGNALED(status) || is_journal_failure(status) || acceptor_.is_held();
  return stopping_ && may_have_clients() && interrupted && !watchdog_.has_aborted() &&
         consume_restart();
}

/// Returns true if another restart is allowed. Restarts are limited and counted only during
/// shutdown.
bool Supervisor::consume_restart() noexcept {
  return !stopping_ || ++shutdown_restarts_ <= kMaxShutdownRestarts;
}

// --- Hot swap ----------------------------------------------------------------

/// Stops or resumes accepting clients. When stopping, sends the number of every kept descriptor to
/// the daemon, followed by HELD.
void Supervisor::hold(bool held) {
  acceptor_.hold(held);
  if (!held) return;
  VXS_CRASH_POINT("supervisor-hold-read");
  for (const auto& [name, fd] : kept_.all()) {
    channel_.queue(Message{.type = MessageType::kFdNumber,
                           .value = static_cast<std::uint64_t>(fd.get()),
                           .name = name});
  }
  channel_.queue(Message{.type = MessageType::kHeld});
  VXS_CRASH_POINT("supervisor-held");
}

/// Executes the handover plan after the daemon has exited. Restarts the daemon if that fails.
void Supervisor::hand_over() {
  const HandoverPlan plan = *std::exchange(handover_plan_, std::nullopt);
  ready_since_.reset();
  const auto find_kept = [this](const std::string& name) { return kept_.find(name); };
  spdlog::info("supervisor: hot swap: executing {}", plan.file);
  VXS_CRASH_POINT("supervisor-handover-started");
  if (manager_.active()) {
    // Empty the descriptor store, because extra copies would keep connections open after the new
    // program closes them. Also disable the watchdog, because that program does not send
    // WATCHDOG=1.
    for (const auto& [name, fd] : kept_.all()) manager_.remove(name);
    manager_.notify("WATCHDOG_USEC=0");
    if (!manager_.send_all(find_kept, kManagerTimeout)) {
      spdlog::warn(
          "supervisor: cannot clear the descriptor store: the service manager is not responding; "
          "connections that {} closes may stay open until the service stops",
          plan.file);
    }
    VXS_CRASH_POINT("supervisor-store-cleared");
  }
  // Handle pending signals now. Later signals are delivered to the new program.
  handle_signal();
  const auto error = stopping_ ? Error{.message = "hot swap cancelled by a shutdown request"}
                               : exec_handover(plan, find_kept);
  remove_staged_files(plan);
  VXS_CRASH_POINT("supervisor-exec-failed");
  spdlog::error("supervisor: {}; restarting the daemon", error.message);
  for (const auto& [name, fd] : kept_.all()) manager_.store(name);
  if (manager_.watchdog().count() > 0) {
    manager_.notify("WATCHDOG_USEC=" + std::to_string(manager_.watchdog().count()));
  }
  backoff_ = std::chrono::milliseconds(0);
  schedule_restart();
}

// --- Re-exec -----------------------------------------------------------------

void Supervisor::reexec() {
  const Descriptor channel = std::exchange(reexec_channel_, {});
  const std::string file = upgraded_binary_path();
  if (file.empty() || stopping_) return;
  // Check that the new binary runs. If it crashed after the exec, the service manager would
  // terminate the daemon and then restart the broken binary in a loop.
  if (manager_.active() && !is_runnable(file)) {
    return spdlog::error(
        "supervisor: cannot re-execute {}: its --version check failed; continuing with the current "
        "version",
        file);
  }
  spdlog::info("supervisor: re-executing the updated binary {}", file);
  std::vector<std::string> variables = manager_.environment();
  variables.push_back(kept_.prepare_exec());
  const auto error = exec_supervisor(file, channel.get(), std::move(variables));
  kept_.cancel_exec();
  spdlog::error("supervisor: {}; continuing with the current version", error.message);
}

}  // namespace vxs::supervisor
