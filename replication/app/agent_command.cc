// `vxenstored-replicate agent`: publishes this host's heartbeat, VMs and locks, shares its
// history, and keeps copies of other histories. A witness has no VMs, locks or history.
#include <fmt/format.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <thread>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/pool_monitor.hh"
#include "replication/locks/lock_sync.hh"
#include "replication/vms/vm_publisher.hh"
#include "store/base/env.hh"

namespace vxs::replication {
namespace {

/// An agent is presumed dead after this many intervals without a heartbeat.
constexpr int kTtlIntervals = 5;
/// A clean shutdown waits for the history servers to fetch the history, and then for etcd to take
/// the VM list. Together, these must stay below the unit's TimeoutStopSec.
constexpr Time kFinalCopyTimeout = std::chrono::seconds(7);
constexpr Time kFinalUploadTimeout = std::chrono::seconds(5);
/// A thread that waits for a hung disk must not keep the service from being restarted.
constexpr unsigned kExitTimeoutSeconds = 60;

class AgentHost final : public Host {
 public:
  AgentHost(Agent& agent, const Signals& signals, VmPublisher* vms, CopyService& copies)
      : agent_(agent), signals_(signals), vms_(vms), copies_(copies) {}

  [[nodiscard]] bool is_shutting_down() const { return final_copy_.joinable(); }

  void process_events(Time deadline) override {
    if (agent_.is_active() && !std::exchange(is_publishing_, true))
      spdlog::info("publishing this host's heartbeat to etcd");
    if (is_shutting_down()) deadline = std::min(deadline, now() + std::chrono::milliseconds(20));
    // poll() ignores negative descriptors.
    wait_readable({signals_.fd(), vms_ == nullptr ? -1 : vms_->fd()}, deadline);
    if (vms_ != nullptr) vms_->step(agent_);
    if (signals_.consume() && !is_shutting_down()) begin_shutdown();
    if (is_copied_ || now() >= copy_deadline_) {
      final_copy_.request_stop();
      agent_.resign();
      shutdown_deadline_ = std::min(shutdown_deadline_, now() + kFinalUploadTimeout);
    }
    if (now() >= shutdown_deadline_ || copies_.is_witness()) agent_.abandon();
  }

  void stop() override {
    if (vms_ != nullptr) vms_->invalidate();
  }

 private:
  /// The heartbeats continue during the wait.
  void begin_shutdown() {
    spdlog::info("shutting down");
    copy_deadline_ = now() + kFinalCopyTimeout;
    final_copy_ = std::jthread([this](const std::stop_token& stop) {
      copies_.wait_for_servers(stop);
      is_copied_ = true;
    });
  }

  Agent& agent_;
  const Signals& signals_;
  VmPublisher* const vms_;
  CopyService& copies_;
  bool is_publishing_ = false;
  Time copy_deadline_ = Time::max(), shutdown_deadline_ = Time::max();
  std::atomic<bool> is_copied_ = false;
  std::jthread final_copy_;
};

/// Returns true after a signal, and false if this machine turns out to be a witness.
Result<bool> run_host(Context& context, const config::PoolSettings& options,
                      const std::string& socket, CopyService& copies) {
  const auto env = make_posix_env();
  Agent agent({.store = context.options.name,
               .host = context.options.name,
               .id = fmt::format("{:016x}", env->random_bits()),
               .ttl = options.interval * kTtlIntervals,
               .interval = options.interval});
  std::optional<VmPublisher> vms;
  if (options.vms) vms.emplace(context.etcd, context.options.name, options.allow_duplicates);
  AgentHost host(agent, context.signals, vms ? &*vms : nullptr, copies);
  VXS_TRY(run(agent, context.etcd, host, std::filesystem::path(socket).parent_path()));
  return host.is_shutting_down();
}

void run_lock_sync(const std::stop_token& stop, const Options& options) {
  if (!options.locks.is_synced) return;
  const auto connect_to = [&options](const std::string& url) {
    ClientOptions client = options.etcd;
    if (!url.empty()) {
      client.members = {url};
      client.endpoint_cache.clear();
    }
    return connect(client);
  };
  const Result<void> result = options.machine().and_then([&](const Machine& machine) {
    return sync_locks(machine, options.locks.interval, connect_to, stop);
  });
  if (!result) spdlog::error("cannot synchronise the disk locks: {}", result.error().text());
}

Result<void> run_services(Context& context, const config::PoolSettings& options,
                          const config::Config& daemon) {
  CopyService copies({.name = context.options.name,
                      .etcd = context.options.etcd,
                      .config_file = context.options.config,
                      .ha_state_dir = options.ha_store.state_dir},
                     daemon);
  const std::jthread monitor(monitor_pool, std::cref(context.options), options.vms,
                             daemon.socket_path, std::cref(copies));
  const std::jthread lock_sync(run_lock_sync, std::cref(context.options));
  copies.wait_for_etcd(options.interval);
  Result<bool> is_finished = false;
  while (is_finished && !*is_finished) {
    if (copies.is_witness()) {
      wait_readable({context.signals.fd()}, now() + kCopyPollInterval);
      is_finished = context.signals.consume();
    } else {
      is_finished = run_host(context, options, daemon.socket_path, copies);
    }
  }
  (void)::alarm(kExitTimeoutSeconds);
  VXS_TRY(is_finished);
  return {};
}

int run(Context& context, const config::PoolSettings& options) {
  const auto daemon = context.options.daemon_config();
  if (!daemon) return report_error(kExitUsage, daemon.error());
  // Selects the socket that libxenstore uses.
  setenv("XENSTORED_PATH", daemon->socket_path.c_str(), 1);
  logging::start(logging::Target::kStandardError);
  const Result<void> result = run_services(context, options, *daemon);
  logging::stop();
  return result ? kExitOk : report_error(kExitRefused, result.error());
}

}  // namespace

Command agent_command() {
  Command command("agent", "Publish this host's heartbeat, VMs and locks");
  command.notes = "Runs until it receives a signal.\n";
  command.examples = {"vxenstored-replicate agent --interval 2s"};
  command.add_setting("--vms,!--no-vms", "replication.vms",
                      "Publish the list of running VMs; --no-vms disables it (default: on)");
  command
      .add_setting("--interval", "replication.interval",
                   "Send a heartbeat at this interval (default: 1s)")
      .takes("DURATION");
  command
      .add_setting(
          "--allow-duplicates", "replication.allow-duplicates",
          "Let the VMs with these names share a name or a writable disk with VMs on other hosts")
      .takes("GLOB...")
      .many();
  command.prepare = [](Options& common) -> Result<void> {
    common.etcd.call_timeout = common.pool.interval;
    common.etcd.timeout_setting = "interval in [replication] to at least twice its latency";
    return {};
  };
  command.action = [](Context& context) { return run(context, context.options.pool); };
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
