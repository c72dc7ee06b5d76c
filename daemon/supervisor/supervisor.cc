#include "daemon/supervisor/supervisor.hh"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/crash_record.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/instance.hh"
#include "daemon/process/lock_holder.hh"
#include "daemon/process/pid_file.hh"
#include "daemon/process/signals.hh"
#include "store/base/clocks.hh"
#include "store/base/crash_point.hh"
#include "store/base/error_text.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"
#include "store/base/unix_socket.hh"
#include "store/base/version.hh"

namespace vxs::supervisor {
namespace {

using namespace std::chrono_literals;

constexpr auto kMinBackoff = 10ms;
constexpr auto kBackoffResetUptime = 1s;
/// See kPlannedRestartExitCode.
constexpr int kMaxQuickRestarts = 10;
constexpr auto kQuickRestartDelay = 100ms;
/// As in vxenstored.service. An idle daemon sends a heartbeat every ten seconds anyway.
constexpr auto kDefaultWatchdog = 30'000ms;
/// Launchers change the limits directly after the start, so the interval doubles from then on.
constexpr auto kMinLimitCheckInterval = 5s;
constexpr auto kMaxLimitCheckInterval = 60s;
constexpr auto kManagerRetryDelay = 1s;
/// See Supervisor::stop_child().
constexpr auto kStopRetryDelay = 200ms;
/// See Supervisor::accept().
constexpr auto kMaxReceiveDelay = 10ms;
constexpr int kPollErrorDelayMs = 100;
constexpr int kMessagesPerIteration = 64;
/// Descriptors reserved for files that the daemon and the supervisor open themselves. The daemon
/// has the same RLIMIT_NOFILE and must be able to receive every kept descriptor.
constexpr std::uint64_t kReservedDescriptors = 256;

std::string crash_cause(std::optional<int> wait_status) {
  // sigabbrev_np() would need glibc 2.32.
  constexpr std::pair<int, const char*> kNames[] = {
      {SIGSEGV, "SIGSEGV"}, {SIGABRT, "SIGABRT"}, {SIGKILL, "SIGKILL"}, {SIGBUS, "SIGBUS"},
      {SIGILL, "SIGILL"},   {SIGFPE, "SIGFPE"},   {SIGSYS, "SIGSYS"},   {SIGTERM, "SIGTERM"}};
  if (!wait_status) return "cause unknown";
  std::string text = describe_status(*wait_status);
  for (const auto& [number, name] : kNames) {
    if (WIFSIGNALED(*wait_status) && WTERMSIG(*wait_status) == number) return text + ", " + name;
  }
  return text;
}

/// The history writer skips a journal record after crashing on it twice. Allowing three restarts
/// therefore lets the shutdown complete despite such a record.
constexpr int kMaxShutdownRestarts = 3;
/// Enough for the daemon to attribute repeated crashes to a guest, and to start without it.
constexpr std::uint64_t kMaxTakeoverStarts = 5;
/// How long an exit or a hot swap waits for a busy service manager.
constexpr std::chrono::seconds kManagerTimeout{10};

}  // namespace

// --- Start-up ----------------------------------------------------------------

Result<int> run(const Options& options) {
  // The process name would otherwise be "oxenstored" if Debian's launcher started this process.
  (void)::prctl(PR_SET_NAME, "vxenstored");
  const auto limit = process::raise_descriptor_limit();
  auto binary = VXS_TRY(Binary::open(options.binary));
  auto signals = VXS_TRY(process::open_signals());
  spdlog::info("supervisor: version {}", version());
  Supervisor supervisor(options, std::move(binary), std::move(signals),
                        limit - std::min(kReservedDescriptors, limit / 2));
  VXS_TRY(options.channel >= 0 ? supervisor.adopt(options.channel) : supervisor.request_transfer());
  return supervisor.run();
}

Supervisor::Supervisor(const Options& options, Binary binary, Descriptor signals,
                       std::size_t max_descriptors)
    : options_(options),
      signals_(std::move(signals)),
      parent_(::getppid()),
      acceptor_(kept_, max_descriptors),
      selector_({std::move(binary), options.command}),
      limit_check_interval_(kMinLimitCheckInterval),
      limit_check_at_(Clock::now() + kMinLimitCheckInterval) {
  std::vector<KeptDescriptor> passed;
  manager_ = ServiceManager::from_environment(passed);
  if (!passed.empty()) {
    spdlog::info("supervisor: restored {} from the service manager",
                 plural(passed.size(), "descriptor"));
  }
  kept_.adopt_stored(std::move(passed));
  for (const auto& [name, fd] : options_.inherited) {
    kept_.keep(name, Descriptor(fd));
    acceptor_.reserve_name(name);
  }
  has_predecessor_ = !kept_.all().empty();
  if (options_.takeover_timeout) takeover_deadline_ = Clock::now() + *options_.takeover_timeout;
  // Restart the watchdog, which an earlier hot swap to C xenstored may have disabled.
  if (!options_.inherited.empty()) manager_.resume_monitoring();
  if (!options_.watchdog) {
    const auto managed = std::chrono::duration_cast<std::chrono::milliseconds>(manager_.watchdog());
    options_.watchdog = managed != 0ms ? managed : kDefaultWatchdog;
  }
}

Result<void> Supervisor::adopt(int channel) {
  ucred peer{};
  socklen_t size = sizeof(peer);
  if (::getsockopt(channel, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) {
    return os_error("cannot identify the daemon to adopt", errno);
  }
  child_ = VXS_TRY(Child::adopt(peer.pid));
  channel_ = Channel(Descriptor(channel));
  kept_.restore_after_exec();
  marked_socket_ = kept_.socket_path();
  starts_ = 1;
  ever_ready_ = true;
  options_.on_ready = nullptr;
  spdlog::warn(
      "supervisor: resuming after a supervisor re-exec; adopted the running daemon (pid {})",
      child_.pid());
  send_hello();
  return {};
}

Result<void> Supervisor::request_transfer() {
  if (!manager_.is_managed()) return {};
  auto arguments = VXS_TRY(receive_transfer(options_.socket, kept_, manager_));
  if (arguments.empty()) return {};
  selector_.set_arguments(std::move(arguments));
  for (const auto& [name, fd] : kept_.all()) acceptor_.reserve_name(name);
  has_predecessor_ = true;
  marked_socket_ = kept_.socket_path();  // The previous supervisor leaves the marker in place.
  spdlog::info("supervisor: received {} from the previous supervisor; clients stay connected",
               plural(kept_.all().size(), "descriptor"));
  return {};
}

Result<int> Supervisor::run() {
  mark_running();
  if (!child_) start_child();
  while (!exit_code_ && !takeover_error_) run_once();
  if (takeover_error_) {
    (void)leave_service_manager();
    broker_.stop_processes();
    // The service manager and a daemon that is blocked in the kernel may still have copies.
    for (const char* lock : process::kInstanceLocks) process::FileLock::release(kept_.find(lock));
    clear_running_marker();
    return tl::unexpected(*takeover_error_);
  }
  const bool restarts = stopping_ && manager_.is_managed() && !stop_requested_;
  (void)manager_.send_all([this](const std::string& name) { return kept_.find(name); },
                          restarts ? kManagerTimeout : 0s);
  const auto is_lost_client = [&](const auto& entry) {
    return entry.first.starts_with(kClientPrefix) &&
           !(restarts && manager_.is_stored(entry.first)) && is_connected(entry.second);
  };
  if (std::ranges::any_of(kept_.all(), is_lost_client)) {
    record_disconnect(restarts ? "vxenstored was restarted while systemd was not responding"
                               : process::kStopCause);
  }
  clear_running_marker();
  process::remove_emptied_pid_file(kept_.find(process::kPidFileLock));  // after a failed start
  // kRestartExitCode has no effect if systemd itself is stopping the unit.
  return restarts ? kRestartExitCode : *exit_code_;
}

// --- Daemon lifecycle --------------------------------------------------------

void Supervisor::start_child() {
  restart_at_.reset();
  auto pair = Channel::make_pair();
  VXS_CRASH_POINT("supervisor-restarting");
  selector_.prepare_start();
  const Program& program = selector_.current();
  auto child = pair ? Child::start(program.binary, program.arguments, pair->second.get())
                    : Result<Child>(tl::unexpected(pair.error()));
  if (!child) {
    spdlog::error("supervisor: {}", child.error().text());
    if (abandon_takeover_if_due(child.error().text())) return;
    if (may_have_clients() && consume_restart()) return schedule_restart();
    exit_code_ = EXIT_FAILURE;
    return;
  }
  VXS_CRASH_POINT("supervisor-forked");
  child_ = std::move(*child);
  channel_ = Channel(std::move(pair->first));
  ready_since_.reset();
  child_stopping_ = false;
  acceptor_.hold(false);
  handover_plan_.reset();
  handover_invalid_ = false;
  ++starts_;
  send_hello();
  for (const auto& [name, fd] : kept_.all()) {
    channel_.queue(Message{.type = MessageType::kKept, .name = name});
  }
  channel_.queue(Message{.type = MessageType::kStart,
                         .flags = selector_.start_flags(),
                         .value = starts_,
                         .extra = static_cast<std::uint64_t>(previous_status_)});
  VXS_CRASH_POINT("supervisor-greeting");
}

void Supervisor::send_hello() {
  const auto interval = std::chrono::duration_cast<std::chrono::microseconds>(*options_.watchdog);
  channel_.queue(Message{.type = MessageType::kHello,
                         .flags = manager_.is_managed() ? kManagedFlag : std::uint16_t{0},
                         .value = static_cast<std::uint64_t>(::getpid()),
                         .extra = static_cast<std::uint64_t>(interval.count())});
  watchdog_.reset();
  reset_watchdog();
}

void Supervisor::receive() {
  receive_at_.reset();
  Message message;
  for (int i = 0; i < kMessagesPerIteration; ++i) {
    switch (channel_.receive(message)) {
      case Channel::ReceiveResult::kMessage:
        handle(message);
        break;
      case Channel::ReceiveResult::kMalformed:
        spdlog::warn("supervisor: ignoring a malformed message from the daemon");
        break;
      case Channel::ReceiveResult::kWouldBlock:
        return;
      case Channel::ReceiveResult::kClosed:
        channel_ = Channel();
        watchdog_.expect_exit();
        return;
    }
  }
}

void Supervisor::handle(Message& message) {
  reset_watchdog();
  if (message.type != MessageType::kExec) selector_.cancel_update();
  switch (message.type) {
    case MessageType::kReady:
      if (!is_ready()) handle_ready(message.value);
      return;
    case MessageType::kKeep:
      if (!message.fd) {
        spdlog::error(
            "supervisor: cannot receive descriptor '{}'; it will not survive a daemon restart",
            message.name);
        return;
      }
      VXS_CRASH_POINT("supervisor-keep-read");
      kept_.keep(message.name, std::move(message.fd));
      if (!message.name.starts_with(kClientPrefix)) mark_running();
      VXS_CRASH_POINT("supervisor-kept");
      return;
    case MessageType::kRelease:
      return release(message.name);
    case MessageType::kStopping:
      child_stopping_ = true;
      repeat_stop_at_.reset();
      reset_watchdog();
      return begin_shutdown();
    case MessageType::kCrashAttributed:
      backoff_ = 0ms;
      return;
    case MessageType::kHold:
      return hold(message.value != 0);
    case MessageType::kHandover:
      handover_plan_ = message.fd ? read_handover_plan(message.fd.get()) : std::nullopt;
      handover_invalid_ = !handover_plan_;
      VXS_CRASH_POINT("supervisor-handover-read");
      return;
    case MessageType::kReexec:
      reexec_channel_ = std::move(message.fd);
      return;
    case MessageType::kRequest:
      return broker_.handle(Channel(std::move(message.fd)), &selector_.current());
    case MessageType::kArgument:
      return selector_.add_argument(std::move(message.name));
    case MessageType::kExec:
      return selector_.handle_exec(message);
    case MessageType::kTakenOver:
      return selector_.taken_over();
    default:  // kAlive only resets the watchdog. Unknown types from later versions are ignored.
      return;
  }
}

void Supervisor::handle_ready(std::uint64_t capacity) {
  ready_since_ = Clock::now();
  if (std::exchange(takeover_deadline_, std::nullopt)) (void)save_crashes();
  limit_check_interval_ = kMinLimitCheckInterval;
  limit_check_at_ = std::min(limit_check_at_, *ready_since_ + kMinLimitCheckInterval);
  acceptor_.set_capacity(capacity);
  kept_.release_unclaimed();
  selector_.end_trial();
  VXS_CRASH_POINT("supervisor-ready");
  reset_watchdog();
  if (std::exchange(sighup_pending_, false)) child_.signal(SIGHUP);
  offer_transfer();
  if (!std::exchange(ever_ready_, true)) notify_ready();
  if (stopping_) stop_child();  // Deliver the deferred shutdown request.
}

void Supervisor::notify_ready() {
  if (!stopping_) manager_.notify("READY=1");
  if (options_.on_ready) options_.on_ready();
}

void Supervisor::reset_watchdog() {
  auto timeout = is_ready()           ? *options_.watchdog
                 : may_have_clients() ? options_.start_timeout
                                      : 0ms;
  if (takeover_deadline_) {
    const auto remaining = *takeover_deadline_ - Clock::now();
    timeout = std::max(std::chrono::ceil<std::chrono::milliseconds>(remaining), kStopRetryDelay);
  }
  // During shutdown the daemon waits for disk I/O without sending heartbeats.
  if (child_stopping_ && timeout != 0ms) timeout = std::max(timeout, options_.start_timeout);
  watchdog_.feed(timeout);
}

void Supervisor::handle_silence(Clock::time_point now) {
  const pid_t pid = child_.pid();
  // An uninterruptible wait, as for a hung file system, prevents a process from exiting. It will
  // never execute its own code again, so it cannot interfere with its successor.
  if (process::is_exiting(pid)) {
    if (child_.has_exited()) return handle_exit(pid, child_.reap());
    spdlog::error("supervisor: the daemon (pid {}) is blocked in the kernel and cannot exit", pid);
    stuck_children_.push_back(std::exchange(child_, Child()));
    return handle_exit(pid, watchdog_.has_aborted() ? std::optional<int>(SIGKILL) : std::nullopt);
  }
  if (!watchdog_.has_aborted() && child_.is_stopped_by_debugger()) return reset_watchdog();
  if (const int signal = watchdog_.expire(now); signal != 0) {
    spdlog::error("supervisor: the daemon is not responding; sending {} to restart it",
                  signal == SIGKILL ? "SIGKILL" : "SIGABRT");
    child_.signal(signal);
  }
}

void Supervisor::handle_exit(pid_t pid, std::optional<int> known_status) {
  // Process the remaining messages first, because they may include EXEC or HANDOVER.
  while (channel_) {
    Message message;
    const auto received = channel_.receive(message);
    if (received == Channel::ReceiveResult::kMessage) handle(message);
    if (received == Channel::ReceiveResult::kWouldBlock ||
        received == Channel::ReceiveResult::kClosed)
      break;
  }
  channel_ = Channel();
  broker_.kill_processes();
  VXS_CRASH_POINT("supervisor-reaped");
  watchdog_.stop();
  repeat_stop_at_.reset();
  receive_at_.reset();
  reexec_channel_.reset();
  kept_.claim_all();
  // The wait status of an adopted or stuck daemon is not available.
  const int status = known_status.value_or(stopping_ ? 0 : SIGKILL);
  // A live update, hot swap or shutdown that the daemon had already begun takes precedence.
  if (handover_plan_ || selector_.update_pending() || stopping_) successor_ = Channel();
  if (successor_) return finish_transfer();
  if (handover_plan_ && !stopping_) return hand_over();
  if (handover_plan_) remove_staged_files(*handover_plan_);
  if (selector_.update_pending()) {
    selector_.begin_trial();
    return restart_now();
  }
  // These signals can only kill a daemon that is still starting.
  const bool is_terminated =
      WIFSIGNALED(status) && (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT);
  if (stopping_ && is_terminated) {
    exit_code_ = 0;
    return;
  }
  if (selector_.is_on_trial()) return roll_back_update(status);
  if (takeover_deadline_ && !stopping_) {
    const std::string cause =
        watchdog_.has_aborted() ? "not responding" : crash_cause(known_status);
    if (status == 0) takeover_deadline_ = Clock::now();  // It would not be restarted.
    if (abandon_takeover_if_due(cause)) return;
  }
  // A clean exit before the first READY means that another instance is already running
  // (daemon/process/second_start.hh). Report readiness so that the service manager or parent
  // process stops waiting.
  if (status == 0 && !ever_ready_ && !stopping_) notify_ready();
  const bool restartable = may_have_clients() || is_terminated;
  // A shutdown that arrives during a planned restart is completed by the next daemon.
  if (is_planned_restart(status) && consume_restart() && schedule_planned_restart()) {
    previous_status_ = status;
    return;
  }
  // The loader's message went to standard error, which may be /dev/null.
  if (is_load_failure(status) && !is_ready() && restartable && !stopping_) {
    if (const auto loaded = selector_.current().binary.check_loadable(); !loaded) {
      spdlog::error("supervisor: cannot restart the daemon: {}; clients stay connected; retrying",
                    loaded.error().text());
    }
    return schedule_restart();  // No daemon has run, so previous_status_ still applies.
  }
  if (status != 0 && (restartable || WIFSIGNALED(status)))
    record_crash((watchdog_.has_aborted() ? "not responding, " : "") + crash_cause(known_status));
  if (!must_resume_shutdown(status) &&
      (stopping_ || !restartable || (status == 0 && !handover_invalid_))) {
    exit_code_ = shell_status(status);
    return;
  }
  if (is_ready() && Clock::now() - *ready_since_ >= kBackoffResetUptime) backoff_ = 0ms;
  previous_status_ = status;
  spdlog::error(
      "supervisor: daemon (pid {}) exited unexpectedly ({}); clients stay connected ({} "
      "kept); restarting{}",
      pid, describe_status(status), plural(kept_.all().size(), "descriptor"),
      backoff_ == 0ms ? std::string() : " in " + std::to_string(backoff_.count()) + " ms");
  schedule_restart();
}

bool Supervisor::schedule_planned_restart() {
  if (is_ready() && Clock::now() - *ready_since_ >= kBackoffResetUptime) quick_restarts_ = 0;
  const bool is_spinning = quick_restarts_ == kMaxQuickRestarts;
  if (is_spinning && !is_ready()) return false;
  if (!is_spinning) ++quick_restarts_;
  spdlog::info("supervisor: restarting the daemon at its request; clients stay connected");
  ready_since_.reset();
  restart_at_ = Clock::now() + (is_spinning ? kQuickRestartDelay : 0ms);
  return true;
}

void Supervisor::record_crash(std::string_view cause) {
  constexpr std::size_t kMaxUnsavedCrashes = 1000;
  if (marked_socket_.empty()) return;
  if (unsaved_crashes_.size() == kMaxUnsavedCrashes) unsaved_crashes_.pop_front();
  unsaved_crashes_.emplace_back(unix_time_us(), cause);
  if (const auto saved = save_crashes(); !saved)
    spdlog::warn("supervisor: {}; retrying later", saved.error().text());
}

Result<void> Supervisor::save_crashes() {
  // If the stock daemon resumes, the host has had a failed takeover rather than crashes.
  if (takeover_deadline_) return {};
  for (; !unsaved_crashes_.empty() && !marked_socket_.empty(); unsaved_crashes_.pop_front()) {
    const std::string path = process::crash_record_path(marked_socket_);
    const auto& [time_us, cause] = unsaved_crashes_.front();
    if (const auto recorded = process::record_crash(path, time_us, cause); !recorded)
      return os_error("cannot record the crash in " + path, recorded.error());
  }
  return {};
}

void Supervisor::record_disconnect(std::string_view cause) {
  if (marked_socket_.empty()) return;
  spdlog::warn("supervisor: socket clients lose their connections: {}", cause);
  if (const auto recorded = process::record_disconnect(marked_socket_, cause); !recorded)
    spdlog::warn("supervisor: {}", recorded.error().text());
}

void Supervisor::mark_running() {
  const std::string socket = kept_.socket_path();
  if (socket.empty()) return;
  const bool is_first = marked_socket_.empty();
  if (socket != marked_socket_) clear_running_marker();
  marked_socket_ = socket;
  if (process::set_running_marker(socket) && is_first) {
    spdlog::error("supervisor: the previous supervisor or its daemon did not shut down cleanly");
    record_crash(process::kSupervisorCrashCause);
    if (!has_predecessor_)
      record_disconnect("vxenstored was restarted after a crash of both processes");
  }
}

void Supervisor::clear_running_marker() {
  if (!marked_socket_.empty()) process::clear_running_marker(std::exchange(marked_socket_, {}));
}

void Supervisor::roll_back_update(int status) {
  selector_.roll_back(status);
  // An error status only means that the new binary has refused the update.
  if (WIFSIGNALED(status) && (selector_.start_flags() & kUpdateTimedOut) == 0)
    record_crash(crash_cause(status) + ", in a live update");
  previous_status_ = status;
  restart_now();
}

void Supervisor::restart_now() {
  backoff_ = 0ms;
  start_child();
}

void Supervisor::schedule_restart() {
  ready_since_.reset();
  restart_at_ = Clock::now() + backoff_;
  backoff_ = std::min(std::max(2 * backoff_, std::chrono::milliseconds(kMinBackoff)),
                      options_.backoff_max);
}

void Supervisor::release(const std::string& name) {
  if (name == process::kPidFileLock) process::remove_emptied_pid_file(kept_.find(name));
  if (kept_.release(name)) acceptor_.cancel_backoff();
}

// --- Timers and main loop ----------------------------------------------------

void Supervisor::check_deadlines(Clock::time_point now) {
  if (const auto deadline = watchdog_.deadline(); deadline && now >= *deadline) handle_silence(now);
  for (Child& stuck : stuck_children_) {
    if (stuck.has_exited()) (void)stuck.reap();
  }
  std::erase_if(stuck_children_, [](const Child& stuck) { return !stuck; });
  if (selector_.check_deadline(now)) {
    if (!child_) return roll_back_update(previous_status_);  // The new binary could not be forked.
    child_.signal(SIGKILL);
  }
  acceptor_.check_deadline(now);
  if (restart_at_ && now >= *restart_at_) start_child();
  if (repeat_stop_at_ && now >= *repeat_stop_at_) stop_child();
  manager_.heartbeat(now);
  if (now >= limit_check_at_) {
    if (child_) limits_.propagate(child_.pid());
    (void)save_crashes();
    limit_check_at_ = now + limit_check_interval_;
    limit_check_interval_ = std::min(2 * limit_check_interval_, kMaxLimitCheckInterval);
  }
}

int Supervisor::poll_timeout(Clock::time_point now) const {
  auto next = limit_check_at_;
  if (manager_.has_pending()) next = std::min(next, now + kManagerRetryDelay);
  for (const Deadline& deadline :
       {restart_at_, watchdog_.deadline(), acceptor_.retry_at(), selector_.trial_deadline(),
        manager_.next_heartbeat(), manager_.next_store(), receive_at_, repeat_stop_at_}) {
    if (deadline) next = std::min(next, *deadline);
  }
  // Round up, because waking just before the deadline would cause a busy loop.
  const auto remaining = std::chrono::ceil<std::chrono::milliseconds>(next - now);
  return static_cast<int>(std::max(remaining, 0ms).count());
}

/// Runs one loop iteration. Messages from the daemon are always handled before its exit.
void Supervisor::run_once() {
  // After a re-exec, the new supervisor assumes that every descriptor is stored.
  if (reexec_channel_) manager_.store_delayed();
  manager_.send_pending([this](const std::string& name) { return kept_.find(name); });
  channel_.send_pending([this](const std::string& name) {
    VXS_CRASH_POINT("supervisor-sending-fd");
    return kept_.find(name);
  });
  // Re-exec only when both the daemon and the service manager have received every client.
  if (reexec_channel_ && !channel_.has_pending() && !manager_.has_pending()) reexec();

  const int channel_events = (receive_at_ ? 0 : POLLIN) | (channel_.has_pending() ? POLLOUT : 0);
  std::vector<pollfd> watched{{signals_.get(), POLLIN, 0},
                              {child_.fd(), POLLIN, 0},
                              {channel_.fd(), static_cast<short>(channel_events), 0},
                              {manager_.has_pending() ? manager_.fd() : -1, POLLOUT, 0},
                              {can_transfer() ? transfer_listener_->fd() : -1, POLLIN, 0}};
  const auto first_process = std::ssize(watched);
  broker_.watch(watched);
  const auto first_listener = std::ssize(watched);
  if (acceptor_.is_active() && !takeover_deadline_) {
    for (const int fd : kept_.listeners()) watched.push_back({fd, POLLIN, 0});
  }
  if (::poll(watched.data(), watched.size(), poll_timeout(Clock::now())) < 0) {
    if (errno != EINTR)
      (void)::poll(nullptr, 0, kPollErrorDelayMs);  // Avoid spinning on a persistent error.
    return;
  }
  // Handle messages first, because signals are forwarded only after READY.
  if (watched[2].revents != 0 || receive_at_) receive();
  if (watched[0].revents != 0) handle_signal();
  if (const pid_t pid = child_.pid(); watched[1].revents != 0) handle_exit(pid, child_.reap());
  if (watched[4].revents != 0 && can_transfer()) begin_transfer();
  if (std::any_of(watched.begin() + first_process, watched.begin() + first_listener,
                  [](const pollfd& entry) { return entry.revents != 0; })) {
    broker_.update_processes();
  }
  // The handlers above may have released a listener.
  const auto& listening = kept_.listeners();
  for (auto it = watched.begin() + first_listener; it != watched.end(); ++it) {
    if (it->revents != 0 && !acceptor_.is_held() &&
        std::count(listening.begin(), listening.end(), it->fd) != 0) {
      accept(it->fd);
    }
  }
  check_deadlines(Clock::now());
}

/// Most clients disconnect at once, and a wake-up for each RELEASE would cost as much as accepting
/// the client. The daemon's messages are therefore left in the channel briefly, in the hope that
/// another client wakes the supervisor. Clients do not notice the delay, because the daemon shuts
/// their sockets down itself.
void Supervisor::accept(int listener) {
  (void)save_crashes();  // The client may be `vxs status`.
  acceptor_.accept(listener, channel_);
  if (is_ready() && !acceptor_.is_full()) receive_at_ = Clock::now() + kMaxReceiveDelay;
}

// --- Shutdown, hot swap and re-exec -----------------------------------------
//
// Only the daemon can save in-flight guest data. The supervisor therefore lets it complete its
// shutdown, and starts another daemon to save the data if the first is killed.

void Supervisor::handle_signal() {
  while (const auto signal = process::read_signal(signals_)) {
    const int number = signal->number;
    if (number == SIGTERM || number == SIGINT) {
      handle_stop(*signal);
      continue;
    }
    // If every restart fails with an error status, SIGHUP probably means that the administrator has
    // corrected the configuration file.
    if (number == SIGHUP && !is_ready() && ever_ready_ && WIFEXITED(previous_status_) &&
        WEXITSTATUS(previous_status_) != 0 && !is_planned_restart(previous_status_)) {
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
void Supervisor::handle_stop(const process::Signal& signal) {
  // systemd's signal means either a shutdown of the host or `systemctl kill`. After the latter, it
  // restarts the unit with the stored connections.
  if (manager_.is_managed() && signal.sender != parent_ && !signal.is_stop_request) {
    return spdlog::warn(hinted(
        fmt::format("supervisor: ignoring signal {} from pid {}", signal.number, signal.sender),
        "to stop Xenstore, run 'vxs stop'"));
  }
  if (signal.is_stop_request) stop_requested_ = true;
  const bool defer = !is_ready() && !stopping_;
  begin_shutdown();
  if (defer) {
    spdlog::info(
        "supervisor: shutdown deferred until the daemon is ready; send the signal again to stop "
        "immediately");
    if (!child_) restart_at_ = Clock::now();
    backoff_ = std::chrono::milliseconds(0);
  } else if (child_) {
    stop_child();
  } else {
    exit_code_ = 0;
  }
}

/// The daemon ignores SIGTERM from other processes, and the kernel discards ours while one of those
/// is pending, as after `pkill xenstored`. The signal is therefore repeated until STOPPING.
void Supervisor::stop_child() {
  child_.signal(SIGTERM);
  if (!child_stopping_) repeat_stop_at_ = Clock::now() + kStopRetryDelay;
}

void Supervisor::begin_shutdown() {
  if (!std::exchange(stopping_, true)) manager_.notify("STOPPING=1");
}

/// Returns true if another daemon must be started to complete the shutdown, because this one was
/// killed or was preparing a hot swap that the shutdown has cancelled.
bool Supervisor::must_resume_shutdown(int status) {
  const bool interrupted = WIFSIGNALED(status) || acceptor_.is_held();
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
  transfer_listener_.reset();
  const auto find_kept = [this](const std::string& name) { return kept_.find(name); };
  spdlog::info("supervisor: hot swap: executing {}", plan.file);
  VXS_CRASH_POINT("supervisor-handover-started");
  std::optional<Error> error;
  if (manager_.is_managed()) manager_.notify("STATUS=Switched to " + plan.file);
  if (!leave_service_manager())
    error = Error{.message = "hot swap cancelled because systemd is not responding"};
  broker_.stop_processes();
  // Handle pending signals now. Later signals are delivered to the new program.
  handle_signal();
  // Pass the service manager's address on, for a later hot swap back to vxenstored.
  auto variables = manager_.is_managed() ? manager_.environment() : std::vector<std::string>();
  clear_running_marker();
  if (stopping_) error = Error{.message = "hot swap cancelled by a shutdown request"};
  if (!error) error = exec_handover(plan, find_kept, std::move(variables));
  mark_running();
  remove_staged_files(plan);
  VXS_CRASH_POINT("supervisor-exec-failed");
  spdlog::error("supervisor: {}; restarting the daemon", error->text());
  for (const auto& [name, fd] : kept_.all()) manager_.store(name);
  manager_.resume_monitoring();
  backoff_ = std::chrono::milliseconds(0);
  schedule_restart();
}

/// Empties the descriptor store, because extra copies would keep connections open after a stock
/// daemon closes them. Also disables the watchdog, because that daemon does not send WATCHDOG=1.
bool Supervisor::leave_service_manager() {
  if (!manager_.active()) return true;
  for (const auto& [name, fd] : kept_.all()) manager_.remove(name);
  manager_.notify("WATCHDOG_USEC=0");
  // Descriptors that are still queued or delayed must not enter the store now.
  const bool is_sent = manager_.send_all([](const std::string&) { return -1; }, kManagerTimeout);
  VXS_CRASH_POINT("supervisor-store-cleared");
  return is_sent || !manager_.is_managed();
}

bool Supervisor::abandon_takeover_if_due(const std::string& cause) {
  if (!takeover_deadline_ || stopping_) return false;
  if (Clock::now() < *takeover_deadline_ && starts_ < kMaxTakeoverStarts) return false;
  takeover_error_ = Error{.message = "the daemon did not become ready (" + cause + ')'};
  return true;
}

// --- Transfer ----------------------------------------------------------------

void Supervisor::offer_transfer() {
  if (manager_.is_managed() || kept_.listeners().empty()) return;
  transfer_listener_.reset();
  if (auto listener = TransferListener::open(kept_.socket_path())) {
    transfer_listener_ = std::move(*listener);
  } else {
    spdlog::warn("supervisor: {}; vxenstored.service cannot take over", listener.error().text());
  }
}

bool Supervisor::can_transfer() const noexcept {
  return transfer_listener_ && child_ && is_ready() && !stopping_ && !successor_ &&
         !acceptor_.is_held();
}

/// SIGTERM would make the daemon disconnect its socket clients. After SIGKILL, the next daemon
/// recovers every connection from the kept descriptors.
void Supervisor::begin_transfer() {
  successor_ = transfer_listener_->accept();
  if (successor_) child_.signal(SIGKILL);
}

void Supervisor::finish_transfer() {
  const auto sent =
      send_transfer(std::exchange(successor_, {}), kept_, selector_.current().arguments);
  if (!sent) {
    spdlog::error("supervisor: {}; restarting the daemon", sent.error().text());
    return restart_now();
  }
  spdlog::info("supervisor: transferred {} to a new supervisor; exiting",
               plural(kept_.all().size(), "descriptor"));
  marked_socket_.clear();  // The running marker now belongs to the new supervisor.
  exit_code_ = 0;
}

// --- Re-exec -----------------------------------------------------------------

void Supervisor::reexec() {
  const Descriptor channel = std::exchange(reexec_channel_, {});
  const std::string file = upgraded_binary_path();
  if (file.empty() || stopping_) return;
  // Check that the new binary runs. If it crashed after the exec, the service manager would
  // terminate the daemon and then restart the broken binary in a loop. Without a service manager,
  // the daemon would be left unsupervised.
  if (const auto binary = Binary::open(file); !binary || !binary->check_loadable()) {
    return spdlog::error(
        "supervisor: cannot re-execute {}: its --version check failed; continuing with the current "
        "version",
        file);
  }
  spdlog::info("supervisor: re-executing the updated binary {}", file);
  broker_.stop_processes();  // The daemon asks the new supervisor for another history process.
  std::vector<std::string> variables = manager_.environment();
  variables.push_back(kept_.prepare_exec());
  const auto error = exec_supervisor(file, channel.get(), std::move(variables));
  kept_.cancel_exec();
  spdlog::error("supervisor: {}; continuing with the current version", error.text());
}

}  // namespace vxs::supervisor
