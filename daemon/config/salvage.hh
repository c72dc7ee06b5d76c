// Extracts the usable settings from an invalid configuration, because a Xen host cannot work
// without Xenstore (vxenstored.toml(5), "Invalid files").
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/config/config_files.hh"

namespace vxs::config {

/// Reads `main_file` and its drop-ins, and leaves out each file that is unreadable and each setting
/// that `is_valid` rejects in combination with the earlier ones. The result can be parsed and saved
/// like any valid files, and carries `fault`, the reason why the complete files were rejected.
[[nodiscard]] ConfigFiles salvage_files(const std::string& main_file, std::string_view fault,
                                        const std::function<bool(const ConfigFiles&)>& is_valid);

/// Returns the start of the fault if `files` came from salvage_files(), and otherwise nullopt.
[[nodiscard]] std::optional<std::string> fault_of(const ConfigFiles& files);

}  // namespace vxs::config
