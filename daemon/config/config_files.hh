// Reads the configuration files into a value. Reading is separate from parsing (file.hh), so that a
// process can parse files that it cannot open or that have changed since.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::config {

inline constexpr const char* kDefaultConfigFile = "/etc/vxenstored/vxenstored.toml";

struct ConfigFile {
  std::string name;
  std::string text;
  friend bool operator==(const ConfigFile&, const ConfigFile&) = default;
};
/// In increasing order of precedence.
using ConfigFiles = std::vector<ConfigFile>;

/// Reads `main_file`, NAME.toml or NAME, and then its drop-in files, NAME.d/*.toml, in the byte
/// order of their names. The generated drop-in, 00-enable.toml, precedes them all. Skips drop-ins
/// that are hidden or are not regular files. Fails if an existing file cannot be read, or if
/// `is_required` and there is no file at all.
[[nodiscard]] Result<ConfigFiles> read_config_files(const std::string& main_file, bool is_required);
/// Like read_config_files(), but continues after an error.
[[nodiscard]] std::vector<Result<ConfigFile>> read_each_config_file(const std::string& main_file,
                                                                    bool is_required);

/// Returns the visible files in the drop-in directory that are skipped because of their names.
[[nodiscard]] std::vector<std::string> misnamed_drop_ins(const std::string& main_file);

[[nodiscard]] bool has_file(const ConfigFiles& files, const std::string& name);
/// Returns the names of `files` for a message, or "no configuration file".
[[nodiscard]] std::string file_names(const ConfigFiles& files);

/// Serialises `files`. The result is self-delimiting.
[[nodiscard]] std::string encode_config_files(const ConfigFiles& files);
/// Decodes one result of encode_config_files() and removes it from the start of `bytes`. Returns
/// nullopt if it is malformed or truncated.
[[nodiscard]] std::optional<ConfigFiles> consume_config_files(std::string_view& bytes);

}  // namespace vxs::config
