// Samples the resource usage of a process from /proc, and detects leaks.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace vxs::test::preserved {

struct ResourceUsage {
  // The descriptor and mapping counts exclude the history's pack files.
  std::int64_t descriptors = 0;
  std::int64_t mappings = 0;
  std::int64_t resident_kb = 0;
  // Proportional set size (PSS).
  std::int64_t proportional_kb = 0;
  std::int64_t pack_handles = 0;      ///< Descriptors and mappings of the history's pack files.
  std::int64_t session_mappings = 0;  ///< They vary with the load, and are not part of `mappings`.
};

// The history has at most 64 packs awaiting compaction. Each uses a descriptor, a mapping, and a
// mapping of its index.
inline constexpr std::int64_t kMaxPackHandles = 3 * 64;
// The front of the session area, the spare regions, and three regions for each of 33 rings. Each
// socket client may add three.
inline constexpr std::int64_t kMaxSessionMappings = 1 + 64 + 3 * 33;

// Counts the descriptors and mappings of the process whose path contains `substring`.
std::size_t count_open_files(pid_t pid, const std::string& substring);

// Memory allocated to the supervisor's session area in KiB, or 0 if there is none.
std::int64_t session_area_kb(pid_t supervisor);

// Returns nullopt if the process does not exist.
std::optional<ResourceUsage> read_resource_usage(pid_t pid);

// Compares each sample with the first one.
class LeakDetector {
 public:
  // `slack` is the growth allowed over the first sample.
  LeakDetector(std::string process, ResourceUsage slack)
      : process_(std::move(process)), slack_(slack) {}

  // Adds a sample, discounting `clients` descriptors for connections. Returns an error message if a
  // resource grew by more than the slack, otherwise "".
  std::string add(ResourceUsage usage, std::size_t clients);
  // Formats the range of each resource and the number of samples.
  [[nodiscard]] std::string summary() const;

 private:
  std::string process_;
  ResourceUsage slack_;
  std::vector<ResourceUsage> samples_;
};

}  // namespace vxs::test::preserved
