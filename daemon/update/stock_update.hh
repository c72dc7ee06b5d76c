// Handles a CONTROL live-update request whose target is C xenstored (a hot swap). It waits for the
// history and for open transactions, quiesces the daemon, writes the state stream and exits. The
// supervisor then executes C xenstored.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/server/execution/live_update.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/descriptor.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"

namespace vxs::daemon {

/// The requester's `-s` request is parked during the swap. If the swap is rejected,
/// LiveUpdate::finish() sends the reply. Otherwise the reply is included in the state stream. Use
/// only from the event loop thread.
class StockUpdate {
 public:
  struct Dependencies {
    const config::Config& config;
    Env& env;
    Server& server;
    Sessions& sessions;
    supervisor::Client& supervisor;
    Hypervisor* hypervisor = nullptr;  ///< `hypervisor` and `rings` are both null without Xen.
    RingServer* rings = nullptr;
    /// Checks whether an update is possible now. The error text is sent to the requester.
    std::function<Result<void>()> check_update_allowed;
    /// See HistoryEnding::catch_up().
    std::function<bool()> catch_up_history;
    /// Executes all requests that have been read and waits until their records are durable. No
    /// further requests are read afterwards.
    std::function<Result<void>()> quiesce;
    /// Returns the metadata for a checkpoint at the given sequence number.
    std::function<store::CheckpointMeta(Seq)> checkpoint_meta;
    /// Returns the tree of an empty store.
    std::function<store::Tree()> empty_tree;
  };
  explicit StockUpdate(Dependencies deps) : deps_(std::move(deps)) {}

  /// Starts the swap, which step() then advances. `binary` is `request.file`, opened for reading
  /// and close-on-exec. If the request is rejected, returns the reason and changes nothing.
  [[nodiscard]] Result<void> begin(const UpdateRequest& request, Descriptor binary);
  /// Cancels the swap because the requester aborted it or disconnected. New transactions are
  /// allowed again, and finish() is not called.
  void cancel();
  /// Advances the swap. Call this at the end of every loop iteration while the swap is in progress,
  /// after all outboxes have been flushed. Returns false if the swap failed and finish() has been
  /// called. Once the daemon has been quiesced, the process exits. The supervisor then executes C
  /// xenstored, or restarts vxenstored if it did not receive a handover plan.
  [[nodiscard]] bool step();

 private:
  /// Returns false while still waiting for open transactions, or an error on timeout.
  [[nodiscard]] Result<bool> transactions_finished() const;
  /// Performs the handover and exits. Returns only if the handover is rejected, with the reason.
  [[nodiscard]] std::string hand_over();
  [[nodiscard]] Result<void> write_handover(const std::map<std::string, int>& fd_numbers);
  /// Exports a ring that could not be attached since the last restart. C xenstored serves the ring
  /// if it can, and otherwise tracks the domain so that it can report its destruction. Returns
  /// nullopt if `slot` does not belong to such a ring.
  [[nodiscard]] std::optional<store::migration::LiveConnection> export_unattached_ring(
      const SessionSlot& slot) const;
  [[nodiscard]] std::string format_long_transactions() const;
  void store_failure_marker(std::string reply);
  [[noreturn]] static void exit_process(int status);

  Dependencies deps_;
  std::optional<UpdateRequest> request_;
  std::string identity_;        ///< Identity of the executable when it was validated.
  std::uint32_t features_ = 0;  ///< The Feature bits that guests can keep.
  bool awaits_history_ = false;
  std::int64_t started_us_ = 0;  ///< When the wait for open transactions began.
  Descriptor marker_fd_;
};

}  // namespace vxs::daemon
