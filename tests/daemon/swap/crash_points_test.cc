// Crashes the daemon or the supervisor at each step of a hot swap, in both directions, while
// clients and a guest have requests in flight. The crash points are listed in
// docs/internals/crash-points.md, and the guarantees in docs/explanation/durability.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>

#include "tests/crash/kept/standstill.hh"
#include "tests/daemon/swap/crash_points_fixture.hh"
#include "tests/daemon/swap/point_at_exec.hh"
#include "tests/support/patience.hh"

namespace vxs::test {
namespace {

using kept::ListedPoint;
using kept::Standstill;
using support::eventually;
using support::kPatience;
using support::WireClient;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

const std::string kNoSession = "Not in live-update session.";
const std::string kNotActivated = "Error activating new binary.";
const std::string kSupervisorDied = "the supervisor exited during the hot swap";

// --- Swap to C xenstored ---------------------------------------------------------

TEST_F(SwapCrashPoints, H5_DaemonCrashesAtEachHandoverStep) {
  there();
  const auto points = points_of(ListedPoint::When::kGiveBack);
  ASSERT_GT(points.size(), 8U);
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    begin_something();
    const pid_t daemon = children().front();
    ASSERT_TRUE(die_at(daemon, point));
    WireClient requester = client();
    ask_for(requester, stock_binary());
    const std::string said = answer(requester);
    if (point == "swap-hand-over-sent") {
      EXPECT_EQ(said, "OK");
      EXPECT_EQ(program(), stock_binary());
      EXPECT_THAT(children(), IsEmpty());
      expect_all_go_on();
      swap_to(our_binary());
      continue;
    }
    EXPECT_EQ(said, point == "swap-marker-stored" ? kNotActivated : kNoSession);
    EXPECT_EQ(program(), ours());
    ASSERT_EQ(children().size(), 1U);
    EXPECT_NE(children().front(), daemon) << "the daemon did not crash";
    expect_all_go_on();
    if (HasFailure()) return;
  }
  swap_to(stock_binary());
}

TEST_F(SwapCrashPoints, H5_DaemonIsKilledAtEachSupervisorHandoverStep) {
  there();
  for (const std::string point :
       {"supervisor-hold-read", "supervisor-held", "supervisor-hand-over-read"}) {
    SCOPED_TRACE(point);
    begin_something();
    WireClient requester = client();
    {
      Standstill still(pid(), ours(), places(point), Standstill::Who::kItself);
      ask_for(requester, stock_binary());
      ASSERT_TRUE(eventually([&] { return still.reached(); }));
      // The daemon may have exited already if it has sent the handover plan.
      for (const pid_t daemon : children()) (void)::kill(daemon, SIGKILL);
    }
    const bool handed_over = point == "supervisor-hand-over-read";
    EXPECT_EQ(answer(requester), handed_over ? "OK" : kNoSession);
    EXPECT_EQ(program(), handed_over ? stock_binary() : ours());
    expect_all_go_on();
    if (HasFailure()) return;
  }
}

// The descriptor numbers in the stream are only valid for the supervisor that supplied them, not
// for its replacement. Also, the daemon must not exit while there is no supervisor to restart it.
TEST_F(SwapCrashPoints, Bug_SupervisorIsKilledAtEachDaemonHandoverStep) {
  there();
  for (const auto& point : points_of(ListedPoint::When::kGiveBack)) {
    if (point == "swap-hand-over-sent") continue;  // Both are about to be replaced.
    SCOPED_TRACE(point);
    begin_something();
    const pid_t supervisor = known();
    const pid_t daemon = daemon_of(supervisor);
    WireClient requester = client();
    {
      Standstill still(daemon, ours(), places(point), Standstill::Who::kItself);
      ask_for(requester, stock_binary());
      ASSERT_TRUE(eventually([&] { return still.reached(); }));
      kill_and_wait(supervisor);
    }
    const bool serves_still = point == "swap-begun" || point == "swap-hold-sent";
    EXPECT_EQ(answer(requester), serves_still ? kSupervisorDied : kNotActivated);
    expect_all_go_on();
    ASSERT_TRUE(another_follows(supervisor));
    const pid_t now = known();
    EXPECT_EQ(program_of(now), ours());
    EXPECT_EQ(daemon_of(now) == daemon, serves_still);
    if (HasFailure()) return;
  }
  EXPECT_THAT(output(), Not(HasSubstr("crashed while writing a checkpoint")));
  swap_to(stock_binary());
}

// Only a parent can obtain the daemon's exit status, and a respawned supervisor is not the daemon's
// parent.
TEST_F(SwapCrashPoints, Bug_RespawnedSupervisorCanSwapToCXenstored) {
  there();
  begin_something();
  const pid_t first = known();
  kill_and_wait(first);
  ASSERT_TRUE(another_follows(first));
  const pid_t second = known();
  // The second supervisor writes to the same log as the first one.
  EXPECT_TRUE(says("supervisor: resuming after a supervisor crash"));
  expect_all_go_on();
  begin_something();
  WireClient requester = client();
  ask_for(requester, stock_binary());
  EXPECT_EQ(answer(requester), "OK");
  EXPECT_EQ(known(), second);
  EXPECT_EQ(program_of(second), stock_binary());
  expect_all_go_on();
}

// Regression test: SIGTERM killed the supervisor after the old daemon had exited and before the new
// one had started.
TEST_F(SwapCrashPoints, Bug_SigtermJustBeforeExecShutsDownCleanly) {
  there();
  begin_something();
  WireClient requester = client();
  {
    Standstill still(pid(), ours(), places("supervisor-handover-started"),
                     Standstill::Who::kItself);
    ask_for(requester, stock_binary());
    ASSERT_TRUE(eventually([&] { return still.reached(); }));
    ASSERT_EQ(::kill(pid(), SIGTERM), 0);
  }
  const auto status = host().wait(kPatience);
  ASSERT_TRUE(status && WIFEXITED(*status)) << output();
  EXPECT_EQ(WEXITSTATUS(*status), 0);
  EXPECT_THAT(output(), HasSubstr("hot swap cancelled by a shutdown request"));
  EXPECT_EQ(kept_in(dir()), value_);
}

// --- Supervisor crashes ----------------------------------------------------------

// What survives a supervisor crash.
enum class Left : std::uint8_t {
  kAll,      // A new supervisor takes over, and clients are unaffected.
  kJournal,  // Connections are closed. The next start recovers the state.
  kStream,   // Connections are closed. The state is in state_dump.
};

struct Death {
  const char* point;
  Left left;
};

void PrintTo(const Death& death, std::ostream* out) { *out << death.point; }

std::string name_of_point(const testing::TestParamInfo<Death>& info) {
  std::string name = info.param.point;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

class SupervisorOfASwap : public SwapCrashPoints, public testing::WithParamInterface<Death> {
 protected:
  // Waits for the supervisor to crash, and checks the outcome against the test parameter.
  void expect_what_is_left(WireClient& requester, const std::string& said, int signal = SIGTRAP) {
    const auto status = host().wait(kPatience);
    ASSERT_TRUE(status && WIFSIGNALED(*status));
    EXPECT_EQ(WTERMSIG(*status), signal);
    if (GetParam().left == Left::kAll) {
      EXPECT_EQ(answer(requester), said);
      expect_all_go_on();
      ASSERT_TRUE(another_follows(pid()));
      return swap_to(stock_binary());
    }
    expect_all_end();
    EXPECT_TRUE(std::filesystem::exists(dir() + "/state_dump"));
    const bool in_journal = GetParam().left == Left::kJournal;
    EXPECT_EQ(kept_in(dir()), in_journal ? value_ : "ENOENT");
    if (!in_journal) {
      EXPECT_EQ(kept_in_stream(), value_);
    }
  }
};

class SupervisorThatGivesBack : public SupervisorOfASwap {};

TEST_P(SupervisorThatGivesBack, H5_CrashHasDocumentedOutcome) {
  there();
  begin_something();
  const std::string point = GetParam().point;
  std::string file = stock_binary();
  if (point == "supervisor-exec-failed") {
    file = dir() + "/garbage";
    std::ofstream(file) << "\x7f"
                           "ELF, or so it says, and state_dump";
    std::filesystem::permissions(file, std::filesystem::perms::owner_all);
  }
  WireClient requester = client();
  if (point == "supervisor-hand-over-read") {
    // Kill the supervisor only after the daemon has exited. Otherwise the daemon would respawn it.
    const pid_t daemon = children().front();
    Standstill still(pid(), ours(), places(point), Standstill::Who::kItself);
    ask_for(requester, file);
    ASSERT_TRUE(eventually([&] { return still.reached(); }));
    kill_and_wait(daemon, 0);
    ASSERT_EQ(::kill(pid(), SIGKILL), 0);
    return expect_what_is_left(requester, "", SIGKILL);
  }
  ASSERT_TRUE(die_at(pid(), point));
  ask_for(requester, file);
  expect_what_is_left(requester, kSupervisorDied);
}

constexpr Death kDeathsOfGivingBack[] = {
    {"supervisor-hold-read", Left::kAll},          {"supervisor-held", Left::kAll},
    {"supervisor-hand-over-read", Left::kJournal}, {"supervisor-handover-started", Left::kJournal},
    {"supervisor-exec-prepared", Left::kJournal},  {"supervisor-renamed", Left::kStream},
    {"supervisor-exec-failed", Left::kJournal},
};
INSTANTIATE_TEST_SUITE_P(Points, SupervisorThatGivesBack, testing::ValuesIn(kDeathsOfGivingBack),
                         name_of_point);

// --- Swap from C xenstored -------------------------------------------------------

class SupervisorThatTakesOver : public SupervisorOfASwap {};

TEST_P(SupervisorThatTakesOver, H7_CrashHasDocumentedOutcome) {
  begin_something();
  WireClient requester = client();
  PointAtExec at_exec(pid(), ours(), places(GetParam().point), PointAtExec::Who::kItself);
  // Being traced does not stop C xenstored from replying.
  ask_for(requester, our_binary());
  at_exec.await();
  expect_what_is_left(requester, "OK");
}

// The crash points of the takeover itself, of the checkpoint that it writes, and of the supervisor
// while it starts the daemon.
constexpr Death kDeathsOfTakingOver[] = {
    {"take-over-executed", Left::kStream},
    {"take-over-stream-read", Left::kStream},
    {"take-over-area-filled", Left::kStream},
    {"checkpoint-written", Left::kStream},
    {"checkpoint-renamed", Left::kJournal},
    {"take-over-state-written", Left::kJournal},
    {"take-over-descriptors-kept", Left::kJournal},
    {"supervisor-restarting", Left::kJournal},
    {"supervisor-forked", Left::kJournal},
    {"supervisor-sending-fd", Left::kJournal},
    {"supervisor-keep-read", Left::kAll},
    {"supervisor-kept", Left::kAll},
    {"supervisor-ready", Left::kAll},
    {"take-over-ended", Left::kAll},
};
INSTANTIATE_TEST_SUITE_P(Points, SupervisorThatTakesOver, testing::ValuesIn(kDeathsOfTakingOver),
                         name_of_point);

TEST(SwapCrashPointsList, AllListedSwapPointsAreTested) {
  std::set<std::string> dies;
  for (const auto& death : kDeathsOfGivingBack) dies.insert(death.point);
  for (const auto& death : kDeathsOfTakingOver) dies.insert(death.point);
  // This point needs a service manager, and is tested in tests/daemon/supervisor.
  dies.insert("supervisor-store-cleared");
  for (const auto when : {ListedPoint::When::kTakeOver, ListedPoint::When::kSupervisorSwap}) {
    for (const auto& point : points_of(when)) EXPECT_TRUE(dies.contains(point)) << point;
  }
}

TEST_F(SwapCrashPoints, H7_FirstDaemonCrashesAtEachStartupStep) {
  auto points = points_of(ListedPoint::When::kStart);
  ASSERT_GT(points.size(), 10U);
  points.emplace_back("keep-sent");
  // This point is not reached, because vxenstored has not yet counted any input on these
  // connections.
  std::erase(points, "start-input-counted");
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    begin_something();
    const std::string before = output();
    WireClient requester = client();
    PointAtExec at_exec(pid(), ours(), places(point), PointAtExec::Who::kChild);
    ask_for(requester, our_binary());
    at_exec.await();
    EXPECT_EQ(answer(requester), "OK");
    EXPECT_EQ(program(), ours());
    expect_all_go_on();
    EXPECT_TRUE(says("exited unexpectedly (signal 5)", before.size()));
    if (HasFailure()) return;
    swap_to(stock_binary());
  }
}

}  // namespace
}  // namespace vxs::test
