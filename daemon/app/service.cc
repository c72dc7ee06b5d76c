#include "daemon/app/service.hh"

#include <chrono>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/host_info.hh"
#include "daemon/recovery/connections.hh"
#include "daemon/recovery/xen_setup.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/transport/quorum.hh"
#include "daemon/update/takeover_report.hh"
#include "store/base/crash_point.hh"
#include "store/base/version.hh"

namespace vxs::daemon {

Service::Service(Resources& resources, EventLoop& loop, Clock& clock)
    : resources_(resources),
      loop_(loop),
      clock_(clock),
      domains_(resources.config.store_domid, resources.config.quotas,
               resources.config.control_domid) {
  if (resources.hypervisor) rings_ = std::make_unique<RingServer>(loop, *resources.hypervisor);
}

Result<void> Service::recover(supervisor::InheritedState& inherited, UpdateStart& update,
                              StartTimes& times) {
  is_taking_over_ = resources_.supervisor.find_kept(swap::TakeoverReport::kName) >= 0;
  if (rings_) rings_->set_owns_ports(!is_taking_over_);
  sessions_ = VXS_TRY(open_sessions(resources_.supervisor, inherited, update.on_trial()));
  fault_detector_.emplace(sessions_->area().crash_ledger().fault_flag());
  times.mark("sessions");

  const InstanceFiles& files = resources_.files;
  store::OverflowEnv& env = resources_.journal_files->env();
  const bool has_lost_overflow = env.has_lost_files();
  if (has_lost_overflow && files.is_state_directory_hung()) {
    return io_error("cannot recover the store: the journal is incomplete, and the file system of " +
                    resources_.config.state_dir + " does not respond");
  }
  bool has_final_checkpoint = false;
  if (!files.instance().is_state_inherited() || has_lost_overflow) {
    has_final_checkpoint =
        VXS_TRY(resources_.journal_files->import_checkpoint(files.shutdown_directory()));
  }
  Recovery recovery({.config = resources_.config,
                     .env = env,
                     .instance = files.instance(),
                     .shutdown_directory = files.shutdown_directory(),
                     .is_journal_incomplete = has_lost_overflow && !has_final_checkpoint,
                     .has_xen = rings_ != nullptr,
                     .history_program = resources_.history_program,
                     .perms = perms_,
                     .stats = stats_,
                     .clock = clock_,
                     .sessions = *sessions_,
                     .update = update},
                    journal_options(resources_.config, rings_ != nullptr));
  recovered_ = VXS_TRY(recovery.run());
  if (has_lost_overflow) env.forget_lost_files();
  if (resources_.lease)
    VXS_TRY(await_quorum(*resources_.lease, journal(), clock_, resources_.supervisor));
  VXS_CRASH_POINT("start-state-recovered");
  times.mark("state");
  return {};
}

Result<void> Service::resume(Diagnostics& diagnostics, StartTimes& times) {
  create_server(diagnostics);
  // Open the trace only after the server has computed the quota usage of the recovered state, so
  // that those accounting updates are not traced.
  diagnostics.open_trace(resources_.config);
  restore_saved_rings(recovered_, *sessions_);
  record_start();
  VXS_CRASH_POINT("start-recorded");
  times.mark("accounts");

  if (rings_) {
    const auto on_domains_changed = [this] {
      // Skip the initial call. resume_connections() scans the domains once the clients have been
      // restored.
      if (sockets_) server_->lifecycle().rescan();
    };
    VXS_TRY(recover_domains(recovered_, *sessions_, *server_, *resources_.hypervisor, *rings_,
                            on_domains_changed));
  } else {
    server_->recover(std::move(recovered_.report.system), {}, {});
  }
  VXS_CRASH_POINT("start-domains-recovered");
  times.mark("domains");

  Lease* const lease = resources_.lease.get();
  sockets_ = std::make_unique<SocketServer>(loop_, *server_, resources_.files.listener().fd(),
                                            *sessions_, lease);
  transports_ =
      std::make_unique<Transports>(Transports::Dependencies{.loop = loop_,
                                                            .clock = clock_,
                                                            .server = *server_,
                                                            .journal = journal(),
                                                            .sessions = *sessions_,
                                                            .sockets = *sockets_,
                                                            .rings = rings_.get(),
                                                            .lease = lease,
                                                            .supervisor = resources_.supervisor});
  resume_connections(recovered_, *sessions_, *server_, *sockets_, rings_.get());
  if (!is_taking_over_) transports_->flush();
  server_->crashes().forget(CrashLedger::kHost);  // its abandoned work has been skipped
  times.mark("clients");
  return {};
}

void Service::create_server(Diagnostics& diagnostics) {
  const config::Config& config = resources_.config;
  ServerOptions options;
  options.first_connection = recovered_.report.last_connection + 1;
  options.start_count = start_number();
  options.crashes = sessions_->area().crash_ledger();
  options.lifecycle.keep_orphans = config.keep_orphans;
  if (domains_.is_split()) options.lifecycle.control_port = config.event_port;
  options.watch_event_timeout_us =
      std::chrono::duration_cast<std::chrono::microseconds>(config.watch_event_timeout).count();
  options.journal_budget_bytes = config.journal_max_bytes;
  server_ = std::make_unique<Server>(
      options, journal(), clock_, *recovered_.head, domains_, diagnostics.observer,
      Xen{.hypervisor = resources_.hypervisor.get(), .rings = rings_.get()});
  server_->delivery().backpressure().restore_losses(diagnostics.incidents.load());
  server_->delivery().set_large_directory_replies(config.large_directory_replies);
}

void Service::record_start() {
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

void Service::start() {
  transports_->start();
  if (!std::exchange(is_taking_over_, false)) return;
  if (rings_) {
    rings_->set_owns_ports(true);
    server_->remover().drop_unclaimed_channels();
  }
  transports_->flush();
}

void Service::serve_once() {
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
}

store::Tree Service::empty_tree() {
  return initial_tree(stats_, perms_, resources_.config.control_domid);
}

}  // namespace vxs::daemon
