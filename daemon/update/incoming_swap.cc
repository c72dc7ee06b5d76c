#include "daemon/update/incoming_swap.hh"

#include <cstdio>
#include <cstring>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/host_info.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/update/take_over.hh"
#include "daemon/update/update_marker.hh"
#include "daemon/xen/domain_list.hh"
#include "store/base/crash_point.hh"
#include "store/base/env.hh"

namespace vxs::daemon {
namespace {

std::optional<swap::XenSnapshot> query_xen(const config::Config& config) {
  if (!process::detect_xen(config.xen).present) return std::nullopt;
  const auto list = DomainList::open();
  if (!list) {
    spdlog::error("live update: {}", list.error().text());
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
    reason += "; cannot restart oxenstored: " + error.text();
  }
  spdlog::critical(
      "live update: {}. The previous daemon has exited and the new one cannot take over. Its state "
      "is in {}; load it with 'vxs import --replace'",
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

int take_over(supervisor::Options options, const config::Config& config,
              const swap::OxenstoredInvocation* oxenstored) {
  VXS_CRASH_POINT("takeover-executed");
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
  if (!handover) return abort_hot_swap(oxenstored, handover.error().text());
  if (oxenstored != nullptr) queue_update_reply(*handover);
  for (const auto& warning : handover->warnings) spdlog::warn("live update: {}", warning);
  spdlog::info("live update: {}", handover->summary);
  options.command.insert(options.command.end(), handover->options.begin(), handover->options.end());
  options.inherited = std::move(handover->descriptors);
  options.on_ready = [&] {
    if (const auto removed = env->remove_file(handover->stream); !removed) {
      spdlog::warn("live update: {}", removed.error().text());
    }
    VXS_CRASH_POINT("takeover-ended");
  };
  const auto exit_status = supervisor::run(options);
  if (!exit_status) {
    spdlog::critical("live update: {}; the previous state is in {}", exit_status.error().text(),
                     handover->stream);
    return 1;
  }
  return *exit_status;
}

int reply_to_oxenstored_probe(const Result<void>& result) {
  if (result) return 0;
  std::fprintf(stderr, "vxenstored: %s\n", result.error().text().c_str());
  logging::start(logging::Target::kSyslog);
  spdlog::error("live update refused; oxenstored keeps running: {}", result.error().text());
  return 1;
}

int handle_oxenstored_config_error(const swap::OxenstoredInvocation& oxenstored,
                                   const std::string& reason) {
  if (oxenstored.probe_only) return reply_to_oxenstored_probe(rejected(reason));
  logging::start(logging::Target::kSyslog);
  return abort_hot_swap(&oxenstored, reason);
}

}  // namespace vxs::daemon
