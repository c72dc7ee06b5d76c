// Restarts the daemon after its journal has lost records. The exiting daemon leaves a marker that
// tells the next daemon which records to skip (store::LostRecords). If there is no supervisor, the
// daemon re-executes itself.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// The name under which the supervisor holds the marker's descriptor.
inline constexpr const char* kJournalLossName = "journal-end";

/// Passed to the next daemon in a memfd, as raw bytes followed by a checksum line.
struct JournalLossMarker {
  store::LostRecords lost;
  std::int64_t exit_time_us = 0;  ///< monotonic time at which the daemon exited
  bool repeated = false;          ///< this loss followed another one within kRecentWindowUs

  /// A second loss within this window counts as repeated. This detects a disk that fails again
  /// immediately, which must not cause a restart loop.
  static constexpr std::int64_t kRecentWindowUs = 10'000'000;
  [[nodiscard]] bool is_recent(std::int64_t now_us) const noexcept {
    return now_us - exit_time_us < kRecentWindowUs;
  }
};

/// Writes the marker when this daemon's journal loses records, and reads the marker left by the
/// previous daemon. Not thread-safe.
class JournalLossHandler {
 public:
  /// Terminates this process and passes the JournalLossMarker in `marker_fd` to the next daemon, or
  /// passes nothing if `marker_fd` is -1. Does not return.
  using ExitFunction = std::function<void(int marker_fd)>;
  /// `supervisor` may be nullptr; otherwise it must outlive this object.
  JournalLossHandler(ExitFunction exit_function, supervisor::Client* supervisor)
      : exit_function_(std::move(exit_function)), supervisor_(supervisor) {}

  /// Reads the previous daemon's marker, if there is one, and takes ownership of its descriptor.
  void load_previous(supervisor::InheritedState& inherited);
  [[nodiscard]] const std::optional<JournalLossMarker>& previous() const noexcept {
    return previous_;
  }
  /// Stops passing the previous marker to later daemons. Call it once the journal is writable
  /// again: from its first new segment onwards, the journal itself records which records to skip.
  void release_previous();

  /// Terminates this process. `is_final` means that the daemon was already shutting down, so no
  /// other daemon should be started.
  void exit_process(const store::LostRecords& lost, std::int64_t now_us, bool is_final);

 private:
  ExitFunction exit_function_;
  supervisor::Client* supervisor_;
  std::optional<JournalLossMarker> previous_;
  Descriptor file_;  ///< holds previous_ until release_previous() is called
};

/// The environment variable in which reexec_self() passes the marker's descriptor.
inline constexpr const char* kJournalLossVariable = "VXENSTORED_JOURNAL_END";

/// Re-executes this binary in the foreground with the same arguments, passing it `marker_fd`.
/// Returns only on failure.
void reexec_self(int marker_fd);
/// Adds the marker passed by reexec_self() to `inherited`, as if a supervisor had supplied it.
/// Modifies the environment, so it must be called before any thread is started.
void adopt_reexec_marker(supervisor::InheritedState& inherited);

}  // namespace vxs::daemon
