// Builds the history of a report (docs/reference/git-format.md, "Reports").
#pragma once

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/repository.hh"
#include "tools/vxs/report/anonymiser.hh"
#include "tools/vxs/report/scope.hh"
#include "tools/vxs/report_file/report_file.hh"

namespace vxs::tools {

struct FilteredHistory {
  ReportHistory history{};
  std::string coverage{};  ///< Completes "this report covers ...".
};

/// The error for a history that exceeds the limits of its recipient.
[[nodiscard]] tl::unexpected<Error> report_too_large();

/// Errors: kIo, kDamaged, kRejected (the result is too large).
[[nodiscard]] Result<FilteredHistory> filter_history(const store::reader::Repository& repository,
                                                     const ReportScope& scope,
                                                     Anonymiser& anonymiser);

}  // namespace vxs::tools
