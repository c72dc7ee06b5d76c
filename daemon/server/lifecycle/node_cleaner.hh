// Removes a dead domain from the tree: the nodes that it owns, and its entries in the permission
// lists of other nodes (conformance F9).
#pragma once

#include <cstddef>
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

  /// Removes the nodes that `domid` owns, and removes `domid` from the permission lists of up to
  /// `max_unowned` other nodes. `reason` goes into the commit message. Returns true if no nodes
  /// remain to be cleaned. Fails with kNospc or kIo if the journal rejects a record.
  [[nodiscard]] Result<bool, protocol::ErrorCode> clean(DomId domid, std::string_view reason,
                                                        std::size_t max_unowned = ~std::size_t{0});

 private:
  transactions::Head& head_;
  const Domains& domains_;
  NodeIndex& index_;
  Committer& committer_;
  bool keep_orphans_;
};

}  // namespace vxs::daemon
