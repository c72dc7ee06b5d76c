#include "daemon/files/instance_files.hh"

#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <utility>
#include <variant>

#include "daemon/config/salvage.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/second_start.hh"
#include "store/base/env.hh"

namespace vxs::daemon {
namespace {

process::InheritedLocks take_inherited_locks(const config::Config& config,
                                             supervisor::InheritedState& inherited) {
  process::InheritedLocks locks;
  for (const char* name : process::kInstanceLocks) locks[name] = inherited.take(name);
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

constexpr std::chrono::milliseconds kStateTimeout{5000};
/// After a crash, the directory has usually been hung since the boot, and clients are waiting.
constexpr std::chrono::milliseconds kStateTimeoutAfterCrash{250};

/// Makes each kind of access that a start needs: a frozen file system blocks only changes, and a
/// cache can hide a dead disk or server from everything but a sync or a query of the free space.
void rehearse_start(const config::Config& config) {
  (void)process::make_directory(config.state_dir, process::kStateDirectoryMode);
  const auto env = make_posix_env();
  std::error_code ignored;
  std::filesystem::permissions(config.state_dir, std::filesystem::perms::none,
                               std::filesystem::perm_options::add, ignored);
  (void)env->sync_directory(config.state_dir);
  (void)env->space(config.state_dir);
  (void)env->space(config.history_dir());
}

/// Returns only after a timely rehearsal, so that a slow disk does not cause a series of restarts.
void await_state_directory(const config::Config& config) {
  for (;;) {
    const auto deadline = std::chrono::steady_clock::now() + kStateTimeout;
    rehearse_start(config);
    if (std::chrono::steady_clock::now() < deadline) return;
  }
}

}  // namespace

Result<void> InstanceFiles::acquire(supervisor::InheritedState& inherited, bool is_xen_host) {
  const bool is_trial = inherited.update == supervisor::UpdateRole::kTrial;
  const bool is_takeover = config_.live_update && inherited.starts == 1;
  auto locks = take_inherited_locks(config_, inherited);
  if (is_xen_host && !is_takeover && !locks[process::kStateLock]) {
    const bool is_planned = inherited.descriptors.empty() || is_trial ||
                            supervisor::is_planned_restart(inherited.previous_status);
    probe_.emplace([this] { await_state_directory(config_); });
    if (probe_->finishes_within(is_planned ? kStateTimeout : kStateTimeoutAfterCrash))
      probe_.reset();
  }
  config::Config usable = config_;
  if (probe_) {
    const std::string fault = "the file system of " + config_.state_dir + " does not respond";
    if (is_trial) return io_error(fault, ETIMEDOUT);
    spdlog::error("{}; serving without the history until it does", fault);
    usable.state_dir.clear();
  }
  auto instance =
      process::Instance::acquire(usable, listener_.take_inherited(inherited), std::move(locks));
  // A restarted daemon has inherited clients, so it must not exit in favour of another daemon.
  if (!instance && inherited.descriptors.empty()) {
    auto second_start =
        VXS_TRY(process::resolve_start_conflict(usable, std::move(instance).error()));
    if (const auto* message = std::get_if<std::string>(&second_start))
      return io_error(*message, EALREADY);
    instance = std::get<process::Instance>(std::move(second_start));
  }
  instance_ = VXS_TRY(std::move(instance));
  for (const auto& error : instance_->lock_errors())
    spdlog::error("{}; continuing without it", error);
  listener_.set_socket(instance_->socket());
  if (!is_trial) {
    listener_.register_with_supervisor();
    share_locks();
  }
  return {};
}

std::string InstanceFiles::shutdown_directory() const {
  return "/proc/self/fd/" + std::to_string(instance_->state_fd()) + "/shutdown";
}

void InstanceFiles::share_locks() {
  auto locks = instance_->locks();
  // The repaired files may name another state directory.
  if (config::fault_of(config_.files)) locks[process::kStateLock] = -1;
  for (const auto& [name, fd] : locks) {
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
      spdlog::warn("{}", published.error().text());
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
                  (lock ? "" : " and is unusable: " + lock.error().text()));
}

void InstanceFiles::abort_start() noexcept {
  if (instance_) instance_->abort_start();
}

void InstanceFiles::release() {
  instance_->remove_pid_file();
  for (const auto& lock : instance_->locks()) supervisor_.release(lock.first);
}

}  // namespace vxs::daemon
