#include "daemon/server/lifecycle/node_cleaner.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace vxs::daemon {

namespace {

using protocol::ErrorCode;
using protocol::PermEntry;
using store::Change;
using store::ChangeKind;

/// The size at which a clean-up is split into several commits. One commit usually suffices, but
/// other guests can name a domain in a very large number of permission lists, and each record must
/// fit in the journal, whose size limit can be as low as 4 MiB.
constexpr std::size_t kMaxCommitBytes = std::size_t{1} << 20;
constexpr std::size_t kBytesPerChange = 64;

/// Compares paths bytewise with '/' sorted first, so that every subtree is a contiguous range.
bool tree_order(std::string_view a, std::string_view b) {
  const auto [x, y] = std::mismatch(a.begin(), a.end(), b.begin(), b.end());
  if (x == a.end() || y == b.end()) return y != b.end();
  const auto rank = [](char c) { return c == '/' ? 0 : static_cast<unsigned char>(c); };
  return rank(*x) < rank(*y);
}

bool is_below(std::string_view path, std::string_view root) {
  return path.size() > root.size() && path[root.size()] == '/' && path.starts_with(root);
}

/// Returns `perms` without the entries for `domid`. If `domid` is the owner, `new_owner` replaces
/// it.
std::vector<PermEntry> perms_without(const store::PermSet& perms, DomId domid, DomId new_owner) {
  std::vector<PermEntry> entries;
  for (const auto& entry : perms.entries()) {
    if (entry.domid != domid) {
      entries.push_back(entry);
    } else if (entries.empty()) {
      entries.push_back(PermEntry{.domid = new_owner, .access = entry.access});
    }
  }
  return entries;
}

}  // namespace

NodeCleaner::NodeCleaner(transactions::Head& head, const Domains& domains, NodeIndex& index,
                         Committer& committer, bool keep_orphans)
    : head_(head),
      domains_(domains),
      index_(index),
      committer_(committer),
      keep_orphans_(keep_orphans) {}

bool NodeCleaner::build_index() {
  // Each call takes a few milliseconds. The batch grows with the tree, so that the whole index is
  // built within a minute.
  constexpr std::size_t kMinBatchSize = 4096;
  constexpr std::size_t kTargetBatches = 64;
  const store::Tree& head = head_.tree();
  return index_.complete() ||
         index_.build(std::max(kMinBatchSize, head.node_count() / kTargetBatches));
}

const NodeIndex& NodeCleaner::index() {
  index_.finish();
  return index_;
}

Result<bool, ErrorCode> NodeCleaner::clean(DomId domid, std::string_view reason,
                                           std::size_t max_unowned) {
  // All owned nodes are handled in one batch, because removing a node also removes its descendants.
  auto affected = index().nodes_referring_to(domid, max_unowned);
  const auto unowned = std::ranges::count_if(
      affected, [domid](const auto& node) { return node.perms->owner() != domid; });
  const bool finished =
      std::cmp_less(unowned, max_unowned) || affected.size() == index_.count_referring_to(domid);
  std::ranges::sort(affected, tree_order, &NodeIndex::Entry::path);

  // Remove the owned subtrees first, firing an event for each. Then update the permission lists of
  // the remaining nodes without firing events (F9).
  std::vector<Change> removed;
  std::vector<Change> changed;
  for (const auto& node : affected) {
    if (!removed.empty() && is_below(node.path, removed.back().path)) continue;
    const bool removable = node.path != "/" && node.path.front() != '@';
    if (node.perms->owner() == domid && removable && !keep_orphans_) {
      removed.push_back(Change{.kind = ChangeKind::kRemove,
                               .implicit = false,
                               .path = node.path,
                               .value = {},
                               .perms = {}});
    } else {
      changed.push_back(Change{.kind = ChangeKind::kSetPerms,
                               .implicit = true,
                               .path = node.path,
                               .value = {},
                               .perms = head_.perm_table().intern(
                                   perms_without(*node.perms, domid, domains_.control_domid()))});
    }
  }
  removed.insert(removed.end(), changed.begin(), changed.end());

  const std::string message = fmt::format("clean up after dom{} ({})", domid, reason);
  for (auto begin = removed.begin(); begin != removed.end();) {
    auto end = begin;
    for (std::size_t bytes = 0; end != removed.end() && bytes < kMaxCommitBytes; ++end) {
      bytes += end->path.size() + kBytesPerChange;
      if (end->perms) bytes += end->perms->entries().size() * sizeof(PermEntry);
    }
    VXS_TRY(committer_.commit_daemon({begin, end}, message));
    begin = end;
  }
  return finished;
}

}  // namespace vxs::daemon
