#include "daemon/supervisor/next_step.hh"

#include <signal.h>
#include <sys/wait.h>

#include <cstdlib>

#include "daemon/supervisor/protocol/message.hh"
#include "store/base/subprocess.hh"

namespace vxs::supervisor {
namespace {

/// These signals can only kill a daemon that is still starting.
bool is_terminated(int status) noexcept {
  return WIFSIGNALED(status) && (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT);
}

bool is_trial(Update update) noexcept {
  return update == Update::kOnTrial || update == Update::kTimedOut;
}

/// A daemon that requests restarts without ever becoming ready is treated as crashing.
bool is_valid_restart_request(const State& state, int status) noexcept {
  return is_planned_restart(status) && (state.was_ready || !state.is_spinning);
}

/// An error status before there are clients is a failed start, which the caller reports.
bool counts_as_crash(const State& state, int status) noexcept {
  return status != 0 && (state.stage != Stage::kFresh || WIFSIGNALED(status));
}

Decision exit_with_daemon(const State& state, int status, std::string_view reason) noexcept {
  return {Step::kExit, reason, counts_as_crash(state, status), shell_status(status)};
}

/// An error status only means that the new binary has refused the update.
Decision decide_rollback(const State& state, int status) noexcept {
  return {Step::kRollBack, "the new binary did not take over",
          WIFSIGNALED(status) && state.update != Update::kTimedOut};
}

/// Only a daemon can save in-flight guest data, so another one completes an interrupted shutdown.
Decision decide_in_shutdown(const State& state, int status) noexcept {
  if (is_terminated(status)) return {Step::kExit, "the daemon was stopped during its start"};
  if (is_trial(state.update)) return decide_rollback(state, status);
  if (is_valid_restart_request(state, status) && !state.is_exhausted)
    return {Step::kRestartPlanned, "the next daemon completes the shutdown"};
  if (!WIFSIGNALED(status) && !state.is_held)
    return exit_with_daemon(state, status, "the daemon has shut down");

  // The daemon was killed, or was preparing a hot swap that the shutdown has cancelled.
  if (state.stage == Stage::kFresh)
    return exit_with_daemon(state, status, "the daemon had no state to save");
  if (state.was_unresponsive)
    return exit_with_daemon(state, status, "the daemon did not respond during the shutdown");
  if (state.is_exhausted)
    return exit_with_daemon(state, status, "the shutdown was interrupted too often");
  return {Step::kRestart, "the shutdown is incomplete", counts_as_crash(state, status)};
}

Decision decide_in_service(const State& state, int status) noexcept {
  if (is_trial(state.update)) return decide_rollback(state, status);
  if (state.stage == Stage::kTakeover && (status == 0 || state.is_exhausted))
    return {Step::kAbandonTakeover, "the daemon did not become ready"};
  if (is_valid_restart_request(state, status))
    return {Step::kRestartPlanned, "the daemon requested a restart"};

  const bool is_fresh = state.stage == Stage::kFresh;
  if (status == 0) {
    if (state.handover == Handover::kUnreadable && !is_fresh)
      return {Step::kRestart, "the plan of the hot swap is unreadable"};
    if (state.stage == Stage::kEstablished) return {Step::kExit, "the daemon has shut down"};
    // See daemon/process/second_start.hh.
    return {Step::kYield, "another instance is running"};
  }
  if (is_fresh && !is_terminated(status))
    return exit_with_daemon(state, status, "the daemon failed to start");
  if (is_load_failure(status) && !state.was_ready)
    return {Step::kRetryStart, "the daemon cannot be loaded"};
  return {Step::kRestart, "no shutdown was requested", true};
}

}  // namespace

int assumed_status(const State& state) noexcept {
  return state.shutdown == Shutdown::kNone ? SIGKILL : 0;
}

Decision decide_after_exit(const State& state, int status) noexcept {
  // Changes of program that were agreed before the exit, which makes the status irrelevant. The
  // daemon's own plans take precedence over a transfer. A shutdown cancels all but a live update.
  const bool is_stopping = state.shutdown != Shutdown::kNone;
  if (state.handover == Handover::kPlanned && !is_stopping)
    return {Step::kHandOver, "the daemon has prepared a hot swap"};
  if (state.update == Update::kRequested)
    return {Step::kStartUpdate, "the daemon has prepared a live update"};
  if (state.has_successor && !is_stopping)
    return {Step::kTransfer, "a new supervisor is taking over"};

  return is_stopping ? decide_in_shutdown(state, status) : decide_in_service(state, status);
}

Decision decide_after_failed_fork(const State& state) noexcept {
  const bool is_stopping = state.shutdown != Shutdown::kNone;
  if (state.stage == Stage::kTakeover && state.is_exhausted && !is_stopping)
    return {Step::kAbandonTakeover, "the daemon did not become ready"};
  if (state.stage == Stage::kFresh || (is_stopping && state.is_exhausted))
    return {Step::kExit, "the daemon cannot be started", false, EXIT_FAILURE};
  return {Step::kRetryStart, "clients may be connected"};
}

}  // namespace vxs::supervisor
