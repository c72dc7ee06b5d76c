// Tests which refused requests are written to the journal, and at what rate.
#include <algorithm>
#include <cerrno>
#include <numeric>

#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using store::RefusalLimiter;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::StartsWith;

class Refusals : public QuotaTest {
 protected:
  static constexpr std::int64_t kSecond = 1'000'000, kHour = 3600 * kSecond;

  Refusals() {
    for (const char* directory : {"control", "device", "error", "backend", "attr"}) {
      const std::string path = std::string("/local/domain/5/") + directory;
      EXPECT_EQ(write(dom0, path, ""), "OK");
      EXPECT_EQ(set_perms(dom0, path, {"n0"}), "OK");
    }
  }
  void advance(std::int64_t us) {
    clock.now_us += us;
    (void)server.tick();
  }
  /// Returns the refusals that were recorded since the last call.
  Texts take_refusals() {
    Texts texts;
    for (const auto& refusal : std::exchange(journal.refusals, {})) texts.push_back(refusal.text);
    return texts;
  }
};

TEST_F(Refusals, DenialIsRecordedAtOnceOrCountedAsOmitted) {
  for (int i = 0; i < 50; ++i) ASSERT_EQ(write(guest, "control/shutdown", ""), "EACCES");
  const std::string denial = "5 WRITE /local/domain/5/control/shutdown EACCES 1";
  const std::string omission = "5 OMITTED /local/domain/5/control/shutdown unknown ";
  EXPECT_THAT(take_refusals(), ElementsAre(denial, denial, denial, omission + "1"));
  EXPECT_EQ(journal.requests.back(), store::RequestId{}) << "a restart must not reply OK";
  EXPECT_EQ(server.refusals().omitted_count(), 47U);
  advance(kHour);
  EXPECT_THAT(take_refusals(), ElementsAre(omission + "46"));
  advance(kHour);
  EXPECT_THAT(take_refusals(), IsEmpty());
}

TEST_F(Refusals, DisabledRingIsRecordedAtALimitedRateAndAlwaysWithItsEnd) {
  server.reset_ring(guest);
  EXPECT_THAT(take_refusals(), IsEmpty());
  for (int i = 0; i < 50; ++i) {
    server.disable_ring(guest, protocol::ErrorCode::k2big);
    server.reset_ring(guest);
  }
  const std::string start = "5 RING  E2BIG 1", end = "5 RING  EISCONN 1";
  EXPECT_THAT(take_refusals(), ElementsAre(start, end, start, end, start, end,
                                           "5 OMITTED /local/domain/5 unknown 1"));
}

TEST_F(Refusals, FailedRequestsCannotHideADisabledRing) {
  for (char name = 'a'; name <= 'z'; ++name)
    ASSERT_EQ(read(guest, fmt::format("{}/in.valid", name)), "EINVAL");
  ASSERT_NE(server.refusals().omitted_count(), 0U);
  (void)take_refusals();
  server.disable_ring(guest, protocol::ErrorCode::k2big);
  EXPECT_THAT(take_refusals(), ElementsAre("5 RING  E2BIG 1"));
}

TEST_F(Refusals, OnlyRoutineErrorsAreNotRecorded) {
  EXPECT_EQ(read(guest, "missing"), "ENOENT");
  EXPECT_EQ(read(guest, "key secret"), "EINVAL");  // The record ends at the space.
  EXPECT_EQ(read(dom0, "/missing"), "ENOENT");
  EXPECT_EQ(call(dom0, wire::kWrite, "/path-and-value"), "EINVAL");
  EXPECT_EQ(write(dom0, "/a.b", "value", start(dom0)), "EINVAL");
  EXPECT_THAT(take_refusals(), ElementsAre("5 READ /local/domain/5/key  EINVAL 1",
                                           "0 WRITE  EINVAL 1", "0 WRITE /a.b EINVAL 1"));
  EXPECT_EQ(server.counters().errors, 5U);
  EXPECT_EQ(server.counters().refusals, 0U);
}

TEST_F(Refusals, PollingLeavesRoomForAnotherRefusal) {
  for (int port = 0; port < 2000; ++port) {
    ASSERT_EQ(read(guest, "/vchan/ready"), "EACCES");
    ASSERT_EQ(read(guest, fmt::format("/vchan/{}/ring-ref", port)), "EACCES");
    advance(10 * kSecond);
    if (port % 500 != 20) continue;
    const std::string path = fmt::format("/vchan/{}/event-channel", port);
    ASSERT_EQ(read(guest, path), "EACCES");
    EXPECT_EQ(take_refusals().back(), "5 READ " + path + " EACCES 1");
  }
}

TEST_F(Refusals, NeitherQueriesNorChangingNamesLiftTheLimit) {
  for (int i = 0; i < 1000; ++i) {
    dom0.set_process(i + 1, fmt::format("name-{}", i));
    ASSERT_EQ(read(dom0, "/a.b"), "EINVAL");
    server.refusals().flush_for_query();
  }
  EXPECT_LT(take_refusals().size(), daemon::RefusalRecorder::kMaxPrograms + 16);
}

TEST_F(Refusals, RecordDoesNotRevealWhetherAnUnreadableNodeExists) {
  ASSERT_EQ(write(dom0, "/secret/exists", ""), "OK");
  for (const char* path : {"/secret/exists", "/secret/missing"}) {
    const Seq before = journal.last_seq();
    EXPECT_EQ(read(guest, path), "EACCES");
    EXPECT_EQ(journal.last_seq(), before + 1) << path;
  }
}

TEST_F(Refusals, NamesEachQuotaAndItsLimit) {
  const auto expect_hit = [&](const std::string& reply, const std::string& expected) {
    EXPECT_THAT(take_refusals(), ElementsAre(expected));
    EXPECT_NE(expected.find(' ' + reply + ' '), std::string::npos) << reply;
    advance(kHour);
  };
  ASSERT_EQ(write(guest, "big", std::string(1000, 'v')), "OK");
  set_quota(5, "nodes", 2);
  expect_hit(mkdir(guest, "a"), "5 MKDIR /local/domain/5/a ENOSPC nodes=2 1");
  set_quota(5, "watches", 1);
  ASSERT_EQ(watch(guest, "a", "t"), "OK");
  expect_hit(watch(guest, "@releaseDomain", "t"), "5 WATCH @releaseDomain ENOSPC watches=1 1");
  expect_hit(write(guest, "big", std::string(3000, 'v')),
             "5 WRITE /local/domain/5/big ENOSPC node-size=2048 1");
  expect_hit(set_perms(guest, "big", {"n5", "r1", "r2", "r3", "r4", "r6"}),
             "5 SET_PERMS /local/domain/5/big ENOSPC node-permissions=5 1");
  expect_hit(read(guest, '/' + std::string(3000, 'p')),
             "5 READ /" + std::string(199, 'p') + " EINVAL path-max=2048 1");
  set_quota(5, "transactions", 1);
  const auto id = start(guest);
  expect_hit(call(guest, wire::kTransactionStart, zstrings({""})),
             "5 TRANSACTION_START  ENOSPC transactions=1 1");
  ASSERT_EQ(end(guest, id, "F"), "OK");
  const auto memory = quota_usage(guest, config::Quota::kMemory).used + 500;
  set_quota(5, "memory", memory);
  expect_hit(read(guest, "big"),
             fmt::format("5 READ /local/domain/5/big ENOMEM memory={} 1", memory));
  EXPECT_EQ(read(guest, "missing"), "ENOENT");
  EXPECT_THAT(take_refusals(), IsEmpty()) << "the earlier hit belongs to another request";
}

TEST_F(Refusals, RefusalsInTransactionsAreRecorded) {
  set_quota(5, "nodes", 2);
  const auto id = start(guest);
  EXPECT_EQ(write(guest, "device/x", "", id), "EACCES");
  EXPECT_EQ(write(guest, "a/b", "", id), "ENOSPC");
  EXPECT_EQ(write(guest, "c", "", id), "OK");
  EXPECT_EQ(write(guest, "d", ""), "OK");
  EXPECT_EQ(end(guest, id), "ENOSPC");
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/device/x EACCES 1",
                                           "5 WRITE /local/domain/5/a/b ENOSPC nodes=2 1",
                                           "5 TRANSACTION_END  ENOSPC nodes=2 1"));
}

TEST_F(Refusals, FloodHidesNeitherOtherAreasNorQuotaHitsNorOtherGuests) {
  auto& other = make_guest(6);
  for (int i = 0; i < 1000; ++i) {
    ASSERT_EQ(write(guest, "attr/" + std::to_string(i), ""), "EACCES");
    ASSERT_EQ(read(guest, "device/" + std::to_string(i)), "EACCES");
    ASSERT_EQ(call(guest, wire::kRm, zstrings({"backend/" + std::to_string(i)})), "EACCES");
  }
  EXPECT_LE(std::ssize(take_refusals()), 3 * RefusalLimiter::kBurst);
  for (const std::string area : {"device", "backend", "control", "error"}) {
    ASSERT_EQ(write(guest, area + "/x", ""), "EACCES");
    EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/" + area + "/x EACCES 1"));
  }
  set_quota(5, "nodes", 1);
  ASSERT_EQ(write(guest, "x", ""), "ENOSPC");
  ASSERT_EQ(write(other, "/local/domain/5/attr/1", ""), "EACCES");
  EXPECT_THAT(take_refusals(), ElementsAre(StartsWith("5 WRITE"), StartsWith("6 WRITE")));
}

TEST_F(Refusals, EndlessRepeatsBackOffAndLeaveRoomForNewRefusal) {
  for (std::int64_t time = 0; time < 10 * kHour; time += 5 * kSecond) {
    ASSERT_EQ(write(guest, "control/feature-x", "1"), "EACCES");
    advance(5 * kSecond);
  }
  // Three records in 80 minutes, and an hourly omission.
  EXPECT_LE(take_refusals().size(), 3U * 8 + 11);
  ASSERT_EQ(write(guest, "control/shutdown", ""), "EACCES");
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/control/shutdown EACCES 1"));
}

TEST_F(Refusals, QuotaHitStaysVisibleForHours) {
  set_quota(5, "nodes", 1);
  std::int64_t last_event_us = clock.now_us;
  for (std::int64_t time = 0; time < 3 * kHour; time += kSecond) {
    ASSERT_EQ(write(guest, "data", ""), "ENOSPC");
    advance(kSecond);
    if (!take_refusals().empty()) last_event_us = clock.now_us;
    ASSERT_LE(clock.now_us - last_event_us, RefusalLimiter::kQuotaPeriodUs);
  }
  ASSERT_EQ(write(guest, "new", ""), "ENOSPC");
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/new ENOSPC nodes=1 1"));
  advance(5 * kHour);
  (void)take_refusals();
  ASSERT_EQ(write(guest, "data", ""), "ENOSPC");
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/data ENOSPC nodes=1 1"));
}

TEST_F(Refusals, HostileGuestIsLimitedToFixedRateAndNoCountIsLost) {
  constexpr int kMinutes = 60;
  for (int step = 0; step < kMinutes * 6; ++step) {
    for (const std::string area : {"device", "backend", "control", "error", "attr"}) {
      for (int i = 0; i < 3; ++i) {
        const std::string path = fmt::format("{}/{}-{}{}", area, step, i, std::string(300, 'p'));
        ASSERT_EQ(read(guest, path), "EACCES");
        ASSERT_EQ(write(guest, path, ""), "EACCES");
        ASSERT_EQ(read(guest, path + std::string(2000, 'p')), "EINVAL");
      }
    }
    advance(10 * kSecond);
  }
  EXPECT_LE(journal.refusals.size(), 15 * RefusalLimiter::kBurst + 7 * kMinutes);
  EXPECT_GT(journal.refusals.size(), 7U * kMinutes);
  EXPECT_LT(journal.frame_sizes.back(), 300U);
  EXPECT_LE(observer.warnings.size(), kMinutes * 6U);
  for (int i = 0; i < 3; ++i) advance(kHour);
  std::uint64_t recorded = 0;
  for (const auto& refusal : journal.refusals) recorded += refusal.count;
  EXPECT_EQ(recorded, server.counters().refusals);
}

TEST_F(Refusals, CountsWhileJournalIsFailing) {
  journal.append_errno = ENOSPC;
  ASSERT_EQ(write(dom0, "/x", ""), "ENOSPC");
  EXPECT_EQ(write(guest, "control/shutdown", ""), "EACCES");
  advance(kSecond);
  EXPECT_EQ(server.log().rejected_count(), 1U);
  journal.append_errno = 0;
  advance(kSecond);
  EXPECT_THAT(take_refusals(),
              testing::UnorderedElementsAre("5 OMITTED /local/domain/5/control/shutdown unknown 1",
                                            "0 OMITTED /x unknown 1"));
}

TEST_F(Refusals, CountOutlivesTheConnection) {
  for (int i = 0; i < 10; ++i) ASSERT_EQ(write(guest, "attr", ""), "EACCES");
  (void)take_refusals();
  server.remove_connection(guest);
  server.refusals().flush_for_query();
  EXPECT_THAT(take_refusals(), ElementsAre("5 OMITTED /local/domain/5/attr unknown 6"));
}

TEST_F(Refusals, EachRequestTypeIsRecordedWithItsPath) {
  ASSERT_EQ(call(guest, wire::kDirectoryPart, zstrings({"attr", "0"})), "EACCES");
  ASSERT_EQ(call(guest, wire::kUnwatch, zstrings({std::string(2049, 'p'), "t"})), "EINVAL");
  EXPECT_THAT(take_refusals(), ElementsAre("5 DIRECTORY_PART /local/domain/5/attr EACCES 1",
                                           StartsWith("5 UNWATCH /local/domain/5/ppp")));
}

TEST_F(Refusals, GrowingAnotherGuestsNodeCountsAgainstTheOwnersMemory) {
  auto& owner = make_guest(6);
  ASSERT_EQ(write(owner, "shared", ""), "OK");
  ASSERT_EQ(set_perms(owner, "shared", {"b6"}), "OK");
  set_quota(6, "memory", 1000);
  EXPECT_EQ(write(guest, "/local/domain/6/shared", std::string(1000, 'v')), "ENOMEM");
  EXPECT_EQ(quota_usage(owner, config::Quota::kMemory).exceeded, 1U);
  EXPECT_EQ(quota_usage(guest, config::Quota::kMemory).exceeded, 0U);
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/6/shared ENOMEM memory=1000 1"));
}

TEST_F(Refusals, CommitIsRefusedIfDom0GaveTheGuestNodesInTheMeantime) {
  set_quota(5, "nodes", 3);
  const auto id = start(guest);
  ASSERT_EQ(mkdir(guest, "a/b", id), "OK");
  ASSERT_EQ(mkdir(dom0, "/local/domain/5/gift"), "OK");
  EXPECT_EQ(end(guest, id), "ENOSPC");
  check_accounting();
}

TEST_F(Refusals, CommitIsRefusedIfTheNodeQuotaWasLoweredInTheMeantime) {
  const auto id = start(guest);
  ASSERT_EQ(mkdir(guest, "a/b", id), "OK");
  set_quota(5, "nodes", 2);
  EXPECT_EQ(end(guest, id), "ENOSPC");
  EXPECT_THAT(take_refusals(), ElementsAre("5 TRANSACTION_END  ENOSPC nodes=2 1"));
}

TEST_F(Refusals, SoftMemoryQuotaOfZeroNeverWarns) {
  set_quota(5, "soft-memory", 0);
  ASSERT_EQ(write(guest, "a", std::string(1000, 'v')), "OK");
  EXPECT_THAT(observer.warnings, IsEmpty());
}

TEST_F(Refusals, SameRequestIsRecordedAgainForAnotherQuotaValue) {
  for (const std::uint64_t limit : {100U, 200U}) {
    set_quota(5, "node-size", limit);
    ASSERT_EQ(write(guest, "a", std::string(300, 'v')), "ENOSPC");
  }
  EXPECT_THAT(take_refusals(), ElementsAre("5 WRITE /local/domain/5/a ENOSPC node-size=100 1",
                                           "5 WRITE /local/domain/5/a ENOSPC node-size=200 1"));
}

TEST_F(Refusals, OverlongPathThatIsTruncatedAtASlashIsStillRecorded) {
  const std::string directory = '/' + std::string(store::kMaxRefusedPathBytes - 2, 'd');
  ASSERT_EQ(read(guest, directory + '/' + std::string(2048, 'n')), "EINVAL");
  EXPECT_THAT(take_refusals(), ElementsAre("5 READ " + directory + " EINVAL path-max=2048 1"));
}

TEST_F(Refusals, DroppedEventsAreRecordedAsAHitOfTheMemoryQuota) {
  set_quota(5, "memory", 12345);
  const Texts expected{"5 WATCH_EVENT  ENOMEM memory=12345 1"};
  daemon::RefusalRecorder& recorder = server.refusals();
  for (const auto flush : {&daemon::RefusalRecorder::tick, &daemon::RefusalRecorder::flush,
                           &daemon::RefusalRecorder::flush_for_query}) {
    guest.account->record_dropped_events();
    (recorder.*flush)();
    EXPECT_EQ(take_refusals(), expected);
    advance(5 * kHour);
  }
  guest.account->record_dropped_events();
  server.force_record_state(store::DomainRemoved{.domid = 5});
  EXPECT_EQ(take_refusals(), expected);
}

TEST_F(Refusals, CountIsRecordedAtExitAndBeforeItsDomainIsRemoved) {
  auto& other = make_guest(6);
  const auto refuse = [&](int count) {
    for (int i = 0; i < count; ++i) {
      for (auto* client : {&guest, &other}) ASSERT_EQ(write(*client, "/a", ""), "EACCES");
    }
    (void)take_refusals();
  };
  refuse(10);
  server.refusals().flush();
  EXPECT_THAT(take_refusals(), ElementsAre("5 OMITTED /a unknown 6", "6 OMITTED /a unknown 6"));
  refuse(2);
  server.force_record_state(store::DomainRemoved{.domid = 5});
  EXPECT_THAT(take_refusals(), ElementsAre("5 OMITTED /a unknown 2"));
}

TEST_F(Refusals, QueriesRecordCountsInABurstAndThenFourTimesAnHour) {
  const auto recorded_by_queries = [&] {
    std::size_t count = 0;
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(write(guest, "/a", ""), "EACCES");
      (void)take_refusals();
      for (int query = 0; query < 2; ++query) server.refusals().flush_for_query();
      count += take_refusals().size();
    }
    return count;
  };
  EXPECT_EQ(recorded_by_queries(), 8U);
  clock.now_us += kHour / 4 - 1;
  EXPECT_EQ(recorded_by_queries(), 0U);
  clock.now_us += 1;
  EXPECT_EQ(recorded_by_queries(), 1U);
}

TEST_F(Refusals, EachProgramOfEachHostHasItsOwnLimitAndAToolCountsForItsCaller) {
  std::string author;
  journal.on_append = [&](const store::Record& record) {
    const store::Origin& by = std::get<store::StateRecord>(record).watcher;
    author = fmt::format("{}/{} {}@{} {}", by.pid, by.uid, by.command, by.host, by.started_by);
  };
  const auto records_of = [&](const char* command, const char* host, const char* caller) {
    auto& client = connect();
    client.set_process(12, command);
    client.set_forwarded(host, 34);
    client.set_started_by_lookup([caller] { return std::string("pid=1 command=") + caller; });
    for (int i = 0; i < 4; ++i) EXPECT_EQ(read(client, "/a.b"), "EINVAL");
    advance(2 * kSecond);
    return take_refusals().size();
  };
  EXPECT_EQ(records_of("xl", "a", "sh"), 4U);
  EXPECT_EQ(author, "12/34 xl@a pid=1 command=sh") << "the omission names its client too";
  EXPECT_EQ(records_of("xl", "a", "cron"), 0U);
  EXPECT_EQ(records_of("xl", "b", "sh"), 4U);
  EXPECT_EQ(records_of("xenstore-read", "a", "vif"), 4U);
  EXPECT_EQ(records_of("xenstore-list", "a", "vif"), 0U);
  EXPECT_EQ(records_of("xenstore-read", "a", "block"), 4U);
  for (std::size_t i = 4; i <= daemon::RefusalRecorder::kMaxPrograms; ++i)
    ASSERT_EQ(records_of(std::to_string(i).c_str(), "a", "sh"), 4U) << i;
  EXPECT_EQ(records_of("another", "a", "sh"), 0U) << "further programs share one limit";
  for (int i = 0; i < 2; ++i) advance(2 * kHour);
  (void)take_refusals();
  for (const char* command : {"new", "newer"}) EXPECT_EQ(records_of(command, "a", "sh"), 4U);
}

TEST_F(Refusals, PermissionAndQuotaErrorsOfGuestsCountAsRefusedRequests) {
  set_quota(5, "nodes", 1);
  EXPECT_EQ(write(guest, "/a", ""), "EACCES");
  EXPECT_EQ(write(guest, "a", ""), "ENOSPC");
  EXPECT_EQ(call(connect(7), wire::kRm, zstrings({"/local"})), "EACCES") << "has no account";
  EXPECT_EQ(server.counters().refusals, 2U);
}

}  // namespace
}  // namespace vxs::test
