#include "daemon/diagnostics/diagnostics.hh"

#include <utility>

#include "daemon/config/runtime_directory.hh"
#include "daemon/logging/spdlog.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

constexpr const char* kTraceAdvice =
    "tracing is disabled. Use 'xenstore-control logfile' to choose another file";

}  // namespace

Diagnostics::Diagnostics(const config::Config& config, Env& env, Clock& clock,
                         supervisor::Client& supervisor, std::string previous_exit)
    : trace(config.log_dir,
            [&supervisor](const std::string& path, std::uint64_t size_limit) {
              return supervisor.open(supervisor::MessageType::kAppend, path, size_limit);
            }),
      observer(trace, clock),
      poison_reports(env, config::report_directory(config.socket_path) + "/poison"),
      incidents(config.socket_path) {
  observer.on_poison([this, &clock, crash_cause = std::move(previous_exit)](
                         const Peer& peer, auto ordinal, const auto& header, auto payload) {
    const std::string client = peer.describe();
    poison_reports.save({.time_us = clock.wall_us(),
                         .connection = peer.id,
                         .client = client,
                         .ordinal = ordinal,
                         .header = header,
                         .payload = payload,
                         .crash_cause = crash_cause,
                         .version = version()});
  });
}

void Diagnostics::open_trace(const config::Config& config) {
  if (!config.trace_file.empty() && !trace.set_file(config.trace_file)) {
    spdlog::error("cannot open trace file {}; {}", config.trace_file, kTraceAdvice);
  }
  for (const auto& change : config.trace_control) (void)trace.control(change);
  observer.trace_changed();
}

void Diagnostics::reopen_trace() {
  if (!trace.reopen()) spdlog::warn("cannot reopen trace file {}; {}", trace.file(), kTraceAdvice);
}

}  // namespace vxs::daemon
