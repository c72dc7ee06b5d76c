// The log of a connection's open transactions. It lies in the session area, so that it can outlive
// the process.
#pragma once

#include <cassert>
#include <cstdint>
#include <string>

#include "daemon/session/session_stream.hh"
#include "transactions/answer_hash.hh"
#include "transactions/branch_log.hh"

namespace vxs::daemon {

/// Owned by the transport. One thread.
class TransactionLog {
 public:
  /// `key`: of the answers' hashes. All processes that read the log have the same one. `bytes`
  /// outlives this object.
  TransactionLog(SessionStream& bytes, const transactions::HashKey& key)
      : bytes_(bytes), key_(key) {}

  [[nodiscard]] const transactions::HashKey& key() const noexcept { return key_; }
  /// Adds an entry. It counts from the moment at which its request is answered. If there is no room
  /// for an entry, the open transactions go on, but do not survive a restart: half a transaction
  /// must not go on.
  void add(const transactions::BranchLogEntry& entry);
  /// Where what counts begins: the log_begin to publish. `any_open`: the connection has open
  /// transactions.
  [[nodiscard]] std::uint64_t begin(std::uint64_t published_begin, bool any_open) noexcept {
    if (!any_open) broken_ = false;
    return any_open && !broken_ ? published_begin : bytes_.end();
  }

  /// Drops what belongs to transactions that have ended, where that is most of it. REQUIRES: all of
  /// it is published. `table`: of the entries' permissions.
  void compact(store::PermTable& table) {
    assert(bytes_.published_end() == bytes_.end());
    if (ended_ > 0) drop_ended(table);
  }

 private:
  void drop_ended(store::PermTable& table);

  SessionStream& bytes_;
  transactions::HashKey key_;
  std::string entry_;  ///< encoded; kept for its memory
  bool broken_ = false;
  std::uint64_t ended_ = 0;  ///< transactions, since compact() looked last
  std::uint64_t kept_ = 0;   ///< bytes that were left then
};

}  // namespace vxs::daemon
