// Entry points of the differential tests. See README.md for the design. IDs in test names,
// such as G1, refer to docs/internals/conformance.md.

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <set>

#include "tests/integration/differential/intended.hh"
#include "tests/integration/differential/overlap.hh"
#include "tests/integration/differential/runner.hh"
#include "tests/integration/differential/servers.hh"
#include "tests/integration/differential/step_filter.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/long_run.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::differential {
namespace {

uint64_t seed() { return support::run_seed(20260803); }
// Enough steps for a run to produce all required outcomes.
constexpr size_t kSteps = 10'000;
constexpr size_t kQuotaSteps = 5'000;
size_t steps(size_t default_value = kSteps) { return support::run_size(default_value); }
// Length of the runs between two stock daemons, which check the harness for false positives.
const size_t kStockSteps = support::quick_or_full<size_t>(500, 2'000);
constexpr std::chrono::seconds kShrinkTime{60};

RunResult expect_no_difference(const DaemonPair& daemons, uint64_t run_seed, size_t count,
                               Workload workload = Workload::kSockets) {
  RunResult result = run_random(daemons, run_seed, count, workload);
  for (const auto& [entry, occurrences] : result.intended_counts) {
    std::cout << "intended difference (" << occurrences << "x): " << entry << "\n";
  }
  if (!result.difference) return result;
  const auto shrunk = shrink(daemons, result, kShrinkTime);
  ADD_FAILURE() << "VXS_SEED=" << run_seed << ", step " << result.steps.size() << ": "
                << result.difference->signature() << "\n"
                << transcript(daemons, shrunk);
  return result;
}

class DifferentialTest : public ::testing::Test {};

template <typename Outcomes>
void expect_outcomes(const RunResult& result, const Outcomes& required) {
  for (const char* outcome : required) EXPECT_GT(result.outcomes.count(outcome), 0U) << outcome;
}

// Minimum coverage of a run: a reply to each message type, and each error that random requests are
// expected to trigger.
constexpr std::array<const char*, 53> kRequiredOutcomes = {"READ OK",
                                                           "READ ENOENT",
                                                           "READ EINVAL",
                                                           "WRITE OK",
                                                           "WRITE EINVAL",
                                                           "WRITE ENOENT",
                                                           "MKDIR OK",
                                                           "MKDIR EINVAL",
                                                           "RM OK",
                                                           "RM ENOENT",
                                                           "RM EINVAL",
                                                           "DIRECTORY OK",
                                                           "DIRECTORY ENOENT",
                                                           "DIRECTORY EINVAL",
                                                           "DIRECTORY E2BIG",
                                                           "DIRECTORY_PART OK",
                                                           "DIRECTORY_PART ENOENT",
                                                           "DIRECTORY_PART EINVAL",
                                                           "DIRECTORY_PART(all) OK",
                                                           "GET_PERMS OK",
                                                           "GET_PERMS ENOENT",
                                                           "GET_PERMS EINVAL",
                                                           "SET_PERMS OK",
                                                           "SET_PERMS ENOENT",
                                                           "SET_PERMS EINVAL",
                                                           "WATCH OK",
                                                           "WATCH EEXIST",
                                                           "WATCH EINVAL",
                                                           "UNWATCH OK",
                                                           "UNWATCH ENOENT",
                                                           "UNWATCH EINVAL",
                                                           "RESET_WATCHES OK",
                                                           "TRANSACTION_START OK",
                                                           "TRANSACTION_START EBUSY",
                                                           "TRANSACTION_START ENOENT",
                                                           "TRANSACTION_END OK",
                                                           "TRANSACTION_END EINVAL",
                                                           "TRANSACTION_END ENOENT",
                                                           "GET_DOMAIN_PATH OK",
                                                           "GET_DOMAIN_PATH EINVAL",
                                                           "IS_DOMAIN_INTRODUCED OK",
                                                           "IS_DOMAIN_INTRODUCED EINVAL",
                                                           "INTRODUCE EINVAL",
                                                           "RELEASE EINVAL",
                                                           "RELEASE ENOENT",
                                                           "RESUME EINVAL",
                                                           "RESUME ENOENT",
                                                           "SET_TARGET ENOENT",
                                                           "CONTROL OK",
                                                           "CONTROL EINVAL",
                                                           "WATCH_EVENT ENOSYS",
                                                           "ERROR ENOSYS",
                                                           "65535 ENOSYS"};

TEST_F(DifferentialTest, TwoStockDaemonsShowNoDifference) {
  expect_no_difference({stock_c(), stock_c(), false}, seed(), kStockSteps);
}

TEST_F(DifferentialTest, VxenstoredMatchesStock) {
  const RunResult result = expect_no_difference({stock_c(), vxenstored(), true}, seed(), steps());
  if (result.difference || steps() < kSteps) return;
  expect_outcomes(result, kRequiredOutcomes);
  EXPECT_GT(result.events, 5000U);
}

// Additional outcomes that a run with guests must produce.
constexpr std::array<const char*, 33> kRequiredGuestOutcomes = {"(create) OK",
                                                                "(shutdown) OK",
                                                                "(resume) OK",
                                                                "(soft reset) OK",
                                                                "(destroy) OK",
                                                                "INTRODUCE OK",
                                                                "INTRODUCE EINVAL",
                                                                "INTRODUCE EACCES",
                                                                "RELEASE OK",
                                                                "RELEASE ENOENT",
                                                                "RELEASE EACCES",
                                                                "RESUME OK",
                                                                "RESUME ENOENT",
                                                                "RESUME EACCES",
                                                                "SET_TARGET OK",
                                                                "SET_TARGET ENOENT",
                                                                "SET_TARGET EACCES",
                                                                "IS_DOMAIN_INTRODUCED OK",
                                                                "IS_DOMAIN_INTRODUCED EACCES",
                                                                "GET_DOMAIN_PATH OK",
                                                                "CONTROL EACCES",
                                                                "READ EACCES",
                                                                "WRITE EACCES",
                                                                "MKDIR EACCES",
                                                                "RM EACCES",
                                                                "DIRECTORY EACCES",
                                                                "GET_PERMS EACCES",
                                                                "SET_PERMS EACCES",
                                                                "SET_PERMS EPERM",
                                                                "SET_PERMS ENOENT",
                                                                "TRANSACTION_START OK",
                                                                "TRANSACTION_END OK",
                                                                "WATCH EEXIST"};

TEST_F(DifferentialTest, TwoStockDaemonsWithGuestsShowNoDifference) {
  expect_no_difference({stock_c_on_machine(), stock_c_on_machine(), false}, seed(), kStockSteps,
                       Workload::kGuests);
}

// Recreating such a root would change / during the transaction.
TEST_F(DifferentialTest, NoTransactionStartsWhileCleanUpMayHaveRemovedRegion) {
  const Step start{Kind::kStart, 0, 0, "/local", 0};
  StepFilter filter;
  filter.set_guest_state({.reachable = {true}});
  for (const Kind kind : {Kind::kDestroy, Kind::kRequest}) {
    for (const std::string_view region : kRegions) {
      filter.record_step(
          {Kind::kRequest, 0, support::kMkdir, support::zstrings({region}), kNoTransaction}, true);
    }
    EXPECT_TRUE(filter.admits(start));
    filter.record_step({kind, 0, support::kRelease, support::zstrings({"3"}), kNoTransaction},
                       true);
    EXPECT_FALSE(filter.admits(start));
  }
}

TEST_F(DifferentialTest, VxenstoredMatchesStockWithGuests) {
  const RunResult result = expect_no_difference(
      {stock_c_on_machine(), vxenstored_on_machine(), true}, seed(), steps(), Workload::kGuests);
  if (result.difference || steps() < kSteps) return;
  expect_outcomes(result, kRequiredGuestOutcomes);
  EXPECT_GT(result.events, 2000U);
}

constexpr std::array<const char*, 5> kRequiredQuotaOutcomes = {
    "WATCH E2BIG", "TRANSACTION_START ENOSPC", "SET_PERMS ENOSPC", "WRITE ENOSPC", "MKDIR ENOSPC"};

TEST_F(DifferentialTest, G1_TwoStockDaemonsWithSmallQuotasShowNoDifference) {
  expect_no_difference({stock_c_with_small_quotas(), stock_c_with_small_quotas(), false}, seed(),
                       kStockSteps, Workload::kSmallQuotas);
}

TEST_F(DifferentialTest, G1_VxenstoredMatchesStockWithSmallQuotas) {
  const RunResult result =
      expect_no_difference({stock_c_with_small_quotas(), vxenstored_with_small_quotas(), true},
                           seed(), steps(kQuotaSteps), Workload::kSmallQuotas);
  if (result.difference || steps(kQuotaSteps) < kQuotaSteps) return;
  expect_outcomes(result, kRequiredQuotaOutcomes);
}

// A third guest can read only the inner one of two nodes, so it receives an event only if the inner
// node's owner is cleaned up first. The daemons choose different orders in some of these cases.
TEST_F(DifferentialTest, F9_NestedNodesOfDomainsThatDieTogether) {
  using support::zstrings;
  std::vector<Step> steps;
  const auto request = [&](uint32_t type, std::initializer_list<std::string_view> arguments,
                           unsigned client = 0) {
    steps.push_back({Kind::kRequest, client, type, zstrings(arguments)});
  };
  const auto start_guest = [&](const std::string& domid) {
    steps.push_back({Kind::kCreate, 0, 0, zstrings({domid})});
    request(support::kIntroduce, {domid, std::to_string(fakexen::kStoreGfn), "1"});
  };
  const std::vector<std::string> guests{"1", "2", "3", "4"};
  for (const std::string& outer : guests) {
    for (const std::string& inner : guests) {
      if (outer == inner) continue;
      const std::string reader = *std::ranges::find_if(
          guests, [&](const auto& guest) { return guest != outer && guest != inner; });
      start_guest(reader);
      request(support::kWatch, {"/", "token"},
              client_index(static_cast<uint32_t>(std::stoi(reader))));
      // 4.17 starts with the newest domain, and vxenstored with the lowest domid.
      start_guest(std::min(outer, inner));
      start_guest(std::max(outer, inner));
      request(support::kMkdir, {"/outer/inner"});
      request(support::kSetPerms, {"/outer", "n" + outer});
      request(support::kSetPerms, {"/outer/inner", "n" + inner, "r" + reader});
      steps.push_back({Kind::kDestroy, 0, 0, zstrings({outer, inner})});
      request(support::kRead, {"/outer"});
      steps.push_back({Kind::kDestroy, 0, 0, zstrings({reader})});
    }
  }
  const DaemonPair daemons{stock_c_on_machine(), vxenstored_on_machine(), true};
  RunResult result = run_steps(daemons, steps);
  ASSERT_FALSE(result.difference) << transcript(daemons, result.steps);
  EXPECT_EQ(result.outcomes["READ ENOENT"], 12U);
  EXPECT_FALSE(result.intended_counts.empty()) << "the daemons always chose the same order";
}

// Random steps rarely change one node three times in a transaction, so try every short sequence.
TEST_F(DifferentialTest, D13_EveryShortTransactionOnNestedNodes) {
  using support::zstrings;
  constexpr std::array kPaths{"/r0/a", "/r0/a/b", "/r0/a/b/c"};
  constexpr size_t kChoices = 2 * kPaths.size();  // a WRITE or an RM
  constexpr size_t kSequences = kChoices * kChoices * kChoices * kChoices;
  std::vector<Step> steps;
  for (const std::string_view region : kRegions)
    steps.push_back({Kind::kRequest, 0, support::kMkdir, zstrings({region})});
  for (const char* path : kPaths)
    steps.push_back({Kind::kRequest, 1, support::kWatch, zstrings({path, path})});
  const size_t stride = support::quick_or_full<size_t>(13, 1);  // coprime to kChoices
  for (const char* existing : {"/r0", kPaths[0], kPaths[1], kPaths[2]}) {
    for (size_t sequence = 0; sequence < kSequences; sequence += stride) {
      steps.push_back({Kind::kRequest, 0, support::kRm, zstrings({kPaths[0]})});
      steps.push_back({Kind::kRequest, 0, support::kMkdir, zstrings({existing})});
      steps.push_back({Kind::kStart, 0, 0, "/r0", 0});
      for (size_t divisor = 1; divisor < kSequences; divisor *= kChoices) {
        const size_t choice = sequence / divisor % kChoices;
        const uint32_t type = choice % 2 == 0 ? support::kWrite : support::kRm;
        steps.push_back({Kind::kRequest, 0, type, zstrings({kPaths.at(choice / 2)}), 0});
      }
      steps.push_back({Kind::kEnd, 0, 0, zstrings({"T"}), 0});
    }
  }
  const DaemonPair daemons{stock_c(), vxenstored(), true};
  RunResult result = run_steps(daemons, steps);
  ASSERT_FALSE(result.difference) << transcript(daemons, shrink(daemons, result, kShrinkTime));
  EXPECT_EQ(result.outcomes["TRANSACTION_END OK"], 4 * ((kSequences + stride - 1) / stride));
}

// Checks that the harness detects differences in domain destruction.
TEST_F(DifferentialTest, F9_DetectsKeepOrphansWithShortTranscript) {
  const DaemonPair daemons{stock_c_on_machine(), stock_c_keeping_orphans_on_machine(), false};
  const RunResult result = run_random(daemons, seed(), 5000, Workload::kGuests);
  ASSERT_TRUE(result.difference);
  const auto shrunk = shrink(daemons, result, std::chrono::minutes(10));
  EXPECT_LE(shrunk.size(), 8U) << transcript(daemons, shrunk);
  const std::string text = transcript(daemons, shrunk);
  const bool destroys_domain =
      text.find("(destroy)") != std::string::npos || text.find("RELEASE") != std::string::npos;
  EXPECT_TRUE(destroys_domain) << text;
}

// Checks that the harness detects differences and shrinks them to a few steps. oxenstored differs
// from C xenstored in directory order, errors and events.
TEST_F(DifferentialTest, DetectsOxenstoredWithShortTranscript) {
  const DaemonPair daemons{stock_c(), stock_ocaml(), false};
  const RunResult result = run_random(daemons, seed(), 2000);
  ASSERT_TRUE(result.difference);
  const auto shrunk = shrink(daemons, result, std::chrono::minutes(10));
  EXPECT_LE(shrunk.size(), 4U) << transcript(daemons, shrunk);
  EXPECT_NE(transcript(daemons, shrunk).find("subject:"), std::string::npos);
}

void expect_matches_model(const StartServer& start, Overlap overlap, size_t count) {
  const auto planned = random_transactions(seed(), count, overlap);
  const ModelResult result = run_against_model(start, planned);
  EXPECT_GT(result.commits, 0U);
  if (overlap == Overlap::kAlways && count >= 1000) {
    EXPECT_GT(result.conflicts, 0U);
  }
  if (result.failure.empty()) return;
  const StillFails still_fails =
      [&](const std::vector<Step>& steps) -> std::optional<std::vector<Step>> {
    ModelResult rerun = run_against_model(start, steps);
    if (rerun.failure.empty()) return std::nullopt;
    return std::move(rerun.steps);
  };
  const auto shrunk = shrink(result.steps, still_fails, kShrinkTime);
  const ModelResult last = run_against_model(start, shrunk);
  FAIL() << "VXS_SEED=" << seed() << "\n" << last.transcript << last.failure;
}

TEST_F(DifferentialTest, StockMatchesModelWithoutOverlappingTransactions) {
  expect_matches_model(stock_c(), Overlap::kNever, std::min<size_t>(steps(), 5'000));
}

TEST_F(DifferentialTest, E4_VxenstoredMatchesModelWithOverlappingTransactions) {
  expect_matches_model(vxenstored(), Overlap::kAlways, steps(5'000));
}

TEST(IntendedDifferences, TableIsBoundedAndEntriesAreUniqueAndCiteItems) {
  const auto entries = intended_differences();
  EXPECT_LE(entries.size(), kMaxIntendedDifferences);
  std::set<std::string_view> descriptions;
  for (const IntendedDifference& entry : entries) {
    EXPECT_FALSE(entry.item.empty());
    EXPECT_TRUE(descriptions.insert(entry.description).second) << entry.description;
  }
}

}  // namespace
}  // namespace vxs::differential
