// Removes the nodes of a dead domain, in batches (conformance F9). The guest chose their number and
// their names, so each batch counts as the guest's own commit for watch events, journal space and
// the history quota. Its entries in other permission lists are only hidden; see
// store::PermTable::hide_entries().
#pragma once

#include <cstdint>
#include <string_view>

#include "daemon/server/domains/domains.hh"
#include "daemon/server/domains/node_index.hh"
#include "daemon/server/execution/committer.hh"
#include "daemon/server/quotas/accounts.hh"
#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

/// Main thread only.
class NodeCleaner {
 public:
  /// `committer` must keep `index` up to date. If `keep_orphans` is set, a dead domain's nodes are
  /// given to the control domain instead of being removed. All references must outlive this object.
  NodeCleaner(transactions::Head& head, const Domains& domains, NodeIndex& index,
              Committer& committer, const Accounts& accounts, const store::Journal& journal,
              Observer& observer, CrashLedger& crashes, bool keep_orphans);

  void set_keep_orphans(bool keep) noexcept { keep_orphans_ = keep; }

  /// Builds the next part of the index, and returns whether it is complete.
  bool build_index();
  /// Returns the index, after finishing it if it is still being built.
  [[nodiscard]] const NodeIndex& index();

  enum class Progress : std::uint8_t {
    kFinished,  ///< the domain owns no more nodes
    kPartial,   ///< more batches remain
    kNoSpace,   ///< nothing was changed
  };
  /// Commits the next batch, which takes about a millisecond. An ordinary guest needs only one,
  /// which is small enough to be committed without has_journal_space(). `reason` goes into the
  /// commit message. Fails with kNospc or kIo if the journal rejects the record. Returns kFinished,
  /// and leaves the nodes, if the clean-up was abandoned because it crashed the daemon.
  [[nodiscard]] Result<Progress, protocol::ErrorCode> clean(DomId domid, std::string_view reason,
                                                            bool is_awaited);
  /// Whether a large batch may be committed. `is_awaited` means that a request waits for it.
  [[nodiscard]] bool has_journal_space(bool is_awaited) const noexcept {
    return accounts_.has_cleanup_space(journal_.bytes(), is_awaited);
  }
  /// The total number of nodes that clean() has removed.
  [[nodiscard]] std::uint64_t removed_count() const noexcept { return removed_count_; }
  /// Resets a removed domain's crash count, or logs an error if its clean-up was abandoned.
  void note_removal(DomId domid);

  /// Removes the nodes of owners that are not in the recovered state and were not adopted by
  /// DomainRecovery. Logs a warning for each owner.
  void clean_up_unknown_domains();
  /// Whether the journal interrupted clean_up_unknown_domains().
  [[nodiscard]] bool unknown_cleanup_pending() const noexcept { return unknown_cleanup_pending_; }

 private:
  [[nodiscard]] Result<Progress, protocol::ErrorCode> commit_batch(DomId domid,
                                                                   std::string_view reason,
                                                                   bool has_space);

  transactions::Head& head_;
  const Domains& domains_;
  NodeIndex& index_;
  Committer& committer_;
  const Accounts& accounts_;
  const store::Journal& journal_;
  Observer& observer_;
  CrashLedger& crashes_;
  bool keep_orphans_;
  std::uint64_t removed_count_ = 0;
  bool unknown_cleanup_pending_ = false;
};

}  // namespace vxs::daemon
