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

#include <tl/expected.hpp>

#include "daemon/host/process/descriptor.hh"
#include "daemon/server/live_update.hh"
#include "daemon/supervisor/client.hh"
#include "daemon/update/stock_update.hh"
#include "daemon/update/update_note.hh"

namespace vxs::daemon {

/// Use only from the main thread.
class LiveUpdater final : public UpdateHost {
 public:
  /// Operations that the daemon provides.
  struct Hooks {
    /// Checks whether a live update is possible now. The error text is sent to the requester.
    std::function<tl::expected<void, std::string>()> may_update;
    std::function<bool()> checkpoint_busy;
    /// Starts a checkpoint. Returns false if that is not possible.
    std::function<bool()> start_checkpoint;
    /// Stops serving. On success all records are durable, all replies are published, and nothing
    /// changes until the event loop runs again. Returns a marker with the fields that describe the
    /// state filled in.
    std::function<tl::expected<UpdateNote, std::string>()> stop;
    /// Releases the update marker once the requester has its reply. Called at the end of a loop
    /// iteration, after all output has been flushed.
    std::function<void()> forget_note;
    /// Requests a call to step() at the end of the current loop iteration.
    std::function<void()> ask_for_pass;
  };
  /// `supervisor` may be null. `timeout` is the time that the new binary has to become ready.
  /// `session` and `supervisor` must outlive this object.
  LiveUpdater(LiveUpdate& session, supervisor::Client* supervisor, std::chrono::seconds patience,
              Hooks hooks);

  /// Sets the start-up timeout for the next update. The minimum is one second.
  void set_patience(std::chrono::seconds patience) noexcept {
    patience_ = std::max(patience, std::chrono::seconds(1));
  }

  /// Sets the handler for updates to binaries other than vxenstored. Without a handler, such
  /// updates are rejected.
  void set_hot_swap(std::unique_ptr<StockUpdate> swap) noexcept { swap_ = std::move(swap); }

  // --- UpdateHost --------------------------------------------------------------
  [[nodiscard]] File look_at(const std::string& file) override;
  [[nodiscard]] tl::expected<void, std::string> begin(const UpdateOrder& order) override;
  void cancel() override;
  void answered() override;

  /// Advances the update. Call this at the end of a loop iteration, after all outboxes have been
  /// flushed. If the handover succeeds, the process exits. Returns true if the update is still in
  /// progress and step() must be called in the next iteration. Otherwise returns false, and the
  /// caller must flush output because a reply to `-s` may have been queued.
  [[nodiscard]] bool pass();

 private:
  void fail(const std::string& text);
  void forget();
  void hand_over();
  /// Returns the command line for the new binary.
  [[nodiscard]] std::vector<std::string> words() const;

  LiveUpdate& session_;
  supervisor::Client* supervisor_;
  std::chrono::seconds patience_{};
  Hooks hooks_;
  std::unique_ptr<StockUpdate> swap_;
  bool swapping_ = false;
  std::optional<UpdateOrder> order_;  ///< Set while an update is being prepared.
  process::Descriptor program_;
  bool same_formats_ = false;  ///< This binary can read the state that the new one writes.
  bool checkpointed_ = false;  ///< The pre-update checkpoint has been requested.
  std::chrono::steady_clock::time_point written_by_;
  bool answered_ = false;
};

}  // namespace vxs::daemon
