// Arguments and environments as execve() and posix_spawn() take them.
#pragma once

#include <string>
#include <vector>

namespace vxs::process {

/// A pointer to each of `strings`, and a null pointer. They are good while `strings` is unchanged.
[[nodiscard]] inline std::vector<char*> c_strings(std::vector<std::string>& strings) {
  std::vector<char*> pointers;
  pointers.reserve(strings.size() + 1);
  for (std::string& text : strings) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

}  // namespace vxs::process
