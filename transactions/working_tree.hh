// A transaction's private version of the tree: a snapshot, called the base, with the changes of a
// prefix of the transaction's log.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/tree/tree.hh"
#include "transactions/head.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"
#include "transactions/write_deduplicator.hh"

namespace vxs::transactions {

/// Each request is first staged, and then either applied or skipped. Not thread-safe.
class WorkingTree {
 public:
  /// `has_quotas` enables usage_delta(), and collapses repeated writes to a node into one change.
  WorkingTree(const Head& base, bool has_quotas)
      : base_(base), tree_(base.tree()), has_quotas_(has_quotas) {}
  ~WorkingTree() { *base_.working_bytes_ -= node_bytes_; }
  WorkingTree(const WorkingTree&) = delete;
  WorkingTree& operator=(const WorkingTree&) = delete;

  [[nodiscard]] const Head& base() const noexcept { return base_; }
  [[nodiscard]] const store::Tree& tree() const noexcept { return tree_; }
  /// The number of requests that have been applied or skipped.
  [[nodiscard]] std::size_t position() const noexcept { return position_; }
  /// The applied changes. They refer to the strings of their operations.
  [[nodiscard]] std::span<const store::Change> changes() const noexcept {
    return std::span(changes_).first(applied_);
  }
  /// Moves the changes out, without changing their addresses. Only base() may be used afterwards.
  [[nodiscard]] std::vector<store::Change> take_changes() noexcept { return std::move(changes_); }
  /// The effect of the changes on the usage of each owner.
  [[nodiscard]] const NodeUsage& usage_delta() const noexcept { return usage_delta_; }

  /// The memory of the list of changes. It includes the full path of each, so that it also covers
  /// what the created nodes are charged after the commit.
  [[nodiscard]] std::size_t change_bytes() const noexcept { return change_bytes_; }
  /// change_bytes() plus the nodes that are not shared with the base. These include a copy of every
  /// ancestor of a changed node.
  [[nodiscard]] std::size_t bytes() const noexcept { return change_bytes_ + node_bytes_; }

  /// Evaluates a request (see evaluate()). `found` is the result of looking up its path in tree().
  [[nodiscard]] OperationReply stage(const store::Tree::Lookup& found, const Caller& caller,
                                     const Operation& operation, std::string& scratch) {
    if (operation.kind == OperationKind::kGetPerms) note_permission_read(found.node, caller);
    return evaluate(found, base_.perm_table(), caller, operation, changes_, scratch);
  }
  /// Returns the position of a GET_PERMS whose reply named a domain that has since been destroyed.
  /// That changes the reply, although it changes no node (store::PermTable::hide_entries()).
  [[nodiscard]] std::optional<std::size_t> outdated_permission_read() const;
  [[nodiscard]] std::span<const store::Change> staged() const noexcept {
    return std::span(changes_).subspan(applied_);
  }
  /// Returns an upper bound on how much apply() adds to bytes(). estimate_growth() is fast and very
  /// generous. measure_growth() takes as long as apply(). REQUIRES: !staged().empty().
  [[nodiscard]] std::size_t estimate_growth() const noexcept;
  [[nodiscard]] std::size_t measure_growth() const;

  void apply();
  /// Discards any staged changes.
  void skip();

 private:
  struct PermissionRead {
    std::size_t position;
    store::PermRef perms;
    std::size_t visible_count;
  };

  void note_permission_read(const store::Node* node, const Caller& caller);
  [[nodiscard]] std::size_t staged_change_bytes() const noexcept;

  const Head base_;
  store::Tree tree_;
  bool has_quotas_;
  std::size_t position_ = 0;
  std::vector<store::Change> changes_;
  std::size_t applied_ = 0;  ///< the number of applied changes; the others are staged
  std::size_t change_bytes_ = 0;
  std::size_t node_bytes_ = 0;
  /// These generations need not match those assigned at commit, because a node's generation only
  /// has to change on every write (B6).
  Seq generations_used_ = 0;
  NodeUsage usage_delta_;
  WriteDeduplicator deduplicator_;
  std::vector<PermissionRead> permission_reads_;
};

}  // namespace vxs::transactions
