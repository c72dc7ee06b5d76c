#include <gtest/gtest.h>

#include "store/history/format/change_description.hh"
#include "store/history/format/message_parts.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

TEST(HistoryMessage, QuotesAndTruncatesValues) {
  EXPECT_EQ(format_value(""), "\"\"");
  EXPECT_EQ(format_value("4"), "4");
  EXPECT_EQ(format_value("/local/domain/0"), "/local/domain/0");
  EXPECT_EQ(format_value("two words"), "\"two words\"");
  EXPECT_EQ(format_value("\x1b[31m\n"), "\"\\x1b[31m\\n\"");
  EXPECT_EQ(format_value(std::string(49, 'a')), std::string(48, 'a') + "…");
}

TEST(HistoryMessage, GuestCannotAttributeItsNodesToAnotherVm) {
  for (const xen::VmDirectory& row : xen::kVmDirectories) {
    if (row.parent != xen::Area::kDomain) continue;
    const std::string path =
        xen::domain_path(7)
            .append(row.prefix)
            .append(row.naming == xen::Naming::kDomid ? "5/state" : "vif/5/0/state");
    FormattedChange change{};
    change.path = path;
    MessageParts parts;
    parts.origin.domid = 7;
    parts.changes = {&change, 1};
    parts.is_unconfirmed = has_unconfirmed_backend(parts, [](auto, auto) { return false; });
    EXPECT_EQ(affected_vm(path, parts), 7) << path;
  }
}

}  // namespace
}  // namespace vxs::store
