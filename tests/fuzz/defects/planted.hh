// The guard of the patches in this directory. tests/fuzz/plant includes this header in its copy of
// each patched file. The product never includes it.
#pragma once

#include <cassert>  // for the patches
#include <cstdint>
#include <cstdlib>

namespace vxs {

/// FNV-1a. Comparing strings would be slower, and libFuzzer would add them to its dictionary.
constexpr std::uint64_t hash_defect_name(const char* name) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (; name != nullptr && *name != '\0'; ++name)
    hash = (hash ^ static_cast<unsigned char>(*name)) * 0x100000001b3;
  return hash;
}

struct DefectName {
  consteval DefectName(const char* name) : hash(hash_defect_name(name)) {}
  std::uint64_t hash;
};

inline const std::uint64_t kEnabledDefect = hash_defect_name(std::getenv("VXS_DEFECT"));

/// Returns whether $VXS_DEFECT is `name`.
[[gnu::noinline, clang::no_sanitize("coverage", "address", "undefined")]] inline bool planted(
    DefectName name) {
  return name.hash == kEnabledDefect;
}

}  // namespace vxs
