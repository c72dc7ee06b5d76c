// The journal as the Server uses it: whether it takes a record, and what is safe
// (docs/architecture.md, "Journal").
#pragma once

#include <cstdint>
#include <deque>

#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/observer.hh"
#include "protocol/error.hh"
#include "store/journal/journal.hh"
#include "store/tree.hh"
#include "transactions/head.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

/// One thread.
class RecordLog {
 public:
  /// A version of the tree and the record it came with.
  struct Version {
    Seq record_seq = 0;
    Seq head_seq = 0;
    store::Tree tree;
  };

  /// All references outlive this object. `spare_us`: a failing journal is not tried before so long.
  RecordLog(store::Journal& journal, const transactions::Head& head, Clock& clock,
            Observer& observer, std::int64_t spare_us);

  [[nodiscard]] const store::Journal& journal() const noexcept { return journal_; }
  /// The Seq of the next record.
  [[nodiscard]] Seq next_seq() const noexcept;
  /// Returns the bytes that the record took. Errors: kNospc, kIo when the journal refuses it. The
  /// log says once that writes are refused, and once that they are accepted again.
  [[nodiscard]] tl::expected<std::uint64_t, protocol::Error> append(const store::Record& record);
  /// Tries a failing journal again. False: it takes no record.
  [[nodiscard]] bool retry();

  /// Whether released() rose.
  enum class Flushed : std::uint8_t { kNothingNew, kMoreIsSafe };
  /// Call it at the end of a pass: hands the journal what was appended. If the journal lost records
  /// it tells Observer::records_lost(), and released() rises no more.
  [[nodiscard]] Flushed flush();
  /// Replies and events that depend on records up to this one may leave. Only flush() raises it,
  /// though a thread makes records safe at any moment: the value must not change between two
  /// looks at a connection that waits.
  [[nodiscard]] Seq released() const noexcept;
  /// The record for which a reply that shows the head must wait: the newest, or 0 if all are safe.
  [[nodiscard]] Seq awaited() const noexcept;
  /// The newest version that is safe: what checkpoints, history and bases of transactions may see.
  [[nodiscard]] Version safe_version() const;

  [[nodiscard]] std::uint64_t refused() const noexcept { return refused_; }

 private:
  [[nodiscard]] Version newest_version() const;
  [[nodiscard]] protocol::Error refuse(const store::IoError& cause);
  void accept_again();

  store::Journal& journal_;
  const transactions::Head& head_;
  Clock& clock_;
  Observer& observer_;
  std::int64_t spare_until_us_;
  /// Unless each append is durable: the newest that is safe, and those since, as each pass ended.
  std::deque<Version> versions_;
  Seq released_;
  std::uint64_t refused_ = 0;
  bool refusing_ = false;
  bool refusal_said_ = false;  ///< it may have been left out
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
