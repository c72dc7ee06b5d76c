// The text of the files `epochs` and `missing`, which a manifest also uses.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/epochs.hh"
#include "store/history/format/missing_periods.hh"

namespace vxs::store {

[[nodiscard]] std::string format_epochs(std::span<const Epoch> epochs);
/// The result is empty if any line is invalid.
[[nodiscard]] std::vector<Epoch> parse_epochs(std::string_view text);

[[nodiscard]] std::string format_missing_periods(std::span<const MissingPeriod> periods);
[[nodiscard]] std::vector<MissingPeriod> parse_missing_periods(std::string_view text);
/// Durably replaces the file, unless it is unchanged. Error: kIo.
[[nodiscard]] Result<void> write_missing_periods(RepositoryFiles& files,
                                                 std::span<const MissingPeriod> periods);

}  // namespace vxs::store
