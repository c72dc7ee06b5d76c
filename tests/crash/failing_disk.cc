// The LD_PRELOAD library behind failing_disk.hh. The size of the file $FAILING_DISK is the errno
// for files in a directory named "journal".
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace {

/// Offset of the first file in the overflow area.
constexpr off_t kFirstSlot = off_t{1} << 32;

/// Returns the errno to inject into a write or allocation, or 0.
int fault_for(int fd, off_t offset) {
  char link[64];
  char target[512] = {};
  (void)std::snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (::readlink(link, target, sizeof target - 1) < 0) return 0;
  const std::string_view path = target;
  if (path.find("journal-overflow") != std::string_view::npos)
    return offset >= kFirstSlot ? ENOSPC : 0;
  if (path.find("/journal/") == std::string_view::npos) return 0;
  const char* const control = std::getenv("FAILING_DISK");
  struct stat status {};
  return control != nullptr && ::stat(control, &status) == 0 ? static_cast<int>(status.st_size) : 0;
}

int fail_with(int error) {
  errno = error;
  return -1;
}

/// Returns the libc function `name`, which this library overrides.
template <typename Function>
Function* real(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace

extern "C" {

ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  static auto* const next = real<ssize_t(int, const void*, size_t, off_t)>("pwrite");
  const int error = fault_for(fd, offset);
  return error != 0 ? fail_with(error) : next(fd, bytes, size, offset);
}

int fallocate(int fd, int mode, off_t offset, off_t size) {
  static auto* const next = real<int(int, int, off_t, off_t)>("fallocate");
  const int error = (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? 0 : fault_for(fd, offset);
  return error != 0 ? fail_with(error) : next(fd, mode, offset, size);
}

int posix_fallocate(int fd, off_t offset, off_t size) {
  static auto* const next = real<int(int, off_t, off_t)>("posix_fallocate");
  const int error = fault_for(fd, offset);
  return error != 0 ? error : next(fd, offset, size);
}

}  // extern "C"
