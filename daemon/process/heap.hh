// Tunes glibc's malloc: limits the freed memory that it retains and uses huge pages during
// start-up.
#pragma once

#include <cstddef>

namespace vxs::process {

/// Sets constant malloc thresholds: allocations of 1 MiB or more are mapped individually, and at
/// most 1 MiB of free memory is retained at the top of a heap. By default malloc raises these
/// thresholds, up to 64 MiB, whenever a large block is freed, so a single peak would determine the
/// idle memory usage. Call this at the start of main().
void limit_heaps() noexcept;

/// Returns free pages to the kernel, including those between allocated blocks. Thread-safe. The
/// call blocks allocations in other threads. It is slow after a peak in memory usage and fast
/// otherwise.
void trim_heaps() noexcept;

/// Makes the main thread allocate from transparent huge pages (2 MiB on x86) for the lifetime of
/// this object. Starting with 1,000 domains touches about 16 MiB while all clients are waiting.
/// Huge pages reduce that from 4,000 page faults to 10, and each fault takes up to 10 µs under a
/// hypervisor.
///
/// The destructor restores the settings of limit_heaps(). The heap keeps its memory, including a
/// gap of up to 3 MiB before the first huge page, which stays untouched until a later allocation
/// uses it. Has no effect if the system does not provide huge pages.
class ScopedHugePages {
 public:
  ScopedHugePages() noexcept;
  ~ScopedHugePages();
  ScopedHugePages(const ScopedHugePages&) = delete;
  ScopedHugePages& operator=(const ScopedHugePages&) = delete;

 private:
  void* padding_ = nullptr;  // untouched allocation from the top of the heap to begin_
  void* begin_ = nullptr;
  std::size_t size_ = 0;
};

}  // namespace vxs::process
