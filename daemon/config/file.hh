// Parses the TOML of the configuration files. Performs no I/O. Errors start with "FILE:LINE: ".
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/config/config_files.hh"
#include "store/base/result.hh"

namespace vxs::config {

/// Applies the daemon's keys in `files` to `defaults`. A later value replaces an earlier one,
/// except that the arrays history.redact and trace.control accumulate. Fails on an unknown key, a
/// wrong type or an invalid value.
[[nodiscard]] Result<Config> parse_files(const ConfigFiles& files, Config defaults);

/// The keys in [replication] that are part of Config. pool_settings.hh parses the others.
inline constexpr std::array<std::string_view, 3> kCopiesKeys{
    "replication.share-history", "replication.copies-dir", "replication.copies-max-size"};

/// Returns the error message for `key` in the table `prefix`, such as "ha-store.". It suggests the
/// same key in one of the daemon's tables, or the closest of `candidates`.
[[nodiscard]] std::string describe_unknown_key(std::string_view prefix, std::string_view key,
                                               std::vector<std::string_view> candidates);

/// One `key = value` of a configuration file.
struct Assignment {
  std::string key;                  ///< including its tables, such as "replication.etcd"
  std::vector<std::string> values;  ///< unquoted; one for each element of an array
  std::string location;             ///< "FILE:LINE"
  std::string overridden_at;        ///< location of the assignment that replaces this one, or empty
};

/// Returns all assignments, in the order of `files`, without validating keys or values. Fails on
/// invalid TOML, and on a value that is not a string, number, boolean or array of these.
[[nodiscard]] Result<std::vector<Assignment>> list_assignments(const ConfigFiles& files);

/// Returns one TOML document for each setting in `file`, without validating it. Omits statements
/// that have a syntax error, and those below a table header that has one.
[[nodiscard]] ConfigFiles split_settings(const ConfigFile& file);

/// Returns a checksum of the daemon's settings in `files`. It ignores comments, layout and the
/// tables of a pool.
[[nodiscard]] std::uint64_t settings_digest(const ConfigFiles& files);

}  // namespace vxs::config
