// `vxs status`: prints the current problems and a summary of the daemon, journal and history.
#include "tools/vxs/commands/status.hh"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "store/base/byte_size.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/health/health_snapshot.hh"
#include "tools/vxs/health/problems.hh"
#include "tools/vxs/health/status_json.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using Lines = client::StatusLines;

/// The history as found on disk, whether or not a daemon is running.
struct HistoryFiles {
  std::string repository;
  Seq seq = 0;
  std::string commit{};      ///< empty if there are no commits
  std::int64_t time_us = 0;  ///< of `commit`
  std::uint64_t failed_transactions = 0, packs = 0, size_bytes = 0;
  std::optional<store::LastGap> last_gap{};
};

Result<HistoryFiles> inspect_history(const HealthSnapshot& health) {
  const Location& location = health.location;
  if (health.is_state_dir_hung)
    return io_error(
        fmt::format("cannot read {}: the filesystem does not respond", location.history_dir));
  const auto repository = VXS_TRY(reader::Repository::open(location.history_dir));
  HistoryFiles history{.repository = location.history_dir, .last_gap = health.history_gap};
  const auto head = repository.main_head();
  if (head) {
    const auto commit = VXS_TRY(reader::read_commit(repository, *head));
    const Seq seq = commit.message.newest_seq();
    history.seq = seq;
    history.commit = commit.id.hex();
    history.time_us = commit.time_us;
  } else if (head.error().kind != Error::Kind::kNotFound) {
    return tl::make_unexpected(head.error());
  }
  const auto failed = VXS_TRY(repository.refs("refs/conflicts/"));
  history.failed_transactions = failed.size();
  history.packs = count_files(location.history_dir + "/objects/pack", "pack-", ".pack").count;
  history.size_bytes = history_disk_usage(location.history_dir);
  return history;
}

Lines history_lines(const HistoryFiles& history) {
  Lines lines{{"repository", history.repository}, {"seq", std::to_string(history.seq)}};
  if (!history.commit.empty()) {
    lines.emplace_back("commit", history.commit);
    lines.emplace_back("time-us", std::to_string(history.time_us));
  }
  if (history.last_gap)
    lines.emplace_back("last-gap-time-us", std::to_string(history.last_gap->time_us));
  lines.emplace_back("failed-transactions", std::to_string(history.failed_transactions));
  lines.emplace_back("packs", std::to_string(history.packs));
  lines.emplace_back("size-bytes", std::to_string(history.size_bytes));
  return lines;
}

Json history_files_json(const HistoryFiles& history) {
  return {
      {"repository", or_null(history.repository)},
      {"seq", history.seq},
      {"commit", or_null(history.commit)},
      {"time", history.commit.empty() ? Json() : Json(reader::format_utc_time(history.time_us))},
      {"last_gap_time",
       history.last_gap ? Json(reader::format_utc_time(history.last_gap->time_us)) : Json()},
      {"failed_transactions", history.failed_transactions},
      {"packs", history.packs},
      {"size_bytes", history.size_bytes}};
}

FileTotals count_journal_files(const HealthSnapshot& health, std::string_view prefix) {
  return health.is_state_dir_hung ? FileTotals() : count_files(health.journal_dir, prefix, "");
}

Lines journal_lines(const HealthSnapshot& health) {
  const FileTotals segments = count_journal_files(health, "segment-");
  const FileTotals checkpoints = count_journal_files(health, "checkpoint-");
  return {{"directory", health.journal_dir},
          {"segments", std::to_string(segments.count)},
          {"checkpoints", std::to_string(checkpoints.count)},
          {"size-bytes", std::to_string(segments.bytes + checkpoints.bytes)}};
}

Json journal_files_json(const HealthSnapshot& health) {
  const FileTotals segments = count_journal_files(health, "segment-");
  const FileTotals checkpoints = count_journal_files(health, "checkpoint-");
  return {{"directory", or_null(health.journal_dir)},
          {"segments", segments.count},
          {"checkpoints", checkpoints.count},
          {"size_bytes", segments.bytes + checkpoints.bytes}};
}

/// Returns a size or timestamp in human-readable form, or "" for any other value.
std::string format_value(std::string_view key, std::string_view value) {
  const auto number = parse_integer<std::int64_t>(value);
  if (!number || *number < 1024) return {};
  if (key.ends_with("bytes")) return format_size(static_cast<std::uint64_t>(*number));
  return key.ends_with("time-us") ? reader::format_local_time(*number) : "";
}

void write_section(Output& out, std::string_view name, const Lines& lines) {
  out.write(Colour::kBold, name);
  out.write("\n");
  for (const auto& [key, value] : lines) {
    out.write(fmt::format("  {:<28} ", fmt::format("{}:", key)));
    out.write(value);
    if (const auto readable = format_value(key, value); !readable.empty()) {
      out.write(" (" + readable + ")");
    }
    out.write("\n");
  }
}

/// Rows available for problems on a 24-row terminal. The rest are left for the summary and the
/// shell prompt.
constexpr std::size_t kMaxProblemRows = 12;
constexpr std::size_t kColumns = 79;

/// Wraps `text` into lines of at most kColumns bytes. The first line starts with `prefix`, and the
/// others are indented.
std::vector<std::string> wrap_text(std::string_view prefix, std::string_view text) {
  std::vector<std::string> lines{std::string(prefix)};
  bool line_has_words = false;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(' '), text.size());
    const std::string_view word = text.substr(0, end);
    if (line_has_words && lines.back().size() + 1 + word.size() > kColumns) {
      lines.emplace_back("  ");
      line_has_words = false;
    }
    if (std::exchange(line_has_words, true)) lines.back() += ' ';
    lines.back() += word;
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

/// Prints as many problems as fit into `rows` lines. `complete` is false if some checks were
/// skipped.
void write_problems(Output& out, const std::vector<Problem>& problems, bool complete,
                    std::size_t rows) {
  if (problems.empty() && complete) out.write(Colour::kGreen, "No problems found.\n");
  if (problems.empty() && !complete)
    out.write("No problems found, but some checks were skipped.\n");
  for (std::size_t i = 0; i < problems.size(); ++i) {
    const Problem& problem = problems[i];
    const auto message = wrap_text("! ", printable(problem.message));
    const auto advice = wrap_text("  ", printable(problem.advice));
    const std::size_t needed = message.size() + advice.size();
    if (needed + (i + 1 < problems.size() ? 1 : 0) > rows) {
      out.write(fmt::format("! {} not shown; run 'vxs status --all'.\n",
                            plural(problems.size() - i, "more problem")));
      break;
    }
    rows -= needed;
    for (const auto& line : message) {
      out.write(problem.is_critical() ? Colour::kRed : Colour::kYellow, line);
      out.write("\n");
    }
    for (const auto& line : advice) out.write(line + "\n");
  }
  out.write("\n");
}

/// Prints one row for each component, truncated at the terminal's width.
class SummaryWriter {
 public:
  SummaryWriter(Output& out, const HealthSnapshot& health) : out_(out), health_(health) {}

  void write(const Result<HistoryFiles>& history) {
    if (health_.daemon) {
      write_daemon(*health_.daemon);
      write_confinement(*health_.daemon);
    } else if (health_.is_ha_store()) {
      row("history", history ? describe_history(*history) : "none on this host");
    } else if (health_.is_state_dir_hung) {
      row("history", history.error().message);
    } else {
      const FileTotals segments = count_journal_files(health_, "segment-");
      row("journal", fmt::format("{}, {} in {}", plural(segments.count, "segment"),
                                 format_size(segments.bytes), health_.journal_dir));
      row("history", history ? describe_history(*history) : history.error().message);
    }
    if (health_.replicator) write_replicator(*health_.replicator);
    if (const auto& ha = health_.ha_store; ha && ha->replicator) write_replicator(*ha->replicator);
    row("", "Run 'vxs status --all' for details.");
  }

 private:
  void row(std::string_view name, const std::string& text) {
    TerminalLine line(out_);
    line.write(Colour::kBold, fmt::format("{:<13}", name));
    line.write(Colour::kNone, text);
    out_.write("\n");
  }

  [[nodiscard]] static std::string describe_history(const HistoryFiles& history) {
    if (history.commit.empty()) return fmt::format("no commits in {}", history.repository);
    return fmt::format("last change #{} at {} in {}", history.seq,
                       reader::format_local_time(history.time_us), history.repository);
  }

  void write_confinement(const client::Status& daemon) {
    if (!daemon.confinement) return;
    const auto describe = [](const std::string& text) { return text.empty() ? "off" : text; };
    row("confinement", "daemon: " + describe(*daemon.confinement));
    if (daemon.history.confinement) row("", "history: " + describe(*daemon.history.confinement));
  }

  void write_daemon(const client::Status& daemon) {
    using Number = std::optional<std::uint64_t>;
    const auto number = [](Number value) { return value ? std::to_string(*value) : ""; };
    const auto size = [](Number bytes) { return format_size(bytes.value_or(0)); };
    const auto count = [](Number value, std::string_view noun) {
      return plural(value.value_or(0), noun);
    };
    const auto state = [](auto value) { return std::string(value ? to_text(*value) : ""); };
    row("store", fmt::format("{}, {}, last change #{}", count(daemon.nodes, "node"),
                             size(daemon.tree_bytes), number(daemon.seq)));
    row("clients", fmt::format("{}, {}, {}", count(daemon.connections, "connection"),
                               plural(daemon.watches.value_or(0), "watch", "watches"),
                               count(daemon.transactions, "open transaction")));
    row("since start",
        fmt::format("{}, {}, {}, {}", count(daemon.requests, "request"),
                    count(daemon.commits, "change"), count(daemon.conflicts, "conflict"),
                    count(daemon.rejected_writes, "rejected write")));
    row("journal", fmt::format("{} of {} in {}", size(daemon.journal_bytes),
                               size(daemon.journal_limit_bytes), health_.journal_dir));
    const client::Status::History& history = daemon.history;
    row("history",
        !history.repository
            ? state(history.state)
            : fmt::format("{}, {} behind, {} in {}", state(history.state),
                          count(history.lag, "change"),
                          health_.is_state_dir_hung
                              ? "unknown size"
                              : format_size(history_disk_usage(health_.location.history_dir)),
                          *history.repository));
    row("daemon", fmt::format("version {}, pid {}, supervisor {}, {}", daemon.version.value_or(""),
                              number(daemon.pid), state(daemon.supervisor),
                              count(daemon.restarts, "restart")));
  }

  void write_replicator(const client::ReplicatorStatus& replicator) {
    const std::optional<double> lag = replicator.lag_seconds;
    const bool is_ha = replicator.is_ha_member();
    row(is_ha ? "HA store" : "replication",
        replicator.error
            ? *replicator.error
            : fmt::format("{}, etcd {}{}",
                          is_ha ? describe_ha_member(replicator) : replicator.role.value_or(""),
                          replicator.etcd.value_or(""),
                          lag ? fmt::format(", lag {:.1f} s", *lag) : ""));
  }

  Output& out_;
  const HealthSnapshot& health_;
};

/// Returns the problems of the selected store and of this host's HA store, most severe first.
std::vector<Problem> find_all_problems(const HealthSnapshot& health) {
  std::vector<Problem> problems = find_problems(health);
  if (!health.ha_store) return problems;
  for (Problem& problem : find_problems(*health.ha_store)) {
    if (!problem.kind.name.starts_with("ha-")) problem.message.insert(0, "HA store: ");
    problems.push_back(std::move(problem));
  }
  std::ranges::stable_sort(problems, {}, [](const Problem& each) { return each.kind.severity; });
  return problems;
}

Json problems_json(const std::vector<Problem>& problems) {
  Json list = Json::array();
  for (const Problem& problem : problems) {
    list.push_back(
        {{"problem", problem.kind.name},
         {"severity", to_string(problem.kind.severity)},
         {"time", problem.time_us == 0 ? Json() : Json(reader::format_utc_time(problem.time_us))},
         {"message", problem.message},
         {"advice", problem.advice}});
  }
  return list;
}

}  // namespace

int run(Context& context, const StatusOptions& options) {
  const auto health = take_health_snapshot(context.common);
  if (!health) return report(context, health.error());
  const auto& daemon = health->daemon;
  const auto history = inspect_history(*health).map_error([](Error error) {
    error.message = with_permission_hint(std::move(error.message));
    return error;
  });
  const auto problems = find_all_problems(*health);
  const auto ha_member = health->ha_store ? health->ha_store->replicator : std::nullopt;
  const Lines daemon_error{{"error", daemon ? "" : daemon.error().message}};
  const Lines history_error{{"error", history ? "" : history.error().message}};
  const auto sections = [&] {
    std::vector<std::pair<std::string, Lines>> result{
        {"daemon", daemon ? to_lines(*daemon) : daemon_error},
        {"journal", journal_lines(*health)},
        {"history", history ? history_lines(*history) : history_error}};
    if (health->replicator) result.emplace_back("replication", to_lines(*health->replicator));
    if (ha_member) result.emplace_back("HA store", to_lines(*ha_member));
    return result;
  };
  if (context.json()) {
    const auto& replicator = health->replicator;
    Json json;
    json["vxs_version"] = std::string(vxs::version());
    json["problems"] = problems_json(problems);
    json["daemon"] = daemon ? daemon_status_json(*daemon) : Json();
    json["daemon_error"] = daemon ? Json() : Json(daemon.error().message);
    json["journal"] = journal_files_json(*health);
    json["history"] = history ? history_files_json(*history) : Json();
    json["history_error"] = history ? Json() : Json(history.error().message);
    json["replication"] = replicator ? replication_status_json(*replicator) : Json();
    json["ha_store"] = ha_member ? replication_status_json(*ha_member) : Json();
    context.out.write(json_line("status", json));
  } else if (options.all) {
    write_problems(context.out, problems, health->permission_errors.empty(), ~std::size_t{0});
    for (const auto& [name, lines] : sections()) write_section(context.out, name, lines);
  } else {
    write_problems(context.out, problems, health->permission_errors.empty(), kMaxProblemRows);
    SummaryWriter(context.out, *health).write(history);
  }
  context.out.flush();
  for (const std::string& denied : health->permission_errors) print_error(denied);
  if (!daemon && !history && !health->is_ha_store()) return kExitUnavailable;
  if (std::ranges::any_of(problems, &Problem::is_critical)) return kExitFailure;
  return health->permission_errors.empty() ? kExitOk : kExitUnavailable;
}

Command status_command() {
  Command command(
      "status",
      "Show the daemon's health and current problems\n\n"
      "Lists problems with advice, most severe first, then summarises the store, clients, journal "
      "and history. Exits with status 1 if a problem is critical.");
  StatusOptions& options = command.runs<StatusOptions>(run);
  command.add("--all", &options.all, "Show every problem and every status field");
  command.uses_pager = [&options] { return options.all; };
  command.examples = {"vxs status", "vxs status --all --json"};
  return command;
}

}  // namespace vxs::tools
