// Compares the end of oxenstored's access log with the VMs that are running. The log can stop
// silently, for example on a full disk.
#pragma once

#include <map>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

struct LogCoverage {
  /// A clause that shows that the log lacks the present, or "".
  std::string contradiction;
  /// The VMs that may be older than the log, as in "2 running VMs (db1, web1)", or "".
  std::string omitted;
};

using GuestNames = std::map<DomId, std::string>;

/// `before` and `after` are the daemon's guests on either side of reading the log. A VM that came
/// or went in between proves nothing. Errors: kIo.
[[nodiscard]] Result<LogCoverage> compare_guests(const store::reader::Repository& log,
                                                 const store::reader::HistoryCommit& head,
                                                 const GuestNames& before, const GuestNames& after);

}  // namespace vxs::tools
