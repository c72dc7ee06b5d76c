// Rules out a failed start or a crash from a few nodes and index keys, so that a scrape needs no
// diagnosis for most VMs. In case of doubt, the functions return a negative result.
#pragma once

#include <map>
#include <set>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::tools {

/// The nodes of one tree that show that a VM has started and still runs.
class RunningVms {
 public:
  explicit RunningVms(const store::reader::TreeView& tree) : tree_(tree) {}

  /// Returns true if the domain has not shut down, and has disks or network cards that are all
  /// connected. Only a backend's state counts, which the guest cannot write.
  [[nodiscard]] Result<bool> has_started(DomId domid, const std::set<DomId>& backend_domains);

 private:
  [[nodiscard]] Result<bool> is_connected(const store::reader::HistoryNode& device) const;

  store::reader::TreeView tree_;
  std::map<DomId, store::ObjectId> backend_roots_;  ///< By backend domain; null if it has none.
};

/// Finds the domains that were running when the toolstack began to end them, after the record
/// `after_seq`, and that did not crash. Returns the last tree in which each was running.
/// `candidates` has the backend domains of each. Errors: kIo.
[[nodiscard]] Result<std::map<DomId, store::ObjectId>> find_deliberate_ends(
    const store::reader::Repository& repository, const store::reader::CommitHead& head,
    Seq after_seq, const std::map<DomId, std::set<DomId>>& candidates);

}  // namespace vxs::tools
