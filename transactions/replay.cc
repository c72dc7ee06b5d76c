#include "transactions/replay.hh"

#include <algorithm>
#include <cassert>
#include <string>

namespace vxs::transactions {
namespace {

using store::Node;
using store::Tree;

/// Walks the same path in two versions of the tree in lockstep.
class Pair {
 public:
  Pair(const Tree& base, const Tree& head, std::string_view path) : rest_(path) {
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
  [[nodiscard]] bool at_end() const noexcept { return rest_.empty(); }

  /// Moves to the next component. REQUIRES: both nodes exist and !at_end().
  void descend() {
    const std::size_t slash = rest_.find('/');
    const std::string_view name = rest_.substr(0, slash);
    rest_ = slash == std::string_view::npos ? std::string_view{} : rest_.substr(slash + 1);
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
bool same_for(OperationKind kind, const Node& base, const Node& head) {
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

bool same_answer(OperationKind kind, const Answer& a, const Answer& b) {
  if (a.ok != b.ok) return false;
  if (!a.ok) return a.error == b.error;
  if (kind == OperationKind::kDirectoryPart) {
    return a.data.substr(a.generation_length) == b.data.substr(b.generation_length);
  }
  return a.data == b.data;
}

}  // namespace

bool facts_equal(const Tree& base, const Tree& head, const Operation& operation) {
  Pair at(base, head, operation.path);
  if (at.base() == nullptr || at.head() == nullptr) return at.base() == at.head();
  while (true) {
    if (at.base() == at.head()) return true;  // both versions share this subtree
    // The branch may itself have removed nodes on this path, so the permissions of any ancestor may
    // have determined a reply (C14) or been inherited by a new node (C10).
    if (!(at.base()->perms() == at.head()->perms())) return false;
    if (at.at_end()) return same_for(operation.kind, *at.base(), *at.head());
    at.descend();
    if (at.base() == nullptr || at.head() == nullptr) return at.base() == at.head();
  }
}

Conflict blame(const Tree& base, Seq base_seq, const Head& head, const Operation& operation) {
  Conflict conflict{.path = std::string(operation.path), .request = operation.kind};
  const bool value = operation.kind == OperationKind::kRead;
  const bool children = operation.kind == OperationKind::kDirectory ||
                        operation.kind == OperationKind::kDirectoryPart;
  if (const auto culprit =
          head.recent_changes().last_that_touched(operation.path, value, children, base_seq)) {
    conflict.blocking_seq = culprit->seq;
    conflict.blocking_domid = culprit->author;
    return conflict;
  }
  // The change is no longer in the ring buffer. Fall back to the generation of the deepest changed
  // node on the path.
  conflict.blocking_seq = head.seq();
  Pair at(base, head.tree(), operation.path);
  while (at.base() != nullptr && at.head() != nullptr && at.base() != at.head()) {
    if (at.base()->generation() != at.head()->generation()) {
      conflict.blocking_seq = at.head()->generation();
    }
    if (at.at_end()) break;
    at.descend();
  }
  if (at.base() == nullptr && at.head() != nullptr) {
    conflict.blocking_seq = at.head()->generation();
  }
  return conflict;
}

Answer Replay::Side::evaluate_on(store::PermTable& table, const Caller& caller,
                                 const Operation& operation) {
  first_new_ = outcome_.changes.size();
  return evaluate(outcome_.work, table, caller, operation, outcome_.changes, scratch_);
}

void Replay::Side::apply(bool refused) {
  if (refused) outcome_.changes.resize(first_new_);
  auto rest = std::span<const store::Change>(outcome_.changes).subspan(first_new_);
  while (!rest.empty()) {
    const auto run = store::take_run(rest);
    if (counts_) outcome_.made.changing_request(outcome_.work, run);
    (void)outcome_.work.apply_run(run, seq_ + outcome_.generation_steps + 1, 1);
    outcome_.generation_steps += run.size();
  }
  if (counts_) outcome_.last_values.add(outcome_.changes, first_new_);
}

bool Replay::go_on(store::PermTable& table, const Caller& caller,
                   std::span<const LoggedOperation> log, std::size_t& steps) {
  for (; position_ < log.size() && !differs_; ++position_) {
    if (steps == 0) return false;
    const LoggedOperation& logged = log[position_];
    const Answer after = now_.evaluate_on(table, caller, logged.operation);
    steps -= std::min(steps, steps_of(logged.operation, after.data.size()));
    if (told_) {
      const Answer before = told_->evaluate_on(table, caller, logged.operation);
      differs_ = !same_answer(logged.operation.kind, before, after);
      if (differs_) break;
      told_->apply(logged.refused);
    }
    now_.apply(logged.refused);
  }
  return true;
}

Replay::Outcome Replay::finish() noexcept {
  assert(!differs_);
  return std::move(now_.outcome_);
}

}  // namespace vxs::transactions
