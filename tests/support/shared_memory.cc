#include "tests/support/shared_memory.hh"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "tests/support/prerequisites.hh"

namespace vxs::support {
namespace {

constexpr const char* kSharedMemory = "/dev/shm";

bool is_shared_memory_large() { return std::filesystem::space(kSharedMemory).capacity >= 1U << 30; }

}  // namespace

std::string scratch_parent() {
  struct statvfs status {};
  const bool can_execute =
      ::statvfs(kSharedMemory, &status) == 0 && (status.f_flag & ST_NOEXEC) == 0;
  return can_execute && is_shared_memory_large() ? kSharedMemory : "/tmp";
}

void reserve_shared_memory() {
  if (is_shared_memory_large()) return;
  static const int lock = ::open(kSharedMemory, O_RDONLY | O_CLOEXEC);
  if (::flock(lock, LOCK_EX) != 0)
    throw std::system_error(errno, std::generic_category(), "cannot lock /dev/shm");
}

void require_large_shared_memory() {
  if (!is_shared_memory_large()) missing_privilege("1 GiB in /dev/shm");
}

}  // namespace vxs::support
