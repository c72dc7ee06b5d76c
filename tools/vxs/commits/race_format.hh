// Formats the signs of a race (store/history/reader/races.hh) for `vxs log` and `vxs show`.
#pragma once

#include <optional>

#include <nlohmann/json_fwd.hpp>

#include "store/history/reader/races.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Returns a note such as "suspected race: 3 ms after #7 by attach[812] wrote /tool/a".
[[nodiscard]] StyledText describe_race(const reader::Race& race, reader::VmLabels& labels);

/// Returns the field "races" of an entry.
[[nodiscard]] nlohmann::ordered_json races_json(const std::optional<reader::Race>& race,
                                                reader::VmLabels& labels);

}  // namespace vxs::tools
