#include "daemon/server/watches/event_plan.hh"

#include <algorithm>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "protocol/path.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {
namespace {

constexpr std::size_t kFixedEventCost = 64;

std::size_t level_of(std::string_view path) {
  return path == "/" ? 0 : static_cast<std::size_t>(std::ranges::count(path, '/'));
}

struct ChangedPath {
  std::string_view path;
  std::size_t position = 0;
  std::size_t level = 0;  ///< only set if a watch has a depth
};

/// Returns the part of `sorted` that is in the subtree of `root`.
std::span<const ChangedPath> subtree_of(std::span<const ChangedPath> sorted,
                                        std::string_view root) {
  const auto begin =
      std::ranges::lower_bound(sorted, root, protocol::precedes_in_tree, &ChangedPath::path);
  return {begin, std::partition_point(begin, sorted.end(), [root](const ChangedPath& changed) {
            return protocol::is_within(changed.path, root);
          })};
}

/// The events that one connection would receive without a budget.
class WatcherEvents {
 public:
  explicit WatcherEvents(Connection& watcher) : watcher_(&watcher) {}

  /// Watches must be added in the tree order of their paths.
  void add(const store::Watch& watch) { watches_.push_back({.watch = &watch}); }

  /// Counts the events. Call it once, after the last add().
  void count(std::span<const ChangedPath> sorted, const MayRead& may_read) {
    const WatchSummary* previous = nullptr;
    std::string_view checked_root;
    for (WatchSummary& summary : watches_) {
      const store::Watch& watch = *summary.watch;
      if (checked_root.empty() || !protocol::is_within(watch.path(), checked_root)) {
        checked_root = watch.path();
        for (const ChangedPath& changed : subtree_of(sorted, checked_root)) {
          if (watcher_->caller().privileged || may_read(*watcher_, changed.position))
            readable_.push_back(changed);
        }
      }
      const bool is_same = previous != nullptr && previous->watch->depth == watch.depth &&
                           previous->watch->path() == watch.path();
      summary = is_same ? *previous : summarise(watch);
      summary.watch = &watch;
      previous = &summary;
      if (summary.count < 2) continue;
      cost_ += summary.path_bytes + summary.count * (watch.token().size() + kFixedEventCost);
    }
  }

  [[nodiscard]] const Connection& watcher() const noexcept { return *watcher_; }
  /// The part of the budget that add_exact() needs.
  [[nodiscard]] std::size_t cost() const noexcept { return cost_; }

  void add_exact(EventPlan& plan) const {
    for (const WatchSummary& summary : watches_) {
      for_each_match(*summary.watch, [&](const ChangedPath& changed) {
        plan.events.push_back({changed.position, watcher_, summary.watch, changed.path});
      });
    }
  }

  void add_coalesced(EventPlan& plan) const {
    Outbox::CoalesceResult result;
    for (const WatchSummary& summary : watches_) {
      if (summary.count == 0) continue;
      plan.events.push_back({summary.position, watcher_, summary.watch, summary.ancestor});
      if (summary.count > 1) result.events += summary.count;
      result.max_per_watch = std::max(result.max_per_watch, summary.count);
    }
    plan.coalesced.push_back({watcher_, result});
  }

 private:
  struct WatchSummary {
    const store::Watch* watch = nullptr;
    std::size_t count = 0;
    std::size_t path_bytes = 0;
    std::size_t position = ~std::size_t{0};
    std::string_view ancestor{};
  };

  template <typename Visit>
  void for_each_match(const store::Watch& watch, const Visit& visit) const {
    const std::size_t max_level =
        watch.depth ? level_of(watch.path()) + *watch.depth : ~std::size_t{0};
    for (const ChangedPath& changed : subtree_of(readable_, watch.path())) {
      if (changed.level <= max_level) visit(changed);
    }
  }

  [[nodiscard]] WatchSummary summarise(const store::Watch& watch) const {
    WatchSummary summary;
    std::string_view last;
    for_each_match(watch, [&](const ChangedPath& changed) {
      if (summary.count++ == 0) summary.ancestor = changed.path;
      last = changed.path;
      summary.path_bytes += changed.path.size();
      summary.position = std::min(summary.position, changed.position);
    });
    summary.ancestor = protocol::common_ancestor(summary.ancestor, last);
    return summary;
  }

  Connection* watcher_;
  std::vector<WatchSummary> watches_;
  std::vector<ChangedPath> readable_;  ///< in tree order
  std::size_t cost_ = 0;
};

}  // namespace

EventPlan plan_events(std::span<const std::string_view> paths, const WatchIndex& index,
                      const Connections& connections, const MayRead& may_read, EventBudget budget) {
  std::vector<ChangedPath> sorted;
  sorted.reserve(paths.size());
  for (const std::string_view path : paths)
    sorted.push_back({.path = path, .position = sorted.size()});
  std::ranges::sort(sorted, protocol::precedes_in_tree, &ChangedPath::path);
  std::vector<std::string_view> sorted_paths(sorted.size());
  std::ranges::transform(sorted, sorted_paths.begin(), &ChangedPath::path);

  // Skip the watches of clients that can read none of the paths, such as other guests' on "/".
  const auto is_concerned = [&](const Connection& watcher) {
    if (!watcher.is_open() || !watcher.receives_events) return false;
    return watcher.caller().privileged ||
           std::ranges::any_of(sorted, [&](const ChangedPath& changed) {
             return may_read(watcher, changed.position);
           });
  };
  std::map<ConnectionId, std::optional<WatcherEvents>> watchers;
  bool has_depths = false;
  index.match_above(sorted_paths, [&](const store::Watch* watch) {
    const auto [entry, is_new] = watchers.try_emplace(watch->connection);
    std::optional<WatcherEvents>& events = entry->second;
    if (is_new) {
      Connection& watcher = *connections.at(watch->connection);
      if (is_concerned(watcher)) events.emplace(watcher);
    }
    if (!events) return false;
    events->add(*watch);
    has_depths = has_depths || watch->depth;
    return true;
  });
  if (has_depths) {
    for (ChangedPath& changed : sorted) changed.level = level_of(changed.path);
  }

  std::vector<const WatcherEvents*> by_priority;
  for (auto& [id, events] : watchers) {
    if (!events) continue;
    events->count(sorted, may_read);
    by_priority.push_back(&*events);
  }
  std::ranges::sort(by_priority, {}, [&budget](const WatcherEvents* events) {
    const Connection& watcher = events->watcher();
    return std::tuple(watcher.account && watcher.id() != budget.author, events->cost(),
                      watcher.id());
  });
  EventPlan plan;
  for (const WatcherEvents* events : by_priority) {
    if (events->cost() > budget.bytes) {
      events->add_coalesced(plan);
    } else {
      budget.bytes -= events->cost();
      events->add_exact(plan);
    }
  }
  std::ranges::sort(plan.events, {}, [](const EventPlan::Event& event) {
    return std::tuple(event.position, event.watch->connection, event.watch->number);
  });
  return plan;
}

}  // namespace vxs::daemon
