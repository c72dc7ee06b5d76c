// Records the start time of each pack group, so that `vxs retention` does not have to read commits.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Maintains a file in vxenstored/ with one line per pack group ("1797719736 rollup/1m 1234"). Only
/// `vxs retention` uses the times. All methods can fail with kIo.
class PackGroupTimes {
 public:
  static constexpr std::string_view kFile = "pack-groups";

  explicit PackGroupTimes(RepositoryFiles& files) : files_(files) {}

  [[nodiscard]] Result<void> open();
  /// Records the time of the group's first commit, in seconds since the Unix epoch.
  [[nodiscard]] Result<void> set_start_time(std::string_view pack_group, std::int64_t start_time);
  [[nodiscard]] Result<void> rename(std::string_view pack_group, std::string_view new_name);
  [[nodiscard]] Result<void> remove(std::string_view pack_group);
  /// Removes the groups that are not in `named_groups`, apart from the current group of `main`, and
  /// raises all start times to at least `time`.
  [[nodiscard]] Result<void> forget_before(std::int64_t time,
                                           const std::vector<std::string>& named_groups);

 private:
  Result<void> write();

  RepositoryFiles& files_;
  std::map<std::string, std::int64_t, std::less<>> start_times_;
};

/// Parses the file into a map from pack group name to start time.
[[nodiscard]] std::map<std::string, std::int64_t, std::less<>> parse_pack_group_times(
    std::string_view text);

}  // namespace vxs::store
