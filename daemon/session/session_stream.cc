#include "daemon/session/session_stream.hh"

#include <algorithm>
#include <cassert>
#include <cstring>

namespace vxs::daemon {
namespace {

using session_layout::Control;
using session_layout::kPage;
using session_layout::Set;

/// Moving the content to the front is not worthwhile if it recovers fewer bytes than this.
constexpr std::uint64_t kMoveFrom = 16 * 1024;
/// Maximum number of bytes that a large stream preallocates in one step.
constexpr std::uint64_t kMaxStep = 1024 * 1024;

constexpr std::uint64_t pages(std::uint64_t size) noexcept {
  return session_layout::round_up(size, kPage);
}

}  // namespace

std::uint64_t SessionStream::published_end() const noexcept {
  return session_layout::published(*control_).*words_.end;
}

void SessionStream::published() noexcept {
  begin_ = session_layout::published(*control_).*words_.begin;
}

std::string_view SessionStream::view(std::uint64_t from, std::uint64_t to) const noexcept {
  assert(begin() <= from && from <= to && to <= end());
  return {memory_ + (from - origin_), to - from};
}

bool SessionStream::dead() const noexcept {
  const Set& set = session_layout::published(*control_);
  const std::uint64_t used = words_.sent != nullptr ? control_->*words_.sent : set.*words_.begin;
  return end_ == set.*words_.end && end_ == used;
}

void SessionStream::restore() noexcept {
  const Set& set = session_layout::published(*control_);
  begin_ = set.*words_.begin;
  end_ = set.*words_.end;
  origin_ = set.*words_.origin;
  // Everything was sent, and the memory may have been overwritten since.
  if (dead()) begin_ = origin_ = end_;
  // The region is backed by pages up to the end of the content. The rest is unknown.
  reserved_ = pages(end_ - origin_);
  touched_ = region();
}

bool SessionStream::append(std::string_view bytes, std::string_view more) {
  if (dead()) {
    begin_ = end_;
    origin_ = end_;
  }
  const std::size_t count = bytes.size() + more.size();
  if (size() + count > limit_) return false;
  if (end_ - origin_ + count > reserved_ && !make_room(count)) return false;
  char* const to = memory_ + (end_ - origin_);
  std::copy(more.begin(), more.end(), std::copy(bytes.begin(), bytes.end(), to));
  end_ += count;
  return true;
}

bool SessionStream::rewrite(std::uint64_t from, std::string_view content,
                            std::uint64_t published_end) {
  assert(begin() <= from && from <= end());
  assert(from > this->published_end()
             ? published_end == this->published_end()
             : from <= published_end && published_end <= from + content.size());
  const std::uint64_t kept = from - begin_;
  const std::uint64_t size = kept + content.size();
  if (from >= this->published_end() && from + content.size() <= end_) {
    if (!content.empty()) std::memmove(memory_ + (from - origin_), content.data(), content.size());
    end_ = from + content.size();
    // If `from` is the published end, the caller may also publish some of the new content.
    if (published_end != this->published_end()) publish_content(published_end);
    return true;
  }
  if (size > limit_) return false;
  const std::uint64_t old = begin_ - origin_;
  // Write the new copy before or after the old one. The region is large enough for one of the two.
  const std::uint64_t place = size <= old ? 0 : end_ - origin_;
  if (!reserve(place + size)) return false;
  char* to = memory_ + place;
  std::copy_n(memory_ + old, kept, to);
  std::copy(content.begin(), content.end(), to + kept);
  origin_ = begin_ - place;
  end_ = begin_ + size;
  publish_content(published_end);
  give_back_tail();
  return true;
}

void SessionStream::forget_dead() noexcept {
  if (!dead()) return;
  begin_ = end_;
  origin_ = end_;
  shrink(kKeep);
}

bool SessionStream::make_room(std::uint64_t count) {
  const std::uint64_t place = begin_ - origin_;
  // Move the content only if source and destination do not overlap, which means that at least half
  // of the used space is wasted. Each byte is therefore moved once on average. The condition always
  // holds by the time the content starts two thirds of the way into the region.
  if (place >= kMoveFrom && place >= size()) move_to_front();
  return reserve(end_ - origin_ + count);
}

bool SessionStream::reserve(std::uint64_t size) {
  if (size <= reserved_) return true;
  const std::uint64_t needed = pages(size);
  const std::uint64_t ahead =
      std::clamp(std::min(reserved_ * 2, reserved_ + kMaxStep), needed, std::max(needed, region()));
  for (const std::uint64_t upto : {ahead, needed}) {
    if (file_->reserve(offset_ + reserved_, upto - reserved_)) {
      reserved_ = upto;
      touched_ = std::max(touched_, upto);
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
  give_back_tail();
}

void SessionStream::publish_content(std::uint64_t published_end) noexcept {
  Set next = session_layout::published(*control_);
  next.*words_.begin = begin_;
  next.*words_.end = published_end;
  next.*words_.origin = origin_;
  session_layout::publish(*control_, next);
}

void SessionStream::give_back_tail() noexcept {
  const std::uint64_t used = pages(end_ - origin_);
  if (touched_ > std::max(kKeep, 2 * used)) shrink(std::max(kKeep, used));
}

void SessionStream::shrink(std::uint64_t keep) noexcept {
  if (touched_ <= keep) return;
  file_->give_back(offset_ + keep, touched_ - keep);
  touched_ = keep;
  reserved_ = std::min(reserved_, keep);
}

}  // namespace vxs::daemon
