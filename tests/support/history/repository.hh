// Helpers for inspecting a history repository with stock git and with the store's history reader.
#pragma once

#include <set>
#include <string>

#include "tests/support/history/git_tool.hh"
#include "tests/support/store_dump.hh"

namespace vxs::test {

using history_test::git;

// Returns the commit ID of `main`, or "" if there are no commits yet.
std::string main_head(const std::string& repository);
// Returns all commits reachable from `main`.
std::set<std::string> history_commits(const std::string& repository);

// Runs `git fsck --full --strict` and returns its complaints, or "". Dangling objects are ignored,
// because a kill between writing a pack and updating the ref leaves some behind. The check is
// retried if it fails while a pack is being deleted (see docs/reference/git-format.md).
std::string fsck(const std::string& repository);

// Returns "" if the tree at the head of `main` matches `dump` in values, permissions and child
// order. Otherwise describes the difference. Generations are not stored in Git and are not
// compared.
//
// The tree is read with store::load_tree_from_history(). If `spot_check_path` is not empty, that
// node is also read with `git show`; it must not be in a fanned-out directory.
std::string compare_with_history(const std::string& repository, const StoreDump& dump,
                                 const std::string& spot_check_path = "");

}  // namespace vxs::test
