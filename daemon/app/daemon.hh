// The top-level object of the daemon process. It connects the Service to the history, checkpoints
// and live updates, runs the main loop, and ends the process by a restart or a shutdown.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/app/housekeeper.hh"
#include "daemon/app/resources.hh"
#include "daemon/app/service.hh"
#include "daemon/app/start_times.hh"
#include "daemon/checkpoint/checkpoint_scheduler.hh"
#include "daemon/diagnostics/diagnostics.hh"
#include "daemon/history/history_feed.hh"
#include "daemon/loop/scheduler.hh"
#include "daemon/process/signals.hh"
#include "daemon/reload/config_loader.hh"
#include "daemon/update/live_updater.hh"
#include "daemon/update/update_start.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Main thread only.
class Daemon {
 public:
  /// `clock` is the time source of the server and of the scheduler. All arguments except
  /// `inherited` must outlive the daemon.
  Daemon(Resources& resources, ConfigLoader& loader, EventLoop& loop, Clock& clock,
         const supervisor::InheritedState& inherited);

  /// Recovers the store and the connections. Call this before any other method. The error is a
  /// message for the administrator.
  [[nodiscard]] Result<void> start(supervisor::InheritedState& inherited, StartTimes& times);
  /// Applies the configuration files. Returns true if some changes need a new daemon process.
  bool reload_configuration();
  /// Serves requests until the supervisor forwards a stop and the history has caught up. Then sends
  /// the pending replies, completes the history and writes a final checkpoint.
  void run();

  [[nodiscard]] const Service& service() const noexcept { return service_; }

 private:
  [[nodiscard]] Result<void> set_up_signals();
  void set_up_history(std::optional<history::Snapshot> initial);
  void set_up_checkpoints();
  void set_up_live_update();
  void add_control_commands();
  void start_supervisor_client();

  void run_iteration();
  void run_deferred_work();
  void handle_signal(const process::Signal& signal);
  void handle_sighup();
  /// Returns true if the supervisor has exited and will not be replaced. This process is then in
  /// the pid file, and handles a stop in its place.
  [[nodiscard]] bool is_unsupervised() const noexcept;
  /// Repairs removed files, or requests a restart that will. Returns true if a repair is pending.
  bool check_files();
  /// Exits so that the supervisor starts a new daemon, which begins as root. Returns if that would
  /// lose connections or state.
  void restart(const std::string& reason);
  /// Returns false while the history is being completed, because a successor with this command line
  /// would not continue it. Never blocks on the history.
  [[nodiscard]] bool finish_history_before(std::vector<std::string> successor);
  /// Calls Transports::sync_and_flush() and saves the incident file.
  bool sync_and_flush();

  void shut_down();
  /// Returns true if the history has every record.
  [[nodiscard]] bool stop_history();
  [[nodiscard]] Result<void> write_final_state();

  [[nodiscard]] Server& server() const noexcept { return service_.server(); }
  [[nodiscard]] store::Journal& journal() const noexcept { return service_.journal(); }
  [[nodiscard]] JournalFiles& journal_files() const noexcept { return *resources_.journal_files; }

  // A member may depend on the members above it.
  Resources& resources_;
  ConfigLoader& loader_;
  EventLoop& loop_;
  Clock& clock_;
  Scheduler scheduler_;
  Descriptor signals_;
  EventHandle signals_readable_;
  Diagnostics diagnostics_;
  UpdateStart update_;
  bool is_stopping_ = false;            ///< Read by the hooks of updater_.
  std::optional<LiveUpdater> updater_;  ///< The server calls it while closing its connections.
  Service service_;
  std::optional<HistoryFeed> history_;
  std::optional<CheckpointScheduler> checkpoints_;
  std::optional<Housekeeper> housekeeper_;
  std::string restart_reason_;  ///< If not empty, why this process must be replaced.
  std::string restart_error_;   ///< The last one that was logged.
  /// If set, run_deferred_work() is called at the end of the current loop iteration.
  bool has_deferred_work_ = true;
};

}  // namespace vxs::daemon
