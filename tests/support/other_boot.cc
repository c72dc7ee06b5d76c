// LD_PRELOAD library that simulates another boot, time or host. Each variable is optional:
//
//   FAKE_BOOT_ID_FILE  a file with the boot ID
//   FAKE_HOSTNAME      the host name
//   FAKE_CLOCK_FILE    a file with a FakeClock; a shorter file leaves the remaining fields at 0
//   FAKE_DISK_DIR      the directory that FakeClock's disk contains
//
// The clock file is mapped, so overwrite it in place. A change takes effect at once, but does not
// wake a sleeping process. CLOCK_MONOTONIC is unaffected, so that no watchdog fires.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>

namespace {

struct FakeClock {
  std::atomic<std::int64_t> wall_offset_us;     // added to CLOCK_REALTIME
  std::atomic<std::int64_t> uptime_offset_us;   // added to CLOCK_BOOTTIME
  std::atomic<std::uint64_t> disk_total_bytes;  // only reported by statvfs(), and not enforced
  std::atomic<std::uint64_t> disk_free_bytes;
};

const FakeClock* fake_clock = nullptr;

[[gnu::constructor]] void map_clock_file() {
  const char* const path = std::getenv("FAKE_CLOCK_FILE");
  const int file = path == nullptr ? -1 : ::openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  void* const page = ::mmap(nullptr, sizeof(FakeClock), PROT_READ, MAP_SHARED, file, 0);
  if (page != MAP_FAILED) fake_clock = static_cast<const FakeClock*>(page);
  ::close(file);
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  if (::syscall(SYS_clock_gettime, clock, now) != 0) return -1;
  if (fake_clock == nullptr || (clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME)) return 0;
  const std::int64_t us =
      now->tv_sec * 1'000'000 + now->tv_nsec / 1000 +
      (clock == CLOCK_REALTIME ? fake_clock->wall_offset_us : fake_clock->uptime_offset_us);
  *now = {.tv_sec = us / 1'000'000, .tv_nsec = us % 1'000'000 * 1000 + now->tv_nsec % 1000};
  return 0;
}

extern "C" std::time_t time(std::time_t* result) noexcept {
  timespec now{};
  (void)clock_gettime(CLOCK_REALTIME, &now);
  if (result != nullptr) *result = now.tv_sec;
  return now.tv_sec;
}

extern "C" int statvfs(const char* path, struct statvfs* info) noexcept {
  using Statvfs = int(const char*, struct statvfs*);
  static auto* const next = reinterpret_cast<Statvfs*>(::dlsym(RTLD_NEXT, "statvfs"));
  if (next(path, info) != 0) return -1;
  const char* const disk = std::getenv("FAKE_DISK_DIR");
  if (fake_clock != nullptr && disk != nullptr &&
      std::strncmp(path, disk, std::strlen(disk)) == 0) {
    info->f_blocks = fake_clock->disk_total_bytes / info->f_frsize;
    info->f_bfree = info->f_bavail = fake_clock->disk_free_bytes / info->f_frsize;
  }
  return 0;
}

// Depending on the libstdc++ version, std::ifstream calls either fopen64() or fopen().
extern "C" FILE* fopen64(const char* path, const char* mode) {
  using Open = FILE*(const char*, const char*);
  static auto* const next = reinterpret_cast<Open*>(::dlsym(RTLD_NEXT, "fopen64"));
  const char* const boot_id_file = std::getenv("FAKE_BOOT_ID_FILE");
  const bool redirect =
      boot_id_file != nullptr && std::strcmp(path, "/proc/sys/kernel/random/boot_id") == 0;
  return next(redirect ? boot_id_file : path, mode);
}

extern "C" FILE* fopen(const char* path, const char* mode) { return fopen64(path, mode); }

extern "C" int gethostname(char* name, std::size_t size) noexcept {
  using GetHostname = int(char*, std::size_t);
  static auto* const next = reinterpret_cast<GetHostname*>(::dlsym(RTLD_NEXT, "gethostname"));
  const char* const host = std::getenv("FAKE_HOSTNAME");
  if (host == nullptr) return next(name, size);
  return std::snprintf(name, size, "%s", host) < 0 ? -1 : 0;
}
