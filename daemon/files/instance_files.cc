#include "daemon/files/instance_files.hh"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <utility>
#include <variant>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/second_start.hh"

namespace vxs::daemon {
namespace {

process::InheritedLocks take_inherited_locks(const config::Config& config,
                                             supervisor::InheritedState& inherited) {
  process::InheritedLocks locks;
  for (const char* name :
       {process::kStateLock, process::kJournalLock, process::kPidFileLock, process::kSocketLock}) {
    locks[name] = inherited.take(name);
  }
  // The new daemon of a live update may have another state directory.
  if (Descriptor& state = locks[process::kStateLock];
      state && inherited.update == supervisor::UpdateRole::kTrial) {
    std::error_code ignored;
    const auto path =
        std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(state.get()), ignored);
    if (path / "" != std::filesystem::path(config.state_dir) / "") {
      locks[process::kUncheckedStateLock] = std::move(state);
    }
  }
  return locks;
}

/// Returns 0 if `path` exists, and otherwise an errno value.
int lookup_error(const std::string& path) { return ::access(path.c_str(), F_OK) == 0 ? 0 : errno; }

}  // namespace

Result<void> InstanceFiles::acquire(supervisor::InheritedState& inherited) {
  auto instance = process::Instance::acquire(config_, listener_.take_inherited(inherited),
                                             take_inherited_locks(config_, inherited));
  // A restarted daemon has inherited clients, so it must not exit in favour of another daemon.
  if (!instance && inherited.descriptors.empty()) {
    auto second_start =
        VXS_TRY(process::resolve_start_conflict(config_, std::move(instance).error()));
    if (const auto* message = std::get_if<std::string>(&second_start))
      return io_error(*message, EALREADY);
    instance = std::get<process::Instance>(std::move(second_start));
  }
  instance_ = VXS_TRY(std::move(instance));
  for (const auto& error : instance_->lock_errors())
    spdlog::error("{}; continuing without it", error);
  listener_.set_socket(instance_->socket());
  if (inherited.update != supervisor::UpdateRole::kTrial) {
    listener_.register_with_supervisor();
    share_locks();
  }
  return {};
}

std::string InstanceFiles::shutdown_directory() const {
  return "/proc/self/fd/" + std::to_string(instance_->state_fd()) + "/shutdown";
}

void InstanceFiles::share_locks() {
  for (const auto& [name, fd] : instance_->locks()) {
    fd >= 0 ? void(supervisor_.keep(name, fd)) : supervisor_.release(name);
  }
}

Result<void> InstanceFiles::publish_pid() {
  const bool is_supervised = supervisor_.connected() || supervisor_.managed();
  return instance_->publish_pid(is_supervised ? supervisor_.supervisor_pid() : ::getpid());
}

bool InstanceFiles::recreate_pid_file() {
  const int fd = supervisor_.find_kept(process::kPidFileLock);
  if (fd < 0 || lookup_error(config_.pid_file) != ENOENT) return false;
  auto file = supervisor_.open(supervisor::MessageType::kLock, config_.pid_file);
  if (!file) return false;
  supervisor_.keep(process::kPidFileLock, file->get());
  instance_->replace_pid_file(process::FileLock::adopt(*std::move(file)));
  return true;
}

Descriptor InstanceFiles::repair() {
  Descriptor old_socket = listener_.rebind_if_needed();
  // oxenstored ignores the lock on the pid file. If the socket was replaced, oxenstored may have
  // been started and overwritten the pid file too.
  if (recreate_pid_file() || old_socket) {
    if (const auto published = publish_pid(); !published)
      spdlog::warn("{}", published.error().message);
  }
  return old_socket;
}

Result<void> InstanceFiles::check_state_directory() {
  const std::string& path = config_.state_dir;
  if (process::is_same_file(instance_->state_fd(), path)) return {};
  // The lock is only a test. The next daemon takes its own.
  const auto lock = supervisor_.open(supervisor::MessageType::kLock, path + '/');
  // If this user cannot see the directory, the lock is probably unavailable because it is ours.
  if (!lock && lookup_error(path) == EACCES) return {};
  has_new_state_directory_ = lock.has_value();
  return io_error("directory " + path + " was removed or replaced" +
                  (lock ? "" : " and is unusable: " + lock.error().message));
}

void InstanceFiles::abort_start() noexcept {
  if (instance_) instance_->abort_start();
}

void InstanceFiles::release() {
  instance_->remove_pid_file();
  for (const auto& lock : instance_->locks()) supervisor_.release(lock.first);
}

}  // namespace vxs::daemon
