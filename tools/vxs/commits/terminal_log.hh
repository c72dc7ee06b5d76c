// The compact format that `vxs log` uses on a terminal. Lines are truncated to the terminal's
// width, and timestamps omit the part that they share with the previous entry.
#pragma once

#include <cstdint>
#include <string>

#include "store/history/reader/change_log.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

class TerminalLog {
 public:
  /// `out` and `repository` must outlive this object.
  TerminalLog(Output& out, const reader::Repository& repository, bool show_commit_ids)
      : out_(out), labels_(repository), show_commit_ids_(show_commit_ids) {}

  /// Prints the time, sequence number, author, VM and description of an entry, preceded by a date
  /// heading if the date differs from that of the previous entry.
  void write(const reader::LogEntry& entry);

 private:
  /// Returns the time of day, without the leading fields that equal those of the previous entry.
  [[nodiscard]] std::string abbreviate_time(const std::string& time);

  Output& out_;
  reader::VmLabels labels_;
  bool show_commit_ids_;
  std::string last_time_;  ///< time of the previous entry, such as "2026-12-19 22:35:32.237"
};

}  // namespace vxs::tools
