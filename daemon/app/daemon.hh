// The top-level object of vxenstored. Daemon owns the recovered state, the server, the event loop
// and the background threads, and connects them to each other. main() creates and runs it.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/app/maintenance/access_monitor.hh"
#include "daemon/app/maintenance/directory_monitor.hh"
#include "daemon/app/start_times.hh"
#include "daemon/app/startup/self_confinement.hh"
#include "daemon/checkpoint/checkpoint_scheduler.hh"
#include "daemon/config/config.hh"
#include "daemon/config/reload/reconfigure.hh"
#include "daemon/config/settings.hh"
#include "daemon/confinement/confinement.hh"
#include "daemon/diagnostics/incident_file.hh"
#include "daemon/diagnostics/poison_reports.hh"
#include "daemon/files/listener.hh"
#include "daemon/history/history_process.hh"
#include "daemon/logging/trace_file.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/recovery/fault_detector.hh"
#include "daemon/recovery/recovery.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/log_observer.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "daemon/transport/transports.hh"
#include "daemon/update/live_updater.hh"
#include "daemon/update/update_preparation.hh"
#include "daemon/update/update_start.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Main thread only.
class Daemon {
 public:
  /// Performs all start-up work up to the point where requests can be served: confines the
  /// process, recovers the state, restores preserved connections and opens the trace file. No other
  /// thread may exist yet, so the log must be held (logging::hold()).
  ///
  /// `xen` determines whether guests are served. `times` records the duration of each step.
  /// `inherited` is the state received from
  /// `supervisor`. If `supervisor` is nullptr, connections are not preserved when the process
  /// exits. `supervisor`, `instance`, `listener` and `history_program` must outlive the daemon.
  ///
  /// On failure, returns a message for the administrator; the caller exits with status 1.
  [[nodiscard]] static Result<std::unique_ptr<Daemon>> create(
      const config::Config& config, const process::XenPresence& xen,
      const process::Instance& instance, Listener& listener,
      const history::HistoryProgram& history_program, StartTimes& times,
      supervisor::Client* supervisor = nullptr, supervisor::InheritedState inherited = {});

  /// Returns the components that a configuration reload can change.
  [[nodiscard]] ReloadTargets reload_targets();
  /// Returns the maximum number of concurrent socket clients.
  [[nodiscard]] std::uint64_t max_clients() const noexcept { return sessions_->max_clients(); }

  /// Callbacks into main() that the daemon uses while it is running.
  struct Hooks {
    /// Called if the pid file was lost, or if the supervisor has exited. The file contains the
    /// pid of the process to which signals must be sent, which is normally the supervisor.
    std::function<void(pid_t)> write_pid_file;
    /// Called on SIGHUP. Returns true if some changes need a new daemon process.
    std::function<bool()> reload_configuration;
  };
  /// Serves requests until SIGTERM or SIGINT. Then sends the pending replies, lets the history
  /// catch up and writes a final checkpoint.
  void run(Hooks hooks);

 private:
  Daemon(const config::Config& config, const process::Instance& instance, Listener& listener,
         const history::HistoryProgram& history_program, supervisor::Client* supervisor);

  // Start-up, in order of execution.
  Result<void> confine(bool xen);
  /// Takes over the previous daemon's descriptors and recovers the store.
  Result<void> recover(const process::XenPresence& xen, supervisor::InheritedState& inherited,
                       StartTimes& times);
  /// `crash_cause` describes how the previous daemon exited.
  void report_poison_requests(std::string crash_cause);
  /// Assembles the parts that serve the recovered store, and resumes the preserved connections.
  Result<void> start_services(bool was_on_trial, StartTimes& times);
  void handle_signals();
  void create_server();
  void create_checkpoint_scheduler();
  void open_trace();
  void record_start();
  void create_transports();
  void create_history_process(std::optional<history::Snapshot> imported);
  void set_up_live_update();
  void add_control_commands();

  // The main loop.
  void create_timers();
  [[nodiscard]] std::chrono::microseconds periodic_interval() const;
  void start_supervisor_client();
  void run_iteration();
  void run_deferred_work();
  void update_throttling();
  /// Returns true if some work cannot wait for run_periodic_work().
  [[nodiscard]] bool needs_housekeeping() const;
  void schedule_housekeeping();
  void housekeeping();
  void run_periodic_work();
  [[nodiscard]] bool needs_history_update() const;
  /// Passes the new records and the configuration to the history process.
  void update_history();
  void schedule_host_check();
  void check_host();
  [[nodiscard]] bool needs_repair() const;
  void handle_sighup();
  /// Recreates the socket, the pid file and the directories if they were removed.
  void check_files();
  void request_restart_for(const std::optional<std::string>& lost_path);
  void restart(const std::string& reason);
  void publish_pid();
  /// Calls Transports::sync_and_flush() and saves the incident file.
  [[nodiscard]] bool sync_and_flush();

  // Shutdown.
  void shut_down();
  void write_final_state();
  /// Returns the marker to write if the history is complete.
  [[nodiscard]] std::optional<ShutdownMarker> stop_history();

  /// The number of this start, counted from 1 across all daemons that have used this state.
  [[nodiscard]] std::uint64_t start_number() const noexcept {
    return recovered_.report.start_count + 1;
  }
  [[nodiscard]] store::Journal& journal() const noexcept { return *recovered_.journal; }

  // Declaration order matters: a member may depend on the members above it.
  config::Config config_;
  const process::Instance& instance_;
  Listener& listener_;
  const history::HistoryProgram& history_program_;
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
  UpdateStart update_;
  Hooks hooks_;
  std::optional<KeptDirectories> kept_directories_;
  confinement::Status confinement_;
  AccessMonitor access_;
  std::optional<std::string> restart_reason_;  ///< why this process must be replaced
  bool restart_failure_logged_ = false;
  std::unique_ptr<Sessions> sessions_;
  std::optional<FaultDetector> fault_detector_;
  RecoveredState recovered_;
  std::unique_ptr<Lease> lease_;            ///< null except in an HA store
  std::unique_ptr<Hypervisor> hypervisor_;  ///< null without Xen
  std::unique_ptr<LiveUpdater> updater_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<RingServer> rings_;  ///< null without Xen
  std::unique_ptr<SocketServer> sockets_;
  std::unique_ptr<Transports> transports_;
  std::unique_ptr<CheckpointScheduler> checkpoints_;
  std::unique_ptr<history::HistoryProcess> history_;  ///< null if no history is written
  std::unique_ptr<UpdatePreparation> update_preparation_;
  EventHandle rebase_timer_;
  EventHandle housekeeping_timer_;
  EventHandle host_check_timer_;
  EventHandle periodic_timer_;
  bool is_housekeeping_scheduled_ = false;
  bool is_host_check_scheduled_ = false;
  /// The time covered by run_periodic_work() since it last made the history publish.
  std::chrono::microseconds since_publication_{0};
  std::uint64_t checked_requests_ = 0;  ///< socket requests at the last check_host()
  /// The journal's position at the last update_history().
  Seq batch_start_seq_ = 0;
  std::uint64_t batch_start_bytes_ = 0;
  /// If set, run_deferred_work() is called at the end of the current loop iteration.
  bool deferred_work_due_ = true;
  bool stopping_ = false;
};

}  // namespace vxs::daemon
