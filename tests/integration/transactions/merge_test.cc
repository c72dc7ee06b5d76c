// Checks the merge rule exhaustively on small cases. VXS_SIZE is 1, 2 or 3, and each size adds
// sweeps to the previous one. docs/explanation/transactions.md publishes the bound.
#include <gtest/gtest.h>

#include <cstdio>
#include <ctime>
#include <fstream>
#include <sstream>
#include <stdexcept>

#include "tests/integration/transactions/merge_cases.hh"
#include "tests/integration/transactions/merge_check.hh"
#include "tests/support/long_run.hh"

namespace vxs::transactions::test {
namespace {

using protocol::Access;

/// The guest owns the node, can only read it, or can only write it.
const std::vector<std::vector<protocol::PermEntry>> kPermissions{
    {{.domid = 1}},
    {{.domid = 0, .access = Access::kRead}},
    {{.domid = 0, .access = Access::kWrite}}};

const Universe kDevices{{"/vif/1", "/vif", "/vif/10", "/vif/1/a"}, kPermissions};
const Universe kOneNode{{"/vif"}, kPermissions};
const Universe kNested{{"/vif/1", "/vif"}, kPermissions};
const Universe kRootNodes{{"/vif", "/", "@releaseDomain"}, kPermissions};

/// Paths above 256 bytes are compared only once, and RecentChanges records only the first eight
/// nodes of a chain.
const std::string kLong = "/" + std::string(256, 'v');
const Universe kLongPaths{
    {kLong + "/1", kLong + "/10", kLong + "/1/a/b/c/d/e/f/g/h/i"}, kPermissions, {kLong}};

/// A large directory has another representation.
const Universe kWide = [] {
  Universe universe = kDevices;
  for (int i = 200; i < 232; ++i) universe.fixed_paths.push_back("/vif/" + std::to_string(i));
  return universe;
}();

const Universe kNames{.paths = {"/local/domain/1/name", "/local/domain/10/name"},
                      .permissions = {kPermissions[1], kPermissions[0]},
                      .fixed_paths = {"/local/domain"},
                      .has_domain_names = true};

/// No list becomes equal to another when the guest's entry is hidden.
const Universe kDestruction{
    .paths = {"/local/domain/1", "/local/domain/10"},
    .permissions = {{{.domid = 0}, {.domid = 10, .access = Access::kRead, .incarnation = 2}},
                    {{.domid = 0, .access = Access::kRead},
                     {.domid = 1, .access = Access::kBoth, .incarnation = 1}},
                    {{.domid = 1, .incarnation = 1}}},
    .fixed_paths = {"/local/domain"},
    .destroys_guest = true};

struct SizedSweep {
  int size;  ///< the smallest size that includes the sweep
  Sweep sweep;
  std::vector<Seen> reaches;  ///< the sweep fails unless it observes all of these
};

std::vector<SizedSweep> list_sweeps() {
  using enum Seen;
  using enum Trees;
  using A = Action;
  using P = Padding;
  const std::vector plain{A::kNone};
  const std::vector moves{A::kNone, A::kRebase, A::kRestart};
  const std::vector all{A::kNone,    A::kValidate,    A::kRebase,           A::kSlowRebase,
                        A::kRestart, A::kLazyRestart, A::kUnfinishedRebase, A::kRestartAndRebase};
  const std::vector merges{kFastMerge, kReplayedMerge, kConflict, kOverwrite};
  const std::vector rebases{kFastMerge, kReplayedMerge, kConflict,
                            kDoomed,    kUnknownCause,  kRebaseInProgress};
  const std::vector names{kDuplicateName, kUnrecordedName};
  constexpr bool kAnywhere = true;
  constexpr bool kAtEnd = false;
  constexpr bool kJoint = true;
  constexpr bool kApart = false;
  // clang-format off
  return {
    // The name, the nodes, the initial trees, the numbers of requests and of concurrent changes, ...
    {1, {"pairs",          &kDevices,     kShapes, 2, 1}, {kFastMerge, kReplayedMerge, kConflict, kAlreadyApplied}},
    {1, {"access",         &kDevices,     kAccess, 1, 1, moves, kAtEnd,    kApart, P::kWrite}, merges},
    {1, {"schedules",      &kNested,      kFull,   2, 1, all,   kAnywhere}, rebases},
    {1, {"pairs of reads", &kDevices,     kFull,   2, 1, plain, kAtEnd,    kApart, P::kWrite}, merges},
    {1, {"triples",        &kNested,      kFull,   3, 1}, merges},
    {1, {"quadruples",     &kOneNode,     kFull,   4, 1}, {kCollapsedWrites}},
    {1, {"two commits",    &kNested,      kFull,   1, 2, all,   kAtEnd,    kApart, P::kWrite}, merges},
    {1, {"joint changes",  &kDevices,     kFull,   1, 2, plain, kAtEnd,    kJoint, P::kWrite}, merges},
    {1, {"root",           &kRootNodes,   kFull,   2, 1}, merges},
    {1, {"long paths",     &kLongPaths,   kFull,   2, 1}, merges},
    {1, {"wide",           &kWide,        kFull,   1, 1, plain, kAtEnd,    kApart, P::kWrite}, merges},
    {1, {"steps before",   &kNested,      kFull,   1, 1, all,   kAtEnd,    kApart, P::kStepsBefore}, {kOmittedSteps, kDoomed, kRebaseInProgress}},
    {1, {"steps after",    &kNested,      kFull,   1, 1, plain, kAtEnd,    kApart, P::kStepsAfter}, {kOmittedSteps, kConflict}},
    {1, {"flood",          &kNested,      kFull,   1, 1, plain, kAtEnd,    kApart, P::kFlood}, {kUnknownCause, kReplayedMerge}},
    {1, {"bulk",           &kOneNode,     kFull,   1, 1, plain, kAtEnd,    kApart, P::kBulk}, {kCollapsedEntries, kConflict}},
    {1, {"churn",          &kDevices,     kFull,   1, 1, plain, kAtEnd,    kApart, P::kChurn}, merges},
    {1, {"overwrites",     &kNested,      kFull,   1, 1, plain, kAtEnd,    kApart, P::kOverwrites}, {kOverwriteLimit}},
    {1, {"names",          &kNames,       kAccess, 1, 1, all}, names},
    {1, {"renames",        &kNames,       kFull,   1, 2, moves}, names},
    {1, {"evicted names",  &kNames,       kShapes, 1, 1, plain, kAtEnd,    kApart, P::kFlood}, {kUnrecordedName}},
    {1, {"destruction",    &kDestruction, kFull,   2, 1}, {kDestroyedDomain, kFastMerge}},

    {2, {"pairs",          &kDevices,     kAccess, 2, 1, plain, kAtEnd,    kApart, P::kWrite}, merges},
    {2, {"schedules",      &kDevices,     kFull,   2, 1, all,   kAnywhere}, rebases},
    {2, {"triples",        &kNested,      kAccess, 3, 1}, merges},
    {2, {"long schedules", &kOneNode,     kFull,   3, 1, all,   kAnywhere}, {kDoomed, kRebaseInProgress}},
    {2, {"quadruples",     &kOneNode,     kAccess, 4, 1}, {kCollapsedWrites}},
    {2, {"names",          &kNames,       kAccess, 2, 1, moves}, names},
    {2, {"destruction",    &kDestruction, kAccess, 2, 1}, {kDestroyedDomain}},

    {3, {"pairs",          &kDevices,     kVaried, 2, 1}, merges},
    {3, {"schedules",      &kDevices,     kShapes, 2, 1, all,   kAnywhere}, rebases},
    {3, {"triples",        &kDevices,     kFull,   3, 1}, merges},
    {3, {"two commits",    &kDevices,     kFull,   2, 2, moves}, merges},
    {3, {"joint changes",  &kNested,      kAccess, 2, 2, plain, kAtEnd,    kJoint}, merges},
    {3, {"three commits",  &kNested,      kShapes, 1, 3, moves, kAtEnd,    kApart, P::kWrite}, merges},
    {3, {"root",           &kRootNodes,   kAccess, 2, 1, moves}, merges},
    {3, {"long paths",     &kLongPaths,   kShapes, 2, 1, moves}, merges},
    {3, {"wide",           &kWide,        kFull,   2, 1}, merges},
    {3, {"steps before",   &kDevices,     kFull,   1, 1, all,   kAnywhere, kApart, P::kStepsBefore}, {kOmittedSteps, kRebaseInProgress}},
    {3, {"steps after",    &kDevices,     kFull,   1, 1, all,   kAtEnd,    kApart, P::kStepsAfter}, {kOmittedSteps}},
    {3, {"flood",          &kDevices,     kFull,   2, 1, plain, kAtEnd,    kApart, P::kFlood}, {kUnknownCause}},
    {3, {"bulk",           &kDevices,     kFull,   1, 1, moves, kAtEnd,    kApart, P::kBulk}, {kCollapsedEntries}},
    {3, {"renames",        &kNames,       kAccess, 1, 2, all}, names},
    {3, {"joint renames",  &kNames,       kAccess, 1, 2, moves, kAtEnd,    kJoint}, names},
  };
  // clang-format on
}

TEST(Merge, FollowsTheRuleInEverySmallCase) {
  const int largest = support::run_size(support::quick_or_full(1, 2));
  for (const auto& [size, sweep, reaches] : list_sweeps()) {
    if (size > largest) continue;
    SCOPED_TRACE(sweep.name);
    const std::clock_t start = std::clock();
    Coverage coverage{};
    std::size_t cases = 0;
    try {
      for_each_scenario(sweep, [&](const Scenario& scenario) {
        check_scenario(scenario, coverage);
        cases += scenario.transactions.size();
      });
    } catch (const std::runtime_error& error) {
      ADD_FAILURE() << error.what();
      continue;
    }
    for (const Seen seen : reaches) {
      const auto index = static_cast<std::size_t>(seen);
      EXPECT_TRUE(coverage[index]) << "no case reached Seen " << index;
    }
    std::printf("size %d, %s: %zu cases in %.2f CPU seconds\n", size, sweep.name, cases,
                static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC);
    std::fflush(stdout);
  }
}

TEST(Merge, DocumentationStatesTheNumberOfCases) {
  const char* const source = std::getenv("VXS_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "set VXS_SOURCE_DIR";
  std::ostringstream page;
  page << std::ifstream(std::string(source) + "/docs/explanation/transactions.md").rdbuf();
  for (const int largest : {1, 3}) {
    std::size_t cases = 0;
    for (const auto& [size, sweep, reaches] : list_sweeps()) {
      if (size > largest) continue;
      for_each_scenario(sweep, [&](const Scenario& each) { cases += each.transactions.size(); });
    }
    const std::size_t tenths = cases / 100'000;
    const std::string text =
        " " + std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " million";
    EXPECT_NE(page.str().find(text), std::string::npos) << "size " << largest << " has" << text;
  }
}

}  // namespace
}  // namespace vxs::transactions::test
