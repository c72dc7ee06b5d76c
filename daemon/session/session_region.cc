#include "daemon/session/session_region.hh"

#include <algorithm>
#include <utility>

#include "daemon/session/layout.hh"

namespace vxs::daemon {
namespace {

/// Maximum number of bytes that a large region preallocates in one step.
constexpr std::uint64_t kMaxGrowthStep = 1024 * 1024;

}  // namespace

SessionRegion::~SessionRegion() {
  leave_pool();
  (void)pool_.file.remap(data_, offset_, size_, 0);
}

bool SessionRegion::acquire(std::uint64_t size) noexcept {
  if (size > size_) {
    const std::uint64_t needed = session_layout::round_up(size, session_layout::kPage);
    const std::uint64_t preferred = std::min({size_ * 2, size_ + kMaxGrowthStep, max_size_});
    if (!(preferred > needed && grow(preferred)) && !grow(needed)) return false;
  }
  leave_pool();
  return true;
}

bool SessionRegion::grow(std::uint64_t size) noexcept {
  const AreaFile& file = pool_.file;
  // A large adopted region is full of data, and visiting its pages would delay the restart.
  const bool is_allocated = pool_.is_adopting && size > kSpareBytes;
  if (!is_allocated && !file.reserve(offset_ + size_, size - size_)) return false;
  char* const data = file.remap(data_, offset_, size_, size);
  if (data == nullptr) {
    if (!pool_.is_adopting) file.release_pages(offset_ + size_, size - size_);
    return false;
  }
  data_ = data;
  size_ = size;
  return true;
}

void SessionRegion::shrink(std::uint64_t keep) noexcept {
  if (size_ <= keep) return;
  char* const data = pool_.file.remap(data_, offset_, size_, keep);
  if (data == nullptr && keep != 0) return;
  pool_.file.release_pages(offset_ + keep, size_ - keep);
  data_ = data;
  size_ = keep;
}

void SessionRegion::retire(std::uint64_t keep) noexcept {
  leave_pool();
  shrink(keep);
  if (size_ == 0) return;
  if (pool_.spare.size() == kMaxSpare) {
    SessionRegion& oldest = *pool_.spare.front();
    oldest.leave_pool();
    oldest.shrink(0);
  }
  pool_.spare.push_back(this);
  is_spare_ = true;
}

void SessionRegion::leave_pool() noexcept {
  if (std::exchange(is_spare_, false)) std::erase(pool_.spare, this);
}

}  // namespace vxs::daemon
