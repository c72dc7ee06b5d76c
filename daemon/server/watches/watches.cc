#include "daemon/server/watches/watches.hh"

#include <algorithm>

#include "protocol/path.hh"
#include "store/tree/path_cache.hh"

namespace vxs::daemon {
namespace {

/// Looking up this many bytes of a path, component by component, costs about as much as one event.
constexpr std::size_t kPathBytesPerEvent = 32;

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
  constexpr std::string_view kDomains = "/local/domain/";
  const std::size_t domain_path_end = watch.path().find('/', kDomains.size());
  return path.substr(std::min(domain_path_end + 1, path.size()));
}

std::size_t Watches::fire(std::span<const transactions::FiredPath> fired, const store::Tree& before,
                          const store::Tree& after, const Emit& emit, std::size_t max_events) {
  if (size() == 0) return fired.size();
  CommitContext commit{
      .before = store::NodeCache(before), .after = store::NodeCache(after), .visited = {}};
  if (fired.size() > 1) commit.visited.emplace();
  work_done_ = 0;
  std::size_t processed = 0;
  for (; processed < fired.size() && work_done_ < max_events; ++processed) {
    const auto& entry = fired[processed];
    if (protocol::is_special(entry.path)) continue;
    work_done_ += 1 + entry.path.size() / kPathBytesPerEvent;
    if (entry.may_be_transient && commit.after.find(entry.path) == nullptr) continue;
    if (entry.removed && entry.children_first) fire_below(entry, commit, emit);
    fire_node(entry, commit, emit);
    if (entry.removed && !entry.children_first) fire_below(entry, commit, emit);
  }
  return processed;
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
  work_done_ += matches_.size();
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
    if (cached_acl) return *cached_acl;
    // For a removed node, use the permissions that it had before (D7). Within a transaction, the
    // parent's permissions are not considered for a removal (D13).
    const bool in_transaction = !fired.children_first;
    store::NodeCache& tree = fired.removed && !in_transaction ? commit.before : commit.after;
    cached_acl = {.current = perms_of(tree.find(fired.path)), .before = fired.old_perms.get()};
    if (!fired.removed || !in_transaction) {
      cached_acl->parent = perms_of(tree.find(protocol::parent_path(fired.path)));
    }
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
