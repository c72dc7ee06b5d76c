// Marks the commits that `vxs report` has filtered (docs/reference/git-format.md, "Reports"). A
// report keeps the HistorySource of its original, so the mark is a suffix of the `Boot:` trailer.
#pragma once

#include <string_view>

namespace vxs::store {

inline constexpr std::string_view kReportSuffix = ".report";
inline constexpr std::string_view kVmReportSuffix = ".vm.report";
/// The `Marker:` of a report's last commit, whose `Reason:` describes the report's coverage.
inline constexpr std::string_view kReportEndMarker = "end of report";

[[nodiscard]] constexpr bool is_report(std::string_view boot_id) noexcept {
  return boot_id.ends_with(kReportSuffix);
}
/// Returns true for a report that omits the VMs and nodes that are unrelated to one VM.
[[nodiscard]] constexpr bool is_vm_report(std::string_view boot_id) noexcept {
  return boot_id.ends_with(kVmReportSuffix);
}

}  // namespace vxs::store
