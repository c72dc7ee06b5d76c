// Selects nodes by VM, device and path.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/vm_nodes.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/selection/operands.hh"

namespace vxs::tools {

/// A node is selected if it belongs to one of the VMs (and its device), and matches one of the
/// paths. A path includes its descendants, and a glob does not. By default, all nodes are selected.
class NodeFilter {
 public:
  /// Returns the errors of find_vm() and resolve_path().
  [[nodiscard]] static Result<NodeFilter> resolve(const reader::Repository& repository,
                                                  const Operands& operands);

  [[nodiscard]] bool selects_all() const noexcept { return vms_.empty() && paths_.empty(); }
  /// Whether all nodes of `domid` are selected, and therefore its domain events too: at record
  /// `seq`, or ever.
  [[nodiscard]] bool selects_domain(std::optional<DomId> domid, std::optional<Seq> seq = {}) const;
  /// Whether the node at `path` was selected at record `seq`.
  [[nodiscard]] bool contains(std::string_view path, Seq seq) const;
  /// Whether `watch` is on a selected node, covers a selected path, or is a selected VM's own.
  [[nodiscard]] bool selects_watch(const store::WatchEvent& watch, Seq seq) const;
  /// Returns false if no descendant of `path` is ever selected, unless `path` itself is.
  [[nodiscard]] bool may_contain_below(std::string_view path) const;
  /// Whether `path` belongs to a selected VM. Always true if no VM was given.
  [[nodiscard]] bool is_in_vm(std::string_view path, Seq seq) const;
  /// Whether a commit with this index key may concern a selected node or domain.
  [[nodiscard]] bool may_match(const store::CommitKey& key) const;

  /// Returns a path that has all selected nodes at or below it.
  [[nodiscard]] const std::string& root() const noexcept { return root_; }
  /// Restricts `filter` to the lifetimes of the selected VMs.
  void restrict_to_lifetime(reader::LogFilter& filter) const;

 private:
  struct Vm {
    reader::DomainInstance instance;
    reader::VmNodes nodes;
    std::string device;
    std::string pattern;  ///< `device`, interpreted as a relative path.

    [[nodiscard]] bool exists_at(Seq seq) const noexcept {
      return instance.from_seq <= seq && seq <= nodes.last_seq();
    }
    [[nodiscard]] bool is_in_device(std::string_view path) const;
  };
  /// Returns true if no VM was given.
  template <typename Predicate>
  [[nodiscard]] bool any_vm(const Predicate& accepts) const {
    return vms_.empty() || std::ranges::any_of(vms_, accepts);
  }

  std::vector<Vm> vms_;
  std::vector<ResolvedPath> paths_;
  std::string root_ = "/";
};

}  // namespace vxs::tools
