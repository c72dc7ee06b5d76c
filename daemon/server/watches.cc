#include "daemon/server/watches.hh"

#include <algorithm>

#include "protocol/path.hh"
#include "store/path_cache.hh"

namespace vxs::daemon {
namespace {

/// Looking up this many bytes of a path, component by component, costs about as much as one event.
constexpr std::size_t kBytesOfAnEvent = 32;

/// Returns the bytes that a watch counts towards its domain's memory quota (G6).
std::int64_t memory_of(const store::Watch& watch) noexcept {
  return static_cast<std::int64_t>(watch.path.size() + watch.token.size());
}

const store::PermSet* perms_of(const store::Node* node) noexcept {
  return node != nullptr ? node->perms().get() : nullptr;
}

}  // namespace

struct Watches::Commit {
  store::NodeCache before;
  store::NodeCache after;
  /// The watches already notified of their node's removal. Only used if several paths are fired.
  std::optional<WatchTrie::Told> told;
};

bool Watches::Audience::includes(const transactions::Caller& caller) const noexcept {
  const auto reads = [&caller](const store::PermSet* perms) {
    return perms != nullptr &&
           (transactions::rights_of(caller, *perms) & transactions::kRightRead) != 0;
  };
  return reads(now) || reads(before) || reads(parent);
}

void Watches::add(const store::Watch& watch) {
  const auto watcher = connections_.find(watch.connection);
  if (watcher == connections_.end()) return;
  index_.add(watch.path, watch.depth, &watch, watch.connection);
  if (auto& account = watcher->second->account) account->add_watches(1, memory_of(watch));
  observer_.object(true, "watch", &watch);
}

void Watches::remove(const store::Watch& watch) {
  if (!index_.remove(watch.path, &watch, watch.connection)) return;
  auto& account = connections_.at(watch.connection)->account;
  if (account) account->add_watches(-1, -memory_of(watch));
  observer_.object(false, "watch", &watch);
}

void Watches::visit(std::string_view path, const Visit& visit) const {
  index_.match(path, [&](const store::Watch* watch) { visit(*watch, false); });
  if (protocol::is_special(path)) return;
  index_.match_subtree_exact(path, false, [&](const store::Watch* watch) { visit(*watch, true); });
}

std::string_view Watches::visible_path(const store::Watch& watch, std::string_view path) {
  if (!watch.relative) return path;
  constexpr std::string_view kDomains = "/local/domain/";
  const std::size_t home = watch.path.find('/', kDomains.size());
  return path.substr(std::min(home + 1, path.size()));
}

std::size_t Watches::fire(std::span<const transactions::Fired> fired, const store::Tree& before,
                          const store::Tree& after, const Emit& emit, std::size_t most) {
  if (size() == 0) return fired.size();
  Commit commit{.before = store::NodeCache(before), .after = store::NodeCache(after), .told = {}};
  if (fired.size() > 1) commit.told.emplace();
  told_ = 0;
  std::size_t reported = 0;
  for (; reported < fired.size() && told_ < most; ++reported) {
    const auto& one = fired[reported];
    if (protocol::is_special(one.path)) continue;
    told_ += 1 + one.path.size() / kBytesOfAnEvent;
    if (one.removed && one.children_first) fire_below(one, commit, emit);
    fire_node(one, commit, emit);
    if (one.removed && !one.children_first) fire_below(one, commit, emit);
  }
  return reported;
}

template <class FindAudience>
bool Watches::collect(const store::Watch* watch, const FindAudience& audience) {
  if (watch->connection != asked_) {
    asked_ = watch->connection;
    Connection& watcher = *connections_.at(asked_);
    const bool may_hear = watcher.caller().privileged || audience().includes(watcher.caller());
    hearer_ = may_hear ? &watcher : nullptr;
    ++questions_;
  }
  if (hearer_ != nullptr) matches_.push_back({hearer_, watch});
  return hearer_ != nullptr;
}

void Watches::tell(std::string_view path, const Emit& emit) {
  asked_ = 0;
  told_ += matches_.size();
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
  const Audience audience{.now = perms_of(tree.find(name))};
  index_.match(path,
               [&](const store::Watch* watch) { return collect(watch, [&] { return audience; }); });
  tell(path, emit);
}

void Watches::fire_node(const transactions::Fired& fired, Commit& commit, const Emit& emit) {
  std::optional<Audience> found;
  const auto audience = [&] {
    if (found) return *found;
    // For a removed node, use the permissions that it had before (D7). Within a transaction, the
    // parent's permissions are not considered for a removal (D13).
    const bool in_transaction = !fired.children_first;
    store::NodeCache& tree = fired.removed && !in_transaction ? commit.before : commit.after;
    found = {.now = perms_of(tree.find(fired.path)), .before = fired.old_perms.get()};
    if (!fired.removed || !in_transaction) {
      found->parent = perms_of(tree.find(protocol::parent_path(fired.path)));
    }
    return *found;
  };
  index_.match(fired.path, [&](const store::Watch* watch) { return collect(watch, audience); });
  tell(fired.path, emit);
}

void Watches::fire_below(const transactions::Fired& fired, Commit& commit, const Emit& emit) {
  // Watches on the same path are visited consecutively. Only nodes that existed fire events (D6).
  std::string_view path;
  Audience audience;
  const auto visit = [&](const store::Watch* watch) {
    if (watch->path != path) {
      tell(path, emit);
      path = watch->path;
      audience = {.now = perms_of(commit.before.find(path))};
      if (fired.children_first && audience.now != nullptr) {
        audience.parent = perms_of(commit.before.find(protocol::parent_path(path)));
      }
    }
    return audience.now != nullptr && collect(watch, [&] { return audience; });
  };
  index_.match_subtree_exact(fired.path, fired.children_first, visit,
                             commit.told ? &*commit.told : nullptr);
  tell(path, emit);
}

}  // namespace vxs::daemon
