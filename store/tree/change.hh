// The individual modifications that a commit makes to the tree. A Change records the complete
// effect of a request, including implicitly created ancestors and inherited permissions. Recovery,
// the Git history and replication can therefore apply it without any permission checks.
#pragma once

#include <cassert>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "store/tree/perm_set.hh"

namespace vxs::store {

enum class ChangeKind : std::uint8_t {
  kCreate = 1,    ///< creates a node with a value and permissions; the parent must exist
  kWrite = 2,     ///< sets the value of an existing node
  kRemove = 3,    ///< removes an existing node and its subtree
  kSetPerms = 4,  ///< sets the permissions of an existing node
};

/// A single modification. The views are not owned: they point into the creator's memory, such as a
/// request buffer, a branch's arena or a journal record.
struct Change {
  ChangeKind kind = ChangeKind::kWrite;
  /// kCreate only. True for an implicitly created ancestor of the node that the client named. It
  /// fires no watch event (B2).
  bool implicit = false;
  /// An absolute canonical path such as "/" or "/a/b". For kSetPerms it may also be
  /// "@introduceDomain" or "@releaseDomain".
  std::string_view path;
  std::string_view value;  ///< kCreate, kWrite
  PermRef perms;           ///< kCreate, kSetPerms
};

/// Returns the length of the run at the start of `changes`. A run is a sequence of kCreate changes
/// in which each node is the parent of the next, as produced by a single request (B2).
/// Tree::apply_run() applies a run in one step. Any other change is a run of length 1. Returns 0 if
/// `changes` is empty.
[[nodiscard]] inline std::size_t run_length(std::span<const Change> changes) noexcept {
  if (changes.empty()) return 0;
  std::size_t length = 1;
  for (; length < changes.size(); ++length) {
    const std::string_view parent = changes[length - 1].path;
    const std::string_view child = changes[length].path;
    const bool extends = changes[length - 1].kind == ChangeKind::kCreate &&
                         changes[length].kind == ChangeKind::kCreate &&
                         child.size() > parent.size() + 1 && child[parent.size()] == '/' &&
                         child.find('/', parent.size() + 1) == std::string_view::npos &&
                         (child.data() == parent.data() || child.starts_with(parent));
    if (!extends) break;
  }
  return length;
}

/// Removes the first run from `rest` and returns it. REQUIRES: !rest.empty().
[[nodiscard]] inline std::span<const Change> pop_run(std::span<const Change>& rest) noexcept {
  assert(!rest.empty());
  const auto run = rest.first(run_length(rest));
  rest = rest.subspan(run.size());
  return run;
}

}  // namespace vxs::store
