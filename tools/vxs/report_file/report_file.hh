// The file that `vxs report` writes: a gzipped tar archive with a summary and a bare repository
// (docs/reference/git-format.md, "Reports"). A file that is read is treated as hostile.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"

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
/// Errors: kIo (unreadable, or not a report), kDamaged.
[[nodiscard]] Result<ReportHistory> read_report_file(const std::string& path);

/// A private temporary repository. It is removed even if this process is killed.
class UnpackedReport {
 public:
  /// REQUIRES: the process has one thread. Errors: kIo, and those of index_report_pack().
  [[nodiscard]] static Result<std::unique_ptr<UnpackedReport>> create(const ReportHistory& history);

  /// Takes ownership of a directory.
  explicit UnpackedReport(std::string path) : path_(std::move(path)) {}
  UnpackedReport(const UnpackedReport&) = delete;
  UnpackedReport& operator=(const UnpackedReport&) = delete;
  ~UnpackedReport();

  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  Result<void> start_remover();

  std::string path_;
  pid_t remover_ = -1;  ///< A child that removes the directory when `lifeline_` is closed.
  Descriptor lifeline_;
};

}  // namespace vxs::tools
