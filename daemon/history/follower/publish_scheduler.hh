// Timing policy of the history process: when to publish, how far the history lags behind the
// journal, and when to release memory.
#pragma once

#include <algorithm>
#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <variant>

#include "daemon/process/heap.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::daemon::history {

/// Returns false for a guest's own changes, failed transactions, watches and refused requests,
/// whose publication can be deferred. A guest is any domain that is not in `exempt_domains`.
[[nodiscard]] inline bool is_urgent(const store::Record& record,
                                    std::span<const DomId> exempt_domains) {
  const auto is_exempt = [&](DomId domid) {
    return std::ranges::count(exempt_domains, domid) != 0;
  };
  const auto is_guest = [&](const store::Origin& origin) {
    return origin.connection != 0 && !is_exempt(origin.domid);
  };
  if (const auto* commit = std::get_if<store::CommitRecord>(&record))
    return commit->kind == store::CommitKind::kDaemon || !is_guest(commit->origin);
  if (const auto* attempt = std::get_if<store::AttemptRecord>(&record))
    return !is_guest(attempt->origin);
  const auto* state = std::get_if<store::StateRecord>(&record);
  if (state == nullptr) return true;
  if (const auto* refusal = std::get_if<store::RequestRefused>(&state->change))
    return is_exempt(refusal->domid);
  const auto* reset = std::get_if<store::ConnectionReset>(&state->change);
  return (reset != nullptr && reset->ring_disabled) || !is_guest(state->watcher);
}

/// Tracks one HistoryWriter from the time it is opened. Not thread-safe.
class PublishScheduler {
 public:
  /// The longest wait of urgent data, and of other data. They are long because each publication
  /// costs a pack, an index and several syncs, regardless of its size. The daemon normally requests
  /// publication earlier; see HistoryProcess::publish_periodically().
  static constexpr std::chrono::seconds kPublishInterval{10};
  static constexpr std::chrono::seconds kDeferredInterval{60};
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
  void add_record(bool is_urgent) {
    const bool is_new_batch =
        !unpublished_since_ && active_at_ && Clock::now() - *active_at_ > kIdleAfterBurst;
    if (is_new_batch && records_ < kBurstRecords) records_ = 0;
    ++records_;
    ++backlog_records_;
    if (!unpublished_since_) unpublished_since_ = Clock::now();
    if (is_urgent) mark_unpublished();
  }
  /// Call when the writer gets unpublished data other than a record. Such data is urgent.
  void mark_unpublished() {
    if (!urgent_since_) urgent_since_ = Clock::now();
    if (!unpublished_since_) unpublished_since_ = urgent_since_;
  }
  /// Requests early publication of the records that are currently in the journal.
  void request_publish() noexcept { request_ = Request::kAll; }
  /// Waives kMinPublishInterval for the next publication.
  void hurry() noexcept { published_at_ = {}; }
  /// Like request_publish(), but takes effect only once there is urgent data.
  void request_urgent() noexcept { request_ = std::max(request_, Request::kUrgent); }
  /// Call when nothing is left to publish or maintain, so that an earlier request does not apply to
  /// guests' later records.
  void mark_idle() noexcept { request_ = std::min(request_, Request::kUrgent); }
  /// Call when publishing. `is_caught_up` means that the writer has received every record in the
  /// journal.
  void on_publish(bool is_caught_up) {
    unpublished_since_.reset();
    urgent_since_.reset();
    active_at_ = published_at_ = Clock::now();
    if (is_caught_up) request_ = Request::kNone;
  }
  [[nodiscard]] bool has_unpublished() const noexcept { return unpublished_since_.has_value(); }
  /// Returns true if there is unpublished data, none of which is urgent or has been requested.
  [[nodiscard]] bool is_deferring() const noexcept {
    return has_unpublished() && !urgent_since_ && request_ != Request::kAll;
  }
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
  enum class Request : std::uint8_t { kNone, kUrgent, kAll };

  [[nodiscard]] Clock::time_point due_at() const {
    const Clock::time_point latest = *unpublished_since_ + kDeferredInterval;
    if (is_deferring()) return latest;
    if (request_ != Request::kNone) return published_at_ + kMinPublishInterval;
    return std::min(latest, *urgent_since_ + kPublishInterval);
  }

  [[nodiscard]] Clock::time_point idle_at() const {
    return *active_at_ + (records_ >= kBurstRecords ? kIdleAfterBurst : kIdleAfter);
  }

  OptionalTime unpublished_since_, urgent_since_;
  Clock::time_point published_at_{};
  /// Initially kAll, because the previous daemon may have crashed without publishing. This lets the
  /// history advance even if every daemon runs for less than kPublishInterval.
  Request request_ = Request::kAll;
  OptionalTime behind_since_;
  std::uint64_t backlog_records_ = 0, backlog_batches_ = 0;  ///< Since mark_caught_up().
  OptionalTime active_at_ = Clock::now();  ///< Empty once the memory has been released.
  /// Records added since the last pause. Opening the writer counts as a burst.
  std::uint64_t records_ = kBurstRecords;
  std::uint64_t published_bytes_ = 0;  ///< At the last release_memory_if_idle().
};

}  // namespace vxs::daemon::history
