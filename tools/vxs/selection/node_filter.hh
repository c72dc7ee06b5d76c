// Selects nodes by VM, device and path.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/vm_nodes.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/selection/operands.hh"

namespace vxs::tools {

/// A node is selected if it belongs to the VM and the device, and matches one of the paths. A path
/// includes its descendants, and a glob does not. By default, all nodes are selected.
class NodeFilter {
 public:
  /// Returns the errors of find_vm() and resolve_path().
  [[nodiscard]] static Result<NodeFilter> resolve(const reader::Repository& repository,
                                                  const Operands& operands);

  [[nodiscard]] bool selects_all() const noexcept { return !vm_nodes_ && paths_.empty(); }
  /// Whether all nodes of `domid` are selected, and therefore its domain events too.
  [[nodiscard]] bool selects_domain(std::optional<DomId> domid) const noexcept;
  /// Whether the node at `path` was selected at record `seq`.
  [[nodiscard]] bool contains(std::string_view path, Seq seq) const;
  /// Returns false if no descendant of `path` is ever selected, unless `path` itself is.
  [[nodiscard]] bool may_contain_below(std::string_view path) const;
  /// Whether `path` belongs to the selected VM. Always true if no VM was given.
  [[nodiscard]] bool is_in_vm(std::string_view path, Seq seq) const;
  /// Whether a commit with this index key may concern a selected node or domain.
  [[nodiscard]] bool may_match(const store::CommitKey& key) const;

  /// Returns a path that has all selected nodes at or below it.
  [[nodiscard]] const std::string& root() const noexcept { return root_; }
  /// Restricts `filter` to the lifetime of the selected VM.
  void restrict_to_lifetime(reader::LogFilter& filter) const;

 private:
  [[nodiscard]] bool is_in_device(std::string_view path) const;

  reader::DomainInstance vm_;  ///< Valid if `vm_nodes_` is set.
  std::optional<reader::VmNodes> vm_nodes_;
  std::string device_;
  std::vector<ResolvedPath> paths_;
  std::string root_ = "/";
};

}  // namespace vxs::tools
