// Runs `git fsck --full --strict` on a repository that may be in use.
#pragma once

#include <string>

#include "tests/support/history/git_tool.hh"

namespace vxs::history_test {

/// The result excludes the two false alarms that docs/reference/git-format.md describes.
[[nodiscard]] Output run_fsck(const std::string& repository);

}  // namespace vxs::history_test
