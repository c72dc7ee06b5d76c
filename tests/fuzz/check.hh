// Assertion helpers and the entry point shared by all fuzz targets.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace vxs::fuzz {

/// If `condition` is false, prints `message` and aborts, which libFuzzer reports as a crash.
inline void check(bool condition, const char* message) {
  if (condition) return;
  std::fprintf(stderr, "check failed: %s\n", message);
  std::abort();
}

/// Returns true if `part` points into the memory of `whole`. An empty `part` may be at any
/// position, including the end.
inline bool points_into(std::string_view part, std::string_view whole) {
  return part.data() >= whole.data() && part.data() + part.size() <= whole.data() + whole.size();
}

}  // namespace vxs::fuzz

// The fuzz target, called by libFuzzer or by replay_main.cc. Always returns 0.
extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size);
