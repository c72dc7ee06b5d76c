#include "daemon/supervisor/client.hh"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <utility>

#include "store/crash_point.hh"

namespace vxs::supervisor {
namespace {

constexpr std::chrono::milliseconds kStartPatience{10'000};
constexpr int kMessagesPerPass = 64;
/// Heartbeat interval during start-up. The supervisor does not announce its start-up timeout.
constexpr std::chrono::seconds kStartInterval{1};
constexpr std::chrono::milliseconds kHandOverPatience{2'000};
/// Timeout for flushing the send queue. The supervisor performs no slow operations, so it should
/// read promptly.
constexpr std::chrono::milliseconds kDrainPatience{5'000};

bool is_seqpacket(int fd) {
  int type = 0;
  socklen_t size = sizeof(type);
  return ::getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_SEQPACKET;
}

UpdateRole role_of(std::uint16_t flags) {
  if ((flags & kUpdateTrial) != 0) return UpdateRole::kTrial;
  if ((flags & kUpdateFailed) == 0) return UpdateRole::kNone;
  return (flags & kUpdateTimedOut) != 0 ? UpdateRole::kTimedOut : UpdateRole::kFailed;
}

/// Returns true if `fd` is ready for `events` now or becomes ready before `deadline`.
bool wait_for(int fd, short events, std::chrono::steady_clock::time_point deadline) {
  for (;;) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        deadline - std::chrono::steady_clock::now());
    pollfd watched{fd, events, 0};
    const int ready = ::poll(&watched, 1, static_cast<int>(std::max(left.count(), 0L)));
    if (ready > 0) return true;
    if (left.count() <= 0 || (ready < 0 && errno != EINTR)) return false;
  }
}

/// Returns true if all copies of the peer's end have been closed.
bool is_closed(int fd) {
  pollfd watched{fd, 0, 0};
  return ::poll(&watched, 1, 0) > 0;
}

/// Returns true if `args` can be sent with an EXEC message without truncation.
bool can_be_told(const std::vector<std::string>& words) {
  return !words.empty() && words.size() <= kArgumentsMax &&
         std::all_of(words.begin(), words.end(),
                     [](const std::string& word) { return word.size() <= kArgumentMax; });
}

}  // namespace

process::Descriptor Inheritance::take(std::string_view name) {
  for (KeptDescriptor& kept : descriptors) {
    if (kept.name == name) return std::move(kept.fd);
  }
  return {};
}

// --- Start-up ----------------------------------------------------------------

process::StartResult<std::unique_ptr<Client>> Client::adopt(Inheritance& inheritance) {
  inheritance = {};
  const char* variable = std::getenv(kChannelVariable);
  if (variable == nullptr) return std::unique_ptr<Client>();
  const int fd = std::atoi(variable);
  ::unsetenv(kChannelVariable);
  if (fd <= STDERR_FILENO || !is_seqpacket(fd)) {
    return process::start_error(std::string(kChannelVariable) +
                                " does not refer to a supervisor socket");
  }
  // After fexecve() the process name would otherwise be the descriptor number.
  (void)::prctl(PR_SET_NAME, program_invocation_short_name);
  std::unique_ptr<Client> supervisor(new Client(process::Descriptor(fd)));
  auto received = supervisor->receive_inheritance(inheritance);
  if (!received) return tl::unexpected(received.error());
  supervisor->successor_.look_at(supervisor->supervisor_pid_);
  supervisor->updated_ = inheritance.update == UpdateRole::kTrial;
  return supervisor;
}

process::StartResult<void> Client::receive_inheritance(Inheritance& inheritance) {
  const auto deadline = std::chrono::steady_clock::now() + kStartPatience;
  for (;;) {
    Message message;
    switch (channel_.receive(message)) {
      case Channel::Received::kNothing:
        if (wait_for(channel_.fd(), POLLIN, deadline)) continue;
        return process::start_error("timed out waiting for descriptors from the supervisor");
      case Channel::Received::kClosed:
        return process::start_error("the supervisor exited during start-up");
      case Channel::Received::kStrange:
        continue;
      case Channel::Received::kMessage:
        break;
    }
    if (message.type == MessageType::kHello) {
      if (message.version < kProtocolVersion) {
        return process::start_error(fmt::format(
            "unsupported supervisor protocol version {} (expected {}): stop the daemon and its "
            "supervisor, then start the new version",
            message.version, kProtocolVersion));
      }
      take_hello(message);
    }
    if (message.type == MessageType::kKept) {
      if (!message.fd) {
        return process::start_error("cannot receive descriptor '" + message.name +
                                    "' from the supervisor: RLIMIT_NOFILE is too low");
      }
      kept_[message.name] = message.fd.get();
      inheritance.descriptors.push_back({message.name, std::move(message.fd)});
      VXS_CRASH_POINT("start-handed");
    }
    if (message.type == MessageType::kStart) {
      inheritance.starts = message.value;
      inheritance.previous_status = static_cast<int>(message.more);
      inheritance.update = role_of(message.flags);
      VXS_CRASH_POINT("start-inherited");
      return {};
    }
  }
}

void Client::take_hello(const Message& hello) {
  greeted_ = true;
  supervisor_pid_ = static_cast<pid_t>(hello.value);
  patience_ = std::chrono::microseconds(hello.more);
  managed_ = (hello.flags & kManaged) != 0;
}

Client::~Client() = default;

void Client::start(daemon::EventLoop& loop, Callbacks callbacks) {
  loop_ = &loop;
  callbacks_ = std::move(callbacks);
  watch();
}

void Client::watch() {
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

void Client::ready(std::uint64_t room) {
  ready_ = true;
  room_ = room;
  send(Message{.type = MessageType::kReady, .value = room_});
  VXS_CRASH_POINT("ready-sent");
  if (std::exchange(updated_, false)) renew_supervisor();
}

void Client::stopping() { send(Message{.type = MessageType::kStopping}); }

void Client::alive() {
  const auto now = std::chrono::steady_clock::now();
  if ((patience_.count() == 0 && ready_) || now < next_alive_) return;
  next_alive_ = now + (ready_ ? patience_ / 6 : kStartInterval);
  // Any queued message also counts as a heartbeat, so do not add to a backlog.
  if (!channel_.has_pending()) send(Message{.type = MessageType::kAlive});
}

void Client::send(Message message) {
  channel_.queue(std::move(message));
  send_pending();
}

int Client::kept(const std::string& name) const noexcept {
  const auto found = kept_.find(name);
  return found == kept_.end() ? -1 : found->second;
}

void Client::send_pending() {
  const bool left = channel_.send_pending([this](const std::string& name) {
    if (name == kOrderName) return order_.get();
    if (name == kProgramName) {
      VXS_CRASH_POINT("exec-args-sent");
      return program_.get();
    }
    if (name == kRenewalName) return renewal_theirs_.get();
    return kept(name);
  });
  if (!left) renewal_theirs_.reset();
  if (loop_ == nullptr || !channel_) return;
  left ? writable_.enable() : writable_.disable();
}

// --- Hot swap ----------------------------------------------------------------

process::StartResult<std::map<std::string, int>> Client::hold() {
  const auto deadline = std::chrono::steady_clock::now() + kHandOverPatience;
  numbers_.clear();
  held_ = false;
  send(Message{.type = MessageType::kHold, .value = 1});
  VXS_CRASH_POINT("swap-hold-sent");
  // Stop waiting if the supervisor exits, because its replacement will never reply to this HOLD.
  const auto asked = deaths_;
  while (channel_ && !held_ && deaths_ == asked && wait_for(channel_.fd(), POLLIN, deadline)) {
    on_readable();
  }
  if (deaths_ != asked) return process::start_error("the supervisor exited during the hot swap");
  if (!held_) return process::start_error("the supervisor is not responding");
  return numbers_;
}

void Client::go_on() { send(Message{.type = MessageType::kHold, .value = 0}); }

process::StartResult<void> Client::hand_over(const HandOver& order) {
  auto written = write_hand_over(order);
  if (!written) return tl::unexpected(written.error());
  order_ = std::move(*written);
  // The state stream contains descriptor numbers that are valid only in the supervisor that replied
  // to hold().
  if (!held_) return process::start_error("the supervisor exited during the hot swap");
  channel_.queue(Message{.type = MessageType::kHandOver, .name = std::string(kOrderName)});
  if (!drain())
    return process::start_error(
        "cannot send the handover plan: the supervisor has exited or is not responding");
  VXS_CRASH_POINT("swap-hand-over-sent");
  return {};
}

bool Client::await_supervisor() {
  const auto begin = std::chrono::steady_clock::now();
  const auto deadline = begin + kDrainPatience;
  // Once a supervisor has sent HELLO, it will detect the exit of this process and read all earlier
  // messages. The loop is skipped before start(), because callbacks cannot be invoked yet.
  while (loop_ != nullptr && channel_ && std::chrono::steady_clock::now() < deadline &&
         wait_for(channel_.fd(), POLLIN, greeted_ ? begin : deadline)) {
    on_readable();
  }
  return channel_ && greeted_ && drain();
}

// --- Live update -------------------------------------------------------------

bool Client::drain() {
  const auto deadline = std::chrono::steady_clock::now() + kDrainPatience;
  send_pending();
  while (channel_ && channel_.has_pending()) {
    // Under memory pressure the socket can be writable while sends keep failing.
    if (std::chrono::steady_clock::now() >= deadline) return false;
    if (!wait_for(channel_.fd(), POLLOUT, deadline)) return false;
    send_pending();
  }
  // The queue is also empty if it was discarded because the supervisor exited.
  pollfd watched{channel_.fd(), 0, 0};
  return channel_ && ::poll(&watched, 1, 0) >= 0 && (watched.revents & (POLLHUP | POLLERR)) == 0;
}

std::vector<std::string> Client::own_words() {
  std::vector<std::string> words;
  std::ifstream stream("/proc/self/cmdline", std::ios::binary);
  for (std::string word; std::getline(stream, word, '\0');) words.push_back(word);
  return words;
}

void Client::queue_words(const std::vector<std::string>& words) {
  for (const auto& word : words) {
    channel_.queue(Message{.type = MessageType::kArgument, .name = word});
  }
}

bool Client::exec(process::Descriptor program, const std::vector<std::string>& words,
                  std::chrono::microseconds patience, bool same_formats) {
  // A backlog means that the supervisor is not reading.
  if (!can_be_told(words) || !channel_ || channel_.has_pending()) return false;
  program_ = std::move(program);
  queue_words(words);
  channel_.queue(Message{.type = MessageType::kExec,
                         .flags = same_formats ? kSameFormats : std::uint16_t{0},
                         .value = static_cast<std::uint64_t>(patience.count()),
                         .name = std::string(kProgramName)});
  return drain();
}

bool Client::taken_over() {
  channel_.queue(Message{.type = MessageType::kTakenOver});
  return drain();
}

// --- Messages from the supervisor --------------------------------------------

void Client::on_readable() {
  for (int i = 0; i < kMessagesPerPass; ++i) {
    Message message;
    switch (channel_.receive(message)) {
      case Channel::Received::kMessage:
        handle(message);
        // Setting up a client costs as much as many requests, so handle at most one per loop
        // iteration.
        if (message.type == MessageType::kAccepted) return;
        break;
      case Channel::Received::kStrange:
        break;
      case Channel::Received::kNothing:
        return;
      case Channel::Received::kClosed:
        return handle_death();
    }
  }
}

void Client::handle(Message& message) {
  if (message.type == MessageType::kAccepted) {
    kept_[message.name] = message.fd.get();
    if (!message.fd) {
      // The supervisor leaves a reserve (kReservedDescriptors), so the daemon must be using too
      // many descriptors for other purposes.
      const auto line = lost_.line(0, std::chrono::steady_clock::now(),
                                   "closing a new client connection: out of file descriptors; "
                                   "raise LimitNOFILE= in the systemd unit");
      if (line) spdlog::error("{}", *line);
      return release(message.name);
    }
    VXS_CRASH_POINT("client-handed-over");
    return callbacks_.accepted(std::move(message.name), std::move(message.fd));
  }
  if (message.type == MessageType::kNumber) {
    numbers_[message.name] = static_cast<int>(message.value);
  }
  if (message.type == MessageType::kHeld) held_ = true;
  if (message.type == MessageType::kHello) {
    take_hello(message);
    if (std::exchange(renewed_, false)) successor_.look_at(supervisor_pid_);
    if (callbacks_.replaced) callbacks_.replaced();
  }
}

void Client::tell_program() {
  const auto words = own_words();
  if (!can_be_told(words)) {
    // A live update cannot have passed such a long command line, so it must be the original one,
    // which the new supervisor already has.
    spdlog::warn(
        "cannot send the current binary to the new supervisor: the command line is too long");
    return;
  }
  program_.reset(::open("/proc/self/exe", O_PATH | O_CLOEXEC));
  queue_words(words);
  channel_.queue(
      Message{.type = MessageType::kExec, .flags = kInUse, .name = std::string(kProgramName)});
}

void Client::renew_supervisor() {
  auto pair = Channel::make_pair();
  if (!pair) return spdlog::warn("cannot update the supervisor: {}", pair.error().text);
  renewal_ = std::move(pair->first);
  renewal_theirs_ = std::move(pair->second);
  send(Message{.type = MessageType::kRenew, .name = std::string(kRenewalName)});
}

/// Called when the channel has been closed and all messages have been read, either because the
/// supervisor exited or because it re-executed. Sends all kept descriptors to the new supervisor,
/// which sends HELLO once it is running.
void Client::handle_death() {
  readable_ = daemon::Interest();
  writable_ = daemon::Interest();
  channel_ = Channel();
  held_ = false;
  ++deaths_;
  // Do not respawn a supervisor that exited before sending HELLO, because the next one would fail
  // in the same way. A failed re-exec is an exception, because the previous binary is spawned
  // instead.
  const bool worth_it = (std::exchange(greeted_, false) || renewed_) && !managed_;
  renewed_ = renewal_ && !is_closed(renewal_.get());
  auto socket = renewed_   ? std::move(renewal_)
                : worth_it ? successor_.spawn()
                           : process::Descriptor();
  renewal_.reset();
  const bool spawned = static_cast<bool>(socket);
  if (spawned) {
    channel_ = Channel(std::move(socket));
    for (const auto& [name, fd] : kept_) {
      channel_.queue(Message{.type = MessageType::kKeep, .name = name});
    }
    // The new supervisor only has the original command line, which may predate a live update.
    tell_program();
    if (ready_) channel_.queue(Message{.type = MessageType::kReady, .value = room_});
    watch();
  }
  if (renewed_) return;
  const char* const next =
      spawned    ? "starting a new supervisor; clients stay connected"
      : managed_ ? "the service manager will restart both processes; clients stay connected"
                 : "new clients cannot connect until the daemon is restarted";
  spdlog::error("supervisor (pid {}) exited unexpectedly: {}", supervisor_pid_, next);
  if (callbacks_.died) callbacks_.died(spawned);
}

}  // namespace vxs::supervisor
