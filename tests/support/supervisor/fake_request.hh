// The protocol between test clients and the fake daemon (fake_daemon.cc).
#pragma once

#include <cstdint>

namespace vxs::supervisor_test {

/// Request types. `value` refers to Packet::value.
enum class Op : std::uint32_t {
  kPing,            // Returns `value`.
  kExit,            // Exits with status `value`. No reply.
  kRaise,           // Raises signal `value`. No reply.
  kStopHeartbeats,  // Stops sending ALIVE heartbeats.
  kPid,             // Returns the daemon's pid.
  kDescriptors,     // Returns the number of open descriptors.
  kSoftLimit,       // Returns the soft RLIMIT_NOFILE.
  kQueueLimit,      // Returns the soft RLIMIT_MSGQUEUE.
  kOomScore,        // Returns oom_score_adj.
  kStarts,          // Returns the supervisor's count of daemon starts.
  kInherited,       // Returns the number of descriptors inherited at start-up.
  kPreviousStatus,  // Returns the wait status of the previous daemon.
  kSignals,         // Returns the number of SIGHUP, SIGUSR1 and SIGUSR2 signals received.
  kKeep,            // Passes the supervisor a memfd named "extra" that contains `value`.
  // Stops itself. After SIGCONT, suspends the supervisor, repeats kKeep many times and crashes. No
  // reply.
  kKeepAndCrash,
  kExtra,            // Returns the contents of "extra", or 0 if it does not exist.
  kRelease,          // Releases "extra".
  kConfigure,        // Passes the supervisor a memfd as the configuration.
  kSupervisorPid,    // Returns the supervisor's pid.
  kSupervisorExits,  // Returns the number of supervisor exits observed.
  kPending,          // Returns 1 if messages for the supervisor are queued.
  // Announces a live update with a timeout of `value` seconds, but keeps running. Returns 1 on
  // success.
  kExec,
  // Starts a live update and exits. The new binary is the fake daemon itself, which takes over
  // immediately (`value` 1), or a program that fails (0). No reply.
  kUpdate,
  kHangUp,  // Closes this connection from the daemon's side. No reply.
  // Starts a hot swap and exits. The target does not exist (`value` 0), is a program that sleeps
  // (1), or makes the handover plan invalid (2). 3 is like 0, but also stages a file and stops
  // itself until SIGCONT. No reply.
  kSwap,
  kMaxIdleTime,  // Returns the permitted interval between heartbeats in ms, at most one hour.
};

/// A request or its reply. The reply repeats `op` and `sequence`, and has the result in `value`.
struct Packet {
  Op op{};
  std::uint32_t sequence = 0;
  std::uint64_t value = 0;
};
static_assert(sizeof(Packet) == 16);

}  // namespace vxs::supervisor_test
