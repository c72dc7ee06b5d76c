// Since when each stretch of history is there, so that `vxs retention` need not read its commits.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "store/history/repository_files.hh"

namespace vxs::store {

/// A file in vxenstored/ with a line for each stretch ("1797719736 minutes 1234"). Nothing but that
/// command reads it. Errors: kIo.
class StretchTimes {
 public:
  static constexpr std::string_view kFile = "pack-groups";

  explicit StretchTimes(RepositoryFiles& files) : files_(files) {}

  [[nodiscard]] HistoryResult<void> open();
  /// Its first commit was made at `since`, s.
  [[nodiscard]] HistoryResult<void> begin(std::string_view stretch, std::int64_t since);
  [[nodiscard]] HistoryResult<void> rename(std::string_view stretch, std::string_view name);
  [[nodiscard]] HistoryResult<void> remove(std::string_view stretch);

 private:
  HistoryResult<void> write();

  RepositoryFiles& files_;
  std::map<std::string, std::int64_t, std::less<>> since_;
};

/// What the file says, by the names of the stretches.
[[nodiscard]] std::map<std::string, std::int64_t, std::less<>> parse_stretch_times(
    std::string_view text);

}  // namespace vxs::store
