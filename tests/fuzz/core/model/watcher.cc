#include "tests/fuzz/core/model/watcher.hh"

#include <algorithm>
#include <set>

namespace vxs::fuzz {
namespace {

using transactions::test::parent_of;

bool watch_matches(const Watch& watch, const Trigger& trigger) {
  if (!is_in_subtree(trigger.path, watch.path)) return false;
  const std::int64_t levels = depth_of(trigger.path) - depth_of(watch.path);
  if (trigger.is_exact) return levels == 0;
  // A watch on "@name" receives "@name" without a depth, and "@name/<domid>" with one.
  if (watch.path[0] == '@' && depth_of(watch.path) == 0)
    return levels == 0 ? !watch.depth : watch.depth >= 1;
  return !watch.depth || levels <= *watch.depth;
}

auto same_watch_as(const Watch& a) {
  return [&a](const Watch& b) { return a.path == b.path && a.token == b.token; };
}

}  // namespace

std::vector<Trigger> apply_commit(Tree& tree, const Commit& commit, bool is_transaction) {
  const auto add_readers = [&tree](Trigger& trigger, const std::string& path) {
    if (tree.nodes().contains(path)) trigger.audience.push_back(tree.nodes().at(path).perms);
  };
  std::map<std::string, Trigger> named;
  std::set<std::string> removed;
  for (const Operation& write : commit.writes) {
    if (write.path[0] == '@') continue;
    add_readers(named[write.path] = {.path = write.path, .audience = {}}, write.path);
    if (write.kind == OperationKind::kRm && tree.nodes().contains(write.path))
      removed.insert(write.path);
  }
  // The readers of the parent are notified too, except of a removal in a transaction.
  std::vector<Trigger> triggers;
  for (const std::string& root : removed) {
    const auto end = tree.nodes().lower_bound(root + '0');
    for (auto node = tree.nodes().lower_bound(root + '/'); node != end; ++node) {
      triggers.push_back({.path = node->first, .audience = {node->second.perms}, .is_exact = true});
      if (!is_transaction) add_readers(triggers.back(), parent_of(node->first));
    }
  }
  for (const Operation& write : commit.writes) tree.apply(commit.author, write);
  for (auto& [path, trigger] : named) {
    add_readers(trigger, path);
    if (trigger.audience.empty()) continue;  // created and removed again
    if (!is_transaction || !removed.contains(path)) add_readers(trigger, parent_of(path));
    triggers.push_back(std::move(trigger));
  }
  return triggers;
}

std::int64_t Watcher::bytes() const {
  std::int64_t total = 0;
  for (const Watch& watch : watches_) total += std::ssize(watch.path) + std::ssize(watch.token);
  return total;
}

bool Watcher::has(const Watch& watch) const {
  return std::ranges::any_of(watches_, same_watch_as(watch));
}

void Watcher::add(const Watch& watch) {
  watches_.push_back(watch);
  expect(watch, {.path = watch.path, .audience = {}}, true, false);
}

void Watcher::remove(const Watch& watch) { std::erase_if(watches_, same_watch_as(watch)); }

void Watcher::expect(const Watch& watch, const Trigger& trigger, bool is_required,
                     bool needs_target) {
  const std::string path = trigger.path.substr(watch.prefix);
  const std::size_t size = path.size() + watch.token.size() + 2;
  Expected& event = expected_[{watch.token, path}];
  ++event.count;
  event.min_length = std::min(event.min_length, watch.path.size() - watch.prefix);
  backlog_ += size + 100;
  if (!is_required || size > protocol::kMaxPayload) return;
  event.is_owed = true;
  if (!needs_target) event.needs_target = false;
  if (!trigger.is_by_guest) event.is_owed_exactly = true;
}

std::size_t Watcher::fire(const Trigger& trigger, const Caller& caller, bool is_required) {
  const auto may_read = [&trigger](const Caller& reader) {
    return std::ranges::any_of(trigger.audience, [&reader](const Perms& perms) {
      return transactions::test::may_read(reader, perms);
    });
  };
  if (!may_read(caller)) return 0;
  Caller alone = caller;
  alone.target = kDomIdInvalid;
  const std::size_t before = backlog_;
  for (const Watch& watch : watches_) {
    if (watch_matches(watch, trigger)) expect(watch, trigger, is_required, !may_read(alone));
  }
  return backlog_ - before;
}

void Watcher::check_event(const std::string& path, const std::string& token) {
  bool is_permitted = false;
  for (auto entry = expected_.lower_bound({token, path}); entry != expected_.end(); ++entry) {
    const auto& [expected_token, expected_path] = entry->first;
    if (expected_token != token || !expected_path.starts_with(path)) break;
    Expected& event = entry->second;
    if (expected_path == path) {
      is_permitted = event.count-- > 0 || allowance.repeats;
      event.is_owed = event.is_owed_exactly = false;
    } else if ((allowance.coalesces_guests || allowance.loses) &&
               is_in_subtree(expected_path, path) && path.size() >= event.min_length) {
      is_permitted = true;
      event.is_owed = event.is_owed_exactly;
    }
  }
  require(is_permitted, kNotification, "unexpected event for {} with the token {}", path, token);
}

void Watcher::check_nothing_is_missing() {
  for (const auto& [key, event] : expected_) {
    if (event.needs_target && allowance.has_lost_target && allowance.repeats) continue;
    require(!event.is_owed || allowance.loses, kDelivery, "no event for {} with the token {}",
            key.second, key.first);
  }
  expected_.clear();
  backlog_ = 0;
  allowance = {};
}

}  // namespace vxs::fuzz
