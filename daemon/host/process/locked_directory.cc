#include "daemon/host/process/locked_directory.hh"

#include <sys/stat.h>

#include <utility>

#include "daemon/host/process/directories.hh"
#include "daemon/host/process/instance.hh"
#include "store/base/result.hh"

namespace vxs::process {

LockedDirectory::LockedDirectory(std::string path)
    : path_(std::move(path)), lock_path_(path_ + "/" + kLockName), file_id_(stat_lock_file()) {}

LockedDirectory::FileId LockedDirectory::stat_lock_file() const {
  struct stat status {};
  if (::stat(lock_path_.c_str(), &status) != 0) return {};
  return {.device = status.st_dev, .inode = status.st_ino};
}

bool LockedDirectory::is_owned() const {
  const FileId current = stat_lock_file();
  const std::scoped_lock lock(mutex_);
  return current == file_id_;
}

Result<void> LockedDirectory::reacquire() {
  VXS_TRY(make_directory(path_, kPrivateDirectoryMode));
  lock_ = VXS_TRY(FileLock::try_acquire(lock_path_, "directory lock"));
  const FileId current = stat_lock_file();
  const std::scoped_lock guard(mutex_);
  file_id_ = current;
  return {};
}

}  // namespace vxs::process
