// Saves a report for each poison request (a request that crashed the daemon twice in a row), to
// help developers reproduce the bug. Reports contain guest data, so only the owner of the state
// directory may read them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/wire.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// The contents of a report. The views need to stay valid only during write().
struct PoisonReport {
  std::int64_t time_us = 0;  ///< wall-clock time
  ConnectionId connection = 0;
  std::string_view client;    ///< the connection's description, as used in the log
  std::uint64_t ordinal = 0;  ///< position of the request within its connection
  protocol::Header header;
  std::string_view payload;
  std::string_view crash_cause;  ///< how the previous daemon exited
  std::string_view version;
};

/// Main thread only. Errors are not fatal.
class PoisonReports {
 public:
  static constexpr std::size_t kMaxFiles = 20;

  /// `directory` is created when the first report is written.
  PoisonReports(Env& env, std::string directory) : env_(env), directory_(std::move(directory)) {}

  /// Writes `<directory>/<time>-<connection>-<ordinal>` and returns that path. Removes the oldest
  /// reports if there are more than kMaxFiles.
  [[nodiscard]] Result<std::string> write(const PoisonReport& report);
  /// Like write(), but logs the path or the error.
  void save(const PoisonReport& report);
  /// Returns the paths of the existing reports, oldest first.
  [[nodiscard]] std::vector<std::string> list();

 private:
  Env& env_;
  std::string directory_;
};

}  // namespace vxs::daemon
