// Tests that the soak clients detect each fault that the scripted server can inject, and accept
// behaviour that the protocol allows.
#include <gtest/gtest.h>

#include <ostream>
#include <string>

#include "tests/crash/preserved/fault_case.hh"

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;

struct AllowedCase {
  const char* name;
  Fault fault;
  bool preserve_connections;
};
std::ostream& operator<<(std::ostream& out, const AllowedCase& allowed) {
  return out << allowed.name;
}

class SoakClientsAccept : public testing::TestWithParam<AllowedCase> {};

TEST_P(SoakClientsAccept, PermittedBehaviour) {
  for (const std::uint64_t seed : {1U, 2U}) {
    Simulation simulation(GetParam().fault, 3, GetParam().preserve_connections, seed);
    EXPECT_EQ(simulation.run(milliseconds(700)), "");
    const Client::Counts total = simulation.pool().counts();
    // Check that the run exercised every kind of operation.
    EXPECT_GT(total.replies, 200U);
    EXPECT_GT(total.events, 20U);
    EXPECT_GT(total.connections, 8U);
    EXPECT_GT(total.tree.changes, 20U);
    EXPECT_GT(total.counters.commits, 0U);
    EXPECT_EQ(total.tree.commits_across_kill + total.tree.doomed > 0,
              GetParam().preserve_connections);
    EXPECT_EQ(total.tree.doomed > 0, GetParam().fault == Fault::kDoomTransactions);
    EXPECT_EQ(total.lost_connections > 0, !GetParam().preserve_connections);
  }
}

INSTANTIATE_TEST_SUITE_P(
    All, SoakClientsAccept,
    testing::Values(AllowedCase{"NoFault", Fault::kNone, true},
                    AllowedCase{"CloseWhenNotPreserved", Fault::kNone, false},
                    AllowedCase{"DuplicateEvents", Fault::kDuplicateEvents, true},
                    AllowedCase{"DoomedTransactionsAfterKill", Fault::kDoomTransactions, true}),
    [](const auto& info) { return std::string(info.param.name); });

class SoakClientsDetect : public testing::TestWithParam<FaultCase> {};

TEST_P(SoakClientsDetect, InjectedFault) {
  for (const std::uint64_t seed : {1U, 2U}) {
    ASSERT_NO_FATAL_FAILURE(expect_detected(GetParam(), seed));
  }
}

INSTANTIATE_TEST_SUITE_P(
    All, SoakClientsDetect,
    testing::Values(FaultCase{"LostReply", Fault::kLoseReply, 150},
                    FaultCase{"DuplicateReply", Fault::kDuplicateReply, 150},
                    FaultCase{"SwappedReplies", Fault::kSwapReplies, 20},
                    FaultCase{"WrongRequestId", Fault::kWrongRequestId, 150},
                    FaultCase{"LostByte", Fault::kLoseByte, 150},
                    FaultCase{"Hang", Fault::kHang, 150, "no reply for"},
                    FaultCase{"Close", Fault::kClose, 150, "closed the connection"},
                    FaultCase{"CloseWithoutKill", Fault::kClose, 50, "", false},
                    FaultCase{"LostInitialEvent", Fault::kDropInitialEvent, 10,
                              "initial event did not arrive|no event arrived"},
                    FaultCase{"LostEvent", Fault::kDropEvent, 20, "but not change"},
                    FaultCase{"SpuriousEvent", Fault::kSpuriousEvent, 30, "never registered"},
                    FaultCase{"LostWrite", Fault::kLoseWrite, 10},
                    FaultCase{"LostWriteWhenNotPreserved", Fault::kLoseWrite, 10, "", false},
                    FaultCase{"StaleCounter", Fault::kStaleCounter, 10},
                    FaultCase{"DirtyRead", Fault::kDirtyRead, 10},
                    FaultCase{"PartialCommit", Fault::kPartialCommit, 2},
                    FaultCase{"PartialCommitWhenNotPreserved", Fault::kPartialCommit, 2, "", false},
                    FaultCase{"PartialPairCommit", Fault::kPartialPairCommit, 5},
                    FaultCase{"CommitDespiteEagain", Fault::kCommitDespiteEagain, 5},
                    FaultCase{"MissedConflict", Fault::kNoConflicts, 1, "two commits"},
                    FaultCase{"RepeatedCommit", Fault::kRepeatCommit, 3},
                    FaultCase{"LostWatches", Fault::kLoseWatches, 3},
                    FaultCase{"LostWatchDepths", Fault::kLoseWatchDepths, 1, "watch.s depth is"},
                    FaultCase{"LostTransactions", Fault::kLoseTransactions, 3, "ENOENT"}),
    fault_case_name);

}  // namespace
}  // namespace vxs::test::preserved
