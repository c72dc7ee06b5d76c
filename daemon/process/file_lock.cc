#include "daemon/process/file_lock.hh"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <utility>

#include "daemon/process/lock_holder.hh"

namespace vxs::process {
namespace {

/// Describes a write lock on the whole file, or a read lock if `fd` is read-only.
struct flock whole_file_lock(int fd) {
  struct flock lock {};
  lock.l_type = (::fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY ? F_RDLCK : F_WRLCK;
  lock.l_whence = SEEK_SET;
  return lock;
}

/// Sets errno on failure.
bool try_lock(int fd) {
  if (struct stat status{}; ::fstat(fd, &status) == 0 && S_ISDIR(status.st_mode)) {
    return ::flock(fd, LOCK_EX | LOCK_NB) == 0;
  }
  struct flock lock = whole_file_lock(fd);
  return ::fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

Descriptor open_file(const std::string& path) {
  if (path.ends_with('/')) return Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  Descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  // The state can still be served from a read-only file system. A read lock is enough to exclude
  // writers.
  if (!file && errno == EROFS) {
    file.reset(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    if (!file) errno = EROFS;
  }
  return file;
}

}  // namespace

bool is_same_file(int fd, const std::string& path) noexcept {
  struct stat opened {};
  struct stat named {};
  return ::fstat(fd, &opened) == 0 && ::stat(path.c_str(), &named) == 0 &&
         opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

void FileLock::release(int fd) noexcept {
  struct flock lock {};
  lock.l_type = F_UNLCK;
  lock.l_whence = SEEK_SET;
  if (fd < 0) return;
  (void)::fcntl(fd, F_OFD_SETLK, &lock);
  (void)::flock(fd, LOCK_UN);
}

bool FileLock::is_at(const std::string& path) const noexcept {
  return is_same_file(file_.get(), path);
}

Result<FileLock> FileLock::acquire(const std::string& path, const std::string& resource,
                                   Descriptor inherited) {
  HolderWaiter waiter;
  return acquire(path, resource, std::move(inherited), &waiter);
}

Result<FileLock> FileLock::try_acquire(const std::string& path, const std::string& resource) {
  return acquire(path, resource, {}, nullptr);
}

Result<FileLock> FileLock::acquire(const std::string& path, const std::string& resource,
                                   Descriptor inherited, HolderWaiter* waiter) {
  const std::string name = resource + " " + path;
  if (inherited && !is_same_file(inherited.get(), path)) inherited.reset();
  for (;;) {
    Descriptor file = inherited ? std::exchange(inherited, {}) : open_file(path);
    if (!file) return os_error("cannot open " + name, errno);
    if (try_lock(file.get())) {
      // The previous holder may have unlinked the file since we opened it, and a lock on an
      // unlinked file excludes no other process.
      if (is_same_file(file.get(), path)) return FileLock(std::move(file));
    } else if (errno != EACCES && errno != EAGAIN) {
      return os_error("cannot lock " + name, errno);
    }
    // Either the lock is held or the file was replaced. If there is no holder any more,
    // lock_holder() returns 0, which is treated as an unknown holder.
    if (waiter == nullptr) {  // identifying the holder would be too slow
      return rejected(name + " is in use by another process");
    }
    const pid_t holder = lock_holder(path);
    if (!waiter->wait_for(holder)) {
      return rejected(name + " is in use by " + describe_process(holder));
    }
  }
}

}  // namespace vxs::process
