// All that is asked of a running store and of the disks below it, for `vxs status` and `vxs
// metrics`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/process/crash_record.hh"
#include "store/env.hh"
#include "store/history_reader/error.hh"
#include "tools/vxs/context.hh"
#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/domain_use.hh"

namespace vxs::tools {

/// A domain that a limit refused something since the daemon started.
struct StoppedDomain {
  std::uint64_t domid = 0;
  std::string name;               ///< any bytes; "": it has none
  std::vector<Resource> stopped;  ///< what the limits were of
  /// "web1 (dom7)", or "dom7".
  [[nodiscard]] std::string label() const;
};

struct Files {
  std::uint64_t count = 0, bytes = 0;
};
/// Regular files in a directory whose names begin and end as said; none if it cannot be read.
[[nodiscard]] Files count_files(const std::string& directory, std::string_view prefix,
                                std::string_view suffix);
/// What the packs of a history take on the disk.
[[nodiscard]] std::uint64_t bytes_of_history(const std::string& repository);

struct Survey {
  Location location;
  std::int64_t time_us = 0;                        ///< when it was made
  tl::expected<DaemonStatus, std::string> daemon;  ///< error: why there is no answer
  std::optional<DaemonStatus> replicator;          ///< none runs for this store
  std::vector<StoppedDomain> stopped;              ///< the latest first, at most twenty
  process::CrashRecord crashes;
  std::string journal_dir;
  store::Space history_space, journal_space;  ///< total 0: not known
  /// An error message for each file or directory that this user may not read. The survey is
  /// incomplete if there are any.
  std::vector<std::string> denied;
};
/// Takes as long as a daemon that does not answer is waited for. Errors: kUsage (a bad
/// configuration file); kUnreadable (no permission to query the daemon, so its state is unknown).
[[nodiscard]] reader::ReadResult<Survey> make_survey(const CommonOptions& common);

}  // namespace vxs::tools
