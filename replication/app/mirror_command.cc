// `vxenstored-replicate mirror`: mirrors this host's VM list and journal to etcd.
#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <optional>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/leader_marker.hh"
#include "replication/app/lock_sync.hh"
#include "replication/app/pool_monitor.hh"
#include "replication/app/vm_publisher.hh"
#include "replication/mirror/journal_chunks.hh"
#include "store/base/byte_size.hh"

namespace vxs::replication {
namespace {

/// A mirror is considered abandoned after this many intervals without a heartbeat.
constexpr int kTtlIntervals = 5;
/// Time allowed for uploading the remaining changes during a clean shutdown.
constexpr Time kFinalUploadTimeout = std::chrono::seconds(5);

class MirrorHost final : public Host {
 public:
  MirrorHost(Mirror& mirror, const Signals& signals, std::optional<LeaderMarker> marker,
             VmPublisher* vms, MirrorBudget& budget)
      : mirror_(mirror),
        signals_(signals),
        marker_(std::move(marker)),
        vms_(vms),
        budget_(budget) {}

  void process_events(Time deadline) override {
    if (mirror_.is_active()) {
      if (!is_mirroring_) spdlog::info("mirroring to etcd (term {})", mirror_.key().term);
      is_mirroring_ = true;
      if (marker_) marker_->save(mirror_.key());
    } else if (!is_mirroring_) {
      // The values that an earlier process wrote may still occupy space.
      budget_.journal.inherit(mirror_.latest_seen().journal_bytes);
      budget_.vms.inherit(mirror_.latest_seen().vm_bytes);
    }
    // poll() ignores negative descriptors.
    wait_readable({signals_.fd(), vms_ == nullptr ? -1 : vms_->fd()}, deadline);
    advance(budget_.journal, is_journal_throttled_, "journal",
            "skipping to checkpoints, so the copy in etcd lags");
    advance(budget_.vms, is_vm_list_throttled_, "VM list",
            "delaying updates, starting with the values of vm-keys");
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
  /// Advances the time of one part of the budget, and logs the start and the end of throttling.
  static void advance(ByteBudget& budget, bool& was_throttled, const char* part,
                      const char* effect) {
    budget.advance(now());
    if (std::exchange(was_throttled, budget.is_throttled()) == budget.is_throttled()) return;
    if (!was_throttled) return spdlog::info("the {} is within its etcd budget again", part);
    spdlog::warn(
        "the {} exceeds its etcd budget of {}: {}. Run 'vxs top' to find a busy guest, or raise "
        "'budget' in [replication]",
        part, format_size(budget.limit()), effect);
  }

  Mirror& mirror_;
  const Signals& signals_;
  std::optional<LeaderMarker> marker_;
  VmPublisher* const vms_;
  MirrorBudget& budget_;
  bool is_mirroring_ = false, is_journal_throttled_ = false, is_vm_list_throttled_ = false;
  Time shutdown_deadline_ = Time::max();
};

}  // namespace

int run(Context& context, const MirrorOptions& options) {
  const auto env = make_posix_env();
  std::string directory;
  std::optional<LeaderMarker> marker;
  if (options.journal) {
    directory = options.journal_dir;
    if (directory.empty()) {
      const auto daemon = context.options.daemon_config();
      if (!daemon) return report_error(kExitUsage, daemon.error());
      directory = daemon->journal_dir;
    }
    auto opened = LeaderMarker::open(directory);
    if (!opened) return report_error(kExitUnavailable, opened.error());
    marker = *std::move(opened);
  }
  MirrorBudget budget(options.budget, options.interval);
  Mirror mirror(*env,
                {.store = context.options.name,
                 .host = context.options.name,
                 .id = fmt::format("{:016x}", env->random_bits()),
                 .ttl = options.interval * kTtlIntervals,
                 .interval = options.interval,
                 .journal_dir = directory,
                 .last_written = marker ? marker->load() : std::nullopt},
                &budget);
  const auto daemon = context.options.daemon_config();
  if (!daemon) return report_error(kExitUsage, daemon.error());
  std::optional<VmPublisher> vms;
  if (options.vms) {
    // Selects the socket that libxenstore uses.
    setenv("XENSTORED_PATH", daemon->socket_path.c_str(), 1);
    vms.emplace(context.etcd, context.options.name, options, budget.vms);
  }
  logging::start(logging::Target::kStandardError);
  std::optional<LockSync> lock_sync(std::in_place, context.options);
  std::optional<PoolMonitor> monitor(std::in_place, context.options, options.vms,
                                     daemon->socket_path);
  MirrorHost host(mirror, context.signals, std::move(marker), vms ? &*vms : nullptr, budget);
  const auto result =
      run(mirror, context.etcd, host, std::filesystem::path(daemon->socket_path).parent_path());
  lock_sync.reset();
  monitor.reset();
  logging::stop();
  return result ? kExitOk : report_error(kExitRefused, result.error());
}

}  // namespace vxs::replication
