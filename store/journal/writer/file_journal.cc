#include "store/journal/writer/file_journal.hh"

#include <cassert>
#include <utility>

#include "store/base/result.hh"

namespace vxs::store {

FileJournal::FileJournal(std::shared_ptr<SegmentStore> store, Seq last_seq)
    : JournalCore(std::move(store), last_seq), writer_(store_, false) {}

void FileJournal::start(const SegmentOpening& opening, StartMode mode) {
  if (mode == StartMode::kFailing) {
    writer_.defer_open(opening);
    failure_ = previous_failure_error();
    return;
  }
  if (auto opened = writer_.open(opening); !opened) failure_ = opened.error();
}

Result<void> FileJournal::reopen() {
  assert(durable_seq() == last_seq());
  auto reopened = writer_.reopen();
  failure_ = reopened ? Error{} : reopened.error();
  return reopened;
}

Result<void> FileJournal::append(const Record& record) {
  if (failure_.code != 0) return tl::unexpected(failure_);
  std::size_t payload_size = 0;
  std::size_t frame_size = 0;
  VXS_TRY(measure(record, payload_size, frame_size));
  // Reserve space before accepting the record. If the disk is full, only this request then fails; a
  // failure in flush() would lose records that were already accepted.
  if (writer_.capacity() < pending_.size() + frame_size) {
    if (writer_.has_next()) {
      VXS_TRY(write_pending());
    }
    if (auto prepared = writer_.prepare(frame_size); !prepared) {
      failure_ = prepared.error();
      return prepared;
    }
  }
  const std::size_t offset = pending_.size();
  pending_.resize(offset + frame_size);
  put_frame(record, payload_size, pending_.data() + offset);
  count_append(record_seq(record), frame_size);
  return {};
}

Result<void> FileJournal::flush() {
  // The write may already have failed in an append() that needed more space.
  return records_lost_ ? tl::unexpected(failure_) : write_pending();
}

Result<void> FileJournal::write_pending() {
  if (pending_.empty()) return {};
  auto written = writer_.write(pending_);
  pending_.clear();
  if (!written) {
    failure_ = written.error();
    records_lost_ = true;
  }
  return written;
}

bool FileJournal::probe() {
  if (failure_.code == 0) return true;
  if (records_lost_) return false;
  if (auto repaired = writer_.repair(); !repaired) {
    failure_ = repaired.error();
    return false;
  }
  failure_ = {};
  return true;
}

bool FileJournal::wants_preparation() const noexcept {
  return failure_.code == 0 && writer_.wants_preparation() &&
         writer_.capacity() <= retry_preparation_below_;
}

void FileJournal::prepare() {
  if (failure_.code != 0 || !writer_.is_open()) return;
  if (writer_.prepare()) {
    retry_preparation_below_ = ~std::uint64_t{0};
  } else {
    retry_preparation_below_ = writer_.capacity() - writer_.capacity() / 16;  // Retry later.
  }
}

}  // namespace vxs::store
