#include "store/journal/writer/disk_journal.hh"

#include <cassert>
#include <cerrno>
#include <chrono>
#include <span>
#include <utility>

#include "store/base/result.hh"

namespace vxs::store {
namespace {

// How long probe() waits for the sync thread. Kept short so that a failing disk does not delay read
// requests.
constexpr std::chrono::milliseconds kProbeTimeout{100};
// How long reopen() waits. It is called rarely, so it can wait longer.
constexpr std::chrono::milliseconds kReopenTimeout{2000};

}  // namespace

DiskJournal::DiskJournal(std::shared_ptr<SegmentStore> store, Seq last_seq,
                         std::function<void()> on_durable, std::string carried_over)
    : JournalCore(std::move(store), last_seq),
      writer_(store_, true, std::move(carried_over)),
      on_durable_(on_durable ? std::move(on_durable) : [] {}) {}

DiskJournal::~DiskJournal() {
  {
    const std::scoped_lock lock(mutex_);
    stop_ = true;
  }
  work_cv_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void DiskJournal::start(const SegmentOpening& opening, StartMode mode) {
  if (mode == StartMode::kFailing) {
    writer_.defer_open(opening);
    fail(previous_failure_error());
  } else if (auto opened = writer_.open(opening); !opened) {
    fail(opened.error());
  }
  publish_limit();
  thread_ = std::thread([this] { run(); });
}

void DiskJournal::fail(const Error& error) {
  failure_ = error;
  failed_.store(true, std::memory_order_release);
}

Error DiskJournal::current_failure() const {
  const std::scoped_lock lock(mutex_);
  return failure_;
}

void DiskJournal::publish_limit() {
  limit_.store(bytes_written_ + writer_.capacity(), std::memory_order_release);
}

bool DiskJournal::failing() const noexcept { return failed_.load(std::memory_order_acquire); }

Result<void> DiskJournal::append(const Record& record) {
  if (failing()) return tl::unexpected(current_failure());
  std::size_t payload_size = 0;
  std::size_t frame_size = 0;
  VXS_TRY(measure(record, payload_size, frame_size));
  if (bytes_appended_ + frame_size > limit_.load(std::memory_order_acquire)) {
    VXS_TRY(wait_for_space(frame_size));
  }
  const std::size_t offset = pending_.size();
  pending_.resize(offset + frame_size);
  put_frame(record, payload_size, pending_.data() + offset);
  bytes_appended_ += frame_size;
  count_append(record_seq(record), frame_size);
  return {};
}

// Called when the existing segments are full. Blocks until the sync thread has written the queued
// frames and created another segment.
Result<void> DiskJournal::wait_for_space(std::size_t frame_size) {
  enqueue_pending();
  std::unique_lock lock(mutex_);
  space_requested_ = frame_size;
  work_cv_.notify_one();
  done_cv_.wait(lock, [this] { return space_requested_ == 0 || failing(); });
  space_requested_ = 0;
  return failing() ? Result<void>(tl::unexpected(failure_)) : Result<void>();
}

Result<void> DiskJournal::flush() {
  if (!pending_.empty()) enqueue_pending();
  if (!failing()) return {};
  const std::scoped_lock lock(mutex_);
  return records_lost_ ? Result<void>(tl::unexpected(failure_)) : Result<void>();
}

void DiskJournal::enqueue_pending() {
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.empty()) {
      queue_.swap(pending_);  // Reuses the queue's buffer for pending_.
    } else {
      queue_.append(pending_);
    }
  }
  pending_.clear();
  work_cv_.notify_one();
}

bool DiskJournal::probe() {
  if (!failing()) return true;
  std::unique_lock lock(mutex_);
  if (records_lost_) return false;
  repair_requested_ = true;
  work_cv_.notify_one();
  done_cv_.wait_for(lock, kProbeTimeout, [this] { return !repair_requested_; });
  return !failing();
}

Result<void> DiskJournal::reopen() {
  assert(durable_seq() == last_seq());
  std::unique_lock lock(mutex_);
  if (records_lost_) return tl::unexpected(failure_);
  reopen_requested_ = repair_requested_ = true;
  work_cv_.notify_one();
  const bool done = done_cv_.wait_for(lock, kReopenTimeout, [this] { return !repair_requested_; });
  if (!done)
    return io_error("cannot create a journal segment: timed out waiting for the disk", ETIMEDOUT);
  return failing() ? Result<void>(tl::unexpected(failure_)) : Result<void>();
}

void DiskJournal::run() {
  std::unique_lock lock(mutex_);
  while (!records_lost_) {
    work_cv_.wait(lock, [this] {
      return stop_ || repair_requested_ || space_requested_ != 0 || !queue_.empty();
    });
    if (!queue_.empty()) {
      write_queued(lock);
    } else if (stop_) {
      return;
    } else {
      handle_repair_request(lock);
    }
  }
}

void DiskJournal::write_queued(std::unique_lock<std::mutex>& lock) {
  write_buffer_.clear();
  write_buffer_.swap(queue_);
  lock.unlock();
  const auto written = writer_.write(write_buffer_);
  bytes_written_ += write_buffer_.size();
  publish_limit();
  if (!written) {
    lock.lock();
    fail(written.error());
    records_lost_ = true;
    done_cv_.notify_all();
    on_durable_();
    return;
  }
  on_durable_();
  if (writer_.wants_preparation()) {
    // An error can be ignored while there is still space. wait_for_space() reports it later.
    (void)writer_.prepare();
    publish_limit();
  }
  lock.lock();
}

// Serves a request from probe(), reopen(), or an append() that ran out of space.
void DiskJournal::handle_repair_request(std::unique_lock<std::mutex>& lock) {
  const std::size_t requested_bytes = space_requested_;
  const bool is_reopen = std::exchange(reopen_requested_, false);
  lock.unlock();
  auto repaired = is_reopen                                   ? writer_.reopen()
                  : writer_.is_open() && requested_bytes != 0 ? writer_.prepare(requested_bytes)
                                                              : writer_.repair();
  publish_limit();
  lock.lock();
  repair_requested_ = false;
  space_requested_ = 0;
  if (repaired) {
    failure_ = {};
    failed_.store(false, std::memory_order_release);
  } else {
    fail(repaired.error());
  }
  done_cv_.notify_all();
}

}  // namespace vxs::store
