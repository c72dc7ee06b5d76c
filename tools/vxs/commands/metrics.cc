// `vxs metrics`: exports Prometheus metrics to standard output or over HTTP.

#include <string>

#include "daemon/client/query/open_store.hh"
#include "store/base/result.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/diagnosis/failed_vms.hh"
#include "tools/vxs/health/health_snapshot.hh"
#include "tools/vxs/health/metrics_text.hh"
#include "tools/vxs/web/listen.hh"
#include "tools/vxs/web/metrics_server.hh"

namespace vxs::tools {
namespace {

struct MetricsOptions {
  std::string listen;  ///< address on which to serve HTTP
};

Result<HealthSnapshot> scrape(const CommonOptions& common) {
  HealthSnapshot health = VXS_TRY(take_health_snapshot(common, client::Publish::kNo));
  health.failed_vms = find_failed_vms(health, client::Publish::kNo);
  return health;
}

int run(Context& context, const MetricsOptions& options) {
  if (!options.listen.empty()) {
    // Fail at startup rather than at every scrape.
    const auto location = Source(context.common, InvalidFiles::kSalvage, {}).configured_location();
    if (!location) return report(context, location.error());
    if (const auto denied = client::connect_permission_error(location->socket)) {
      return report(context, *denied);
    }
    context.out.end_progress();
    const auto render = [&context] {
      const auto health = scrape(context.common);
      if (!health) print_error(health.error());
      return health ? format_metrics(*health) : std::string();
    };
    return report(context, web::serve_metrics(options.listen, render).error());
  }
  const auto health = scrape(context.common);
  if (!health) return report(context, health.error());
  for (const Error& denied : health->permission_errors) print_error(denied);
  context.out.write(format_metrics(*health));
  return kExitOk;
}

}  // namespace

Command metrics_command() {
  Command command("metrics",
                  "Export Prometheus metrics\n\n"
                  "Prints the metrics once, or serves them over HTTP at /metrics.");
  MetricsOptions& options = command.runs<MetricsOptions>(run);
  command.add("--listen", &options.listen, "Serve HTTP on [HOST:]PORT (default host: 127.0.0.1)")
      .takes("ADDRESS")
      .normalised_by(web::with_loopback_host);
  command.supports_json = false;
  command.declare(kReadsHost);
  command.examples = {"vxs metrics --listen 9817", "vxs metrics"};
  return command;
}

}  // namespace vxs::tools
