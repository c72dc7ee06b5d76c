// Tests the parts of the benchmarks where a bug would silently produce misleading results.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "tests/bench/error.hh"
#include "tests/bench/runner.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/thresholds.hh"
#include "tests/bench/vm_lifecycle.hh"

namespace vxs::bench {
namespace {

Measurement with_cpu(double main_cpu_us, std::uint64_t retries = 0) {
  Measurement m;
  m.main_cpu_us = main_cpu_us;
  m.all_cpu_us = main_cpu_us;
  m.retries = retries;
  return m;
}

WorkloadResult make_result(const std::string& name, std::vector<Measurement> c,
                           std::vector<Measurement> vxs) {
  return {
      name, name, {{ServerKind::kStockC, std::move(c)}, {ServerKind::kVxenstored, std::move(vxs)}}};
}

TEST(Bench, VmStartHas123RequestsIn6Transactions) {
  std::size_t requests = 0;
  const auto blocks = vm_start_blocks(7);
  for (const Block& block : blocks) {
    EXPECT_TRUE(block.transactional);
    requests += block.request_count();
  }
  EXPECT_EQ(blocks.size(), 6U);
  EXPECT_EQ(requests, kVmStartRequests);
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

TEST(Bench, ComputesMedianOfPairwiseRatios) {
  // The ratio of the medians would be 20 / 20 = 1.
  const auto r = make_result("write-1", {with_cpu(10), with_cpu(20), with_cpu(40)},
                             {with_cpu(20), with_cpu(10), with_cpu(80)});
  EXPECT_DOUBLE_EQ(*ratio_to_c(r, ServerKind::kVxenstored, &Measurement::main_cpu_us), 2.0);
  EXPECT_FALSE(ratio_to_c(r, ServerKind::kEcho, &Measurement::main_cpu_us).has_value());
}

TEST(Bench, MedianHandlesOddAndEvenRunCounts) {
  EXPECT_DOUBLE_EQ(median_of({with_cpu(3), with_cpu(1), with_cpu(9)}).main_cpu_us, 3.0);
  EXPECT_DOUBLE_EQ(median_of({with_cpu(3), with_cpu(1)}).main_cpu_us, 2.0);
}

TEST(Bench, ThresholdLimitsAreInclusive) {
  const std::vector<WorkloadResult> results{
      make_result("read-1", {with_cpu(10)}, {with_cpu(10)}),
      make_result("write-1", {with_cpu(10)}, {with_cpu(10.1)}),
      make_result("ring-read-16", {with_cpu(10)}, {with_cpu(11)}),
      make_result("siblings-8", {with_cpu(10, 99)}, {with_cpu(1, 1)}),
      make_result("watches-0", {with_cpu(10)}, {with_cpu(10)}),
      make_result("watches-10000", {with_cpu(100)}, {with_cpu(11)}),
  };
  std::map<std::string, bool> outcomes;
  for (const ThresholdCheck& check : check_thresholds(results, default_thresholds())) {
    outcomes[check.label] = check.passed();
  }
  EXPECT_THAT(outcomes,
              testing::UnorderedElementsAre(testing::Pair("cpu-ratio of read-1", true),
                                            testing::Pair("cpu-ratio of write-1", false),
                                            testing::Pair("cpu-ratio of ring-read-16", false),
                                            testing::Pair("eagain of siblings-8", false),
                                            testing::Pair("watch-growth of watches-10000", true)));
}

TEST(Bench, ChecksScaleGrowthWith1000Guests) {
  const std::vector<WorkloadResult> results{
      make_result("scale-start-10", {with_cpu(500)}, {with_cpu(100)}),
      make_result("scale-start-1000", {with_cpu(500)}, {with_cpu(121)}),
      make_result("scale-read-10", {with_cpu(10)}, {with_cpu(10)}),
      make_result("scale-read-1000", {with_cpu(99)}, {with_cpu(12)}),
  };
  std::map<std::string, bool> outcomes;
  for (const ThresholdCheck& check : check_thresholds(results, {{"scale-growth", 1.2}})) {
    outcomes[check.label] = check.passed();
  }
  EXPECT_THAT(outcomes,
              testing::UnorderedElementsAre(testing::Pair("scale-growth of scale-start", false),
                                            testing::Pair("scale-growth of scale-read", true)));
}

TEST(Bench, RejectsThresholdWithoutMatchingResults) {
  EXPECT_THROW((void)check_thresholds({}, default_thresholds()), BenchError);
  const std::vector<WorkloadResult> without_c{
      {"read-1", "", {{ServerKind::kVxenstored, {with_cpu(1)}}}}};
  EXPECT_THROW((void)check_thresholds(without_c, {{"cpu-ratio", 1.0}}), BenchError);
}

TEST(Bench, ParsesThresholdNameAndLimit) {
  Thresholds thresholds;
  parse_threshold("cpu-ratio=0.5", thresholds);
  EXPECT_EQ(thresholds, (Thresholds{{"cpu-ratio", 0.5}}));
  for (const char* bad : {"cpu-ratio", "cpu-ratio=", "cpu-ratio=x", "cpu-ratio=-1", "speed=1"}) {
    EXPECT_THROW(parse_threshold(bad, thresholds), BenchError) << bad;
  }
}

}  // namespace
}  // namespace vxs::bench
