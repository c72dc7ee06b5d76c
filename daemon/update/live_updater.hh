// The old daemon's side of a live update, from `live-update -s` until this process exits.
// update_start.hh has the new daemon's side. See docs/explanation/architecture.md, "Live update".
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/server/execution/live_update.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/update/stock_update.hh"
#include "daemon/update/update_marker.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Use only from the main thread.
class LiveUpdater final : public UpdateHost {
 public:
  /// Operations that the daemon provides.
  struct Hooks {
    /// Checks whether a live update is possible now. The error text is sent to the requester.
    std::function<Result<void>()> check_update_allowed;
    std::function<bool()> checkpoint_busy;
    /// Starts a checkpoint. Returns false if that is not possible.
    std::function<bool()> start_checkpoint;
    /// Stops serving. On success all records are durable, all replies are published, and nothing
    /// changes until the event loop runs again. Returns a marker with the fields that describe the
    /// state filled in.
    std::function<Result<UpdateMarker>()> stop;
    /// Releases the update marker once the requester has its reply. Called at the end of a loop
    /// iteration, after all output has been flushed.
    std::function<void()> release_marker;
    /// Requests a call to step() at the end of the current loop iteration.
    std::function<void()> schedule_step;
    /// Returns false while the history is being completed, because a daemon with the given command
    /// line would not continue it.
    std::function<bool(std::vector<std::string>)> finish_history =
        [](const std::vector<std::string>&) { return true; };
    /// Called when an update or hot swap is abandoned.
    std::function<void()> resume_history = [] {};
  };
  /// `timeout` is the time that the new binary has to become ready.
  /// `session` and `supervisor` must outlive this object.
  LiveUpdater(LiveUpdate& session, supervisor::Client& supervisor, std::chrono::seconds timeout,
              Hooks hooks);

  /// Sets the start-up timeout for the next update. The minimum is one second.
  void set_start_timeout(std::chrono::seconds timeout) noexcept {
    start_timeout_ = std::max(timeout, std::chrono::seconds(1));
  }

  /// Sets the handler for updates to binaries other than vxenstored. Without a handler, such
  /// updates are rejected.
  void set_hot_swap(std::unique_ptr<StockUpdate> swap) noexcept { swap_ = std::move(swap); }

  // --- UpdateHost --------------------------------------------------------------
  [[nodiscard]] FileStatus check_file(const std::string& file) override;
  [[nodiscard]] Result<void> begin(const UpdateRequest& request) override;
  void cancel() override;
  void outcome_consumed() override;

  /// Advances the update. Call this at the end of a loop iteration, after all outboxes have been
  /// flushed. If the handover succeeds, the process exits. Returns true if the update is still in
  /// progress and step() must be called in the next iteration. Otherwise returns false, and the
  /// caller must flush output because a reply to `-s` may have been queued.
  [[nodiscard]] bool step();
  /// Returns true if the next step() may queue a reply.
  [[nodiscard]] bool is_active() const noexcept { return swapping_ || request_; }

 private:
  void fail(const std::string& text);
  void clear_request();
  void start_checkpoint_timeout(std::uint32_t requested_s);
  void hand_over();
  /// Returns the command line for the new binary.
  [[nodiscard]] std::vector<std::string> new_command_line() const;

  LiveUpdate& session_;
  supervisor::Client& supervisor_;
  std::chrono::seconds start_timeout_{};
  Hooks hooks_;
  std::unique_ptr<StockUpdate> swap_;
  bool swapping_ = false;
  std::optional<UpdateRequest> request_;  ///< Set while an update is being prepared.
  Descriptor program_;
  bool same_formats_ = false;  ///< This binary can read the state that the new one writes.
  bool awaits_history_ = false;
  bool checkpoint_requested_ = false;  ///< The pre-update checkpoint has been requested.
  std::chrono::steady_clock::time_point checkpoint_deadline_;
  bool outcome_consumed_ = false;
};

}  // namespace vxs::daemon
