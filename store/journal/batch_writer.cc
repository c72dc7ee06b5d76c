#include "store/journal/batch_writer.hh"

#include <cstring>
#include <utility>

#include "store/crash_point.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kBatchOverhead = kBatchHeaderBytes + kBatchTrailerBytes;

}  // namespace

BatchWriter::~BatchWriter() { store_->discard(std::move(next_)); }

std::size_t BatchWriter::current_room() const noexcept {
  if (!current_ || fill_ + kBatchOverhead >= current_->identity.bytes) return 0;
  return static_cast<std::size_t>(current_->identity.bytes - fill_ - kBatchOverhead);
}

std::uint64_t BatchWriter::room() const noexcept {
  std::uint64_t room = current_room();
  if (next_) room += next_->identity.bytes - kSegmentHeaderBytes - kBatchOverhead;
  return room;
}

bool BatchWriter::wants_preparation() const noexcept {
  return current_ && !next_ && fill_ >= current_->identity.bytes / 2;
}

IoResult<void> BatchWriter::prepare(std::size_t frame_bytes) {
  if (next_ && next_->identity.bytes < kSegmentHeaderBytes + kBatchOverhead + frame_bytes) {
    store_->discard(std::move(next_));
  }
  if (next_) return {};
  auto made = store_->create(frame_bytes);
  if (!made) return tl::unexpected(made.error());
  next_ = std::move(*made);
  return {};
}

IoResult<void> BatchWriter::enter(std::shared_ptr<Segment> segment, const SegmentOpening& opening,
                                  std::uint64_t fill) {
  if (auto active = store_->activate(segment, opening); !active) {
    // The opening block may have reached the disk despite the error, and removing the file may fail
    // too. Recovery would then ignore any further records in the current segment, so stop writing
    // to that segment.
    abandon();
    store_->discard(std::move(segment));
    return active;
  }
  current_ = std::move(segment);
  fill_ = fill;
  return {};
}

IoResult<void> BatchWriter::open(const SegmentOpening& opening) {
  pending_ = opening;
  if (auto made = prepare(carried_.size()); !made) return made;
  std::uint64_t fill = kSegmentHeaderBytes;
  if (!carried_.empty()) {
    // Write the carried-over frames first. Once the opening block exists, recovery ignores the
    // copies of these records in earlier segments.
    if (auto written = write_carried(); !written) {
      store_->discard(std::exchange(next_, nullptr));
      return written;
    }
    VXS_CRASH_POINT("start-batch-carried");
    fill += kBatchOverhead + carried_.size();
  }
  if (auto entered = enter(std::exchange(next_, nullptr), opening, fill); !entered) return entered;
  auto synced = current_->file->sync();
  if (synced) synced = store_->sync_names();
  if (!synced) {
    // Remove the segment. Otherwise every retry would leave one behind until the budget ran out.
    const std::shared_ptr<Segment> segment = current_;
    abandon();
    (void)store_->take_back(segment);
    return synced;
  }
  opened_once_ = true;
  std::string().swap(carried_);
  return {};
}

IoResult<void> BatchWriter::write_carried() {
  std::uint32_t records = 0;
  for (std::size_t at = 0; at < carried_.size(); at += framed_bytes(carried_.data() + at)) {
    ++records;
  }
  const Seq first = load_le<std::uint64_t>(carried_.data() + 8);
  return write_batch(*next_, kSegmentHeaderBytes, carried_, records, first - 1);
}

IoResult<void> BatchWriter::repair() {
  if (current_) return prepare();
  if (!opened_once_) return open(pending_);
  // The opening block records the last durable record, so recovery ignores the abandoned tail.
  return open({safe() + 1, safe(), pending_.begins_empty && safe() < pending_.first_seq});
}

IoResult<void> BatchWriter::begin_anew() {
  store_->discard(std::exchange(next_, nullptr));  // It may belong to the removed directory.
  abandon();
  return repair();
}

IoResult<void> BatchWriter::next_segment(std::size_t frame_bytes) {
  if (auto made = prepare(frame_bytes); !made) return made;
  return enter(std::exchange(next_, nullptr), {safe() + 1, safe(), false});
}

void BatchWriter::abandon() {
  if (!current_) return;
  store_->close_open(safe());
  store_->cut(*current_, fill_);
  current_ = nullptr;
}

IoResult<void> BatchWriter::write_batch(Segment& segment, std::uint64_t at,
                                        std::span<const char> frames, std::uint32_t records,
                                        Seq durable_up_to) {
  const std::uint32_t seed = segment.seed;
  const std::size_t size = frames.size();
  batch_.resize(kBatchOverhead + size);
  char* out = batch_.data();
  put_batch_header(out,
                   {.first_seq = load_le<std::uint64_t>(frames.data() + 8),
                    .durable_up_to = durable_up_to,
                    .payload_bytes = size,
                    .records = records},
                   seed);
  std::memcpy(out + kBatchHeaderBytes, frames.data(), size);
  for (char* frame = out + kBatchHeaderBytes; frame < out + kBatchHeaderBytes + size;
       frame += framed_bytes(frame)) {
    seal_frame(frame, seed);
  }
  put_batch_trailer(out + kBatchHeaderBytes + size, out);
  if (auto written = segment.file->write_at(at, batch_); !written) return written;
  VXS_CRASH_POINT("journal-batch-written");
  if (sync_) {
    if (auto synced = segment.file->sync(); !synced) return synced;
    VXS_CRASH_POINT("journal-batch-synced");
  }
  return {};
}

IoResult<void> BatchWriter::write_piece(std::span<const char> frames, std::uint32_t records) {
  if (auto written = write_batch(*current_, fill_, frames, records, safe()); !written) {
    return written;
  }
  fill_ += batch_.size();
  const Seq last = load_le<std::uint64_t>(frames.data() + 8) + records - 1;
  store_->safe_seq.store(last, std::memory_order_release);
  return {};
}

IoResult<void> BatchWriter::write_rest(std::span<char> frames, std::size_t& done) {
  while (done < frames.size()) {
    char* const begin = frames.data() + done;
    const std::size_t left = frames.size() - done;
    const std::size_t room = current_room();
    std::size_t size = 0;
    std::uint32_t records = 0;
    while (size < left && size + framed_bytes(begin + size) <= room) {
      size += framed_bytes(begin + size);
      ++records;
    }
    if (records == 0) {
      if (auto opened = next_segment(framed_bytes(begin)); !opened) return opened;
      continue;
    }
    if (auto written = write_piece({begin, size}, records); !written) {
      abandon();
      return written;
    }
    done += size;
  }
  return {};
}

IoResult<void> BatchWriter::write(std::span<char> frames) {
  if (frames.empty()) return {};
  std::size_t done = 0;
  if (!current_ && opened_once_) {
    if (auto repaired = repair(); !repaired) return repaired;
  }
  auto written = write_rest(frames, done);
  if (written || current_) return written;
  // The segment failed and was abandoned. Retry once in a new segment.
  if (auto repaired = repair(); !repaired) return written;
  return write_rest(frames, done);
}

}  // namespace vxs::store
