// LD_PRELOAD library that simulates a busy disk by periodically stalling fsync() and fdatasync().
// With SLOW_DISK="STALL/PERIOD" (in milliseconds), syncs block during the first STALL of each
// PERIOD. The periods follow the monotonic clock, so all processes stall together. Files on a tmpfs
// are not affected.
#include <dlfcn.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <time.h>

#include <cstdio>
#include <cstdlib>

namespace {

long long now_ms() {
  timespec now{};
  (void)clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1'000'000;
}

bool is_on_tmpfs(int fd) {
  struct statfs fs_info {};
  return fstatfs(fd, &fs_info) == 0 && fs_info.f_type == TMPFS_MAGIC;
}

void wait_for_disk() {
  const char* text = std::getenv("SLOW_DISK");
  long long stall_ms = 0;
  long long period_ms = 0;
  if (text == nullptr || std::sscanf(text, "%lld/%lld", &stall_ms, &period_ms) != 2 ||
      period_ms <= 0)
    return;
  const long long start = now_ms();
  const long long stall_end = start / period_ms * period_ms + stall_ms;
  while (now_ms() < stall_end) {
    const timespec interval{.tv_sec = 0, .tv_nsec = 2'000'000};
    // Delay: simulates the stalled disk.
    (void)nanosleep(&interval, nullptr);
  }
}

int delayed_sync(const char* name, int fd) {
  using Sync = int(int);
  auto* const next = reinterpret_cast<Sync*>(dlsym(RTLD_NEXT, name));
  if (!is_on_tmpfs(fd)) wait_for_disk();
  return next(fd);
}

}  // namespace

extern "C" {

int fsync(int fd) { return delayed_sync("fsync", fd); }
int fdatasync(int fd) { return delayed_sync("fdatasync", fd); }

}  // extern "C"
