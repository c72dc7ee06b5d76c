#include "daemon/host/process/instance.hh"

#include <utility>

#include "daemon/host/process/directories.hh"

namespace vxs::process {
namespace {

StartResult<FileLock> lock_directory(const std::string& directory, const std::string& resource,
                                     Descriptor kept) {
  if (auto made = make_directory(directory, kPrivateDirectory); !made) {
    return tl::make_unexpected(std::move(made).error());
  }
  return FileLock::acquire(directory + "/" + kLockName, resource + " lock", std::move(kept));
}

}  // namespace

StartResult<DirectoryLocks> DirectoryLocks::acquire(const config::Config& config, KeptLocks& kept) {
  const bool follows = static_cast<bool>(kept[kJournalLock]);
  auto state = lock_directory(config.state_dir, "state directory", std::move(kept[kStateLock]));
  // A code of 0 means that another process holds the lock, as opposed to an I/O error.
  if (!state && state.error().code == 0 && !follows) {
    return tl::make_unexpected(std::move(state).error());
  }
  auto journal =
      lock_directory(config.journal_dir, "journal directory", std::move(kept[kJournalLock]));
  if (!journal) return tl::make_unexpected(std::move(journal).error());
  return DirectoryLocks{.state = std::move(state), .journal = *std::move(journal)};
}

StartResult<Instance> Instance::acquire(const config::Config& config, KeptSocket kept,
                                        KeptLocks locks) {
  if (auto made = prepare_directories(config); !made) {
    return tl::make_unexpected(std::move(made).error());
  }
  auto directories = DirectoryLocks::acquire(config, locks);
  if (!directories) return tl::make_unexpected(std::move(directories).error());
  const bool restarted = static_cast<bool>(kept.fd);
  std::vector<std::string> lost;
  std::optional<PidFile> pid_file;
  if (!config.pid_file.empty()) {
    auto opened = PidFile::open(config.pid_file, std::move(locks[kPidFileLock]));
    if (!opened && !restarted) return tl::make_unexpected(std::move(opened).error());
    opened ? void(pid_file = *std::move(opened)) : lost.push_back(opened.error().text);
  }
  auto socket = restarted ? ListenSocket::adopt(config.socket_path, std::move(kept),
                                                std::move(locks[kSocketLock]))
                          : ListenSocket::open(config.socket_path);
  if (!socket) {
    if (pid_file) pid_file->leave();
    return tl::make_unexpected(std::move(socket).error());
  }
  // After a crash the pid file contains the supervisor's pid. Preserve it, so that an administrator
  // can still stop the supervisor.
  if (pid_file && !restarted) {
    if (auto cleared = pid_file->clear(); !cleared) {
      return tl::make_unexpected(std::move(cleared).error());
    }
  }
  if (!socket->lock()) lost.push_back(socket->lock().error().text);
  return Instance(*std::move(directories), std::move(pid_file), *std::move(socket),
                  std::move(lost));
}

std::map<std::string, int> Instance::locks() const {
  return {{kStateLock, directories_.state ? directories_.state->fd() : -1},
          {kJournalLock, directories_.journal.fd()},
          {kPidFileLock, pid_file_ ? pid_file_->fd() : -1},
          {kSocketLock, socket_.lock() ? socket_.lock()->fd() : -1}};
}

StartResult<void> Instance::publish_pid(pid_t pid) {
  return pid_file_ ? pid_file_->publish(pid) : StartResult<void>{};
}

void Instance::leave() noexcept {
  if (pid_file_) pid_file_->leave();
}

void Instance::retire() noexcept {
  if (pid_file_) pid_file_->remove();
}

}  // namespace vxs::process
