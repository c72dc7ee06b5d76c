// Detects running git processes that use the repository.
#pragma once

#include <string>

namespace vxs::store {

/// Returns true if a process whose name starts with "git" is using the repository. Only processes
/// visible in /proc are detected. Takes a few milliseconds.
[[nodiscard]] bool is_in_use_by_git(const std::string& repository);

}  // namespace vxs::store
