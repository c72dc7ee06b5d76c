// Describes a refused request (store/history/format/refusal.hh) in one line.
#pragma once

#include <string>

#include "store/history/format/refusal.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/vm.hh"

namespace vxs::tools {

[[nodiscard]] bool has_invalid_path(const store::Refusal& refusal);

/// Returns one escaped line, such as "WRITE web1:control/shutdown refused 50 times: permission
/// denied (EACCES)". `commit` is the domain event, and determines the VM name in the path.
[[nodiscard]] std::string describe_refusal(const store::Refusal& refusal,
                                           const store::reader::HistoryCommit& commit,
                                           store::reader::VmLabels& labels);

}  // namespace vxs::tools
