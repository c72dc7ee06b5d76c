// Tests each quota in section G of docs/internals/conformance.md at its limit and one above it,
// using requests from a guest.
#include <algorithm>
#include <set>
#include <sstream>

#include "daemon/client/lists.hh"
#include "daemon/server/control/control_quota.hh"
#include "daemon/server/control/control_vxs_quota.hh"
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using config::Quota;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

TEST_F(QuotaTest, G2_NodeQuotaAllows8192Nodes) {
  for (int i = 1; i < 8192; ++i) {  // the domain path is the first node
    const bool allowed = quota_usage(guest, Quota::kNodes).used < 8192;
    ASSERT_EQ(mkdir(guest, "d" + std::to_string(i % 10) + "/" + std::to_string(i / 10)),
              allowed ? "OK" : "ENOSPC");
    if (quota_usage(guest, Quota::kNodes).used == 8192) break;
  }
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).used, 8192U);
  EXPECT_EQ(mkdir(guest, "more"), "ENOSPC");
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).exceeded, 1U);
  EXPECT_EQ(write(guest, "d1/0", "overwritten value"), "OK");  // G4
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"d1/0"})), "OK");
  EXPECT_EQ(mkdir(guest, "more"), "OK");
  EXPECT_EQ(write(dom0, "/local/domain/5/d2/by-dom0", ""), "OK");  // counted, but not rejected
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).used, 8193U);
  check_accounting();
}

TEST_F(QuotaTest, G10_J5_J24_NodeCountStaysCorrectAfterErrorsAbortsChownAndRelease) {
  set_quota(5, "nodes", 4);
  EXPECT_EQ(mkdir(guest, "a/b/c"), "OK");
  EXPECT_EQ(mkdir(guest, "d"), "ENOSPC");
  const auto id = start(guest);
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"a"}), id), "OK");
  EXPECT_EQ(mkdir(guest, "e/f/g", id), "OK");
  EXPECT_EQ(end(guest, id, "F"), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).used, 4U);
  auto& other = make_guest(6);
  // The node is now charged to domain 6 (G4).
  EXPECT_EQ(set_perms(dom0, "/local/domain/5/a/b", {"n6"}), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).used, 3U);
  EXPECT_EQ(quota_usage(other, Quota::kNodes).used, 2U);
  // This removes nodes of both owners.
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/local/domain/5/a"})), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kNodes).used, 1U);
  EXPECT_EQ(quota_usage(other, Quota::kNodes).used, 1U);
  check_accounting();

  server.remove_connection(guest);
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/local/domain/5"})), "OK");
  EXPECT_EQ(server.accounts().find({5, 0}), nullptr);
  check_accounting();
}

TEST_F(QuotaTest, G2_L20_WatchQuotaAllows512Watches) {
  for (int i = 0; i < 512; ++i) ASSERT_EQ(watch(guest, "w", std::to_string(i)), "OK");
  EXPECT_EQ(watch(guest, "w", "512"), "ENOSPC");
  EXPECT_EQ(watch(guest, "w", "127"), "EEXIST");  // B9: duplicates are checked before the quota
  EXPECT_EQ(call(guest, wire::kUnwatch, zstrings({"w", "0"})), "OK");
  EXPECT_EQ(watch(guest, "w", "512"), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kWatches).peak, 512U);
  EXPECT_EQ(call(guest, wire::kResetWatches, std::string(1, '\0')), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kWatches).used, 0U);
  check_accounting();
}

TEST_F(QuotaTest, G2_E10_TransactionQuotaAllows64Transactions) {
  std::uint32_t last = 0;
  for (int i = 0; i < 64; ++i) last = start(guest);
  EXPECT_EQ(call(guest, wire::kTransactionStart, zstrings({""})), "ENOSPC");
  EXPECT_EQ(end(guest, last, "F"), "OK");
  EXPECT_NE(call(guest, wire::kTransactionStart, zstrings({""})), "ENOSPC");
  check_accounting();
}

TEST_F(QuotaTest, G2_E10_Accessing1025NodesPoisonsTransaction) {
  const auto id = start(guest);
  // The 1024th accessed node is the domain path, which is the nearest existing ancestor.
  for (int i = 0; i < 1023; ++i) {
    ASSERT_EQ(read(guest, "n" + std::to_string(i), id), "ENOENT");
  }
  EXPECT_EQ(write(guest, "/local/domain/5", "known", id), "OK");
  EXPECT_EQ(read(guest, "n1023", id), "ENOSPC");
  EXPECT_EQ(read(guest, "n5", id), "ENOENT");
  EXPECT_EQ(end(guest, id), "ENOMEM");  // B13
  EXPECT_EQ(end(guest, id), "ENOENT");  // the transaction has ended
  EXPECT_EQ(quota_usage(guest, Quota::kTransactionNodes).peak, 1024U);
  EXPECT_EQ(quota_usage(guest, Quota::kTransactionNodes).exceeded, 1U);
  check_accounting();
}

TEST_F(QuotaTest, G2_RequestQuotaAllows4096RequestsPerTransaction) {
  const auto id = start(guest);
  for (int i = 0; i < 4096; ++i) ASSERT_EQ(read(guest, "/", id), "EACCES");
  EXPECT_EQ(read(guest, "/", id), "ENOSPC");
  EXPECT_EQ(quota_usage(guest, Quota::kTransactionRequests).exceeded, 1U);
  EXPECT_EQ(end(guest, id), "OK");
}

// netback watches up to four nodes per interface, and its directory has about 25 entries.
TEST_F(QuotaTest, G1_NetworkDriverDomainServes100GuestsWithTheDefaults) {
  std::vector<std::uint32_t> open;
  for (int domid = 100; domid < 200; ++domid) {
    const std::string backend = fmt::format("/local/domain/5/backend/vif/{}/0", domid);
    const std::string frontend = fmt::format("/local/domain/{}/device/vif/0", domid);
    for (int i = 0; i < 15; ++i)
      ASSERT_EQ(write(dom0, fmt::format("{}/setting-{}", backend, i), frontend), "OK");
    open.push_back(start(guest));
    for (int i = 0; i < 15; ++i)
      ASSERT_EQ(write(guest, fmt::format("{}/feature-{}", backend, i), "1", open.back()), "OK");
    for (const std::string& path : {frontend + "/state", frontend + "/request-multicast-control",
                                    backend + "/rate", backend + "/hotplug-status"}) {
      ASSERT_EQ(watch(guest, path, "FFFF888003A4C2C8"), "OK");
    }
    if (open.size() < 50) continue;
    for (const auto id : std::exchange(open, {})) ASSERT_EQ(end(guest, id), "OK");
  }
  EXPECT_THAT(observer.warnings, IsEmpty());
  check_accounting();
}

TEST_F(QuotaTest, G2_B8_2_PermissionQuotaAllows5Entries) {
  ASSERT_EQ(mkdir(guest, "a"), "OK");
  EXPECT_EQ(set_perms(guest, "a", {"n5", "r1", "r2", "r3", "r4"}), "OK");
  EXPECT_EQ(set_perms(guest, "a", {"n5", "r1", "r2", "r3", "r4", "r6"}), "ENOSPC");
  EXPECT_EQ(set_perms(guest, "a", {"junk", "r1", "r2", "r3", "r4", "r6"}), "ENOSPC");  // B8.2
  EXPECT_EQ(set_perms(dom0, "/local/domain/5/a", {"n5", "r1", "r2", "r3", "r4", "r6"}), "OK");
}

TEST_F(QuotaTest, G2_G3_NodeSizeQuotaAllows2048Bytes) {
  EXPECT_EQ(write(guest, "a", std::string(2048 - 24, 'x')), "OK");
  EXPECT_EQ(write(guest, "a", std::string(2048 - 23, 'x')), "ENOSPC");
  EXPECT_EQ(write(dom0, "/local/domain/5/a", std::string(4000, 'x')), "OK");
  EXPECT_EQ(write(guest, "a", "shorter"), "OK");
  ASSERT_EQ(mkdir(guest, "dir"), "OK");
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(mkdir(guest, fmt::format("dir/{:036}", i)), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kNodeSize).peak, 2048U);
  check_accounting();
}

TEST_F(QuotaTest, G1_C5_PathMaxIsPerDomain) {
  EXPECT_EQ(write(guest, std::string(200, 'x'), ""), "OK");
  set_quota(5, "path-max", 100);
  EXPECT_EQ(write(guest, std::string(100, 'x'), ""), "OK");
  EXPECT_EQ(write(guest, std::string(101, 'x'), ""), "EINVAL");
  EXPECT_EQ(quota_usage(guest, Quota::kPathMax).exceeded, 1U);
  EXPECT_EQ(write(make_guest(6), std::string(101, 'x'), ""), "OK");
}

TEST_F(QuotaTest, G6_G7_WriteAndWatchFailOneByteAboveMemoryQuota) {
  const auto used = quota_usage(guest, Quota::kMemory).used;
  const std::uint64_t path = std::string("/local/domain/5/a").size();
  // Allow for the new node. Earlier replies have been sent and are no
  // longer charged.
  set_quota(5, "memory", used + 24 + 10 + path);
  EXPECT_EQ(write(guest, "a", std::string(11, 'x')), "ENOMEM");
  EXPECT_EQ(write(guest, "a", std::string(10, 'x')), "OK");
  EXPECT_EQ(watch(guest, "w", "t"), "ENOMEM");
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"a"})), "OK");
  set_quota(5, "memory", used + path + 1);
  EXPECT_EQ(watch(guest, "w", "tt"), "ENOMEM");
  EXPECT_EQ(watch(guest, "w", "t"), "OK");
  EXPECT_EQ(quota_usage(guest, Quota::kMemory).used, used + path + 1);
  check_accounting();
}

TEST_F(QuotaTest, G6_MemoryQuotaRejectsOnlyLargeReplies) {
  ASSERT_EQ(write(guest, "sixteen", std::string(16, 'x')), "OK");
  ASSERT_EQ(write(guest, "seventeen", std::string(17, 'x')), "OK");
  const auto used = quota_usage(guest, Quota::kMemory).used;
  set_quota(5, "memory", used + 17 + 16);
  EXPECT_EQ(read(guest, "seventeen"), std::string(17, 'x'));
  set_quota(5, "memory", used + 17 + 15);
  EXPECT_EQ(read(guest, "seventeen"), "ENOMEM");
  set_quota(5, "memory", 1);
  EXPECT_EQ(read(guest, "sixteen"), std::string(16, 'x'));
  EXPECT_EQ(read(guest, "none"), "ENOENT");
}

TEST_F(QuotaTest, G6_D16_DropsEventsThatExceedMemoryQuota) {
  ASSERT_EQ(watch(guest, "w", "t"), "OK");
  (void)take_output(guest);
  const std::uint64_t event = 16 + 2 + 2;
  set_quota(5, "memory", quota_usage(guest, Quota::kMemory).used + 1000);
  ASSERT_EQ(write(dom0, "/local/domain/5/w", ""), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event w t"));
  set_quota(5, "memory", quota_usage(guest, Quota::kMemory).used + event);
  ASSERT_EQ(write(dom0, "/local/domain/5/w", ""), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event w t"));
  set_quota(5, "memory", quota_usage(guest, Quota::kMemory).used + event - 1);
  ASSERT_EQ(write(dom0, "/local/domain/5/w", ""), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
  check_accounting();
}

TEST_F(QuotaTest, G6_RingAboveMemoryQuotaIsThrottledUntilRepliesAreRead) {
  ASSERT_EQ(write(guest, "a", std::string(1000, 'x')), "OK");
  send_request(guest, wire::kRead, zstrings({"a"}));
  set_quota(5, "memory", 1100);
  EXPECT_FALSE(guest.ready());
  server.apply_throttling();
  EXPECT_TRUE(rings.throttled_domains[5]);
  (void)take_output(guest);
  server.apply_throttling();
  EXPECT_FALSE(rings.throttled_domains[5]);
  EXPECT_TRUE(guest.ready());
}

TEST_F(QuotaTest, G6_TransactionMemoryIsChargedToOwner) {
  const auto before = quota_usage(guest, Quota::kMemory).used;
  const auto id = start(guest);
  EXPECT_EQ(write(guest, "a", std::string(1000, 'x'), id), "OK");
  EXPECT_GE(quota_usage(guest, Quota::kMemory).used, before + 1000);
  check_accounting();
  set_quota(5, "memory", quota_usage(guest, Quota::kMemory).used + 500);
  EXPECT_EQ(write(guest, "b", std::string(1000, 'x'), id), "ENOMEM");
  EXPECT_EQ(end(guest, id), "OK");  // ENOMEM does not poison the transaction
  EXPECT_EQ(read(dom0, "/local/domain/5/b"), "ENOENT");
  check_accounting();
}

TEST_F(QuotaTest, G6_SoftMemoryQuotaOnlyWarns) {
  set_quota(5, "soft-memory", quota_usage(guest, Quota::kMemory).used + 1000);
  EXPECT_EQ(write(guest, "a", std::string(900, 'x')), "OK");
  EXPECT_THAT(observer.warnings, IsEmpty());
  EXPECT_EQ(write(guest, "b", std::string(900, 'x')), "OK");
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("domain 5 is using")));
}

TEST_F(QuotaTest, G1_SocketsAndPrivilegedRingsAreUnlimited) {
  daemon::Connection::Peer peer;
  peer.id = 77;
  peer.ring = true;  // dom0's kernel
  auto& kernel = with_output(server.add_connection(std::move(peer)));
  for (auto* connection : {&dom0, &kernel}) {
    EXPECT_EQ(connection->account, nullptr);
    for (int i = 0; i < 600; ++i) {
      ASSERT_EQ(watch(*connection, "/w", std::to_string(i)), "OK");
      (void)start(*connection);
    }
    EXPECT_EQ(write(*connection, "/big", std::string(4000, 'x')), "OK");
  }
}

TEST_F(QuotaTest, G1_ZeroIsUnlimited) {
  for (const char* name : {"nodes", "watches", "memory", "transactions", "transaction-nodes",
                           "node-permissions", "node-size", "outstanding"}) {
    set_quota(5, name, 0);
  }
  for (int i = 0; i < 8200; ++i) ASSERT_EQ(mkdir(guest, "n" + std::to_string(i)), "OK");
  for (int i = 0; i < 600; ++i) {
    ASSERT_EQ(watch(guest, "w", std::to_string(i)), "OK");
    (void)start(guest);
  }
  EXPECT_EQ(write(guest, "n1", std::string(3000, 'x')), "OK");
  EXPECT_EQ(set_perms(guest, "n2", {"n5", "r1", "r2", "r3", "r4", "r6", "r7"}), "OK");
  check_accounting();
}

TEST_F(QuotaTest, G8_B22_QuotasArePerDomainAndApplyImmediately) {
  auto& other = make_guest(6);
  set_quota(5, "watches", 1);
  EXPECT_EQ(watch(guest, "w", "1"), "OK");
  EXPECT_EQ(watch(guest, "w", "2"), "ENOSPC");
  EXPECT_EQ(watch(other, "w", "1"), "OK");
  EXPECT_EQ(watch(other, "w", "2"), "OK");
  set_quota(5, "watches", 2);
  EXPECT_EQ(watch(guest, "w", "2"), "OK");
}

TEST_F(QuotaTest, B13_SecondCommitFailsIfBothTogetherExceedNodeQuota) {
  set_quota(5, "nodes", 3);
  const auto first = start(guest);
  const auto second = start(guest);
  EXPECT_EQ(mkdir(guest, "a/b", first), "OK");
  EXPECT_EQ(mkdir(guest, "c/d", second), "OK");
  EXPECT_EQ(end(guest, first), "OK");
  EXPECT_EQ(end(guest, second), "ENOSPC");
  EXPECT_EQ(end(guest, second), "ENOENT");
  check_accounting();
}

TEST_F(QuotaTest, G6_RepeatedQuotaErrorsAreLoggedOncePer10Seconds) {
  set_quota(5, "watches", 1);
  EXPECT_EQ(watch(guest, "w", "1"), "OK");
  for (int i = 0; i < 500; ++i) EXPECT_EQ(watch(guest, "w", "2"), "ENOSPC");
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("watches quota (limit 1)")));
  EXPECT_EQ(quota_usage(guest, Quota::kWatches).exceeded, 500U);
}

TEST_F(QuotaTest, H2_ControlQuotaShowsCurrentAndPeakUsage) {
  ASSERT_EQ(watch(guest, "w", "1"), "OK");
  ASSERT_EQ(watch(guest, "w", "2"), "OK");
  ASSERT_EQ(call(guest, wire::kUnwatch, zstrings({"w", "2"})), "OK");
  const std::string text = control({"quota", "5"});
  EXPECT_THAT(text, testing::StartsWith("Domain 5:\n"));
  EXPECT_THAT(text, HasSubstr("nodes            :        1 (max        1)\n"));
  EXPECT_THAT(text, HasSubstr("watches          :        1 (max        2)\n"));
  EXPECT_THAT(control({"quota", "max"}), HasSubstr("watches          :        2\n"));
  EXPECT_THAT(control({"quota", "max", "-r"}), HasSubstr("watches          :        2\n"));
  EXPECT_THAT(control({"quota", "max"}), HasSubstr("watches          :        1"));
  EXPECT_EQ(control({"quota", "40000"}), "ENOENT");
}

TEST_F(QuotaTest, VxsQuotaReportsExceededQuotasInPages) {
  set_quota(5, "watches", 1);
  (void)watch(guest, "w", "1");
  (void)watch(guest, "w", "2");
  const auto usage =
      client::Page<client::DomainUsage>::parse(control({"vxs-quota", "5"})).value().entries.at(0);
  EXPECT_EQ(usage.domid, 5);
  EXPECT_TRUE(usage.has_quotas);
  EXPECT_THAT(usage.throttle_reasons, IsEmpty());
  EXPECT_EQ(usage.credits, 5);
  EXPECT_THAT(usage.resources,
              testing::Contains(client::ResourceUsage{"watches", 1, 1, 1, 1,
                                                      static_cast<std::uint64_t>(clock.now_us)}));
  for (DomId domid = 6; domid < 30; ++domid) (void)make_guest(domid);
  std::set<DomId> seen;
  for (std::string first = "0"; !first.empty();) {
    const std::string page = control({"vxs-quota", first});
    EXPECT_LE(page.size(), 4096U);
    const auto parsed = client::Page<client::DomainUsage>::parse(page).value();
    first = parsed.next ? std::to_string(*parsed.next) : "";
    for (const auto& entry : parsed.entries) EXPECT_TRUE(seen.insert(entry.domid).second) << page;
  }
  EXPECT_EQ(seen.size(), 26U);  // dom0 and 25 guests
}

TEST_F(QuotaTest, ListsDomainsThatExceededQuotaMostRecentFirst) {
  daemon::Connection& other = make_guest(6);
  (void)make_guest(7);
  EXPECT_THAT(daemon::quota_exceeded_domains(server.accounts()), IsEmpty());
  for (const DomId domid : std::initializer_list<DomId>{5, 6}) {
    set_quota(domid, "watches", 1);
    (void)watch(domid == 5 ? guest : other, "w", "1");
    (void)watch(domid == 5 ? guest : other, "w", "2");
    clock.now_us += 1'000'000;
  }
  EXPECT_THAT(daemon::quota_exceeded_domains(server.accounts()), ElementsAre(6, 5));
}

// Regression test: if earlier incarnations of a domid still owned nodes, a page of output could end
// partway through that domid. The next page is requested by domid, so the same page was returned
// again.
TEST_F(QuotaTest, Bug_VxsQuotaPagesEndAtDomidBoundaries) {
  for (Incarnation incarnation = 1; incarnation <= 20; ++incarnation) {
    const std::string path = "/orphan/" + std::to_string(incarnation);
    ASSERT_EQ(write(dom0, path, ""), "OK");
    const store::Change set_owner{.kind = store::ChangeKind::kSetPerms,
                                  .implicit = false,
                                  .path = path,
                                  .value = {},
                                  .perms = make_perms({{.domid = 6, .incarnation = incarnation}})};
    ASSERT_TRUE(head.commit(std::span(&set_owner, 1), journal.last_seq(), 0));
  }
  (void)make_guest(7);
  std::string first = "0";
  std::vector<DomId> domids;
  std::string all_pages;
  for (int pages = 0; !first.empty(); ++pages) {
    ASSERT_LT(pages, 10);
    const std::string page = control({"vxs-quota", first});
    EXPECT_LE(page.size(), 4096U);
    const auto parsed = client::Page<client::DomainUsage>::parse(page).value();
    first = parsed.next ? std::to_string(*parsed.next) : "";
    for (const auto& entry : parsed.entries) domids.push_back(entry.domid);
    all_pages += page;
  }
  EXPECT_EQ(std::count(domids.begin(), domids.end(), 7), 1);
  const auto incarnation_count = std::count(domids.begin(), domids.end(), 6);
  EXPECT_GT(incarnation_count, 3);
  EXPECT_THAT(all_pages, HasSubstr(client::omitted_instances_line(
                             static_cast<std::uint64_t>(20 - incarnation_count))));
}

}  // namespace
}  // namespace vxs::test
