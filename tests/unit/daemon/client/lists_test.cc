// Tests the wire formats of the watch list and the quota usage.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "daemon/client/lists.hh"

namespace vxs::client {
namespace {

TEST(WatcherText, HasFixedColumnsAndRoundTrips) {
  Watcher watcher{.connection = 1,
                  .domid = 2,
                  .pid = 3,
                  .command = "xl",
                  .events = {.sent = 4, .merged = 5, .coalesced = 6, .dropped = 7, .unread = 8},
                  .is_descendant = true,
                  .path = "/a",
                  .token = "t"};
  EXPECT_EQ(to_text(watcher), "[1,2,3,\"xl\",[4,5,6,7,8],true,\"/a\",\"t\"]\n");
  watcher.token = "\t\nmore 1\\\xff";
  watcher.command = "a\tb";
  const auto page =
      Page<Watcher>::parse(to_text(watcher) + to_text(Watcher()) + more_line(9)).value();
  EXPECT_EQ(page.entries, (std::vector{watcher, Watcher()}));
  EXPECT_EQ(page.next, 9U);
}

TEST(ListText, IgnoresAdditionalColumns) {
  const auto page = Page<OwnedSubtree>::parse(R"(["/a",1,2,"new"])").value();
  EXPECT_EQ(page.entries, (std::vector<OwnedSubtree>{{"/a", 1, 2}}));
  EXPECT_EQ(page.next, std::nullopt);
  EXPECT_TRUE(Page<OwnedSubtree>::parse("").value().entries.empty());
}

TEST(ListText, KeepsNestedEntries) {
  const ClientActivity activity{.command = "xl", .callers = {{"a\tb", 5, 6, 7.5}}};
  EXPECT_EQ(Page<ClientActivity>::parse(to_text(activity)).value().entries.at(0), activity);
}

TEST(ListText, RejectsMissingAndMalformedColumns) {
  for (const char* line :
       {R"(["/a",1])", R"(["/a",1,-2])", "[0,1,2]", R"({"more":""})", "{}", "x"}) {
    EXPECT_FALSE(Page<OwnedSubtree>::parse(line)) << line;
  }
}

TEST(DomainUsageText, HasFixedColumnsAndRoundTrips) {
  const DomainUsage guest{.domid = 5,
                          .has_quotas = true,
                          .throttle_reasons = {"memory", "credits"},
                          .credits = -6,
                          .memory = {.nodes = 1, .transactions = 2, .watches = 3, .queue = 4},
                          .resources = {{"nodes", 7, 8, 9, 10, 11}}};
  const DomainUsage orphan{.domid = 5};
  EXPECT_EQ(to_text(guest), R"([5,true,["memory","credits"],-6,[1,2,3,4],[["nodes",7,8,9,10,11]]])"
                            "\n");
  const auto page = Page<DomainUsage>::parse(to_text(guest) + to_text(orphan) +
                                             omitted_instances_line(2) + more_line(6))
                        .value();
  EXPECT_EQ(page.entries, (std::vector{guest, orphan}));
  EXPECT_EQ(page.next, 6U);
}

}  // namespace
}  // namespace vxs::client
