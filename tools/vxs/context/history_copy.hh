// This machine's copy of another host's history, and the statement of its age.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/client/copies.hh"
#include "store/base/result.hh"
#include "store/history/format/copy_record.hh"

namespace vxs::tools {

/// HistoryCopy::host for a standby's copy.
inline constexpr const char* kHaStoreLabel = "the HA store";

struct HistoryCopy {
  /// The value for --host: "NAME", or "NAME~N" for the Nth history before the host's current one.
  std::string host;
  std::string directory;
  std::string warning;  ///< Why the copy was not brought up to date; may be empty.
  store::CopyRecord record;
  std::optional<std::int64_t> age_us;  ///< When `record` was read; nullopt if it is unknown.

  /// Reads the age of an existing copy. For `run_directory`, see read_copy_record().
  [[nodiscard]] static HistoryCopy read(const std::string& run_directory, std::string host,
                                        const client::HostCopy& found);
  /// Updates or fetches the copy first, which can take minutes. Shows the progress on a terminal.
  /// Errors: kInvalid, kIo.
  [[nodiscard]] static Result<HistoryCopy> request(const client::CopyPaths& paths,
                                                   const std::string& host);

  /// Returns the histories from before the host was reinstalled, newest first.
  [[nodiscard]] std::vector<HistoryCopy> earlier(const client::CopyPaths& paths) const;
  [[nodiscard]] bool is_earlier() const { return host.find('~') != std::string::npos; }
  /// Whether the copy is no evidence of the host's present state.
  [[nodiscard]] bool is_stale() const;
  /// The time up to which the copy has every change, by its host's clock; 0 if it is unknown.
  [[nodiscard]] std::int64_t end_us() const { return record.source_current_us(); }
  /// How far the host's clock was ahead of this machine's at that time.
  [[nodiscard]] std::int64_t clock_offset_us() const { return end_us() - record.current_us; }

  /// Returns a clause such as "b has been silent or out of reach since TIME". REQUIRES: is_stale().
  [[nodiscard]] std::string describe_silence() const;
  /// Returns a clause that states the age and the limits of the copy.
  [[nodiscard]] std::string describe() const;
  /// Returns the "copy_note" object.
  [[nodiscard]] std::string json_note() const;
  /// Prints describe() on stderr.
  void print_note() const;
};

}  // namespace vxs::tools
