// The file that `vxs report` writes: a gzipped tar archive with a summary and a bare repository
// (docs/reference/git-format.md, "Reports"). A file that is read is treated as hostile.
#pragma once

#include <memory>
#include <string>

#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "tools/vxs/report_file/temporary_history.hh"

namespace vxs::tools {

/// The path of the summary in the archive.
inline constexpr const char* kReportSummary = "vxs-report/summary.txt";

/// The only data that is taken from a report's repository. Null IDs stand for absent refs.
struct ReportHistory {
  std::string pack{};
  store::ObjectId main{}, failed{};
  store::ObjectId shallow{};  ///< The root of `main`, if any period is missing.
};

/// Returns the contents of the file. Errors: those of index_report_pack().
[[nodiscard]] Result<std::string> format_report_file(const std::string& summary,
                                                     const ReportHistory& history);
/// Returns false if the file is readable and begins with something else.
[[nodiscard]] bool may_be_report_file(const std::string& path);
/// Errors: kIo (unreadable, or not a report), kDamaged.
[[nodiscard]] Result<ReportHistory> read_report_file(const std::string& path);
/// Errors: kIo, and those of index_report_pack().
[[nodiscard]] Result<std::unique_ptr<TemporaryHistory>> unpack_report(const ReportHistory& history);

}  // namespace vxs::tools
