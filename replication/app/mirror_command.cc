// `vxenstored-replicate mirror`: publishes this host's heartbeat, VMs and locks.
#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <optional>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/lock_sync.hh"
#include "replication/app/pool_monitor.hh"
#include "replication/app/vm_publisher.hh"
#include "store/base/env.hh"

namespace vxs::replication {
namespace {

/// A mirror is considered abandoned after this many intervals without a heartbeat.
constexpr int kTtlIntervals = 5;
/// Time allowed for uploading the remaining changes during a clean shutdown.
constexpr Time kFinalUploadTimeout = std::chrono::seconds(5);

class MirrorHost final : public Host {
 public:
  MirrorHost(Mirror& mirror, const Signals& signals, VmPublisher* vms)
      : mirror_(mirror), signals_(signals), vms_(vms) {}

  void process_events(Time deadline) override {
    if (mirror_.is_active() && !std::exchange(is_mirroring_, true))
      spdlog::info("mirroring to etcd (term {})", mirror_.key().term);
    // poll() ignores negative descriptors.
    wait_readable({signals_.fd(), vms_ == nullptr ? -1 : vms_->fd()}, deadline);
    if (vms_ != nullptr) vms_->step(mirror_);
    if (signals_.consume()) {
      spdlog::info("shutting down");
      mirror_.resign();
      shutdown_deadline_ = std::min(shutdown_deadline_, now() + kFinalUploadTimeout);
    }
    if (now() >= shutdown_deadline_) mirror_.abandon();
  }

  void stop() override {
    if (vms_ != nullptr) vms_->invalidate();
  }

 private:
  Mirror& mirror_;
  const Signals& signals_;
  VmPublisher* const vms_;
  bool is_mirroring_ = false;
  Time shutdown_deadline_ = Time::max();
};

}  // namespace

int run(Context& context, const MirrorOptions& options) {
  const auto env = make_posix_env();
  Mirror mirror({.store = context.options.name,
                 .host = context.options.name,
                 .id = fmt::format("{:016x}", env->random_bits()),
                 .ttl = options.interval * kTtlIntervals,
                 .interval = options.interval});
  const auto daemon = context.options.daemon_config();
  if (!daemon) return report_error(kExitUsage, daemon.error());
  std::optional<VmPublisher> vms;
  if (options.vms) {
    // Selects the socket that libxenstore uses.
    setenv("XENSTORED_PATH", daemon->socket_path.c_str(), 1);
    vms.emplace(context.etcd, context.options.name, options);
  }
  logging::start(logging::Target::kStandardError);
  std::optional<LockSync> lock_sync(std::in_place, context.options);
  std::optional<PoolMonitor> monitor(std::in_place, context.options, options.vms,
                                     daemon->socket_path);
  MirrorHost host(mirror, context.signals, vms ? &*vms : nullptr);
  const auto result =
      run(mirror, context.etcd, host, std::filesystem::path(daemon->socket_path).parent_path());
  lock_sync.reset();
  monitor.reset();
  logging::stop();
  return result ? kExitOk : report_error(kExitRefused, result.error());
}

}  // namespace vxs::replication
