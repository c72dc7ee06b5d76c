#include "daemon/host/process/locked_directory.hh"

#include <utility>

#include "daemon/host/process/directories.hh"
#include "daemon/host/process/journal_directory.hh"
#include "store/base/result.hh"

namespace vxs::process {

bool LockedDirectory::is_owned() const {
  const std::scoped_lock lock(mutex_);
  return is_same_file(lock_fd_, lock_path(path_, kind_));
}

Result<void> LockedDirectory::reacquire() {
  VXS_TRY(kind_ == DirectoryKind::kJournal ? prepare_journal_directory(path_)
                                           : make_directory(path_, kPrivateDirectoryMode));
  FileLock acquired = VXS_TRY(FileLock::try_acquire(lock_path(path_, kind_), "directory lock"));
  const std::scoped_lock lock(mutex_);
  lock_fd_ = acquired.fd();
  lock_ = std::move(acquired);
  return {};
}

int LockedDirectory::lock_fd() const {
  const std::scoped_lock lock(mutex_);
  return lock_fd_;
}

}  // namespace vxs::process
