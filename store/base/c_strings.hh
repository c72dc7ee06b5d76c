// Builds argv and envp arrays for execve().
#pragma once

#include <string>
#include <vector>

namespace vxs {

/// Returns a null-terminated array of pointers into `strings`. The pointers remain valid until
/// `strings` is modified or destroyed.
[[nodiscard]] inline std::vector<char*> c_strings(std::vector<std::string>& strings) {
  std::vector<char*> pointers;
  pointers.reserve(strings.size() + 1);
  for (std::string& text : strings) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

}  // namespace vxs
