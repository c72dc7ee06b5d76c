#include "store/journal/mapped_journal.hh"

#include <atomic>
#include <cassert>
#include <utility>

#include "store/crash_point.hh"

namespace vxs::store {
namespace {

/// Size of the first segment of a run. It is small because clients wait while its pages are
/// allocated, which takes 10 ms for 16 MiB. Later segments are created on a background thread.
constexpr std::uint64_t kFirstBytes = 1U << 20;

void publish(char* base, std::uint64_t length) noexcept {
  // Other processes read this file, so the field is a plain word that is accessed atomically.
  auto* word = reinterpret_cast<std::uint64_t*>(base + kPublishedOffset);
  std::atomic_ref<std::uint64_t>(*word).store(length, std::memory_order_release);
}

}  // namespace

MappedJournal::MappedJournal(std::shared_ptr<SegmentStore> store, Seq last_seq,
                             bool append_is_durable)
    : JournalCore(std::move(store), last_seq),
      append_is_durable_(append_is_durable),
      preparer_(*store_) {
  if (!append_is_durable_) store_->safe_seq.store(0, std::memory_order_release);
}

MappedJournal::~MappedJournal() { store_->discard(std::move(next_)); }

void MappedJournal::enter(std::shared_ptr<Segment> segment, const SegmentOpening& opening) {
  (void)store_->activate(segment, opening);  // Cannot fail: it only writes to memory.
  current_ = std::move(segment);
  base_ = reinterpret_cast<char*>(current_->mapping->bytes().data());
  size_ = current_->mapping->bytes().size();
  fill_ = kSegmentHeaderBytes;
  prepare_at_ = size_ / 2;
  publish(base_, fill_);
  VXS_CRASH_POINT("start-segment-entered");
}

void MappedJournal::begin(const SegmentOpening& opening, Begin /*mode*/) {
  pending_ = opening;
  auto made = store_->create(0, kFirstBytes);
  if (!made) {
    failure_ = made.error();
    return;
  }
  enter(std::move(*made), opening);
}

IoResult<void> MappedJournal::begin_anew() {
  assert(safe_seq() == last_seq());
  if (preparer_.started()) collect_prepared();
  store_->discard(std::move(next_));  // It may belong to the removed directory.
  auto made = store_->create(0, kFirstBytes);
  if (!made) return tl::unexpected(made.error());
  failure_ = {};
  enter(std::move(*made), current_ ? SegmentOpening{last_seq() + 1, last_seq(), false} : pending_);
  return {};
}

IoResult<void> MappedJournal::next_segment(std::size_t frame) {
  if (preparer_.started()) collect_prepared();
  if (next_ && next_->bytes < kSegmentHeaderBytes + frame) store_->discard(std::move(next_));
  if (!next_) {
    auto made = store_->create(frame);
    if (!made) {
      failure_ = made.error();
      return tl::unexpected(failure_);
    }
    next_ = std::move(*made);
  }
  enter(std::exchange(next_, nullptr), {last_seq() + 1, last_seq(), false});
  return {};
}

IoResult<void> MappedJournal::append(const Record& record) {
  if (failure_.code != 0) return tl::unexpected(failure_);
  std::size_t payload = 0;
  std::size_t frame = 0;
  if (auto measured = measure(record, payload, frame); !measured) return measured;
  if (size_ - fill_ < frame) {
    if (auto opened = next_segment(frame); !opened) return opened;
  }
  char* out = base_ + fill_;
  put_frame(record, payload, out);
  seal_frame(out, current_->seed);
  VXS_CRASH_POINT("journal-frame-written");
  fill_ += frame;
  publish(base_, fill_);
  VXS_CRASH_POINT("journal-frame-published");
  count_append(record_seq(record), frame);
  if (append_is_durable_) store_->safe_seq.store(last_seq(), std::memory_order_release);
  return {};
}

void MappedJournal::quorum_has(Seq seq) {
  if (!append_is_durable_ && seq > safe_seq())
    store_->safe_seq.store(seq, std::memory_order_release);
}

bool MappedJournal::probe() {
  if (failure_.code == 0) return true;
  if (!current_) {
    failure_ = {};
    begin(pending_);
    return failure_.code == 0;
  }
  auto made = store_->create();
  if (!made) {
    failure_ = made.error();
    return false;
  }
  next_ = std::move(*made);
  failure_ = {};
  return true;
}

bool MappedJournal::wants_preparation() const noexcept {
  if (next_ || failure_.code != 0) return false;
  return preparer_.started() ? preparer_.done() : fill_ >= prepare_at_;
}

void MappedJournal::prepare() {
  if (!wants_preparation() || !current_) return;
  if (preparer_.started()) {
    collect_prepared();
  } else {
    preparer_.start();
  }
}

void MappedJournal::collect_prepared() {
  auto made = preparer_.take();
  if (made) {
    next_ = std::move(*made);
  } else {
    prepare_at_ = fill_ + size_ / 32;  // There is still space, so retry later.
  }
}

}  // namespace vxs::store
