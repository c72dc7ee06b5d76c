#include "daemon/process/heap.hh"

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>

namespace vxs::process {
namespace {

constexpr int kMmapThreshold = 1 << 20;
constexpr int kTrimThreshold = 1 << 20;
constexpr int kTopPad = 128 << 10;  // glibc's default

constexpr std::uintptr_t kHugePageSize = 2 << 20;
/// This only reserves address space. Pages are allocated when they are first touched.
constexpr int kReservedBytes = 64 << 20;
constexpr int kMaxMmapThreshold = 32 << 20;  // the maximum that glibc accepts

std::uintptr_t heap_end() noexcept { return reinterpret_cast<std::uintptr_t>(::sbrk(0)); }

/// Makes malloc grow or trim the top of the heap, which it only does when a large block is
/// allocated or freed.
void adjust_heap_top() noexcept {
  void* volatile block = std::malloc(kMmapThreshold - 4096);
  std::free(block);
}

/// Returns the address of the next allocation that is too large for any of the free chunks inside
/// the heap.
std::uintptr_t next_allocation_address() noexcept {
  void* volatile block = std::malloc(kTopPad / 2);
  const auto begin = reinterpret_cast<std::uintptr_t>(block);
  std::free(block);
  return begin;
}

}  // namespace

void limit_heaps() noexcept {
  (void)mallopt(M_MMAP_THRESHOLD, kMmapThreshold);
  (void)mallopt(M_TRIM_THRESHOLD, kTrimThreshold);
  (void)mallopt(M_TOP_PAD, kTopPad);
}

void trim_heaps() noexcept { (void)malloc_trim(0); }

ScopedHugePages::ScopedHugePages() noexcept {
  (void)mallopt(M_MMAP_THRESHOLD, kMaxMmapThreshold);
  (void)mallopt(M_TRIM_THRESHOLD, 2 * kReservedBytes);
  (void)mallopt(M_TOP_PAD, kReservedBytes);
  // adjust_heap_top() writes just past its block, and a range that already contains a small page
  // cannot become a huge page. Start the huge pages beyond that point.
  const std::uintptr_t first =
      (heap_end() + kMmapThreshold + kHugePageSize - 1) / kHugePageSize * kHugePageSize;
  adjust_heap_top();
  // Use the large padding only once, so that later allocations cannot fail if address space is
  // limited.
  (void)mallopt(M_TOP_PAD, kTopPad);
  const std::uintptr_t last = heap_end() / kHugePageSize * kHugePageSize;
  if (last <= first || last - first > 2 * std::uintptr_t{kReservedBytes}) return;
  begin_ = reinterpret_cast<void*>(first);  // NOLINT(performance-no-int-to-ptr)
  size_ = last - first;
  (void)::madvise(begin_, size_, MADV_HUGEPAGE);
  // The next allocation would be placed 1 to 3 MiB before the huge pages, so fill that gap.
  const std::uintptr_t next = next_allocation_address();
  if (next < first) padding_ = std::malloc(first - next);
}

ScopedHugePages::~ScopedHugePages() {
  std::free(padding_);
  limit_heaps();
  adjust_heap_top();
  // Turn huge pages off again, or the kernel would repopulate pages that were freed and trimmed.
  if (size_ != 0) (void)::madvise(begin_, size_, MADV_NOHUGEPAGE);
}

}  // namespace vxs::process
