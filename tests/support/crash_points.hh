// Finds the named crash points in a binary (docs/internals/crash-points.md) and arms them in a
// running process.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace vxs::test::preserved {

// Maps the name of each crash point to its offsets from the binary's load address. A point has
// several offsets if its function was inlined.
using CrashPointOffsets = std::map<std::string, std::vector<std::uint64_t>>;
/// Reads the crash points from a binary. Throws std::runtime_error if it is not a readable ELF
/// file.
CrashPointOffsets read_crash_points(const std::string& program);

// Writes a breakpoint at each offset, so that the process dies of SIGTRAP when it reaches one.
// Returns false if the process has exited or its memory cannot be written.
bool set_crash_point(pid_t pid, const std::string& program,
                     const std::vector<std::uint64_t>& offsets);
// Reverts set_crash_point(). The process must be stopped.
bool clear_crash_point(pid_t pid, const std::string& program,
                       const std::vector<std::uint64_t>& offsets);

// One row of the tables in docs/internals/crash-points.md.
struct DocumentedCrashPoint {
  /// The scenario in which the point is reached.
  enum class Phase : std::uint8_t {
    kServing,
    kCheckpoint,
    kStart,
    kRestart,    // Start-up after a kill, but not after a live update.
    kRing,       // Serving guests.
    kRingReset,  // A ring is reset or a domain is destroyed.
    kUpdate,     // Live update: the old daemon is starting the update.
    kTrial,      // Live update: the new daemon is starting and has not yet taken over.
    kOutcome,    // Live update: the daemon is about to report the result to the requester.
    // Hot swap between vxenstored and C xenstored (see tests/integration/daemon/update/swap).
    kHandover,  // vxenstored is handing its state over to C xenstored.
    kTakeover,  // C xenstored has executed vxenstored, which is importing its state.
    // Points in the supervisor. These must come last, because a test selects them by order.
    kSupervisorServing,
    kSupervisorStart,     // The daemon is starting.
    kSupervisorUpdate,    // The old daemon is waiting for its successor in a live update.
    kSupervisorTrial,     // The new daemon of a live update is running.
    kSupervisorNoDaemon,  // No daemon is running. Used to crash the supervisor itself.
    kSupervisorManaged,   // Under a service manager. Used to crash the supervisor itself.
    kSupervisorSwap,      // During a hot swap. Used to crash the supervisor itself.
    kChild,               // In the forked child, before it executes the daemon.
  };
  std::string name;
  Phase phase = Phase::kServing;
};
// Parses the tables in `file`. Throws std::runtime_error if the file is unreadable or malformed.
std::vector<DocumentedCrashPoint> parse_crash_point_list(const std::string& file);

}  // namespace vxs::test::preserved
