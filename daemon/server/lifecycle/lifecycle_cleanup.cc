// Lifecycle methods that detect shut-down and destroyed domains and clean up after them.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <cstring>

#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/server.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::Access;
using protocol::PermEntry;
using store::Change;
using store::ChangeKind;

/// The size at which a clean-up is split into several commits. One commit usually suffices, but
/// other guests can name a domain in a very large number of permission lists, and each record must
/// fit in the journal, whose size limit can be as low as 4 MiB.
constexpr std::size_t kMaxCommitBytes = std::size_t{1} << 20;
constexpr std::size_t kBytesPerChange = 64;
/// Nodes per clean-up batch, so that clients are still served when many guests die at once.
constexpr std::uint64_t kNodesPerBatch = 500;
constexpr std::string_view kReasonDestroyed = "destroyed";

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

Lifecycle::Result<bool> Lifecycle::clean_nodes(DomId domid, std::string_view reason,
                                               std::size_t max_unowned) {
  if (!has_xen()) return true;
  struct AffectedNode {
    std::string path;
    store::PermRef perms;
  };
  // All owned nodes are handled in one batch, because removing a node also removes its descendants.
  // Of the other nodes, take the first ones in tree order: paths with common prefixes make the
  // record smaller.
  auto referencing = nodes().nodes_referring_to(domid);
  const auto unowned =
      std::partition(referencing.begin(), referencing.end(),
                     [domid](const auto& node) { return node.perms->owner() == domid; });
  const auto count = std::min<std::ptrdiff_t>(
      referencing.end() - unowned,
      static_cast<std::ptrdiff_t>(std::min<std::size_t>(max_unowned, PTRDIFF_MAX)));
  std::partial_sort(unowned, unowned + count, referencing.end(),
                    [](const auto& a, const auto& b) { return tree_order(a.path, b.path); });
  const bool finished = unowned + count == referencing.end();
  std::vector<AffectedNode> affected;
  for (auto node = referencing.begin(); node != unowned + count; ++node) {
    affected.push_back({std::string(node->path), node->perms});
  }
  std::sort(affected.begin(), affected.end(), [](const AffectedNode& a, const AffectedNode& b) {
    return tree_order(a.path, b.path);
  });

  // Remove the owned subtrees first, firing an event for each. Then update the permission lists of
  // the remaining nodes without firing events (F9).
  std::vector<Change> removed;
  std::vector<Change> changed;
  for (const auto& node : affected) {
    if (!removed.empty() && is_below(node.path, removed.back().path)) continue;
    const bool removable = node.path != "/" && node.path.front() != '@';
    if (node.perms->owner() == domid && removable && !options_.keep_orphans) {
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
                               .perms = server_.head().perm_table().intern(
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
    VXS_TRY(server_.commit_daemon({begin, end}, message));
    begin = end;
  }
  return finished;
}

Lifecycle::Result<void> Lifecycle::destroy(DomId domid, std::string_view reason,
                                           bool completes_request) {
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = connection_of(domain);
  // F6: the domain must not receive the events of its own clean-up.
  const bool events_were_enabled = connection != nullptr && connection->receives_events;
  if (connection != nullptr) connection->receives_events = false;
  Result<void> result;
  if (const auto cleaned = clean_nodes(domid, reason); !cleaned) {
    result = tl::unexpected(cleaned.error());
  }
  for (const DomId id : domains_.stub_domains_for(domid)) {
    if (result) result = record_step(store::DomainTarget{.domid = id, .target = kDomIdInvalid});
    if (!result) break;
    apply_target(id);
  }
  const bool was_introduced = domain.introduced;
  const store::DomainRemoved removal{.domid = domid};
  if (result) result = completes_request ? record(removal) : record_step(removal);
  if (!result) {
    if (connection != nullptr) connection->receives_events = events_were_enabled;
    return result;
  }
  rings_.detach(domid);
  if (connection != nullptr) server_.remove_connection(*connection);
  if (unattached_domains_.erase(domid) != 0) drop_unclaimed_channels();
  dead_domains_.erase(domid);
  shutdown_reasons_.erase(domid);
  if (was_introduced) {
    fire("@releaseDomain");
    fire("@releaseDomain", domid);
  }
  return {};
}

void Lifecycle::mark_dead(DomId domid) {
  rings_.detach(domid);  // a mapped page would keep the domain around as a zombie
  if (Connection* const connection = connection_of(*domains_.find(domid))) {
    // Discard the output now, even if the journal rejects the clean-up: it will never be read.
    connection->receives_events = false;
    connection->outbox.clear();
  }
  dead_domains_.insert(domid);
}

void Lifecycle::clean_up_batch() {
  // The node index may still be incomplete after a restart.
  cleanup_pending_ = !dead_domains_.empty() && !build_index();
  if (cleanup_pending_) return;
  std::uint64_t work = 0;
  while (!dead_domains_.empty() && work < kNodesPerBatch) {
    const DomId domid = *dead_domains_.begin();
    if (domains_.find(domid) == nullptr) {
      dead_domains_.erase(domid);
      continue;
    }
    // Charge one unit for each node that refers to the domain, which can be very many, plus one for
    // the record that even a domain without nodes needs.
    work += 1 + nodes_.nodes_referring_to(domid).size();
    const auto cleaned = clean_nodes(domid, kReasonDestroyed, kNodesPerBatch);
    cleanup_pending_ = cleaned.has_value();
    if (cleaned && !*cleaned) return;
    if (cleaned) cleanup_pending_ = destroy(domid, kReasonDestroyed).has_value();
    if (!cleanup_pending_) return;  // retry() resumes the clean-up
  }
  cleanup_pending_ = !dead_domains_.empty();
}

void Lifecycle::clean_up_dead_domains() {
  if (!has_xen()) return;
  for (const DomId domid : dead_domains_) mark_dead(domid);
  do {
    clean_up_batch();
  } while (cleanup_pending_);
  clean_up_unknown_domains();
}

void Lifecycle::clean_up_unknown_domains() {
  std::map<DomId, std::uint64_t> node_counts;
  for (const auto& [owner, account] : server_.accounts().all()) {
    const bool is_guest = owner.domid < kDomIdFirstReserved && !domains_.is_permanent(owner.domid);
    if (!is_guest || domains_.find(owner.domid) != nullptr) continue;
    const std::uint64_t count = account->usage(config::Quota::kNodes).used;
    if (count != 0) node_counts[owner.domid] += count;
  }
  unknown_cleanup_pending_ = false;
  for (const auto& [domid, count] : node_counts) {
    if (!clean_nodes(domid, "unknown domain")) {
      unknown_cleanup_pending_ = true;
      continue;
    }
    server_.observer().warn(
        fmt::format("removed {} of dom{}: the domain is not in the recovered state, and "
                    "/local/domain/{}/vm does not match a running domain with this domid",
                    plural(count, "orphaned node"), domid, domid));
  }
}

void Lifecycle::fire(std::string_view name, std::optional<DomId> domid) {
  const Seq seq = server_.journal().last_seq();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    server_.delivery().send_event(watcher, watch, path, seq);
  };
  server_.watches().fire_special(name, domid, server_.head().tree(), emit);
}

void Lifecycle::scan(std::span<const DomainInfo> domain_list) {
  rescan_needed_ = false;
  scan_up_to_date_ = false;
  // Walk both lists in parallel, as both are sorted by domid. Most domains are unchanged.
  std::vector<DomId> dead;
  std::vector<DomainInfo> changed;
  auto info = domain_list.begin();
  for (const auto& [domid, domain] : domains_.state().domains) {
    if (domains_.is_permanent(domid)) continue;
    while (info != domain_list.end() && info->domid < domid) ++info;
    if (info == domain_list.end() || info->domid != domid || info->dying ||
        dead_domains_.contains(domid) || !confirm_identity(*info)) {
      dead.push_back(domid);
    } else if (info->shutdown != domain.shutdown_seen && domain.introduced) {
      changed.push_back(*info);
    }
  }
  for (const DomId domid : dead) mark_dead(domid);
  scan_up_to_date_ = true;
  if (!dead.empty()) clean_up_batch();
  bool any_shutdown = false;
  for (const DomainInfo& current : changed) {
    if (current.shutdown) {
      any_shutdown = announce_shutdown(current) || any_shutdown;
    } else if (!record_step(store::DomainShutdown{.domid = current.domid, .seen = false})) {
      rescan_needed_ = true;
    }
  }
  if (any_shutdown) fire("@releaseDomain");  // D18: one event for all shutdowns in this scan
}

void Lifecycle::rescan() {
  rescan_needed_ = has_xen();
  if (!rescan_needed_) return;
  scan_up_to_date_ = false;
  const auto domain_list = hypervisor_->domains();
  if (domain_list) {
    scan(*domain_list);
  } else {
    warn(Warning::kListFailed, fmt::format("cannot get the domain list from Xen: {}",
                                           std::strerror(domain_list.error())));
  }
}

void Lifecycle::retry() {
  if (dead_domains_.empty() && unattached_domains_.empty() && !unknown_cleanup_pending_ &&
      !rescan_needed_)
    return;
  if (server_.journal().failing()) return;
  retry_unattached();
  if (!cleanup_pending_) clean_up_batch();
  if (unknown_cleanup_pending_) clean_up_unknown_domains();
  if (rescan_needed_) rescan();
}

}  // namespace vxs::daemon
