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

bool is_in_memory(int fd) {
  struct statfs where {};
  return fstatfs(fd, &where) == 0 && where.f_type == TMPFS_MAGIC;
}

void wait_for_disk() {
  const char* text = std::getenv("SLOW_DISK");
  long long still = 0;
  long long every = 0;
  if (text == nullptr || std::sscanf(text, "%lld/%lld", &still, &every) != 2 || every <= 0) return;
  const long long began = now_ms();
  const long long until = began / every * every + still;
  while (now_ms() < until) {
    const timespec moment{.tv_sec = 0, .tv_nsec = 2'000'000};
    (void)nanosleep(&moment, nullptr);
  }
}

int sync_by(const char* name, int fd) {
  using Sync = int(int);
  auto* const next = reinterpret_cast<Sync*>(dlsym(RTLD_NEXT, name));
  if (!is_in_memory(fd)) wait_for_disk();
  return next(fd);
}

}  // namespace

extern "C" {

int fsync(int fd) { return sync_by("fsync", fd); }
int fdatasync(int fd) { return sync_by("fdatasync", fd); }

}  // extern "C"
