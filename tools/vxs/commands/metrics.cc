// `vxs metrics`: exports Prometheus metrics to standard output, to a file or over HTTP.
#include <fmt/format.h>

#include <filesystem>
#include <memory>
#include <string>

#include "daemon/client/query/open_store.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/health/health_snapshot.hh"
#include "tools/vxs/health/metrics_text.hh"
#include "tools/vxs/web/listen.hh"
#include "tools/vxs/web/metrics_server.hh"

namespace vxs::tools {
namespace {

struct MetricsOptions {
  std::string output;  ///< file to replace; default: standard output
  std::string listen;  ///< address on which to serve HTTP
};

/// Atomically replaces `path` with a world-readable file that contains `text`. node_exporter
/// ignores the temporary file because its name does not end in ".prom".
Result<void> replace_file(const std::string& path, std::string_view text) {
  using std::filesystem::perms;
  const auto env = make_posix_env();
  const std::string temp_path = path + ".tmp";
  if (env->exists(temp_path)) (void)env->remove_file(temp_path);
  const auto file = VXS_TRY(env->create_file(temp_path));
  auto result = file->write_at(0, text);
  std::error_code error;
  std::filesystem::permissions(
      temp_path, perms::owner_read | perms::owner_write | perms::group_read | perms::others_read,
      error);
  if (result && error) result = os_error("chmod", temp_path, error.value());
  if (result) result = env->rename_file(temp_path, path);
  if (!result) (void)env->remove_file(temp_path);
  return result;
}

int run(Context& context, const MetricsOptions& options) {
  if (!options.listen.empty()) {
    // Fail at startup rather than at every scrape.
    const auto location = resolve_location(context.common, StateDirAccess::kAvoid);
    if (!location) return report(context, location.error());
    if (const auto denied = client::connect_permission_error(location->socket)) {
      return report(context, {Error::Kind::kIo, 0, *denied});
    }
    const auto render = [&context] {
      const auto health = take_health_snapshot(context.common);
      if (!health) print_error(health.error().message);
      return health ? format_metrics(*health) : std::string();
    };
    return report(context, web::serve_metrics(options.listen, render).error());
  }
  const auto health = take_health_snapshot(context.common);
  if (!health) return report(context, health.error());
  for (const std::string& denied : health->permission_errors) print_error(denied);
  if (options.output.empty() || options.output == "-") {
    context.out.write(format_metrics(*health));
    return kExitOk;
  }
  if (const auto replaceable = check_replaceable(options.output); !replaceable) {
    return report(context, replaceable.error());
  }
  const auto written = replace_file(options.output, format_metrics(*health));
  if (written) return kExitOk;
  return report(context, os_error("cannot write", options.output, written.error().code));
}

}  // namespace

Command metrics_command() {
  Command command(
      "metrics",
      "Export Prometheus metrics\n\n"
      "Prints the metrics once, writes them to a file for node_exporter's textfile collector, or "
      "serves them over HTTP at /metrics.");
  MetricsOptions& options = command.runs<MetricsOptions>(run);
  command.add("--output", &options.output, "Replace this file atomically (-: standard output)")
      .takes("FILE");
  command.add("--listen", &options.listen, "Serve HTTP on [HOST:]PORT (default host: 127.0.0.1)")
      .takes("ADDRESS")
      .normalised_by(web::with_loopback_host)
      .excludes("--output");
  command.supports_json = false;
  command.examples = {"vxs metrics --listen 9817",
                      "vxs metrics --output /var/lib/prometheus/node-exporter/vxenstored.prom"};
  return command;
}

}  // namespace vxs::tools
