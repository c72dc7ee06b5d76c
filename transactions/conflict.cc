#include "transactions/conflict.hh"

#include <string>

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

Conflict blame(const Tree& base, Seq base_seq, const Head& head, const Operation& operation) {
  Conflict conflict{.path = std::string(operation.path), .request = operation.kind};
  const bool match_value = operation.kind == OperationKind::kRead;
  const bool match_children = operation.kind == OperationKind::kDirectory ||
                              operation.kind == OperationKind::kDirectoryPart;
  if (const auto culprit = head.recent_changes().find_last_change(operation.path, match_value,
                                                                  match_children, base_seq)) {
    conflict.blocking_seq = culprit->seq;
    conflict.blocking_domid = culprit->author;
    return conflict;
  }
  // The change is no longer in the ring buffer. Fall back to the generation of the deepest changed
  // node on the path.
  conflict.blocking_seq = head.seq();
  PairCursor cursor(base, head.tree(), operation.path);
  while (cursor.base() != nullptr && cursor.head() != nullptr && cursor.base() != cursor.head()) {
    if (cursor.base()->generation() != cursor.head()->generation()) {
      conflict.blocking_seq = cursor.head()->generation();
    }
    if (cursor.at_end()) break;
    cursor.descend();
  }
  if (cursor.base() == nullptr && cursor.head() != nullptr) {
    conflict.blocking_seq = cursor.head()->generation();
  }
  return conflict;
}

}  // namespace vxs::transactions
