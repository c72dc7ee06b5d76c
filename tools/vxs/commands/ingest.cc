// `vxs ingest`: writes a new history from a xenstore-ls dump or from the log of another daemon.
#include "tools/vxs/ingest/ingest.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <iostream>

#include "store/base/byte_size.hh"
#include "store/base/plural.hh"
#include "store/base/time_text.hh"
#include "store/migration/import_state.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/conversion/mapped_input.hh"
#include "tools/vxs/conversion/new_history.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using SourceKind = store::HistorySource::Kind;

constexpr std::uint64_t kMaxIngestedFileBytes = std::uint64_t{4} << 30U;

struct IngestArguments {
  std::vector<std::string> files;
  std::string output, root;
};

/// Returns "xenstored-access.git" for "/var/log/xenstored-access.log.2.gz".
std::string default_output(const std::string& file) {
  const std::string name = std::filesystem::path(file).filename();
  const std::string stem = name.substr(0, name.find('.'));
  const bool is_useful = !stem.empty() && !stem.starts_with('-') && !file.starts_with("/dev/");
  return (is_useful ? stem : "xenstore") + ".git";
}

void print_warnings(const ingest::Warnings& warnings) {
  for (const std::string& message : warnings.messages()) print_error("warning: " + message);
  if (warnings.count() > warnings.messages().size()) {
    print_error(fmt::format("warning: {} in total; only the first {} are shown",
                            plural(warnings.count(), "warning"), warnings.messages().size()));
  }
}

Json ingest_json(const std::string& path, const ingest::IngestReport& result,
                 const ingest::Warnings& warnings) {
  const auto time = [](std::optional<std::int64_t> us) {
    return us ? Json(reader::format_utc_time(*us)) : Json();
  };
  const SourceKind kind = result.source.kind;
  const char* log_format = kind == SourceKind::kAccessLog ? "access_log" : "trace_log";
  return {{"repository", path},
          {"format", kind == SourceKind::kDump ? "dump" : log_format},
          {"is_partial", result.source.is_partial},
          {"caveats", result.source.describe_caveats()},
          {"has_permissions", result.source.has_permissions},
          {"nodes", result.nodes},
          {"change_count", result.counts.commits},
          {"refusal_count", result.counts.refusals},
          {"conflict_count", result.counts.conflicts},
          {"replay_count", result.counts.replays},
          {"watch_count", result.counts.watches},
          {"gap_count", result.counts.gaps},
          {"restart_count", result.counts.restarts},
          {"start_time", time(result.counts.start_us)},
          {"end_time", time(result.end_us)},
          {"warning_count", warnings.count()}};
}

void print_ingested(Output& out, const std::string& path, const ingest::IngestReport& result) {
  const ingest::ReplayCounts& counts = result.counts;
  const bool is_dump = result.source.kind == SourceKind::kDump;
  std::string text =
      fmt::format("Ingested {} into {}: ", ingest::format_name(result.source.kind), path);
  text += is_dump ? plural(result.nodes, "node") : plural(counts.commits, "change");
  if (counts.watches != 0) text += ", " + plural(counts.watches, "watch", "watches");
  for (const auto& [count, noun] :
       {std::pair(counts.conflicts, "conflict"), std::pair(counts.refusals, "refused request"),
        std::pair(counts.restarts, "restart"), std::pair(counts.gaps, "gap")}) {
    if (count != 0) text += ", " + plural(count, noun);
  }
  out.write(text + ".\n");
  if (counts.replays != 0) {
    out.write(fmt::format("oxenstored also resolved {} itself, which no client saw.\n",
                          plural(counts.replays, "conflict")));
  }
  if (counts.start_us && result.end_us) {
    out.write(fmt::format("The log covers {} to {}.\n",
                          reader::format_local_time(*counts.start_us / kSecondUs * kSecondUs),
                          reader::format_local_time(*result.end_us / kSecondUs * kSecondUs)));
  }
  if (result.source.is_partial && !result.source.has(store::Caveat::kFiltered)) {
    out.write(
        is_dump
            ? "The dump covers only part of the tree.\n"
            : "It begins after the start of the daemon, so older nodes and watches are missing.\n");
  }
  for (const std::string& caveat : result.source.describe_caveats()) {
    out.write("Note: " + caveat + ".\n");
  }
  out.write("\nNext:\n");
  CommonOptions next;
  next.repository = path;
  for (const char* command : {"why", "vms", is_dump ? "ls" : "log", "web"}) {
    out.write(fmt::format("  {} {}\n", command_prefix(next, Subject::kHistory), command));
  }
}

int run(Context& context, const IngestArguments& arguments) {
  ingest::IngestOptions options = local_ingest_options();
  if (!arguments.root.empty()) {
    const auto root = canonical_path(arguments.root);
    if (!root) return report(context, root.error());
    options.root = *root;
  }
  auto rules = read_redaction_rules(context.common.config);
  if (!rules) return report(context, rules.error());
  const bool has_output = !arguments.output.empty();
  const std::string output =
      has_output ? arguments.output : default_output(arguments.files.front());
  // The history needs about as much space as its input, whereas dom0's /tmp may be small.
  std::error_code ignored;
  const std::string directory =
      (std::filesystem::absolute(output, ignored) / "").parent_path().parent_path();
  std::vector<MappedInput> files;
  std::vector<ingest::Input> inputs;
  for (const std::string& path : arguments.files) {
    if (path == "-" && ::isatty(STDIN_FILENO) == 1) {
      std::cerr << "Paste the dump or log, then press Ctrl-D on an empty line.\n";
    }
    auto file = MappedInput::open(path, kMaxIngestedFileBytes, directory);
    if (!file) return report(context, file.error());
    const std::string name = path == "-" ? "standard input" : path;
    if (store::migration::looks_like_saved_state(file->text())) {
      return report(context, rejected("cannot ingest " + name +
                                          ": it is the saved state of a daemon, not a dump or log",
                                      "use 'vxs import' to create a store from it"));
    }
    inputs.push_back({.name = name, .text = file->text()});
    files.push_back(*std::move(file));
  }
  options.on_progress = context.out.progress();

  NewHistory history(output, !has_output, *std::move(rules));
  ingest::Warnings warnings;
  const auto result = ingest::ingest(inputs, options, history, warnings);
  print_warnings(warnings);
  if (!result) return report(context, result.error());
  if (const auto finished = history.finish(); !finished) return report(context, finished.error());
  if (history.path() != output) {
    print_error(
        fmt::format("note: {} already exists, so the new history is {}", output, history.path()));
  }
  if (context.json()) {
    context.out.write(json_line("ingest", ingest_json(history.path(), *result, warnings)));
  } else {
    print_ingested(context.out, history.path(), *result);
  }
  return kExitOk;
}

}  // namespace

Command ingest_command() {
  Command command(
      "ingest",
      "Create a history from a xenstore-ls dump or another daemon's log\n\n"
      "Reads the output of xenstore-ls, an oxenstored access log or a C xenstored trace log, and "
      "writes a history that you can keep. For a single query, pass the file to -R instead. Needs "
      "neither root nor a daemon. Applies the redaction rules of the configuration. To create a "
      "store from a "
      "migration stream, use 'vxs import' instead.");
  IngestArguments& arguments = command.runs<IngestArguments>(run);
  command
      .add("FILE", &arguments.files,
           "Files of one format, in any order and optionally gzipped, or - for standard input")
      .required();
  command
      .add("-o,--output", &arguments.output,
           "Create the history here (default: NAME.git, after the first file)")
      .takes("DIR");
  command
      .add("--root", &arguments.root,
           "Path that an indented dump lists (default: inferred from the dump)")
      .takes("PATH");
  command.declare(kReadsOperands);
  command.examples = {"vxs ingest /var/log/xen/xenstored-access.log*",
                      "xenstore-ls -fp | vxs ingest - --output now.git"};
  return command;
}

}  // namespace vxs::tools
