// LD_PRELOAD library that makes the daemon's journal I/O fail, tears its writes, or kills the
// daemon in the middle of a call. It only affects files under a directory named "journal". See
// failing_disk.hh.
#include "tests/crash/failing_disk.hh"

#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace {

using vxs::test::DiskFaultKind;
using vxs::test::FailingDisk;

/// Offset of the first record in a segment.
constexpr off_t kHeaderBytes = 4096;

FailingDisk* control_block() {
  static FailingDisk* const page = []() -> FailingDisk* {
    const char* name = std::getenv("FAILING_DISK");
    const int fd = name == nullptr ? -1 : ::open(name, O_RDWR | O_CLOEXEC);
    if (fd < 0) return nullptr;
    void* base = ::mmap(nullptr, sizeof(FailingDisk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ::close(fd);
    return base == MAP_FAILED ? nullptr : static_cast<FailingDisk*>(base);
  }();
  return page;
}

bool in_journal(int fd) {
  char link[64];
  char target[512];
  (void)std::snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t size = ::readlink(link, target, sizeof target);
  return size > 0 && std::string_view(target, static_cast<std::size_t>(size)).find("/journal/") !=
                         std::string_view::npos;
}

/// Returns the fault to inject into this call, or kNone. `kinds` lists the faults that apply to the
/// intercepted function.
DiskFaultKind fault_for(int fd, std::initializer_list<DiskFaultKind> kinds) {
  FailingDisk* const page = control_block();
  if (page == nullptr) return DiskFaultKind::kNone;
  const DiskFaultKind kind = page->kind.load();
  bool applies = false;
  for (const DiskFaultKind candidate : kinds) applies = applies || candidate == kind;
  if (!applies || !in_journal(fd)) return DiskFaultKind::kNone;
  if (page->calls_to_skip.load() > 0 && page->calls_to_skip.fetch_sub(1) > 0) {
    return DiskFaultKind::kNone;
  }
  page->injected.fetch_add(1);
  return kind;
}

[[noreturn]] void die() {
  control_block()->kind.store(control_block()->next.load());
  (void)::kill(::getpid(), SIGKILL);
  for (;;) ::pause();
}

/// Returns the libc function `name`, which this library overrides.
template <typename Function>
Function* real(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

ssize_t write_at(int fd, const void* bytes, size_t size, off_t offset) {
  static auto* const next = real<ssize_t(int, const void*, size_t, off_t)>("pwrite");
  if (offset >= kHeaderBytes &&
      fault_for(fd, {DiskFaultKind::kBatchFails}) != DiskFaultKind::kNone) {
    errno = EIO;
    return -1;
  }
  switch (
      fault_for(fd, {DiskFaultKind::kNoSpace, DiskFaultKind::kWriteFails, DiskFaultKind::kTornWrite,
                     DiskFaultKind::kDieInWrite, DiskFaultKind::kDieAfterWrite})) {
    case DiskFaultKind::kNoSpace:
      errno = ENOSPC;
      return -1;
    case DiskFaultKind::kWriteFails:
      errno = EIO;
      return -1;
    case DiskFaultKind::kTornWrite:
      (void)next(fd, bytes, size / 2, offset);
      errno = EIO;
      return -1;
    case DiskFaultKind::kDieInWrite:
      (void)next(fd, bytes, size / 2, offset);
      die();
    case DiskFaultKind::kDieAfterWrite:
      (void)next(fd, bytes, size, offset);
      die();
    default:
      return next(fd, bytes, size, offset);
  }
}

}  // namespace

extern "C" {

ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  return write_at(fd, bytes, size, offset);
}

ssize_t pwrite64(int fd, const void* bytes, size_t size, off_t offset) {
  return write_at(fd, bytes, size, offset);
}

int fdatasync(int fd) {
  static auto* const next = real<int(int)>("fdatasync");
  switch (fault_for(fd, {DiskFaultKind::kSyncFails, DiskFaultKind::kSyncHangs,
                         DiskFaultKind::kDieBeforeSync, DiskFaultKind::kDieAfterSync})) {
    case DiskFaultKind::kSyncFails:
      errno = EIO;
      return -1;
    case DiskFaultKind::kSyncHangs:
      while (control_block()->kind.load() == DiskFaultKind::kSyncHangs) (void)::usleep(1000);
      return next(fd);
    case DiskFaultKind::kDieBeforeSync:
      die();
    case DiskFaultKind::kDieAfterSync:
      (void)next(fd);
      die();
    default:
      return next(fd);
  }
}

int posix_fallocate(int fd, off_t offset, off_t size) {
  static auto* const next = real<int(int, off_t, off_t)>("posix_fallocate");
  if (fault_for(fd, {DiskFaultKind::kNoSpace}) != DiskFaultKind::kNone) return ENOSPC;
  return next(fd, offset, size);
}

}  // extern "C"
