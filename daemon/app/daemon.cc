#include "daemon/app/daemon.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstring>
#include <utility>

#include "daemon/app/host.hh"
#include "daemon/app/initial_tree.hh"
#include "daemon/app/log_commands.hh"
#include "daemon/app/status_command.hh"
#include "daemon/client/status.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

/// Maximum segment size if the journal is replicated.
constexpr std::uint64_t kReplicatedSegmentBytes = 1U << 20;

std::vector<store::DomainSnapshot> domain_instances(const store::SystemState& state) {
  std::vector<store::DomainSnapshot> instances;
  for (const auto& [domid, domain] : state.domains) {
    if (!domain.introduced) continue;
    instances.push_back({.domid = domid,
                         .incarnation = domain.incarnation,
                         .handle = domain.handle,
                         .is_shut_down = domain.shutdown_seen});
  }
  return instances;
}

/// Implements CONTROL vxs-history: queues a command for the history thread, or reports the progress
/// of a queued command.
ControlResult handle_history_command(HistoryThread* history, ControlArgs args) {
  if (args.empty()) return tl::unexpected(protocol::ErrorCode::kInval);
  if (history == nullptr) return "error history is disabled in this daemon";
  if (args.size() == 2 && args[0] == "status") {
    std::uint64_t command_id = 0;
    const char* const end = args[1].data() + args[1].size();
    const auto parsed = std::from_chars(args[1].data(), end, command_id);
    if (parsed.ec != std::errc{} || parsed.ptr != end)
      return tl::unexpected(protocol::ErrorCode::kInval);
    return history->commands().status(command_id).substr(0, protocol::kMaxPayload - 1);
  }
  return std::to_string(history->commands().add({args.begin(), args.end()}));
}

}  // namespace

Daemon::Daemon(const config::Config& config, Listener& listener,
               JournalLossHandler::ExitFunction exit_process, supervisor::Client* supervisor)
    : config_(config),
      listener_(listener),
      supervisor_(supervisor),
      directories_(config, supervisor),
      trace_(config.log_dir),
      observer_(trace_, clock_),
      poison_reports_(directories_.env(), config.state_dir + "/poison"),
      incidents_(config.socket_path),
      domains_(config.store_domid, config.quotas, config.control_domid),
      throttle_alarm_(loop_, [this] { server_->wake(); }),
      journal_loss_(std::move(exit_process), supervisor),
      update_(supervisor) {
  observer_.on_records_lost([this](const auto& cause) { exit_after_journal_loss(cause); });
}

Result<std::unique_ptr<Daemon>> Daemon::create(const config::Config& config,
                                               const process::XenPresence& xen, Listener& listener,
                                               StartTimes& times,
                                               JournalLossHandler::ExitFunction exit_process,
                                               supervisor::Client* supervisor,
                                               supervisor::InheritedState inherited) {
  std::unique_ptr<Daemon> daemon(new Daemon(config, listener, std::move(exit_process), supervisor));
  auto result = daemon->update_.load_marker(inherited);
  if (!result) return tl::unexpected(result.error());
  if (config.durability == store::Durability::kQuorum) {
    auto lease = VXS_TRY(Lease::connect(config.run_dir));
    daemon->lease_ = std::move(lease);
  }
  daemon->journal_loss_.load_previous(inherited);
  if (xen.present) result = daemon->open_xen(inherited, xen.required);
  if (!result) return tl::unexpected(result.error());
  times.mark("xen");
  result = daemon->open_connections(inherited);
  if (!result) return tl::unexpected(result.error());
  times.mark("sessions");
  result = daemon->recover();
  if (result && daemon->lease_) result = daemon->await_quorum();
  if (!result) return tl::unexpected(result.error());
  VXS_CRASH_POINT("start-state-recovered");
  times.mark("state");
  result = daemon->start_services(times);
  if (!result) return tl::unexpected(result.error());
  return daemon;
}

// --- Xen ---------------------------------------------------------------------

Result<void> Daemon::open_xen(supervisor::InheritedState& inherited, bool required) {
  XenHypervisor::Paths paths;
  // If the daemon runs outside the control domain (a split store), --event is the port of the
  // control domain's ring, not of the daemon's own ring.
  if (!is_split_store()) paths.port = config_.event_port;
  auto opened = XenHypervisor::open(std::move(paths), inherited.take(kEventFdName));
  if (!opened) {
    if (required) {
      return rejected(
          fmt::format("{}. Load the Xen kernel modules (modprobe -a xen-evtchn xen-gntdev), or use "
                      "--xen off to serve socket clients only",
                      opened.error()));
    }
    spdlog::warn("{}; serving socket clients only, not guests", opened.error());
    return {};
  }
  hypervisor_ = std::move(*opened);
  if (supervisor_ != nullptr && config_.preserve_connections) {
    supervisor_->keep(kEventFdName, hypervisor_->event_fd());
  } else if (supervisor_ != nullptr) {
    supervisor_->release(kEventFdName);
  }
  rings_ = std::make_unique<RingServer>(loop_, *hypervisor_);
  return {};
}

Result<void> Daemon::recover_domains() {
  store::RecoveryReport& report = recovered_.report;
  if (!hypervisor_) {
    server_->recover(std::move(report.system), {}, {});
    return {};
  }
  if (!recovered_.can_resume_connections) sessions_->close_unclaimed_rings();
  rings_->start(*server_,
                {.sessions = *sessions_, .report = report, .resets = recovered_.ring_resets});
  const auto live_domains = hypervisor_->domains();
  if (!live_domains) {
    return os_error(
        fmt::format("cannot list the Xen domains: {}", std::strerror(live_domains.error())),
        live_domains.error());
  }
  server_->recover(std::move(report.system), *live_domains,
                   [this] { return rings_->attach_store_ring(config_.store_domid); });
  const auto watching = rings_->watch_domains([this] {
    // Skip the initial call, which happens immediately. resume_connections() scans the domains once
    // the clients have been restored.
    if (sockets_) server_->lifecycle().rescan();
  });
  if (!watching) {
    return os_error(
        fmt::format(
            "cannot bind VIRQ_DOM_EXC (domain state changes): {}; is another xenstored running?",
            std::strerror(watching.error())),
        watching.error());
  }
  spdlog::info("serving {} for {}", plural(rings_->ring_count(), "ring"),
               plural(live_domains->size(), "domain"));
  return {};
}

// --- Start-up ----------------------------------------------------------------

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

void Daemon::handle_sighup() {
  const std::string previous_file = trace_.file();
  hooks_.reload_configuration();
  // If the reload changed the trace file, the new file is already open.
  if (trace_.file() == previous_file && !trace_.reopen()) {
    spdlog::warn(
        "cannot reopen trace file {}; tracing is disabled. Use 'xenstore-control logfile' to "
        "choose another file",
        previous_file);
  }
  observer_.trace_changed();
  check_files();
}

ReloadTargets Daemon::reload_targets() {
  return {.config = config_,
          .server = *server_,
          .journal = journal(),
          .trace = trace_,
          .updater = *updater_,
          .history = history_.get()};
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

Result<void> Daemon::recover() {
  store::JournalOptions options;
  if (const auto& previous_loss = journal_loss_.previous()) {
    options.lost = previous_loss->lost;
    options.start_failing =
        previous_loss->repeated && previous_loss->is_recent(clock_.monotonic_us());
  }
  options.directory = config_.journal_dir;
  options.durability = config_.durability;
  options.budget_bytes = config_.journal_max_bytes;
  // A segment counts at its full size as soon as it is created. Scale segments down with the size
  // limit, or the first segment alone would make the journal appear full.
  options.segment_bytes = std::min(options.segment_bytes, config_.journal_max_bytes / 16);
  // The replicator stores whole segments in etcd for each host, so keep them small.
  if (config_.replicate_journal)
    options.segment_bytes = std::min(options.segment_bytes, kReplicatedSegmentBytes);
  options.boot_id = boot_id();
  options.restore_on_reboot = config_.restore_on_reboot(hypervisor_ != nullptr);
  Recovery recovery(
      {.config = config_,
       .env = directories_.env(),
       .perms = perms_,
       .stats = stats_,
       .clock = clock_,
       .sessions = *sessions_,
       .update = update_,
       .on_durable = [this] { loop_.post([] {}); }},  // wakes the loop to send replies
      std::move(options));
  auto recovered = recovery.run();
  if (!recovered) return tl::unexpected(recovered.error());
  recovered_ = *std::move(recovered);
  return {};
}

Result<void> Daemon::start_services(StartTimes& times) {
  // Install the handlers before the pid is published, so that a signal cannot terminate the process
  // partway through start-up.
  handle_signals();
  ServerOptions options;
  options.first_connection = recovered_.report.last_connection + 1;
  options.start_count = start_number();
  options.lifecycle.keep_orphans = config_.keep_orphans;
  if (is_split_store()) options.lifecycle.control_port = config_.event_port;
  options.watch_event_timeout_us =
      std::chrono::duration_cast<std::chrono::microseconds>(config_.watch_event_timeout).count();
  options.journal_budget_bytes = config_.journal_max_bytes;
  // After repeated journal losses, wait a second before retrying the journal. This limits the
  // restart rate if it fails again, and reads are served in the meantime.
  if (journal_loss_.previous() && journal_loss_.previous()->repeated)
    options.journal_retry_delay_us = 1'000'000;
  server_ =
      std::make_unique<Server>(options, journal(), clock_, *recovered_.head, domains_, observer_,
                               Xen{.hypervisor = hypervisor_.get(), .rings = rings_.get()});
  server_->delivery().backpressure().restore_losses(incidents_.load());
  server_->delivery().set_large_directory_replies(config_.large_directory_replies);
  checkpoints_ = std::make_unique<CheckpointScheduler>(
      CheckpointScheduler::Dependencies{
          .config = config_,
          .env = directories_.env(),
          .loop = loop_,
          .server = *server_,
          .journal = journal(),
          .on_written = [this](Seq seq) { on_checkpoint_written(seq); },
          .history_needs =
              [this](Seq seq) {
                return history_ && history_->is_progressing() && history_->durable_seq() < seq;
              }},
      store::CheckpointMeta{
          .boot_id = boot_id(), .start_count = start_number(), .history = recovered_.history_mark},
      recovered_.report);
  // Open the trace only after the server has computed the quota usage of the recovered state, so
  // that those accounting updates are not traced.
  open_trace();
  restore_rings();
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
  VXS_CRASH_POINT("start-recorded");
  times.mark("accounts");
  VXS_TRY(recover_domains());
  VXS_CRASH_POINT("start-domains-recovered");
  times.mark("domains");

  sockets_ =
      std::make_unique<SocketServer>(loop_, *server_, listener_.fd(), *sessions_, lease_.get());
  resume_connections();
  times.mark("clients");
  set_up_live_update();
  update_.report_outcome(*server_);
  add_control_commands();
  if (recovered_.writes_history) {
    start_history();
  } else {
    journal().history_done(~Seq{0});  // old segments are not needed for the history
  }
  return {};
}

void Daemon::start_history() {
  Env& env = directories_.env();
  store::HistoryOptions options;
  options.repository = config_.history_dir();
  options.host = host_name();
  options.boot_id = boot_id();
  options.version = std::string(version());
  options.socket = config_.socket_path;
  options.redact = config_.redaction_rules();
  // The repository may be a separate mount point.
  const bool repository_exists = env.exists(options.repository);
  options.max_size = config_.history_max_bytes(
      env.space(repository_exists ? options.repository : config_.state_dir));
  options.guest_burst_bytes = config_.guest_burst_bytes;
  options.guest_bytes_per_day = config_.guest_bytes_per_day;
  options.exempt_domains = {config_.control_domid, config_.store_domid};
  HistoryThread::Hooks hooks;
  hooks.post = [this](auto task) { loop_.post(std::move(task)); };
  const auto pinned = std::make_shared<std::optional<store::Tree>>();
  hooks.pin = [this, pinned] {
    const auto version = server_->log().durable_version();
    *pinned = version.tree;
    return HistorySnapshot{.tree = &**pinned,
                           .seq = version.record_seq,
                           .time_us = clock_.wall_us(),
                           .domains = domain_instances(domains_.state())};
  };
  hooks.unpin = [pinned] { pinned->reset(); };
  hooks.on_durable = [this](Seq seq) {
    journal().history_done(seq);
    server_->accounts().trim_history_backlog(seq);
  };
  hooks.log = [](bool is_error, const std::string& message) {
    is_error ? spdlog::error("{}", message) : spdlog::info("{}", message);
  };
  history_ = std::make_unique<HistoryThread>(env, options, journal(), std::move(hooks),
                                             config_.state_dir + "/history-crash-count");
  history_->set_keep_free(config_.keep_free);
  const bool has_repository = env.exists(options.repository);
  if (on_same_file_system(config_.journal_dir,
                          has_repository ? options.repository : config_.state_dir)) {
    history_->reserve_for_journal(config_.journal_max_bytes);
  }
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
                                  .env = directories_.env(),
                                  .server = *server_,
                                  .domains = domains_,
                                  .session_area = sessions_->area(),
                                  .trace = trace_,
                                  .poison_reports = poison_reports_,
                                  .start_number = start_number(),
                                  .supervisor = supervisor_,
                                  .rings = rings_.get(),
                                  .lease = lease_.get(),
                                  .history = history_.get()},
                                 args);
  };
  control.add(client::kStatusCommand, {.parameters = "", .run = report_status});
}

}  // namespace vxs::daemon
