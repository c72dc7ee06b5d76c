// Random numbers that are available early in a boot. Before Linux 5.4, a plain getrandom() can wait
// for minutes until the kernel's entropy pool is initialised.
#pragma once

#include <cstdint>

namespace vxs {

/// Unlike getrandom(), this device does not wait for the pool.
inline constexpr const char* kRandomDevice = "/dev/urandom";

/// Returns true if a getrandom() without flags would block.
[[nodiscard]] bool is_entropy_pending();

/// Never blocks or fails. While is_entropy_pending(), the result has only the entropy that the
/// kernel has collected so far. Thread-safe.
[[nodiscard]] std::uint64_t random_bits();

}  // namespace vxs
