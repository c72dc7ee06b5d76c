// How daemon and supervisor end together. Only a daemon can save what guests have on their way: it
// may finish what it does, and if it is killed before, another one is started to save it. A hot
// swap is an end, too: the supervisor becomes another program (hand_over.hh). So is a renewal,
// after which the daemon goes on.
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
#include "store/crash_point.hh"

namespace vxs::supervisor {

namespace {

/// After two deaths at one record the daemon's history leaves it out, so a third one may succeed.
constexpr int kDeathsInStop = 3;
/// For a service manager that is busy, at a hot swap.
constexpr std::chrono::seconds kManagerPatience{2};
/// No client is accepted meanwhile.
constexpr int kVersionPatienceMs = 5000;

/// True if `file --version` succeeds in time.
bool tells_its_version(const std::string& file) {
  const auto binary = Binary::open(file);
  const auto pair = Channel::make_pair();
  if (!binary || !pair) return false;
  auto child = Child::start(*binary, {file, "--version"}, pair->second.get());
  if (!child) return false;
  pollfd ended{child->fd(), POLLIN, 0};
  if (::poll(&ended, 1, kVersionPatienceMs) != 1) child->signal(SIGKILL);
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
    // Each start ends with an error, and somebody has mended the configuration that it names.
    if (number == SIGHUP && !is_ready() && ever_ready_ && WIFEXITED(previous_status_) &&
        WEXITSTATUS(previous_status_) != 0 && !is_journal_failure(previous_status_)) {
      spdlog::info("supervisor: the next daemon takes the configuration file as it is now");
      release(std::string(kConfigurationName));
    }
    // Before the daemon is ready it may not handle signals yet, and they would kill it.
    if (is_ready()) {
      child_.signal(number);
    } else if (number == SIGHUP) {
      owes_hangup_ = true;  // it may have read its configuration already
    }
  }
}

/// A daemon that is not ready would die of the signal, so only a second one is passed on.
void Supervisor::handle_stop(int number) {
  const bool waits = !is_ready() && !stopping_;
  stop();
  if (waits) {
    spdlog::info("supervisor: stopping when the daemon is ready; a second signal ends it at once");
    if (!child_) restart_at_ = Clock::now();
    backoff_ = std::chrono::milliseconds(0);
  } else if (child_) {
    child_.signal(number);
  } else {
    exit_code_ = 0;
  }
}

void Supervisor::stop() {
  if (!std::exchange(stopping_, true)) manager_.say("STOPPING=1");
}

/// True if the daemon was killed, or was about to hand over to a program that nobody wants any
/// more.
bool Supervisor::must_finish_stop(int status) {
  const bool was_cut_short =
      WIFSIGNALED(status) || is_journal_failure(status) || acceptor_.is_held();
  return stopping_ && must_go_on() && was_cut_short && !watchdog_.has_aborted() && may_retry();
}

/// Restarts have no limit, except to finish a stop.
bool Supervisor::may_retry() noexcept { return !stopping_ || ++deaths_in_stop_ <= kDeathsInStop; }

// --- hot swap ----------------------------------------------------------------

/// After HELD nothing is kept that the daemon does not know.
void Supervisor::hold(bool held) {
  acceptor_.hold(held);
  if (!held) return;
  VXS_CRASH_POINT("supervisor-hold-read");
  for (const auto& [name, fd] : kept_.all()) {
    channel_.queue(Message{
        .type = MessageType::kNumber, .value = static_cast<std::uint64_t>(fd.get()), .name = name});
  }
  channel_.queue(Message{.type = MessageType::kHeld});
  VXS_CRASH_POINT("supervisor-held");
}

/// The daemon ended, and left everything ready for another program.
void Supervisor::hand_over() {
  const HandOver order = *std::exchange(hand_over_, std::nullopt);
  ready_since_.reset();
  const auto find_kept = [this](const std::string& name) { return kept_.find(name); };
  spdlog::info("supervisor: becoming {}", order.file);
  VXS_CRASH_POINT("supervisor-becoming");
  if (manager_.active()) {
    // The other program sends no WATCHDOG=1, and nobody else may hold its clients.
    for (const auto& [name, fd] : kept_.all()) manager_.remove(name);
    manager_.say("WATCHDOG_USEC=0");
    if (!manager_.send_all(find_kept, kManagerPatience)) {
      spdlog::warn(
          "supervisor: the service manager does not read: clients that {} closes may wait for "
          "their end until the service does",
          order.file);
    }
    VXS_CRASH_POINT("supervisor-let-go");
  }
  // Signals that come later are the other program's.
  handle_signal();
  const auto error =
      stopping_ ? process::StartError{"it is to stop first"} : become(order, find_kept);
  remove_prepared(order);
  VXS_CRASH_POINT("supervisor-not-become");
  spdlog::error("supervisor: {}; starting the daemon again", error.text);
  for (const auto& [name, fd] : kept_.all()) manager_.store(name);
  if (manager_.watchdog().count() > 0) {
    manager_.say("WATCHDOG_USEC=" + std::to_string(manager_.watchdog().count()));
  }
  backoff_ = std::chrono::milliseconds(0);
  retry_later();
}

// --- renewal -----------------------------------------------------------------

void Supervisor::renew() {
  const process::Descriptor channel = std::exchange(renewal_, {});
  const std::string file = installed_since();
  if (file.empty() || stopping_) return;
  // A service manager ends the daemon with this process, and would start that file again and again.
  if (manager_.active() && !tells_its_version(file)) {
    return spdlog::error("supervisor: {} does not run here; going on as before", file);
  }
  spdlog::info("supervisor: becoming {} of a later version", file);
  std::vector<std::string> variables = manager_.variables();
  variables.push_back(kept_.pass_on());
  const auto error = become_installed(file, channel.get(), std::move(variables));
  kept_.take_back();
  spdlog::error("supervisor: {}; going on as before", error.text);
}

}  // namespace vxs::supervisor
