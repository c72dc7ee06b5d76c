// Live update, the old program's half: from `live-update -s` to the end of this process
// (docs/architecture.md, "Live update"). The new program's half is update_start.hh.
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

/// Used by the main thread only.
class LiveUpdater final : public UpdateHost {
 public:
  /// What it needs of the daemon.
  struct Hooks {
    /// Error: why there can be no live update now, as a text for the requester.
    std::function<tl::expected<void, std::string>()> may_update;
    std::function<bool()> checkpoint_busy;
    /// Begins a checkpoint. False: none can be had.
    std::function<bool()> start_checkpoint;
    /// Stops serving: all records are safe, all replies are published, and nothing more happens
    /// until the loop runs again. Returns the state's part of the note, or why that failed.
    std::function<tl::expected<UpdateNote, std::string>()> stop;
    /// The requester has its answer: the note may go. At the end of a pass, all being flushed.
    std::function<void()> forget_note;
    /// Asks for pass() at the end of this pass of the loop.
    std::function<void()> ask_for_pass;
  };
  /// `supervisor` may be nullptr. `patience`: for the new program. All references outlive this
  /// object.
  LiveUpdater(LiveUpdate& session, supervisor::Client* supervisor, std::chrono::seconds patience,
              Hooks hooks);

  /// For the new program of the next update, at least a second.
  void set_patience(std::chrono::seconds patience) noexcept {
    patience_ = std::max(patience, std::chrono::seconds(1));
  }

  /// For files that are no vxenstored. Without it they are refused.
  void set_hot_swap(std::unique_ptr<StockUpdate> swap) noexcept { swap_ = std::move(swap); }

  // --- UpdateHost --------------------------------------------------------------
  [[nodiscard]] File look_at(const std::string& file) override;
  [[nodiscard]] tl::expected<void, std::string> begin(const UpdateOrder& order) override;
  void cancel() override;
  void answered() override;

  /// At the end of a pass of the loop, all outboxes being flushed. Does not return when the new
  /// program is to be started. True: an update is under way, and the next pass is to call it again.
  /// False: nothing is under way any more; `-s` may have been answered, and wants to be flushed.
  [[nodiscard]] bool pass();

 private:
  void fail(const std::string& text);
  void forget();
  void hand_over();
  /// What the new program is started with.
  [[nodiscard]] std::vector<std::string> words() const;

  LiveUpdate& session_;
  supervisor::Client* supervisor_;
  std::chrono::seconds patience_{};
  Hooks hooks_;
  std::unique_ptr<StockUpdate> swap_;
  bool swapping_ = false;
  std::optional<UpdateOrder> order_;  ///< of an update that is prepared
  process::Descriptor program_;
  bool same_formats_ = false;  ///< this program can read what the new one writes
  bool checkpointed_ = false;  ///< the checkpoint that the new program begins with was begun
  std::chrono::steady_clock::time_point written_by_;  ///< and has to be complete by then
  bool answered_ = false;
};

}  // namespace vxs::daemon
