// The top-level object of vxenstored. Daemon owns the recovered state, the server, the event loop
// and the background threads, and connects them to each other. main() creates and runs it.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/app/maintenance/checkpoint_scheduler.hh"
#include "daemon/app/maintenance/directory_monitor.hh"
#include "daemon/app/maintenance/incident_file.hh"
#include "daemon/app/maintenance/journal_loss.hh"
#include "daemon/app/maintenance/listener.hh"
#include "daemon/app/maintenance/poison_reports.hh"
#include "daemon/app/maintenance/reconfigure.hh"
#include "daemon/app/startup/recovery.hh"
#include "daemon/app/startup/start_times.hh"
#include "daemon/history/history_thread.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/config/settings.hh"
#include "daemon/host/event_loop.hh"
#include "daemon/host/logging/trace_file.hh"
#include "daemon/host/process/xen_probe.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/domains.hh"
#include "daemon/server/log_observer.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "daemon/update/live_updater.hh"
#include "daemon/update/update_start.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Main thread only.
class Daemon {
 public:
  /// Performs all start-up work up to the point where requests can be served: recovers the state,
  /// restores preserved connections and opens the trace file.
  ///
  /// `xen` determines whether guests are served. `times` records the duration of each step.
  /// `exit_process` is called if the journal loses records. `inherited` is the state received from
  /// `supervisor`. If `supervisor` is nullptr, connections are not preserved when the process
  /// exits. `supervisor` and `listener` must outlive the daemon.
  ///
  /// On failure, returns a message for the administrator; the caller exits with status 1.
  [[nodiscard]] static Result<std::unique_ptr<Daemon>> create(
      const config::Config& config, const process::XenPresence& xen, Listener& listener,
      StartTimes& times, JournalLossHandler::ExitFunction exit_process,
      supervisor::Client* supervisor = nullptr, supervisor::InheritedState inherited = {});

  /// Returns the components that a configuration reload can change.
  [[nodiscard]] ReloadTargets reload_targets();
  /// Returns the maximum number of concurrent socket clients.
  [[nodiscard]] std::uint64_t max_clients() const noexcept { return sessions_->max_clients(); }

  /// Callbacks into main() that the daemon uses while it is running.
  struct Hooks {
    /// Called if the pid file was lost, or if a new supervisor has replaced the old one. The file
    /// contains the supervisor's pid, because signals must be sent there.
    std::function<void(pid_t)> write_pid_file;
    std::function<void()> reload_configuration;  ///< called on SIGHUP
  };
  /// Serves requests until SIGTERM or SIGINT. Then sends the pending replies, lets the history
  /// catch up and writes a final checkpoint.
  void run(Hooks hooks);

 private:
  Daemon(const config::Config& config, Listener& listener,
         JournalLossHandler::ExitFunction exit_process, supervisor::Client* supervisor);

  // daemon.cc: start-up, in order of execution.
  /// If Xen cannot be opened and is not `required`, the daemon serves socket clients only.
  Result<void> open_xen(supervisor::InheritedState& inherited, bool required);
  Result<void> recover();
  Result<void> start_services(StartTimes& times);
  void handle_signals();
  void open_trace();
  /// Restores the domains that still exist and attaches their rings.
  Result<void> recover_domains();
  void add_control_commands();
  void start_history();
  void handle_sighup();

  // daemon_connections.cc: restoring the previous daemon's connections.
  Result<void> open_connections(supervisor::InheritedState& inherited);
  void restore_rings();
  void resume_connections();
  void start_supervisor_client();
  void save_poison_request(const Connection& connection, const protocol::Header& header,
                           std::string_view payload, const std::string& crash_cause);

  // daemon_serve.cc: the main loop and shutdown.
  void run_iteration();
  /// Releases and sends the replies and watch events whose records are durable.
  void flush_output();
  void run_deferred_work();
  void update_throttling();
  void housekeeping(EventHandle& rebase_timer);
  /// Recreates the socket, the pid file and the directories if they were removed.
  void check_files();
  void recreate_journal();
  void on_checkpoint_written(Seq seq);
  /// Waits until all records are durable and sends the replies and watch events held for them.
  /// Returns false if some records did not become durable in time. Also saves the incident file,
  /// because this runs before every live update and shutdown.
  [[nodiscard]] bool sync_and_flush();
  /// Notifies the supervisor that the daemon is not hung.
  void send_heartbeat() {
    if (supervisor_ != nullptr) supervisor_->heartbeat();
  }
  void stop_reading();
  void drain_rings();
  void shut_down();
  void stop_history();
  [[nodiscard]] std::string save_rings();
  void exit_after_journal_loss(const Error& cause);

  // daemon_quorum.cc: --durability quorum.
  /// Blocks until the replicator reports that a quorum has stored all recovered records.
  Result<void> await_quorum();
  /// Processes lease messages from the replicator. After an error the process must exit.
  [[nodiscard]] Result<void, std::string> receive_lease();
  /// Like receive_lease(), but exits the process on error.
  void receive_lease_or_exit();

  // daemon_update.cc: live update and hot swap.
  void set_up_live_update();
  /// If a live update is not possible now, returns the reason as a message for the client.
  [[nodiscard]] Result<void, std::string> check_can_update() const;
  [[nodiscard]] Result<UpdateMarker, std::string> stop_for_update();
  [[nodiscard]] Result<void, std::string> quiesce();

  /// True if socket clients act for a domain other than the control domain (A4).
  [[nodiscard]] bool is_split_store() const noexcept { return !domains_.sockets_privileged(); }
  /// The number of this start, counted from 1 across all daemons that have used this state.
  [[nodiscard]] std::uint64_t start_number() const noexcept {
    return recovered_.report.start_count + 1;
  }
  [[nodiscard]] store::Journal& journal() const noexcept { return *recovered_.journal; }

  // Declaration order matters: a member may depend on the members above it.
  config::Config config_;
  Listener& listener_;
  supervisor::Client* supervisor_;
  DirectoryMonitor directories_;
  SystemClock clock_;
  store::PermTable perms_;
  store::TreeStats stats_;
  logging::TraceFile trace_;
  LogObserver observer_;
  PoisonReports poison_reports_;
  IncidentFile incidents_;
  Domains domains_;
  EventLoop loop_;
  std::vector<EventHandle> signals_;
  Alarm throttle_alarm_;  ///< fires when a guest's throttling ends
  JournalLossHandler journal_loss_;
  UpdateStart update_;
  Hooks hooks_;
  std::unique_ptr<Sessions> sessions_;
  RecoveredState recovered_;
  std::unique_ptr<Lease> lease_;            ///< null unless durability is quorum
  std::unique_ptr<Hypervisor> hypervisor_;  ///< null without Xen
  std::unique_ptr<LiveUpdater> updater_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<RingServer> rings_;  ///< null without Xen
  std::unique_ptr<SocketServer> sockets_;
  std::unique_ptr<CheckpointScheduler> checkpoints_;
  std::unique_ptr<HistoryThread> history_;  ///< null if no history is written
  /// If set, run_deferred_work() is called at the end of the current loop iteration.
  bool deferred_work_due_ = true;
  bool stopping_ = false;
};

}  // namespace vxs::daemon
