// Decides what the supervisor does when it has no daemon: after an exit, or after a failed fork.
// The functions are pure. next_step_test.cc checks these invariants for every input:
//
// - While clients may be connected, the supervisor exits only in a shutdown, after a clean exit of
//   the daemon, or to pass the clients to another program.
// - A shutdown terminates. It cancels a hot swap and a transfer, and its restarts are limited.
// - The new binary of a live update is never restarted while the old one is available.
// - A takeover is abandoned only while the stock daemon can resume, and then before any exit.
// - An exit with status 0, or one that the supervisor has ordered, is not recorded as a crash.
#pragma once

#include <cstdint>
#include <string_view>

namespace vxs::supervisor {

/// The progress of the service. The first READY changes every other stage to kEstablished.
enum class Stage : std::uint8_t {
  kFresh,        ///< There are no clients yet, so a failed start is final.
  kInherited,    ///< The clients come from systemd, another supervisor or a stock daemon.
  kTakeover,     ///< The clients come from a stock daemon that can still resume.
  kEstablished,  ///< A daemon has been ready.
};

enum class Shutdown : std::uint8_t {
  kNone,
  kSignalled,  ///< By a signal, or by the daemon. vxenstored.service restarts afterwards.
  kRequested,  ///< By `vxs stop`.
};

/// The progress of a live update.
enum class Update : std::uint8_t {
  kNone,
  kRequested,  ///< The old daemon has sent EXEC.
  kOnTrial,    ///< The new binary is running, and a rollback is possible.
  kTimedOut,   ///< The supervisor has killed the new binary, which was not ready in time.
};

/// Whether the daemon has sent HANDOVER, for a hot swap to C xenstored.
enum class Handover : std::uint8_t { kNone, kPlanned, kUnreadable };

/// The inputs of a decision, taken after the daemon's last message has been handled.
struct State {
  Stage stage = Stage::kFresh;
  Shutdown shutdown = Shutdown::kNone;
  Update update = Update::kNone;
  Handover handover = Handover::kNone;
  bool is_held = false;           ///< The daemon has sent HOLD, in preparation for a hot swap.
  bool has_successor = false;     ///< A new supervisor is waiting for a transfer.
  bool was_ready = false;         ///< This daemon has sent READY.
  bool was_unresponsive = false;  ///< The watchdog has aborted this daemon.
  bool is_spinning = false;       ///< See RestartSchedule::is_spinning().
  /// The takeover has used up its time or its starts, or the shutdown has used up its restarts.
  bool is_exhausted = false;
};

enum class Step : std::uint8_t {
  kTransfer,         ///< Send the descriptors to the new supervisor, and exit.
  kHandOver,         ///< Execute C xenstored.
  kAbandonTakeover,  ///< Fail, so that the stock daemon resumes.
  kStartUpdate,      ///< Start the new binary on trial.
  kRollBack,         ///< Start the old binary.
  kRestartPlanned,   ///< Start another daemon without the back-off.
  kRetryStart,       ///< Try again after the back-off. No daemon has run.
  kRestart,          ///< Start another daemon after the back-off.
  kYield,            ///< Report readiness on behalf of another instance, and exit.
  kExit,
};

struct Decision {
  Step step;
  std::string_view reason;  ///< A clause for the log, with static storage.
  bool is_crash = false;    ///< The exit belongs in the crash record.
  int exit_code = 0;        ///< The supervisor's exit status, for kExit.
};

/// Returns the wait status to assume for an adopted or stuck daemon, whose status is not available.
[[nodiscard]] int assumed_status(const State& state) noexcept;

/// `status` is the daemon's wait status.
[[nodiscard]] Decision decide_after_exit(const State& state, int status) noexcept;

/// Returns kAbandonTakeover, kRetryStart or kExit.
[[nodiscard]] Decision decide_after_failed_fork(const State& state) noexcept;

}  // namespace vxs::supervisor
