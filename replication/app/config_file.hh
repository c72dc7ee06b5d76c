// Parses the sections of vxenstored.toml that configure vxenstored-replicate.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::replication {

struct ConfigValue {
  std::string section;  ///< "replication", "ha-store" or "fleet.NAME"
  std::string key;
  /// One string per array element. Booleans are "true" or "false".
  std::vector<std::string> values;
};
/// Returns the values in [replication], [ha-store] and every [fleet.NAME]. Fails with "LINE:
/// MESSAGE" if the text is not valid TOML, or if a value is not a string, an integer, a boolean or
/// an array of these.
[[nodiscard]] Result<std::vector<ConfigValue>> parse_config_text(std::string_view text);

}  // namespace vxs::replication
