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
              Committer& committer, bool keep_orphans);

  void set_keep_orphans(bool keep) noexcept { keep_orphans_ = keep; }

  /// Starts to index the recovered tree. Call this once, at start-up.
  void start_index() { index_.start_build(); }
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
  /// which is small enough to be committed without `has_space`. `reason` goes into the commit
  /// message. Fails with kNospc or kIo if the journal rejects the record.
  [[nodiscard]] Result<Progress, protocol::ErrorCode> clean(DomId domid, std::string_view reason,
                                                            bool has_space);

 private:
  transactions::Head& head_;
  const Domains& domains_;
  NodeIndex& index_;
  Committer& committer_;
  bool keep_orphans_;
};

}  // namespace vxs::daemon
