#include "tests/unit/store/tree/tree_failing_new.hh"

#include <cstdlib>
#include <new>

namespace {
long g_countdown = -1;
bool g_fails_optional = false;

void* allocate(std::size_t size) noexcept {
  if (g_countdown >= 0 && g_countdown-- == 0) return nullptr;
  return std::malloc(size == 0 ? 1 : size);
}
}  // namespace

void* operator new(std::size_t size) {
  void* memory = allocate(size);
  if (memory == nullptr) throw std::bad_alloc();
  return memory;
}
void* operator new(std::size_t size, const std::nothrow_t&) noexcept {
  return g_fails_optional ? nullptr : allocate(size);
}
// Not inlined, because g++ would otherwise warn that free() receives the result of operator new.
[[gnu::noinline]] void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, std::size_t) noexcept { operator delete(memory); }
void operator delete(void* memory, const std::nothrow_t&) noexcept { operator delete(memory); }

namespace vxs::store::test {

void fail_allocation(long count) { g_countdown = count; }
void fail_optional_allocations(bool is_enabled) { g_fails_optional = is_enabled; }
bool allocation_failed() { return g_countdown < 0; }

}  // namespace vxs::store::test
