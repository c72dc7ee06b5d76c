// Crashes the daemon or the supervisor at each step of a hot swap, in both directions, while
// clients and a guest have requests in flight. The crash points are listed in
// docs/internals/crash-points.md, and the guarantees in docs/explanation/durability.md.
//
// IDs such as H5 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>

#include "tests/integration/daemon/update/swap/crash_point_on_exec.hh"
#include "tests/integration/daemon/update/swap/crash_points_fixture.hh"
#include "tests/support/crash_point_tracer.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

using preserved::CrashPointTracer;
using preserved::DocumentedCrashPoint;
using support::eventually;
using support::kDefaultTimeout;
using support::WireClient;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

const std::string kNoSession = "Not in live-update session.";
const std::string kNotActivated = "Error activating new binary.";
const std::string kSupervisorExited = "the supervisor exited during the hot swap";

// --- Swap to C xenstored ---------------------------------------------------------

TEST_F(SwapCrashPoints, H5_DaemonCrashesAtEachHandoverStep) {
  swap_to_vxenstored();
  const auto points = crash_points_for(DocumentedCrashPoint::Phase::kHandover);
  ASSERT_GT(points.size(), 8U);
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    start_requests();
    const pid_t daemon = daemon_pid();
    ASSERT_TRUE(arm_crash_point(daemon, point));
    WireClient requester = client();
    request_update(requester, stock_binary());
    const std::string reply_text = update_reply(requester);
    if (point == "swap-handover-sent") {
      EXPECT_EQ(reply_text, "OK");
      EXPECT_EQ(program(), stock_binary());
      EXPECT_THAT(support::children_of(pid()), IsEmpty());
      expect_clients_unaffected();
      swap_to(vxenstored_binary());
      continue;
    }
    EXPECT_EQ(reply_text, point == "swap-marker-stored" ? kNotActivated : kNoSession);
    EXPECT_EQ(program(), vxenstored_exe());
    EXPECT_NE(daemon_pid(), daemon) << "the daemon did not crash";
    expect_clients_unaffected();
    if (HasFailure()) return;
  }
  swap_to(stock_binary());
}

TEST_F(SwapCrashPoints, H5_DaemonIsKilledAtEachSupervisorHandoverStep) {
  swap_to_vxenstored();
  for (const std::string point :
       {"supervisor-hold-read", "supervisor-held", "supervisor-handover-read"}) {
    SCOPED_TRACE(point);
    start_requests();
    WireClient requester = client();
    {
      CrashPointTracer suspension(pid(), vxenstored_exe(), addresses(point),
                                  CrashPointTracer::Mode::kStopProcess);
      request_update(requester, stock_binary());
      ASSERT_TRUE(eventually([&] { return suspension.reached(); }));
      // The daemon may have exited already if it has sent the handover plan.
      for (const pid_t daemon : support::children_of(pid())) (void)::kill(daemon, SIGKILL);
    }
    const bool handed_over = point == "supervisor-handover-read";
    EXPECT_EQ(update_reply(requester), handed_over ? "OK" : kNoSession);
    EXPECT_EQ(program(), handed_over ? stock_binary() : vxenstored_exe());
    expect_clients_unaffected();
    if (HasFailure()) return;
  }
}

class SupervisorKilledDuringHandover : public SwapCrashPoints,
                                       public testing::WithParamInterface<std::string> {};

// Without a service manager, the daemon can continue only if it has not yet stopped serving.
TEST_P(SupervisorKilledDuringHandover, H5_StateSurvives) {
  const std::string& point = GetParam();
  swap_to_vxenstored();
  start_requests();
  const pid_t daemon = daemon_pid();
  WireClient requester = client();
  {
    CrashPointTracer suspension(daemon, vxenstored_exe(), addresses(point),
                                CrashPointTracer::Mode::kStopProcess);
    request_update(requester, stock_binary());
    ASSERT_TRUE(eventually([&] { return suspension.reached(); }));
    kill_and_wait(pid());
  }
  if (point == "swap-begun" || point == "swap-hold-sent") {
    EXPECT_THAT(update_reply(requester),
                HasSubstr(point == "swap-begun" ? "the supervisor has exited" : kSupervisorExited));
    expect_clients_unaffected();
    EXPECT_EQ(published_pid(), daemon);
  } else {
    expect_clients_disconnected();
    EXPECT_EQ(read_after_restart(dir()), value_);
  }
}

INSTANTIATE_TEST_SUITE_P(
    Points, SupervisorKilledDuringHandover,
    testing::ValuesIn(crash_points_for(DocumentedCrashPoint::Phase::kHandover)),
    [](const auto& info) {
      std::string name = info.param;
      std::replace(name.begin(), name.end(), '-', '_');
      return name;
    });

// Regression test: SIGTERM killed the supervisor after the old daemon had exited and before the new
// one had started.
TEST_F(SwapCrashPoints, Bug_SigtermJustBeforeExecShutsDownCleanly) {
  swap_to_vxenstored();
  start_requests();
  WireClient requester = client();
  {
    CrashPointTracer suspension(pid(), vxenstored_exe(), addresses("supervisor-handover-started"),
                                CrashPointTracer::Mode::kStopProcess);
    request_update(requester, stock_binary());
    ASSERT_TRUE(eventually([&] { return suspension.reached(); }));
    ASSERT_EQ(::kill(pid(), SIGTERM), 0);
  }
  const auto status = host().wait(kDefaultTimeout);
  ASSERT_TRUE(status && WIFEXITED(*status)) << output();
  EXPECT_EQ(WEXITSTATUS(*status), 0);
  EXPECT_THAT(output(), HasSubstr("hot swap cancelled by a shutdown request"));
  EXPECT_EQ(read_after_restart(dir()), value_);
}

// --- Supervisor crashes ----------------------------------------------------------

// Tests of the state that survives a supervisor crash.
enum class Preserved : std::uint8_t {
  kAll,      // The daemon continues alone, and clients are unaffected.
  kJournal,  // Connections are closed. The next start recovers the state.
  kStream,   // Connections are closed. The state is in state_dump.
};

struct CrashCase {
  const char* point;
  Preserved preserved;
};

void PrintTo(const CrashCase& crash, std::ostream* out) { *out << crash.point; }

std::string test_name(const testing::TestParamInfo<CrashCase>& info) {
  std::string name = info.param.point;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

class SupervisorCrashInSwap : public SwapCrashPoints,
                              public testing::WithParamInterface<CrashCase> {
 protected:
  // Waits for the supervisor to crash, and checks the outcome against the test parameter.
  void expect_outcome(WireClient& requester, const std::string& reply_text, int signal = SIGTRAP) {
    const auto status = host().wait(kDefaultTimeout);
    ASSERT_TRUE(status && WIFSIGNALED(*status));
    EXPECT_EQ(WTERMSIG(*status), signal);
    if (GetParam().preserved == Preserved::kAll) {
      EXPECT_EQ(update_reply(requester), reply_text);
      return expect_clients_unaffected();
    }
    expect_clients_disconnected();
    const bool in_journal = GetParam().preserved == Preserved::kJournal;
    EXPECT_TRUE(in_journal || std::filesystem::exists(dir() + "/state_dump"));
    EXPECT_EQ(read_after_restart(dir()), in_journal ? value_ : "ENOENT");
    if (!in_journal) {
      EXPECT_EQ(read_after_import(), value_);
    }
  }
};

class SupervisorDuringHandover : public SupervisorCrashInSwap {};

TEST_P(SupervisorDuringHandover, H5_CrashHasDocumentedOutcome) {
  swap_to_vxenstored();
  start_requests();
  const std::string point = GetParam().point;
  std::string file = stock_binary();
  if (point == "supervisor-exec-failed") {
    file = dir() + "/garbage";
    std::ofstream(file) << "\x7f"
                           "ELF invalid header, and state_dump";
    std::filesystem::permissions(file, std::filesystem::perms::owner_all);
  }
  WireClient requester = client();
  if (point == "supervisor-handover-read") {
    // Kill the supervisor only after the daemon has exited.
    const pid_t daemon = daemon_pid();
    CrashPointTracer suspension(pid(), vxenstored_exe(), addresses(point),
                                CrashPointTracer::Mode::kStopProcess);
    request_update(requester, file);
    ASSERT_TRUE(eventually([&] { return suspension.reached(); }));
    kill_and_wait(daemon, 0);
    ASSERT_EQ(::kill(pid(), SIGKILL), 0);
    return expect_outcome(requester, "", SIGKILL);
  }
  ASSERT_TRUE(arm_crash_point(pid(), point));
  request_update(requester, file);
  expect_outcome(requester, kSupervisorExited);
}

constexpr CrashCase kHandoverCrashes[] = {
    {"supervisor-hold-read", Preserved::kAll},
    {"supervisor-held", Preserved::kAll},
    {"supervisor-handover-read", Preserved::kJournal},
    {"supervisor-handover-started", Preserved::kJournal},
    {"supervisor-exec-prepared", Preserved::kJournal},
    {"supervisor-renamed", Preserved::kStream},
    {"supervisor-exec-failed", Preserved::kJournal},
};
INSTANTIATE_TEST_SUITE_P(Points, SupervisorDuringHandover, testing::ValuesIn(kHandoverCrashes),
                         test_name);

// --- Swap from C xenstored -------------------------------------------------------

class SupervisorDuringTakeover : public SupervisorCrashInSwap {};

TEST_P(SupervisorDuringTakeover, H7_CrashHasDocumentedOutcome) {
  start_requests();
  WireClient requester = client();
  CrashPointOnExec crash_point(pid(), vxenstored_exe(), addresses(GetParam().point),
                               CrashPointOnExec::Target::kProcess);
  // Being traced does not stop C xenstored from replying.
  request_update(requester, vxenstored_binary());
  crash_point.wait_and_arm();
  expect_outcome(requester, "OK");
}

constexpr const char* kImportCrashes[] = {"takeover-stream-read",   "takeover-area-filled",
                                          "checkpoint-written",     "checkpoint-renamed",
                                          "takeover-state-written", "takeover-descriptors-kept"};

TEST_F(SwapCrashPoints, H7_CrashDuringImportResumesStockDaemon) {
  for (const std::string point : kImportCrashes) {
    SCOPED_TRACE(point);
    start_requests();
    WireClient requester = client();
    CrashPointOnExec crash_point(pid(), vxenstored_exe(), addresses(point),
                                 CrashPointOnExec::Target::kProcess);
    request_update(requester, vxenstored_binary());
    crash_point.wait_and_arm();
    EXPECT_EQ(update_reply(requester), "OK");
    EXPECT_EQ(program(), stock_binary());
    expect_clients_unaffected();
  }
}

// The crash points of the supervisor, before the import and while it starts the daemon.
constexpr CrashCase kTakeoverCrashes[] = {
    {"takeover-executed", Preserved::kStream},  {"supervisor-restarting", Preserved::kJournal},
    {"supervisor-forked", Preserved::kJournal}, {"supervisor-sending-fd", Preserved::kJournal},
    {"supervisor-keep-read", Preserved::kAll},  {"supervisor-kept", Preserved::kAll},
    {"supervisor-ready", Preserved::kAll},      {"takeover-ended", Preserved::kAll},
};
INSTANTIATE_TEST_SUITE_P(Points, SupervisorDuringTakeover, testing::ValuesIn(kTakeoverCrashes),
                         test_name);

TEST(SwapCrashPointsList, AllListedSwapPointsAreTested) {
  std::set<std::string> covered(std::begin(kImportCrashes), std::end(kImportCrashes));
  for (const auto& crash : kHandoverCrashes) covered.insert(crash.point);
  for (const auto& crash : kTakeoverCrashes) covered.insert(crash.point);
  // This point needs a service manager, and is tested in tests/integration/daemon/supervisor.
  covered.insert("supervisor-store-cleared");
  for (const auto when :
       {DocumentedCrashPoint::Phase::kTakeover, DocumentedCrashPoint::Phase::kSupervisorSwap}) {
    for (const auto& point : crash_points_for(when)) EXPECT_TRUE(covered.contains(point)) << point;
  }
}

TEST_F(SwapCrashPoints, H7_FirstDaemonCrashesAtEachStartupStep) {
  auto points = crash_points_for(DocumentedCrashPoint::Phase::kStart);
  ASSERT_GT(points.size(), 10U);
  points.emplace_back("keep-sent");
  // This point is not reached, because vxenstored has not yet counted any input on these
  // connections.
  std::erase(points, "start-input-counted");
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    start_requests();
    const std::string before = output();
    WireClient requester = client();
    CrashPointOnExec crash_point(pid(), vxenstored_exe(), addresses(point),
                                 CrashPointOnExec::Target::kChild);
    request_update(requester, vxenstored_binary());
    crash_point.wait_and_arm();
    EXPECT_EQ(update_reply(requester), "OK");
    EXPECT_EQ(program(), vxenstored_exe());
    expect_clients_unaffected();
    EXPECT_TRUE(wait_for_log("exited unexpectedly (signal 5)", before.size()));
    if (HasFailure()) return;
    swap_to(stock_binary());
  }
}

}  // namespace
}  // namespace vxs::test
