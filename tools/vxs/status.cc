// vxs status
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "store/history_reader/main_line.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"
#include "tools/vxs/permission.hh"
#include "tools/vxs/state_place.hh"
#include "tools/vxs/survey.hh"
#include "tools/vxs/troubles.hh"

namespace vxs::tools {
namespace {

using Lines = std::vector<std::pair<std::string, std::string>>;

std::string megabytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MB", static_cast<double>(bytes) / 1e6);
}

reader::ReadResult<Lines> history_lines(const Location& location) {
  const auto repository = reader::Repository::open(location.history_dir);
  if (!repository) return tl::make_unexpected(repository.error());
  Lines lines{{"repository", location.history_dir}};
  const auto head = repository->main_head();
  if (head) {
    const auto commit = reader::read_commit(*repository, *head);
    if (!commit) return tl::make_unexpected(commit.error());
    const Seq seq = commit->number("Seq").value_or(commit->number("After-Seq").value_or(0));
    lines.emplace_back("seq", std::to_string(seq));
    lines.emplace_back("commit", commit->id.hex());
    lines.emplace_back("time", reader::format_local_time(commit->time_us));
  } else if (head.error().kind == reader::ReadError::Kind::kNotFound) {
    lines.emplace_back("seq", "0");
  } else {
    return tl::make_unexpected(head.error());
  }
  const auto failed = repository->refs("refs/conflicts/");
  if (!failed) return tl::make_unexpected(failed.error());
  lines.emplace_back("failed transactions", std::to_string(failed->size()));
  const std::string pack_directory = location.history_dir + "/objects/pack";
  const Files packs = count_files(pack_directory, "pack-", ".pack");
  lines.emplace_back("packs", std::to_string(packs.count));
  lines.emplace_back("bytes", std::to_string(bytes_of_history(location.history_dir)));
  return lines;
}

Lines journal_lines(const std::string& directory) {
  const Files segments = count_files(directory, "segment-", "");
  const Files checkpoints = count_files(directory, "checkpoint-", "");
  return {{"directory", directory},
          {"segments", std::to_string(segments.count)},
          {"checkpoints", std::to_string(checkpoints.count)},
          {"bytes", std::to_string(segments.bytes + checkpoints.bytes)}};
}

bool is_large_size(std::string_view key, std::string_view value) {
  return key.ends_with("bytes") && value.size() > 6 && value.size() < 19 &&
         std::all_of(value.begin(), value.end(), [](char c) { return c >= '0' && c <= '9'; });
}

void write_part(Output& out, std::string_view name, const Lines& lines) {
  out.write(Colour::kBold, name);
  out.write("\n");
  for (const auto& [key, value] : lines) {
    out.write(fmt::format("  {:<22}", fmt::format("{}:", key)));
    out.write(value);
    if (is_large_size(key, value)) out.write(" (" + megabytes(std::stoull(value)) + ")");
    out.write("\n");
  }
}

Json part_json(const Lines& lines) {
  Json json;
  for (const auto& [key, value] : lines) json[key] = value;
  return json;
}

/// Of a screen with 24 rows. The others are for what follows, and for the prompt.
constexpr std::size_t kRowsForTroubles = 14;
constexpr std::size_t kColumns = 79;

/// Lines of at most kColumns bytes: the first begins with `mark`, the others are indented.
std::vector<std::string> wrapped(std::string_view mark, std::string_view text) {
  std::vector<std::string> lines{std::string(mark)};
  bool is_begun = false;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(' '), text.size());
    const std::string_view word = text.substr(0, end);
    if (is_begun && lines.back().size() + 1 + word.size() > kColumns) {
      lines.emplace_back("  ");
      is_begun = false;
    }
    if (std::exchange(is_begun, true)) lines.back() += ' ';
    lines.back() += word;
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

/// `complete`: all checks could be run.
void write_troubles(Output& out, const std::vector<Trouble>& troubles, bool complete,
                    std::size_t rows) {
  if (troubles.empty() && complete) out.write(Colour::kGreen, "Nothing is wrong.\n");
  if (troubles.empty() && !complete)
    out.write("No problems found, but some checks were skipped.\n");
  for (std::size_t i = 0; i < troubles.size(); ++i) {
    const Trouble& trouble = troubles[i];
    const auto what = wrapped("! ", printable(trouble.what));
    const auto advice = wrapped("  ", printable(trouble.advice));
    const std::size_t needed = what.size() + advice.size();
    if (needed + (i + 1 < troubles.size() ? 1 : 0) > rows) {
      out.write(fmt::format("! and {} more: vxs status --all\n", troubles.size() - i));
      break;
    }
    rows -= needed;
    for (const auto& line : what) {
      out.write(trouble.urgent() ? Colour::kRed : Colour::kYellow, line);
      out.write("\n");
    }
    for (const auto& line : advice) out.write(line + "\n");
  }
  out.write("\n");
}

/// One row for each part, cut at the edge of a terminal.
class Summary {
 public:
  Summary(Output& out, const Survey& survey) : out_(out), survey_(survey) {}

  void write(const reader::ReadResult<Lines>& history) {
    if (survey_.daemon) {
      write_daemon(*survey_.daemon);
    } else {
      const Files segments = count_files(survey_.journal_dir, "segment-", "");
      row("journal", fmt::format("{} segments, {}, in {}", segments.count,
                                 megabytes(segments.bytes), survey_.journal_dir));
      row("history", !history ? history.error().message
                              : fmt::format("ends with Seq {}, of {}; in {}", told(*history, "seq"),
                                            told(*history, "time"), survey_.location.history_dir));
    }
    if (survey_.replicator) write_replicator(*survey_.replicator);
    row("", "vxs status --all says everything.");
  }

 private:
  void row(std::string_view name, const std::string& text) {
    Line line(out_);
    line.write(Colour::kBold, fmt::format("{:<13}", name));
    line.write(Colour::kNone, text);
    out_.write("\n");
  }

  void write_daemon(const DaemonStatus& daemon) {
    const auto said = [&](std::string_view key) { return told(daemon, key); };
    const auto size = [&](std::string_view key) { return megabytes(told_number(daemon, key)); };
    row("store",
        fmt::format("{} nodes, {}; Seq {}", said("nodes"), size("tree-bytes"), said("seq")));
    row("clients", fmt::format("{} connections, {} watches, {} open transactions",
                               said("connections"), said("watches"), said("transactions")));
    row("since start",
        fmt::format("{} requests, {} changes, {} conflicts, {} refused writes", said("requests"),
                    said("commits"), said("conflicts"), said("refused-writes")));
    row("journal", fmt::format("{} of {}, in {}", size("journal-bytes"), size("journal-budget"),
                               survey_.journal_dir));
    row("history",
        said("history-repository").empty()
            ? std::string(said("history"))
            : fmt::format("{}, {} changes behind; {}, in {}", said("history"), said("history-lag"),
                          megabytes(bytes_of_history(survey_.location.history_dir)),
                          said("history-repository")));
    row("daemon", fmt::format("version {}, pid {}, supervisor {}, start {}", said("version"),
                              said("pid"), said("supervisor"), said("start")));
  }

  void write_replicator(const DaemonStatus& replicator) {
    const std::string_view error = told(replicator, "error"), behind = told(replicator, "behind");
    row("replication",
        !error.empty()
            ? std::string(error)
            : fmt::format("{}, etcd {}{}", told(replicator, "role"), told(replicator, "etcd"),
                          behind.empty() ? "" : fmt::format(", {} behind", behind)));
  }

  Output& out_;
  const Survey& survey_;
};

Json json_of(const std::vector<Trouble>& troubles) {
  Json list = Json::array();
  for (const Trouble& trouble : troubles) {
    list.push_back(
        {{"problem", trouble.kind.name},
         {"severity", to_string(trouble.kind.severity)},
         {"urgent", trouble.urgent()},
         {"time", trouble.time_us == 0 ? Json() : Json(reader::format_utc_time(trouble.time_us))},
         {"what", trouble.what},
         {"advice", trouble.advice}});
  }
  return list;
}

}  // namespace

int run(Context& context, const StatusOptions& options) {
  const auto survey = make_survey(context.common);
  if (!survey) return report(context, survey.error());
  const auto& daemon = survey->daemon;
  const auto history = history_lines(survey->location).map_error([](reader::ReadError error) {
    error.message = with_permission_hint(std::move(error.message));
    return error;
  });
  const auto troubles = find_troubles(*survey);
  const Lines no_daemon{{"error", daemon ? "" : daemon.error()}};
  const Lines no_history{{"error", history ? "" : history.error().message}};
  const auto parts = [&] {
    std::vector<std::pair<std::string, Lines>> all{{"daemon", daemon ? *daemon : no_daemon},
                                                   {"journal", journal_lines(survey->journal_dir)},
                                                   {"history", history ? *history : no_history}};
    if (survey->replicator) all.emplace_back("replication", *survey->replicator);
    return all;
  };
  if (context.json()) {
    Json json{{"troubles", json_of(troubles)}};
    for (const auto& [name, lines] : parts()) json[name] = part_json(lines);
    context.out.write(json_line("status", json));
  } else if (options.all) {
    write_troubles(context.out, troubles, survey->denied.empty(), ~std::size_t{0});
    for (const auto& [name, lines] : parts()) write_part(context.out, name, lines);
  } else {
    write_troubles(context.out, troubles, survey->denied.empty(), kRowsForTroubles);
    Summary(context.out, *survey).write(history);
  }
  context.out.flush();
  for (const std::string& denied : survey->denied) print_error(denied);
  if (!daemon && !history) return kExitUnreadable;
  if (std::ranges::any_of(troubles, &Trouble::urgent)) return kExitFinding;
  return survey->denied.empty() ? kExitOk : kExitUnreadable;
}

}  // namespace vxs::tools
