#include "store/journal/writer/batch_writer.hh"

#include <cstring>
#include <utility>

#include "store/base/crash_point.hh"
#include "store/base/result.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kBatchOverhead = kBatchHeaderBytes + kBatchTrailerBytes;

}  // namespace

BatchWriter::~BatchWriter() { store_->discard(std::move(next_)); }

std::size_t BatchWriter::current_capacity() const noexcept {
  if (!current_ || write_offset_ + kBatchOverhead >= current_->identity.bytes) return 0;
  return static_cast<std::size_t>(current_->identity.bytes - write_offset_ - kBatchOverhead);
}

std::uint64_t BatchWriter::capacity() const noexcept {
  std::uint64_t available = current_capacity();
  if (next_) available += next_->identity.bytes - kSegmentHeaderBytes - kBatchOverhead;
  return available;
}

bool BatchWriter::wants_preparation() const noexcept {
  return current_ && !next_ && write_offset_ >= current_->identity.bytes / 2;
}

Result<void> BatchWriter::prepare(std::size_t frame_bytes) {
  if (next_ && next_->identity.bytes < kSegmentHeaderBytes + kBatchOverhead + frame_bytes) {
    store_->discard(std::move(next_));
  }
  if (next_) return {};
  auto created = VXS_TRY(store_->create(frame_bytes));
  next_ = std::move(created);
  return {};
}

Result<void> BatchWriter::switch_to(std::shared_ptr<Segment> segment, const SegmentOpening& opening,
                                    std::uint64_t write_offset) {
  if (auto activated = store_->activate(segment, opening); !activated) {
    // The opening block may have reached the disk despite the error, and removing the file may fail
    // too. Recovery would then ignore any further records in the current segment, so stop writing
    // to that segment.
    abandon();
    store_->discard(std::move(segment));
    return activated;
  }
  current_ = std::move(segment);
  write_offset_ = write_offset;
  return {};
}

Result<void> BatchWriter::open(const SegmentOpening& opening) {
  first_opening_ = opening;
  VXS_TRY(prepare(carried_over_.size()));
  std::uint64_t write_offset = kSegmentHeaderBytes;
  if (!carried_over_.empty()) {
    // Write the carried-over frames first. Once the opening block exists, recovery ignores the
    // copies of these records in earlier segments.
    if (auto written = write_carried_over(); !written) {
      store_->discard(std::exchange(next_, nullptr));
      return written;
    }
    VXS_CRASH_POINT("start-batch-copied");
    write_offset += kBatchOverhead + carried_over_.size();
  }
  VXS_TRY(switch_to(std::exchange(next_, nullptr), opening, write_offset));
  auto synced = current_->file->sync();
  if (synced) synced = store_->sync_directory();
  if (!synced) {
    // Remove the segment. Otherwise every retry would leave one behind until the budget ran out.
    const std::shared_ptr<Segment> segment = current_;
    abandon();
    (void)store_->remove_abandoned(segment);
    return synced;
  }
  opened_once_ = true;
  std::string().swap(carried_over_);
  return {};
}

Result<void> BatchWriter::write_carried_over() {
  std::uint32_t records = 0;
  for (std::size_t offset = 0; offset < carried_over_.size();
       offset += stored_frame_bytes(carried_over_.data() + offset)) {
    ++records;
  }
  const Seq first = stored_frame_seq(carried_over_.data());
  return write_batch(*next_, kSegmentHeaderBytes, carried_over_, records, first - 1);
}

Result<void> BatchWriter::repair() {
  if (current_) return prepare();
  if (!opened_once_) return open(first_opening_);
  // The opening block records the last durable record, so recovery ignores the abandoned tail.
  return open({durable_seq() + 1, durable_seq(),
               first_opening_.starts_empty && durable_seq() < first_opening_.first_seq});
}

Result<void> BatchWriter::reopen() {
  store_->discard(std::exchange(next_, nullptr));  // It may belong to the removed directory.
  abandon();
  return repair();
}

Result<void> BatchWriter::next_segment(std::size_t frame_bytes) {
  VXS_TRY(prepare(frame_bytes));
  return switch_to(std::exchange(next_, nullptr), {durable_seq() + 1, durable_seq(), false});
}

void BatchWriter::abandon() {
  if (!current_) return;
  store_->close_open(durable_seq());
  store_->truncate(*current_, write_offset_);
  current_ = nullptr;
}

Result<void> BatchWriter::write_batch(Segment& segment, std::uint64_t offset,
                                      std::span<const char> frames, std::uint32_t records,
                                      Seq durable_up_to) {
  const std::uint32_t seed = segment.seed;
  const std::size_t size = frames.size();
  batch_.resize(kBatchOverhead + size);
  char* out = batch_.data();
  put_batch_header(out,
                   {.first_seq = stored_frame_seq(frames.data()),
                    .durable_up_to = durable_up_to,
                    .payload_bytes = size,
                    .records = records},
                   seed);
  std::memcpy(out + kBatchHeaderBytes, frames.data(), size);
  for (char* frame = out + kBatchHeaderBytes; frame < out + kBatchHeaderBytes + size;
       frame += stored_frame_bytes(frame)) {
    seal_frame(frame, seed);
  }
  put_batch_trailer(out + kBatchHeaderBytes + size, out);
  VXS_TRY(segment.file->write_at(offset, batch_));
  VXS_CRASH_POINT("journal-batch-written");
  if (sync_) {
    VXS_TRY(segment.file->sync());
    VXS_CRASH_POINT("journal-batch-synced");
  }
  return {};
}

Result<void> BatchWriter::append_batch(std::span<const char> frames, std::uint32_t records) {
  VXS_TRY(write_batch(*current_, write_offset_, frames, records, durable_seq()));
  write_offset_ += batch_.size();
  const Seq last = stored_frame_seq(frames.data()) + records - 1;
  store_->durable_seq.store(last, std::memory_order_release);
  return {};
}

Result<void> BatchWriter::write_remaining(std::span<char> frames, std::size_t& bytes_written) {
  while (bytes_written < frames.size()) {
    char* const begin = frames.data() + bytes_written;
    const std::size_t remaining = frames.size() - bytes_written;
    const std::size_t available = current_capacity();
    std::size_t size = 0;
    std::uint32_t records = 0;
    while (size < remaining && size + stored_frame_bytes(begin + size) <= available) {
      size += stored_frame_bytes(begin + size);
      ++records;
    }
    if (records == 0) {
      VXS_TRY(next_segment(stored_frame_bytes(begin)));
      continue;
    }
    if (auto written = append_batch({begin, size}, records); !written) {
      abandon();
      return written;
    }
    bytes_written += size;
  }
  return {};
}

Result<void> BatchWriter::write(std::span<char> frames) {
  if (frames.empty()) return {};
  std::size_t bytes_written = 0;
  if (!current_ && opened_once_) {
    VXS_TRY(repair());
  }
  auto written = write_remaining(frames, bytes_written);
  if (written || current_) return written;
  // The segment failed and was abandoned. Retry once in a new segment.
  if (auto repaired = repair(); !repaired) return written;
  return write_remaining(frames, bytes_written);
}

}  // namespace vxs::store
