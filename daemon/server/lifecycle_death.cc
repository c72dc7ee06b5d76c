// Lifecycle methods that detect shut-down and destroyed domains and clean up after them.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <cstring>

#include "daemon/server/lifecycle.hh"
#include "daemon/server/server.hh"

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
constexpr std::uint64_t kNodesAtOnce = 500;
constexpr std::string_view kDied = "destroyed";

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
std::vector<PermEntry> without(const store::PermSet& perms, DomId domid, DomId heir) {
  std::vector<PermEntry> kept;
  for (const auto& entry : perms.entries()) {
    if (entry.domid != domid) {
      kept.push_back(entry);
    } else if (kept.empty()) {
      kept.push_back(PermEntry{.domid = heir, .access = entry.access});
    }
  }
  return kept;
}

}  // namespace

Lifecycle::Result<bool> Lifecycle::clean_nodes(DomId domid, std::string_view how,
                                               std::size_t most) {
  if (!with_xen()) return true;
  struct Touched {
    std::string path;
    store::PermRef perms;
  };
  // All owned nodes are handled in one batch, because removing a node also removes its descendants.
  // Of the other nodes, take the first ones in tree order: paths with common prefixes make the
  // record smaller.
  auto named = nodes().named(domid);
  const auto others = std::partition(named.begin(), named.end(), [domid](const auto& node) {
    return node.perms->owner() == domid;
  });
  const auto count = std::min<std::ptrdiff_t>(
      named.end() - others, static_cast<std::ptrdiff_t>(std::min<std::size_t>(most, PTRDIFF_MAX)));
  std::partial_sort(others, others + count, named.end(),
                    [](const auto& a, const auto& b) { return tree_order(a.path, b.path); });
  const bool all = others + count == named.end();
  std::vector<Touched> touched;
  for (auto node = named.begin(); node != others + count; ++node) {
    touched.push_back({std::string(node->path), node->perms});
  }
  std::sort(touched.begin(), touched.end(),
            [](const Touched& a, const Touched& b) { return tree_order(a.path, b.path); });

  // Remove the owned subtrees first, firing an event for each. Then update the permission lists of
  // the remaining nodes without firing events (F9).
  std::vector<Change> removed;
  std::vector<Change> changed;
  for (const auto& node : touched) {
    if (!removed.empty() && is_below(node.path, removed.back().path)) continue;
    const bool can_go = node.path != "/" && node.path.front() != '@';
    if (node.perms->owner() == domid && can_go && !options_.keep_orphans) {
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
                                   without(*node.perms, domid, domains_.control_domid()))});
    }
  }
  removed.insert(removed.end(), changed.begin(), changed.end());

  const std::string note = fmt::format("clean up after dom{} ({})", domid, how);
  for (auto begin = removed.begin(); begin != removed.end();) {
    auto end = begin;
    for (std::size_t bytes = 0; end != removed.end() && bytes < kMaxCommitBytes; ++end) {
      bytes += end->path.size() + kBytesPerChange;
      if (end->perms) bytes += end->perms->entries().size() * sizeof(PermEntry);
    }
    const auto kept = server_.commit_daemon({begin, end}, note);
    if (!kept) return tl::unexpected(kept.error());
    begin = end;
  }
  return all;
}

Lifecycle::Result<void> Lifecycle::destroy(DomId domid, std::string_view how,
                                           bool completes_request) {
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = connection_of(domain);
  // F6: the domain must not receive the events of its own clean-up.
  const bool got_events = connection != nullptr && connection->gets_events;
  if (connection != nullptr) connection->gets_events = false;
  Result<void> done;
  if (const auto cleaned = clean_nodes(domid, how); !cleaned) {
    done = tl::unexpected(cleaned.error());
  }
  for (const DomId id : domains_.stubs_of(domid)) {
    if (done) done = record_step(store::DomainTarget{.domid = id, .target = kDomIdInvalid});
    if (!done) break;
    apply_target(id);
  }
  const bool told = domain.introduced;
  const store::DomainGone gone{.domid = domid};
  if (done) done = completes_request ? record(gone) : record_step(gone);
  if (!done) {
    if (connection != nullptr) connection->gets_events = got_events;
    return done;
  }
  rings_.detach(domid);
  if (connection != nullptr) server_.remove_connection(*connection);
  if (unattached_.erase(domid) != 0) drop_unclaimed_channels();
  dead_.erase(domid);
  shutdown_reasons_.erase(domid);
  if (told) {
    fire("@releaseDomain");
    fire("@releaseDomain", domid);
  }
  return {};
}

void Lifecycle::die(DomId domid) {
  rings_.detach(domid);  // a mapped page would keep the domain around as a zombie
  if (Connection* const connection = connection_of(*domains_.find(domid))) {
    // Discard the output now, even if the journal rejects the clean-up: it will never be read.
    connection->gets_events = false;
    connection->outbox.clear();
  }
  dead_.insert(domid);
}

void Lifecycle::clean_up_some() {
  // The node index may still be incomplete after a restart.
  cleans_up_ = !dead_.empty() && !build_index();
  if (cleans_up_) return;
  std::uint64_t nodes = 0;
  while (!dead_.empty() && nodes < kNodesAtOnce) {
    const DomId domid = *dead_.begin();
    if (domains_.find(domid) == nullptr) {
      dead_.erase(domid);
      continue;
    }
    // Charge one unit for each node that refers to the domain, which can be very many, plus one for
    // the record that even a domain without nodes needs.
    nodes += 1 + nodes_.named(domid).size();
    const auto cleaned = clean_nodes(domid, kDied, kNodesAtOnce);
    cleans_up_ = cleaned.has_value();
    if (cleaned && !*cleaned) return;
    if (cleaned) cleans_up_ = destroy(domid, kDied).has_value();
    if (!cleans_up_) return;  // retry() resumes the clean-up
  }
  cleans_up_ = !dead_.empty();
}

void Lifecycle::clean_up_dead_domains() {
  if (!with_xen()) return;
  for (const DomId domid : dead_) die(domid);
  do {
    clean_up_some();
  } while (cleans_up_);
  clean_up_unknown_domains();
}

void Lifecycle::clean_up_unknown_domains() {
  std::map<DomId, std::uint64_t> strangers;
  for (const auto& [owner, account] : server_.accounts().all()) {
    const bool guest = owner.domid < kDomIdFirstReserved && !domains_.permanent(owner.domid);
    if (!guest || domains_.find(owner.domid) != nullptr) continue;
    const std::uint64_t count = account->level(config::Quota::kNodes).now;
    if (count != 0) strangers[owner.domid] += count;
  }
  unknown_domains_due_ = false;
  for (const auto& [domid, count] : strangers) {
    if (!clean_nodes(domid, "unknown domain")) {
      unknown_domains_due_ = true;
      continue;
    }
    server_.observer().warn(fmt::format(
        "removed {} orphaned node{} of dom{}: the domain is not in the recovered state, and "
        "/local/domain/{}/vm does not match a running domain with this domid",
        count, count == 1 ? "" : "s", domid, domid));
  }
}

void Lifecycle::fire(std::string_view name, std::optional<DomId> domid) {
  const Seq seq = server_.journal().last_seq();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    server_.delivery().send_event(watcher, watch, path, seq);
  };
  server_.watches().fire_special(name, domid, server_.head().tree(), emit);
}

void Lifecycle::scan(std::span<const DomainInfo> now) {
  scan_due_ = false;
  scanned_ = false;
  // Walk both lists in parallel, as both are sorted by domid. Most domains are unchanged.
  std::vector<DomId> dead;
  std::vector<DomainInfo> changed;
  auto info = now.begin();
  for (const auto& [domid, domain] : domains_.state().domains) {
    if (domains_.permanent(domid)) continue;
    while (info != now.end() && info->domid < domid) ++info;
    if (info == now.end() || info->domid != domid || info->dying || dead_.contains(domid) ||
        !confirm_identity(*info)) {
      dead.push_back(domid);
    } else if (info->shutdown != domain.shutdown_seen && domain.introduced) {
      changed.push_back(*info);
    }
  }
  for (const DomId domid : dead) die(domid);
  scanned_ = true;
  if (!dead.empty()) clean_up_some();
  bool told = false;
  for (const DomainInfo& one : changed) {
    if (one.shutdown) {
      told = announce_shutdown(one) || told;
    } else if (!record_step(store::DomainShutdown{.domid = one.domid, .seen = false})) {
      scan_due_ = true;
    }
  }
  if (told) fire("@releaseDomain");  // D18: one event for all shutdowns in this scan
}

void Lifecycle::scan_now() {
  scan_due_ = with_xen();
  if (!scan_due_) return;
  scanned_ = false;
  const auto now = hypervisor_->domains();
  if (now) {
    scan(*now);
  } else {
    warn(Repeated::kNoList,
         fmt::format("cannot get the domain list from Xen: {}", std::strerror(now.error())));
  }
}

void Lifecycle::retry() {
  if (dead_.empty() && unattached_.empty() && !unknown_domains_due_ && !scan_due_) return;
  if (server_.journal().failing()) return;
  attach_waiting();
  if (!cleans_up_) clean_up_some();
  if (unknown_domains_due_) clean_up_unknown_domains();
  if (scan_due_) scan_now();
}

}  // namespace vxs::daemon
