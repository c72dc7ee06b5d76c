// An LD_PRELOAD library that makes one call of operator new throw. The test controls it through the
// file $FAILING_NEW_FILE, which holds a Countdown.
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <new>

namespace {

struct Countdown {
  std::atomic<std::int64_t> thread;     ///< Only the allocations of this thread count.
  std::atomic<std::int64_t> remaining;  ///< The allocation that reduces it to 0 fails.
};

Countdown* map_countdown() noexcept {
  const char* const path = std::getenv("FAILING_NEW_FILE");
  if (path == nullptr) return nullptr;
  const int fd = ::openat(AT_FDCWD, path, O_RDWR | O_CLOEXEC);
  void* const page = ::mmap(nullptr, sizeof(Countdown), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  ::close(fd);
  return page == MAP_FAILED ? nullptr : static_cast<Countdown*>(page);
}

Countdown* const kCountdown = map_countdown();

}  // namespace

void* operator new(std::size_t size) {
  const bool fails =
      kCountdown != nullptr && kCountdown->thread == ::gettid() && --kCountdown->remaining == 0;
  void* const memory = fails ? nullptr : std::malloc(size == 0 ? 1 : size);
  if (memory == nullptr) throw std::bad_alloc();
  return memory;
}

void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, std::size_t /*size*/) noexcept { std::free(memory); }
