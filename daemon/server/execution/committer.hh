// Writes changes to the journal and to the tree. Every record that the daemon appends, and every
// change to the head, passes through this class. A commit has two steps: append() the record, which
// can fail and then changes nothing, and apply() it, which cannot fail.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/domains/node_index.hh"
#include "daemon/server/quotas/accounts.hh"
#include "protocol/error.hh"
#include "store/base/result.hh"
#include "store/state/record.hh"
#include "transactions/branch.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

/// Main thread only.
class Committer {
 public:
  /// `node_index` is nullptr without Xen: no domain can die, so the index is not maintained. All
  /// arguments must outlive this object.
  Committer(transactions::Head& head, const Domains& domains, RecordLog& log, Accounts& accounts,
            Delivery& delivery, NodeIndex* node_index, Clock& clock, Observer& observer);

  /// Returns the record for a single request's changes, with the next sequence number.
  [[nodiscard]] store::CommitRecord new_commit(const store::Origin& origin,
                                               std::span<const store::Change> changes);
  /// Appends a record, and charges its size to `payer` if that is a guest. Fails with kNospc or kIo
  /// if the journal rejects the record.
  [[nodiscard]] Result<void, protocol::ErrorCode> append(const store::Record& record,
                                                         const Connection* payer);
  /// Applies an appended record to the tree, and queues its watch events. `branch` is the
  /// transaction being committed, if any. Its trees are released.
  void apply(const store::CommitRecord& record, transactions::Branch* branch = nullptr);

  /// Commits changes made by the daemon itself, and fires their events. They count as the work of
  /// `dead_guest` if that domain was introduced. Fails like append().
  [[nodiscard]] Result<void, protocol::ErrorCode> commit_daemon(
      std::span<const store::Change> changes, std::string_view note,
      DomId dead_guest = kDomIdInvalid);
  /// Appends the StartRecord for this run. Fails like append().
  [[nodiscard]] Result<void, protocol::ErrorCode> record_start(std::string_view boot_id,
                                                               std::uint64_t incarnation,
                                                               std::string_view version,
                                                               store::HistoryMark history);

  /// While `full` is true, append() fails with kNospc for all but state records. Set it during a
  /// guest's request if guests have used up their part of the journal.
  void set_journal_full(bool full) noexcept { journal_full_ = full; }
  /// The number of commits since the process started.
  [[nodiscard]] std::uint64_t commit_count() const noexcept { return commit_count_; }

 private:
  /// Adds a guest's record, which occupies `bytes` in the journal, to the history backlog. Returns
  /// its estimated cost in bytes.
  std::uint64_t add_to_backlog(const store::Record& record, std::uint64_t bytes);

  transactions::Head& head_;
  const Domains& domains_;
  RecordLog& log_;
  Accounts& accounts_;
  Delivery& delivery_;
  NodeIndex* node_index_;
  Clock& clock_;
  Observer& observer_;
  bool journal_full_ = false;
  std::uint64_t commit_count_ = 0;
};

}  // namespace vxs::daemon
