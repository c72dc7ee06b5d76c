#include "store/journal/writer/tail.hh"

#include <algorithm>
#include <bit>
#include <utility>

#include "store/base/bytes.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kWindowBytes = std::size_t{32} << 10;
// Used when the reader is close behind the writer, where a large window would be mostly unwritten.
constexpr std::size_t kRefreshWindowBytes = std::size_t{16} << 10;

}  // namespace

JournalTail::JournalTail(SegmentSource& source, PermTable& perms, Seq from_seq)
    : source_(source), decoder_(perms), position_(std::max<Seq>(from_seq, 1)) {}

JournalTail::Next JournalTail::next(const std::function<void(const Record&)>& visit) {
  for (;;) {
    if (position_ > source_.durable_seq()) return Next::kEnd;
    if (!enter_segment()) return Next::kLost;
    if (std::exchange(reset_pending_, false)) return Next::kReset;
    auto frame = find_frame();
    if (!frame) {
      // The segment may have been moved out of the overflow area since it was opened.
      file_.reset();
      if (enter_segment()) frame = find_frame();
      reset_pending_ = false;
    }
    if (!frame) {
      file_.reset();  // Reopen the file next time, in case it has been repaired.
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

bool JournalTail::enter_segment() {
  if (file_ && position_ <= segment_.last_seq) return true;
  const auto found = source_.find_segment(position_);
  if (!found) return false;
  const bool is_open = file_ && found->number == segment_.number;
  segment_ = *found;
  if (is_open) return true;
  file_ = source_.open();
  if (!file_) return false;
  reset_pending_ = next_reset() == position_;
  offset_ = kSegmentHeaderBytes;
  window_.clear();
  return true;
}

std::optional<Frame> JournalTail::find_frame() {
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

std::optional<Frame> JournalTail::read_frame(bool refresh) {
  const std::string_view bytes = read(kFrameHeaderBytes, refresh);
  if (bytes.size() < kFrameHeaderBytes) return std::nullopt;
  const std::size_t payload = load_integer<std::uint32_t>(bytes.data() + 4, std::endian::little);
  if (payload > kMaxPayloadBytes) return std::nullopt;
  return parse_frame(read(frame_bytes(payload), false), segment_.seed);
}

std::string_view JournalTail::read(std::size_t min_bytes, bool refresh) {
  if (!refresh && offset_ >= window_offset_ &&
      offset_ - window_offset_ + min_bytes <= window_.size()) {
    return std::string_view(window_).substr(static_cast<std::size_t>(offset_ - window_offset_));
  }
  window_offset_ = offset_;
  // The length comes from a frame whose checksum is not verified yet, so it may be garbage.
  if (min_bytes > kWindowBytes && file_->size().value_or(0) < offset_ + min_bytes) min_bytes = 0;
  if (window_.capacity() > 2 * kWindowBytes && min_bytes <= kWindowBytes)
    std::string().swap(window_);
  const std::size_t size = std::max(min_bytes, refresh ? kRefreshWindowBytes : kWindowBytes);
  if (!file_->read_at(offset_, size, window_)) window_.clear();
  return window_;
}

}  // namespace vxs::store
