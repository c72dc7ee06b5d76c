// The start-up side of a live update. The new daemon verifies that it has recovered the old
// daemon's state and then takes over. After a rollback, the restarted old binary reports the
// failure. See docs/explanation/architecture.md, "Live update".
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/update/update_marker.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Tracks the live update, if any, that caused this daemon to be started. Not thread-safe.
class UpdateStart {
 public:
  /// `supervisor` must outlive this object.
  explicit UpdateStart(supervisor::Client& supervisor) noexcept : supervisor_(supervisor) {}

  /// Takes the update marker from `inherited` and reads it. Fails if this is the new binary and the
  /// marker cannot be read, or is from an unsupported release.
  Result<void> load_marker(supervisor::InheritedState& inherited);
  /// Returns true while this is the new binary and it must not modify any state yet.
  [[nodiscard]] bool on_trial() const noexcept {
    return role_ == supervisor::UpdateRole::kTrial && !confirmed_;
  }
  /// Compares the recovered state with the marker and takes over if they match. On error the update
  /// must be rolled back. Requires on_trial().
  [[nodiscard]] Result<void> confirm(const store::Tree& tree, const store::RecoveryReport& report);
  /// Logs the outcome of the update, and passes it to `server` if the requester is still waiting.
  void report_outcome(Server& server);
  /// Logs how long clients were paused. Call this when the daemon starts serving requests.
  void log_pause(std::int64_t now_us) const;
  /// Releases the marker once the requester has received its reply.
  void release_marker();

 private:
  supervisor::Client& supervisor_;
  supervisor::UpdateRole role_ = supervisor::UpdateRole::kNone;
  bool confirmed_ = false;  ///< TAKEN_OVER has been sent to the supervisor.
  Descriptor marker_fd_;    ///< The memfd that contains marker_, until it is released.
  std::optional<UpdateMarker> marker_;
};

}  // namespace vxs::daemon
