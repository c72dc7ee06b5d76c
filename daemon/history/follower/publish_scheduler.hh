// Timing policy of the history process: when to publish, how far the history lags behind the
// journal, and when to release memory.
#pragma once

#include <algorithm>
#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

#include "daemon/process/heap.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::daemon::history {

/// Tracks one HistoryWriter from the time it is opened. Not thread-safe.
class PublishScheduler {
 public:
  /// The default interval between publications. It is long because each publication costs a pack,
  /// an index and several syncs, regardless of its size.
  static constexpr std::chrono::seconds kPublishInterval{10};
  /// The minimum interval between publications after request_publish().
  static constexpr std::chrono::milliseconds kMinPublishInterval{250};
  /// The longest sleep. Superseded packs and commits beyond max-age expire without a message from
  /// the daemon.
  static constexpr std::chrono::seconds kMaxSleep{60};
  /// Memory is released this long after a burst.
  static constexpr std::chrono::seconds kIdleAfterBurst{1};
  /// Otherwise it is kept for the next batch, which a quiet daemon sends after kPublishInterval.
  static constexpr std::chrono::seconds kIdleAfter{12};
  /// After a burst of this many records, an idle writer also returns free heap pages to the kernel,
  /// which is slow.
  static constexpr std::uint64_t kBurstRecords = 1000;
  /// Fewer records are a burst too if their packs have this size, as those of a few VM starts do.
  static constexpr std::uint64_t kBurstBytes = 256U << 10U;
  /// A backlog counts as lag only after this many records, or this many batches. A full pack ends a
  /// batch early.
  static constexpr std::uint64_t kRecordsBeforeLag = 512;
  static constexpr unsigned kBatchesBeforeLag = 8;

  /// Call when a record is added to the writer.
  void add_record() {
    const bool is_new_batch =
        !unpublished_since_ && active_at_ && Clock::now() - *active_at_ > kIdleAfterBurst;
    if (is_new_batch && records_ < kBurstRecords) records_ = 0;
    ++records_;
    ++backlog_records_;
    mark_unpublished();
  }
  /// Call when the writer gets unpublished data other than a record.
  void mark_unpublished() {
    if (!unpublished_since_) unpublished_since_ = Clock::now();
  }
  /// Requests early publication of the records that are currently in the journal.
  void request_publish() noexcept { publish_requested_ = true; }
  /// Call when publishing. `is_caught_up` means that the writer has received every record in the
  /// journal.
  void on_publish(bool is_caught_up) {
    unpublished_since_.reset();
    active_at_ = published_at_ = Clock::now();
    if (is_caught_up) publish_requested_ = false;
  }
  [[nodiscard]] bool has_unpublished() const noexcept { return unpublished_since_.has_value(); }
  /// REQUIRES: has_unpublished().
  [[nodiscard]] bool is_due() const {
    assert(has_unpublished());
    return Clock::now() >= due_at();
  }
  /// Returns how long to wait for an update from the daemon.
  [[nodiscard]] std::chrono::milliseconds wait_time() const {
    using std::chrono::ceil;
    using std::chrono::milliseconds;
    if (!unpublished_since_ && !active_at_) return kMaxSleep;
    const Clock::time_point wake_at = unpublished_since_ ? due_at() : idle_at();
    return std::max(ceil<milliseconds>(wake_at - Clock::now()), milliseconds(1));
  }

  /// Call when a batch reaches the end of the journal.
  void mark_caught_up() noexcept {
    behind_since_.reset();
    backlog_records_ = backlog_batches_ = 0;
  }
  /// Call when a batch does not reach the end of the journal. A small backlog never counts as lag,
  /// even on a slow machine.
  void mark_behind() {
    if (behind_since_) return;
    if (backlog_records_ >= kRecordsBeforeLag || ++backlog_batches_ >= kBatchesBeforeLag)
      behind_since_ = Clock::now();
  }
  [[nodiscard]] std::chrono::microseconds lag() const {
    using std::chrono::duration_cast;
    return duration_cast<std::chrono::microseconds>(behind_since_ ? Clock::now() - *behind_since_
                                                                  : Clock::duration::zero());
  }

  /// Releases the writer's buffers once after each burst of activity.
  void release_memory_if_idle(store::HistoryWriter& writer) {
    const std::uint64_t bytes = writer.stats().bytes;
    if (bytes - std::exchange(published_bytes_, bytes) >= kBurstBytes) records_ = kBurstRecords;
    if (!active_at_ || Clock::now() < idle_at()) return;
    active_at_.reset();
    writer.release_memory();
    if (std::exchange(records_, 0) >= kBurstRecords) process::trim_heaps();
  }

 private:
  using Clock = std::chrono::steady_clock;
  using OptionalTime = std::optional<Clock::time_point>;

  [[nodiscard]] Clock::time_point due_at() const {
    return publish_requested_ ? published_at_ + kMinPublishInterval
                              : *unpublished_since_ + kPublishInterval;
  }

  [[nodiscard]] Clock::time_point idle_at() const {
    return *active_at_ + (records_ >= kBurstRecords ? kIdleAfterBurst : kIdleAfter);
  }

  OptionalTime unpublished_since_;
  Clock::time_point published_at_{};
  /// Initially true, because the previous daemon may have crashed without publishing. This lets the
  /// history advance even if every daemon runs for less than kPublishInterval.
  bool publish_requested_ = true;
  OptionalTime behind_since_;
  std::uint64_t backlog_records_ = 0, backlog_batches_ = 0;  ///< Since mark_caught_up().
  OptionalTime active_at_ = Clock::now();  ///< Empty once the memory has been released.
  /// Records added since the last pause. Opening the writer counts as a burst.
  std::uint64_t records_ = kBurstRecords;
  std::uint64_t published_bytes_ = 0;  ///< At the last release_memory_if_idle().
};

}  // namespace vxs::daemon::history
