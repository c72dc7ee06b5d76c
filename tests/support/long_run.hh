// The parameters with which tools/check shortens a test, and tests/long extends it.
#pragma once

#include <charconv>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace vxs::support {
namespace detail {

/// Aborts on an invalid value, so that a mistyped long run cannot pass as a short one.
template <typename Integer>
Integer run_parameter(const char* variable, Integer value) {
  const char* const text = std::getenv(variable);
  if (text == nullptr) return value;
  const char* const end = text + std::strlen(text);
  const auto parsed = std::from_chars(text, end, value);
  if (parsed.ec != std::errc() || parsed.ptr != end) {
    std::fprintf(stderr, "invalid %s '%s': expected an integer\n", variable, text);
    std::abort();
  }
  return value;
}

}  // namespace detail

/// Returns `quick` if VXS_QUICK is 1, as in tools/check and CI, and otherwise `full`. The quick
/// size must still exercise each kind of fault and assertion.
template <typename Integer>
Integer quick_or_full(Integer quick, Integer full) {
  return detail::run_parameter("VXS_QUICK", 0) == 1 ? quick : full;
}

/// Returns VXS_SIZE if it is set, and otherwise `short_run`. Each test chooses its own unit, such
/// as steps, kills or seconds.
template <typename Integer>
Integer run_size(Integer short_run) {
  return detail::run_parameter("VXS_SIZE", short_run);
}

/// Returns VXS_SEED if it is set, and otherwise `short_run`.
inline std::uint64_t run_seed(std::uint64_t short_run) {
  return detail::run_parameter("VXS_SEED", short_run);
}

}  // namespace vxs::support
