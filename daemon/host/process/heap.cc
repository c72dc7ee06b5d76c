#include "daemon/host/process/heap.hh"

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>

namespace vxs::process {
namespace {

constexpr int kMapped = 1 << 20;
constexpr int kKeptAtTheEnd = 1 << 20;
constexpr int kGrowth = 128 << 10;  // glibc's default

constexpr std::uintptr_t kLargePage = 2 << 20;
/// This only reserves address space. Pages are allocated when they are first touched.
constexpr int kReserved = 64 << 20;
constexpr int kLargestInTheHeap = 32 << 20;  // the maximum that glibc accepts

std::uintptr_t heap_end() noexcept { return reinterpret_cast<std::uintptr_t>(::sbrk(0)); }

/// Makes malloc grow or trim the top of the heap, which it only does when a large block is
/// allocated or freed.
void adjust_end() noexcept {
  void* volatile block = std::malloc(kMapped - 4096);
  std::free(block);
}

/// Returns the address of the next allocation that is too large for any of the free chunks inside
/// the heap.
std::uintptr_t end_of_blocks() noexcept {
  void* volatile block = std::malloc(kGrowth / 2);
  const auto begin = reinterpret_cast<std::uintptr_t>(block);
  std::free(block);
  return begin;
}

}  // namespace

void bound_heaps() noexcept {
  (void)mallopt(M_MMAP_THRESHOLD, kMapped);
  (void)mallopt(M_TRIM_THRESHOLD, kKeptAtTheEnd);
  (void)mallopt(M_TOP_PAD, kGrowth);
}

void trim_heaps() noexcept { (void)malloc_trim(0); }

LargePages::LargePages() noexcept {
  (void)mallopt(M_MMAP_THRESHOLD, kLargestInTheHeap);
  (void)mallopt(M_TRIM_THRESHOLD, 2 * kReserved);
  (void)mallopt(M_TOP_PAD, kReserved);
  // adjust_heap_top() writes just past its block, and a range that already contains a small page
  // cannot become a huge page. Start the huge pages beyond that point.
  const std::uintptr_t first = (heap_end() + kMapped + kLargePage - 1) / kLargePage * kLargePage;
  adjust_end();
  // Use the large padding only once, so that later allocations cannot fail if address space is
  // limited.
  (void)mallopt(M_TOP_PAD, kGrowth);
  const std::uintptr_t last = heap_end() / kLargePage * kLargePage;
  if (last <= first || last - first > 2 * std::uintptr_t{kReserved}) return;
  begin_ = reinterpret_cast<void*>(first);
  size_ = last - first;
  (void)::madvise(begin_, size_, MADV_HUGEPAGE);
  // The next allocation would be placed 1 to 3 MiB before the huge pages, so fill that gap.
  const std::uintptr_t next = end_of_blocks();
  if (next < first) before_ = std::malloc(first - next);
}

LargePages::~LargePages() {
  std::free(before_);
  bound_heaps();
  adjust_end();
  // Otherwise the kernel would repopulate pages that were freed and trimmed.
  if (size_ != 0) (void)::madvise(begin_, size_, MADV_NOHUGEPAGE);
}

}  // namespace vxs::process
