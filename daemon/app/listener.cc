#include "daemon/app/listener.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/supervisor/message.hh"

namespace vxs::daemon {
namespace {

/// Begins the name of a socket that the daemon itself accepts on, because connections are volatile.
constexpr std::string_view kOwnPrefix = "socket";

}  // namespace

Listener::Listener(const config::Config& config, supervisor::Client* supervisor)
    : path_(config.socket_path),
      prefix_(config.keep_connections ? supervisor::kListenPrefix : kOwnPrefix),
      supervisor_(supervisor) {}

std::string Listener::name_of(const process::SocketFile& file) const {
  return fmt::format("{}-{:x}-{:x}", prefix_, file.device, file.inode);
}

process::KeptSocket Listener::take(supervisor::Inheritance& inheritance) {
  const process::SocketFile now = process::SocketFile::at(path_);
  const std::string suffix = name_of(now).substr(prefix_.size());
  process::KeptSocket taken;
  for (auto& kept : inheritance.descriptors) {
    std::string_view name = kept.name;
    if (!name.starts_with(supervisor::kListenPrefix) && !name.starts_with(kOwnPrefix)) continue;
    names_.push_back(kept.name);
    name.remove_prefix(std::min(name.find('-'), name.size()));
    // A C daemon that became us did not say which file its socket is bound to.
    const bool reached = name.empty() ? process::leads_to(path_, kept.fd.get()) : name == suffix;
    // There are two if a daemon was killed while it gave us another one.
    if (!taken.fd || reached) {
      taken = {.fd = std::move(kept.fd), .file = reached ? now : process::SocketFile()};
    }
  }
  return taken;
}

void Listener::keep() {
  if (supervisor_ == nullptr) return;
  // The kernel tells clients the pid of the process that called listen() last. Without this call
  // that would stay the pid of a dead daemon.
  (void)::listen(socket_->fd(), process::kListenBacklog);
  const std::string name = name_of(socket_->file());
  supervisor_->keep(name, socket_->fd());
  for (const auto& former : std::exchange(names_, {name})) {
    if (former != name) supervisor_->release(former);
  }
}

process::Descriptor Listener::look() {
  auto former = socket_->renew();
  if (!former) {
    const process::SocketFile there = process::SocketFile::at(path_);
    if (std::exchange(told_, there) != there) {
      spdlog::error(
          "new clients cannot connect: {}. Existing connections are unaffected. Stop the other "
          "process or remove the file, and the daemon will listen on {} again",
          former.error().text, path_);
    }
    return {};
  }
  told_.reset();
  if (*former) {
    spdlog::error(
        "socket {} was removed or replaced; listening on it again. Existing connections are "
        "unaffected",
        path_);
    keep();
  }
  return std::move(*former);
}

}  // namespace vxs::daemon
