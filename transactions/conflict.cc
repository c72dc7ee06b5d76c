#include "transactions/conflict.hh"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "protocol/path.hh"
#include "store/base/text.hh"

namespace vxs::transactions {
namespace {

using store::Node;
using store::Tree;

/// Walks the same path in two versions of the tree in lockstep.
class PairCursor {
 public:
  PairCursor(const Tree& base, const Tree& head, std::string_view path) : rest_(path) {
    if (path.starts_with('@')) {
      base_ = base.find(path);
      head_ = head.find(path);
      rest_ = {};
      return;
    }
    base_ = &base.root();
    head_ = &head.root();
    rest_ = path.substr(1);
  }

  [[nodiscard]] const Node* base() const noexcept { return base_; }
  [[nodiscard]] const Node* head() const noexcept { return head_; }
  [[nodiscard]] std::size_t rest_size() const noexcept { return rest_.size(); }
  [[nodiscard]] bool at_end() const noexcept { return rest_.empty(); }

  /// Moves to the next component. REQUIRES: both nodes exist and !at_end().
  void descend() {
    const std::string_view name = consume_until(rest_, '/');
    base_ = base_->find_child(name);
    head_ = head_->find_child(name);
  }

 private:
  const Node* base_ = nullptr;
  const Node* head_ = nullptr;
  std::string_view rest_;
};

/// Given a node that exists with equal permissions in both versions, returns true if the data that
/// this kind of request reads is known to be equal.
bool node_unchanged_for(OperationKind kind, const Node& base, const Node& head) {
  if (base.generation() == head.generation()) return true;
  switch (kind) {
    case OperationKind::kRead:
      return base.value() == head.value();
    case OperationKind::kDirectory:
    case OperationKind::kDirectoryPart:
      return false;  // comparing the child lists is left to the replay
    default:
      return true;  // the reply depends only on existence and permissions
  }
}

/// Returns the deepest node on `path` whose permissions differ between the versions, or "".
std::string_view deepest_permission_change(const Tree& base, const Tree& head,
                                           std::string_view path) {
  std::string_view deepest;
  for (PairCursor cursor(base, head, path); cursor.base() != nullptr && cursor.head() != nullptr;
       cursor.descend()) {
    if (cursor.base()->perms() != cursor.head()->perms())
      deepest = path.substr(0, path.size() - cursor.rest_size());
    if (cursor.at_end()) break;
  }
  if (deepest.size() > 1 && deepest.ends_with('/')) deepest.remove_suffix(1);
  return deepest;
}

bool is_permitted(const Caller& caller, OperationKind kind, const Node& node) noexcept {
  Rights required = kind < OperationKind::kWrite ? kRightRead : kRightWrite;
  if (kind == OperationKind::kSetPerms) required = kRightWrite | kRightOwner;
  return (rights_of(caller, *node.perms()) & required) == required;
}

/// Finds the difference between the versions that matters to `operation`, and returns the change
/// that made it.
const RecentChanges::Entry* find_cause(const Tree& base, const Tree& head,
                                       const RecentChanges::Range& changes, const Caller& caller,
                                       const Operation& operation) {
  using Effect = RecentChanges::Effect;
  const OperationKind kind = operation.kind;
  std::string_view path = operation.path;
  if (kind == OperationKind::kRm && path != "/") {
    // RM of a missing node succeeds if its parent exists (B4).
    const std::string_view parent = protocol::parent_path(path);
    if ((base.find(parent) == nullptr) != (head.find(parent) == nullptr)) path = parent;
  }
  const Tree::Lookup old = base.lookup(path);
  const Tree::Lookup now = head.lookup(path);
  const std::string_view existing =
      now.ancestor_length != 0 ? path.substr(0, now.ancestor_length) : "/";
  if (now.ancestor_length < old.ancestor_length)
    return changes.removal(path.substr(0, old.ancestor_length));
  if (is_permitted(caller, kind, *old.ancestor) != is_permitted(caller, kind, *now.ancestor))
    return changes.last_change(existing, Effect::kPermissions);
  if (now.ancestor_length > old.ancestor_length)
    return changes.last_change(existing, Effect::kCreated);
  if (old.node != nullptr && now.node != nullptr &&
      !node_unchanged_for(kind, *old.node, *now.node)) {
    const auto* cause = kind == OperationKind::kRead ? changes.last_change(path, Effect::kValue)
                                                     : changes.last_child_change(path);
    if (cause != nullptr || !changes.is_complete()) return cause;
  }
  // This leaves the node's own permissions, or those that it inherited within the transaction.
  const std::string_view changed = deepest_permission_change(base, head, path);
  return changed.empty() ? nullptr : changes.last_change(changed, Effect::kPermissions);
}

/// What a transaction did to a node before reading it. This conceals some concurrent changes.
struct OwnWrites {
  OwnWrites(std::span<const LoggedOperation> log, const Operation& read) {
    for (const LoggedOperation& logged : log) {
      const Operation& earlier = logged.operation;
      if (&earlier == &read) break;
      const bool is_removal = earlier.kind == OperationKind::kRm;
      if (logged.refused || earlier.kind < OperationKind::kWrite ||
          earlier.kind == OperationKind::kSetPerms ||
          !protocol::is_within(earlier.path, read.path)) {
        continue;
      }
      creates_node |= !is_removal;
      std::string_view rest = earlier.path.substr(read.path.size());
      consume_prefix(rest, "/");
      const std::string_view child = consume_until(rest, '/');
      if (!child.empty() && (!is_removal || rest.empty())) children.insert(child);
    }
  }

  bool creates_node = false;            ///< unless it exists
  std::set<std::string_view> children;  ///< created or removed
};

/// Returns the path of a child that is in only one version and not in `ignored`, or "".
std::string find_changed_child(const Node* old, const Node* now, std::string_view path,
                               const std::set<std::string_view>& ignored) {
  for (const auto& [node, other] : {std::pair(now, old), std::pair(old, now)}) {
    std::string names;
    if (node != nullptr) node->append_child_names(names, 0, kMaxReply);
    for (std::string_view rest = names; !rest.empty();) {
      const std::string_view name = consume_until(rest, '\0');
      if (!ignored.contains(name) && (other == nullptr || other->find_child(name) == nullptr))
        return std::string(path == "/" ? "" : path).append("/").append(name);
    }
  }
  return {};
}

/// Returns the cause of a read's conflict if `own` could make find_cause() name a concealed change.
const RecentChanges::Entry* find_unconcealed_cause(const Tree& base, const Tree& head,
                                                   const RecentChanges::Range& changes,
                                                   const Operation& read, const OwnWrites& own) {
  using Effect = RecentChanges::Effect;
  const std::string_view path = read.path;
  const Node* const old = base.find(path);
  const Node* const now = head.find(path);
  if (read.kind == OperationKind::kDirectory || read.kind == OperationKind::kDirectoryPart) {
    if (!own.creates_node && own.children.empty()) return nullptr;
    const std::string child = find_changed_child(old, now, path, own.children);
    if (child.empty()) return nullptr;
    return head.find(child) != nullptr ? changes.last_change(child, Effect::kCreated)
                                       : changes.removal(child);
  }
  if (!own.creates_node) return nullptr;
  if (read.kind == OperationKind::kRead) {
    // A missing node reads like an empty one.
    if (now != nullptr && !now->value().empty()) return changes.last_change(path, Effect::kValue);
    return changes.first_change(path, Effect::kValue);
  }
  // A missing node inherits its permissions, so only a change to their source is visible.
  const auto source = [path](const Tree& tree) {
    return path.substr(0, std::max<std::size_t>(tree.lookup(path).ancestor_length, 1));
  };
  const auto* last = changes.last_change(source(head), Effect::kPermissions);
  if (last != nullptr && last->effect == Effect::kPermissions) return last;
  return changes.first_change(source(base), Effect::kPermissions);
}

}  // namespace

bool inputs_unchanged(const Tree& base, const Tree& head, const Operation& operation,
                      std::string_view* shared_subtree) {
  PairCursor cursor(base, head, operation.path);
  if (cursor.base() == nullptr || cursor.head() == nullptr) return cursor.base() == cursor.head();
  while (true) {
    if (cursor.base() == cursor.head()) {
      if (shared_subtree != nullptr && !cursor.at_end()) {
        *shared_subtree = operation.path.substr(0, operation.path.size() - cursor.rest_size());
      }
      return true;
    }
    // Compare the permissions of every ancestor. The branch may itself have removed nodes on this
    // path, so any ancestor may have been the nearest existing one, whose permissions determine a
    // reply (C14) or are inherited by a new node (C10).
    if (!(cursor.base()->perms() == cursor.head()->perms())) return false;
    if (cursor.at_end()) return node_unchanged_for(operation.kind, *cursor.base(), *cursor.head());
    cursor.descend();
    if (cursor.base() == nullptr || cursor.head() == nullptr) return cursor.base() == cursor.head();
  }
}

Conflict blame(const Tree& base, Seq base_seq, const Head& head, const Caller& caller,
               std::span<const LoggedOperation> log, const Operation& operation) {
  Conflict conflict{.path = std::string(operation.path), .request = operation.kind};
  const RecentChanges::Range changes = head.changes_since(base_seq);
  const auto is_permitted_in = [&](const Tree& tree) {
    return is_permitted(caller, operation.kind, *tree.lookup(operation.path).ancestor);
  };
  const RecentChanges::Entry* cause = nullptr;
  if (operation.kind < OperationKind::kWrite && is_permitted_in(base) &&
      is_permitted_in(head.tree())) {
    cause =
        find_unconcealed_cause(base, head.tree(), changes, operation, OwnWrites(log, operation));
  }
  if (cause == nullptr) cause = find_cause(base, head.tree(), changes, caller, operation);
  if (cause != nullptr) {
    conflict.blocking_seq = cause->source.seq;
    conflict.blocking_domid = cause->source.domid;
  }
  return conflict;
}

std::optional<Conflict> find_name_conflict(std::span<const store::Change> changes, Seq start_seq,
                                           const Head& head) {
  for (const store::Change& change : changes) {
    if (!RecentNames::writes_name(change)) continue;
    if (const auto other = head.recent_names().find_duplicate(change, start_seq, head.tree())) {
      return Conflict{.path = other->path,
                      .request = OperationKind::kWrite,
                      .blocking_seq = other->seq,
                      .blocking_domid = other->author,
                      .is_duplicate_name = true};
    }
  }
  return std::nullopt;
}

}  // namespace vxs::transactions
