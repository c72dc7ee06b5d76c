// Tests the parts of the benchmark where a bug would silently produce misleading results.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "tests/bench/host.hh"
#include "tests/bench/results.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/usage.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"

namespace vxs::bench {
namespace {

Row ratio_row(std::vector<std::string> references, double target) {
  return {"row", "title", "µs", "ours", std::move(references), target};
}

TEST(Bench, SampleDomainHas60Nodes) {
  const std::string domain = "/local/domain/5";
  std::set<std::string> nodes;
  for (std::string path : domain_leaves(5)) {
    ASSERT_TRUE(path.starts_with(domain + "/"));
    for (; path.size() >= domain.size(); path.resize(path.rfind('/'))) nodes.insert(path);
  }
  EXPECT_EQ(nodes.size(), kNodesPerDomain);
}

TEST(Bench, ComputesMedianOfRatiosWithinRuns) {
  // The ratio of the medians would be 20 / 20 = 1.
  const Samples samples{{"ours", {20, 10, 80}}, {"c", {10, 20, 40}}};
  EXPECT_EQ(evaluate(ratio_row({"c"}, 1), samples).value, 2.0);
}

TEST(Bench, MedianHandlesOddAndEvenRunCounts) {
  const Samples samples{{"odd", {3, 1, 9}}, {"even", {3, 1}}};
  EXPECT_EQ(median(samples, "odd"), 3.0);
  EXPECT_EQ(median(samples, "even"), 2.0);
}

TEST(Bench, PercentileUsesNearestRank) {
  std::vector<double> values;
  for (int i = 200; i > 0; --i) values.push_back(i);
  EXPECT_EQ(percentile(values, 99), 198.0);
  EXPECT_EQ(percentile({7}, 99), 7.0);
}

TEST(Bench, ComparesWithBetterPeerAndTargetsAreInclusive) {
  const Samples samples{{"ours", {12}}, {"c", {30}}, {"ocaml", {8}}};
  EXPECT_FALSE(evaluate(ratio_row({"c", "ocaml"}, 1.5), samples).is_missed());
  EXPECT_TRUE(evaluate(ratio_row({"c", "ocaml"}, 1.49), samples).is_missed());
}

TEST(Bench, OnlyGatedTargetsCauseFailure) {
  Samples samples;
  for (const Row& row : all_rows()) {
    samples[row.key] = {100};
    for (const std::string& key : row.references) samples[key] = {1};
  }
  std::vector<std::string> failures;
  for (const Row& row : all_rows()) {
    if (evaluate(row, samples).is_failure()) failures.push_back(row.name);
  }
  EXPECT_THAT(failures, testing::ElementsAre("memory-100", "storm-wall", "agents-c", "agents-ocaml",
                                             "siblings-retries"));
}

TEST(Bench, OnlyTimesHaveAMargin) {
  Row row = ratio_row({"c"}, 1);
  row.gate = Gate::kFullRuns;
  EXPECT_FALSE(evaluate(row, {{"ours", {14}}, {"c", {10}}}).is_failure());
  EXPECT_TRUE(evaluate(row, {{"ours", {16}}, {"c", {10}}}).is_failure());
  row.unit = "MiB";
  EXPECT_TRUE(evaluate(row, {{"ours", {11}}, {"c", {10}}}).is_failure());
}

TEST(Bench, ComparesBaselineWithTheSameReference) {
  const Samples samples{{"a/ours/b", {4}}, {"a/baseline/b", {16}}, {"a/c/b", {2}}};
  const Outcome outcome = evaluate({"row", "title", "ms", "a/ours/b", {"a/c/b"}}, samples);
  EXPECT_EQ(outcome.baseline_value, 8.0);
  EXPECT_THAT(outcome.baseline_ratios, testing::ElementsAre(0.25));
}

TEST(Bench, RowHasNoValueIfSampleIsMissing) {
  EXPECT_FALSE(evaluate(ratio_row({"c"}, 1), {{"c", {1}}}).value);
  EXPECT_FALSE(evaluate(ratio_row({"c", "ocaml"}, 1), {{"ours", {1}}, {"c", {1}}}).value);
}

TEST(Bench, RegressionMustExceedNoise) {
  const auto is_regression = [](std::vector<double> ours, const char* unit = "ms") {
    const Samples samples{{"a/ours/b", std::move(ours)}, {"a/baseline/b", {100, 200, 100}}};
    return evaluate({"row", "title", unit, "a/ours/b"}, samples).is_regression();
  };
  EXPECT_TRUE(is_regression({106, 224, 115}));
  EXPECT_FALSE(is_regression({106, 216, 150}));
  EXPECT_FALSE(is_regression({150, 200, 150}));
  EXPECT_FALSE(is_regression({200, 400, 200}, ""));
  EXPECT_FALSE(evaluate({"row", "title", "ms", "a/ours/b"}, {{"a/ours/b", {1}}}).is_regression());
}

TEST(Bench, DetachingLeavesOnlyRingOfVm) {
  Host host;
  const auto connections = [&] {
    host.server().settle();
    return std::stoi(host.server().status("connections"));
  };
  const int initial = connections();
  const std::uint32_t domid = host.start_vm();
  EXPECT_EQ(connections(), initial + 3);
  host.detach(domid);
  EXPECT_EQ(connections(), initial + 1);
}

TEST(Bench, RowNamesAreUnique) {
  std::set<std::string> names;
  for (const Row& row : all_rows()) EXPECT_TRUE(names.insert(row.name).second) << row.name;
}

TEST(Bench, MeasuresSupervisorDaemonAndHistoryProcess) {
  Host host;
  Server& server = host.server();
  server.settle();
  const auto pid = [&](const char* field) { return std::stoi(server.status(field)); };
  EXPECT_THAT(server.processes(),
              testing::ElementsAre(pid("supervisor-pid"), pid("pid"), pid("history-pid")));
  EXPECT_EQ(server.serving_pid(), pid("pid"));
}

TEST(Bench, SystemdStoresClientsAndItsCpuTimeIsCounted) {
  if (!std::filesystem::exists(kInstalledSystemd)) support::missing_package("systemd");
  if (!PrivateSystemd::is_permitted()) support::missing_privilege("a writable cgroup");
  Server server({.systemd = kInstalledSystemd});
  const std::string descriptors =
      "/proc/" + std::to_string(support::children_of(::getpid()).back()) + "/fd";
  const double before_us = server.cpu().systemd_us;
  std::vector<Client> clients;
  while (clients.size() < 100) clients.emplace_back(server.socket_path()).call(read_request("/"));
  EXPECT_TRUE(support::eventually([&] {
    return std::ranges::distance(std::filesystem::directory_iterator(descriptors)) > 100;
  }));
  server.wait_until_idle();
  const double unit_us = cpu_us(server.processes());
  const CpuTime cpu = server.cpu();
  EXPECT_GT(cpu.systemd_us, before_us);
  EXPECT_GE(cpu.all_us, unit_us + cpu.systemd_us);
  EXPECT_EQ(server.root_pid(), std::stoi(server.status("supervisor-pid")));
}

TEST(Bench, SettlingWaitsForHistory) {
  Host host;
  Server& server = host.server();
  server.settle();
  const int commits = std::stoi(server.status("history-commits"));
  for (int i = 0; i < 100; ++i) host.toolstack().call(write_request("/node", fresh_value()));
  server.settle();
  EXPECT_EQ(std::stoi(server.status("history-commits")), commits + 100);
}

// The published figures are comparable only while the workload stays the same.
TEST(Bench, VmStartAndStopHaveConstantRequestCounts) {
  Host host;
  const auto requests = [&] { return std::stoi(host.server().status("requests")); };
  const int initial = requests();
  const std::uint32_t domid = host.start_vm();
  const int started = requests();
  host.stop_vm(domid);
  // Each difference includes one status request.
  EXPECT_EQ(started - initial - 1, 631);
  EXPECT_EQ(requests() - started - 1, 239);
}

TEST(Bench, StoppingVmKeepsBackendsOfOtherVms) {
  Host host;
  host.populate(1);
  const std::string watches = host.server().status("watches");
  host.stop_vm(host.start_vm());
  host.server().settle();
  EXPECT_EQ(host.server().status("watches"), watches);
  const std::string backends = "/local/domain/0/backend/vif";
  EXPECT_EQ(host.toolstack().call(request(support::kDirectory, {backends})),
            support::zstrings({"1"}));
  EXPECT_EQ(host.toolstack().call(read_request(backends + "/1/0/state")), "4");
}

}  // namespace
}  // namespace vxs::bench
