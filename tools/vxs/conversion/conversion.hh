// Converts a log, a dump or a daemon's present tree into a temporary history for one command.
//
// All errors are kIo.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "tools/vxs/report_file/temporary_history.hh"

namespace vxs::tools {

/// The reason of the only commit in a conversion of the present tree.
inline constexpr const char* kPresentTreeReason = "present tree";

struct ConversionOptions {
  std::string config_file;  ///< The value of --config, which selects the redaction rules.
  std::function<void(std::string_view activity)> on_progress{};
};

struct Conversion {
  std::shared_ptr<const TemporaryHistory> directory{};
  std::string repository{};
  std::string note{};       ///< One line that names the source and what it cannot show.
  bool is_excerpt = false;  ///< The source may omit nodes or VMs.
};

/// Returns true for a file that leads to a daemon, such as its socket.
[[nodiscard]] bool is_daemon_address(const std::string& path);

/// Converts a log with its rotated files, or a dump. `path` may be "-".
[[nodiscard]] Result<Conversion> convert_file(const std::string& path,
                                              const ConversionOptions& options);

/// Converts the present tree. `reason`, unless empty, explains why there is no better source.
[[nodiscard]] Result<Conversion> convert_present_tree(const std::string& socket,
                                                      const std::string& reason,
                                                      const ConversionOptions& options);

/// Converts the access log if the daemon is oxenstored and the log is usable, and otherwise the
/// present tree. Never reads C xenstored's trace log, in which guests can forge lines.
[[nodiscard]] Result<Conversion> convert_stock_daemon(const std::string& socket,
                                                      const ConversionOptions& options);

}  // namespace vxs::tools
