#include "daemon/process/instance.hh"

#include <sys/stat.h>

#include <cerrno>
#include <utility>

#include "daemon/process/directories.hh"
#include "daemon/process/journal_directory.hh"
#include "store/base/result.hh"

namespace vxs::process {
namespace {

Result<FileLock> lock_directory(const std::string& directory, DirectoryKind kind,
                                Descriptor inherited = {}) {
  if (directory.empty()) return io_error("the state directory is unavailable", ETIMEDOUT);
  VXS_TRY(kind == DirectoryKind::kJournal ? prepare_journal_directory(directory)
                                          : make_directory(directory, kStateDirectoryMode));
  return FileLock::acquire(
      lock_path(directory, kind),
      kind == DirectoryKind::kState ? "state directory" : "journal directory lock",
      std::move(inherited));
}

}  // namespace

Result<DirectoryLocks> DirectoryLocks::acquire(const config::Config& config,
                                               InheritedLocks& inherited) {
  const bool restarted = static_cast<bool>(inherited[kJournalLock]);
  // The history process checks that an inherited lock still belongs to the state directory.
  const bool is_state_inherited = static_cast<bool>(inherited[kStateLock]);
  auto state = is_state_inherited
                   ? Result<FileLock>(FileLock::adopt(std::move(inherited[kStateLock])))
                   : lock_directory(config.state_dir, DirectoryKind::kState,
                                    std::move(inherited[kUncheckedStateLock]));
  if (struct stat status{};
      state && !is_state_inherited && ::fstat(state->fd(), &status) == 0 && status.st_uid == 0) {
    (void)::fchmod(state->fd(), status.st_mode | S_IXGRP | S_IXOTH);  // see kStateDirectoryMode
  }
  // A code of 0 means that another process holds the lock, as opposed to an I/O error.
  if (!state && state.error().code == 0 && !restarted) {
    return tl::make_unexpected(std::move(state).error());
  }
  auto journal = VXS_TRY(lock_directory(config.journal_dir, DirectoryKind::kJournal,
                                        std::move(inherited[kJournalLock])));
  return DirectoryLocks{.state = std::move(state),
                        .journal = std::move(journal),
                        .is_state_inherited = is_state_inherited};
}

Result<Instance> Instance::acquire(const config::Config& config, BoundSocket inherited,
                                   InheritedLocks locks) {
  VXS_TRY(prepare_directories(config));
  auto directories = VXS_TRY(DirectoryLocks::acquire(config, locks));
  const bool restarted = static_cast<bool>(inherited.fd);
  std::vector<std::string> lock_errors;
  std::optional<PidFile> pid_file;
  if (!config.pid_file.empty()) {
    auto opened = PidFile::open(config.pid_file, std::move(locks[kPidFileLock]));
    if (!opened && !restarted) return tl::make_unexpected(std::move(opened).error());
    opened ? void(pid_file = *std::move(opened)) : lock_errors.push_back(opened.error().text());
  }
  // The supervisor may hold the socket's lock even if the socket itself was lost.
  Descriptor& socket_lock = locks[kSocketLock];
  auto socket = restarted ? ListenSocket::adopt(config.socket_path, std::move(inherited),
                                                std::move(socket_lock))
                          : ListenSocket::open(config.socket_path, std::move(socket_lock));
  if (!socket) {
    if (pid_file) pid_file->remove_if_empty();
    return tl::make_unexpected(std::move(socket).error());
  }
  // After a crash the pid file contains the supervisor's pid. Preserve it, so that an administrator
  // can still stop the supervisor.
  if (pid_file && !restarted) {
    VXS_TRY(pid_file->clear());
  }
  if (!socket->lock()) lock_errors.push_back(socket->lock().error().text());
  return Instance(std::move(directories), std::move(pid_file), *std::move(socket),
                  std::move(lock_errors));
}

std::map<std::string, int> Instance::locks() const {
  return {{kStateLock, state_fd()},
          {kJournalLock, journal_lock_fd()},
          {kPidFileLock, pid_file_ ? pid_file_->fd() : -1},
          {kSocketLock, socket_.lock() ? socket_.lock()->fd() : -1}};
}

Result<void> Instance::publish_pid(pid_t pid) {
  return pid_file_ ? pid_file_->publish(pid) : Result<void>{};
}

void Instance::abort_start() noexcept {
  if (pid_file_) pid_file_->remove_if_empty();
}

void Instance::remove_pid_file() noexcept {
  if (pid_file_) pid_file_->remove();
}

}  // namespace vxs::process
