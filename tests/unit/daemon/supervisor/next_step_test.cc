// Checks the invariants of next_step.hh for every state and every kind of exit, including the
// combinations that no real daemon produces.
#include "daemon/supervisor/next_step.hh"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <functional>
#include <initializer_list>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/supervisor/protocol/message.hh"
#include "store/base/subprocess.hh"

namespace vxs::supervisor {
namespace {

constexpr int kStatusOk = W_EXITCODE(0, 0);
constexpr int kStatusError = W_EXITCODE(1, 0);
constexpr int kStatusPlanned = W_EXITCODE(kPlannedRestartExitCode, 0);
constexpr int kStatusUnloadable = W_EXITCODE(127, 0);

/// Replaces each state by one copy for each of the `values` of `field`.
template <typename Value>
void vary(std::vector<State>& states, Value State::*field, std::initializer_list<Value> values) {
  for (State state : std::exchange(states, {})) {
    for (const Value value : values) {
      state.*field = value;
      states.push_back(state);
    }
  }
}

std::vector<State> all_states() {
  std::vector<State> states(1);
  vary(states, &State::stage,
       {Stage::kFresh, Stage::kInherited, Stage::kTakeover, Stage::kEstablished});
  vary(states, &State::shutdown, {Shutdown::kNone, Shutdown::kSignalled, Shutdown::kRequested});
  vary(states, &State::update,
       {Update::kNone, Update::kRequested, Update::kOnTrial, Update::kTimedOut});
  vary(states, &State::handover, {Handover::kNone, Handover::kPlanned, Handover::kUnreadable});
  for (const auto flag : {&State::is_held, &State::has_successor, &State::was_ready,
                          &State::was_unresponsive, &State::is_spinning, &State::is_exhausted}) {
    vary(states, flag, {false, true});
  }
  return states;
}

std::string describe_state(const State& state) {
  // Stops compiling when State gains a field, which all_states() must then vary.
  const auto& [stage, shutdown, update, handover, is_held, has_successor, was_ready,
               was_unresponsive, is_spinning, is_exhausted] = state;
  return fmt::format(
      "stage {}, shutdown {}, update {}, handover {}, held {}, successor {}, ready {}, "
      "unresponsive {}, spinning {}, exhausted {}",
      static_cast<int>(stage), static_cast<int>(shutdown), static_cast<int>(update),
      static_cast<int>(handover), is_held, has_successor, was_ready, was_unresponsive, is_spinning,
      is_exhausted);
}

/// One input of decide_after_exit(), and its result.
struct ExitCase : State, Decision {
  int status;

  [[nodiscard]] bool is_stopping() const { return shutdown != Shutdown::kNone; }
  [[nodiscard]] bool is_on_trial() const {
    return update == Update::kOnTrial || update == Update::kTimedOut;
  }
  /// Returns true if no live update, hot swap or transfer is in progress.
  [[nodiscard]] bool is_plain() const {
    return update == Update::kNone && handover == Handover::kNone && !is_held && !has_successor;
  }
  [[nodiscard]] bool takes(std::initializer_list<Step> steps) const {
    return std::ranges::count(steps, step) != 0;
  }
};

std::vector<ExitCase> all_exits() {
  std::vector<ExitCase> cases;
  for (const State& state : all_states()) {
    for (const int status : {kStatusOk, kStatusError, kStatusPlanned, kStatusUnloadable, SIGTERM,
                             SIGINT, SIGKILL, SIGABRT, SIGSEGV | WCOREFLAG}) {
      cases.push_back({state, decide_after_exit(state, status), status});
    }
  }
  return cases;
}

using ExitPredicate = std::function<bool(const ExitCase&)>;

/// Fails at the first counterexample, or if no input satisfies `premise`.
testing::AssertionResult implies(const ExitPredicate& premise, const ExitPredicate& conclusion) {
  bool is_vacuous = true;
  for (const ExitCase& c : all_exits()) {
    if (!premise(c)) continue;
    is_vacuous = false;
    if (conclusion(c)) continue;
    return testing::AssertionFailure() << describe_state(c) << ", " << describe_status(c.status)
                                       << ": step " << static_cast<int>(c.step) << ", " << c.reason;
  }
  if (is_vacuous) return testing::AssertionFailure() << "no input satisfies the premise";
  return testing::AssertionSuccess();
}

TEST(NextStep, EveryStepIsReachableAndHasAReason) {
  std::set<Step> steps;
  for (const ExitCase& c : all_exits()) {
    ASSERT_FALSE(c.reason.empty()) << describe_state(c);
    steps.insert(c.step);
  }
  EXPECT_EQ(steps.size(), static_cast<std::size_t>(Step::kExit) + 1);
}

TEST(NextStep, FailureNeverDisconnectsClients) {
  EXPECT_TRUE(
      implies([](auto& c) { return c.stage != Stage::kFresh && !c.is_stopping() && c.status != 0; },
              [](auto& c) {
                return !c.takes({Step::kExit, Step::kYield});
              }));
  EXPECT_TRUE(implies(
      [](auto& c) {
        return c.stage != Stage::kFresh && !c.is_stopping() && c.handover != Handover::kNone;
      },
      [](auto& c) {
        return !c.takes({Step::kExit, Step::kYield});
      }));
}

TEST(NextStep, StepsHaveTheirPreconditions) {
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kTransfer; },
                      [](auto& c) { return c.has_successor; }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kHandOver; },
                      [](auto& c) { return c.handover == Handover::kPlanned; }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kStartUpdate; },
                      [](auto& c) { return c.update == Update::kRequested; }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kRollBack; },
                      [](auto& c) { return c.is_on_trial(); }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kRetryStart; },
                      [](auto& c) { return c.status == kStatusUnloadable && !c.was_ready; }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kYield; },
                      [](auto& c) { return c.status == 0 && c.stage != Stage::kEstablished; }));
}

TEST(NextStep, HotSwapPrecedesLiveUpdateWhichPrecedesTransfer) {
  const auto swaps = [](auto& c) { return c.handover == Handover::kPlanned && !c.is_stopping(); };
  EXPECT_TRUE(implies(swaps, [](auto& c) { return c.step == Step::kHandOver; }));
  EXPECT_TRUE(implies([&](auto& c) { return !swaps(c) && c.update == Update::kRequested; },
                      [](auto& c) { return c.step == Step::kStartUpdate; }));
  EXPECT_TRUE(implies([](auto& c) { return c.has_successor && !c.is_stopping(); },
                      [](auto& c) {
                        return c.takes({Step::kHandOver, Step::kStartUpdate, Step::kTransfer});
                      }));
}

TEST(NextStep, ShutdownTerminates) {
  // An update and its rollback each happen once. The other restarts are counted.
  EXPECT_TRUE(implies([](auto& c) { return c.is_stopping(); },
                      [](auto& c) {
                        return c.takes({Step::kExit, Step::kStartUpdate, Step::kRollBack}) ||
                               (c.takes({Step::kRestart, Step::kRestartPlanned}) &&
                                !c.is_exhausted);
                      }));
}

TEST(NextStep, InterruptedShutdownIsResumed) {
  EXPECT_TRUE(implies(
      [](auto& c) {
        return c.is_stopping() && c.stage != Stage::kFresh && !c.is_exhausted &&
               !c.was_unresponsive && (c.status == SIGKILL || (c.is_held && c.status == 0));
      },
      [](auto& c) { return c.step != Step::kExit; }));
}

TEST(NextStep, BinaryOnTrialIsNeverRestarted) {
  EXPECT_TRUE(implies([](auto& c) { return c.is_on_trial(); },
                      [](auto& c) {
                        return c.takes({Step::kRollBack, Step::kHandOver, Step::kTransfer}) ||
                               (c.step == Step::kExit && c.is_stopping() && c.exit_code == 0);
                      }));
}

TEST(NextStep, FailedTakeoverReturnsToTheStockDaemon) {
  const auto is_takeover = [](auto& c) { return c.stage == Stage::kTakeover && !c.is_stopping(); };
  const auto is_abandoned = [](auto& c) { return c.step == Step::kAbandonTakeover; };
  EXPECT_TRUE(implies(is_abandoned, is_takeover));
  EXPECT_TRUE(implies(is_takeover, [](auto& c) { return !c.takes({Step::kExit, Step::kYield}); }));
  EXPECT_TRUE(implies([&](auto& c) { return is_takeover(c) && c.is_plain(); },
                      [&](auto& c) { return is_abandoned(c) == (c.is_exhausted || !c.status); }));
}

TEST(NextStep, RestartRequestIsHonouredUnlessTheDaemonSpinsBeforeReady) {
  EXPECT_TRUE(
      implies([](auto& c) { return c.is_plain() && !c.is_exhausted && c.status == kStatusPlanned; },
              [](auto& c) {
                return (c.step == Step::kRestartPlanned) == (c.was_ready || !c.is_spinning);
              }));
}

TEST(NextStep, OnlyUnplannedFailuresAreCrashes) {
  EXPECT_TRUE(implies([](auto& c) { return c.is_crash; },
                      [](auto& c) {
                        return c.status != 0 && c.update != Update::kTimedOut &&
                               c.takes({Step::kRestart, Step::kRollBack, Step::kExit});
                      }));
  EXPECT_TRUE(implies(
      [](auto& c) { return c.is_plain() && c.stage != Stage::kTakeover && c.status == SIGABRT; },
      [](auto& c) { return c.is_crash; }));
  EXPECT_TRUE(implies([](auto& c) { return c.step == Step::kRollBack && WIFEXITED(c.status); },
                      [](auto& c) { return !c.is_crash; }));
}

TEST(NextStep, ExitCodeIsTheDaemonsUnlessTheShutdownKilledIt) {
  EXPECT_TRUE(implies(
      [](auto& c) {
        return c.takes({Step::kExit, Step::kYield});
      },
      [](auto& c) {
        const bool is_stopped = c.status == SIGTERM || c.status == SIGINT;
        return c.exit_code == (is_stopped ? 0 : shell_status(c.status));
      }));
  EXPECT_TRUE(implies(
      [](auto& c) { return c.is_plain() && c.stage == Stage::kFresh && c.status == kStatusError; },
      [](auto& c) { return c.step == Step::kExit && !c.is_crash; }));
}

TEST(NextStep, UnknownStatusIsACrashExceptInAShutdown) {
  State state{.stage = Stage::kEstablished, .was_ready = true};
  EXPECT_EQ(decide_after_exit(state, assumed_status(state)).step, Step::kRestart);
  state.shutdown = Shutdown::kRequested;
  const Decision decision = decide_after_exit(state, assumed_status(state));
  EXPECT_EQ(decision.step, Step::kExit);
  EXPECT_EQ(decision.exit_code, 0);
}

TEST(NextStep, FailedForkIsRetriedForClientsWithinTheLimits) {
  for (const State& state : all_states()) {
    const Decision decision = decide_after_failed_fork(state);
    const bool is_stopping = state.shutdown != Shutdown::kNone;
    const bool is_limited = is_stopping || state.stage == Stage::kTakeover;
    const bool may_retry = state.stage != Stage::kFresh && !(is_limited && state.is_exhausted);
    ASSERT_EQ(decision.step == Step::kRetryStart, may_retry) << describe_state(state);
    if (may_retry) continue;
    const bool can_resume = state.stage == Stage::kTakeover && !is_stopping;
    ASSERT_EQ(decision.step, can_resume ? Step::kAbandonTakeover : Step::kExit)
        << describe_state(state);
    ASSERT_TRUE(can_resume || decision.exit_code != 0) << describe_state(state);
  }
}

}  // namespace
}  // namespace vxs::supervisor
