// The log of a connection's open transactions. It is stored in the session area, so that the
// transactions survive a daemon restart.
#pragma once

#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/session/session_stream.hh"
#include "transactions/branch_log.hh"
#include "transactions/reply_hash.hh"

namespace vxs::daemon {

/// Owned by the transport. Main thread only.
class TransactionLog {
 public:
  /// `key` is the key for hashing replies, and must be the same in every process that reads the
  /// log. `bytes` must outlive this object.
  TransactionLog(SessionStream& bytes, const transactions::HashKey& key)
      : bytes_(bytes), key_(key) {}

  [[nodiscard]] const transactions::HashKey& key() const noexcept { return key_; }
  /// The entries, valid until the log changes. Empty if an entry could not be stored.
  [[nodiscard]] std::string_view entries() const noexcept {
    return incomplete_ ? std::string_view() : bytes_.view();
  }
  /// Appends an entry, which takes effect when the reply to its request is published. If there is
  /// no space for the entry, the open transactions continue but will not survive a restart, because
  /// a partially logged transaction must not be resumed.
  void add(const transactions::BranchLogEntry& entry);
  /// Invalidates the log until the connection has no open transactions.
  void discard() noexcept { incomplete_ = true; }
  /// Returns the position of the first valid entry, to be published as `log_begin`. `any_open` is
  /// whether the connection has open transactions.
  [[nodiscard]] std::uint64_t begin(std::uint64_t published_begin, bool any_open) noexcept {
    if (!any_open) {
      incomplete_ = false;
      ended_count_ = compacted_size_ = 0;
    }
    return any_open && !incomplete_ ? published_begin : bytes_.end();
  }

  /// Removes the entries of ended transactions, if the log is large and has doubled in size since
  /// the last compaction.
  /// REQUIRES: the whole log is published.
  void compact() {
    assert(bytes_.published_end() == bytes_.end());
    if (ended_count_ > 0) drop_ended();
  }

 private:
  void drop_ended();

  SessionStream& bytes_;
  transactions::HashKey key_;
  std::string entry_;  ///< encoding buffer, reused to avoid allocations
  bool incomplete_ = false;
  std::uint64_t ended_count_ = 0;     ///< transactions ended since the last compaction
  std::uint64_t compacted_size_ = 0;  ///< bytes left after the last compaction
};

}  // namespace vxs::daemon
