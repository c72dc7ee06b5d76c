// `vxs metrics`: exports Prometheus metrics to standard output, to a file or over HTTP.
#include <fmt/format.h>

#include <filesystem>
#include <memory>

#include "store/env.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/metrics_server.hh"
#include "tools/vxs/metrics_text.hh"
#include "tools/vxs/open_store.hh"
#include "tools/vxs/survey.hh"

namespace vxs::tools {
namespace {

/// Atomically replaces `path` with a world-readable file that contains `text`. node_exporter
/// ignores the temporary file because its name does not end in ".prom".
store::IoResult<void> replace_file(const std::string& path, std::string_view text) {
  using std::filesystem::perms;
  const auto env = store::make_posix_env();
  const std::string unfinished = path + ".tmp";
  if (env->exists(unfinished)) (void)env->remove_file(unfinished);
  const auto file = env->create_file(unfinished);
  if (!file) return tl::unexpected(file.error());
  auto done = (*file)->write_at(0, text);
  std::error_code error;
  std::filesystem::permissions(
      unfinished, perms::owner_read | perms::owner_write | perms::group_read | perms::others_read,
      error);
  if (done && error)
    done = tl::unexpected(store::make_io_error(error.value(), "chmod", unfinished));
  if (done) done = env->rename_file(unfinished, path);
  if (!done) (void)env->remove_file(unfinished);
  return done;
}

}  // namespace

int run(Context& context, const MetricsOptions& options) {
  if (!options.listen.empty()) {
    // Fail at startup rather than at every scrape.
    const auto location = locate(context.common);
    if (!location) return report(context, location.error());
    if (const auto denied = connect_denied(location->socket)) {
      return report(context, {reader::ReadError::Kind::kUnreadable, *denied});
    }
    const auto text = [&context] {
      const auto survey = make_survey(context.common);
      if (!survey) print_error(survey.error().message);
      return survey ? metrics_text(*survey) : std::string();
    };
    return report(context, serve_metrics(options.listen, text).error());
  }
  const auto survey = make_survey(context.common);
  if (!survey) return report(context, survey.error());
  for (const std::string& denied : survey->denied) print_error(denied);
  if (options.output.empty()) {
    context.out.write(metrics_text(*survey));
    return kExitOk;
  }
  const auto written = replace_file(options.output, metrics_text(*survey));
  if (written) return kExitOk;
  return report(context, {reader::ReadError::Kind::kUnreadable, written.error().what});
}

}  // namespace vxs::tools
