// `vxenstored-replicate mirror`: mirrors this host's VM list and journal to etcd.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <cstdlib>
#include <filesystem>
#include <optional>

#include "daemon/host/logging/log.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/leader_marker.hh"
#include "replication/app/vm_publisher.hh"
#include "replication/mirror/journal_chunks.hh"

namespace vxs::replication {
namespace {

/// A mirror is considered abandoned after this many intervals without a heartbeat.
constexpr int kTtlIntervals = 5;
/// Time allowed for uploading the remaining changes during a clean shutdown.
constexpr Time kFinalUploadTimeout = std::chrono::seconds(5);

class MirrorHost final : public Host {
 public:
  MirrorHost(const Signals& signals, std::optional<LeaderMarker> marker, VmPublisher* vms)
      : signals_(signals), marker_(std::move(marker)), vms_(vms) {}

  void process_events(Leader& leader, Time deadline) override {
    if (leader.is_active()) {
      if (!is_mirroring_) spdlog::info("mirroring to etcd (term {})", leader.key().term);
      is_mirroring_ = true;
      if (marker_) marker_->save(leader.key());
    }
    // poll() ignores negative descriptors.
    wait_readable({signals_.fd(), vms_ == nullptr ? -1 : vms_->fd()}, deadline);
    if (vms_ != nullptr) vms_->step(leader);
    if (signals_.consume()) {
      spdlog::info("shutting down");
      leader.resign();
      shutdown_deadline_ = std::min(shutdown_deadline_, now() + kFinalUploadTimeout);
    }
    if (now() >= shutdown_deadline_) leader.abandon();
  }

  void stop() override {
    if (vms_ != nullptr) vms_->invalidate();
  }

 private:
  const Signals& signals_;
  std::optional<LeaderMarker> marker_;
  VmPublisher* const vms_;
  bool is_mirroring_ = false;
  Time shutdown_deadline_ = Time::max();
};

}  // namespace

int run(Context& context, const MirrorOptions& options) {
  if (!options.journal && !options.vms) {
    return report_error(
        2,
        "nothing to mirror: set vms = true or journal = true in [replication], or pass "
        "--vms or --journal");
  }
  const auto env = make_posix_env();
  std::string directory;
  std::optional<LeaderMarker> marker;
  if (options.journal) {
    directory = options.journal_dir;
    if (directory.empty()) {
      auto daemon_dir = daemon_journal_dir(context.options);
      if (!daemon_dir) return report_error(2, daemon_dir.error());
      directory = *std::move(daemon_dir);
    }
    if (const auto checked = check_uploadable(*env, directory); !checked)
      return report_error(kExitRefused, checked.error());
    auto opened = LeaderMarker::open(directory);
    if (!opened) return report_error(kExitUnavailable, opened.error());
    marker = *std::move(opened);
  }
  Leader leader(*env, {.store = context.options.name,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .ttl = options.interval * kTtlIntervals,
                       .interval = options.interval,
                       .journal_dir = directory,
                       .last_written = marker ? marker->load() : std::nullopt});
  const auto socket = daemon_socket(context.options);
  if (!socket) return report_error(2, socket.error());
  std::optional<VmPublisher> vms;
  if (options.vms) {
    setenv("XENSTORED_PATH", socket->c_str(), 1);  // selects the socket that libxenstore uses
    vms.emplace(context.etcd, context.options.name, options.vm_keys);
  }
  logging::start(logging::Target::kStandardError);
  MirrorHost host(context.signals, std::move(marker), vms ? &*vms : nullptr);
  const auto result = run(leader, context.etcd, host, std::filesystem::path(*socket).parent_path());
  logging::stop();
  return result ? kExitOk : report_error(kExitRefused, result.error());
}

}  // namespace vxs::replication
