// The options that several commands have. Each is defined once, so that it has one meaning.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/vxs/cli/command.hh"
#include "tools/vxs/selection/operands.hh"

namespace vxs::tools {

/// Adds --at REV.
void add_at_option(Command& command, std::string& revision);
void add_period_option(Command& command, bool& is_set);
/// Adds --by AUTHOR (selection/author_filter.hh).
void add_by_option(Command& command, std::vector<std::string>& authors);
/// Adds the FILTER operands and all options of `selection`.
void add_selection_options(Command& command, SelectionOptions& selection);
/// Removes the operands of the form -COUNT, which stands for --limit, and returns the last COUNT.
[[nodiscard]] std::optional<std::uint64_t> take_count_operand(std::vector<std::string>& operands);

}  // namespace vxs::tools
