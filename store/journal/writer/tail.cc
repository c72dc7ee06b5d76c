#include "store/journal/writer/tail.hh"

#include <algorithm>
#include <atomic>
#include <bit>
#include <optional>
#include <utility>

#include "store/base/bytes.hh"
#include "store/journal/writer/journal_core.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kWindowBytes = std::size_t{256} << 10;
// Used when the reader is close behind the writer, where a large window would be mostly unwritten.
constexpr std::size_t kRefreshWindowBytes = std::size_t{16} << 10;

/// Provides access to a segment's bytes, through its mapping if this process has one, and otherwise
/// through a sliding window read from the file.
class SegmentReader {
 public:
  SegmentReader(Env& env, std::shared_ptr<Segment> segment) : segment_(std::move(segment)) {
    if (segment_->mapping) return;
    if (auto opened = env.open_file(segment_->path, false)) file_ = std::move(*opened);
  }

  [[nodiscard]] const Segment& segment() const noexcept { return *segment_; }

  /// Returns the data at `offset`: at least `min_bytes` bytes, if the segment has that many. If
  /// `refresh` is set, the buffered window may be outdated and is read again.
  [[nodiscard]] std::string_view read(std::uint64_t offset, std::size_t min_bytes, bool refresh) {
    if (segment_->mapping) return read_mapped(offset);
    if (!refresh && offset >= window_offset_ &&
        offset - window_offset_ + min_bytes <= window_.size()) {
      return std::string_view(window_).substr(static_cast<std::size_t>(offset - window_offset_));
    }
    window_offset_ = offset;
    // The length comes from a frame whose checksum is not verified yet, so it may be garbage.
    if (min_bytes > kWindowBytes && !file_has_bytes(offset + min_bytes)) min_bytes = 0;
    if (window_.capacity() > 2 * kWindowBytes && min_bytes <= kWindowBytes) window_ = std::string();
    if (!file_ ||
        !file_->read_at(offset, std::max(min_bytes, refresh ? kRefreshWindowBytes : kWindowBytes),
                        window_))
      window_.clear();
    return window_;
  }

 private:
  [[nodiscard]] std::string_view read_mapped(std::uint64_t offset) const {
    const auto bytes = segment_->mapping->bytes();
    auto* word = reinterpret_cast<std::uint64_t*>(bytes.data() + kPublishedOffset);
    const std::uint64_t end = std::atomic_ref<std::uint64_t>(*word).load(std::memory_order_acquire);
    if (offset >= end || end > bytes.size()) return {};
    return {reinterpret_cast<const char*>(bytes.data()) + offset,
            static_cast<std::size_t>(end - offset)};
  }

  [[nodiscard]] bool file_has_bytes(std::uint64_t bytes) const {
    if (!file_) return false;
    const auto size = file_->size();
    return size && *size >= bytes;
  }

  std::shared_ptr<Segment> segment_;
  std::unique_ptr<EnvFile> file_;
  std::string window_;
  std::uint64_t window_offset_ = 0;
};

class Tail final : public JournalTail {
 public:
  Tail(Env& env, std::shared_ptr<SegmentStore> store, PermTable& perms, Seq from)
      : env_(env), store_(std::move(store)), decoder_(perms), position_(from) {}

  Next next(const std::function<void(const Record&)>& visit) override {
    if (!store_) return Next::kLost;
    for (;;) {
      const Seq durable_seq = store_->durable_seq.load(std::memory_order_acquire);
      if (position_ > durable_seq) return Next::kEnd;
      if (!enter_segment(durable_seq)) return Next::kLost;
      if (std::exchange(reset_pending_, false)) return Next::kReset;
      const auto frame = find_frame();
      if (!frame) {
        reader_.reset();  // Reopen the file next time, in case it has been repaired.
        return Next::kLost;
      }
      auto record = decoder_.decode(frame->seq, frame->type, frame->payload);
      if (!record && (record.error() == RecordDecoder::Failure::kMalformed ||
                      (frame->flags & kFrameMaySkip) == 0)) {
        return Next::kLost;
      }
      ++position_;
      if (!record) continue;
      visit(**record);
      return Next::kRecord;
    }
  }

  [[nodiscard]] Seq position() const noexcept override { return position_; }
  [[nodiscard]] Seq next_reset() const override {
    return store_ ? store_->next_reset(position_) : 0;
  }

 private:
  /// Points reader_ at the segment that contains record position_.
  bool enter_segment(Seq durable_seq) {
    if (reader_ && position_ <= last_known_seq_) return true;
    auto found = store_->find(position_);
    if (!found.segment) return false;
    // An open segment contains at least the records that are durable now. A closed segment may end
    // with records that are not durable yet.
    last_known_seq_ = found.open ? position_ : std::min(found.last_seq, durable_seq);
    if (reader_ && &reader_->segment() == found.segment.get()) return true;
    reader_.emplace(env_, std::move(found.segment));
    reset_pending_ = next_reset() == position_;
    offset_ = kSegmentHeaderBytes;
    return true;
  }

  /// Skips batch headers and earlier records, and returns the frame of record position_.
  std::optional<Frame> find_frame() {
    bool refresh = false;
    for (;;) {
      const auto frame = read_frame(refresh);
      if (!frame) {
        if (refresh) return std::nullopt;
        refresh = true;  // The window may predate the record.
        continue;
      }
      refresh = false;
      if (frame->seq > position_) return std::nullopt;
      offset_ += frame->bytes;
      if (frame->seq == position_) return frame;
    }
  }

  std::optional<Frame> read_frame(bool refresh) {
    const Segment& segment = reader_->segment();
    std::string_view bytes = reader_->read(offset_, kFrameHeaderBytes, refresh);
    if (segment.identity.kind == SegmentKind::kBatched) {
      // The frame may be preceded by a batch trailer and the next batch header.
      std::uint64_t skip = 0;
      bytes = reader_->read(offset_, kBatchTrailerBytes + kBatchHeaderBytes, refresh);
      if (is_batch_trailer(bytes)) skip = kBatchTrailerBytes;
      if (parse_batch_header(bytes.substr(std::min<std::size_t>(skip, bytes.size())),
                             segment.seed)) {
        offset_ += skip + kBatchHeaderBytes;
        bytes = reader_->read(offset_, kFrameHeaderBytes, false);
      } else if (skip != 0) {
        // The next batch was written after the window was read. Do not parse the trailer as a
        // frame.
        return std::nullopt;
      }
    }
    if (bytes.size() < kFrameHeaderBytes) return std::nullopt;
    const std::size_t payload = load_integer<std::uint32_t>(bytes.data() + 4, std::endian::little);
    if (payload > kMaxPayloadBytes) return std::nullopt;
    bytes = reader_->read(offset_, frame_bytes(payload), false);
    return parse_frame(bytes, segment.seed);
  }

  Env& env_;
  std::shared_ptr<SegmentStore> store_;
  RecordDecoder decoder_;
  Seq position_;
  std::optional<SegmentReader> reader_;
  bool reset_pending_ = false;  ///< A state reset at position_ has not been reported yet.
  Seq last_known_seq_ = 0;      ///< reader_'s segment contains the records up to this one.
  std::uint64_t offset_ = 0;
};

}  // namespace

std::unique_ptr<JournalTail> open_tail(Env& env, const Journal& journal, PermTable& perms,
                                       Seq from_seq) {
  // open_journal() always returns a JournalCore. Any other Journal has no segments to read.
  const auto* core = dynamic_cast<const JournalCore*>(&journal);
  return std::make_unique<Tail>(env, core != nullptr ? core->store() : nullptr, perms,
                                std::max<Seq>(from_seq, 1));
}

}  // namespace vxs::store
