#include "daemon/server/lifecycle/node_cleaner.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/base/plural.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {

namespace {

using protocol::ErrorCode;
using protocol::PermEntry;
using store::Change;
using store::ChangeKind;

/// The size of a batch's paths and permission lists, plus kBytesPerChange for each node.
constexpr std::size_t kBatchBytes = 32 * 1024;
constexpr std::size_t kBytesPerChange = 48;
/// A last batch of this size is no larger than the record of one request by the toolstack. It does
/// not wait for journal space, so that flooding guests cannot delay the release of other VMs.
constexpr std::size_t kSmallBatchBytes = 8 * 1024;

struct AffectedNode {
  std::string path;
  store::PermRef new_perms;  ///< empty if the node is removed
};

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
                         Committer& committer, const Accounts& accounts,
                         const store::Journal& journal, Observer& observer, CrashLedger& crashes,
                         bool keep_orphans)
    : head_(head),
      domains_(domains),
      index_(index),
      committer_(committer),
      accounts_(accounts),
      journal_(journal),
      observer_(observer),
      crashes_(crashes),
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

Result<NodeCleaner::Progress, ErrorCode> NodeCleaner::clean(DomId domid, std::string_view reason,
                                                            bool is_awaited) {
  if (crashes_.is_abandoned(domid, Work::kCleanUp)) return Progress::kFinished;
  const bool has_space = has_journal_space(is_awaited);
  return crashes_.run(domid, Work::kCleanUp,
                      [&] { return commit_batch(domid, reason, has_space); });
}

Result<NodeCleaner::Progress, ErrorCode> NodeCleaner::commit_batch(DomId domid,
                                                                   std::string_view reason,
                                                                   bool has_space) {
  const auto new_perms = [&](const store::Node& node) {
    return head_.perm_table().intern(perms_without(*node.perms(), domid, domains_.control_domid()));
  };
  std::vector<AffectedNode> affected;
  std::size_t bytes = 0;
  index().visit_owned(domid, [&](std::string_view path, const store::Node& node) {
    const bool is_kept = keep_orphans_ || path == "/" || protocol::is_special(path);
    affected.push_back({std::string(path), is_kept ? new_perms(node) : store::PermRef()});
    bytes += path.size() + kBytesPerChange + (is_kept ? node.perms()->entries().size_bytes() : 0);
    if (bytes >= kBatchBytes) return NodeIndex::Next::kStop;
    return is_kept ? NodeIndex::Next::kChildren : NodeIndex::Next::kSkipChildren;
  });
  if (bytes > kSmallBatchBytes && !has_space) return Progress::kNoSpace;
  const Progress progress = bytes < kBatchBytes ? Progress::kFinished : Progress::kPartial;

  // Recovery and the history take the entry on the domain path as evidence that the instance is
  // alive, so hiding that entry is not enough.
  std::string domain_path;
  protocol::append_domain_path(domid, domain_path);
  if (const store::Node* const node = head_.tree().find(domain_path);
      progress == Progress::kFinished && node != nullptr && node->perms()->owner() != domid) {
    if (auto perms = new_perms(*node); perms != node->perms())
      affected.push_back({std::move(domain_path), std::move(perms)});
  }
  if (affected.empty()) return progress;

  // Remove the owned subtrees first, firing an event for each. Then update the permission lists of
  // the remaining nodes without firing events (F9).
  std::ranges::sort(affected, protocol::precedes_in_tree, &AffectedNode::path);
  std::vector<Change> changes;
  std::vector<Change> kept;
  for (const auto& [path, perms] : affected) {
    if (!changes.empty() && protocol::is_within(path, changes.back().path)) continue;
    if (perms) {
      kept.push_back({.kind = ChangeKind::kSetPerms,
                      .implicit = true,
                      .path = path,
                      .value = {},
                      .perms = perms});
    } else {
      changes.push_back({.kind = ChangeKind::kRemove, .path = path, .value = {}, .perms = {}});
    }
  }
  changes.insert(changes.end(), kept.begin(), kept.end());
  const std::uint64_t nodes_before = head_.tree().node_count();
  VXS_TRY(committer_.commit_daemon(changes, fmt::format("clean up after dom{} ({})", domid, reason),
                                   domid));
  removed_count_ += nodes_before - head_.tree().node_count();
  return progress;
}

void NodeCleaner::note_removal(DomId domid) {
  if (crashes_.is_abandoned(domid, Work::kCleanUp)) {
    observer_.error(
        fmt::format("cannot remove the nodes of dom{}: removing them crashed the daemon", domid));
  } else {
    crashes_.forget(domid);
  }
}

void NodeCleaner::clean_up_unknown_domains() {
  std::map<DomId, std::uint64_t> node_counts;
  for (const auto& [owner, account] : accounts_.all()) {
    const bool is_guest = owner.domid < kDomIdFirstReserved && !domains_.is_permanent(owner.domid);
    if (!is_guest || domains_.find(owner.domid) != nullptr) continue;
    if (crashes_.is_abandoned(owner.domid, Work::kCleanUp)) continue;
    const std::uint64_t count = account->usage(config::Quota::kNodes).used;
    if (count != 0) node_counts[owner.domid] += count;
  }
  unknown_cleanup_pending_ = false;
  for (const auto& [domid, count] : node_counts) {
    Result<Progress, ErrorCode> progress = Progress::kPartial;
    while (progress == Progress::kPartial) progress = clean(domid, "unknown domain", false);
    if (progress != Progress::kFinished) {
      unknown_cleanup_pending_ = true;
      continue;
    }
    observer_.warn(
        fmt::format("removed {} of dom{}: the domain is not in the recovered state, and "
                    "/local/domain/{}/vm does not match a running domain with this domid",
                    plural(count, "orphaned node"), domid, domid));
  }
}

}  // namespace vxs::daemon
