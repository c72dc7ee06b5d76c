// Tests that the soak clients detect each fault that the scripted server can inject, and accept
// behaviour that the protocol allows.
#include <gtest/gtest.h>

#include <ostream>
#include <string>

#include "tests/crash/kept/broken.hh"

namespace vxs::test::kept {
namespace {

using std::chrono::milliseconds;

struct Allowed {
  const char* name;
  Fault fault;
  bool kept;
};
std::ostream& operator<<(std::ostream& out, const Allowed& allowed) { return out << allowed.name; }

class KeptClientsAllow : public testing::TestWithParam<Allowed> {};

TEST_P(KeptClientsAllow, PermittedBehaviour) {
  for (const std::uint64_t seed : {1U, 2U}) {
    ScriptedWorld world(GetParam().fault, 3, GetParam().kept, seed);
    EXPECT_EQ(world.run(milliseconds(700)), "");
    const Client::Counts sum = world.crowd().counts();
    // Check that the run exercised every kind of operation.
    EXPECT_GT(sum.answers, 200U);
    EXPECT_GT(sum.events, 20U);
    EXPECT_GT(sum.visits, 8U);
    EXPECT_GT(sum.tree.changes, 20U);
    EXPECT_GT(sum.pair.commits, 0U);
    EXPECT_EQ(sum.tree.continued + sum.tree.doomed > 0, GetParam().kept);
    EXPECT_EQ(sum.tree.doomed > 0, GetParam().fault == Fault::kDoomTransactions);
    EXPECT_EQ(sum.lost > 0, !GetParam().kept);
  }
}

INSTANTIATE_TEST_SUITE_P(All, KeptClientsAllow,
                         testing::Values(Allowed{"NoFault", Fault::kNone, true},
                                         Allowed{"CloseWhenNotPreserved", Fault::kNone, false},
                                         Allowed{"DuplicateEvents", Fault::kDoubleEvents, true},
                                         Allowed{"DoomedTransactionsAfterKill",
                                                 Fault::kDoomTransactions, true}),
                         [](const auto& info) { return std::string(info.param.name); });

class KeptClientsSee : public testing::TestWithParam<Broken> {};

TEST_P(KeptClientsSee, InjectedFault) {
  for (const std::uint64_t seed : {1U, 2U}) {
    ASSERT_NO_FATAL_FAILURE(expect_seen(GetParam(), seed));
  }
}

INSTANTIATE_TEST_SUITE_P(
    All, KeptClientsSee,
    testing::Values(Broken{"LostReply", Fault::kLoseReply, 150},
                    Broken{"DuplicateReply", Fault::kDoubleReply, 150},
                    Broken{"SwappedReplies", Fault::kSwapReplies, 20},
                    Broken{"WrongRequestId", Fault::kWrongRequestId, 150},
                    Broken{"LostByte", Fault::kLoseByte, 150},
                    Broken{"Hang", Fault::kHang, 150, "no reply for"},
                    Broken{"Close", Fault::kClose, 150, "closed the connection"},
                    Broken{"CloseWithoutKill", Fault::kClose, 50, "", false},
                    Broken{"LostInitialEvent", Fault::kDropFirstEvent, 10,
                           "initial event did not arrive|no event arrived"},
                    Broken{"LostEvent", Fault::kDropEvent, 20, "but not change"},
                    Broken{"SpuriousEvent", Fault::kStrangeEvent, 30, "never registered"},
                    Broken{"LostWrite", Fault::kLoseWrite, 10},
                    Broken{"LostWriteWhenNotPreserved", Fault::kLoseWrite, 10, "", false},
                    Broken{"StaleCounter", Fault::kStaleCounter, 10},
                    Broken{"DirtyRead", Fault::kDirtyRead, 10},
                    Broken{"PartialCommit", Fault::kHalfCommit, 2},
                    Broken{"PartialCommitWhenNotPreserved", Fault::kHalfCommit, 2, "", false},
                    Broken{"PartialPairCommit", Fault::kHalfPair, 5},
                    Broken{"CommitDespiteEagain", Fault::kCommitAndRefuse, 5},
                    Broken{"MissedConflict", Fault::kNoConflicts, 1, "two commits"},
                    Broken{"RepeatedCommit", Fault::kRepeatCommit, 3},
                    Broken{"LostWatches", Fault::kForgetWatches, 3},
                    Broken{"LostWatchDepths", Fault::kForgetDepths, 1, "watch.s depth is"},
                    Broken{"LostTransactions", Fault::kForgetTransactions, 3, "ENOENT"}),
    name_of);

}  // namespace
}  // namespace vxs::test::kept
