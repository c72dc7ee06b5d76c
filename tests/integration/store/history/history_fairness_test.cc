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
    scenario.write(frontend(domid) + "/state", "1");
    scenario.write(backend(domid, host), "");
    scenario.write(backend(domid, host) + "/state", "1");
    flush();
  }
  void destroy(DomId domid) {
    scenario.remove(home(domid));
    scenario.state(store::DomainRemoved{domid});
    flush();
  }
  void crash(DomId domid) {
    scenario.state(store::DomainShutdown{.domid = domid, .seen = true, .reason = 3});
    destroy(domid);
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
  std::vector<std::string> refs(const std::string& prefix) {
    return lines(git_ok(repository, "for-each-ref --format='%(refname)' " + prefix));
  }
};

TEST_F(HistoryFairnessTest, RecordsWithoutCommitsEndNoEpoch) {
  limit_size(64U << 20U);  // 512 records per epoch.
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
  EXPECT_THAT(refs("refs/epochs"), testing::IsEmpty());

  // A new writer counts the commits of the previous one.
  for (int i = 0; i < 256; ++i) scenario.write("/tool/x", std::to_string(i));
  flush();
  reopen();
  for (int i = 0; i < 3 * 512; ++i) scenario.state(store::ConnectionReset{.connection = 17});
  scenario.write("/tool/x", "last");
  flush();
  EXPECT_EQ(refs("refs/epochs").size(), 1U);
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

TEST_F(HistoryFairnessTest, RebootsDoNotMultiplyTheConflictsOfAVm) {
  burst_bytes = 10'000'000;
  reopen();
  scenario.conflict({}, 0, scenario.last_seq(), "/tool/x", 0);
  const std::string of_dom0 = "refs/conflicts/" + std::to_string(scenario.last_seq());
  for (DomId domid = 10; domid < 13; ++domid) {
    boot(domid, 1);
    for (int i = 0; i < 60; ++i) {
      scenario.conflict({}, domid, scenario.last_seq(), "/tool/x", 0);
      // The guest can also make its backend's transactions fail.
      scenario.conflict({{store::ChangeKind::kWrite, backend(domid) + "/state", "4", {}}}, 0,
                        scenario.last_seq(), frontend(domid), 0);
    }
    destroy(domid);
  }
  EXPECT_THAT(refs("refs/conflicts"),
              testing::AllOf(testing::SizeIs(51), testing::Contains(of_dom0)));
}

TEST_F(HistoryFairnessTest, NumberOfPinsEvictsFromTheVmWithTheMost) {
  for (DomId domid = 10; domid < 59; ++domid) {
    boot(domid, static_cast<std::uint8_t>(domid));
    crash(domid);
  }
  for (DomId domid = 100; domid < 105; ++domid) {
    boot(domid, 1);
    crash(domid);
  }
  const auto pins = refs("refs/pinned");
  EXPECT_EQ(pins.size(), 50U);
  EXPECT_THAT(pins, testing::Contains(testing::HasSubstr("crash-vm10-")));
  EXPECT_THAT(writer->take_warnings(),
              testing::AllOf(testing::SizeIs(4),
                             testing::Each(testing::HasSubstr("removed pin 'crash-vm1-"))));
}

// The flood precedes the other VM's crash, so it is part of every pin.
TEST_F(HistoryFairnessTest, SizeOfPinsEvictsFromTheLargestUser) {
  burst_bytes = 1'000'000;
  limit_size(4U << 20U);  // 210 KB for all pins.
  const auto flood = [&](DomId domid) {
    for (int i = 0; i < 70; ++i) scenario.write(home(domid) + "/data/x", random_text(4000), domid);
  };
  boot(10, 2);
  boot(20, 1);
  flood(20);
  crash(10);
  crash(20);
  for (DomId domid = 21; domid < 50; ++domid) {  // Five VMs, of which vm1 has the largest pins.
    const auto vm = static_cast<std::uint8_t>(domid < 23 ? 1 : 3 + domid % 4);
    boot(domid, vm);
    if (vm == 1) flood(domid);
    for (int i = 0; i < 10; ++i) scenario.write(home(domid) + "/data/x", random_text(500), domid);
    crash(domid);
  }
  (void)writer->take_warnings();
  const Seq last_crash = scenario.last_seq();
  const auto has_early_epoch = [&] {
    return std::ranges::any_of(
        std::filesystem::directory_iterator(repository + "/refs/epochs"),
        [&](const auto& file) { return std::stoull(file.path().filename()) < last_crash + 64; });
  };
  for (int round = 0; has_early_epoch(); ++round) {
    ASSERT_LT(round, 1000);
    for (int i = 0; i < 30; ++i) scenario.write("/tool/x", random_text(4000));
    flush();
    while (writer->maintain().value()) {
    }
  }
  EXPECT_THAT(refs("refs/pinned"), testing::Contains(testing::HasSubstr("crash-vm2-")));
  const auto warnings = writer->take_warnings();
  EXPECT_THAT(warnings, testing::Contains(testing::HasSubstr("5% of max-size")));
  EXPECT_THAT(warnings, testing::Each(testing::Not(testing::HasSubstr("crash-vm2-"))));
  EXPECT_EQ(fsck_errors(repository), "");
}

}  // namespace
}  // namespace vxs::history_test
