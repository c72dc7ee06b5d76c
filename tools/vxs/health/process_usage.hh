// Reads the CPU time and memory of a process from /proc.
#pragma once

#include <cstdint>
#include <optional>

namespace vxs::tools {

struct ProcessUsage {
  double cpu_seconds = 0;  ///< User and system time of all threads.
  double age_seconds = 0;
  std::uint64_t resident_bytes = 0;
};

/// Returns nullopt if the process has exited or is not visible to this user.
[[nodiscard]] std::optional<ProcessUsage> read_process_usage(std::uint64_t pid);

}  // namespace vxs::tools
