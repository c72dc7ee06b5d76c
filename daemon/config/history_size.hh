// Converts `max-size` and `guest-burst` in [history] to bytes.
#pragma once

#include <algorithm>
#include <cstdint>

#include "store/base/keep_free.hh"

namespace vxs::config {

/// Returns the limit on a file system of the given size, or 0 if unlimited. The minimum is 64 MiB,
/// which is about one day of history on a quiet host. A history in memory is never unlimited: it
/// gets at most a quarter of the file system.
[[nodiscard]] inline std::uint64_t history_max_bytes(KeepFree max_size, bool in_memory,
                                                     const DiskSpace& space) noexcept {
  constexpr std::uint64_t kMinBytes = std::uint64_t{64} << 20U;
  // A plain size applies even if the disk is smaller, because a full disk must not delete history.
  const std::uint64_t configured =
      max_size.percent >= 100 ? std::uint64_t{max_size.mib} << 20U : max_size.bytes(space);
  // A minimum that cannot fit would suspend the history for good, whatever the configuration.
  const bool is_tiny = space.total != 0 && space.total < kMinBytes / 4 * 5;
  const std::uint64_t min_bytes = is_tiny ? space.total / 2 : kMinBytes;
  const std::uint64_t bytes = configured == 0 ? 0 : std::max(configured, min_bytes);
  if (!in_memory) return bytes;
  // The size of ramfs, and of a tmpfs without a limit, is reported as 0.
  const std::uint64_t ceiling = space.total == 0 ? kMinBytes : space.total / 4;
  return bytes == 0 ? ceiling : std::min(bytes, ceiling);
}

/// Returns the history quota of each guest, which is both its burst and its daily (in memory,
/// hourly) refill, or 0 if it is disabled. `max_bytes` is a result of history_max_bytes().
[[nodiscard]] inline std::uint64_t guest_quota_bytes(std::uint64_t guest_burst,
                                                     std::uint64_t max_bytes) noexcept {
  constexpr std::uint64_t kQuotasPerSizeLimit = 64;
  return max_bytes == 0 ? guest_burst : std::min(guest_burst, max_bytes / kQuotasPerSizeLimit);
}

}  // namespace vxs::config
