// The Server's wrapper around the journal (the write-ahead log). It maps append failures to
// protocol errors and tracks which records are durable (docs/explanation/architecture.md,
// "Journal").
#pragma once

#include <cstdint>
#include <deque>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "protocol/error.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/tree/tree.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

/// Main thread only.
class RecordLog {
 public:
  /// A version of the tree, with the sequence numbers of the last record and commit that it
  /// includes.
  struct Version {
    Seq record_seq = 0;
    Seq head_seq = 0;
    store::Tree tree;
  };

  /// All references must outlive this object. `head` is the current version of the tree.
  RecordLog(store::Journal& journal, const transactions::Head& head, Clock& clock,
            Observer& observer);

  [[nodiscard]] const store::Journal& journal() const noexcept { return journal_; }
  /// Returns the sequence number of the next record.
  [[nodiscard]] Seq next_seq() const noexcept;
  /// Appends a record and returns its size in the journal, in bytes. Fails with kNospc or kIo if
  /// the journal rejects it. Logs once when writes start to be rejected, and once when they succeed
  /// again.
  [[nodiscard]] Result<std::uint64_t, protocol::ErrorCode> append(const store::Record& record);
  /// Probes the journal if it is failing. Returns false if it still cannot accept records.
  [[nodiscard]] bool retry();

  /// Advances released_seq() over the records that the replicator has confirmed, and returns true
  /// if it changed. Call this at the end of each loop iteration.
  [[nodiscard]] bool advance();
  /// Replies and events that depend on records up to this sequence number may be sent. Only
  /// advance() changes this value, because it must not change between two checks of a waiting
  /// connection.
  [[nodiscard]] Seq released_seq() const noexcept;
  /// Returns the record that a reply based on the head must wait for: the newest record, or 0 if
  /// all records are durable.
  [[nodiscard]] Seq pending_seq() const noexcept;
  /// Returns the newest durable version. Checkpoints, the history and transaction bases must not
  /// use a newer one.
  [[nodiscard]] Version durable_version() const;

  /// Returns the number of records that the journal has rejected.
  [[nodiscard]] std::uint64_t rejected_count() const noexcept { return rejected_count_; }

 private:
  [[nodiscard]] Version newest_version() const;
  /// Counts a failed append, logs the start of a run of failures, and returns the error to reply
  /// with.
  [[nodiscard]] protocol::ErrorCode reject(const Error& cause);
  void resume_writes();

  store::Journal& journal_;
  const transactions::Head& head_;
  Clock& clock_;
  Observer& observer_;
  /// Snapshots of the tree, oldest first. The front entry is the newest snapshot known to be
  /// durable. advance() appends a snapshot at the end of each loop iteration that added records,
  /// and drops the front entry once the next entry is durable. Empty if every append is immediately
  /// durable.
  std::deque<Version> versions_;
  Seq released_seq_;
  std::uint64_t rejected_count_ = 0;
  bool rejecting_ = false;
  bool rejection_logged_ = false;  ///< false if the rate limiter suppressed the message
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
