#include "daemon/host/process/second_start.hh"

#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/holder.hh"
#include "protocol/wire.hh"

namespace vxs::process {
namespace {

using Clock = std::chrono::steady_clock;

/// Allows for a clean shutdown, which waits up to five seconds for the history and then writes a
/// checkpoint.
constexpr std::chrono::seconds kPatience{20};
constexpr int kPauseMs = 20;
/// A daemon that has been signalled to stop may still send one or two replies.
constexpr int kReplies = 3;

/// A liveness check that sends requests over the socket. A successful connect() is not enough: the
/// supervisor accepts connections while the daemon is down, and the kernel queues connections that
/// no process accepts.
struct Question {
  Descriptor connection;  ///< empty if no process is listening
  pid_t listener = 0;
  int replies = 0;
};

bool send_request(int connection) {
  std::string request;
  return protocol::append_frame(request, protocol::MessageType::kRead, 0, 0, {"/", 2}) &&
         ::send(connection, request.data(), request.size(), MSG_NOSIGNAL) ==
             static_cast<ssize_t>(request.size());
}

Question ask(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof(address.sun_path)) return {};
  std::memcpy(address.sun_path, path.data(), path.size());
  Descriptor socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  ucred peer{};
  socklen_t size = sizeof(peer);
  const bool asked =
      ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0 &&
      ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
      send_request(socket.get());
  return asked ? Question{.connection = std::move(socket), .listener = peer.pid} : Question();
}

/// Waits briefly for a reply and sends the next request. Returns true once kRequiredReplies replies
/// have arrived. Resets the probe if the connection fails.
bool is_answered(Question& question) {
  pollfd watched{question.connection.get(), POLLIN, 0};
  if (::poll(&watched, 1, kPauseMs) <= 0) return false;
  char reply[protocol::kHeaderSize + protocol::kMaxPayload];
  if (::recv(question.connection.get(), reply, sizeof(reply), 0) > 0) {
    if (++question.replies == kReplies) return true;
    if (send_request(question.connection.get())) return false;
  }
  question = {};
  (void)::poll(nullptr, 0, kPauseMs);
  return false;
}

std::string lock_in(const std::string& directory) { return directory + "/" + kLockName; }
std::string lock_of(const std::string& socket) { return socket + ".lock"; }

bool contains(const std::vector<std::string>& locked, const std::string& file) {
  std::error_code error;
  const std::string name = std::filesystem::weakly_canonical(file, error).string();
  return std::find(locked.begin(), locked.end(), error ? file : name) != locked.end();
}

/// Returns true if the process has locked the directories and pid file that `config` specifies.
bool is_for(pid_t pid, const config::Config& config) {
  if (pid <= 0) return false;
  auto locked = locked_files(pid);
  if (!contains(locked, lock_in(config.journal_dir))) return false;
  if (!config.pid_file.empty() && !contains(locked, config.pid_file)) return false;
  if (contains(locked, lock_in(config.state_dir))) return true;
  // A daemon whose state directory is not writable holds no lock on it. That still matches,
  // provided that it has not locked a different directory.
  std::erase_if(locked, [&](const std::string& file) {
    return !file.ends_with(lock_in("")) || contains({file}, lock_in(config.journal_dir));
  });
  return locked.empty();
}

/// Tries every lock file, because some of them may have been deleted.
pid_t find_holder(const config::Config& config) {
  for (const auto& file : {lock_in(config.journal_dir), lock_in(config.state_dir), config.pid_file,
                           lock_of(config.socket_path)}) {
    if (const pid_t holder = lock_holder(file); holder > 0) return holder;
  }
  return ask(config.socket_path).listener;
}

std::string served_by(const std::string& socket_path, pid_t pid) {
  return socket_path + " is already served by " + describe_process(pid);
}

/// Waits until `holder` replies or exits. Returns the "already served" message, or an empty string
/// if it has exited. Fails if the deadline passes or a different process replies.
StartResult<std::string> wait_for_answer(const config::Config& config, pid_t holder,
                                         Clock::time_point until, const std::string& refusal) {
  const std::string& path = config.socket_path;
  Question question;
  bool told = false;
  while (is_for(holder, config)) {
    if (!question.connection) question = ask(path);
    if (is_answered(question)) {
      if (is_for(question.listener, config)) return served_by(path, question.listener);
      return start_error(refusal + "; socket " + path + " is in use by " +
                         describe_process(question.listener));
    }
    // Never signal the service manager (pid 1), which only stores descriptors on behalf of
    // services.
    if (!question.connection && !told && holder != 1) {
      told = handles(holder, SIGHUP) && ::kill(holder, SIGHUP) == 0;
    }
    if (Clock::now() >= until) {
      return start_error(refusal + "; no reply on socket " + path);
    }
  }
  return std::string();
}

}  // namespace

StartResult<InstanceOrServed> start_beside(const config::Config& config, StartError refusal) {
  const auto until = Clock::now() + kPatience;
  bool again = false;
  for (;;) {
    const pid_t holder = find_holder(config);
    if (is_for(holder, config)) {
      auto served = wait_for_answer(config, holder, until, refusal.text);
      if (!served) return tl::make_unexpected(std::move(served).error());
      if (!served->empty()) return InstanceOrServed(*std::move(served));
    } else if (std::exchange(again, true)) {
      // Give up after one retry, which covers an exiting daemon that had released only some locks.
      return tl::make_unexpected(std::move(refusal));
    }
    auto instance = Instance::acquire(config);
    if (instance) return InstanceOrServed(*std::move(instance));
    refusal = std::move(instance).error();
  }
}

std::optional<std::string> served_at(const std::string& socket_path) {
  const auto until = Clock::now() + kPatience;
  Question question = ask(socket_path);
  while (question.connection && Clock::now() < until) {
    if (!is_answered(question)) continue;
    if (!contains(locked_files(question.listener), lock_of(socket_path))) return std::nullopt;
    return served_by(socket_path, question.listener);
  }
  return std::nullopt;
}

}  // namespace vxs::process
