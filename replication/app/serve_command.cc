// `vxenstored-replicate serve`: serves an HA store while this host is the leader, and stands by
// otherwise.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <poll.h>

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "daemon/host/logging/log.hh"
#include "daemon/host/process/directories.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/forwarder.hh"
#include "replication/app/ha_directories.hh"
#include "replication/app/leader_marker.hh"
#include "replication/app/lease_socket.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {
namespace {

/// Time allowed for the daemon to exit after SIGTERM or after its lease socket is closed.
constexpr Time kShutdownTimeout = std::chrono::seconds(10);
/// How long to wait before exiting after a failure, so that other hosts can become the leader
/// first.
constexpr Time kFailureExitDelay = std::chrono::minutes(1);
/// Minimum interval between writes of the `last-leader` file.
constexpr Time kSaveInterval = std::chrono::seconds(1);
/// This host resigns after the supervisor has exited this many times in quick succession.
constexpr int kMaxSupervisorExits = 3;

class ServingHost final : public Host {
 public:
  ServingHost(const Context& context, const ServeOptions& options, LeaderMarker marker, Proxy& proxy)
      : context_(context), proxy_(proxy),
        options_(options),
        directories_{options.run_dir, options.state_dir},
        marker_(std::move(marker)) {}

  void process_events(Leader& leader, Time deadline) override {
    record_leader(leader.latest_seen());
    proxy_.set_leader(leader.latest_seen().host, leader.latest_seen().term);
    if (leader.is_active() && !is_shutting_down_) serve(leader);
    std::vector<int> watched{context_.signals.fd()};
    if (socket_) {
      socket_->send(leader.lease());
      const auto socket_fds = socket_->descriptors();
      watched.insert(watched.end(), socket_fds.begin(), socket_fds.end());
    }
    if (supervisor_) watched.push_back(supervisor_->exit_fd());
    wait_readable(watched, std::min(deadline, shutdown_deadline_));
    if (context_.signals.consume()) begin_shutdown(leader);
    if (socket_ && socket_->receive()) leader.wake();
    // A daemon that has just connected sends nothing until it has received a lease.
    if (socket_) socket_->send(leader.lease());
    if (supervisor_) check_supervisor(leader);
    if (now() >= shutdown_deadline_) {
      stop_daemon();
      leader.abandon();
    }
  }

  bool fence(const LeaderKey& previous_leader) override {
    spdlog::warn("leader {} of store '{}' has sent no heartbeat for {} ms; starting failover",
                 previous_leader.host, options_.store, options_.ttl.count());
    if (options_.fence.empty()) return true;
    std::string command = options_.fence;
    for (std::size_t pos = 0; (pos = command.find("{host}", pos)) != std::string::npos;) {
      command.replace(pos, 6, previous_leader.host);
      pos += previous_leader.host.size();
    }
    spdlog::info("running fence command: {}", command);
    auto program = Subprocess::start({.arguments = {"/bin/sh", "-c", command},
                                      .parent_death_signal = SIGKILL,
                                      .exec_failure_prefix = kExecFailurePrefix});
    if (!program) {
      spdlog::error(
          "cannot start the fence command: {}; failover is postponed until a retry succeeds",
          program.error().message);
      return false;
    }
    // A termination signal interrupts the wait, and the command is then killed. The signal stays
    // pending for process_events().
    std::vector<pollfd> poll_fds{{.fd = program->exit_fd(), .events = POLLIN, .revents = 0},
                                 {.fd = context_.signals.fd(), .events = POLLIN, .revents = 0}};
    while (::poll(poll_fds.data(), poll_fds.size(), -1) < 0) {
    }
    const auto status = program->wait_for(std::chrono::milliseconds(0));
    if (status && *status != 0) {
      spdlog::error(
          "fence command exited with status {}; failover is postponed until a retry succeeds",
          shell_status(*status));
    }
    return status == 0;
  }

  Result<void> install() override {
    VXS_TRY(wait_for_daemon_exit(directories_, kShutdownTimeout));
    return install_journal(directories_);
  }

  void stop() override { stop_daemon(); }

  /// Returns an error if the daemon could not serve the store.
  [[nodiscard]] const Result<void>& outcome() const noexcept { return outcome_; }

 private:
  /// Saves the newest leader key, even on a standby host, so that a rollback of etcd can be
  /// detected.
  void record_leader(const LeaderKey& key) {
    if (key.term > last_term_ && key.host != context_.options.name) {
      spdlog::info("{} is the leader of store '{}' (term {}); standing by", key.host,
                   options_.store, key.term);
    }
    last_term_ = std::max(last_term_, key.term);
    if ((key.term == saved_key_.term && key.seq == saved_key_.seq) || now() < next_save_) return;
    if (write_leader_key(directories_.last_leader_file(), key)) saved_key_ = key;
    next_save_ = now() + kSaveInterval;
  }

  void serve(Leader& leader) {
    marker_.save(leader.key());
    if (supervisor_) return;
    if (const auto started = start(); !started) return fail(leader, started.error().message);
    spdlog::info("serving store '{}' on {}/socket as leader (term {})", options_.store,
                 options_.run_dir, leader.key().term);
  }

  Result<void> start() {
    VXS_TRY(wait_for_daemon_exit(directories_, kShutdownTimeout));
    socket_ = VXS_TRY(LeaseSocket::listen(options_.run_dir));
    // --on-reboot overrides the configuration file, whose setting is for the host's own store. The
    // supervisor may outlive this process: it and its daemon exit when the lease socket is closed.
    Subprocess::Options command{
        .arguments = {"vxenstored-supervise", "--", "vxenstored", "--no-fork", "--durability",
                      "quorum", "--xen", "off", "--on-reboot", "restore", "--pid-file",
                      options_.run_dir + "/pid", "--state-dir", options_.state_dir, "--journal-dir",
                      directories_.journal()},
        .environment = {{"XENSTORED_RUNDIR", options_.run_dir},
                        {"XENSTORED_PATH", daemon_socket_path(options_)}},
        .exec_failure_prefix = kExecFailurePrefix};
    if (std::filesystem::exists(context_.options.config)) {
      command.arguments.insert(command.arguments.end(), {"--config", context_.options.config});
    }
    supervisor_ = VXS_TRY(Subprocess::start(command));
    started_at_ = now();
    return {};
  }

  void check_supervisor(Leader& leader) {
    const auto status = supervisor_->wait_for(std::chrono::milliseconds(0));
    if (!status) return;
    supervisor_.reset();
    socket_.reset();  // makes a daemon that outlived its supervisor exit too
    if (is_shutting_down_) return leader.resign();
    if (now() - started_at_ > kShutdownTimeout) supervisor_exits_ = 0;
    spdlog::error("vxenstored-supervise exited with status {}", shell_status(*status));
    if (++supervisor_exits_ >= kMaxSupervisorExits)
      fail(leader, "vxenstored keeps exiting (see the errors above)");
  }

  void begin_shutdown(Leader& leader) {
    spdlog::info("shutting down");
    is_shutting_down_ = true;
    shutdown_deadline_ = std::min(shutdown_deadline_, now() + kShutdownTimeout);
    if (supervisor_) {
      if (!socket_->has_daemon()) return stop_daemon(), leader.resign();
      // Keep replicating, because the daemon holds its last replies until their records are in
      // etcd.
      supervisor_->signal(SIGTERM);
    } else {
      leader.resign();
    }
  }

  /// Stops the daemon and resigns, so that another host can try to serve the store.
  void fail(Leader& leader, const std::string& reason) {
    outcome_ = rejected(reason);
    is_shutting_down_ = true;
    shutdown_deadline_ = now() + kShutdownTimeout;
    stop_daemon();
    leader.resign();
  }

  void stop_daemon() {
    socket_.reset();
    if (supervisor_)
      (void)supervisor_->wait_for(
          std::chrono::duration_cast<std::chrono::milliseconds>(kShutdownTimeout));
    supervisor_.reset();
  }

  const Context& context_;
  Proxy& proxy_;
  const ServeOptions& options_;
  const HaDirectories directories_;
  LeaderMarker marker_;
  std::optional<LeaseSocket> socket_;
  std::optional<Subprocess> supervisor_;
  Time started_at_{}, shutdown_deadline_ = Time::max();
  int supervisor_exits_ = 0;
  bool is_shutting_down_ = false;
  Result<void> outcome_;
  LeaderKey saved_key_;  ///< the key that was last saved
  Time next_save_ = Time::min();
  std::uint64_t last_term_ = 0;  ///< the highest term handled by record_leader()
};

}  // namespace

int run(Context& context, const ServeOptions& options) {
  if (const auto created = process::make_directory(options.run_dir, 0755); !created) {
    return report_error(kExitUnavailable, created.error().message);
  }
  const HaDirectories directories{options.run_dir, options.state_dir};
  if (const auto created =
          process::make_directory(options.state_dir, process::kPrivateDirectoryMode);
      !created) {
    return report_error(kExitUnavailable, created.error().message);
  }
  auto marker = LeaderMarker::open(directories.journal());
  if (!marker) return report_error(kExitUnavailable, marker.error().message);
  const auto env = make_posix_env();
  const auto seq = last_seq(*env, directories.journal());
  if (!seq) return report_error(kExitUnavailable, seq.error().message);
  Leader leader(*env, {.store = options.store,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .role = LeaderOptions::Role::kServe,
                       .ttl = options.ttl,
                       .interval = options.ttl / 6,
                       .journal_dir = directories.journal(),
                       .last_written = marker->load(),
                       .last_seen = read_leader_key(directories.last_leader_file()),
                       .local_seq = *seq,
                       .force_failover = options.force_failover});
  logging::start(logging::Target::kStandardError);
  auto forwarder = Forwarder::start(context.options, options);
  if (!forwarder) {
    logging::stop();
    const bool is_invalid = forwarder.error().kind == Error::Kind::kInvalid;
    return report_error(is_invalid ? kExitUsage : kExitUnavailable, forwarder.error().message);
  }
  ServingHost host(context, options, *std::move(marker), *forwarder->proxy);
  const auto result = run(leader, context.etcd, host, options.run_dir);
  forwarder->stop();
  logging::stop();
  if (!result) return report_error(kExitRefused, result.error().message);
  if (host.outcome()) return kExitOk;
  // Let other hosts try first. An immediate restart by the service manager would only repeat the
  // same errors.
  report_error(kExitUnavailable,
               host.outcome().error().message + "; resigning, and waiting 1 minute before exiting");
  wait_readable({context.signals.fd()}, now() + kFailureExitDelay);
  return kExitUnavailable;
}

}  // namespace vxs::replication
