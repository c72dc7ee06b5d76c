#include "tools/vxs/conversion/conversion.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <functional>
#include <utility>

#include "store/base/plural.hh"
#include "store/base/shell_text.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/conversion/log_files.hh"
#include "tools/vxs/conversion/new_history.hh"
#include "tools/vxs/conversion/running_daemon.hh"

namespace vxs::tools {
namespace {

constexpr const char* kTreeLimits = "it cannot show past changes or VMs that are gone";

/// `write` fills the history and returns the note.
Result<Conversion> write_temporary_history(
    const std::string& config_file, const std::function<Result<std::string>(NewHistory&)>& write) {
  const auto convert = [&]() -> Result<Conversion> {
    auto rules = VXS_TRY(read_redaction_rules(config_file));
    Conversion conversion;
    conversion.directory = VXS_TRY(TemporaryHistory::create());
    conversion.repository = conversion.directory->path() + "/history.git";
    NewHistory history(conversion.repository, /*may_number=*/false, std::move(rules));
    history.limit_size(conversion.directory->path());
    conversion.note = VXS_TRY(write(history));
    VXS_TRY(history.finish());
    if (const auto& guests = history.over_quota(); !guests.empty()) {
      conversion.note += fmt::format(
          "; dom{}{} wrote too much, so only 'vxs ingest' keeps every change", *guests.begin(),
          guests.size() == 1 ? "" : " and " + plural(guests.size() - 1, "other guest"));
    }
    return conversion;
  };
  auto conversion = convert();
  if (conversion) return conversion;
  if (const int code = conversion.error().code; code == ENOSPC || code == EDQUOT) {
    return with_hint(io_error("cannot write a temporary history: too little free space", code),
                     "set TMPDIR to a directory with more space");
  }
  conversion.error().kind = Error::Kind::kIo;
  return conversion;
}

std::string describe_files(const std::string& path, const LogFiles& files,
                           const ingest::IngestReport& result, const ingest::Warnings& warnings) {
  const store::HistorySource& source = result.source;
  const std::string name = path == "-" ? "standard input" : path;
  std::string text = fmt::format("using {}, {}", name, ingest::format_name(source.kind));
  const std::size_t rotated = files.inputs.size() - (files.inputs.front().name == name ? 1 : 0);
  if (rotated != 0) text += ", and " + plural(rotated, "rotated file");
  if (files.omits_oldest) text += " (the others need 'vxs ingest')";
  if (const auto start_us = result.counts.start_us)
    text += ", from " + store::reader::format_local_time(*start_us / kSecondUs * kSecondUs);
  if (!source.has_times()) {
    text += fmt::format("{}; {}", source.is_partial ? " of part of the tree" : "", kTreeLimits);
  } else {
    text += fmt::format("; it cannot show {} or conflict causes",
                        source.is_partial ? "older VMs, program names" : "program names");
  }
  if (source.kind == store::HistorySource::Kind::kTraceLog) text += "; guests can forge its lines";
  for (const std::string& caveat : source.describe_caveats()) text += "; " + caveat;
  if (warnings.count() != 0) {
    text += fmt::format(
        "; {}{}", warnings.count() == 1 ? "" : plural(warnings.count(), "warning") + ", such as ",
        warnings.messages().front().substr(0, warnings.messages().front().find('\n')));
  }
  return text;
}

}  // namespace

bool is_daemon_address(const std::string& path) {
  std::error_code ignored;
  return path == kXenbusDevice || std::filesystem::is_socket(path, ignored);
}

Result<Conversion> convert_file(const std::string& path, const ConversionOptions& options) {
  // The pager may be reading from the terminal too.
  if (path == "-" && ::isatty(STDIN_FILENO) == 1) {
    return with_hint(io_error("cannot read a log or dump from a terminal"),
                     "pipe it into this command, or paste it into 'vxs ingest -'");
  }
  ingest::Warnings warnings;
  const LogFiles files = VXS_TRY(open_log_files(path, warnings));
  ingest::IngestOptions ingest_options = local_ingest_options();
  ingest_options.on_progress = options.on_progress;
  bool is_excerpt = false;
  auto conversion =
      write_temporary_history(options.config_file, [&](NewHistory& history) -> Result<std::string> {
        const auto result = ingest::ingest(files.inputs, ingest_options, history, warnings);
        is_excerpt = result && result->source.is_excerpt();
        if (result) return describe_files(path, files, *result, warnings);
        if (result.error().kind != Error::Kind::kRejected) return tl::unexpected(result.error());
        const ingest::Input& input = files.inputs.front();
        if (ingest::detect_format(input.text))
          return with_hint(result.error(), "use 'vxs ingest', which has more options");
        if (input.text.starts_with("# v") && input.text.find(" git bundle\n") == 4)
          return with_hint(result.error(), "clone a bundle with 'git clone --mirror FILE'");
        return tl::unexpected(result.error());
      });
  if (conversion) conversion->is_excerpt = is_excerpt;
  return conversion;
}

Result<Conversion> convert_present_tree(const std::string& socket, const std::string& reason,
                                        const ConversionOptions& options) {
  const auto tree = VXS_TRY(read_present_tree(socket, options.on_progress));
  return write_temporary_history(
      options.config_file, [&](NewHistory& history) -> Result<std::string> {
        store::HistorySource source{.kind = store::HistorySource::Kind::kDump,
                                    .is_partial = tree->skipped != 0};
        if (source.is_partial) source.caveats.push_back(store::Caveat::kSkipped);
        VXS_TRY(history.open({.boot_id = store::ingested_boot_id(source, 1),
                              .tree = tree->state.tree,
                              .reason = kPresentTreeReason}));
        return fmt::format("using the daemon's present tree{}{}; {}{}",
                           reason.empty() ? "" : ", because ", reason, kTreeLimits,
                           source.is_partial
                               ? "; " + plural(tree->skipped, "subtree") + " could not be read"
                               : "");
      });
}

Result<Conversion> convert_stock_daemon(const std::string& socket,
                                        const ConversionOptions& options) {
  const auto log = find_current_access_log(socket);
  if (!log) return convert_present_tree(socket, log.error().message, options);
  if (!*log) return convert_present_tree(socket, "there is no history", options);
  auto conversion = convert_file(**log, options);
  if (!conversion) return convert_present_tree(socket, conversion.error().message, options);
  if (conversion->is_excerpt)
    conversion->note += fmt::format("; for the present tree, use '-R {}'", shell_word(socket));
  return conversion;
}

}  // namespace vxs::tools
