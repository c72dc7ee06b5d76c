#include "daemon/session/session_stream.hh"

#include <algorithm>
#include <cassert>
#include <cstring>

namespace vxs::daemon {
namespace {

using session_layout::Control;
using session_layout::kPage;
using session_layout::PositionSet;

/// Moving the content to the front is not worthwhile if it recovers fewer bytes than this.
constexpr std::uint64_t kMinMoveDistance = 16 * 1024;
/// Maximum number of bytes that a large stream preallocates in one step.
constexpr std::uint64_t kMaxGrowthStep = 1024 * 1024;

constexpr std::uint64_t round_up_to_page(std::uint64_t size) noexcept {
  return session_layout::round_up(size, kPage);
}

}  // namespace

std::uint64_t SessionStream::published_end() const noexcept {
  return session_layout::published(*control_).*fields_.end;
}

void SessionStream::on_published() noexcept {
  begin_ = session_layout::published(*control_).*fields_.begin;
}

std::string_view SessionStream::view(std::uint64_t from, std::uint64_t to) const noexcept {
  assert(begin() <= from && from <= to && to <= end());
  return {memory_ + (from - origin_), to - from};
}

bool SessionStream::is_drained() const noexcept {
  const PositionSet& set = session_layout::published(*control_);
  const std::uint64_t used = fields_.sent != nullptr ? control_->*fields_.sent : set.*fields_.begin;
  return end_ == set.*fields_.end && end_ == used;
}

void SessionStream::restore() noexcept {
  const PositionSet& set = session_layout::published(*control_);
  begin_ = set.*fields_.begin;
  end_ = set.*fields_.end;
  origin_ = set.*fields_.origin;
  // Everything was sent, and the memory may have been overwritten since.
  if (is_drained()) begin_ = origin_ = end_;
  // The region is backed by pages up to the end of the content. The rest is unknown.
  reserved_ = round_up_to_page(end_ - origin_);
  high_water_mark_ = region_size();
}

bool SessionStream::append(std::string_view bytes, std::string_view suffix) {
  if (is_drained()) {
    begin_ = end_;
    origin_ = end_;
  }
  const std::size_t count = bytes.size() + suffix.size();
  if (size() + count > limit_) return false;
  if (end_ - origin_ + count > reserved_ && !ensure_capacity(count)) return false;
  char* const dest = memory_ + (end_ - origin_);
  std::copy(suffix.begin(), suffix.end(), std::copy(bytes.begin(), bytes.end(), dest));
  end_ += count;
  return true;
}

bool SessionStream::rewrite(std::uint64_t from, std::string_view content,
                            std::uint64_t published_end) {
  assert(begin() <= from && from <= end());
  assert(from > this->published_end()
             ? published_end == this->published_end()
             : from <= published_end && published_end <= from + content.size());
  const std::uint64_t prefix_size = from - begin_;
  const std::uint64_t size = prefix_size + content.size();
  if (from >= this->published_end() && from + content.size() <= end_) {
    if (!content.empty()) std::memmove(memory_ + (from - origin_), content.data(), content.size());
    end_ = from + content.size();
    // If `from` is the published end, the caller may also publish some of the new content.
    if (published_end != this->published_end()) publish_content(published_end);
    return true;
  }
  if (size > limit_) return false;
  const std::uint64_t old_offset = begin_ - origin_;
  // Write the new copy before or after the old one. The region is large enough for one of the two.
  const std::uint64_t offset = size <= old_offset ? 0 : end_ - origin_;
  if (!reserve(offset + size)) return false;
  char* dest = memory_ + offset;
  std::copy_n(memory_ + old_offset, prefix_size, dest);
  std::copy(content.begin(), content.end(), dest + prefix_size);
  origin_ = begin_ - offset;
  end_ = begin_ + size;
  publish_content(published_end);
  release_tail();
  return true;
}

void SessionStream::reclaim_if_drained() noexcept {
  if (!is_drained()) return;
  begin_ = end_;
  origin_ = end_;
  shrink(kIdleBytes);
}

bool SessionStream::ensure_capacity(std::uint64_t count) {
  const std::uint64_t offset = begin_ - origin_;
  // Move the content only if source and destination do not overlap, which means that at least half
  // of the used space is wasted. Each byte is therefore moved once on average. The condition always
  // holds by the time the content starts two thirds of the way into the region.
  if (offset >= kMinMoveDistance && offset >= size()) move_to_front();
  return reserve(end_ - origin_ + count);
}

bool SessionStream::reserve(std::uint64_t size) {
  if (size <= reserved_) return true;
  const std::uint64_t needed = round_up_to_page(size);
  const std::uint64_t preferred = std::clamp(std::min(reserved_ * 2, reserved_ + kMaxGrowthStep),
                                             needed, std::max(needed, region_size()));
  for (const std::uint64_t target : {preferred, needed}) {
    if (file_->reserve(offset_ + reserved_, target - reserved_)) {
      reserved_ = target;
      high_water_mark_ = std::max(high_water_mark_, target);
      return true;
    }
  }
  return false;
}

void SessionStream::move_to_front() noexcept {
  const std::uint64_t end = published_end();
  std::copy_n(memory_ + (begin_ - origin_), size(), memory_);
  origin_ = begin_;
  if (end > begin_) publish_content(end);
  release_tail();
}

void SessionStream::publish_content(std::uint64_t published_end) noexcept {
  PositionSet next = session_layout::published(*control_);
  next.*fields_.begin = begin_;
  next.*fields_.end = published_end;
  next.*fields_.origin = origin_;
  session_layout::publish(*control_, next);
}

void SessionStream::release_tail() noexcept {
  const std::uint64_t used = round_up_to_page(end_ - origin_);
  if (high_water_mark_ > std::max(kIdleBytes, 2 * used)) shrink(std::max(kIdleBytes, used));
}

void SessionStream::shrink(std::uint64_t keep) noexcept {
  if (high_water_mark_ <= keep) return;
  file_->release_pages(offset_ + keep, high_water_mark_ - keep);
  high_water_mark_ = keep;
  reserved_ = std::min(reserved_, keep);
}

}  // namespace vxs::daemon
