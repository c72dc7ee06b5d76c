#include "daemon/app/supervisor_role.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <cstdio>
#include <cstring>
#include <numeric>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/config/reload/reconfigure.hh"
#include "daemon/logging/log.hh"
#include "daemon/process/host_info.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/supervisor/supervisor.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/update/take_over.hh"
#include "daemon/update/update_marker.hh"
#include "daemon/xen/domain_list.hh"
#include "store/base/crash_point.hh"
#include "store/base/env.hh"

namespace vxs::daemon {
namespace {

/// Returns supervisor options that run this binary as the daemon.
supervisor::Options make_supervisor_options(int argc, char** argv, const config::Config& config,
                                            bool daemon_mode) {
  supervisor::Options options;
  options.command.assign(argv, argv + argc);
  options.socket = config.socket_path;
  options.backoff_max = config.backoff_max;
  options.watchdog = config.watchdog;
  options.start_timeout = config.start_timeout;
  if (daemon_mode) process::set_daemon_mode();
  return options;
}

std::optional<swap::XenSnapshot> query_xen(const config::Config& config) {
  if (!process::detect_xen(config.xen).present) return std::nullopt;
  const auto list = DomainList::open();
  if (!list) {
    spdlog::error("live update: {}", list.error().message);
    return std::nullopt;
  }
  std::vector<DomId> all_domids(kDomIdFirstReserved);
  std::iota(all_domids.begin(), all_domids.end(), DomId{0});
  auto domains = list->find_all(all_domids);
  auto channels = list->event_channels();
  if (!domains || !channels) {
    spdlog::error("live update: cannot list the domains and event channels: {}",
                  std::strerror(domains ? channels.error() : domains.error()));
  }
  return swap::XenSnapshot{.domains = std::move(domains).value_or(std::vector<DomainInfo>()),
                           .channels = std::move(channels).value_or(std::vector<EventChannel>())};
}

/// Handles a hot swap that failed before any state was taken over. If the previous daemon was
/// oxenstored, re-executes it so that clients are unaffected. Returns an exit status only if that
/// is not possible.
int abort_hot_swap(const swap::OxenstoredInvocation* oxenstored, std::string reason) {
  if (oxenstored != nullptr) {
    const auto error = swap::resume_oxenstored(*oxenstored, reason);
    reason += "; cannot restart oxenstored: " + error.message;
  }
  spdlog::critical(
      "live update: {}. The previous daemon has exited and the new one cannot take over. Its state "
      "is in {}; "
      "move the journal directory and history.git aside, then load it with 'vxs import'",
      reason, oxenstored != nullptr ? swap::dump_path() : swap::stream_path());
  return 1;
}

/// Arranges for the daemon to reply "OK" to the client that requested the live update. This is
/// needed only for oxenstored, because the state stream of C xenstored already contains that reply.
void queue_update_reply(swap::TakeoverResult& handover) {
  UpdateMarker marker{.stage = UpdateMarker::Stage::kTakenOver};
  marker.text = "OK";
  auto fd = marker.write();
  if (fd) handover.descriptors.emplace_back(kUpdateMarkerName, fd.release());
}

}  // namespace

int supervise(int argc, char** argv, process::Startup& startup, const config::Config& config,
              int channel) {
  const bool daemon_mode = process::is_daemon_mode();
  auto options = make_supervisor_options(argc, argv, config, daemon_mode);
  options.channel = channel;
  const bool may_have_clients = channel >= 0 || std::getenv("LISTEN_FDS") != nullptr;
  bool ready = false;
  options.on_ready = [&] {
    ready = true;
    startup.succeed();
  };
  logging::start(daemon_mode ? logging::Target::kSyslog : logging::Target::kStandardError);
  set_log_level(config.log_level);
  const auto exit_status = supervisor::run(options);
  if (!exit_status) {
    startup.fail(exit_status.error().message);
    return may_have_clients ? supervisor::kRestartExitCode : 1;
  }
  if (!ready && startup.background())
    startup.fail(fmt::format("the daemon exited with status {} during start-up", *exit_status));
  return *exit_status;
}

int take_over(int argc, char** argv, const config::Config& config,
              const swap::OxenstoredInvocation* oxenstored) {
  VXS_CRASH_POINT("takeover-executed");
  auto options = make_supervisor_options(argc, argv, config, config.daemonize);
  logging::start(config.daemonize ? logging::Target::kSyslog : logging::Target::kStandardError);
  set_log_level(config.log_level);
  const auto env = make_posix_env();
  store::TreeStats stats;
  store::PermTable perms;
  auto handover = swap::take_over(config, {.env = *env,
                                           .perms = perms,
                                           .tree = initial_tree(stats, perms, config.control_domid),
                                           .boot_id = boot_id(),
                                           .time_us = SystemClock().wall_us(),
                                           .xen = query_xen(config),
                                           .oxenstored = oxenstored});
  if (!handover) return abort_hot_swap(oxenstored, handover.error().message);
  if (oxenstored != nullptr) queue_update_reply(*handover);
  for (const auto& warning : handover->warnings) spdlog::warn("live update: {}", warning);
  spdlog::info("live update: {}", handover->summary);
  options.command.insert(options.command.end(), handover->options.begin(), handover->options.end());
  options.inherited = std::move(handover->descriptors);
  options.on_ready = [&] {
    if (const auto removed = env->remove_file(handover->stream); !removed) {
      spdlog::warn("live update: {}", removed.error().message);
    }
    VXS_CRASH_POINT("takeover-ended");
  };
  const auto exit_status = supervisor::run(options);
  if (!exit_status) {
    spdlog::critical("live update: {}; the previous state is in {}", exit_status.error().message,
                     handover->stream);
    return 1;
  }
  return *exit_status;
}

int reply_to_oxenstored_probe(const Result<void>& result) {
  if (result) return 0;
  std::fprintf(stderr, "vxenstored: %s\n", result.error().message.c_str());
  logging::start(logging::Target::kSyslog);
  spdlog::error("live update refused; oxenstored keeps running: {}", result.error().message);
  logging::stop();
  return 1;
}

int handle_oxenstored_config_error(const swap::OxenstoredInvocation& oxenstored,
                                   const config::EarlyExit& exit) {
  constexpr std::string_view kMessagePrefix = "vxenstored: ";
  std::string reason = exit.message.substr(0, exit.message.find('\n'));
  if (reason.starts_with(kMessagePrefix)) reason.erase(0, kMessagePrefix.size());
  if (oxenstored.probe_only) return reply_to_oxenstored_probe(rejected(reason));
  logging::start(logging::Target::kSyslog);
  const int code = abort_hot_swap(&oxenstored, reason);
  logging::stop();
  return code;
}

}  // namespace vxs::daemon
