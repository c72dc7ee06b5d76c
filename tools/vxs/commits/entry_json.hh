// The JSON object for one entry of `vxs log` or `vxs show`.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "store/base/result.hh"
#include "store/history/reader/attempts.hh"
#include "store/history/reader/races.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Returns the fields of a "commit" object. `with_changes` fills in "changes", except for a record
/// of a squashed or aggregate commit, which has "requests" instead. Otherwise trees are read only
/// if the commit does not list all its requests. Errors: kIo, kDamaged.
[[nodiscard]] Result<nlohmann::ordered_json> entry_json(const reader::HistoryCommit& commit,
                                                        reader::VmLabels& labels, bool with_changes,
                                                        const std::optional<reader::Race>& race,
                                                        reader::RetryOutcomes& retries);

}  // namespace vxs::tools
