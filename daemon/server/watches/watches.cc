#include "daemon/server/watches/watches.hh"

#include <algorithm>

#include "protocol/path.hh"
#include "store/tree/path_cache.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {
namespace {

/// Returns the bytes that a watch counts towards its domain's memory quota (G6).
std::int64_t charged_bytes(const store::Watch& watch) noexcept {
  return static_cast<std::int64_t>(watch.path().size() + watch.token().size());
}

const store::PermSet* perms_of(const store::Node* node) noexcept {
  return node != nullptr ? node->perms().get() : nullptr;
}

}  // namespace

struct Watches::CommitContext {
  store::NodeCache before;
  store::NodeCache after;
  /// The watches already notified of their node's removal. Only used if several paths are fired.
  std::optional<WatchTrie::VisitedSet> visited;

  [[nodiscard]] bool has_event(const transactions::FiredPath& fired) {
    return !protocol::is_special(fired.path) &&
           (!fired.may_be_transient || after.find(fired.path) != nullptr);
  }
  /// For a removed node, uses the permissions that it had before (D7). Within a transaction, the
  /// parent's permissions are not considered for a removal (D13).
  [[nodiscard]] WatchAcl acl_of(const transactions::FiredPath& fired) {
    const bool in_transaction = !fired.children_first;
    store::NodeCache& tree = fired.removed && !in_transaction ? before : after;
    WatchAcl acl{.current = perms_of(tree.find(fired.path)), .before = fired.old_perms.get()};
    if (!fired.removed || !in_transaction)
      acl.parent = perms_of(tree.find(protocol::parent_path(fired.path)));
    return acl;
  }
};

bool Watches::WatchAcl::allows_read(const transactions::Caller& caller) const noexcept {
  const auto can_read = [&caller](const store::PermSet* perms) {
    return perms != nullptr &&
           (transactions::rights_of(caller, *perms) & transactions::kRightRead) != 0;
  };
  return can_read(current) || can_read(before) || can_read(parent);
}

void Watches::add(const store::Watch& watch) {
  const auto watcher = connections_.find(watch.connection);
  if (watcher == connections_.end()) return;
  index_.add(watch.path(), watch.depth, &watch, watch.connection);
  if (auto& account = watcher->second->account) account->add_watches(1, charged_bytes(watch));
  observer_.object_event(true, "watch", &watch);
}

void Watches::remove(const store::Watch& watch) {
  if (!index_.remove(watch.path(), &watch, watch.connection)) return;
  auto& account = connections_.at(watch.connection)->account;
  if (account) account->add_watches(-1, -charged_bytes(watch));
  observer_.object_event(false, "watch", &watch);
}

void Watches::visit(std::string_view path, const Visit& visit) const {
  index_.match(path, [&](const store::Watch* watch) { visit(*watch, false); });
  if (protocol::is_special(path)) return;
  index_.match_subtree_exact(path, false, [&](const store::Watch* watch) { visit(*watch, true); });
}

std::string_view Watches::visible_path(const store::Watch& watch, std::string_view path) {
  if (!watch.relative()) return path;
  const std::size_t domain_path_end = watch.path().find('/', xen::kDomainPrefix.size());
  return path.substr(std::min(domain_path_end + 1, path.size()));
}

void Watches::fire(std::span<const transactions::FiredPath> fired, const store::Tree& before,
                   const store::Tree& after, const Emit& emit) {
  if (size() == 0) return;
  CommitContext commit{
      .before = store::NodeCache(before), .after = store::NodeCache(after), .visited = {}};
  if (fired.size() > 1) commit.visited.emplace();
  for (const auto& entry : fired) {
    if (!commit.has_event(entry)) continue;
    if (entry.removed && entry.children_first) fire_below(entry, commit, emit);
    fire_node(entry, commit, emit);
    if (entry.removed && !entry.children_first) fire_below(entry, commit, emit);
  }
}

std::vector<EventPlan::Coalesced> Watches::fire_within(
    EventBudget budget, std::span<const transactions::FiredPath> fired, const store::Tree& before,
    const store::Tree& after, const Emit& emit) {
  CommitContext commit{.before = store::NodeCache(before),
                       .after = store::NodeCache(after),
                       .visited = WatchTrie::VisitedSet()};
  std::vector<std::pair<const transactions::FiredPath*, std::optional<WatchAcl>>> entries;
  std::vector<std::string_view> paths;
  entries.reserve(fired.size());
  paths.reserve(fired.size());
  for (const auto& entry : fired) {
    if (!commit.has_event(entry)) continue;
    entries.emplace_back(&entry, std::nullopt);
    paths.push_back(entry.path);
  }
  const auto may_read = [&](const Connection& watcher, std::size_t position) {
    auto& [entry, acl] = entries[position];
    if (!acl) acl = commit.acl_of(*entry);
    ++permission_checks_;
    return acl->allows_read(watcher.caller());
  };
  EventPlan plan = plan_events(paths, index_, connections_, may_read, budget);

  // A watch below a removed node fires at most once, so it needs no budget.
  auto event = plan.events.begin();
  for (std::size_t position = 0; position < entries.size(); ++position) {
    const transactions::FiredPath& entry = *entries[position].first;
    if (entry.removed && entry.children_first) fire_below(entry, commit, emit);
    for (; event != plan.events.end() && event->position == position; ++event)
      emit(*event->watcher, *event->watch, visible_path(*event->watch, event->path));
    if (entry.removed && !entry.children_first) fire_below(entry, commit, emit);
  }
  return std::move(plan.coalesced);
}

template <class GetAcl>
bool Watches::collect(const store::Watch* watch, const GetAcl& get_acl) {
  if (watch->connection != last_checked_) {
    last_checked_ = watch->connection;
    Connection& watcher = *connections_.at(last_checked_);
    const bool allowed = watcher.caller().privileged || get_acl().allows_read(watcher.caller());
    allowed_watcher_ = allowed ? &watcher : nullptr;
    ++permission_checks_;
  }
  if (allowed_watcher_ != nullptr) matches_.push_back({allowed_watcher_, watch});
  return allowed_watcher_ != nullptr;
}

void Watches::emit_matches(std::string_view path, const Emit& emit) {
  last_checked_ = 0;
  // D10: order by connection creation, then by watch registration.
  if (matches_.size() > 1) {
    std::sort(matches_.begin(), matches_.end(), [](const Match& a, const Match& b) {
      return std::pair(a.watch->connection, a.watch->number) <
             std::pair(b.watch->connection, b.watch->number);
    });
  }
  for (const Match& match : matches_) {
    emit(*match.watcher, *match.watch, visible_path(*match.watch, path));
  }
  matches_.clear();
}

void Watches::fire_special(std::string_view name, std::optional<DomId> domid,
                           const store::Tree& tree, const Emit& emit) {
  if (size() == 0) return;
  std::string path(name);
  if (domid) path += '/' + std::to_string(*domid);
  // Only the special node's own permissions count. Read access to "/" must not reveal other
  // domains.
  const WatchAcl acl{.current = perms_of(tree.find(name))};
  index_.match(path,
               [&](const store::Watch* watch) { return collect(watch, [&] { return acl; }); });
  emit_matches(path, emit);
}

void Watches::fire_node(const transactions::FiredPath& fired, CommitContext& commit,
                        const Emit& emit) {
  std::optional<WatchAcl> cached_acl;
  const auto get_acl = [&] {
    if (!cached_acl) cached_acl = commit.acl_of(fired);
    return *cached_acl;
  };
  index_.match(fired.path, [&](const store::Watch* watch) { return collect(watch, get_acl); });
  emit_matches(fired.path, emit);
}

void Watches::fire_below(const transactions::FiredPath& fired, CommitContext& commit,
                         const Emit& emit) {
  // Watches on the same path are visited consecutively. Only nodes that existed fire events (D6).
  std::string_view path;
  WatchAcl acl;
  const auto visit = [&](const store::Watch* watch) {
    if (watch->path() != path) {
      emit_matches(path, emit);
      path = watch->path();
      acl = {.current = perms_of(commit.before.find(path))};
      if (fired.children_first && acl.current != nullptr) {
        acl.parent = perms_of(commit.before.find(protocol::parent_path(path)));
      }
    }
    return acl.current != nullptr && collect(watch, [&] { return acl; });
  };
  index_.match_subtree_exact(fired.path, fired.children_first, visit,
                             commit.visited ? &*commit.visited : nullptr);
  emit_matches(path, emit);
}

}  // namespace vxs::daemon
