#include "tests/support/small_mount.hh"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <stdexcept>
#include <utility>
#include "tests/support/prerequisites.hh"

namespace vxs::test {
namespace {

[[noreturn]] void fail(const std::string& operation) {
  throw std::runtime_error(operation + ": " + std::strerror(errno));
}

}  // namespace

SmallMount::SmallMount(std::string directory, std::uint64_t bytes)
    : directory_(std::move(directory)), bytes_(bytes) {
  support::require_mount_namespace();
  std::filesystem::create_directories(directory_);
  const std::string options = "mode=0700,size=" + std::to_string(bytes_);
  if (::mount("vxs-test", directory_.c_str(), "tmpfs", 0, options.c_str()) != 0) {
    fail("mount " + directory_);
  }
}

SmallMount::~SmallMount() { (void)::umount2(directory_.c_str(), MNT_DETACH); }

void SmallMount::fill(std::uint64_t keep_free) {
  struct statvfs space {};
  if (::statvfs(directory_.c_str(), &space) != 0) fail("statvfs " + directory_);
  const std::uint64_t free = space.f_bavail * space.f_frsize;
  if (free <= keep_free) return;
  const int fd = ::open((directory_ + "/ballast").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
  if (fd < 0) fail("open ballast");
  const auto begin = ::lseek(fd, 0, SEEK_END);
  const int error = ::posix_fallocate(fd, begin, static_cast<off_t>(free - keep_free));
  ::close(fd);
  if (error == ENOSPC) return fill(keep_free);  // Another process has just taken some space.
  errno = error;
  if (error != 0) fail("fallocate ballast");
}

void SmallMount::remove_ballast() { std::filesystem::remove(directory_ + "/ballast"); }

void SmallMount::set_read_only(bool read_only) {
  const std::string options = "size=" + std::to_string(bytes_);
  const unsigned long flags = read_only ? MS_REMOUNT | MS_RDONLY : MS_REMOUNT;
  if (::mount("none", directory_.c_str(), nullptr, flags, options.c_str()) != 0) {
    fail("remount " + directory_);
  }
}

ReadOnlyBindMount::ReadOnlyBindMount(std::string directory) : directory_(std::move(directory)) {
  support::require_mount_namespace();
  const char* path = directory_.c_str();
  if (::mount(path, path, nullptr, MS_BIND, nullptr) != 0) fail("mount --bind " + directory_);
  // A user namespace may not clear these flags. Their ST_ and MS_ values are equal.
  struct statvfs status {};
  if (::statvfs(path, &status) != 0) fail("statvfs " + directory_);
  const unsigned long locked = status.f_flag & (ST_NOSUID | ST_NODEV | ST_NOEXEC);
  if (::mount("none", path, nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY | locked, nullptr) != 0) {
    fail("mount -o remount,bind,ro " + directory_);
  }
}

ReadOnlyBindMount::~ReadOnlyBindMount() { (void)::umount2(directory_.c_str(), MNT_DETACH); }

}  // namespace vxs::test
