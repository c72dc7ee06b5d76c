#include "daemon/files/listener.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/supervisor/protocol/message.hh"

namespace vxs::daemon {
namespace {

/// Name prefix used if connections are not preserved, in which case the daemon accepts clients
/// itself.
constexpr std::string_view kDaemonAcceptPrefix = "socket";

}  // namespace

Listener::Listener(const config::Config& config, supervisor::Client* supervisor)
    : path_(config.socket_path), prefix_(supervisor::kListenPrefix), supervisor_(supervisor) {}

std::string Listener::descriptor_name(const process::SocketFile& file) const {
  return fmt::format("{}-{:x}-{:x}", prefix_, file.device, file.inode);
}

process::BoundSocket Listener::take_inherited(supervisor::InheritedState& inherited) {
  const process::SocketFile current_file = process::SocketFile::at(path_);
  const std::string suffix = descriptor_name(current_file).substr(prefix_.size());
  process::BoundSocket result;
  for (auto& entry : inherited.descriptors) {
    std::string_view name = entry.name;
    if (!name.starts_with(supervisor::kListenPrefix) && !name.starts_with(kDaemonAcceptPrefix))
      continue;
    names_.push_back(entry.name);
    name.remove_prefix(std::min(name.find('-'), name.size()));
    // After a hot swap from C xenstored, the name does not identify the socket file.
    const bool reachable =
        name.empty() ? process::is_reachable_at(path_, entry.fd.get()) : name == suffix;
    // There can be two sockets if the previous daemon was killed while replacing one.
    if (!result.fd || reachable) {
      result = {.fd = std::move(entry.fd),
                .file = reachable ? current_file : process::SocketFile()};
    }
  }
  return result;
}

void Listener::register_with_supervisor() {
  if (supervisor_ == nullptr) return;
  // SO_PEERCRED gives clients the pid of the last process that called listen(). Call it again so
  // that they do not see the pid of a daemon that has exited.
  (void)::listen(socket_->fd(), process::kListenBacklog);
  const std::string name = descriptor_name(socket_->file());
  supervisor_->keep(name, socket_->fd());
  for (const auto& old_name : std::exchange(names_, {name})) {
    if (old_name != name) supervisor_->release(old_name);
  }
}

Descriptor Listener::rebind_if_needed() {
  auto old_socket = socket_->rebind_if_needed();
  if (!old_socket) {
    const process::SocketFile current_file = process::SocketFile::at(path_);
    if (std::exchange(reported_file_, current_file) != current_file) {
      spdlog::error(
          "new clients cannot connect: {}. Existing connections are unaffected. Stop the other "
          "process or remove the file, and the daemon will listen on {} again",
          old_socket.error().message, path_);
    }
    return {};
  }
  reported_file_.reset();
  if (*old_socket) {
    spdlog::error(
        "socket {} was removed or replaced; listening on it again. Existing connections are "
        "unaffected",
        path_);
    register_with_supervisor();
  }
  return std::move(*old_socket);
}

}  // namespace vxs::daemon
