// Tests that a guest within its quotas cannot make the daemon do excessive work. Each test either
// counts operations or compares CPU time with that of a workload known to be cheap.
//
// IDs such as D11 in test names refer to docs/internals/conformance.md.
#include <ctime>

#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;

class Cost : public QuotaTest {
 protected:
  // Returns a path of the form "data/a/a" with `levels` components.
  static std::string nested_path(int levels) {
    std::string path = "data";
    for (int i = 1; i < levels; ++i) path += "/a";
    return path;
  }
  std::string remove(const std::string& path, std::uint32_t tx_id = 0) {
    return call(guest, wire::kRm, zstrings({path}), tx_id);
  }
  template <class Action>
  std::uint64_t count_permission_checks(const Action& action) {
    const std::uint64_t before = server.watches().permission_checks();
    action();
    return server.watches().permission_checks() - before;
  }
  // Returns the CPU time of `action`, which excludes time used by other processes.
  template <class Action>
  static std::clock_t cpu_time(const Action& action) {
    const std::clock_t before = std::clock();
    action();
    return std::clock() - before;
  }
  // Callers choose a limit that is several times the expected cost, because cache contention can
  // double the time, but still below the cost with the bug. Sanitizer builds run the workload and
  // skip the comparison, because instrumentation dominates the time.
  static void expect_less(std::clock_t spent, std::clock_t limit) {
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
    EXPECT_LT(spent, limit);
#else
    (void)spent, (void)limit;
#endif
  }
};

// Regression test: each removal in a transaction visited every watch below it, including those that
// a deeper removal had already fired. 700 nested removals took seconds.
TEST_F(Cost, Bug_D11_NestedRemovalsCheckEachWatchOnce) {
  constexpr int kLevels = 20;  // small enough for the events to fit in one batch
  for (int i = 0; i < 20; ++i) {
    const std::string path = nested_path(kLevels) + "/" + std::to_string(i);
    ASSERT_EQ(write(guest, path, ""), "OK");
    ASSERT_EQ(watch(guest, path, "t"), "OK");
  }
  const auto id = start(guest);
  for (int levels = kLevels; levels > 0; --levels) ASSERT_EQ(remove(nested_path(levels), id), "OK");
  (void)take_output(guest);
  EXPECT_EQ(count_permission_checks(
                [&] { send_request(guest, wire::kTransactionEnd, zstrings({"T"}), id); }),
            20U);
  EXPECT_EQ(take_output(guest).size(), 21U) << "expected one event per watch and the reply";
}

TEST_F(Cost, D11_FirstRemovalOfAncestorFiresDescendantWatches) {
  for (const auto* path : {"d/a/x", "d/a/y", "d/b"}) {
    ASSERT_EQ(write(guest, path, ""), "OK");
    ASSERT_EQ(watch(guest, path, "t"), "OK");
  }
  const auto id = start(guest);
  ASSERT_EQ(remove("d/a/y", id), "OK");
  ASSERT_EQ(remove("d/a", id), "OK");
  ASSERT_EQ(remove("d", id), "OK");
  (void)take_output(guest);
  send_request(guest, wire::kTransactionEnd, zstrings({"T"}), id);
  EXPECT_THAT(take_output(guest),
              ElementsAre("event d/a/y t", "event d/a/x t", "event d/b t", "OK"));
}

// Regression test: TRANSACTION_END visited every ancestor of every missing path that the
// transaction had read, and looked up each one by its full path.
TEST_F(Cost, Bug_D11_CommitCostIsProportionalToReads) {
  ASSERT_EQ(watch(dom0, "/unrelated", "t"), "OK");
  const auto id = start(guest);
  ASSERT_EQ(write(guest, "x", "", id), "OK");
  const auto read_time = cpu_time([&] {
    for (int i = 0; i < 1000; ++i) ASSERT_EQ(read(guest, nested_path(1000), id), "ENOENT");
  });
  ASSERT_EQ(write(guest, "y", "", id), "OK");
  expect_less(cpu_time([&] { ASSERT_EQ(end(guest, id), "OK"); }), 4 * read_time);
}

// Regression test: each removal of a node revisited all the descendants that earlier removals had
// already deleted.
TEST_F(Cost, Bug_D13_RepeatedRemovalSkipsDeletedNodes) {
  ASSERT_EQ(watch(dom0, "/unrelated", "t"), "OK");
  const auto id = start(dom0);
  const auto request_time = cpu_time([&] {
    for (int i = 0; i < 5000; ++i) {
      ASSERT_EQ(write(dom0, "/x/" + std::to_string(i), "", id), "OK");
    }
    for (int i = 0; i < 5000; ++i) {
      ASSERT_EQ(call(dom0, wire::kRm, zstrings({"/x"}), id), "OK");
      ASSERT_EQ(write(dom0, "/x", "", id), "OK");
    }
  });
  expect_less(cpu_time([&] { ASSERT_EQ(end(dom0, id), "OK"); }), 4 * request_time);
}

// Regression test: the descendants of a removed node were counted by full path. Removing 990 nested
// nodes cost 17 times as much as removing 990 siblings, and the guest was not charged for it.
TEST_F(Cost, Bug_E10_RemovalCostDependsOnNodeCountNotDepth) {
  set_quota(5, "nodes", 2000);
  ASSERT_EQ(write(guest, nested_path(900), ""), "OK");
  for (int i = 0; i < 900; ++i) {
    ASSERT_EQ(write(guest, fmt::format("flat/{}/{}", i % 9, i), ""), "OK");
  }
  const auto removal_time = [&](const char* path) {
    return cpu_time([&] {
      for (int i = 0; i < 30; ++i) {
        const auto id = start(guest);
        ASSERT_EQ(remove(path, id), "OK");
        ASSERT_EQ(end(guest, id, "F"), "OK");
      }
    });
  };
  expect_less(removal_time("data"), 10 * removal_time("flat"));
}

// Regression test: if a guest watched "/" with many tokens, every write on the host had to check
// each of those watches.
TEST_F(Cost, Bug_D8_WatchesWithoutReadAccessDoNotSlowWrites) {
  const auto write_time = [&] {
    return cpu_time([&] {
      for (int i = 0; i < 2000; ++i) ASSERT_EQ(write(dom0, "/a/b", ""), "OK");
    });
  };
  std::vector<daemon::Connection*> guests;
  const auto watch_root = [&](int from, int to) {
    for (auto* watcher : guests) {
      for (int i = from; i < to; ++i) ASSERT_EQ(watch(*watcher, "/", std::to_string(i)), "OK");
      (void)take_output(*watcher);
    }
  };
  for (DomId domid = 100; domid < 150; ++domid) guests.push_back(&make_guest(domid));
  watch_root(0, 1);
  const auto baseline = write_time();
  watch_root(1, 128);
  expect_less(write_time(), 10 * baseline);
}

}  // namespace
}  // namespace vxs::test
