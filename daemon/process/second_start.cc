#include "daemon/process/second_start.hh"

#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/process/lock_holder.hh"
#include "protocol/wire.hh"
#include "store/base/descriptor.hh"
#include "store/base/unix_socket.hh"

namespace vxs::process {
namespace {

using Clock = std::chrono::steady_clock;

/// Allows for the end of a clean shutdown, which completes the history and writes a checkpoint.
constexpr std::chrono::seconds kTimeout{20};
constexpr int kProbeIntervalMs = 20;
/// A daemon that has been signalled to stop may still send one or two replies.
constexpr int kRequiredReplies = 3;

/// A liveness check that sends requests over the socket. A successful connect() is not enough: the
/// supervisor accepts connections while the daemon is down, and the kernel queues connections that
/// no process accepts.
struct Probe {
  Descriptor connection;  ///< empty if no process is listening
  pid_t listener = 0;
  int replies = 0;
  Clock::time_point stopping_at{};  ///< when the daemon last reported that it is shutting down
};

bool send_request(int connection) {
  // Other daemons reject this request, which also counts as a reply.
  const std::string payload = std::string("vxs-status") + '\0' + kProbeArgument + '\0';
  std::string request;
  return protocol::append_frame(request, protocol::MessageType::kControl, 0, 0, payload) &&
         ::send(connection, request.data(), request.size(), MSG_NOSIGNAL) ==
             static_cast<ssize_t>(request.size());
}

Probe start_probe(const std::string& path) {
  Descriptor socket = connect_unix(path, SOCK_STREAM).value_or(Descriptor());
  ucred peer{};
  socklen_t size = sizeof(peer);
  const bool sent = socket &&
                    ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
                    send_request(socket.get());
  return sent ? Probe{.connection = std::move(socket), .listener = peer.pid} : Probe();
}

/// Waits briefly for a reply and sends the next request. Returns true once kRequiredReplies replies
/// have arrived from a daemon that is not shutting down. Resets the probe if the connection fails.
bool poll_probe(Probe& probe) {
  pollfd poll_fd{probe.connection.get(), POLLIN, 0};
  if (::poll(&poll_fd, 1, kProbeIntervalMs) <= 0) return false;
  char reply[protocol::kHeaderSize + protocol::kMaxPayload];
  if (const ssize_t size = ::recv(probe.connection.get(), reply, sizeof(reply), 0); size > 0) {
    if (std::string_view(reply, static_cast<std::size_t>(size)).find(kStoppingReply) !=
        std::string_view::npos) {
      probe.stopping_at = Clock::now();
      (void)::poll(nullptr, 0, kProbeIntervalMs);
    } else if (++probe.replies == kRequiredReplies) {
      return true;
    }
    if (send_request(probe.connection.get())) return false;
  }
  probe = {};
  (void)::poll(nullptr, 0, kProbeIntervalMs);
  return false;
}

std::string journal_lock_path(const config::Config& config) {
  return lock_path(config.journal_dir, DirectoryKind::kJournal);
}

bool contains_file(const std::vector<std::string>& locked, const std::string& file) {
  std::error_code error;
  std::string name = std::filesystem::weakly_canonical(file, error).string();
  if (name.ends_with('/')) name.pop_back();
  return std::find(locked.begin(), locked.end(), error ? file : name) != locked.end();
}

/// Returns true if the process has locked the directories and pid file that `config` specifies.
bool matches_config(pid_t pid, const config::Config& config) {
  if (pid <= 0) return false;
  auto locked = locked_files(pid);
  if (!contains_file(locked, journal_lock_path(config))) return false;
  if (!config.pid_file.empty() && !contains_file(locked, config.pid_file)) return false;
  if (config.state_dir.empty() || contains_file(locked, config.state_dir)) return true;
  // A daemon whose state directory is unusable holds no lock on it. That still matches, provided
  // that it has not locked a different directory.
  return std::ranges::none_of(locked, [](const std::string& file) {
    std::error_code ignored;
    return std::filesystem::is_directory(file, ignored);
  });
}

/// Tries every lock file, because some of them may have been deleted.
pid_t find_holder(const config::Config& config) {
  for (const auto& file : {journal_lock_path(config), config.state_dir, config.pid_file,
                           socket_lock_path(config.socket_path)}) {
    if (const pid_t holder = lock_holder(file); holder > 0) return holder;
  }
  return start_probe(config.socket_path).listener;
}

std::string already_served_message(const std::string& socket_path, pid_t pid) {
  return socket_path + " is already served by " + describe_process(pid);
}

/// Waits until `holder` replies or exits. Returns the "already served" message, or an empty string
/// if it has exited. Fails if the deadline passes or a different process replies.
Result<std::string> wait_for_reply(const config::Config& config, pid_t holder,
                                   Clock::time_point deadline, const std::string& acquire_error) {
  const std::string& path = config.socket_path;
  Probe probe;
  std::optional<pid_t> other_listener;
  bool signalled = false;
  while (matches_config(holder, config)) {
    if (!probe.connection) probe = start_probe(path);
    if (poll_probe(probe)) {
      if (matches_config(probe.listener, config))
        return already_served_message(path, probe.listener);
      if (std::exchange(other_listener, probe.listener) == probe.listener) {
        return rejected(fmt::format("{}; socket {} is in use by {}", acquire_error, path,
                                    describe_process(probe.listener)));
      }
      // The connection may have outlived the daemon that was listening.
      probe = start_probe(path);
    }
    // Never signal the service manager (pid 1), which only stores descriptors on behalf of
    // services.
    if (!probe.connection && !signalled && holder != 1) {
      signalled = handles_signal(holder, SIGHUP) && ::kill(holder, SIGHUP) == 0;
    }
    deadline = std::max(deadline, probe.stopping_at + kTimeout);
    if (Clock::now() >= deadline) {
      return rejected(fmt::format("{}; no reply on socket {}", acquire_error, path));
    }
  }
  return std::string();
}

}  // namespace

Result<InstanceOrMessage> resolve_start_conflict(const config::Config& config,
                                                 Error acquire_error) {
  const auto deadline = Clock::now() + kTimeout;
  bool retried = false;
  for (;;) {
    const pid_t holder = find_holder(config);
    if (matches_config(holder, config)) {
      auto message = VXS_TRY(wait_for_reply(config, holder, deadline, acquire_error.text()));
      if (!message.empty()) return InstanceOrMessage(std::move(message));
    } else if (std::exchange(retried, true)) {
      // Give up after one retry, which covers an exiting daemon that had released only some locks.
      if (holder > 0 && start_probe(config.socket_path).connection) {
        acquire_error.hint =
            "to replace the distribution's Xenstore daemon, run 'vxenstored-enable'";
      }
      return tl::make_unexpected(std::move(acquire_error));
    }
    auto instance = Instance::acquire(config);
    if (instance) return InstanceOrMessage(*std::move(instance));
    acquire_error = std::move(instance).error();
  }
}

std::optional<std::string> check_already_served(const std::string& socket_path) {
  const auto deadline = Clock::now() + kTimeout;
  Probe probe = start_probe(socket_path);
  while (probe.connection && Clock::now() < deadline) {
    if (!poll_probe(probe)) continue;
    if (!contains_file(locked_files(probe.listener), socket_lock_path(socket_path)))
      return std::nullopt;
    return already_served_message(socket_path, probe.listener);
  }
  return std::nullopt;
}

}  // namespace vxs::process
