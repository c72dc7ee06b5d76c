// Converts a Tree or a Git commit to a plain representation for comparison. The commit decoder is
// based only on docs/reference/git-format.md, so that the tests also verify that document.
#pragma once

#include <map>
#include <string>

#include "store/tree/tree.hh"

namespace vxs::history_test {

/// Maps each node's path to one line with its value, its permissions (in `.meta` format) and its
/// children in creation order.
using TreeImage = std::map<std::string, std::string>;

[[nodiscard]] TreeImage image_of(const store::Tree& tree);
/// Decodes a commit, read with files_of_commit(). Throws std::runtime_error if the layout differs
/// from the documentation.
[[nodiscard]] TreeImage image_of_commit(const std::string& repository, const std::string& commit);

}  // namespace vxs::history_test
