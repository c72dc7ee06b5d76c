// Tests the text formats of the watch list and the quota usage.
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
  EXPECT_EQ(to_text(watcher), "1\t2\t3\t4\t5\t7\t8\tbelow\t/a\tt\txl\t6\n");
  watcher.token = "\t\nmore 1\\\xff";
  watcher.command = "a\tb";
  const Page<Watcher> page = parse_watchers(to_text(watcher) + to_text(Watcher()) + more_line(9));
  EXPECT_EQ(page.entries, (std::vector{watcher, Watcher()}));
  EXPECT_EQ(page.next, 9U);
}

TEST(WatcherText, ToleratesMissingAndAdditionalColumns) {
  const Page<Watcher> page = parse_watchers("1\t2\n3\t0\t0\t0\t0\t0\t0\there\t/\t\t\t0\tnew\n");
  EXPECT_EQ(page.entries,
            (std::vector<Watcher>{{.connection = 1, .domid = 2}, {.connection = 3, .path = "/"}}));
  EXPECT_EQ(page.next, std::nullopt);
}

TEST(DomainUsageText, HasFixedLinesAndRoundTrips) {
  const DomainUsage guest{.domid = 5,
                          .has_quotas = true,
                          .throttle_reasons = {"memory", "credits"},
                          .credits = -6,
                          .memory = {.nodes = 1, .transactions = 2, .watches = 3, .queue = 4},
                          .resources = {{"nodes", 7, 8, 9, 10, 11}}};
  const DomainUsage orphan{.domid = 5};
  EXPECT_EQ(to_text(guest),
            "domid 5\nlimited 1\nthrottled memory credits\ncredits -6\nmemory-parts 1 2 3 4\n"
            "nodes 7 8 9 10 11\n");
  EXPECT_EQ(to_text(orphan), "domid 5\nlimited 0\nthrottled\ncredits 0\nmemory-parts 0 0 0 0\n");
  const Page<DomainUsage> page = parse_domain_usage(to_text(guest) + to_text(orphan) +
                                                    omitted_instances_line(2) + more_line(6));
  EXPECT_EQ(page.entries, (std::vector{guest, orphan}));
  EXPECT_EQ(page.next, 6U);
}

TEST(DomainUsageText, SkipsUnknownLines) {
  const Page<DomainUsage> page = parse_domain_usage("limited 1\n\ndomid 3\nnew 1 2\n");
  EXPECT_EQ(page.entries, std::vector<DomainUsage>{{.domid = 3}});
  EXPECT_EQ(page.next, std::nullopt);
}

}  // namespace
}  // namespace vxs::client
