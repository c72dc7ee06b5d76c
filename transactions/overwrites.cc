#include "transactions/overwrites.hh"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "protocol/path.hh"
#include "transactions/path_hash.hh"

namespace vxs::transactions {
namespace {

/// The work for one commit. A unit is one entry of RecentChanges, or one byte of a path to look up.
constexpr std::size_t kSearchBudget = 192 * 1024;
constexpr std::size_t kNodeVisitCost = 16;

enum class Property : std::uint8_t { kValue, kPermissions, kExistence };

/// The cost of comparing `path` with `count` other paths.
std::size_t comparison_cost(std::string_view path, std::size_t count) noexcept {
  return count * (2 + path.size() / 64);
}

bool reveals(const Operation& operation, std::string_view path, Property property) noexcept {
  using enum OperationKind;
  if (property != Property::kExistence)
    return operation.kind == (property == Property::kValue ? kRead : kGetPerms) &&
           operation.path == path;
  const bool is_listing = operation.kind == kDirectory || operation.kind == kDirectoryPart;
  return (operation.kind < kWrite && operation.path == path) ||
         (is_listing && operation.path == protocol::parent_path(path));
}

/// Returns true if later requests see the transaction's own version of the property.
bool conceals(const Operation& operation, std::string_view path, Property property) noexcept {
  using enum OperationKind;
  if (operation.kind == kRm)
    return operation.path != "/" && protocol::is_within(path, operation.path);
  if (property == Property::kExistence)
    return (operation.kind == kWrite || operation.kind == kMkdir) &&
           protocol::is_within(operation.path, path);
  return operation.kind == (property == Property::kValue ? kWrite : kSetPerms) &&
         operation.path == path;
}

}  // namespace

/// Uses generations to skip the nodes that have not changed since the start. It therefore needs no
/// snapshot from that time, which a rebase or a restart would have discarded.
class Overwrites::Search {
 public:
  Search(const Head& head, const Branch& branch, ConnectionId connection,
         std::span<const store::Change> changes, Overwrites& result)
      : head_(head.tree()),
        branch_(branch),
        connection_(connection),
        changes_(changes),
        concurrent_(head.changes_since(branch.start().seq)),
        result_(result) {}

  void run() {
    if (concurrent_.size() == 0 && concurrent_.is_complete()) return;
    for (auto rest = changes_; !rest.empty();) {
      const auto run = store::pop_run(rest);
      const std::string_view path = run.back().path;
      if (!spend(path.size())) return;
      if (run.back().kind == store::ChangeKind::kRemove) {
        head_.walk_from(path, [this](std::string_view descendant, const store::Node& node) {
          check_existing(descendant, node);
          return spend(kNodeVisitCost);
        });
        continue;
      }
      const store::Tree::Lookup found = head_.lookup(path);
      if (run.back().kind != store::ChangeKind::kCreate) {
        if (found.node != nullptr) check_existing(path, *found.node);
      } else if (found.node == nullptr && may_have_changed(*found.ancestor)) {
        const std::string_view topmost = path.substr(0, path.find('/', found.ancestor_length + 1));
        if (topmost.size() >= run.front().path.size()) check_created(topmost);
      }
    }
  }

 private:
  using Effect = RecentChanges::Effect;
  using Entry = RecentChanges::Entry;

  struct NodeState {
    bool exists = false;
    std::string_view value{};
    const store::PermSet* perms = nullptr;
  };

  bool spend(std::size_t cost) noexcept {
    budget_ -= std::min(budget_, cost);
    if (budget_ == 0) result_.is_incomplete_ = true;
    return budget_ != 0;
  }

  [[nodiscard]] bool may_have_changed(const store::Node& node) const noexcept {
    return node.generation() > branch_.start().seq;
  }

  /// Returns the state of a node after the commit, given its state in the head.
  [[nodiscard]] NodeState state_after(std::string_view path, NodeState state) const noexcept {
    for (const store::Change& change : changes_) {
      if (change.kind == store::ChangeKind::kRemove) {
        if (protocol::is_within(path, change.path)) state = {};
      } else if (change.path == path) {
        state.exists = true;
        if (change.kind != store::ChangeKind::kSetPerms) state.value = change.value;
        if (change.kind != store::ChangeKind::kWrite) state.perms = change.perms.get();
      }
    }
    return state;
  }

  /// Returns true if a query found another connection's change.
  bool is_foreign(const Entry* entry) noexcept {
    if (entry == nullptr && !concurrent_.is_complete()) result_.is_incomplete_ = true;
    return entry != nullptr && entry->source.connection != connection_;
  }

  void check_existing(std::string_view path, const store::Node& node) {
    if (!may_have_changed(node) || !spend(comparison_cost(path, changes_.size()))) return;
    const NodeState after = state_after(path, {true, node.value(), node.perms().get()});
    const std::size_t query_cost = path.size() + concurrent_.size();
    if ((!after.exists || after.value != node.value()) && spend(query_cost)) {
      if (const Entry* entry = concurrent_.last_change(path, Effect::kValue); is_foreign(entry)) {
        // The creator of an empty node, such as a missing ancestor, has not chosen a value.
        if (entry->effect == Effect::kValue || !node.value().empty()) {
          report(*entry, path, Property::kValue);
        } else if (!after.exists) {
          report(*entry, path, Property::kExistence);
        }
      }
    }
    if (after.perms != node.perms().get() && spend(query_cost)) {
      const Entry* entry = concurrent_.last_change(path, Effect::kPermissions);
      if (is_foreign(entry) && entry->effect == Effect::kPermissions)
        report(*entry, path, Property::kPermissions);
    }
  }

  /// Checks a node that the commit creates, and whose parent exists in the head.
  void check_created(std::string_view path) {
    if (!spend(path.size() + concurrent_.size())) return;
    const Entry* entry = concurrent_.removal(path);
    if (!is_foreign(entry) || !spend(comparison_cost(path, changes_.size())) ||
        !state_after(path, {}).exists) {
      return;
    }
    // The removal of an ancestor counts only if the node existed.
    if (entry->path == PathHash::of(path).value() || branch_.base_tree().find(path) != nullptr) {
      report(*entry, path, Property::kExistence);
    } else if (entry->source.seq <= branch_.base_seq()) {
      result_.is_incomplete_ = true;
    }
  }

  /// The transaction does not conflict, so each reply that it received also holds for the head.
  [[nodiscard]] bool was_read(std::string_view path, Property property) const {
    for (const LoggedOperation& logged : branch_.log()) {
      const Operation& operation = logged.operation;
      if (!logged.refused && conceals(operation, path, property)) return false;
      if (reveals(operation, path, property)) {
        const store::Node& node = *head_.lookup(operation.path).ancestor;
        return (rights_of(branch_.caller(), *node.perms()) & kRightRead) != 0;
      }
    }
    return false;
  }

  void report(const Entry& entry, std::string_view path, Property property) {
    using Details = store::TransactionDetails;
    const auto covers = [&](const store::Overwrite& listed) {
      if (listed.seq != entry.source.seq) return false;
      if (listed.path == path) return true;
      if (!protocol::is_within(path, listed.path) || !spend(concurrent_.size())) return false;
      const Entry* creation = concurrent_.last_change(listed.path, Effect::kCreated);
      return creation != nullptr && creation->source.seq == listed.seq;
    };
    if (std::ranges::any_of(result_.list_, covers) ||
        !spend(comparison_cost(path, branch_.log().size())) || was_read(path, property)) {
      return;
    }
    path_bytes_ += path.size();
    if (result_.list_.size() == Details::kMaxOverwrites ||
        path_bytes_ > Details::kMaxOverwriteBytes) {
      spend(budget_);  // ends the search
      return;
    }
    result_.list_.push_back({.seq = entry.source.seq,
                             .domid = entry.source.domid,
                             .path = result_.paths_.emplace_back(path)});
  }

  const store::Tree& head_;
  const Branch& branch_;
  ConnectionId connection_;
  std::span<const store::Change> changes_;
  RecentChanges::Range concurrent_;
  Overwrites& result_;
  std::size_t budget_ = kSearchBudget;
  std::size_t path_bytes_ = 0;
};

void Overwrites::find(const Head& head, const Branch& branch, ConnectionId connection,
                      std::span<const store::Change> changes) {
  list_.clear();
  paths_.clear();
  is_incomplete_ = false;
  Search(head, branch, connection, changes, *this).run();
}

}  // namespace vxs::transactions
