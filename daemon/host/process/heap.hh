// Tunes malloc: how much freed memory its heaps keep, and large pages during a start.
#pragma once

#include <cstddef>

namespace vxs::process {

/// Call it at the beginning of main(). By default malloc raises its thresholds, up to 64 MiB,
/// whenever a large block is freed, so one peak decides how much memory the process keeps at rest.
/// This fixes the thresholds: blocks of a mebibyte are mapped one by one, and one mebibyte stays
/// free at the end of a heap.
void bound_heaps() noexcept;

/// Gives whole free pages between blocks in use back, too. Other threads that allocate memory wait
/// meanwhile: for long after a peak, hardly at all otherwise. Any thread.
void trim_heaps() noexcept;

/// While this object lives, the main thread allocates in large pages (2 MiB on x86). A start with
/// 1,000 domains fills some 16 MiB while every client waits. Large pages make that 10 page faults
/// instead of 4,000, each of which takes up to 10 µs below a hypervisor. Afterwards the heap is
/// that of bound_heaps() again. It keeps its memory, with a hole before the first large page that
/// stays untouched until something of up to 3 MiB fits there. Where the system gives no large
/// pages, nothing changes.
class LargePages {
 public:
  LargePages() noexcept;
  ~LargePages();
  LargePages(const LargePages&) = delete;
  LargePages& operator=(const LargePages&) = delete;

 private:
  void* before_ = nullptr;  // the heap's end up to begin_, which nobody writes to
  void* begin_ = nullptr;
  std::size_t size_ = 0;
};

}  // namespace vxs::process
