#include "daemon/app/daemon.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <utility>

#include "daemon/app/maintenance/history_support.hh"
#include "daemon/client/status.hh"
#include "daemon/diagnostics/log_commands.hh"
#include "daemon/diagnostics/status_command.hh"
#include "daemon/history/history_storage.hh"
#include "daemon/logging/log.hh"
#include "daemon/process/crash_record.hh"
#include "daemon/process/host_info.hh"
#include "daemon/recovery/connections.hh"
#include "daemon/recovery/shutdown_marker.hh"
#include "daemon/recovery/xen_setup.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/transport/forwarding_commands.hh"
#include "daemon/transport/quorum.hh"
#include "daemon/update/stock_update.hh"
#include "store/base/crash_point.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

/// The only timer of an idle daemon. It is also the interval between the history's publications.
constexpr std::chrono::microseconds kPeriodicInterval = std::chrono::seconds(10);
/// Applies only while needs_housekeeping().
constexpr std::int64_t kHousekeepingIntervalUs = 250'000;
/// Applies only while socket clients are active or a repair is pending. The margin prevents a timer
/// that fires early from missing Lifecycle::refresh_handles_if_due().
constexpr std::int64_t kHostCheckIntervalUs = 2'010'000;
/// The history process is woken before its next publication if this much is waiting for it.
constexpr Seq kHistoryBatchRecords = 1024;
constexpr std::uint64_t kHistoryBatchBytes = 256U << 10;
/// Interval between rebase steps while open transactions hold too much snapshot memory.
constexpr std::int64_t kRebaseIntervalUs = 10'000;
constexpr std::chrono::seconds kHistoryStopTimeout{5};

}  // namespace

// --- Start-up ---------------------------------------------------------------

Daemon::Daemon(const config::Config& config, const process::Instance& instance, Listener& listener,
               const history::HistoryProgram& history_program, supervisor::Client* supervisor)
    : config_(config),
      instance_(instance),
      listener_(listener),
      history_program_(history_program),
      supervisor_(supervisor),
      directories_(config, instance, supervisor),
      trace_(config.log_dir),
      observer_(trace_, clock_),
      poison_reports_(directories_.env(), config.runtime_dir() + "/poison"),
      incidents_(config.socket_path),
      domains_(config.store_domid, config.quotas, config.control_domid),
      throttle_alarm_(loop_, [this] { server_->wake(); }),
      update_(supervisor) {}

Result<std::unique_ptr<Daemon>> Daemon::create(const config::Config& config,
                                               const process::XenPresence& xen,
                                               const process::Instance& instance,
                                               Listener& listener,
                                               const history::HistoryProgram& history_program,
                                               StartTimes& times, supervisor::Client* supervisor,
                                               supervisor::InheritedState inherited) {
  std::unique_ptr<Daemon> daemon(
      new Daemon(config, instance, listener, history_program, supervisor));
  // The replicator of an HA store must find every record in the journal directory.
  if (supervisor != nullptr && !config.ha_store) {
    daemon->directories_.enable_overflow(inherited.take(kOverflowAreaName));
  }
  daemon->kept_directories_.emplace(supervisor, inherited);
  VXS_TRY(daemon->confine(xen.present));
  times.mark("confinement");
  VXS_TRY(daemon->recover(xen, inherited, times));
  VXS_TRY(daemon->start_services(inherited.update == supervisor::UpdateRole::kTrial, times));
  return daemon;
}

/// Runs before any ring, session or journal record is read.
Result<void> Daemon::confine(bool xen) {
  // A confined process cannot connect to a socket.
  if (config_.ha_store) {
    lease_ = VXS_TRY(Lease::connect(config_.run_dir));
  }
  std::vector<std::string> programs;
  if (const int fd = history_program_.fd(); fd >= 0) {
    programs.push_back(fmt::format("/proc/self/fd/{}", fd));
  }
  confinement_ = confine_self(config_, instance_, *kept_directories_, xen, programs);
  logging::release();
  if (confinement_.landlock) access_ = AccessMonitor(config_, xen);
  return {};
}

Result<void> Daemon::recover(const process::XenPresence& xen, supervisor::InheritedState& inherited,
                             StartTimes& times) {
  VXS_TRY(update_.load_marker(inherited));
  if (xen.present) {
    hypervisor_ = VXS_TRY(open_xen(config_, domains_, supervisor_, inherited, xen.required));
  }
  if (hypervisor_) rings_ = std::make_unique<RingServer>(loop_, *hypervisor_);
  times.mark("xen");

  sessions_ = VXS_TRY(open_sessions(*supervisor_, inherited, update_.on_trial()));
  fault_detector_.emplace(sessions_->area().crash_ledger().fault_flag());
  report_poison_requests(describe_previous_exit(inherited));
  times.mark("sessions");

  const bool has_lost_overflow = directories_.overflow().has_lost_files();
  const bool is_rescued =
      VXS_TRY(restore_rescued_state(directories_.env(), config_, instance_.is_state_inherited()));
  Recovery recovery({.config = config_,
                     .env = directories_.env(),
                     .instance = instance_,
                     .is_journal_incomplete = has_lost_overflow && !is_rescued,
                     .history_program = history_program_,
                     .perms = perms_,
                     .stats = stats_,
                     .clock = clock_,
                     .sessions = *sessions_,
                     .update = update_},
                    journal_options(config_, hypervisor_ != nullptr));
  recovered_ = VXS_TRY(recovery.run());
  if (has_lost_overflow) directories_.overflow().forget_lost_files();
  if (lease_) VXS_TRY(await_quorum(*lease_, journal(), clock_, supervisor_));
  VXS_CRASH_POINT("start-state-recovered");
  times.mark("state");
  return {};
}

Result<void> Daemon::start_services(bool was_on_trial, StartTimes& times) {
  // Install the handlers before the pid is published, so that a signal cannot terminate the process
  // partway through start-up.
  handle_signals();
  std::optional<history::Snapshot> imported;
  if (const Seq seq = recovered_.history.imported_seq; seq != 0) {
    imported = {recovered_.head->tree(), seq, clock_.wall_us(), recovered_.report.system};
  }
  create_server();
  create_checkpoint_scheduler();
  // Open the trace only after the server has computed the quota usage of the recovered state, so
  // that those accounting updates are not traced.
  open_trace();
  restore_saved_rings(recovered_, *sessions_);
  record_start();
  VXS_CRASH_POINT("start-recorded");
  times.mark("accounts");

  if (hypervisor_) {
    const auto on_domains_changed = [this] {
      // Skip the initial call. resume_connections() scans the domains once the clients have been
      // restored.
      if (sockets_) server_->lifecycle().rescan();
    };
    VXS_TRY(recover_domains(recovered_, *sessions_, *server_, *hypervisor_, *rings_,
                            on_domains_changed));
  } else {
    server_->recover(std::move(recovered_.report.system), {}, {});
  }
  VXS_CRASH_POINT("start-domains-recovered");
  times.mark("domains");

  create_transports();
  resume_connections(recovered_, *sessions_, *server_, *sockets_, rings_.get());
  transports_->flush();
  server_->crashes().forget(CrashLedger::kHost);  // its abandoned work has been skipped
  times.mark("clients");

  if (!recovered_.is_restart || was_on_trial) {
    prepare_history_storage(config_, directories_.env(), clock_.wall_us() / 1'000'000);
  }
  if (recovered_.writes_history) {
    create_history_process(std::move(imported));
  } else {
    journal().history_done(~Seq{0});  // old segments are not needed for the history
  }
  set_up_live_update();
  update_.report_outcome(*server_);
  add_control_commands();
  return {};
}

void Daemon::report_poison_requests(std::string crash_cause) {
  observer_.on_poison([this, crash_cause = std::move(crash_cause)](
                          const Peer& peer, auto ordinal, const auto& header, auto payload) {
    const std::string client = peer.describe();
    poison_reports_.save({.time_us = clock_.wall_us(),
                          .connection = peer.id,
                          .client = client,
                          .ordinal = ordinal,
                          .header = header,
                          .payload = payload,
                          .crash_cause = crash_cause,
                          .version = version()});
  });
}

void Daemon::handle_signals() {
  const auto add_handler = [this](int signal_number, EventLoop::Callback callback) {
    signals_.push_back(loop_.signal(signal_number, std::move(callback)));
    signals_.back().enable();
  };
  add_handler(SIGTERM, [this] { stopping_ = true; });
  add_handler(SIGINT, [this] { stopping_ = true; });
  add_handler(SIGHUP, [this] { handle_sighup(); });
  // Administrators send SIGUSR1 to oxenstored to get a dump. The default action would terminate
  // this process.
  for (const int signal_number : {SIGUSR1, SIGUSR2}) {
    add_handler(signal_number, [] {
      spdlog::info("ignoring SIGUSR1/SIGUSR2; use 'vxs export' to dump the store");
    });
  }
}

void Daemon::create_server() {
  ServerOptions options;
  options.first_connection = recovered_.report.last_connection + 1;
  options.start_count = start_number();
  options.crashes = sessions_->area().crash_ledger();
  options.lifecycle.keep_orphans = config_.keep_orphans;
  if (domains_.is_split()) options.lifecycle.control_port = config_.event_port;
  options.watch_event_timeout_us =
      std::chrono::duration_cast<std::chrono::microseconds>(config_.watch_event_timeout).count();
  options.journal_budget_bytes = config_.journal_max_bytes;
  server_ =
      std::make_unique<Server>(options, journal(), clock_, *recovered_.head, domains_, observer_,
                               Xen{.hypervisor = hypervisor_.get(), .rings = rings_.get()});
  server_->delivery().backpressure().restore_losses(incidents_.load());
  server_->delivery().set_large_directory_replies(config_.large_directory_replies);
}

void Daemon::create_checkpoint_scheduler() {
  checkpoints_ = std::make_unique<CheckpointScheduler>(
      CheckpointScheduler::Dependencies{
          .config = config_,
          .env = directories_.env(),
          .loop = loop_,
          .server = *server_,
          .journal = journal(),
          .on_written =
              [this](Seq seq) {
                release_checkpointed_records(history_.get(), journal(), config_.journal_max_bytes,
                                             seq);
              },
          .history_needs =
              [this](Seq seq) {
                return history_ && history_->is_progressing() && history_->durable_seq() < seq;
              },
          .on_idle =
              [this] {
                // A hot swap or live update stops the sockets first.
                if (stopping_ || sockets_->is_stopping()) return;
                if (checkpoints_->start()) deferred_work_due_ = true;
              }},
      store::CheckpointMeta{
          .boot_id = boot_id(), .start_count = start_number(), .history = recovered_.history_mark},
      recovered_.report);
}

/// Failure is not fatal: the host needs Xenstore more than it needs the trace.
void Daemon::open_trace() {
  if (!config_.trace_file.empty() && !trace_.set_file(config_.trace_file)) {
    spdlog::error(
        "cannot open trace file {}; tracing is disabled. Use 'xenstore-control logfile' to choose "
        "another file",
        config_.trace_file);
  }
  for (const auto& change : config_.trace_control) (void)trace_.control(change);
  observer_.trace_changed();
}

void Daemon::record_start() {
  const store::Tree& tree = recovered_.head->tree();
  const bool is_empty = tree.node_count() == 1 && tree.root().generation() == 0;
  server_->start([this, is_empty] {
    return server_->record_start(boot_id(), start_number(), version(), recovered_.history_mark) &&
           (!is_empty || commit_initial_tree(*server_));
  });
  if (journal().failing()) {
    spdlog::error("cannot write to the journal; serving the recovered state read-only{}",
                  journal().damaged() ? "" : " until the journal is writable again");
  }
}

void Daemon::create_transports() {
  sockets_ =
      std::make_unique<SocketServer>(loop_, *server_, listener_.fd(), *sessions_, lease_.get());
  transports_ = std::make_unique<Transports>(Transports::Dependencies{.loop = loop_,
                                                                      .clock = clock_,
                                                                      .server = *server_,
                                                                      .journal = journal(),
                                                                      .sessions = *sessions_,
                                                                      .sockets = *sockets_,
                                                                      .rings = rings_.get(),
                                                                      .lease = lease_.get(),
                                                                      .supervisor = supervisor_});
}

void Daemon::create_history_process(std::optional<history::Snapshot> imported) {
  const auto on_durable = [this](Seq seq) {
    journal().history_done(seq);
    server_->accounts().trim_history_backlog(seq);
  };
  const auto state_directory = [this](bool is_suspect) -> Result<int> {
    if (config_.history_storage == config::HistoryStorage::kMemory) return -1;
    if (is_suspect) {
      if (!is_host_check_scheduled_) schedule_host_check();
      VXS_TRY(directories_.check_state_directory());
    }
    return directories_.state_directory_fd();
  };
  history_ = std::make_unique<history::HistoryProcess>(
      history::HistoryProcess::Dependencies{
          .config = config_,
          .program = history_program_,
          .overflow = directories_.overflow(),
          .state_directory = state_directory,
          .loop = loop_,
          .journal = journal(),
          .tree = recovered_.head->tree(),
          .take_snapshot = snapshot_source(*server_, std::move(imported)),
          .on_durable = on_durable},
      recovered_.history);
}

void Daemon::set_up_live_update() {
  update_preparation_ = std::make_unique<UpdatePreparation>(
      UpdatePreparation::Dependencies{.server = *server_,
                                      .journal = journal(),
                                      .sessions = *sessions_,
                                      .transports = *transports_,
                                      .directories = directories_,
                                      .incidents = incidents_,
                                      .supervisor = supervisor_,
                                      .history = history_});
  updater_ = std::make_unique<LiveUpdater>(
      server_->live_update(), supervisor_, config_.update_timeout,
      LiveUpdater::Hooks{
          .check_update_allowed = [this] { return update_preparation_->check_allowed(); },
          .checkpoint_busy = [this] { return checkpoints_->busy(); },
          .start_checkpoint = [this] { return checkpoints_->start(); },
          .stop = [this] { return update_preparation_->stop(); },
          .release_marker = [this] { update_.release_marker(); },
          .schedule_step = [this] { deferred_work_due_ = true; }});
  server_->live_update().set_host(updater_.get());
  updater_->set_hot_swap(std::make_unique<StockUpdate>(StockUpdate::Dependencies{
      .config = config_,
      .env = directories_.env_without_overflow(),
      .server = *server_,
      .sessions = *sessions_,
      .supervisor = *supervisor_,
      .hypervisor = hypervisor_.get(),
      .rings = rings_.get(),
      .check_update_allowed = [this] { return update_preparation_->check_allowed(); },
      .quiesce = [this] { return update_preparation_->quiesce(); },
      .checkpoint_meta = [this](Seq seq) { return checkpoints_->meta(seq, true); },
      .empty_tree = [this] { return initial_tree(stats_, perms_, config_.control_domid); }}));
}

void Daemon::add_control_commands() {
  Control& control = server_->control();
  control.add(
      "vxs-history",
      {.parameters = "status <id>|pin <name> <commit>|unpin <name>|redact <pattern>",
       .run = [this](ControlArgs args) { return handle_history_command(history_.get(), args); }});
  add_log_commands(
      control, trace_, [this] { observer_.trace_changed(); }, stats_);
  const auto report_status = [this](ControlArgs args) {
    return handle_status_command({.config = config_,
                                  .overflow = directories_.overflow(),
                                  .server = *server_,
                                  .domains = domains_,
                                  .session_area = sessions_->area(),
                                  .trace = trace_,
                                  .poison_reports = poison_reports_,
                                  .confinement = confinement_,
                                  .start_number = start_number(),
                                  .supervisor = supervisor_,
                                  .rings = rings_.get(),
                                  .lease = lease_.get(),
                                  .history = history_.get()},
                                 args);
  };
  control.add(client::kStatusCommand, {.parameters = "", .run = report_status});
  if (lease_) add_forwarding_commands(*server_, directories_.env());
}

// --- Main loop --------------------------------------------------------------

void Daemon::run(Hooks hooks) {
  hooks_ = std::move(hooks);
  kept_directories_->release(false);  // A live update can no longer be rolled back.
  create_timers();
  if (history_) history_->tick();
  if (supervisor_ != nullptr) start_supervisor_client();
  transports_->start();
  check_files();
  schedule_housekeeping();
  schedule_host_check();
  update_.log_pause(clock_.monotonic_us());
  // Do not wait for housekeeping. If each daemon were killed before its first housekeeping run, no
  // checkpoint would ever be written and every restart would replay more records.
  checkpoints_->start_if_due();
  while (!stopping_) run_iteration();
  shut_down();
  if (supervisor_ == nullptr) return;
  if (!supervisor_->connected() && !supervisor_->managed())
    process::clear_running_marker(config_.socket_path);  // in place of the supervisor
  supervisor_->release(std::string(supervisor::kConfigurationName));
  supervisor_->release(kOverflowAreaName);
  kept_directories_->release(true);
}

void Daemon::create_timers() {
  rebase_timer_ = loop_.timer([this] {
    if (server_->rebase_old_transactions()) rebase_timer_.enable_after(kRebaseIntervalUs);
  });
  housekeeping_timer_ = loop_.timer([this] {
    is_housekeeping_scheduled_ = false;
    if (needs_history_update()) update_history();
    housekeeping();
  });
  host_check_timer_ = loop_.timer([this] {
    is_host_check_scheduled_ = false;
    check_host();
  });
  periodic_timer_ = loop_.timer([this] { run_periodic_work(); });
  periodic_timer_.enable_after(periodic_interval().count());
}

std::chrono::microseconds Daemon::periodic_interval() const {
  return supervisor_ != nullptr ? supervisor_->max_idle_time(kPeriodicInterval) : kPeriodicInterval;
}

void Daemon::start_supervisor_client() {
  const auto on_accepted = [this](const std::string& name, Descriptor fd) {
    const auto client_id = supervisor::client_number(name);
    if (!client_id) supervisor_->release(name);
    if (client_id) sockets_->on_accepted(*client_id, std::move(fd));
  };
  const auto on_exited = [this] {
    if (supervisor_->managed()) return;  // The service manager restarts both processes.
    // In an HA store, the replicator kills the supervisor in order to step down.
    if (!lease_)
      (void)process::record_crash_now(config_.socket_path, process::kSupervisorCrashCause);
    listener_.register_with_supervisor();  // shows this process's pid to new clients
    sockets_->accept_directly();
    publish_pid();
  };
  const auto on_replaced = [this] {
    spdlog::info("connected to a new supervisor (pid {})", supervisor_->supervisor_pid());
    publish_pid();
  };
  supervisor_->start(loop_,
                     {.accepted = on_accepted, .exited = on_exited, .replaced = on_replaced});
}

void Daemon::publish_pid() {
  const bool supervised =
      supervisor_ != nullptr && (supervisor_->connected() || supervisor_->managed());
  hooks_.write_pid_file(supervised ? supervisor_->supervisor_pid() : ::getpid());
}

/// Runs one iteration of the main loop: reads requests, executes them and sends the replies.
void Daemon::run_iteration() {
  const bool busy = transports_->has_backlog() || server_->has_more_work();
  // Socket requests are read and executed inside run_once(), which blocks unless `busy` and then
  // calls SocketServer::on_readable() for each client with input. For guests it calls
  // RingServer::on_events(), which only adds their rings to the backlog.
  loop_.run_once(busy);
  sockets_->serve_backlog();  // executes requests that did not fit into a client's turn
  if (rings_) {
    // Send pending replies first if the next guest request may take a millisecond or two.
    if (rings_->next_turn_is_slow()) transports_->flush();
    rings_->serve_backlog();  // reads and executes guest requests
  }
  transports_->flush();  // sends replies and watch events
  if (rings_) update_throttling();
  if (journal().wants_preparation()) {
    journal().prepare();
    checkpoints_->start_if_due();  // a flood can fill the journal between housekeeping runs
    deferred_work_due_ = true;
  }
  if (deferred_work_due_) run_deferred_work();
  if (!is_housekeeping_scheduled_ && needs_housekeeping()) schedule_housekeeping();
  if (!is_host_check_scheduled_ && sockets_->request_count() != checked_requests_) {
    schedule_host_check();
  }
}

/// Advances work that spans several loop iterations: publishing a checkpoint, recreating a removed
/// journal and performing a live update.
void Daemon::run_deferred_work() {
  checkpoints_->set_published_seq(sessions_->published_seq());
  if (directories_.take_recreate_request()) restart_reason_ = "to recreate the journal";
  if (!checkpoints_->busy() && restart_reason_) restart(*std::exchange(restart_reason_, {}));
  deferred_work_due_ = updater_->step() || checkpoints_->busy();
  transports_->flush();  // the updater may have queued its reply
}

/// Starts and ends the throttling of guests. A dedicated timer ends the throttling, because the
/// housekeeping interval is too coarse. Socket clients have no limits, so this function is needed
/// only if the daemon serves rings.
void Daemon::update_throttling() {
  server_->apply_throttling();
  const auto next_wake = server_->next_wake_us();
  if (next_wake && !throttle_alarm_.fires_by(*next_wake))
    throttle_alarm_.set(*next_wake, clock_.monotonic_us());
}

bool Daemon::needs_housekeeping() const {
  return deferred_work_due_ || server_->needs_tick() || needs_history_update() ||
         incidents_.is_save_pending();
}

void Daemon::schedule_housekeeping() {
  is_housekeeping_scheduled_ = true;
  housekeeping_timer_.enable_after(kHousekeepingIntervalUs);
}

void Daemon::schedule_host_check() {
  is_host_check_scheduled_ = true;
  host_check_timer_.enable_after(kHostCheckIntervalUs);
}

bool Daemon::needs_history_update() const {
  if (history_ && history_->needs_tick()) return true;
  const Seq records = journal().last_seq() - batch_start_seq_;
  if (records == 0) return false;
  // A checkpoint reduces the byte count.
  const std::uint64_t bytes = journal().bytes_since_checkpoint();
  return records >= kHistoryBatchRecords || bytes < batch_start_bytes_ ||
         bytes - batch_start_bytes_ >= kHistoryBatchBytes;
}

void Daemon::update_history() {
  batch_start_seq_ = journal().last_seq();
  batch_start_bytes_ = journal().bytes_since_checkpoint();
  if (history_) history_->tick();
}

/// Does all timed work in one wake-up, including the checks for conditions that raise no event.
void Daemon::run_periodic_work() {
  const std::chrono::microseconds interval = periodic_interval();
  periodic_timer_.enable_after(interval.count());
  if (supervisor_ != nullptr) supervisor_->heartbeat_now();
  // A short watchdog timeout shortens the interval, but must not multiply the disk writes.
  since_publication_ += interval;
  if (since_publication_ + interval > kPeriodicInterval) {
    since_publication_ = {};
    if (history_ && history_->is_lagging()) history_->publish_soon();
  }
  update_history();
  housekeeping();
  if (rings_) rings_->scan(server_->connection_count() / 2 + 1);  // A27
  if (!is_host_check_scheduled_) check_host();
}

/// Files and domain handles are changed by administrators and toolstacks, so they are checked more
/// often while socket clients are active.
void Daemon::check_host() {
  check_files();
  if (!checkpoints_->busy()) directories_.end_overflow_if_possible(journal());
  server_->lifecycle().refresh_handles_if_due();
  deferred_work_due_ = true;
  const std::uint64_t requests = sockets_->request_count();
  if (std::exchange(checked_requests_, requests) != requests || needs_repair()) {
    schedule_host_check();
  }
}

bool Daemon::needs_repair() const {
  // The store domain's ring may be waiting for xenfs, which AccessMonitor detects.
  return restart_reason_ || listener_.is_unreachable() || directories_.needs_repair() ||
         !server_->lifecycle().unattached().empty();
}

void Daemon::housekeeping() {
  if (supervisor_ != nullptr) supervisor_->heartbeat();
  if (server_->tick()) rebase_timer_.enable_after(kRebaseIntervalUs);
  if (history_) relieve_history_backlog(*history_, *server_, journal());
  checkpoints_->start_if_due();
  incidents_.save_if_due(server_->delivery().backpressure().losses(), clock_.monotonic_us());
  deferred_work_due_ = true;
}

void Daemon::handle_sighup() {
  const std::string previous_file = trace_.file();
  if (const auto unreadable = access_.find_lost_configuration()) {
    request_restart_for(unreadable);
  } else if (hooks_.reload_configuration()) {
    restart_reason_ = "to apply the new settings";
  } else if (config_.history_enabled && !history_) {
    restart_reason_ = "to try the history again";
  }
  update_history();
  if (history_) history_->publish_soon();  // makes the process check its directory
  // If the reload changed the trace file, the new file is already open.
  if (trace_.file() == previous_file && !trace_.reopen()) {
    spdlog::warn(
        "cannot reopen trace file {}; tracing is disabled. Use 'xenstore-control logfile' to "
        "choose another file",
        previous_file);
  }
  observer_.trace_changed();
  check_files();
  deferred_work_due_ = true;
  schedule_host_check();
}

ReloadTargets Daemon::reload_targets() {
  return {.config = config_,
          .server = *server_,
          .journal = journal(),
          .trace = trace_,
          .updater = *updater_,
          .has_landlock = confinement_.landlock};
}

void Daemon::check_files() {
  // During a hot swap the socket may already have been handed to another program.
  const Descriptor old_socket =
      sockets_->is_stopping() ? Descriptor() : listener_.rebind_if_needed();
  if (old_socket) sockets_->listen_on(listener_.fd());
  // oxenstored ignores the lock on the pid file. If the socket was replaced, oxenstored may have
  // been started and overwritten the pid file too.
  if (!config_.pid_file.empty() && (old_socket || !directories_.env().exists(config_.pid_file))) {
    publish_pid();
  }
  directories_.check(journal());
  request_restart_for(access_.find_lost_path(directories_.is_state_directory_lost()));
}

void Daemon::request_restart_for(const std::optional<std::string>& lost_path) {
  if (!lost_path) return;
  restart_reason_ = "to regain access to " + *lost_path + ", which changed after confinement";
}

/// Exits so that the supervisor starts a new daemon. Returns if that would lose connections or
/// state.
void Daemon::restart(const std::string& reason) {
  if (sockets_->is_stopping()) return;  // a hot swap is replacing this process
  const auto prepare = [this]() -> Result<void> {
    if (!supervisor_->await_supervisor()) {
      return rejected("no supervisor preserves the connections");
    }
    if (journal().damaged() || !sync_and_flush()) return rejected("the journal is not writable");
    if (!directories_.is_journal_lost(journal())) return {};
    return rescue_state(directories_.env(), config_,
                        checkpoints_->meta(journal().last_seq(), false), server_->head().tree(),
                        server_->domains().state());
  };
  if (const auto prepared = prepare(); !prepared) {
    if (std::exchange(restart_failure_logged_, true)) return;
    return spdlog::error("cannot restart the daemon {}: {}", reason, prepared.error().message);
  }
  // Make the next daemon open the state directory itself.
  if (directories_.is_state_directory_lost()) supervisor_->release(process::kStateLock);
  spdlog::warn("restarting the daemon {}; clients stay connected", reason);
  logging::stop();
  ::_exit(supervisor::kPlannedRestartExitCode);
}

bool Daemon::sync_and_flush() {
  const bool durable = transports_->sync_and_flush();
  incidents_.save(server_->delivery().backpressure().losses());
  return durable;
}

// --- Shutdown ---------------------------------------------------------------

void Daemon::shut_down() {
  spdlog::info("stopping: writing a checkpoint and flushing history");
  check_files();  // files removed after this last check are assumed to be removed on purpose
  if (supervisor_ != nullptr) supervisor_->stopping();
  transports_->stop_reading();

  transports_->flush();
  transports_->drain_rings();
  server_->lifecycle().refresh_handles();
  (void)sync_and_flush();
  if (sockets_->dismiss_forwarded_clients()) (void)sync_and_flush();
  const auto marker = history_ ? stop_history() : std::nullopt;
  write_final_state();
  // This comes last, because the state directory may not be responding.
  if (const auto written =
          marker ? marker->write(directories_.env(), config_.state_dir) : Result<void>();
      !written) {
    spdlog::warn("cannot record the clean shutdown: {}", written.error().message);
  }
}

void Daemon::write_final_state() {
  if (journal().damaged()) return;  // never modify a damaged journal's directory
  if (journal().durable_seq() != journal().last_seq()) {
    spdlog::error(
        "skipping the final checkpoint because the latest records are not durable; the next start "
        "needs the journal");
    return;
  }
  if (!directories_.has_journal_directory()) {
    spdlog::warn("cannot save the final state: {} was removed or replaced", config_.journal_dir);
    return;
  }
  std::string rings = transports_->save_rings();
  const bool has_rings = !rings.empty();
  const auto written = checkpoints_->write_final(rings);
  directories_.end_overflow_if_possible(journal());
  if (directories_.overflow().bytes() != 0) {
    // The overflow area ends with the supervisor.
    if (config_.history_storage == config::HistoryStorage::kMemory) {
      return spdlog::error("the final state is lost: the file system of {} is full",
                           config_.journal_dir);
    }
    store::CheckpointMeta meta = checkpoints_->meta(journal().last_seq(), true);
    meta.rings = std::move(rings);
    const auto rescued = rescue_state(directories_.env(), config_, meta, server_->head().tree(),
                                      server_->domains().state());
    if (!rescued) spdlog::error("the final state is lost: {}", rescued.error().message);
    return;
  }
  if (written) return;
  if (directories_.is_journal_lost(journal())) {
    spdlog::error("the final state is lost: {}", written.error().message);
    return;
  }
  spdlog::error(
      "cannot write the final checkpoint ({}); the journal contains all state{}",
      written.error().message,
      has_rings ? " except guests' open transactions and unread replies and watch events" : "");
}

std::optional<ShutdownMarker> Daemon::stop_history() {
  history_->stop(kHistoryStopTimeout, [this] {
    // Domains may be destroyed during the wait. Their watch events are sent either here or by the
    // next daemon.
    loop_.run_once(true);
    transports_->flush();
  });
  server_->lifecycle().refresh_handles();  // the wait may have taken several seconds
  (void)sync_and_flush();
  if (history_->durable_seq() < journal().durable_seq()) {
    spdlog::warn("history is at #{} of #{}; it will catch up after the next start",
                 history_->durable_seq(), journal().durable_seq());
  }
  const ShutdownMarker marker{.last_seq = history_->durable_seq(), .boot_id = boot_id()};
  history_.reset();
  if (marker.last_seq != journal().last_seq()) return std::nullopt;
  return marker;
}

}  // namespace vxs::daemon
