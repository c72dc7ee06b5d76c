#include "tools/vxs/conversion/log_coverage.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/tree_view.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"

namespace vxs::tools {

Result<LogCoverage> compare_guests(const store::reader::Repository& log,
                                   const store::reader::HistoryCommit& head,
                                   const GuestNames& before, const GuestNames& after) {
  constexpr std::size_t kMaxNames = 5;
  const store::reader::TreeView tree(log, head.tree);
  LogCoverage coverage;
  DomId newest = 0;
  if (const auto domains = VXS_TRY(tree.find(xen::kDomainsPath))) {
    const auto children = VXS_TRY(tree.children(*domains));
    for (const store::reader::HistoryChild& child : children) {
      const DomId domid = parse_integer<DomId>(child.name).value_or(0);
      const std::string name = domid == 0 ? "" : store::reader::vm_name_in(tree, domid);
      if (name.empty()) continue;
      newest = std::max(newest, domid);
      // A short-lived VM may have existed only while the log was read.
      if (before == after && !after.contains(domid)) {
        coverage.contradiction = fmt::format("it shows {}, which no longer exists",
                                             store::reader::vm_label(name, domid));
      }
    }
  }
  std::size_t count = 0;
  std::string names;
  for (const auto& [domid, name] : after) {
    if (!store::reader::vm_name_in(tree, domid).empty() || !before.contains(domid)) continue;
    const std::string shown = store::format_vm_name(name);
    // Xen assigns domids in ascending order.
    if (!head.source().is_excerpt() || (newest != 0 && domid > newest))
      coverage.contradiction = "it lacks the start of " + store::reader::vm_label(shown, domid);
    if (++count <= kMaxNames) names += (count == 1 ? "" : ", ") + shown;
  }
  if (count != 0) {
    coverage.omitted = fmt::format("{} ({}{})", plural(count, "running VM"), names,
                                   count > kMaxNames ? ", ..." : "");
  }
  return coverage;
}

}  // namespace vxs::tools
