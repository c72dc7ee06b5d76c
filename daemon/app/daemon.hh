// The daemon put together: recovery, server, loop, threads. What main() runs.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/app/checkpoints.hh"
#include "daemon/app/incident_file.hh"
#include "daemon/app/journal_end.hh"
#include "daemon/app/listener.hh"
#include "daemon/app/own_directories.hh"
#include "daemon/app/poison_bundles.hh"
#include "daemon/app/reconfigure.hh"
#include "daemon/app/recovery.hh"
#include "daemon/app/start_times.hh"
#include "daemon/history/history_thread.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/config/settings.hh"
#include "daemon/host/event_loop.hh"
#include "daemon/host/logging/trace_file.hh"
#include "daemon/host/process/start_error.hh"
#include "daemon/host/process/xen_probe.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/domains.hh"
#include "daemon/server/log_observer.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client.hh"
#include "daemon/transport/grant.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "daemon/update/live_updater.hh"
#include "daemon/update/update_start.hh"
#include "daemon/xen/hypervisor.hh"

namespace vxs::daemon {

class Daemon {
 public:
  /// Everything until requests can be answered: recovers the state, takes up connections, opens the
  /// trace. `xen`: whether guests are to be served. `supervisor`, whose `inheritance` this is, may
  /// be nullptr: connections end with the process then. It and `listener` outlive this object.
  /// `end` ends the process if its journal loses records. `times` is told of each step. Errors: a
  /// sentence for the operator; the process exits 1.
  [[nodiscard]] static process::StartResult<std::unique_ptr<Daemon>> create(
      const config::Config& config, const process::XenPresence& xen, Listener& listener,
      StartTimes& times, JournalLoss::EndProcess end, supervisor::Client* supervisor = nullptr,
      supervisor::Inheritance inheritance = {});

  /// The parts that settings change.
  [[nodiscard]] Reconfigured configurable();
  /// Clients that can be connected at once.
  [[nodiscard]] std::uint64_t room() const noexcept { return sessions_->room(); }

  /// Functions of main() that the daemon calls while it serves.
  struct Hooks {
    /// Called when the file is lost and when another supervisor took over, because signals go to
    /// the supervisor's pid.
    std::function<void(pid_t)> write_pid_file;
    std::function<void()> reload_configuration;  ///< at SIGHUP
  };
  /// Serves until SIGTERM or SIGINT, then drains, writes a checkpoint and lets history catch up.
  void run(Hooks hooks);

 private:
  Daemon(const config::Config& config, Listener& listener, JournalLoss::EndProcess end,
         supervisor::Client* supervisor);

  // daemon.cc: the start, in this order.
  /// If Xen cannot be opened and is not `required`, only sockets are served.
  process::StartResult<void> open_xen(supervisor::Inheritance& inheritance, bool required);
  process::StartResult<void> recover();
  process::StartResult<void> begin(StartTimes& times);
  void handle_signals();
  void open_trace();
  /// Takes up the domains that still exist, and their rings.
  process::StartResult<void> recover_domains();
  void add_control_commands();
  void start_history();
  void hang_up();

  // daemon_connections.cc: the connections of the process before.
  process::StartResult<void> open_connections(supervisor::Inheritance& inheritance);
  void restore_rings();
  void resume_connections();
  void start_supervisor_client();
  void keep_poison(const Connection& connection, const protocol::Header& header,
                   std::string_view payload, const std::string& died_of);

  // daemon_serve.cc: the loop, and the end.
  void one_pass();
  /// Releases replies and events whose records are safe, and sends them.
  void end_pass();
  void do_chores();
  void limit_guests();
  void housekeeping(Interest& move_bases);
  /// Makes socket, pid file and directories again if somebody removed them.
  void look_at_files();
  void write_journal_anew();
  void checkpoint_written(Seq seq);
  /// Waits until all records are safe, and sends what depended on them. False: some are not safe in
  /// time. Also saves the incidents, because it precedes every update and stop.
  [[nodiscard]] bool answer_all();
  /// Tells the supervisor that the daemon does not hang.
  void say_alive() {
    if (supervisor_ != nullptr) supervisor_->alive();
  }
  void stop_reading();
  void finish_rings();
  void shut_down();
  void stop_history();
  [[nodiscard]] std::string save_rings();
  void end_after_loss(const store::IoError& cause);

  // daemon_quorum.cc: durability quorum.
  /// Waits until a grant names all that was recovered.
  process::StartResult<void> await_quorum();
  /// Takes what the replicator grants. Error, a phrase: this process has to end.
  [[nodiscard]] tl::expected<void, std::string> hear_replicator();
  /// The same, but an error ends the process.
  void take_grant();

  // daemon_update.cc: handing over to another program.
  void prepare_updates();
  /// Error: why there can be no live update now, as a text for the requester.
  [[nodiscard]] tl::expected<void, std::string> may_update() const;
  [[nodiscard]] tl::expected<UpdateNote, std::string> stop_for_update();
  [[nodiscard]] tl::expected<void, std::string> come_to_rest();

  /// Sockets act for a domain that is not the control domain (A4).
  [[nodiscard]] bool is_split() const noexcept { return !domains_.sockets_privileged(); }
  /// The number of this start, counted over all daemons that have used this state.
  [[nodiscard]] std::uint64_t start_number() const noexcept { return recovered_.report.starts + 1; }
  [[nodiscard]] store::Journal& journal() const noexcept { return *recovered_.journal; }

  // In the order in which they need each other: the last one is destroyed first.
  config::Config config_;
  Listener& listener_;
  supervisor::Client* supervisor_;
  OwnDirectories directories_;
  SystemClock clock_;
  store::PermTable perms_;
  store::TreeStats stats_;
  logging::TraceFile trace_;
  LogObserver observer_;
  PoisonBundles poison_;
  IncidentFile incidents_;
  Domains domains_;
  EventLoop loop_;
  std::vector<Interest> signals_;
  Alarm wake_;  ///< ends the pauses of guests
  JournalLoss journal_loss_;
  UpdateStart update_;
  Hooks hooks_;
  std::unique_ptr<Sessions> sessions_;
  RecoveredState recovered_;
  std::unique_ptr<Grant> grant_;            ///< none unless durability is quorum
  std::unique_ptr<Hypervisor> hypervisor_;  ///< none without Xen
  std::unique_ptr<LiveUpdater> updater_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<RingServer> rings_;  ///< none without Xen
  std::unique_ptr<SocketServer> sockets_;
  std::unique_ptr<Checkpoints> checkpoints_;
  std::unique_ptr<HistoryThread> history_;  ///< none: no history is written
  bool chores_due_ = true;                  ///< do_chores() at the end of this pass
  bool stopping_ = false;
};

}  // namespace vxs::daemon
