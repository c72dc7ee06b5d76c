#include "daemon/files/listener.hh"

#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/message.hh"

namespace vxs::daemon {
namespace {

std::string descriptor_name(const process::SocketFile& file) {
  return fmt::format("{}-{:x}-{:x}", supervisor::kListenPrefix, file.device, file.inode);
}

}  // namespace

Listener::Listener(const config::Config& config, supervisor::Client& supervisor)
    : path_(config.socket_path), supervisor_(supervisor) {}

process::BoundSocket Listener::take_inherited(supervisor::InheritedState& inherited) {
  const process::SocketFile current_file = process::SocketFile::at(path_);
  const std::string suffix = descriptor_name(current_file).substr(supervisor::kListenPrefix.size());
  process::BoundSocket result;
  for (auto& entry : inherited.descriptors) {
    std::string_view name = entry.name;
    if (!name.starts_with(supervisor::kListenPrefix)) continue;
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
  // SO_PEERCRED gives clients the pid of the last process that called listen(). Call it again so
  // that they do not see the pid of a daemon that has exited.
  (void)::listen(socket_->fd(), process::kListenBacklog);
  const std::string name = descriptor_name(socket_->file());
  supervisor_.keep(name, socket_->fd());
  for (const auto& old_name : std::exchange(names_, {name})) {
    if (old_name != name) supervisor_.release(old_name);
  }
}

Descriptor Listener::rebind_if_needed() {
  const process::SocketFile& file = socket_->file();
  auto reply = file.is_at(path_) ? Result<supervisor::Message>()
                                 : supervisor_.request({.type = supervisor::MessageType::kListen,
                                                        .value = file.device,
                                                        .extra = file.inode,
                                                        .name = path_});
  if (!reply) {
    const process::SocketFile current_file = process::SocketFile::at(path_);
    if (std::exchange(reported_file_, current_file) != current_file) {
      spdlog::error(
          "new clients cannot connect: {}. Existing connections are unaffected. {} listen on {} "
          "again",
          reply.error().text(),
          supervisor_.connected() ? "Stop the other process or remove the file, and the daemon will"
                                  : "Restart vxenstored to",
          path_);
    }
    return {};
  }
  reported_file_.reset();
  if (!reply->fd) return {};
  spdlog::error(
      "socket {} was removed or replaced; listening on it again. Existing connections are "
      "unaffected",
      path_);
  Descriptor old_socket =
      socket_->replace({.fd = std::move(reply->fd), .file = {reply->value, reply->extra}});
  register_with_supervisor();
  return old_socket;
}

}  // namespace vxs::daemon
