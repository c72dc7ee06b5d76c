#include "tools/vxs/commits/watch_matcher.hh"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "protocol/path.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/tree/perm_set.hh"
#include "transactions/rights.hh"

namespace vxs::tools {
namespace {

/// Returns the special path that a domain event fires, or "" if it fires none.
std::string_view fired_special_path(const reader::HistoryCommit& commit) {
  const store::Op event = commit.event();
  if (event == store::Op::kIntroduced && commit.message.domid() != 0) return "@introduceDomain";
  return event == store::Op::kReleased || event == store::Op::kShutdown ? "@releaseDomain" : "";
}

/// The counterpart of transactions/fired.hh and daemon/server/watches/watches.hh for Git trees.
class WatchMatcher {
 public:
  WatchMatcher(const reader::HistoryCommit& commit, reader::TreeView before, reader::TreeView after)
      : commit_(commit), before_(before), after_(after) {}

  Result<WatchMatches> run(std::span<const store::WatchEvent> events) {
    VXS_TRY(find_fired_paths());
    for (const store::WatchEvent& event : events) {
      if (event.kind == store::WatchEvent::Kind::kTarget)
        targets_[event.client.domid] = event.guest;
    }
    for (const store::WatchEvent& event : events) {
      if (event.is_watch()) VXS_TRY(match(event));
    }
    if (shares_trees() && has_read_trees_) {
      result_.notes.emplace_back(
          "this change shares a commit with others, so its nodes and permissions are approximate");
    }
    return std::move(result_);
  }

 private:
  struct Fired {
    std::string path;
    bool is_removed = false;
  };

  [[nodiscard]] bool shares_trees() const {
    return commit_.enclosing_range || commit_.record_range();
  }
  [[nodiscard]] bool in_transaction() const { return commit_.message.transaction.has_value(); }

  void fire(std::string_view path, bool is_removed) {
    const auto [position, is_new] = positions_.emplace(path, fired_.size());
    if (is_new) fired_.push_back({std::string(path)});
    fired_[position->second].is_removed |= is_removed;
  }

  Result<void> find_fired_paths() {
    if (const std::string special(fired_special_path(commit_)); !special.empty()) {
      fire(special, false);
      fire(special + '/' + std::to_string(commit_.message.domid().value_or(0)), false);
    }
    bool is_complete = true;
    bool has_removal = false;
    for (const store::RequestTrailer& request : commit_.message.requests) {
      is_complete &= request.is_listed();
      has_removal |= request.op() == store::Op::kRm;
      if (request.path.starts_with('/') && !request.implicit)
        fire(request.path, request.op() == store::Op::kRm);
    }
    may_have_transient_nodes_ = in_transaction() && (has_removal || !is_complete);
    if (is_complete) return {};
    if (commit_.enclosing_range) {
      result_.notes.emplace_back("the list of requests is truncated");
      return {};
    }
    result_.notes.emplace_back("of the unlisted requests, only those that changed a node count");
    return fire_differences();
  }

  Result<void> fire_differences() {
    // A new, empty node with children was probably created implicitly, which fires nothing.
    std::set<std::string> empty_nodes;
    VXS_TRY(reader::diff_trees(before_, after_, "/", [&](const reader::NodeChange& change) {
      if (change.parent_removed || protocol::is_special(change.path)) return true;
      if (change.created) empty_nodes.erase(std::string(protocol::parent_path(change.path)));
      if (change.created && !change.removed && change.new_value.value_or("").empty()) {
        empty_nodes.insert(change.path);
      } else {
        fire(change.path, change.removed);
      }
      return true;
    }));
    for (const std::string& path : empty_nodes) fire(path, false);
    return {};
  }

  Result<void> match(const store::WatchEvent& watch) {
    std::set<std::string_view> paths;
    std::string_view first;
    WatchMatch denied{watch};
    for (const Fired& fired : fired_) {
      const bool is_covered = watch_covers(watch, fired.path);
      if (!is_covered && !(fired.is_removed && watch_is_within(watch, fired.path))) continue;
      const bool is_visible =
          VXS_TRY(is_covered ? sees_change(watch.client, fired) : sees_removal_above(watch));
      const std::string_view path = is_covered ? fired.path : watch.path;
      if (!is_visible) {
        const bool is_denied = VXS_TRY(is_unreadable(watch.client, path));
        if (is_denied && denied.path_count++ == 0) denied.first_path = path;
        continue;
      }
      if (paths.empty()) first = path;
      paths.insert(path);
    }
    if (!paths.empty()) result_.matches.push_back({watch, std::string(first), paths.size()});
    if (paths.empty() && denied.path_count != 0) result_.denied.push_back(std::move(denied));
    return {};
  }

  /// Returns true if an invisible change is due to permissions, rather than to a missing node.
  Result<bool> is_unreadable(const store::WatchClient& client, std::string_view path) const {
    if (client.is_privileged) return false;
    if (protocol::is_special(path)) return true;
    const auto old_node = VXS_TRY(before_.find(path));
    const auto new_node = VXS_TRY(after_.find(path));
    return old_node || new_node;
  }

  /// D7, D8, D13 and D19.
  Result<bool> sees_change(const store::WatchClient& client, const Fired& fired) {
    const std::string_view path = fired.path;
    if (protocol::is_special(path)) return can_read(client, after_, path.substr(0, path.find('/')));
    if (client.is_privileged && !may_have_transient_nodes_) return true;
    if (may_have_transient_nodes_ && !shares_trees()) {
      const auto old_node = VXS_TRY(before_.find(path));
      const auto new_node = VXS_TRY(after_.find(path));
      if (!old_node && !new_node) return false;
    }
    for (const reader::TreeView* tree : {&before_, &after_}) {
      if (auto result = can_read(client, *tree, path); !result || *result) return result;
    }
    if (path == "/" || (fired.is_removed && in_transaction())) return client.is_privileged;
    const bool reads_parent =
        VXS_TRY(can_read(client, fired.is_removed ? before_ : after_, protocol::parent_path(path)));
    return reads_parent || client.is_privileged;
  }

  /// D5 and D6.
  Result<bool> sees_removal_above(const store::WatchEvent& watch) {
    auto result = can_read(watch.client, before_, watch.path);
    if (!result || *result || in_transaction()) return result;
    const auto node = VXS_TRY(before_.find(watch.path));
    if (!node) return false;
    return can_read(watch.client, before_, protocol::parent_path(watch.path));
  }

  /// Returns false if the node does not exist.
  Result<bool> can_read(const store::WatchClient& client, const reader::TreeView& tree,
                        std::string_view path) {
    has_read_trees_ = true;
    const auto [cached, is_new] = permissions_.try_emplace({&tree, std::string(path)});
    if (is_new) {
      const auto node = VXS_TRY(tree.find(path));
      const auto meta = VXS_TRY(node ? tree.meta(*node) : reader::NodeMeta{});
      if (!meta.perms.empty()) cached->second = table_.intern(meta.perms);
    }
    const store::PermSet* perms = cached->second.get();
    if (perms == nullptr) return false;
    transactions::Caller caller{client.domid, client.incarnation, client.is_privileged};
    if (const auto target = targets_.find(client.domid); target != targets_.end()) {
      for (const protocol::PermEntry& entry : perms->entries()) {
        if (entry.domid != target->second || entry.incarnation == kIncarnationStale) continue;
        caller.target = entry.domid;
        caller.target_incarnation = entry.incarnation;
      }
    }
    return (transactions::rights_of(caller, *perms) & transactions::kRightRead) != 0;
  }

  const reader::HistoryCommit& commit_;
  const reader::TreeView before_, after_;
  std::vector<Fired> fired_;
  std::map<std::string, std::size_t> positions_;  // In fired_.
  bool may_have_transient_nodes_ = false;         // Nodes that were created and removed again.
  bool has_read_trees_ = false;
  std::map<DomId, DomId> targets_;
  store::PermTable table_;
  std::map<std::pair<const reader::TreeView*, std::string>, store::PermRef> permissions_;
  WatchMatches result_;
};

}  // namespace

bool watch_covers(const store::WatchEvent& watch, std::string_view path) {
  if (!protocol::is_within(path, watch.path)) return false;
  const auto level = [](std::string_view of) {
    return of == "/" ? 0 : std::ranges::count(of, '/');
  };
  const auto distance = level(path) - level(watch.path);
  const bool is_within_depth = watch.depth && std::cmp_less_equal(distance, *watch.depth);
  if (!protocol::is_special(path)) return !watch.depth || is_within_depth;
  return distance == 0 ? level(path) > 0 || !watch.depth : is_within_depth;
}

bool watch_is_within(const store::WatchEvent& watch, std::string_view path) {
  return protocol::is_within(watch.path, path);
}

bool can_fire_watches(const reader::HistoryCommit& commit) {
  return !commit.is_failed_transaction() && !commit.parents.empty() &&
         (!commit.message.requests.empty() || !fired_special_path(commit).empty());
}

Result<WatchMatches> match_watches(const reader::Repository& repository,
                                   const reader::HistoryCommit& commit,
                                   std::span<const store::WatchEvent> events) {
  const auto parent = VXS_TRY(reader::read_commit_head(repository, commit.parents.front()));
  return WatchMatcher(commit, {repository, parent.tree}, {repository, commit.tree}).run(events);
}

}  // namespace vxs::tools
