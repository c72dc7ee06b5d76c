#include "tests/bench/manual_clock.hh"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <ctime>

extern "C" [[gnu::noinline]] void vxs_dump_profile() { (void)::getpid(); }

namespace {

using namespace vxs::bench;

const ManualClock& manual_clock() {
  static const void* const page = [] {
    const int fd = ::open(std::getenv("MANUAL_CLOCK"), O_RDONLY | O_CLOEXEC);
    const void* mapped = ::mmap(nullptr, sizeof(ManualClock), PROT_READ, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) std::abort();
    ::close(fd);
    return mapped;
  }();
  return *static_cast<const ManualClock*>(page);
}

// The sum of this process's short timeouts that have expired.
std::atomic<long> expired_ms = 0;

// callgrind notices neither the entry of a signal handler nor a tail call.
void dump(int /*signal*/) {
  vxs_dump_profile();
  asm volatile("");
}

void wake(int /*signal*/) {
  const ManualClock& clock = manual_clock();
  for (int i = 0; i < clock.extra_iterations; ++i) asm volatile("");
  for (int i = 0; i < clock.extra_system_calls; ++i) (void)::getppid();
}

// Returns the timeout to use. It is long, because no timer becomes due while the clock stands.
int prepare_poll(int timeout_ms) {
  [[maybe_unused]] static const auto on_wake = std::signal(kWakeSignal, wake);
  [[maybe_unused]] static const auto on_dump = std::signal(kDumpSignal, dump);
  return timeout_ms > 0 ? std::max(timeout_ms, 60'000) : timeout_ms;
}

}  // namespace

extern "C" {

int clock_gettime(clockid_t /*clock*/, timespec* time) noexcept {
  const long ms = expired_ms;
  *time = {.tv_sec = manual_clock().seconds + ms / 1000, .tv_nsec = ms % 1000 * 1'000'000};
  return 0;
}

int poll(void* entries, unsigned long count, int timeout_ms) {
  static auto* const next = reinterpret_cast<decltype(&poll)>(::dlsym(RTLD_NEXT, "poll"));
  return next(entries, count, prepare_poll(timeout_ms));
}

int epoll_wait(int fd, void* events, int count, int timeout_ms) {
  static auto* const next =
      reinterpret_cast<decltype(&epoll_wait)>(::dlsym(RTLD_NEXT, "epoll_wait"));
  if (timeout_ms <= 0 || timeout_ms > 200) return next(fd, events, count, prepare_poll(timeout_ms));
  // The daemon polls a full ring, because a guest may drain it without a notification. Such a short
  // timer must still expire if nothing else happens.
  const int ready = next(fd, events, count, 1000);
  if (ready == 0) expired_ms += timeout_ms;
  return ready;
}

}  // extern "C"
