// Tests that a guest cannot get around its history quota, or displace the evidence about others.
#include <gmock/gmock.h>

#include <filesystem>

#include "tests/integration/store/history/history_over_quota_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryFairnessTest : public HistoryOverQuotaTest {
 protected:
  /// The minimum size of the reserve.
  static constexpr std::uint64_t kReserve = 256 << 10U;

  HistoryFairnessTest() {
    scenario.keep_versions = false;
    scenario.time_step_us = 10'000;  // Slow enough for each record to get its own commit.
    bytes_per_day = 100'000;
    reopen();
  }
  void limit_size(std::uint64_t bytes) {
    adjust_options = [bytes, base = adjust_options](store::HistoryOptions& options) {
      base(options);
      options.max_size = bytes;
    };
    reopen();
  }

  static std::string home(DomId domid) { return "/local/domain/" + std::to_string(domid); }
  static std::string frontend(DomId guest) { return home(guest) + "/device/vif/0"; }
  static std::string backend(DomId guest, DomId host = 0) {
    return home(host) + "/backend/vif/" + std::to_string(guest) + "/0";
  }
  /// Creates an instance of VM number `vm`, with a vif whose backend is in `host`.
  void boot(DomId domid, std::uint8_t vm, DomId host = 0) {
    scenario.state(store::DomainDiscovered{.domid = domid, .incarnation = 0, .handle = {vm}});
    scenario.write(home(domid) + "/name", "vm" + std::to_string(vm));
    auto changes = scenario.write_changes(scenario.tree(), frontend(domid) + "/state", "1");
    changes.push_back({store::ChangeKind::kCreate, frontend(domid) + "/backend",
                       backend(domid, host), changes.back().perms});
    scenario.commit(changes, store::CommitKind::kTransaction);
    scenario.write(backend(domid, host), "");
    scenario.write(backend(domid, host) + "/state", "1");
    flush();
  }
  void destroy(DomId domid) {
    scenario.remove(home(domid));
    scenario.state(store::DomainRemoved{domid});
    flush();
  }
  /// Changes the frontend's state repeatedly while the backend follows. Returns the bytes written.
  std::uint64_t toggle(DomId guest, DomId host, int rounds) {
    const auto before = writer->stats().bytes;
    for (int i = 0; i < rounds; ++i) {
      const std::string state = std::to_string(5 + i % 2);
      scenario.write(frontend(guest) + "/state", state, guest);
      scenario.write(backend(guest, host) + "/state", state, host);
      // Like netback, which also reports errors and removes the script's status.
      scenario.write(home(host) + "/error/backend/vif/" + std::to_string(guest) + "/0/error",
                     "22 " + random_text(20), host);
      scenario.write(backend(guest, host) + "/hotplug-status", "connected", host);
      scenario.remove(backend(guest, host) + "/hotplug-status", host);
    }
    flush();
    return writer->stats().bytes - before;
  }
  std::string recorded(const std::string& path) {
    const TreeImage image = image_of_commit(repository, "main");
    const auto it = image.find(path);
    return it == image.end() ? "(missing)" : it->second.substr(0, it->second.find(" | "));
  }
  /// Writes `count` nodes named `name`, each in its own new directory, in one transaction of dom5.
  void create_many(const std::string& parent, int count, const std::string& name,
                   std::size_t value_size) {
    const auto perms = scenario.perms({{5, protocol::Access::kNone, 0}});
    std::vector<OwnedChange> changes;
    for (int i = 0; i < count; ++i) {
      const std::string directory = parent + '/' + std::to_string(i);
      changes.push_back({store::ChangeKind::kCreate, directory, "", perms, true});
      changes.push_back({store::ChangeKind::kCreate,
                         std::string(directory).append("/").append(name), random_text(value_size),
                         perms});
    }
    scenario.commit(changes, store::CommitKind::kTransaction, 5);
  }
  /// The size of the packs and of both kinds of index, after compaction.
  std::uintmax_t disk_bytes() {
    while (writer->maintain().value()) {
    }
    EXPECT_TRUE(writer->remove_superseded_packs());
    std::uintmax_t bytes = 0;
    for (const auto& file : std::filesystem::recursive_directory_iterator(repository)) {
      if (file.is_regular_file()) bytes += file.file_size();
    }
    return bytes;
  }
};

TEST_F(HistoryFairnessTest, RecordsWithoutCommitsEndNoEpoch) {
  limit_size(64U << 20U);
  boot(5, 1);
  exhaust_quota();
  for (int round = 0; round < 40; ++round) {
    for (int i = 0; i < 100; ++i) {
      scenario.state(store::ConnectionReset{.connection = 17});
      scenario.state(store::WatchAdded{.connection = 17, .path = "/a", .token = "t"});
      scenario.state(store::WatchRemoved{.connection = 17, .path = "/a", .token = "t"});
      scenario.state(store::RequestRefused{.domid = 5, .request = "READ", .error = "EACCES"});
      scenario.conflict({}, 5, scenario.last_seq(), "/tool/x", 0);
      scenario.write(home(5) + "/data/full", "omitted", 5);
    }
    scenario.write("/tool/x", std::to_string(round));
    flush();
  }
  store::RepositoryFiles files(*env, repository, false);
  EXPECT_THAT(store::read_epochs(files).value(), testing::SizeIs(1));
  EXPECT_EQ(lines(log("--format=%s --grep=OMITTED main")).size(), 1U);
}

TEST_F(HistoryFairnessTest, GuestPaysForItsBackends) {
  boot(1, 9);
  for (const DomId host : {DomId{0}, DomId{1}}) {
    SCOPED_TRACE(host);
    const auto guest = static_cast<DomId>(10 + host), other = static_cast<DomId>(20 + host);
    boot(guest, static_cast<std::uint8_t>(guest), host);
    boot(other, static_cast<std::uint8_t>(other), host);
    EXPECT_LT(toggle(guest, host, 1000), (burst_bytes + kReserve) * 3 / 2);
    EXPECT_EQ(writer->take_newly_over_quota(), std::vector<DomId>{guest});
    EXPECT_LT(toggle(guest, host, 1000), 10'000U);
    // The states are marked as unknown at once, and not left outdated until the aggregate commit.
    EXPECT_EQ(recorded(frontend(guest) + "/state"), "<omitted>");
    EXPECT_EQ(recorded(backend(guest, host) + "/state"), "<omitted>");

    scenario.write(backend(other, host) + "/state", "2", host);
    scenario.write(home(host) + "/data", "own value", host);
    scenario.remove(backend(guest, host));
    flush();
    EXPECT_EQ(recorded(backend(other, host) + "/state"), "2");
    EXPECT_EQ(recorded(home(host) + "/data"), "own value");
    EXPECT_EQ(recorded(backend(guest, host)), "(missing)") << "the toolstack's removal";
  }
  flush_aggregate();
  EXPECT_THAT(log("--format=%s"), testing::Not(testing::ContainsRegex("dom[01]: aggregate")));
  EXPECT_EQ(without_values(image_of_commit(repository, "main")),
            without_values(image_of(scenario.tree())));
  expect_valid_history();
}

TEST_F(HistoryFairnessTest, DriverDomainCannotUseUpTheQuotaOfItsGuest) {
  burst_bytes = 400'000;
  reopen();
  boot(1, 9);
  boot(10, 1, 1);
  scenario.write(frontend(10) + "/state", "4", 10);
  for (int i = 0; i < 2000; ++i) scenario.write(backend(10, 1) + "/junk", random_text(500), 1);
  flush();
  EXPECT_EQ(over_quota_domains(), std::vector<DomId>{1});
  EXPECT_LT(writer->stats().bytes, 2 * (burst_bytes + kReserve));
}

TEST_F(HistoryFairnessTest, ReserveKeepsTheHandshakeAfterAReboot) {
  boot(5, 1);
  exhaust_quota();
  destroy(5);
  boot(6, 1);
  const std::vector<std::tuple<std::string, std::string, DomId>> kept{
      {backend(6) + "/hotplug-error", "no bridge", 0},
      {backend(6) + "/hotplug-status", "error", 0},
      {backend(6) + "/state", "2", 0},
      {frontend(6) + "/state", "4", 6},
      {home(6) + "/control/feature-poweroff", "1", 6},
      {home(6) + "/error/device/vif/0/error", "12 no memory", 6}};
  for (const auto& [path, value, author] : kept) scenario.write(path, value, author);
  scenario.write(frontend(6) + "/long", random_text(600), 6);
  scenario.write(home(6) + "/devices", "1", 6);
  flush_aggregate();
  ASSERT_TRUE(is_over_quota(6));
  for (const auto& [path, value, author] : kept) EXPECT_EQ(recorded(path), value);
  EXPECT_EQ(recorded(frontend(6) + "/long"), "<omitted>");
  EXPECT_EQ(recorded(home(6) + "/devices"), "<omitted>");
}

TEST_F(HistoryFairnessTest, ReserveKeepsACutOff) {
  boot(5, 1);
  exhaust_quota();
  scenario.state(store::RequestRefused{.domid = 5, .request = "RING", .error = "E2BIG"});
  flush();
  ASSERT_TRUE(is_over_quota(5));
  EXPECT_EQ(lines(log("--format=%s --grep=RING.E2BIG main")).size(), 1U);
}

TEST_F(HistoryFairnessTest, ReserveIsBoundedAcrossReboots) {
  boot(5, 1);
  exhaust_quota();
  destroy(5);
  std::uint64_t bytes = 0;
  for (DomId domid = 6; domid < 12; ++domid) {
    boot(domid, 1);
    const auto before = writer->stats().bytes;
    for (int i = 0; i < 300; ++i) {
      // A short write below a deferred node forces an aggregate commit for that node.
      const std::string directory = home(domid) + "/device/" + random_text(100);
      scenario.write(directory, random_text(600), domid);
      for (const char* value : {"1", "", "2"}) scenario.write(directory + "/state", value, domid);
      scenario.remove(directory, domid);
    }
    flush();
    bytes += writer->stats().bytes - before;
    destroy(domid);
  }
  EXPECT_GT(bytes, kReserve / 2);
  EXPECT_LT(bytes, kReserve * 3 / 2);
  expect_valid_history();
}

TEST_F(HistoryFairnessTest, NewWriterDoesNotRefillAPartlyUsedQuota) {
  boot(5, 1);
  for (int round = 0; round < 6; ++round) {
    for (int i = 0; i < 8; ++i) scenario.write(home(5) + "/data/full", random_text(2000), 5);
    flush();
    reopen();
  }
  EXPECT_TRUE(is_over_quota(5));
}

TEST_F(HistoryFairnessTest, GuestCannotHideTheConfigurationOfItsBackend) {
  boot(1, 9);
  for (const DomId host : {DomId{0}, DomId{1}}) {
    const auto guest = static_cast<DomId>(10 + host);
    const std::string params = backend(guest, host) + "/params";
    boot(guest, static_cast<std::uint8_t>(guest), host);
    toggle(guest, host, 300);
    ASSERT_EQ(recorded(backend(guest, host) + "/state"), "<omitted>");
    const auto before = commit_count();
    scenario.write(params, "first");
    scenario.set_perms(params, scenario.perms({{host, protocol::Access::kNone, 0}}));
    scenario.write(params, "second", host);
    // Like a backend that publishes its properties whenever the frontend reconnects.
    for (int i = 0; i < 10; ++i) scenario.write(params, "second", host);
    flush();
    EXPECT_EQ(commit_count(), before + 3);
    flush_aggregate();
    EXPECT_EQ(recorded(params), "second");
  }
}

TEST_F(HistoryFairnessTest, DomainCannotChargeAGuestThatItDoesNotServe) {
  boot(10, 1);
  for (int i = 0; i < 200; ++i) scenario.write(backend(10, 7) + "/state", random_text(500), 7);
  flush();
  EXPECT_EQ(over_quota_domains(), std::vector<DomId>{7});
}

TEST_F(HistoryFairnessTest, FailedTransactionsAreChargedToTheirAuthor) {
  boot(10, 1, 1);
  scenario.time_step_us = 100;  // Far above the commit rate.
  writer->set_lag(60'000'000);
  for (int i = 0; i < 500; ++i) {
    for (const DomId author : {DomId{0}, DomId{1}}) {
      scenario.conflict({{store::ChangeKind::kWrite, backend(10, 1) + "/state", "4", {}}}, author,
                        scenario.last_seq(), frontend(10), 0);
    }
  }
  flush();
  EXPECT_EQ(over_quota_domains(), std::vector<DomId>{1});
  EXPECT_EQ(git_ok(repository, "rev-list --count --author='<dom0@' main..failed"), "500\n");
}

TEST_F(HistoryFairnessTest, LargeTransactionNeitherOverdrawsTheQuotaNorIsAggregatedAtOnce) {
  create_many(home(5) + "/data", 200, random_text(1000), 2000);
  scenario.time_step_us = store::HistoryQuota::kDayUs / 2;
  scenario.write("/tool/x", "1");
  flush();
  EXPECT_TRUE(is_over_quota(5));
  EXPECT_LT(writer->stats().bytes, burst_bytes);
  scenario.write("/tool/x", "2");
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_with_omitted("/data/[0-9]+/"));
}

TEST_F(HistoryFairnessTest, InvalidatingDeviceStatesIsBounded) {
  std::string deep = home(5) + "/device";
  for (int i = 0; i < 100; ++i) deep += "/d";
  scenario.write(deep, "", 5);
  create_many(deep, 200, "state", 1);
  exhaust_quota();
  const auto before = writer->stats().bytes;
  for (int i = 0; i < 200; ++i) scenario.write(deep + '/' + std::to_string(i) + "/state", "4", 5);
  flush();
  EXPECT_LT(writer->stats().bytes - before, 3 * kReserve);
}

/// Tests the guarantee in docs/reference/git-format.md, for the smallest max-size on a disk.
class GuaranteedRetentionTest : public HistoryFairnessTest {
 protected:
  static constexpr std::uint64_t kMaxSize = 64U << 20U;

  /// For seven refills of the quota, a guest boots, creates nodes whose names have `name_bytes` in
  /// total, and floods the history with changes and failed transactions.
  void attack(std::int64_t refills_per_day, std::size_t name_bytes) {
    constexpr std::size_t kRounds = 500, kRecordsPerRound = 5;
    burst_bytes = kMaxSize / 64;
    bytes_per_day = burst_bytes * static_cast<std::uint64_t>(refills_per_day);
    limit_size(kMaxSize);
    scenario.time_step_us = store::HistoryQuota::kDayUs / refills_per_day /
                            static_cast<std::int64_t>(kRounds * kRecordsPerRound);
    for (DomId domid = 10; domid < 17; ++domid) {
      boot(domid, 1);
      for (std::size_t i = 0; i < kRounds; ++i) {
        // Random names are also expensive in the index.
        scenario.write(home(domid) + "/data/" + random_text(200), random_text(800), domid);
        scenario.write(home(domid) + "/error/" + random_text(100), "1", domid);
        scenario.conflict({{store::ChangeKind::kWrite, "/tool/x", random_text(2000), {}}}, domid,
                          scenario.last_seq(), "/tool/x", 0);
        for (const char* parent : {"/a/", "/b/"})
          scenario.write(home(domid) + parent + random_text(name_bytes / kRounds / 2), "", domid);
        if (i % 50 == 0) flush();
      }
      if (domid == 16) flush_aggregate();
      destroy(domid);
    }
    std::printf("  %ju bytes in seven refills\n", disk_bytes());
    EXPECT_GT(writer->stats().bytes, 7 * burst_bytes);
  }
};

TEST_F(GuaranteedRetentionTest, GuestAddsAtMostAThirdOfTheSizeLimitInAWeek) {
  attack(1, kMaxSize / 128);
  EXPECT_LT(disk_bytes(), kMaxSize / 3);
}

TEST_F(GuaranteedRetentionTest, GuestAddsAtMostAThirdOfAHistoryInMemoryInSevenHours) {
  attack(24, kMaxSize / 32);
  EXPECT_LT(disk_bytes(), kMaxSize / 3);
}

}  // namespace
}  // namespace vxs::history_test
