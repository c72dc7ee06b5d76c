#include "tests/fuzz/core/model/watcher.hh"

#include <algorithm>
#include <set>
#include <utility>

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
  if (is_transaction) {
    for (Trigger& trigger : triggers) {
      const auto access = std::ranges::find(commit.accessed, trigger.path);
      if (!trigger.is_exact && access != commit.accessed.end())
        trigger.rank = access - commit.accessed.begin();
    }
  } else if (commit.writes.size() == 1) {
    for (Trigger& trigger : triggers) trigger.rank = trigger.is_exact ? 0 : 1;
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

void Watcher::add(const Watch& watch, std::int64_t room) {
  watches_.push_back(watch);
  ++commits_;
  expect(watches_.size() - 1, {.path = watch.path, .audience = {}}, room, false);
}

void Watcher::remove(const Watch& watch) { std::erase_if(watches_, same_watch_as(watch)); }

void Watcher::expect(std::size_t index, const Trigger& trigger, std::int64_t room,
                     bool needs_target) {
  const Watch& watch = watches_[index];
  const std::string path = trigger.path.substr(watch.prefix);
  const std::size_t size = path.size() + watch.token.size() + 2;
  const bool is_ordered = trigger.rank && !trigger.is_exact;
  Expected& event = expected_[{watch.token, path}];
  event.permitted.emplace_back(commits_, trigger.rank.value_or(0), is_ordered ? index : 0);
  event.min_length = std::min(event.min_length, watch.path.size() - watch.prefix);
  if (size > protocol::kMaxPayload) return;
  backlog_ += size + 64;
  // The events that guests cause may use only half of the room.
  if (backlog_ > 64 * 1024 || std::cmp_greater(2 * backlog_, room))
    allowance.coalesces_guests = true;
  if (std::cmp_greater(backlog_, room)) return;
  if (event.owed == 0) {
    event.due = {commits_, trigger.rank.value_or(SIZE_MAX), is_ordered ? index : SIZE_MAX};
    event.is_owed_exactly = false;  // An earlier one may have expired.
  }
  event.saved = std::min(event.saved, event.owed);
  if (event.owed == 0 || !trigger.may_merge) ++event.owed;
  event.fired_us = now_us_;
  if (!needs_target) event.needs_target = false;
  if (!trigger.is_by_guest) event.is_owed_exactly = true;
}

std::size_t Watcher::fire(const std::vector<Trigger>& triggers, const Caller& caller,
                          std::int64_t room) {
  Caller alone = caller;
  alone.target = kDomIdInvalid;
  const std::size_t before = backlog_;
  ++commits_;
  // The daemon may queue the triggers in another order, so all of them must fit.
  std::vector<std::tuple<std::size_t, const Trigger*, bool>> events;
  std::size_t bytes = 0;
  for (const Trigger& trigger : triggers) {
    const auto may_read = [&trigger](const Caller& reader) {
      return std::ranges::any_of(trigger.audience, [&reader](const Perms& perms) {
        return transactions::test::may_read(reader, perms);
      });
    };
    if (!may_read(caller)) continue;
    for (std::size_t index = 0; index < watches_.size(); ++index) {
      if (!watch_matches(watches_[index], trigger)) continue;
      events.emplace_back(index, &trigger, !may_read(alone));
      bytes += trigger.path.size() + watches_[index].token.size() + 66;
    }
  }
  if (std::cmp_greater(before + bytes, room)) room = std::min<std::int64_t>(room, 1);
  for (const auto& [index, trigger, needs_target] : events)
    expect(index, *trigger, room, needs_target);
  return bytes;
}

void Watcher::pass_time(std::int64_t us, bool may_expire) {
  now_us_ += us;
  if (!may_expire) return;
  for (auto& [key, event] : expected_) {
    // Of several that are owed, the latest may remain.
    event.owed = now_us_ - event.fired_us >= kEventTimeoutUs ? 0 : std::min(event.owed, 1U);
    event.due = {SIZE_MAX, 0, 0};
  }
}

void Watcher::on_events_saved() {
  if (std::exchange(saved_commits_, commits_) == commits_) return;
  for (auto& [key, event] : expected_) event.saved = event.owed;
}

void Watcher::on_restart(std::int64_t room) {
  allowance.repeats = true;
  if (saved_commits_ == commits_ || std::cmp_less_equal(backlog_, room)) return;
  for (auto& [key, event] : expected_) event.owed = std::min(event.owed, event.saved);
}

void Watcher::check_event(const std::string& path, const std::string& token) {
  const bool may_coalesce = allowance.coalesces_guests || allowance.coalesces_all;
  bool is_permitted = false;
  for (auto entry = expected_.lower_bound({token, path}); entry != expected_.end(); ++entry) {
    const auto& [expected_token, expected_path] = entry->first;
    if (expected_token != token || !expected_path.starts_with(path)) break;
    Expected& event = entry->second;
    if (expected_path == path) {
      is_permitted = !event.permitted.empty() || allowance.repeats;
      if (event.permitted.empty() && event.owed == 0) continue;
      if (!may_coalesce && !allowance.repeats && path[0] != '@') {
        require(event.owed == 0 || reached_ <= event.due, kDelivery,
                "the event for {} with the token {} is overtaken", path, token);
        reached_ = std::max(reached_, event.permitted.front());
      }
      if (!event.permitted.empty()) event.permitted.pop_front();
      if (event.owed != 0) --event.owed;
      if (event.saved != 0) --event.saved;
      event.is_owed_exactly = false;
    } else if (may_coalesce && is_in_subtree(expected_path, path) &&
               path.size() >= event.min_length) {
      is_permitted = true;
      if (!event.is_owed_exactly || allowance.coalesces_all) event.owed = 0;
    }
  }
  require(is_permitted, kNotification, "unexpected event for {} with the token {}", path, token);
}

void Watcher::check_nothing_is_missing() {
  for (const auto& [key, event] : expected_) {
    if (event.needs_target && allowance.has_lost_target && allowance.repeats) continue;
    require(event.owed == 0, kDelivery, "no event for {} with the token {}", key.second, key.first);
  }
  expected_.clear();
  backlog_ = 0;
  allowance = {};
}

}  // namespace vxs::fuzz
