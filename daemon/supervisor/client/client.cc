#include "daemon/supervisor/client/client.hh"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "store/base/crash_point.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {
namespace {

constexpr std::chrono::milliseconds kStartTimeout{10'000};
constexpr int kMessagesPerWakeup = 64;
/// Heartbeat interval during start-up. The supervisor does not announce its start-up timeout.
constexpr std::chrono::seconds kStartHeartbeatInterval{1};
constexpr std::chrono::milliseconds kReplyTimeout{2'000};
/// Timeout for flushing the send queue. The supervisor performs no slow operations, so it should
/// read promptly.
constexpr std::chrono::milliseconds kDrainTimeout{5'000};

bool is_seqpacket(int fd) {
  int type = 0;
  socklen_t size = sizeof(type);
  return ::getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_SEQPACKET;
}

UpdateRole role_from_flags(std::uint16_t flags) {
  if ((flags & kUpdateTrial) != 0) return UpdateRole::kTrial;
  if ((flags & kUpdateFailed) == 0) return UpdateRole::kNone;
  return (flags & kUpdateTimedOut) != 0 ? UpdateRole::kTimedOut : UpdateRole::kFailed;
}

/// Returns true if `args` can be sent with an EXEC message without truncation.
bool fits_in_exec(const std::vector<std::string>& args) {
  return !args.empty() && args.size() <= kMaxArguments &&
         std::all_of(args.begin(), args.end(),
                     [](const std::string& arg) { return arg.size() <= kMaxArgumentSize; });
}

}  // namespace

Descriptor InheritedState::take(std::string_view name) {
  for (KeptDescriptor& kept : descriptors) {
    if (kept.name == name) return std::move(kept.fd);
  }
  return {};
}

// --- Start-up ----------------------------------------------------------------

Result<std::unique_ptr<Client>> Client::adopt(int fd, InheritedState& inherited) {
  inherited = {};
  if (fd <= STDERR_FILENO || !is_seqpacket(fd)) {
    return rejected(std::string(kRoleVariable) + " does not refer to a supervisor socket");
  }
  // After fexecve() the process name would otherwise be the descriptor number.
  (void)::prctl(PR_SET_NAME, program_invocation_short_name);
  std::unique_ptr<Client> supervisor(new Client(Descriptor(fd)));
  VXS_TRY(supervisor->receive_inherited_state(inherited));
  supervisor->reexec_when_ready_ = inherited.update == UpdateRole::kTrial;
  return supervisor;
}

Result<void> Client::receive_inherited_state(InheritedState& inherited) {
  const auto deadline = std::chrono::steady_clock::now() + kStartTimeout;
  for (;;) {
    Message message;
    switch (channel_.receive(message)) {
      case Channel::ReceiveResult::kWouldBlock:
        if (channel_.wait(POLLIN, deadline)) continue;
        return rejected("timed out waiting for descriptors from the supervisor");
      case Channel::ReceiveResult::kClosed:
        return rejected("the supervisor exited during start-up");
      case Channel::ReceiveResult::kMalformed:
        continue;
      case Channel::ReceiveResult::kMessage:
        break;
    }
    if (message.type == MessageType::kHello) {
      if (message.version < kProtocolVersion) {
        return rejected(fmt::format(
            "unsupported supervisor protocol version {} (expected {}): stop the daemon and its "
            "supervisor, then start the new version",
            message.version, kProtocolVersion));
      }
      handle_hello(message);
    }
    if (message.type == MessageType::kKept) {
      if (!message.fd) {
        return rejected("cannot receive descriptor '" + message.name +
                        "' from the supervisor: RLIMIT_NOFILE is too low");
      }
      kept_[message.name] = message.fd.get();
      inherited.descriptors.push_back({message.name, std::move(message.fd)});
      VXS_CRASH_POINT("start-fd-received");
    }
    if (message.type == MessageType::kStart) {
      inherited.starts = message.value;
      inherited.previous_status = static_cast<int>(message.extra);
      inherited.update = role_from_flags(message.flags);
      VXS_CRASH_POINT("start-inherited");
      return {};
    }
  }
}

void Client::handle_hello(const Message& hello) {
  hello_received_ = true;
  supervisor_pid_ = static_cast<pid_t>(hello.value);
  watchdog_timeout_ = std::chrono::microseconds(hello.extra);
  managed_ = (hello.flags & kManagedFlag) != 0;
}

Client::~Client() = default;

void Client::start(daemon::EventLoop& loop, Callbacks callbacks) {
  loop_ = &loop;
  callbacks_ = std::move(callbacks);
  register_events();
}

void Client::register_events() {
  readable_ = loop_->readable(channel_.fd(), [this] { on_readable(); });
  readable_.enable();
  writable_ = loop_->writable(channel_.fd(), [this] { send_pending(); });
  send_pending();
}

// --- Messages to the supervisor ----------------------------------------------

bool Client::keep(const std::string& name, int fd) {
  if (!is_valid_name(name) || fd < 0) return false;
  kept_[name] = fd;
  send(Message{.type = MessageType::kKeep, .name = name});
  VXS_CRASH_POINT("keep-sent");
  return true;
}

void Client::release(const std::string& name) {
  if (kept_.erase(name) != 0) send(Message{.type = MessageType::kRelease, .name = name});
}

void Client::ready(std::uint64_t capacity) {
  ready_ = true;
  capacity_ = capacity;
  send(Message{.type = MessageType::kReady, .value = capacity_});
  VXS_CRASH_POINT("ready-sent");
  if (std::exchange(reexec_when_ready_, false)) request_reexec();
}

void Client::stopping() { send(Message{.type = MessageType::kStopping}); }

void Client::crash_attributed() { send(Message{.type = MessageType::kCrashAttributed}); }

void Client::heartbeat() {
  const auto now = std::chrono::steady_clock::now();
  if ((watchdog_timeout_.count() == 0 && ready_) || now < next_heartbeat_) return;
  next_heartbeat_ = now + (ready_ ? watchdog_timeout_ / 6 : kStartHeartbeatInterval);
  // Any queued message also counts as a heartbeat, so do not add to a backlog.
  if (!channel_.has_pending()) send(Message{.type = MessageType::kAlive});
}

void Client::heartbeat_now() {
  next_heartbeat_ = {};
  heartbeat();
}

std::chrono::microseconds Client::max_idle_time(std::chrono::microseconds limit) const {
  return watchdog_timeout_.count() == 0 ? limit : std::min(limit, watchdog_timeout_ / 3);
}

void Client::send(Message message) {
  channel_.queue(std::move(message));
  send_pending();
}

int Client::find_kept(const std::string& name) const noexcept {
  const auto found = kept_.find(name);
  return found == kept_.end() ? -1 : found->second;
}

void Client::send_pending() {
  const bool pending = channel_.send_pending([this](const std::string& name) {
    if (name == kHandoverName) return plan_fd_.get();
    if (name == kProgramName) {
      VXS_CRASH_POINT("exec-args-sent");
      return program_.get();
    }
    if (name == kReexecName) return reexec_peer_.get();
    return find_kept(name);
  });
  if (!pending) reexec_peer_.reset();
  if (loop_ == nullptr || !channel_) return;
  pending ? writable_.enable() : writable_.disable();
}

// --- Privileged operations ---------------------------------------------------

Result<void> Client::submit(Descriptor channel) {
  const Message message{.type = MessageType::kRequest};
  // The supervisor may have re-executed itself since the last loop iteration.
  if (channel_.send_now(message, channel.get()) || reexec_channel_.send_now(message, channel.get()))
    return {};
  return io_error("the supervisor has exited or is not responding", EIO);
}

Result<Message> Client::request(const Message& message) {
  if (message.name.size() > kMaxArgumentSize)
    return os_error("cannot open", message.name, ENAMETOOLONG);
  const auto deadline = std::chrono::steady_clock::now() + kReplyTimeout;
  if (unanswered_request_ && unanswered_request_.wait(POLLIN, {})) unanswered_request_ = Channel();
  // A re-exec discards an unread request.
  for (int attempt = 0; attempt < 2 && !unanswered_request_; ++attempt) {
    auto pair = VXS_TRY(Channel::make_pair());
    Channel channel(std::move(pair.first));
    if (!channel.send_now(message, permit_.get()))
      return os_error("cannot open", message.name, errno);
    if (channel_) (void)channel_.wait(POLLOUT, deadline);
    VXS_TRY(submit(std::move(pair.second)));
    if (!channel.wait(POLLIN, deadline)) {
      unanswered_request_ = std::move(channel);
      break;
    }
    Message reply;
    if (channel.receive(reply) != Channel::ReceiveResult::kMessage) continue;
    if (reply.type == MessageType::kSucceeded) return reply;
    return io_error(reply.name, static_cast<int>(reply.value));
  }
  return io_error("the supervisor is not responding", EIO);
}

Result<Descriptor> Client::open(MessageType type, const std::string& path, std::uint64_t value) {
  Message reply = VXS_TRY(request({.type = type, .value = value, .name = path}));
  if (!reply.fd) return os_error("cannot open", path, EMFILE);
  return std::move(reply.fd);
}

Result<void> Client::check_restart() {
  const auto reply = request({.type = MessageType::kCheckRestart});
  if (!reply && reply.error().code == ENOEXEC) return tl::unexpected(reply.error());
  return {};
}

// --- Hot swap ----------------------------------------------------------------

Result<std::map<std::string, int>> Client::hold() {
  const auto deadline = std::chrono::steady_clock::now() + kReplyTimeout;
  fd_numbers_.clear();
  held_ = false;
  send(Message{.type = MessageType::kHold, .value = 1});
  VXS_CRASH_POINT("swap-hold-sent");
  // Stop waiting if the supervisor exits, or re-executes, because it will never reply to this HOLD.
  const auto initial_disconnects = disconnects_;
  while (channel_ && !held_ && disconnects_ == initial_disconnects &&
         channel_.wait(POLLIN, deadline)) {
    on_readable();
  }
  if (disconnects_ != initial_disconnects)
    return rejected("the supervisor exited during the hot swap");
  if (!held_) return rejected("the supervisor is not responding");
  return fd_numbers_;
}

void Client::resume() { send(Message{.type = MessageType::kHold, .value = 0}); }

Result<void> Client::hand_over(const HandoverPlan& plan) {
  auto written = VXS_TRY(write_handover_plan(plan));
  plan_fd_ = std::move(written);
  // The state stream contains descriptor numbers that are valid only in the supervisor that replied
  // to hold().
  if (!held_) return rejected("the supervisor exited during the hot swap");
  channel_.queue(Message{.type = MessageType::kHandover, .name = std::string(kHandoverName)});
  if (!drain())
    return rejected(
        "cannot send the handover plan: the supervisor has exited or is not responding");
  VXS_CRASH_POINT("swap-handover-sent");
  return {};
}

bool Client::await_supervisor() {
  const auto begin = std::chrono::steady_clock::now();
  const auto deadline = begin + kDrainTimeout;
  // Once a supervisor has sent HELLO, it will detect the exit of this process and read all earlier
  // messages. The loop is skipped before start(), because callbacks cannot be invoked yet.
  while (loop_ != nullptr && channel_ && std::chrono::steady_clock::now() < deadline &&
         channel_.wait(POLLIN, hello_received_ ? begin : deadline)) {
    on_readable();
  }
  return channel_ && hello_received_ && drain();
}

// --- Live update -------------------------------------------------------------

bool Client::drain() {
  const auto deadline = std::chrono::steady_clock::now() + kDrainTimeout;
  send_pending();
  while (channel_ && channel_.has_pending()) {
    // Under memory pressure the socket can be writable while sends keep failing.
    if (std::chrono::steady_clock::now() >= deadline) return false;
    if (!channel_.wait(POLLOUT, deadline)) return false;
    send_pending();
  }
  // The queue is also empty if it was discarded because the supervisor exited.
  pollfd watched{channel_.fd(), 0, 0};
  return channel_ && ::poll(&watched, 1, 0) >= 0 && (watched.revents & (POLLHUP | POLLERR)) == 0;
}

void Client::queue_args(const std::vector<std::string>& args) {
  for (const auto& arg : args) {
    channel_.queue(Message{.type = MessageType::kArgument, .name = arg});
  }
}

bool Client::exec(Descriptor program, const std::vector<std::string>& args,
                  std::chrono::microseconds timeout, bool same_formats) {
  // A backlog means that the supervisor is not reading.
  if (!fits_in_exec(args) || !channel_ || channel_.has_pending()) return false;
  program_ = std::move(program);
  queue_args(args);
  channel_.queue(Message{.type = MessageType::kExec,
                         .flags = same_formats ? kSameFormats : std::uint16_t{0},
                         .value = static_cast<std::uint64_t>(timeout.count()),
                         .name = std::string(kProgramName)});
  return drain();
}

bool Client::taken_over() {
  channel_.queue(Message{.type = MessageType::kTakenOver});
  return drain();
}

// --- Messages from the supervisor --------------------------------------------

void Client::on_readable() {
  for (int i = 0; i < kMessagesPerWakeup; ++i) {
    Message message;
    switch (channel_.receive(message)) {
      case Channel::ReceiveResult::kMessage:
        handle(message);
        // Setting up a client costs as much as many requests, so handle at most one per loop
        // iteration.
        if (message.type == MessageType::kAccepted) return;
        break;
      case Channel::ReceiveResult::kMalformed:
        break;
      case Channel::ReceiveResult::kWouldBlock:
        return;
      case Channel::ReceiveResult::kClosed:
        return handle_disconnect();
    }
  }
}

void Client::handle(Message& message) {
  if (message.type == MessageType::kAccepted) {
    kept_[message.name] = message.fd.get();
    if (!message.fd) {
      // The supervisor stops accepting clients while some descriptors are still free
      // (kReservedDescriptors). Running out therefore means that the daemon is using too many
      // descriptors for other purposes.
      const auto line =
          drop_log_limiter_.filter(0, std::chrono::steady_clock::now(),
                                   "closing a new client connection: out of file descriptors; "
                                   "raise LimitNOFILE= in the systemd unit");
      if (line) spdlog::error("{}", *line);
      return release(message.name);
    }
    VXS_CRASH_POINT("client-fd-received");
    return callbacks_.accepted(std::move(message.name), std::move(message.fd));
  }
  if (message.type == MessageType::kFdNumber) {
    fd_numbers_[message.name] = static_cast<int>(message.value);
  }
  if (message.type == MessageType::kHeld) held_ = true;
  if (message.type == MessageType::kHello) {
    handle_hello(message);
    if (callbacks_.replaced) callbacks_.replaced();
  }
}

void Client::send_current_program() {
  const auto args = current_args();
  if (!fits_in_exec(args)) {
    // A live update cannot have passed such a long command line. This must therefore be the
    // original command line, which the new supervisor already has.
    spdlog::warn(
        "cannot send the current binary to the new supervisor: the command line is too long");
    return;
  }
  program_.reset(::open("/proc/self/exe", O_PATH | O_CLOEXEC));
  queue_args(args);
  channel_.queue(Message{
      .type = MessageType::kExec, .flags = kAlreadyRunningFlag, .name = std::string(kProgramName)});
}

void Client::request_reexec() {
  auto pair = Channel::make_pair();
  if (!pair) return spdlog::warn("cannot update the supervisor: {}", pair.error().text());
  reexec_channel_ = Channel(std::move(pair->first));
  reexec_peer_ = std::move(pair->second);
  send(Message{.type = MessageType::kReexec, .name = std::string(kReexecName)});
}

/// Called when the channel has been closed and all messages have been read, either because the
/// supervisor exited or because it re-executed. In the latter case, sends all kept descriptors to
/// the new supervisor, which sends HELLO once it is running.
void Client::handle_disconnect() {
  readable_ = daemon::EventHandle();
  writable_ = daemon::EventHandle();
  channel_ = Channel();
  held_ = false;
  ++disconnects_;
  hello_received_ = false;
  if (Channel next = std::exchange(reexec_channel_, {}); next && !next.wait(POLLHUP, {})) {
    channel_ = std::move(next);
    for (const auto& [name, fd] : kept_) {
      channel_.queue(Message{.type = MessageType::kKeep, .name = name});
    }
    // The new supervisor only has the original command line, which may predate a live update.
    send_current_program();
    if (ready_) channel_.queue(Message{.type = MessageType::kReady, .value = capacity_});
    return register_events();
  }
  spdlog::error("supervisor (pid {}) exited unexpectedly: {}", supervisor_pid_,
                managed_ ? "the service manager will restart both processes; clients stay "
                           "connected, unless they have only just connected"
                         : "the daemon continues, but it cannot be updated and will not be "
                           "restarted after a crash");
  if (callbacks_.exited) callbacks_.exited();
}

}  // namespace vxs::supervisor
