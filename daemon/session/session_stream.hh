// A byte stream stored in a session slot: either the output or the log of open transactions.
//
// Positions count bytes since the start of the stream and do not change when the content moves in
// memory. Published bytes, [begin(), published_end()), survive a crash; later bytes do not.
// Published bytes are never overwritten: modified content is first written elsewhere, and a single
// store then switches to the new copy.
#pragma once

#include <cassert>
#include <cstdint>
#include <string_view>

#include "daemon/session/area_file.hh"
#include "daemon/session/layout.hh"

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
  /// Uses the region at `offset` in `file`, and holds up to `limit` bytes of content. `file` and
  /// `control` must outlive the stream.
  SessionStream(const AreaFile& file, std::uint64_t offset, std::uint64_t limit,
                session_layout::Control& control, Fields fields) noexcept
      : file_(&file),
        memory_(file.at(offset)),
        offset_(offset),
        limit_(limit),
        control_(&control),
        fields_(fields) {}

  [[nodiscard]] std::uint64_t begin() const noexcept { return begin_; }
  [[nodiscard]] std::uint64_t end() const noexcept { return end_; }
  [[nodiscard]] std::uint64_t size() const noexcept { return end_ - begin_; }
  [[nodiscard]] std::uint64_t published_end() const noexcept;
  /// Returns all content, whether published or not.
  [[nodiscard]] std::string_view view() const noexcept { return view(begin_, end_); }
  /// REQUIRES: begin() <= from <= to <= end().
  [[nodiscard]] std::string_view view(std::uint64_t from, std::uint64_t to) const noexcept;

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
  /// If all content has been sent (or, for a log, discarded), empties the stream and frees its
  /// excess pages. append() also empties a drained stream, so only callers with nothing to append
  /// need this.
  void reclaim_if_drained() noexcept;
  /// Returns whether the stream holds more pages than an idle stream should.
  [[nodiscard]] bool has_excess_pages() const noexcept { return high_water_mark_ > kIdleBytes; }

  /// Number of bytes of the region that are known to be backed by pages.
  [[nodiscard]] std::uint64_t reserved() const noexcept { return reserved_; }

 private:
  friend class SessionSlot;

  /// Bytes of memory that an empty stream retains. Anything above this is excess.
  static constexpr std::uint64_t kIdleBytes = 64 * 1024;

  [[nodiscard]] std::uint64_t region_size() const noexcept {
    return limit_ * session_layout::kRegionFactor;
  }
  [[nodiscard]] bool is_drained() const noexcept;
  /// Resets the stream to its published content.
  void restore() noexcept;
  /// Called after the slot has published new positions.
  void on_published() noexcept;
  [[nodiscard]] bool ensure_capacity(std::uint64_t count);
  [[nodiscard]] bool reserve(std::uint64_t size);
  void move_to_front() noexcept;
  /// Publishes [begin_, published_end), located relative to origin_, as the content.
  void publish_content(std::uint64_t published_end) noexcept;
  /// Frees the pages after the content if the stream holds far more memory than it uses.
  void release_tail() noexcept;
  /// Frees all memory after the first `keep` bytes, including any content stored there.
  void shrink(std::uint64_t keep) noexcept;

  const AreaFile* file_;
  char* memory_;
  std::uint64_t offset_;
  std::uint64_t limit_;
  session_layout::Control* control_;
  Fields fields_;
  std::uint64_t begin_ = 0;
  std::uint64_t end_ = 0;
  /// Stream position of the region's first byte (modulo 2^64). It differs from the published origin
  /// only while no published byte is still needed.
  std::uint64_t origin_ = 0;
  std::uint64_t reserved_ = 0;         ///< the region is backed by pages up to this offset
  std::uint64_t high_water_mark_ = 0;  ///< the region has no pages beyond this offset
};

}  // namespace vxs::daemon
