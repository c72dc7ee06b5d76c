// Determines which paths belong to a VM, for `vxs log --vm`.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/vm.hh"

namespace vxs::store::reader {

/// The nodes in the directories of xen::kVmDirectories that are named after a VM's domid, or after
/// the UUID in its `vm` node.
///
/// Toolstacks remove some of these after the domain path. The nodes named after the domid therefore
/// remain the VM's until the domain path is created again, and those named after the UUID until one
/// of them is created or written again.
///
/// Only a driver domain can create backends, but any guest can write below `error`. The errors of a
/// backend therefore count only in dom0 and in the domains that have had a backend of the VM.
class VmNodes {
 public:
  /// Searches the history up to `head`. The newest UUID is assumed to remain valid. Errors: kIo.
  [[nodiscard]] static Result<VmNodes> find(const Repository& repository, const ObjectId& head,
                                            const DomainInstance& vm);

  /// Returns true if the node at `path` belonged to the VM when record `seq` changed it.
  /// REQUIRES: `seq` is between DomainInstance::from_seq and last_seq().
  [[nodiscard]] bool contains(std::string_view path, Seq seq) const;
  /// Returns true if the node at `path` belonged to the VM at any time.
  [[nodiscard]] bool ever_contains(std::string_view path) const;
  /// Returns false if no descendant of `path` can belong to the VM unless `path` itself does.
  [[nodiscard]] bool may_be_shared_ancestor(std::string_view path) const;
  /// The last record before the domid was reused, or ~0.
  [[nodiscard]] Seq last_seq() const noexcept { return last_seq_; }

 private:
  /// The inclusive range of records in which the nodes of a UUID belonged to the VM.
  struct UuidRange {
    std::string uuid;
    Seq first = 0, last = 0;
    Seq unlinked_at = ~Seq{0};  ///< The record that removed the `vm` node, or ~0.
  };
  explicit VmNodes(DomId domid) : domid_(domid) {}
  Result<void> find_uuids(const Repository& repository, const ObjectId& head,
                          const DomainInstance& vm);
  /// Returns the domain that holds `path`, if that is a backend directory of the VM and the domain
  /// is not in drivers_ yet. Otherwise returns 0.
  [[nodiscard]] DomId unknown_driver(std::string_view path) const;
  /// Adds the domains in which `commit` changes a backend directory of the VM.
  void add_drivers(const Repository& repository, const HistoryCommit& commit);
  /// Adds the domains to which the frontends in the tree `root` point.
  void add_linked_drivers(const Repository& repository, const ObjectId& root);
  /// Sets the end of each range whose `vm` node was removed.
  Result<void> find_uuid_reuse(const Repository& repository, const ObjectId& head);
  [[nodiscard]] bool contains(std::string_view path, Seq first, Seq last) const;

  DomId domid_;
  std::set<DomId> drivers_;
  bool may_lack_links_ = false;  ///< An excerpt of a log need not show who serves the VM.
  Seq last_seq_ = ~Seq{0};
  std::vector<UuidRange> uuids_;  ///< Newest first.
};

}  // namespace vxs::store::reader
