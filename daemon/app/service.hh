// The part of the daemon that serves requests: the recovered store, the server and its transports.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "daemon/app/resources.hh"
#include "daemon/app/start_times.hh"
#include "daemon/diagnostics/diagnostics.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/recovery/fault_detector.hh"
#include "daemon/recovery/recovery.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/transports.hh"
#include "daemon/update/update_start.hh"

namespace vxs::daemon {

/// Main thread only. Errors are messages for the administrator.
class Service {
 public:
  /// The arguments must outlive this object.
  Service(Resources& resources, EventLoop& loop, Clock& clock);

  /// Adopts the previous daemon's sessions, and recovers the store.
  [[nodiscard]] Result<void> recover(supervisor::InheritedState& inherited, UpdateStart& update,
                                     StartTimes& times);
  /// Creates the server, and resumes the domains and connections. Call this after recover().
  /// `diagnostics` must outlive this object.
  [[nodiscard]] Result<void> resume(Diagnostics& diagnostics, StartTimes& times);

  /// Starts to accept input. Call this once the supervisor has been sent READY.
  void start();
  /// Runs the event loop once: reads requests, executes them and sends the replies.
  void serve_once();

  /// The number of this start, counted from 1 across all daemons that have used this state.
  [[nodiscard]] std::uint64_t start_number() const noexcept {
    return recovered_.report.start_count + 1;
  }
  [[nodiscard]] store::Tree empty_tree();
  [[nodiscard]] const store::TreeStats& tree_stats() const noexcept { return stats_; }
  [[nodiscard]] const RecoveredState& recovered() const noexcept { return recovered_; }
  [[nodiscard]] store::Journal& journal() const noexcept { return *recovered_.journal; }
  [[nodiscard]] Sessions& sessions() const noexcept { return *sessions_; }
  [[nodiscard]] Server& server() const noexcept { return *server_; }
  [[nodiscard]] SocketServer& sockets() const noexcept { return *sockets_; }
  [[nodiscard]] RingServer* rings() const noexcept { return rings_.get(); }  ///< null without Xen
  [[nodiscard]] Transports& transports() const noexcept { return *transports_; }

 private:
  void create_server(Diagnostics& diagnostics);
  void record_start();

  // A member may depend on the members above it.
  Resources& resources_;
  EventLoop& loop_;
  Clock& clock_;
  store::PermTable perms_;
  store::TreeStats stats_;
  Domains domains_;
  std::unique_ptr<Sessions> sessions_;
  std::optional<FaultDetector> fault_detector_;
  RecoveredState recovered_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<RingServer> rings_;
  std::unique_ptr<SocketServer> sockets_;
  std::unique_ptr<Transports> transports_;
  /// Until start(), the stock daemon may resume from its saved state, and send the same output.
  bool is_taking_over_ = false;
};

}  // namespace vxs::daemon
