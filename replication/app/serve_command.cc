// `vxenstored-replicate serve`: serves an HA store while this host is the leader, and stands by
// otherwise.
#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <optional>
#include <utility>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/crash_record.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/journal_directory.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/ha/leader.hh"
#include "replication/ha/lease/daemon_watchdog.hh"
#include "replication/ha/lease/lease_socket.hh"
#include "replication/ha/recovery.hh"
#include "replication/ha/service/forwarder.hh"
#include "replication/ha/service/ha_directories.hh"
#include "replication/ha/service/ha_history.hh"
#include "replication/ha/service/leader_marker.hh"
#include "replication/ha/service/serve_options.hh"
#include "replication/locks/confirmation.hh"
#include "replication/pool/lineage_file.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {
namespace {

/// Time allowed for the daemon to exit after SIGTERM.
constexpr Time kShutdownTimeout = std::chrono::seconds(10);
/// Additional time allowed for releasing the leader key before this process exits.
constexpr Time kResignTimeout = std::chrono::seconds(2);
/// Interval between attempts to start the supervisor.
constexpr Time kStartRetryInterval = std::chrono::milliseconds(20);
/// A daemon or supervisor is presumed hung after this many TTLs without a response.
constexpr int kHangTtls = 2;
/// This host resigns after the supervisor has exited this many times in quick succession.
constexpr int kMaxSupervisorExits = 3;

class ServingHost final : public Host {
 public:
  ServingHost(const Context& context, const ServeOptions& options, LeaderMarker marker,
              LineageFile& lineage_file, Leader& leader, Forwarder& forwarder, HaHistory& history)
      : context_(context),
        leader_(leader),
        forwarder_(forwarder),
        history_(history),
        options_(options),
        directories_{options.run_dir, options.state_dir},
        marker_(std::move(marker)),
        lineage_file_(lineage_file),
        witnessed_(leader.witnessed()) {}

  void process_events(Time deadline) override {
    log_leader(leader_.latest_seen());
    update_forwarder();
    history_.update(leader_);
    log_discarded_writes();
    lineage_file_.update(leader_.witnessed());
    if (leader_.is_active()) marker_.save(leader_.key());
    if (leader_.is_active() && !is_leaving_) serve();
    std::vector<int> watched{context_.signals.fd()};
    if (socket_) {
      socket_->send(leader_.lease());
      const auto socket_fds = socket_->descriptors();
      watched.insert(watched.end(), socket_fds.begin(), socket_fds.end());
    }
    if (supervisor_) watched.push_back(supervisor_->exit_fd());
    wait_readable(watched, std::min({deadline, kill_deadline_, exit_deadline_, next_start_}));
    if (context_.signals.consume()) begin_shutdown();
    if (socket_ && socket_->receive()) leader_.wake();
    // A daemon that has just connected sends nothing until it has received a lease.
    if (socket_) socket_->send(leader_.lease());
    if (supervisor_) check_supervisor();
    if (now() >= kill_deadline_ || (is_exiting() && !supervisor_)) finish_leaving();
    if (now() >= exit_deadline_) leader_.abandon();
  }

  bool install() override {
    // No heartbeats are sent meanwhile.
    auto installed = wait_for_daemon_exit(directories_, options_.ttl / 2);
    if (installed) installed = install_journal(directories_);
    installed ? leader_.on_installed() : leader_.give_up(now(), installed.error().text());
    return installed.has_value();
  }

  void stop() override {
    kill_children();
    is_leaving_ = is_exiting();
    supervisor_exits_ = 0;
    first_start_attempt_.reset();
  }

  [[nodiscard]] bool is_leader_unreachable() const override {
    return forwarder_.is_leader_unreachable();
  }

  /// Returns the error that made this host shut down, if any.
  [[nodiscard]] const Result<void>& result() const noexcept { return result_; }

 private:
  void update_forwarder() {
    if (!result_) return;
    result_ = forwarder_.update(leader_);
    if (!result_) begin_shutdown();
  }

  void log_leader(const LeaderKey& key) {
    if (std::exchange(last_term_, key.term) == key.term) return;
    if (key.host != context_.options.name && key.state != LeaderKey::State::kRecovering) {
      spdlog::info("{} is the leader of store '{}' (term {}); standing by", key.host,
                   options_.store, key.term);
    }
  }

  void log_discarded_writes() {
    if (const std::string lost = describe_discarded(witnessed_, leader_.witnessed()); !lost.empty())
      spdlog::error("store '{}' was recovered with a loss: {}", options_.store, lost);
    witnessed_ = leader_.witnessed();
  }

  /// Keeps the daemon running, or gives up the leadership.
  void serve() {
    if (const auto handover = leader_.due_handover()) {
      if (handover->is_unreachable) {
        spdlog::error(
            "resigning because most standbys cannot connect to this host at {}. Check "
            "that address, the firewall and this host's certificate",
            leader_.key().address);
      }
      spdlog::info("handing store '{}' over to {}", options_.store, handover->successor);
      return begin_leaving();
    }
    if (supervisor_) {
      if (const auto alive = watchdog_->check(*socket_); !alive) give_up(alive.error().text());
      return;
    }
    if (!first_start_attempt_) first_start_attempt_ = now();
    if (const auto started = start(leader_.witnessed().min_seq); !started) {
      // The usual causes are brief: a failed fork, or a previous daemon that is still exiting.
      next_start_ = now() + kStartRetryInterval;
      if (now() - *first_start_attempt_ < kHangTtls * options_.ttl) return;
      return give_up("cannot start vxenstored: " + started.error().text());
    }
    next_start_ = Time::max();
    first_start_attempt_.reset();
    spdlog::info("serving store '{}' on {}/socket as leader (term {})", options_.store,
                 options_.run_dir, leader_.key().term);
  }

  Result<void> start(Seq min_seq) {
    VXS_TRY(wait_for_daemon_exit(directories_, {}));
    watchdog_ = VXS_TRY(DaemonWatchdog::listen(options_.run_dir, kHangTtls * options_.ttl));
    socket_ = VXS_TRY(LeaseSocket::listen(options_.run_dir));
    // --on-reboot overrides the configuration file, whose setting is for the host's own store. The
    // supervisor may outlive this process: it and its daemon exit when the lease socket is closed.
    Subprocess::Options command{
        .arguments = {"vxenstored", "--no-fork", "--ha-store", "--xen", "off", "--on-reboot",
                      "restore", "--pid-file", options_.run_dir + "/pid", "--state-dir",
                      options_.state_dir, "--journal-dir", directories_.journal(), "--min-seq",
                      std::to_string(min_seq)},
        .environment = {{"XENSTORED_RUNDIR", options_.run_dir},
                        {"XENSTORED_PATH", daemon_socket_path(options_)}},
        .exec_failure_prefix = kExecFailurePrefix};
    if (!context_.options.files.empty()) {
      command.arguments.insert(command.arguments.end(), {"--config", context_.options.config});
    }
    watchdog_->configure(command);
    supervisor_ = VXS_TRY(Subprocess::start(command));
    started_at_ = now();
    return {};
  }

  void check_supervisor() {
    const auto status = supervisor_->wait_for(std::chrono::milliseconds(0));
    if (!status) return;
    if (is_leaving_) return finish_leaving();
    kill_children();
    if (now() - started_at_ > kShutdownTimeout) supervisor_exits_ = 0;
    spdlog::error("the supervisor exited with status {}", shell_status(*status));
    if (++supervisor_exits_ >= kMaxSupervisorExits)
      give_up("vxenstored keeps exiting (see the errors above)");
  }

  void begin_shutdown() {
    spdlog::info("shutting down");
    exit_deadline_ = std::min(exit_deadline_, now() + kShutdownTimeout + kResignTimeout);
    begin_leaving();
  }

  /// Shuts the daemon down cleanly, in order to exit or to hand over.
  void begin_leaving() {
    const bool was_leaving = std::exchange(is_leaving_, true);
    if (!supervisor_ || !socket_->has_daemon()) return finish_leaving();
    if (was_leaving) return;
    // Keep replicating, because the daemon holds its last replies until their records are in etcd.
    supervisor_->signal(SIGTERM);
    kill_deadline_ = now() + kShutdownTimeout;
  }

  void finish_leaving() {
    kill_children();
    if (is_exiting()) return leader_.resign();
    leader_.hand_over(now());
  }

  /// Stops the daemon and resigns, so that another host can try to serve the store.
  void give_up(const std::string& reason) {
    is_leaving_ = true;
    kill_children();
    leader_.give_up(now(), reason);
  }

  /// Closing the lease socket would not be enough before a resignation. The successor does not wait
  /// for the lease to expire, so a hung daemon could resume and reply with stale data.
  void kill_children() {
    const bool was_running = supervisor_.has_value();
    supervisor_.reset();
    if (was_running) process::clear_running_marker(daemon_socket_path(options_));  // not a crash
    if (socket_) socket_->kill_daemon();
    socket_.reset();
    watchdog_.reset();
    kill_deadline_ = next_start_ = Time::max();
  }

  [[nodiscard]] bool is_exiting() const noexcept { return exit_deadline_ != Time::max(); }

  const Context& context_;
  Leader& leader_;
  Forwarder& forwarder_;
  HaHistory& history_;
  const ServeOptions& options_;
  const HaDirectories directories_;
  LeaderMarker marker_;
  LineageFile& lineage_file_;
  Lineage witnessed_;  ///< as of the last log_discarded_writes()
  std::optional<LeaseSocket> socket_;
  std::optional<DaemonWatchdog> watchdog_;
  std::optional<Subprocess> supervisor_;
  std::optional<Time> first_start_attempt_;  ///< set while attempts to start the supervisor fail
  Time started_at_{}, next_start_ = Time::max();
  Time kill_deadline_ = Time::max(), exit_deadline_ = Time::max();
  Result<void> result_;
  int supervisor_exits_ = 0;
  bool is_leaving_ = false;      ///< the daemon must not be started again in this term
  std::uint64_t last_term_ = 0;  ///< the last term handled by log_leader()
};

/// Returns the settings of the store's history. With invalid settings, this host still forwards its
/// clients, but keeps no copy.
config::Config ha_daemon_config(const Options& options, const ServeOptions& serve) {
  const auto resolved = options.daemon_config();
  config::Config config = resolved.value_or(config::Config());
  if (!resolved) {
    spdlog::error("cannot copy the history: {}", resolved.error().text());
    config.history_enabled = false;
  }
  config.history_storage = config::HistoryStorage::kDisk;
  config.run_dir = std::filesystem::absolute(serve.run_dir);
  config.state_dir = std::filesystem::absolute(serve.state_dir);
  config.socket_path = config.run_dir + "/socket";
  return config;
}

int run(Context& context, const ServeOptions& options) {
  if (const auto created = process::make_directory(options.run_dir, 0755); !created) {
    return report_error(kExitUnavailable, created.error());
  }
  const HaDirectories directories{options.run_dir, options.state_dir};
  if (const auto created = process::make_directory(options.state_dir, kHaStateDirectoryMode);
      !created) {
    return report_error(kExitUnavailable, created.error());
  }
  if (const auto prepared = process::prepare_journal_directory(directories.journal_link());
      !prepared) {
    return report_error(kExitUnavailable, prepared.error());
  }
  auto marker = LeaderMarker::open(directories.journal());
  if (!marker) return report_error(kExitUnavailable, marker.error());
  const auto env = make_posix_env();
  const auto seq = last_seq(*env, directories.journal());
  if (!seq) return report_error(kExitUnavailable, seq.error());
  const auto last_written = read_leader_marker(*env, directories.journal());
  if (!last_written) return report_error(kExitRefused, last_written.error());
  LineageFile lineage_file(*env, directories.lineage_file());
  const auto witnessed = lineage_file.load();
  if (!witnessed) return report_error(kExitRefused, witnessed.error());
  const auto machine = context.options.machine();
  if (!machine) return report_error(kExitUnavailable, machine.error());
  ConfirmedEtcd etcd(context.etcd, *machine);
  Leader leader(*env,
                {.store = options.store,
                 .host = context.options.name,
                 .id = fmt::format("{:016x}", env->random_bits()),
                 .ttl = options.ttl,
                 .interval = options.ttl / 6,
                 .journal_dir = directories.journal(),
                 .last_written = *last_written},
                *witnessed, *seq);
  logging::start(logging::Target::kStandardError);
  HaCopy copy(ha_daemon_config(context.options, options));
  const auto result = Forwarder::start(context.options.name, context.options.etcd, options, copy)
                          .and_then([&](Forwarder forwarder) -> Result<void> {
                            const auto history =
                                VXS_TRY(start_ha_history(context.options.name, context.options.etcd,
                                                         options, copy, forwarder.tunnels()));
                            ServingHost host(context, options, *std::move(marker), lineage_file,
                                             leader, forwarder, *history);
                            const auto finished = run(leader, etcd, host, options.run_dir);
                            host.stop();
                            return finished ? host.result() : finished;
                          });
  lineage_file.flush(leader.witnessed());
  logging::stop();
  if (result) return kExitOk;
  const bool is_invalid = result.error().kind == Error::Kind::kInvalid;
  return report_error(is_invalid ? kExitUsage : kExitUnavailable, result.error());
}

}  // namespace

Command serve_command() {
  Command command("serve", "Serve an HA store as its leader, or stand by");
  command.notes =
      "Run this command on two or more members of the pool. One becomes the leader,\n"
      "and the others stand by for failover.\n";
  command.examples = {"vxenstored-replicate serve --ttl 5s"};
  command.add_setting("--store", "ha-store.name", "Set the store's name in etcd (default: ha)")
      .takes("NAME");
  command
      .add_setting("--request-timeout", "ha-store.request-timeout",
                   "Fail a request after this long without the leader (default: 10s, or 4 times "
                   "the TTL if that is longer)")
      .takes("DURATION");
  command
      .add_setting("--run-dir", "ha-store.run-dir",
                   "Keep the socket and journal in DIR (default: /run/vxenstored-ha)")
      .takes("DIR");
  command
      .add_setting("--state-dir", "ha-store.state-dir",
                   "Keep the history in DIR (default: /var/lib/vxenstored-ha)")
      .takes("DIR");
  command
      .add_setting("--listen", "ha-store.listen",
                   "Accept other members only at this address, with an optional port (default: its "
                   "registered address, if that is numeric and local)")
      .takes("ADDRESS");
  command
      .add_setting("--ttl", "ha-store.ttl",
                   "Fail over after this long without a heartbeat from the leader (default: 1.5s)")
      .takes("DURATION");
  command.prepare = [](Options& common) -> Result<void> {
    const ServeOptions& serve = common.pool.ha_store;
    // A fifth of the TTL leaves time to try other members before this host is presumed dead.
    common.etcd.call_timeout = serve.ttl / 5;
    common.etcd.timeout_setting = "ttl in [ha-store] to at least 10 times its latency";
    // The default directories describe another pool.
    if (!common.locks.is_synced)
      common.locks.run_dir = common.locks.state_dir = serve.state_dir + "/locks";
    return {};
  };
  command.action = [](Context& context) { return run(context, context.options.pool.ha_store); };
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
