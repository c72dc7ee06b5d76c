// A byte stream stored in a session slot: either the output or the log of open transactions.
//
// Positions count bytes since the start of the stream and do not change when the content moves in
// memory. Published bytes, [begin(), published_end()), survive a crash; later bytes do not.
// Published bytes are never overwritten: modified content is first written elsewhere, and a single
// store then switches to the new copy.
//
// The content is in a small inline buffer if possible. It moves to a region when it outgrows that
// buffer, and the stream returns to the inline buffer once it is empty.
#pragma once

#include <cassert>
#include <cstdint>
#include <span>
#include <string_view>

#include "daemon/session/layout.hh"
#include "daemon/session/session_region.hh"

namespace vxs::daemon {

/// Owned by a SessionSlot. Views remain valid until the next non-const call. Not thread-safe.
class SessionStream {
 public:
  /// Selects the fields of the slot's control structure that belong to this stream.
  struct Fields {
    std::uint64_t session_layout::PositionSet::*begin;
    std::uint64_t session_layout::PositionSet::*end;
    std::uint64_t session_layout::PositionSet::*origin;
    /// Bytes before this position have been sent and are no longer needed. nullptr for the log.
    std::uint64_t session_layout::Control::*sent;
  };
  /// Holds up to `limit` bytes of content, in `inline_buffer` or in the region at `offset`. `pool`
  /// and `control` must outlive the stream.
  SessionStream(std::span<char> inline_buffer, SessionRegion::Pool& pool, std::uint64_t offset,
                std::uint64_t limit, session_layout::Control& control, Fields fields) noexcept
      : inline_(inline_buffer),
        memory_(inline_buffer),
        limit_(limit),
        control_(&control),
        fields_(fields),
        region_(pool, offset, limit * session_layout::kRegionFactor) {}

  [[nodiscard]] std::uint64_t begin() const noexcept { return begin_; }
  [[nodiscard]] std::uint64_t end() const noexcept { return end_; }
  [[nodiscard]] std::uint64_t size() const noexcept { return end_ - begin_; }
  [[nodiscard]] std::uint64_t published_end() const noexcept {
    return session_layout::published(*control_).*fields_.end;
  }
  /// Returns all content, whether published or not.
  [[nodiscard]] std::string_view view() const noexcept { return view(begin_, end_); }
  /// REQUIRES: begin() <= from <= to <= end().
  [[nodiscard]] std::string_view view(std::uint64_t from, std::uint64_t to) const noexcept {
    assert(begin() <= from && from <= to && to <= end());
    return {memory_.data() + (from - origin_), to - from};
  }

  /// Appends `bytes` followed by `suffix`, without publishing them. Neither may point into this
  /// stream. Returns false and changes nothing if out of memory or if the limit would be exceeded.
  [[nodiscard]] bool append(std::string_view bytes, std::string_view suffix = {});
  /// Discards the content after `position`.
  /// REQUIRES: published_end() <= position <= end().
  void truncate(std::uint64_t position) noexcept {
    assert(published_end() <= position && position <= end());
    end_ = position;
  }
  /// Atomically replaces everything after `from` with `content`, which may point into view(), and
  /// publishes the result up to position `published_end`. Returns false and changes nothing if out
  /// of memory or if the limit would be exceeded.
  ///
  /// REQUIRES: begin() <= from <= end(), and nothing after `from` has been sent.
  /// REQUIRES: if from > published_end(), then published_end == published_end(); otherwise from <=
  /// published_end <= the new end.
  [[nodiscard]] bool rewrite(std::uint64_t from, std::string_view content,
                             std::uint64_t published_end);
  /// If all content has been sent (or, for a log, discarded), empties the stream and gives up its
  /// region. append() also does this, so only callers with nothing to append need to call it.
  void reclaim_if_drained() noexcept;
  /// Returns whether the content is in the region rather than in the inline buffer.
  [[nodiscard]] bool uses_region() const noexcept { return memory_.data() != inline_.data(); }

 private:
  friend class SessionSlot;

  [[nodiscard]] bool is_drained() const noexcept;
  /// The origin to publish, which also encodes the location of the content.
  [[nodiscard]] std::uint64_t encoded_origin() const noexcept {
    return uses_region() ? origin_ : origin_ - session_layout::kInlineOffset;
  }
  /// Makes the stream empty and inline, starting at `position`.
  void reset(std::uint64_t position) noexcept;
  /// Resets a new stream to its published content. Returns false if out of memory.
  [[nodiscard]] bool restore() noexcept;
  /// Called after the slot has published new positions.
  void on_published() noexcept { begin_ = session_layout::published(*control_).*fields_.begin; }
  [[nodiscard]] bool ensure_capacity(std::uint64_t count);
  /// Makes the first `size` bytes of the region the stream's memory, without moving any content.
  [[nodiscard]] bool use_region(std::uint64_t size) noexcept;
  /// Copies the content from `source` to the front of the stream's memory, which must not overlap.
  void move_to_front(const char* source) noexcept;
  /// Publishes [begin_, published_end), located relative to origin_, as the content.
  void publish_content(std::uint64_t published_end) noexcept;
  /// Frees the pages after the content if the stream holds far more memory than it uses.
  void release_tail() noexcept;

  std::span<char> inline_;
  std::span<char> memory_;  ///< inline_, or the mapped part of region_
  std::uint64_t limit_;
  session_layout::Control* control_;
  Fields fields_;
  std::uint64_t begin_ = 0;
  std::uint64_t end_ = 0;
  /// Stream position of the first byte of memory_ (modulo 2^64). encoded_origin() differs from the
  /// published origin only while no published byte is still needed.
  std::uint64_t origin_ = 0;
  SessionRegion region_;
};

}  // namespace vxs::daemon
