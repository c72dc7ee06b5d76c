// `vxs redact`: asks the daemon to remove secret values from the history.
#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/client/query/queries.hh"
#include "daemon/config/config.hh"
#include "store/base/byte_size.hh"
#include "store/base/result.hh"
#include "store/history/format/damaged_directory.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/history_command.hh"

namespace vxs::tools {
namespace {

struct RedactOptions {
  std::optional<std::string> path;  ///< a path or a glob pattern
  bool history = false;             ///< mandatory flag that confirms the rewrite
};

constexpr const char* kCompletionMessage =
    "Removed {subject} from every Git object, index file and commit subject in {history}.\n"
    "New commits are redacted too. All commit IDs have changed.\n"
    "{damaged}"
    "\n"
    "Change any secret that was exposed. These places may still hold it:\n"
    "  live tree    the current values: overwrite or remove the nodes\n"
    "  journal      recent writes, until later ones replace them: {journal}\n"
    "  checkpoints  recent trees, until later ones replace them: {journal}, {state}\n"
    "  other paths  copies of a value in nodes that do not match: 'vxs log --value' finds them\n"
    "  clones       and backups of the history: delete them, and clone again\n"
    "  archives     new commits go to new branches there: delete the other branches and\n"
    "               refs/epochs, then run 'git gc --prune=now'\n"
    "  other files  trace files, exports, reports, poison requests and replicas in etcd\n";

/// Converts the argument to a redaction pattern. A glob is passed on unchanged, and the daemon
/// validates it.
Result<std::string> resolve_pattern(const Context& context, const std::string& text) {
  if (text.find('*') != std::string::npos) return text;
  if (text.find(':') == std::string::npos) return canonical_path(text);
  const auto repository = VXS_TRY(open_history(context));
  const auto head = VXS_TRY(repository.main_head());
  return resolve_path(repository, head, text).map([](const ResolvedPath& target) {
    return target.path;
  });
}

// Prints the progress in steps of 10%. `last_tenths` holds the step that was printed last.
void show_progress(std::uint64_t done, std::uint64_t total, std::uint64_t& last_tenths) {
  const std::uint64_t tenths = 10 * done / std::max<std::uint64_t>(1, total);
  if (std::exchange(last_tenths, tenths) == tenths) return;
  std::cerr << fmt::format("rewriting the history: {} of about {}\n", format_size(done),
                           format_size(total));
}

int run(Context& context, const RedactOptions& options) {
  const auto location = resolve_location(context.common);
  if (!location) return report(context, location.error());
  // Without a path, apply the rules of the default configuration.
  std::vector<std::string> args = config::Config().redaction_rules();
  std::string subject = "passwords, clipboard contents and other credentials";
  if (options.path) {
    const auto pattern = resolve_pattern(context, *options.path);
    if (!pattern) return report(context, pattern.error());
    subject = "the values of " + *pattern;
    args = {*pattern};
  }
  args.insert(args.begin(), "redact");
  const std::string damaged = fmt::format("{}/{}", location->history_dir, store::kDamagedDirectory);
  std::error_code ignored;
  const bool has_damaged_history = std::filesystem::exists(damaged + "/packed-refs", ignored);
  std::uint64_t last_tenths = ~std::uint64_t{0};
  const auto result = run_history_command(*location, args,
                                          [&last_tenths](std::uint64_t bytes, std::uint64_t total) {
                                            show_progress(bytes, total, last_tenths);
                                          });
  if (!result) {
    print_error(result.error().message);
    return kExitUnavailable;
  }
  if (!context.json()) {
    const auto daemon = client::query_daemon_status(location->socket);
    const std::string journal =
        journal_directory(context.common, *location, daemon ? &*daemon : nullptr);
    const std::string deleted = has_damaged_history ? "The commits that were set aside in " +
                                                          damaged + " have been deleted.\n"
                                                    : "";
    context.out.write(fmt::format(kCompletionMessage, fmt::arg("subject", subject),
                                  fmt::arg("history", location->history_dir),
                                  fmt::arg("damaged", deleted), fmt::arg("journal", journal),
                                  fmt::arg("state", location->state_dir)));
  }
  return kExitOk;
}

}  // namespace

Command redact_command() {
  Command command(
      "redact",
      "Remove secret values from the history\n\n"
      "Rewrites every commit without the matching values, and redacts them in new commits too. "
      "Node names and permissions remain. Requires a running daemon and enough free space for a "
      "second copy of the history. Also deletes commits that were set aside after damage. This "
      "cannot be undone.");
  RedactOptions& options = command.runs<RedactOptions>(run);
  command.add("PATH|GLOB", &options.path,
              "Path or pattern to redact (default: known secrets and credentials)");
  command.add("--history", &options.history, "Confirm the rewrite, which changes all commit IDs")
      .required();
  command.examples = {"vxs redact --history",
                      "vxs redact --history '/local/domain/*/data/licence'"};
  return command;
}

}  // namespace vxs::tools
