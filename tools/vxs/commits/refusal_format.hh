// Formats a refused request (store/history/format/refusal.hh) for `vxs log`, `show` and `quota`.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "store/history/format/refusal.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/refusals.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commits/refusal_summary.hh"

namespace vxs::tools {

/// Returns a note such as "at least 12 refused requests were omitted, most recently from web1
/// (#80)".
[[nodiscard]] std::string describe_omissions(const store::reader::RefusalOmissions& omissions,
                                             store::reader::VmLabels& labels);

/// Returns the sentences that `vxs show` prints for a refusal, or none for any other commit.
[[nodiscard]] Result<std::vector<std::string>> explain_refusal(
    const store::reader::HistoryCommit& commit, store::reader::VmLabels& labels);
/// Returns a "denial" object, or null unless `commit` is a denied request for a node.
[[nodiscard]] Result<nlohmann::ordered_json> denial_json(const store::reader::HistoryCommit& commit,
                                                         store::reader::VmLabels& labels);

/// Returns the fields of a "refusal" object.
[[nodiscard]] nlohmann::ordered_json refusal_json(const store::Refusal& refusal);

}  // namespace vxs::tools
