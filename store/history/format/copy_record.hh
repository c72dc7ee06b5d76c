// The age and size of a copy of another machine's history (docs/internals/copies.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::store {

/// The state file that holds the CopyRecord.
inline constexpr std::string_view kCopyRecordFile = "copy";
/// Relative to a copy. See earlier_copies().
inline constexpr std::string_view kEarlierCopiesDirectory = "vxenstored/earlier";

/// Times are in microseconds since the Unix epoch, on this machine's clock.
struct CopyRecord {
  /// The copy lacks no change before this time, apart from its missing periods. 0 if it is empty.
  std::int64_t current_us = 0;
  std::int64_t updated_us = 0;       ///< When a worker last wrote this record.
  std::int64_t maintained_us = 0;    ///< When a worker last maintained the copy.
  std::int64_t skew_us = 0;          ///< How far the clock of the original's host is ahead.
  std::uint64_t seq = 0;             ///< The newest record; 0 if nothing is fetched or left.
  std::uint64_t bytes = 0;           ///< The disk usage, including the earlier copies.
  std::uint64_t wanted_bytes = 0;    ///< The allowance with which nothing would be left out.
  std::uint64_t max_bytes = 0;       ///< The allowance of the last worker.
  std::int64_t max_age_seconds = 0;  ///< Of the original; 0 means unlimited.
  bool is_complete = false;          ///< The last fetch left no work for another one.
  /// The states of sources that have nothing more to offer. A leading "-" marks one whose age does
  /// not apply to this copy.
  std::vector<std::string> stamps{};

  /// `current_us` on the clock that dates the commits.
  [[nodiscard]] std::int64_t source_current_us() const noexcept { return current_us + skew_us; }
  [[nodiscard]] std::string format() const;
};

/// Returns nullopt if `repository` is not a copy, or no worker has finished yet. Includes the last
/// confirm_copy() with the same `run_directory`; without that, an idle copy seems up to an hour
/// older than it is. Safe to call as root.
[[nodiscard]] std::optional<CopyRecord> read_copy_record(const std::string& repository,
                                                         const std::string& run_directory = {});
/// Saves `record.current_us` below `run_directory`, so that an idle copy causes no disk writes.
[[nodiscard]] Result<void> confirm_copy(const std::string& repository,
                                        const std::string& run_directory, const CopyRecord& record);

/// Returns the paths of the histories that the host had before it was reinstalled or its repository
/// was replaced, newest first. Each is a copy with its own record.
[[nodiscard]] std::vector<std::string> earlier_copies(const std::string& repository);

}  // namespace vxs::store
