#include "daemon/session/session_stream.hh"

#include <algorithm>
#include <cassert>
#include <cstring>

namespace vxs::daemon {
namespace {

using session_layout::kInlineOffset;
using session_layout::kPage;
using session_layout::PositionSet;

/// Moving the content to the front is not worthwhile if it recovers fewer bytes than this.
constexpr std::uint64_t kMinMoveDistance = 16 * 1024;

}  // namespace

bool SessionStream::is_drained() const noexcept {
  const PositionSet& set = session_layout::published(*control_);
  const std::uint64_t used = fields_.sent != nullptr ? control_->*fields_.sent : set.*fields_.begin;
  return end_ == set.*fields_.end && end_ == used;
}

void SessionStream::reset(std::uint64_t position) noexcept {
  if (uses_region()) region_.retire();
  memory_ = inline_;
  begin_ = end_ = origin_ = position;
}

bool SessionStream::restore() noexcept {
  const PositionSet& set = session_layout::published(*control_);
  reset(set.*fields_.end);
  // If everything was sent, the memory may have been overwritten since.
  if (is_drained()) return true;
  begin_ = set.*fields_.begin;
  origin_ = set.*fields_.origin;
  if (begin_ - origin_ < kInlineOffset) return use_region(end_ - origin_);
  origin_ += kInlineOffset;
  return true;
}

bool SessionStream::append(std::string_view bytes, std::string_view suffix) {
  reclaim_if_drained();
  const std::size_t count = bytes.size() + suffix.size();
  if (size() + count > limit_) return false;
  if (end_ - origin_ + count > memory_.size() && !ensure_capacity(count)) return false;
  char* const dest = memory_.data() + (end_ - origin_);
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
    char* const dest = memory_.data() + (from - origin_);
    if (!content.empty()) std::memmove(dest, content.data(), content.size());
    end_ = from + content.size();
    // If `from` is the published end, the caller may also publish some of the new content.
    if (published_end != this->published_end()) publish_content(published_end);
    return true;
  }
  if (size > limit_) return false;
  // Write the new copy before or after the old one. A region is large enough for one of the two.
  std::uint64_t offset = size <= begin_ - origin_ ? 0 : end_ - origin_;
  const char* prefix = view().data();
  if (uses_region()) {
    // The region may move in memory when it grows, and `content` may point into it.
    const std::uint64_t content_offset = reinterpret_cast<std::uintptr_t>(content.data()) -
                                         reinterpret_cast<std::uintptr_t>(memory_.data());
    const bool is_aliased = content_offset < memory_.size();
    if (!use_region(offset + size)) return false;
    if (is_aliased) content = {memory_.data() + content_offset, content.size()};
    prefix = view().data();
  } else if (offset + size > inline_.size()) {
    if (!use_region(size)) return false;
    offset = 0;
  }
  char* const dest = memory_.data() + offset;
  std::copy_n(prefix, prefix_size, dest);
  std::copy(content.begin(), content.end(), dest + prefix_size);
  origin_ = begin_ - offset;
  end_ = begin_ + size;
  publish_content(published_end);
  release_tail();
  return true;
}

void SessionStream::reclaim_if_drained() noexcept {
  if (is_drained()) reset(end_);
}

bool SessionStream::ensure_capacity(std::uint64_t count) {
  const char* const content = view().data();
  if (!uses_region()) {
    if (!use_region(size() + count)) return false;
    move_to_front(content);
    return true;
  }
  const std::uint64_t offset = begin_ - origin_;
  // Move the content only if source and destination do not overlap, which means that at least half
  // of the used space is wasted. Each byte is therefore moved once on average. The condition always
  // holds by the time the content starts two thirds of the way into the region.
  if (offset >= kMinMoveDistance && offset >= size()) {
    move_to_front(content);
    release_tail();
  }
  return use_region(end_ - origin_ + count);
}

bool SessionStream::use_region(std::uint64_t size) noexcept {
  if (!region_.reserve(size)) return false;
  memory_ = {region_.data(), region_.size()};
  return true;
}

void SessionStream::move_to_front(const char* source) noexcept {
  const std::uint64_t end = published_end();
  std::copy_n(source, size(), memory_.data());
  origin_ = begin_;
  if (end > begin_) publish_content(end);
}

void SessionStream::publish_content(std::uint64_t published_end) noexcept {
  PositionSet next = session_layout::published(*control_);
  next.*fields_.begin = begin_;
  next.*fields_.end = published_end;
  next.*fields_.origin = encoded_origin();
  session_layout::publish(*control_, next);
}

void SessionStream::release_tail() noexcept {
  constexpr std::uint64_t kMinSize = SessionRegion::kSpareBytes;
  const std::uint64_t used = session_layout::round_up(end_ - origin_, kPage);
  if (memory_.size() <= std::max(kMinSize, 2 * used)) return;
  region_.shrink(std::max(kMinSize, used));
  memory_ = {region_.data(), region_.size()};
}

}  // namespace vxs::daemon
