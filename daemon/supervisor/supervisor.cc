#include "daemon/supervisor/supervisor.hh"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "daemon/host/process/crash_record.hh"
#include "daemon/host/process/signals.hh"
#include "store/crash_point.hh"

namespace vxs::supervisor {
namespace {

using namespace std::chrono_literals;

constexpr auto kFirstBackoff = 10ms;
constexpr auto kServedWell = 1s;
constexpr auto kHousekeeping = 5s;
constexpr int kRestMs = 100;
constexpr int kMessagesPerPass = 64;
/// Descriptors reserved for files that the daemon and the supervisor open themselves. The daemon
/// has the same RLIMIT_NOFILE and must be able to receive every kept descriptor.
constexpr std::uint64_t kReserve = 256;

constexpr int kForwarded[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2};

process::StartResult<process::Descriptor> open_signals() {
  sigset_t set;
  ::sigemptyset(&set);
  for (const int number : kForwarded) ::sigaddset(&set, number);
  ::pthread_sigmask(SIG_BLOCK, &set, nullptr);
  process::Descriptor fd(::signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!fd) return process::start_error("cannot create a signalfd", errno);
  return fd;
}

/// Returns true if `pid` is a child of this process. An adopted daemon is a child only after a
/// re-exec.
bool is_our_child(pid_t pid) {
  siginfo_t unused{};
  return ::waitid(P_PID, static_cast<id_t>(pid), &unused, WEXITED | WNOHANG | WNOWAIT) == 0;
}

int exit_code_of(int wait_status) {
  return WIFSIGNALED(wait_status) ? 128 + WTERMSIG(wait_status) : WEXITSTATUS(wait_status);
}

std::string crash_cause(std::optional<int> wait_status) {
  // sigabbrev_np() would need glibc 2.32.
  constexpr std::pair<int, const char*> kNames[] = {
      {SIGSEGV, "SIGSEGV"}, {SIGABRT, "SIGABRT"}, {SIGKILL, "SIGKILL"}, {SIGBUS, "SIGBUS"},
      {SIGILL, "SIGILL"},   {SIGFPE, "SIGFPE"},   {SIGSYS, "SIGSYS"},   {SIGTERM, "SIGTERM"}};
  if (!wait_status) return "cause unknown";
  std::string text = describe_status(*wait_status);
  if (is_journal_failure(*wait_status)) return text + ", journal I/O error";
  for (const auto& [number, name] : kNames) {
    if (WIFSIGNALED(*wait_status) && WTERMSIG(*wait_status) == number) return text + ", " + name;
  }
  return text;
}

}  // namespace

// --- Start-up ----------------------------------------------------------------

process::StartResult<int> run(const Options& options) {
  const char* adopted_by = std::getenv(kAdoptVariable);
  const int channel = adopted_by ? std::atoi(adopted_by) : -1;
  ::unsetenv(kAdoptVariable);
  const auto limit = process::raise_descriptor_limit();
  auto binary = Binary::open(options.binary.empty() ? options.command.front() : options.binary);
  if (!binary) return tl::unexpected(binary.error());
  auto signals = open_signals();
  if (!signals) return tl::unexpected(signals.error());
  Supervisor supervisor(options, std::move(*binary), std::move(*signals),
                        limit - std::min(kReserve, limit / 2));
  if (channel >= 0) {
    if (const auto adopted = supervisor.adopt(channel); !adopted) {
      return tl::unexpected(adopted.error());
    }
  }
  return supervisor.run();
}

Supervisor::Supervisor(const Options& options, Binary binary, process::Descriptor signals,
                       std::size_t most_kept)
    : options_(options),
      signals_(std::move(signals)),
      acceptor_(kept_, most_kept),
      programs_({std::move(binary), options.command}),
      housekeeping_at_(Clock::now() + kHousekeeping) {
  std::vector<KeptDescriptor> passed;
  manager_ = ServiceManager::from_environment(passed);
  if (!passed.empty()) {
    spdlog::info("supervisor: restored {} descriptor{} from the service manager", passed.size(),
                 passed.size() == 1 ? "" : "s");
  }
  kept_.take_passed(std::move(passed));
  for (const auto& [name, fd] : options_.inherited) {
    kept_.keep(name, process::Descriptor(fd));
    acceptor_.note_client(name);
  }
  if (options_.watchdog == 0ms) {
    options_.watchdog = std::chrono::duration_cast<std::chrono::milliseconds>(manager_.watchdog());
  }
}

process::StartResult<void> Supervisor::adopt(int channel) {
  ucred peer{};
  socklen_t size = sizeof(peer);
  if (::getsockopt(channel, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) {
    return process::start_error("cannot identify the daemon to adopt", errno);
  }
  auto child = Child::adopt(peer.pid);
  if (!child) return tl::unexpected(child.error());
  child_ = std::move(*child);
  channel_ = Channel(process::Descriptor(channel));
  const bool is_renewal = kept_.take_over() || is_our_child(peer.pid);
  starts_ = 1;
  ever_ready_ = true;
  options_.on_ready = nullptr;
  spdlog::warn("supervisor: resuming after a supervisor {}; adopted the running daemon (pid {})",
               is_renewal ? "re-exec" : "crash", child_.pid());
  greet();
  return {};
}

int Supervisor::run() {
  if (!child_) start_child();
  while (!exit_code_) wait();
  // Make a final attempt to send the queued notifications. Descriptors that are already in the
  // service manager's store remain there.
  manager_.send_pending([this](const std::string& name) { return kept_.find(name); });
  return *exit_code_;
}

// --- Daemon lifecycle --------------------------------------------------------

void Supervisor::start_child() {
  restart_at_.reset();
  auto pair = Channel::make_pair();
  VXS_CRASH_POINT("supervisor-restarting");
  const Program& program = programs_.current();
  auto child = pair ? Child::start(program.binary, program.arguments, pair->second.get())
                    : process::StartResult<Child>(tl::unexpected(pair.error()));
  if (!child) {
    spdlog::error("supervisor: {}", child.error().text);
    if (must_go_on() && may_retry()) return retry_later();
    exit_code_ = EXIT_FAILURE;
    return;
  }
  VXS_CRASH_POINT("supervisor-forked");
  child_ = std::move(*child);
  channel_ = Channel(std::move(pair->first));
  ready_since_.reset();
  ending_ = false;
  acceptor_.hold(false);
  hand_over_.reset();
  order_lost_ = false;
  ++starts_;
  programs_.begin();
  greet();
  for (const auto& [name, fd] : kept_.all()) {
    channel_.queue(Message{.type = MessageType::kKept, .name = name});
  }
  channel_.queue(Message{.type = MessageType::kStart,
                         .flags = programs_.start_flags(),
                         .value = starts_,
                         .more = static_cast<std::uint64_t>(previous_status_)});
  VXS_CRASH_POINT("supervisor-greeting");
}

void Supervisor::greet() {
  const auto interval = std::chrono::duration_cast<std::chrono::microseconds>(options_.watchdog);
  channel_.queue(Message{.type = MessageType::kHello,
                         .flags = manager_.restarts_us() ? kManaged : std::uint16_t{0},
                         .value = static_cast<std::uint64_t>(::getpid()),
                         .more = static_cast<std::uint64_t>(interval.count())});
  watchdog_.begin();
  heard_child();
}

void Supervisor::receive() {
  Message message;
  for (int i = 0; i < kMessagesPerPass; ++i) {
    switch (channel_.receive(message)) {
      case Channel::Received::kMessage:
        handle(message);
        break;
      case Channel::Received::kStrange:
        spdlog::warn("supervisor: ignoring a malformed message from the daemon");
        break;
      case Channel::Received::kNothing:
        return;
      case Channel::Received::kClosed:
        channel_ = Channel();
        return;
    }
  }
}

void Supervisor::handle(Message& message) {
  heard_child();
  if (message.type != MessageType::kExec) programs_.drop_order();
  switch (message.type) {
    case MessageType::kReady:
      if (!is_ready()) child_is_ready(message.value);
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
      VXS_CRASH_POINT("supervisor-kept");
      return;
    case MessageType::kRelease:
      return release(message.name);
    case MessageType::kStopping:
      ending_ = true;
      heard_child();
      return stop();
    case MessageType::kHold:
      return hold(message.value != 0);
    case MessageType::kHandOver:
      hand_over_ = message.fd ? read_hand_over(message.fd.get()) : std::nullopt;
      order_lost_ = !hand_over_;
      VXS_CRASH_POINT("supervisor-hand-over-read");
      return;
    case MessageType::kRenew:
      renewal_ = std::move(message.fd);
      return;
    case MessageType::kArgument:
      return programs_.take_argument(std::move(message.name));
    case MessageType::kExec:
      return programs_.take_exec(message);
    case MessageType::kTakenOver:
      return programs_.taken_over();
    default:  // kAlive only resets the watchdog. Unknown types from later versions are ignored.
      return;
  }
}

void Supervisor::child_is_ready(std::uint64_t room) {
  ready_since_ = Clock::now();
  acceptor_.set_room(room);
  kept_.release_unclaimed();
  programs_.end_trial();
  VXS_CRASH_POINT("supervisor-ready");
  heard_child();
  if (std::exchange(owes_hangup_, false)) child_.signal(SIGHUP);
  if (!std::exchange(ever_ready_, true)) tell_ready();
  if (stopping_) child_.signal(SIGTERM);  // Deliver the deferred shutdown request.
}

void Supervisor::tell_ready() {
  if (!stopping_) manager_.say("READY=1");
  if (options_.on_ready) options_.on_ready();
}

void Supervisor::heard_child() {
  auto patience = is_ready() ? options_.watchdog : ever_ready_ ? options_.start_timeout : 0ms;
  // During shutdown the daemon waits for disk I/O without sending heartbeats.
  if (ending_ && patience != 0ms) patience = std::max(patience, options_.start_timeout);
  watchdog_.heard(patience);
}

void Supervisor::handle_end() {
  const pid_t pid = child_.pid();
  const auto known_status = child_.reap();
  // Process the remaining messages first, because they may include EXEC or HANDOVER.
  while (channel_) {
    Message message;
    const auto received = channel_.receive(message);
    if (received == Channel::Received::kMessage) handle(message);
    if (received == Channel::Received::kNothing || received == Channel::Received::kClosed) break;
  }
  channel_ = Channel();
  VXS_CRASH_POINT("supervisor-reaped");
  watchdog_.end();
  renewal_.reset();
  kept_.claim_all();
  // The wait status of an adopted daemon is not available.
  const int status = known_status.value_or(stopping_ ? 0 : SIGKILL);
  if (hand_over_ && !stopping_) return hand_over();
  if (hand_over_) remove_prepared(*hand_over_);
  if (programs_.has_order()) {
    programs_.begin_trial();
    return retry_now();
  }
  const bool as_told = stopping_ && WIFSIGNALED(status) &&
                       (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT);
  if (as_told) {
    exit_code_ = 0;
    return;
  }
  if (programs_.is_on_trial()) return end_trial(status);
  // Another instance is already running (process/second_start.hh). Report readiness so that the
  // service manager or parent process stops waiting.
  if (status == 0 && !ever_ready_ && !stopping_) tell_ready();
  const bool goes_on = must_go_on() || is_journal_failure(status);
  if (status != 0 && goes_on) record_crash(known_status);
  if (!must_finish_stop(status) && (stopping_ || !goes_on || (status == 0 && !order_lost_))) {
    exit_code_ = exit_code_of(status);
    return;
  }
  if (is_ready() && Clock::now() - *ready_since_ >= kServedWell) backoff_ = 0ms;
  previous_status_ = status;
  spdlog::error(
      "supervisor: daemon (pid {}) exited unexpectedly ({}); clients stay connected ({} "
      "descriptor{} kept); restarting{}",
      pid, describe_status(status), kept_.all().size(), kept_.all().size() == 1 ? "" : "s",
      backoff_ == 0ms ? std::string() : " in " + std::to_string(backoff_.count()) + " ms");
  retry_later();
}

void Supervisor::record_crash(std::optional<int> status) const {
  const std::string socket = kept_.socket_path();
  if (socket.empty()) return;
  const std::string path = process::crash_record_path(socket);
  const auto now = std::chrono::duration_cast<std::chrono::microseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  if (const auto done = process::record_crash(path, now.count(), crash_cause(status)); !done) {
    spdlog::warn("supervisor: cannot record the crash in {}: {}", path,
                 std::strerror(done.error()));
  }
}

void Supervisor::end_trial(int status) {
  programs_.go_back(status);
  previous_status_ = status;
  retry_now();
}

void Supervisor::retry_now() {
  backoff_ = 0ms;
  start_child();
}

void Supervisor::retry_later() {
  ready_since_.reset();
  restart_at_ = Clock::now() + backoff_;
  backoff_ = std::min(std::max(2 * backoff_, std::chrono::milliseconds(kFirstBackoff)),
                      options_.backoff_max);
}

void Supervisor::release(const std::string& name) {
  if (kept_.release(name)) acceptor_.try_again();
}

// --- Timers and main loop ----------------------------------------------------

void Supervisor::check_times(Clock::time_point now) {
  if (const int signal = watchdog_.due_signal(now); signal != 0) {
    spdlog::error("supervisor: the daemon is not responding; sending {} to restart it",
                  signal == SIGKILL ? "SIGKILL" : "SIGABRT");
    child_.signal(signal);
  }
  if (programs_.check_time(now)) {
    if (!child_) return end_trial(previous_status_);  // The new binary could not be forked.
    child_.signal(SIGKILL);
  }
  acceptor_.check_time(now);
  if (restart_at_ && now >= *restart_at_) start_child();
  manager_.say_alive(now);
  if (now >= housekeeping_at_) {
    if (child_) limits_.pass_on(child_.pid());
    housekeeping_at_ = now + kHousekeeping;
  }
}

int Supervisor::poll_timeout(Clock::time_point now) const {
  auto next = housekeeping_at_;
  for (const Deadline& deadline : {restart_at_, watchdog_.until(), acceptor_.again_at(),
                                   programs_.trial_until(), manager_.next_alive()}) {
    if (deadline) next = std::min(next, *deadline);
  }
  // Round up, because waking just before the deadline would cause a busy loop.
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(next - now);
  return static_cast<int>(std::max(left, 0ms).count());
}

/// Runs one loop iteration. Messages from the daemon are always handled before its exit.
void Supervisor::wait() {
  // Send to the service manager first, so that it stores each descriptor before the daemon receives
  // it.
  manager_.send_pending([this](const std::string& name) { return kept_.find(name); });
  channel_.send_pending([this](const std::string& name) {
    VXS_CRASH_POINT("supervisor-sending-fd");
    return kept_.find(name);
  });
  // Re-exec only when both the daemon and the service manager have received every client.
  if (renewal_ && !channel_.has_pending() && !manager_.has_pending()) renew();

  std::vector<pollfd> watched{
      {signals_.get(), POLLIN, 0},
      {child_.fd(), POLLIN, 0},
      {channel_.fd(), static_cast<short>(channel_.has_pending() ? POLLIN | POLLOUT : POLLIN), 0},
      {manager_.has_pending() ? manager_.fd() : -1, POLLOUT, 0}};
  const auto first_listener = watched.size();
  if (acceptor_.is_active()) {
    for (const int fd : kept_.listeners()) watched.push_back({fd, POLLIN, 0});
  }
  if (::poll(watched.data(), watched.size(), poll_timeout(Clock::now())) < 0) {
    if (errno != EINTR) (void)::poll(nullptr, 0, kRestMs);  // Avoid spinning on a persistent error.
    return;
  }
  // Handle messages first, because signals are forwarded only after READY.
  if (watched[2].revents != 0) receive();
  if (watched[0].revents != 0) handle_signal();
  if (watched[1].revents != 0) handle_end();
  // The handlers above may have released a listener.
  const auto still = kept_.listeners();
  for (auto at = watched.begin() + static_cast<std::ptrdiff_t>(first_listener); at != watched.end();
       ++at) {
    if (at->revents != 0 && !acceptor_.is_held() &&
        std::count(still.begin(), still.end(), at->fd) != 0) {
      acceptor_.accept(at->fd, channel_);
    }
  }
  check_times(Clock::now());
}

}  // namespace vxs::supervisor
