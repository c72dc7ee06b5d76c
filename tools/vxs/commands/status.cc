// `vxs status`: prints the current problems and a summary of the daemon, journal and history.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "store/base/byte_size.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/status_history.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/diagnosis/failed_vms.hh"
#include "tools/vxs/health/health_snapshot.hh"
#include "tools/vxs/health/problems.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

struct StatusOptions {
  bool all = false;      ///< print every status field
  bool history = false;  ///< print only the reach, size and limits of the history
};

/// Returns every field. One that was not reported is null.
template <typename AnyStatus>
Json status_json(const AnyStatus& status) {
  Json json;
  AnyStatus::for_each_field(
      status, [&]<typename T>(const client::Field& field, const std::optional<T>& value) {
        Json& entry = json[field.name];
        if (!value) return;
        if constexpr (std::is_enum_v<T>) {
          entry = to_text(*value);
        } else if constexpr (std::is_same_v<T, client::Timestamp>) {
          entry = reader::format_utc_time(value->us);
        } else if constexpr (std::is_same_v<T, client::DomainList>) {
          entry = value->domids;
        } else if constexpr (std::is_same_v<T, client::Text>) {
          entry = or_null(*value);
        } else {
          entry = *value;
        }
      });
  return json;
}

/// The history as found on disk, whether or not a daemon is running.
struct HistoryFiles {
  std::string repository;
  Seq seq = 0;
  std::string commit{};      ///< empty if there are no commits
  std::int64_t time_us = 0;  ///< of `commit`
  std::uint64_t packs = 0, size_bytes = 0;
  std::optional<store::MissingPeriod> last_gap{};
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
    const auto newest = VXS_TRY(reader::read_commit_head(repository, *head));
    history.time_us = reader::time_reached(repository, newest).value_or(commit.time_us);
  } else if (head.error().kind != Error::Kind::kNotFound) {
    return tl::make_unexpected(head.error());
  }
  history.packs = count_files(location.history_dir + "/objects/pack", "pack-", ".pack").count;
  history.size_bytes = history_disk_usage(location.history_dir);
  return history;
}

Json history_files_json(const HistoryFiles& history, const std::optional<HistoryReach>& reach) {
  return {
      {"repository", or_null(history.repository)},
      {"seq", history.seq},
      {"commit", or_null(history.commit)},
      {"time", history.commit.empty() ? Json() : Json(reader::format_utc_time(history.time_us))},
      {"last_gap_time",
       history.last_gap ? Json(reader::format_utc_time(history.last_gap->recorded_us)) : Json()},
      {"since", reach ? Json(reader::format_utc_time(reach->usage.since_us)) : Json()},
      {"projected_days", reach && reach->projection ? Json(reach->projection->days) : Json()},
      {"packs", history.packs},
      {"size_bytes", history.size_bytes}};
}

FileTotals count_journal_files(const HealthSnapshot& health, std::string_view prefix) {
  return health.is_state_dir_hung ? FileTotals() : count_files(health.journal_dir, prefix, "");
}

Json journal_files_json(const HealthSnapshot& health) {
  const FileTotals segments = count_journal_files(health, "segment-");
  const FileTotals checkpoints = count_journal_files(health, "checkpoint-");
  return {{"directory", or_null(health.journal_dir)},
          {"segments", segments.count},
          {"checkpoints", checkpoints.count},
          {"size_bytes", segments.bytes + checkpoints.bytes}};
}

std::string format_value(const Json& value) {
  if (!value.is_array()) return value.is_string() ? value.get<std::string>() : serialise(value);
  std::string text;
  for (const Json& element : value) text += (text.empty() ? "" : " ") + format_value(element);
  return text.empty() ? "none" : text;
}

/// Prints the fields that are not null, or `error` if there is one.
void write_section(Output& out, std::string_view name, Json fields, const Json& error = {}) {
  if (!error.is_null()) fields["error"] = error;
  if (fields.is_null()) return;
  out.write(Colour::kBold, name);
  out.write("\n");
  for (const auto& [key, value] : fields.items()) {
    if (value.is_null()) continue;
    std::string label = key + ':';
    std::ranges::replace(label, '_', '-');
    out.write(fmt::format("  {:<28} {}", label, format_value(value)));
    if (key.ends_with("bytes") && value >= 1024) {
      out.write(" (" + format_size(value.get<std::uint64_t>()) + ")");
    }
    out.write("\n");
  }
}

constexpr std::size_t kColumns = 79;

/// Wraps `text` into lines of at most kColumns bytes. The first line starts with `prefix`, and the
/// others are indented.
std::vector<std::string> wrap_text(std::string_view prefix, std::string_view text) {
  std::vector<std::string> lines{std::string(prefix)};
  bool line_has_words = false;
  const std::string masked = mask_command_spaces(std::string(text));
  while (!text.empty()) {
    const auto rest = std::string_view(masked).substr(masked.size() - text.size());
    const std::size_t end = std::min(rest.find(' '), text.size());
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

/// `complete` is false if some checks were skipped.
void write_problems(const Context& context, const std::vector<Problem>& problems, bool complete) {
  Output& out = context.out;
  if (problems.empty() && complete) out.write(Colour::kGreen, "No problems found.\n");
  if (problems.empty() && !complete)
    out.write("No problems found, but some checks were skipped.\n");
  for (const Problem& problem : problems) {
    const auto message = wrap_text("! ", printable(problem.message));
    const auto advice = wrap_text("  ", printable(problem.advice));
    for (const auto& line : message) {
      out.write(problem.is_critical() ? Colour::kRed : Colour::kYellow, line);
      out.write("\n");
    }
    for (const auto& line : advice) out.write(line + "\n");
  }
  out.write("\n");
}

/// False if Xen does not let the daemon list the domains.
bool sees_zombies(const client::Status& daemon) { return !daemon.rings || daemon.zombie_domains; }

/// Prints one row for each component, truncated at the terminal's width.
class SummaryWriter {
 public:
  SummaryWriter(const Context& context, const HealthSnapshot& health)
      : out_(context.out), common_(context.common), health_(health) {}

  void write(const Result<HistoryFiles>& history) {
    if (health_.daemon) {
      write_daemon(*health_.daemon);
      write_confinement(*health_.daemon);
    } else if (health_.is_ha_store()) {
      row("history", history ? describe_history(*history) : "none on this host");
    } else if (health_.is_witness()) {
      row("daemon", "none: this machine is a witness");
    } else if (health_.is_state_dir_hung) {
      row("history", history.error().text());
    } else {
      const FileTotals segments = count_journal_files(health_, "segment-");
      row("journal", fmt::format("{}, {} in {}", plural(segments.count, "segment"),
                                 format_size(segments.bytes), health_.journal_dir));
      row("history", history ? describe_history(*history) : history.error().text());
    }
    if (!health_.daemon) write_retention();
    if (health_.replicator) write_replicator(*health_.replicator);
    if (health_.pool) row("pool", health_.pool->summary());
    if (const auto& ha = health_.ha_store; ha && ha->replicator) write_replicator(*ha->replicator);
    advise("Run 'vxs status --all' for details.");
  }

 private:
  void row(std::string_view name, const std::string& text) {
    TerminalLine line(out_);
    line.write(Colour::kBold, fmt::format("{:<13}", name));
    line.write(Colour::kNone, text);
    out_.write("\n");
  }

  /// Prints a row with a command, which must not be truncated.
  void advise(const std::string& text) {
    out_.write(fmt::format("{:<13}{}\n", "", with_source(common_, text, Subject::kHost)));
  }

  [[nodiscard]] static std::string describe_history(const HistoryFiles& history) {
    if (history.commit.empty()) return fmt::format("no commits in {}", history.repository);
    return fmt::format("last change #{} at {} in {}", history.seq,
                       reader::format_local_time(history.time_us), history.repository);
  }

  void write_retention() {
    if (const auto& reach = health_.history_reach) {
      row("retention", fmt::format("{} now; {}", reach->format_age(), reach->format_projection()));
    }
  }

  void write_confinement(const client::Status& daemon) {
    const auto describe = [](const client::Words& words) {
      return words.empty() ? "off" : fmt::format("{}", fmt::join(words, " "));
    };
    row("users", "daemon: " + daemon.user.value_or("unknown") +
                     (daemon.history_user ? ", history: " + *daemon.history_user : ""));
    row("confinement",
        "daemon: " + (daemon.confinement ? describe(*daemon.confinement) : "unknown"));
    if (daemon.history_confinement) row("", "history: " + describe(*daemon.history_confinement));
  }

  void write_daemon(const client::Status& daemon) {
    using Number = std::optional<std::uint64_t>;
    const auto number = [](Number value) { return value ? std::to_string(*value) : "?"; };
    const auto size = [](Number bytes) { return bytes ? format_size(*bytes) : "? bytes"; };
    const auto count = [](Number value, std::string_view noun) {
      return value ? plural(*value, noun) : fmt::format("? {}s", noun);
    };
    const auto state = [](auto value) { return std::string(value ? to_text(*value) : "unknown"); };
    row("store", fmt::format("{}, {}, last change #{}", count(daemon.nodes, "node"),
                             size(daemon.tree_bytes), number(daemon.seq)));
    row("clients",
        fmt::format("{}, {}, {}", count(daemon.connections, "connection"),
                    daemon.watches ? plural(*daemon.watches, "watch", "watches") : "? watches",
                    count(daemon.open_transactions, "open transaction")));
    if (daemon.oldest_transaction_ms) {
      advise(fmt::format(
          "oldest transaction open for {}; see 'vxs top transactions'",
          format_elapsed(static_cast<std::int64_t>(*daemon.oldest_transaction_ms * 1000))));
    }
    row("since start",
        fmt::format("{}, {}, {}, {}", count(daemon.requests, "request"),
                    count(daemon.commits, "change"), count(daemon.conflicts, "conflict"),
                    count(daemon.rejected_writes, "rejected write")));
    if (daemon.unrecorded_transactions.value_or(0) != 0) {
      row("", count(daemon.unrecorded_transactions, "failed transaction") +
                  " not recorded: low journal space");
    }
    if (daemon.omitted_refusals.value_or(0) != 0)
      row("", count(daemon.omitted_refusals, "refused request") + " omitted from the history");
    row("journal", fmt::format("{} of {} in {}", size(daemon.journal_bytes),
                               size(daemon.journal_limit_bytes), health_.journal_dir));
    row("history",
        !daemon.history_repository
            ? state(daemon.history_state)
            : fmt::format("{}, {} behind, {} in {}", state(daemon.history_state),
                          count(daemon.history_lag_records, "change"),
                          health_.is_state_dir_hung
                              ? "unknown size"
                              : format_size(history_disk_usage(health_.location.history_dir)),
                          *daemon.history_repository));
    write_retention();
    row("daemon", fmt::format("version {}, pid {}, supervisor {}, {}", daemon.version.value_or(""),
                              number(daemon.pid), state(daemon.supervisor),
                              count(daemon.restarts, "restart")));
    if (!sees_zombies(daemon)) row("", "cannot check for zombie domains");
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
  const CommonOptions& common_;
  const HealthSnapshot& health_;
};

/// Returns the problems of the selected store and of this host's HA store, most severe first.
std::vector<Problem> find_all_problems(CommonOptions common, const HealthSnapshot& health) {
  std::vector<Problem> problems = find_problems(health);
  for (Problem& problem : problems) problem.advice = with_source(common, problem.advice);
  if (!health.ha_store) return problems;
  common.state_dir = kHaStateDir;  // This also selects the HA store's socket.
  for (Problem& problem : find_problems(*health.ha_store)) {
    if (!problem.kind.name.starts_with("ha-")) problem.message.insert(0, "HA store: ");
    problem.advice = with_source(common, problem.advice);
    problems.push_back(std::move(problem));
  }
  std::ranges::stable_sort(problems, {}, [](const Problem& each) { return each.kind.severity; });
  return problems;
}

Result<void> write_history_summary(Context& context, const reader::Repository& repository,
                                   const HistoryFiles& history, bool is_live) {
  const auto oldest = VXS_TRY(reader::oldest_commit(repository));
  const auto source = VXS_TRY(reader::history_source(repository));
  const auto describe = [&](Seq seq, std::int64_t time_us) {
    return fmt::format("#{}{}", seq,
                       source.has_times() ? " at " + reader::format_local_time(time_us) : "");
  };
  const auto row = [&](std::string_view name, const std::string& text) {
    context.out.write(Colour::kBold, fmt::format("{:<13}", name));
    context.out.write(text + '\n');
  };
  const char* const kind = is_live ? "being recorded" : "a copy";
  const auto& copy = context.source.copy();
  row("history", fmt::format("{} in {}", source.is_ingested() ? "ingested" : kind,
                             copy ? copy->directory : context.common.repository));
  row("first change", describe(oldest.seq, oldest.time_us) +
                          (oldest.is_boundary ? "; older history is missing" : ""));
  row("last change", describe(history.seq, history.time_us));
  row("size", format_size(history.size_bytes));
  row("", copy ? with_source(context.common, "Run 'vxs pool status' for the health of the hosts.")
               : fmt::format("Run '{} status' for the status of this host.",
                             command_prefix(context.common, Subject::kHost)));
  return {};
}

/// Returns the object of `status --json` without any findings.
Json empty_status_json(const CommonOptions& common) {
  Json json{{"vxs_version", std::string(vxs::version())},
            {"command_prefix", command_prefix(common, Subject::kHistory)},
            {"copied_hosts", Json::array()},
            {"problems", Json::array()}};
  for (const char* field :
       {"daemon", "daemon_error", "journal", "history", "history_error", "replication", "ha_store"})
    json[field] = Json();
  return json;
}

std::vector<std::string> copied_hosts(const HealthSnapshot& health) {
  if (!health.location.is_in_pool || health.is_state_dir_hung) return {};
  return client::CopyPaths{health.location.socket, health.location.copies_dir}.hosts();
}

/// Describes only the history that -R or --host selects. This host's problems do not apply to it.
Result<void> print_repository_status(Context& context, const StatusOptions& options) {
  bool is_live = false;
  const auto repository = VXS_TRY(open_history(context, &is_live));
  HealthSnapshot health;
  health.location = VXS_TRY(context.source.location());
  inspect_history_files(health);
  const HistoryFiles history = VXS_TRY(inspect_history(health));
  if (!context.json() && !options.all)
    return write_history_summary(context, repository, history, is_live);
  Json json = empty_status_json(context.common);
  if (context.source.copy()) json["copied_hosts"] = copied_hosts(health);
  json["daemon_error"] = "not queried, because a repository is selected";
  json["journal"] = journal_files_json(health);
  json["history"] = history_files_json(history, health.history_reach);
  if (context.json()) {
    context.out.write(json_line("status", json));
  } else {
    write_section(context.out, "history", json["history"]);
  }
  return {};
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

int run(Context& context, const StatusOptions& options) {
  if (options.history || context.common.names_other_history() ||
      (context.source.is_subquery() && !context.source.conversion_note().empty())) {
    const auto printed =
        options.history ? print_history_status(context) : print_repository_status(context, options);
    return printed ? kExitOk : report(context, printed.error());
  }
  auto health = take_health_snapshot(context.common, client::Publish::kYes);
  if (!health) return report(context, health.error());
  health->failed_vms = find_failed_vms(*health, client::Publish::kYes);
  const auto& daemon = health->daemon;
  const auto history = inspect_history(*health).map_error(with_permission_hint);
  const auto problems = find_all_problems(context.common, *health);
  const auto ha_member = health->ha_store ? health->ha_store->replicator : std::nullopt;
  const auto& replicator = health->replicator;
  const bool is_complete = health->permission_errors.empty() && (!daemon || sees_zombies(*daemon));
  Json json = empty_status_json(context.common);
  json["copied_hosts"] = copied_hosts(*health);
  json["problems"] = problems_json(problems);
  json["daemon"] = daemon ? status_json(*daemon) : Json();
  json["daemon_error"] = daemon ? Json() : Json(daemon.error().text());
  json["journal"] = journal_files_json(*health);
  json["history"] = history ? history_files_json(*history, health->history_reach) : Json();
  json["history_error"] = history ? Json() : Json(history.error().text());
  json["replication"] = replicator ? status_json(*replicator) : Json();
  json["ha_store"] = ha_member ? status_json(*ha_member) : Json();
  if (context.json()) {
    context.out.write(json_line("status", json));
  } else if (options.all) {
    write_problems(context, problems, is_complete);
    write_section(context.out, "daemon", json["daemon"], json["daemon_error"]);
    write_section(context.out, "journal", json["journal"]);
    write_section(context.out, "history", json["history"], json["history_error"]);
    write_section(context.out, "replication", json["replication"]);
    write_section(context.out, "HA store", json["ha_store"]);
  } else {
    write_problems(context, problems, is_complete);
    SummaryWriter(context, *health).write(history);
  }
  context.out.flush();
  for (const Error& denied : health->permission_errors) print_error(denied);
  if (!daemon && !history && !health->is_ha_store() && !health->is_witness())
    return kExitUnavailable;
  if (std::ranges::any_of(problems, &Problem::is_critical)) return kExitFailure;
  return health->permission_errors.empty() ? kExitOk : kExitUnavailable;
}

}  // namespace

Command status_command() {
  Command command(
      "status",
      "Show the daemon's health and current problems\n\n"
      "Lists problems with advice, most severe first, then summarises the store, clients, journal "
      "and history. Exits with status 1 if a problem is critical.");
  StatusOptions& options = command.runs<StatusOptions>(run);
  command.add("--all", &options.all, "Show every status field");
  command
      .add("--history", &options.history,
           "Show the history's reach, size, growth, limits, holes and pinned periods")
      .excludes("--all");
  command.uses_pager = [&options] { return options.all; };
  command.needs = [&options] {
    return (options.history ? kReadsOnlyRealHistory : kReadsHistory).claiming(Claim::kOwnStatus);
  };
  command.examples = {"vxs status", "vxs status --history", "vxs status --all --json"};
  return command;
}

}  // namespace vxs::tools
