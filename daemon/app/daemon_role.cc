#include "daemon/app/daemon_role.hh"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <optional>
#include <string>

#include "daemon/app/daemon.hh"
#include "daemon/config/salvage.hh"
#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/heap.hh"
#include "daemon/update/takeover_report.hh"
#include "daemon/update/update_marker.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

void log_ready(Server& server, const config::Config& config) {
  const Domains& domains = server.domains();
  const auto introduced = std::ranges::count_if(
      domains.ids(), [&](DomId domid) { return domains.is_introduced(domid); });
  spdlog::info("vxenstored {} ready: {}, {}, socket {}", vxs::version(),
               plural(server.head().tree().node_count(), "node"),
               plural(static_cast<std::uint64_t>(introduced), "domain"), config.socket_path);
}

/// `is_config_current` is false if the files on disk differ from those of the first start.
Result<void> serve(Resources& resources, ConfigLoader& loader, EventLoop& loop,
                   supervisor::InheritedState& inherited, bool is_config_current,
                   StartTimes& times) {
  std::optional<process::ScopedHugePages> huge_pages(std::in_place);
  supervisor::Client& supervisor = resources.supervisor;
  const bool is_trial = inherited.update == supervisor::UpdateRole::kTrial;
  VXS_TRY(resources.acquire(inherited, loader));
  if (resources.hypervisor && !is_trial) loader.save_for_boot(resources.config);
  times.mark("resources");
  resources.drop_privileges();
  logging::release();
  times.mark("confinement");

  SystemClock clock;
  Daemon daemon(resources, loader, loop, clock, inherited);
  VXS_TRY(daemon.start(inherited, times));
  if (auto published = resources.files.publish_pid(); !published) {
    if (inherited.descriptors.empty() || is_trial) return published;
    spdlog::warn("{}", published.error().text());
  }
  loader.save(resources.config, supervisor);
  if (!is_config_current) daemon.reload_configuration();  // logs the changes that were not applied
  if (process::is_daemon_mode()) process::redirect_stdio_to_null();
  supervisor.ready(daemon.service().sessions().max_clients());
  if (is_trial) resources.files.share_locks();
  // After an upgrade of the files, a restarted daemon still needs this version.
  (void)supervisor.keep(history::kProgramName, resources.history_program.fd());
  if (const Descriptor report = inherited.take(swap::TakeoverReport::kName))
    supervisor.release(swap::TakeoverReport::kName);
  inherited = {};
  huge_pages.reset();
  times.mark("ready");
  log_ready(daemon.service().server(), resources.config);
  spdlog::debug("{}", times.summary());
  daemon.run();
  resources.release();
  return {};
}

}  // namespace

int run_daemon(int argc, char** argv, int channel) {
  VXS_CRASH_POINT("start-executed");
  StartTimes times;
  logging::hold(process::is_daemon_mode() ? logging::Target::kSyslog
                                          : logging::Target::kStandardError);
  Descriptor update_marker;
  swap::TakeoverReport takeover;
  const auto fail = [&update_marker, &takeover](const std::string& text) {
    takeover.write(text);
    if (update_marker) UpdateMarker::record_failure(update_marker.get(), text);
    // Standard error reaches the terminal only during the first start.
    if (process::is_daemon_mode()) spdlog::critical("{}", text);
    std::fprintf(stderr, "vxenstored: %s\n", text.c_str());
    return 1;
  };
  EventLoop loop;
  supervisor::InheritedState inherited;
  const auto adopted = supervisor::Client::adopt(channel, inherited);
  if (!adopted) return fail(adopted.error().text());
  supervisor::Client& supervisor = **adopted;
  if (inherited.update == supervisor::UpdateRole::kTrial) {
    update_marker.reset(::fcntl(supervisor.find_kept(kUpdateMarkerName), F_DUPFD_CLOEXEC, 0));
  }
  takeover = swap::TakeoverReport::copy_of(supervisor.find_kept(swap::TakeoverReport::kName));
  times.mark("supervisor");

  ConfigLoader loader(argc, argv);
  const auto parsed = loader.read();
  const auto config = loader.effective_config(parsed, inherited);
  if (!config) return fail(config.error().text());
  set_log_level(config->log_level);
  const auto fault = config::fault_of(config->files);
  if (fault) {
    spdlog::error(
        "configuration: using only the valid settings, and not writing the history, until this is "
        "fixed and reloaded (SIGHUP): {}",
        *fault);
  }
  loader.log_changes(*config, inherited);
  for (const auto& warning : config->warnings) spdlog::warn("{}", warning);
  times.mark("options");

  Resources resources(*config, supervisor, inherited);
  const auto served = serve(resources, loader, loop, inherited,
                            fault || (parsed && parsed->files == config->startup_files), times);
  if (served) return 0;
  if (served.error().code == EALREADY) {  // Launchers expect a redundant start to succeed.
    std::printf("vxenstored: %s\n", served.error().text().c_str());
    return 0;
  }
  // In an HA store, the replicator decides whether to retry, because it may have to restore the
  // state first.
  if (config->ha_store && !update_marker) supervisor.stopping();
  resources.files.abort_start();
  return fail(served.error().text());
}

}  // namespace vxs::daemon
