#include "store/journal/disk_journal.hh"

#include <cassert>
#include <cerrno>
#include <chrono>
#include <span>
#include <utility>

namespace vxs::store {
namespace {

// How long probe() waits for the sync thread. Kept short so that a failing disk does not delay read
// requests.
constexpr std::chrono::milliseconds kProbeWait{100};
// How long reopen() waits. It is called rarely, so it can wait longer.
constexpr std::chrono::milliseconds kAnewWait{2000};

}  // namespace

DiskJournal::DiskJournal(std::shared_ptr<SegmentStore> store, Seq last_seq,
                         std::function<void()> on_safe, std::string carried)
    : JournalCore(std::move(store), last_seq),
      writer_(store_, true, std::move(carried)),
      on_safe_(on_safe ? std::move(on_safe) : [] {}) {}

DiskJournal::~DiskJournal() {
  {
    const std::scoped_lock lock(mutex_);
    stop_ = true;
  }
  work_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void DiskJournal::begin(const SegmentOpening& opening, Begin how) {
  if (how == Begin::kFailing) {
    writer_.open_later(opening);
    fail(failing_still());
  } else if (auto opened = writer_.open(opening); !opened) {
    fail(opened.error());
  }
  publish_limit();
  thread_ = std::thread([this] { run(); });
}

void DiskJournal::fail(const IoError& error) {
  failure_ = error;
  failed_.store(true, std::memory_order_release);
}

IoError DiskJournal::current_failure() const {
  const std::scoped_lock lock(mutex_);
  return failure_;
}

void DiskJournal::publish_limit() {
  limit_.store(written_ + writer_.room(), std::memory_order_release);
}

bool DiskJournal::failing() const noexcept { return failed_.load(std::memory_order_acquire); }

IoResult<void> DiskJournal::append(const Record& record) {
  if (failing()) return tl::unexpected(current_failure());
  std::size_t payload = 0;
  std::size_t frame = 0;
  if (auto measured = measure(record, payload, frame); !measured) return measured;
  if (appended_ + frame > limit_.load(std::memory_order_acquire)) {
    if (auto made = make_room(frame); !made) return made;
  }
  const std::size_t at = pending_.size();
  pending_.resize(at + frame);
  put_frame(record, payload, pending_.data() + at);
  appended_ += frame;
  count_append(record_seq(record), frame);
  return {};
}

// Called when the existing segments are full. Blocks until the sync thread has written the queued
// frames and created another segment.
IoResult<void> DiskJournal::make_room(std::size_t frame) {
  hand_over();
  std::unique_lock lock(mutex_);
  room_wanted_ = frame;
  work_.notify_one();
  done_.wait(lock, [this] { return room_wanted_ == 0 || failing(); });
  room_wanted_ = 0;
  return failing() ? IoResult<void>(tl::unexpected(failure_)) : IoResult<void>();
}

IoResult<void> DiskJournal::flush() {
  if (!pending_.empty()) hand_over();
  if (!failing()) return {};
  const std::scoped_lock lock(mutex_);
  return lost_ ? IoResult<void>(tl::unexpected(failure_)) : IoResult<void>();
}

void DiskJournal::hand_over() {
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.empty()) {
      queue_.swap(pending_);  // Reuses the queue's buffer for pending_.
    } else {
      queue_.append(pending_);
    }
  }
  pending_.clear();
  work_.notify_one();
}

bool DiskJournal::probe() {
  if (!failing()) return true;
  std::unique_lock lock(mutex_);
  if (lost_) return false;
  repair_wanted_ = true;
  work_.notify_one();
  done_.wait_for(lock, kProbeWait, [this] { return !repair_wanted_; });
  return !failing();
}

IoResult<void> DiskJournal::begin_anew() {
  assert(safe_seq() == last_seq());
  std::unique_lock lock(mutex_);
  if (lost_) return tl::unexpected(failure_);
  anew_ = repair_wanted_ = true;
  work_.notify_one();
  const bool done = done_.wait_for(lock, kAnewWait, [this] { return !repair_wanted_; });
  if (!done)
    return tl::unexpected(
        IoError{ETIMEDOUT, "cannot create a journal segment: timed out waiting for the disk"});
  return failing() ? IoResult<void>(tl::unexpected(failure_)) : IoResult<void>();
}

void DiskJournal::run() {
  std::unique_lock lock(mutex_);
  while (!lost_) {
    work_.wait(lock,
               [this] { return stop_ || repair_wanted_ || room_wanted_ != 0 || !queue_.empty(); });
    if (!queue_.empty()) {
      write_queued(lock);
    } else if (stop_) {
      return;
    } else {
      repair_now(lock);
    }
  }
}

void DiskJournal::write_queued(std::unique_lock<std::mutex>& lock) {
  writing_.clear();
  writing_.swap(queue_);
  lock.unlock();
  const auto written = writer_.write(writing_);
  written_ += writing_.size();
  publish_limit();
  if (!written) {
    lock.lock();
    fail(written.error());
    lost_ = true;
    done_.notify_all();
    on_safe_();
    return;
  }
  on_safe_();
  if (writer_.wants_preparation()) {
    // An error can be ignored while there is still space. wait_for_space() reports it later.
    (void)writer_.prepare();
    publish_limit();
  }
  lock.lock();
}

// Serves a request from probe(), reopen(), or an append() that ran out of space.
void DiskJournal::repair_now(std::unique_lock<std::mutex>& lock) {
  const std::size_t wanted = room_wanted_;
  const bool anew = std::exchange(anew_, false);
  lock.unlock();
  auto repaired = anew                               ? writer_.begin_anew()
                  : writer_.is_open() && wanted != 0 ? writer_.prepare(wanted)
                                                     : writer_.repair();
  publish_limit();
  lock.lock();
  repair_wanted_ = false;
  room_wanted_ = 0;
  if (repaired) {
    failure_ = {};
    failed_.store(false, std::memory_order_release);
  } else {
    fail(repaired.error());
  }
  done_.notify_all();
}

}  // namespace vxs::store
