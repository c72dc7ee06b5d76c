#include "daemon/process/heap.hh"

#include <gtest/gtest.h>
#include <malloc.h>
#include <sys/resource.h>

#include <cstdlib>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

namespace vxs::testing_shell {
namespace {

using Block = std::unique_ptr<void, decltype(&std::free)>;

long page_faults() {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  return usage.ru_minflt;
}

bool has_transparent_huge_pages() {
  std::ifstream file("/sys/kernel/mm/transparent_hugepage/enabled");
  std::string setting;
  std::getline(file, setting);
  return !setting.empty() && setting.find("[never]") == std::string::npos;
}

/// Allocates 20 MB in small blocks, similar to those of the tree.
std::vector<Block> allocate_small_blocks() {
  std::vector<Block> blocks;
  blocks.reserve(200'000);
  for (int i = 0; i < 200'000; ++i) blocks.emplace_back(std::calloc(1, 88), &std::free);
  return blocks;
}

TEST(Heap, UsesHugePagesOnlyDuringStartUp) {
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  GTEST_SKIP() << "the sanitizer replaces the allocator";
#endif
  if (!has_transparent_huge_pages()) GTEST_SKIP() << "transparent huge pages are unavailable";
  process::limit_heaps();
  std::vector<Block> blocks;
  {
    const process::ScopedHugePages large;
    const long before = page_faults();
    blocks = allocate_small_blocks();
    EXPECT_LT(page_faults() - before, 200);  // about 5,000 without huge pages
  }
  EXPECT_LT(mallinfo2().keepcost, std::size_t{2} << 20) << "the reserved memory should be released";
  const std::size_t mapped = mallinfo2().hblkhd;
  const Block large(std::malloc(4 << 20), &std::free);
  EXPECT_GT(mallinfo2().hblkhd, mapped) << "large blocks should use mmap() again";
}

}  // namespace
}  // namespace vxs::testing_shell
