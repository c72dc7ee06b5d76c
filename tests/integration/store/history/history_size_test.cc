// Tests epochs and the size limit.
#include <fstream>

#include "tests/integration/store/history/epoch_fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

class HistorySizeTest : public EpochFixture {
 protected:
  /// Writes the nodes of an HVM guest with two devices and an agent, as xl lays them out.
  void create_vm(int domid) {
    const std::string id = std::to_string(domid), home = "/local/domain/" + id + '/';
    for (const char* name : {"vm",
                             "name",
                             "domid",
                             "cpu/0/availability",
                             "memory/target",
                             "memory/static-max",
                             "control/shutdown",
                             "control/feature-reboot",
                             "drivers",
                             "feature",
                             "attr/eth0/ip",
                             "error",
                             "store/port",
                             "console/tty",
                             "platform/acpi",
                             "hvmloader/bios",
                             "data/os_name",
                             "data/os_distro",
                             "data/os_uname",
                             "data/updated",
                             "data/meminfo_total",
                             "data/meminfo_free"}) {
      write(home + name, "value-" + id);
    }
    for (const std::string type : {"vif/", "vbd/"}) {
      for (int i = 0; i < 20; ++i) {
        const std::string node = "0/feature-" + std::to_string(i);
        write(home + "device/" + type + node, id);
        write("/local/domain/0/backend/" + type + id + '/' + node, id);
      }
    }
  }
};

TEST_F(HistorySizeTest, KeepsEveryChangeAfterTheBoundaryAndUsesMostOfTheLimit) {
  run_epochs(40 * support::run_size(1U));
  EXPECT_GT(bytes_below(repository), settings.max_size * 3 / 4);
  EXPECT_FALSE(holds_round(1));
  const store::EpochBoundary start = epochs().front().start;
  EXPECT_THAT(files().read_shallow().value(), testing::UnorderedElementsAreArray(start.heads));
  expect_records_after(start.seq, repository);
  expect_valid();
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistorySizeTest, EachEpochAloneIsAValidShallowRepository) {
  settings.max_size = 4U << 20U;
  settings.cache_bytes = 20'000;
  settings.exempt_domains = {0, 1, 2, 3, 4, 5, 6, 7};
  reopen();
  for (int i = 0; epochs().back().number < 9 && !HasFailure(); ++i) {
    for (int step = 0; step < 10; ++step) scenario.random_step(random);
    generate_round();
    const Seq seq = scenario.last_seq();
    if (i % 9 == 8)
      require(writer->add_snapshot(scenario.tree(), seq, now * kSecondUs, seq, seq, 1, "gap"));
    flush();
    if (i % 4 == 3) reopen();
  }
  require(catch_up());
  for (const store::Epoch& epoch : epochs()) {
    if (epoch.end.seq == 0) continue;
    store::RepositoryFiles alone(*env, scratch.path() + '/' + std::to_string(epoch.number), false);
    require(alone.prepare({}));
    for (const std::string& name : files_of(epoch.number, ""))
      std::filesystem::copy(repository + '/' + name, alone.path() + '/' + name);
    for (const auto branch : store::kBranches)
      require(alone.write_ref(store::branch_ref(branch), epoch.end.heads[branch]));
    if (epoch.number > 1)
      require(alone.write_shallow({epoch.start.heads.begin(), epoch.start.heads.end()}));
    EXPECT_EQ(fsck_errors(alone.path()), "") << epoch.number;
  }
}

TEST_F(HistorySizeTest, FailedTransactionsAloneFillAndExpireEpochs) {
  run_round();
  const store::ObjectId before = head();
  for (unsigned i = 0; i < 200; ++i) {
    scenario.conflict(scenario.write_changes(scenario.tree(), "/d/tx", std::string(2000 + i, 'x')),
                      0, 1, "/d/tx", 2);
    require(catch_up());
    ASSERT_LE(bytes_below(repository), settings.max_size);
  }
  EXPECT_EQ(head(), before);
  expect_valid();
}

TEST_F(HistorySizeTest, LoweredLimitAppliesWithoutFurtherChanges) {
  settings.max_size = 0;
  reopen();
  for (int i = 0; i < 200; ++i) generate_round();
  require(catch_up());
  for (const std::uint64_t limit : {512U << 10U, 128U << 10U}) {
    ASSERT_GT(bytes_below(repository), limit);
    const store::ObjectId before = head();
    settings.max_size = limit;
    reopen();
    require(catch_up());
    EXPECT_LE(bytes_below(repository), limit);
    EXPECT_EQ(head(), before);
    expect_valid();
    run_epochs(12);
  }
}

TEST_F(HistorySizeTest, LargeTreeIsNotCopiedForEveryChange) {
  std::size_t nodes = 0;
  for (const std::uint64_t tree : {settings.max_size / 3, settings.max_size * 2}) {
    for (; nodes * 4000U < tree; ++nodes)
      write("/big/" + std::to_string(nodes), std::string(4000 - nodes, 'x'));
    require(catch_up());
    const auto first = epochs().back().number;
    for (int i = 0; i < 60; ++i) {
      run_round();
      ASSERT_LE(bytes_below(repository), std::max(settings.max_size, tree * 3 / 2));
    }
    EXPECT_LE((epochs().back().number - first) * tree, 5 * 60 * 8000U);
    expect_valid();
  }
}

TEST_F(HistorySizeTest, ExpiresAtOpenWhileOrdinaryWritesAreRefused) {
  run_epochs(8);
  writer.reset();
  settings.max_size = 100'000;
  auto full = store::test::FaultEnv::wrapping(*env);
  full.fail(store::test::kCreate, 1, ENOSPC, true);
  settings.repository = repository;
  settings.expiry_env = env.get();
  EXPECT_TRUE(store::open_history_writer(full, settings));
  EXPECT_LE(bytes_below(repository), settings.max_size);
  expect_valid();
}

TEST_F(HistorySizeTest, CostOfExpiryDoesNotDependOnRetainedSize) {
  const auto transferred_bytes = [] {
    std::string name;
    std::uint64_t read = 0, written = 0;
    std::ifstream("/proc/self/io") >> name >> read >> name >> written;
    return read + written;
  };
  std::vector<std::uint64_t> costs;
  for (const std::uint64_t limit : {1U << 20U, 16U << 20U}) {
    settings.max_size = limit;
    reopen();
    require(writer->drop_epochs(ended_epochs()));
    while (epochs().size() < 10) {
      for (std::uint64_t i = 0; i < limit >> 19U; ++i) generate_round();
      require(catch_up());
    }
    const auto oldest = epochs().front().number;
    const std::uint64_t before = transferred_bytes();
    require(writer->drop_epochs({oldest}));
    costs.push_back(transferred_bytes() - before);
  }
  EXPECT_LT(costs[1], costs[0] * 5 / 4);
  EXPECT_LT(costs[1], 16U << 10U);
}

TEST_F(HistorySizeTest, EightGibibytesKeepAMonthOfHundredVms) {
  constexpr int kVms = 100, kMinutes = 120;
  settings.max_size = std::uint64_t{8} << 30U;
  settings.host = "xenhost-01";
  settings.boot_id = "8c2f0000-0000-4000-8000-000000000001";
  scenario.keep_versions = false;
  reopen();
  for (int domid = 1; domid <= kVms; ++domid) create_vm(domid);
  require(writer->add_snapshot(scenario.tree(), scenario.last_seq(), now * kSecondUs, 0, 0, 0,
                               "start"));
  require(catch_up());
  const std::uint64_t tree_bytes = bytes_below(repository);
  scenario.time_step_us = 60 * kSecondUs / kVms;
  for (int i = 0; i < kVms * kMinutes; ++i) {
    const auto domid = static_cast<DomId>(1 + i * 37 % kVms);
    scenario
        .write("/local/domain/" + std::to_string(domid) + "/data/meminfo_free",
               std::to_string(1'000'000 + random() % 7'000'000), domid)
        .commit.origin.incarnation = domid;
    if ((i + 1) * 6 % kVms < 6) require(catch_up());  // Every ten seconds.
  }
  reopen();  // Completes the index.
  require(catch_up());
  require(writer->remove_superseded_packs());
  const std::uint64_t per_change = (bytes_below(repository) - tree_bytes) / (kVms * kMinutes);
  // The room for changes just after an expiry.
  const std::uint64_t room = store::retained_bytes(settings.max_size) -
                             settings.max_size / store::kEpochsPerSizeLimit -
                             tree_bytes * store::kEpochsPerSizeLimit;
  const std::uint64_t days = room / per_change / (kVms * 24 * 60);
  std::cout << per_change << " bytes per change, " << tree_bytes << " per tree: " << days
            << " days\n";
  EXPECT_LE(per_change, 1900U);
  EXPECT_GE(days, 29U);
}

}  // namespace
}  // namespace vxs::history_test
