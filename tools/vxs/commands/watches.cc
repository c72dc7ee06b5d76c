// `vxs watches`: lists the watches of the running daemon, or those in the history.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/result.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"
#include "store/history/reader/vm.hh"
#include "store/history/reader/watches.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/matching_watches.hh"
#include "tools/vxs/commits/watch_matcher.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/context/moment.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/selection/author_filter.hh"

namespace vxs::tools {
namespace {

constexpr const char* kEndedWatchesHint = "use --all to include those that have ended";

struct WatchesOptions {
  std::string path, revision;
  std::vector<std::string> author;
  bool all = false;

  [[nodiscard]] bool lists_all() const { return all || (!author.empty() && revision.empty()); }
};

/// Returns the display name of the client, such as "xl[812]", "web1 (dom7)" or "dom0 kernel".
/// `labels` caches the names of domains.
std::string client_name(const client::Watcher& watcher, xs_handle* store,
                        std::map<DomId, std::string>& labels) {
  if (!watcher.command.empty()) return fmt::format("{}[{}]", watcher.command, watcher.pid);
  if (watcher.domid == 0) return "dom0 kernel";
  const auto [label, inserted] = labels.try_emplace(watcher.domid);
  if (inserted) {
    const auto value =
        client::read_node(store, xen::domain_path(static_cast<DomId>(watcher.domid), "name"));
    label->second = reader::vm_label(value && *value ? display_value(**value) : "", watcher.domid);
  }
  return label->second;
}

std::string watch_revision(Seq seq, bool is_exact) {
  return fmt::format("#{}{}", seq, is_exact ? "" : "?");
}

/// Without `with_ends`, the third cell of each row must be empty.
Table make_watch_table(bool with_ends) {
  return Table(with_ends ? "{CLIENT:<}  {FROM:<}  {UNTIL:<}  {PATH}"
                         : "{CLIENT:<}  {FROM:<}  {}{PATH}");
}

/// Never truncates a path.
void print_watch_table(Output& out, const Table& table) {
  write_line(out, {Colour::kBold, table.heading()});
  for (const Table::Row& row : table.rows()) {
    const Table::Row cells = table.pad(row);
    out.write(Colour::kCyan, cells[0]);
    out.write(Colour::kYellow, cells[1] + cells[2]);
    out.write(cells[3] + '\n');
  }
}

using WatchStarts = std::map<std::pair<ConnectionId, std::string>, std::string>;

/// Returns the FROM column of the current watches, by connection and path.
Result<WatchStarts> read_watch_starts(Context& context) {
  if (const auto& daemon = context.source.daemon(); daemon && !daemon->history_repository)
    return WatchStarts();
  context.limits.depend_on_past();  // The daemon supplies the watches themselves.
  const auto repository = VXS_TRY(open_history(context));
  const auto head = VXS_TRY(repository.main_head());
  const auto events = VXS_TRY(reader::read_watches_at(repository, head, {}));
  WatchStarts starts;
  if (!events) return starts;
  for (const store::WatchEvent& event : *events) {
    if (!event.is_watch()) continue;
    const auto [start, is_new] = starts.try_emplace(
        {event.connection, event.path},
        watch_revision(event.seq, event.kind == store::WatchEvent::Kind::kWatch));
    // The history has no tokens, which distinguish the watches of a connection on one path.
    if (!is_new && !start->second.ends_with('?')) start->second += '?';
  }
  return starts;
}

std::string describe_event_counts(const client::Watcher& watcher) {
  const auto& events = watcher.events;
  std::string text = fmt::format("{} delivered", events.sent);
  const auto add = [&](std::uint64_t count, std::string_view name) {
    if (count != 0) text += fmt::format(", {} {}", count, name);
  };
  add(events.merged, "merged");
  add(events.coalesced, "coalesced");
  add(events.dropped, "dropped");
  add(events.unread, "unread");
  return text;
}

Json watcher_json(const client::Watcher& watcher, const std::string& name) {
  Json json;
  add_bytes(json, "client", name);
  json["connection"] = watcher.connection;
  json["domid"] = watcher.domid;
  json["pid"] = watcher.pid == 0 ? Json() : Json(watcher.pid);
  json["path"] = watcher.path;
  add_bytes(json, "token", watcher.token);
  json["triggers_on"] = watcher.is_descendant ? "removal" : "change";
  json["delivered"] = watcher.events.sent;
  json["merged"] = watcher.events.merged;
  json["coalesced"] = watcher.events.coalesced;
  json["dropped"] = watcher.events.dropped;
  json["unread"] = watcher.events.unread;
  return json;
}

int list_live_watches(Context& context, const WatchesOptions& options) {
  const auto location = context.source.configured_location();
  if (!location) return report(context, location.error());
  const auto target = parse_live_path(options.path);
  if (!target) return report(context, target.error());
  const auto store = client::open_store(location->socket);
  if (!store) return report(context, store.error());
  std::string path = target->path;
  if (!target->vm.empty()) {
    const std::string domain_path = find_domain_path(store->get(), target->vm);
    if (domain_path.empty()) {
      return report(context, {Error::Kind::kNotFound, 0,
                              fmt::format("no running VM matches '{}'", target->vm)});
    }
    path = domain_path + target->path;
  }
  auto watchers = client::query_watchers(location->socket, path);
  if (!watchers) return report(context, watchers.error());
  if (watchers->empty()) {
    return report(context, not_found("no watches match " + path, kEndedWatchesHint));
  }
  std::map<DomId, std::string> labels;
  if (context.json()) {
    for (const client::Watcher& watcher : *watchers) {
      context.out.write(
          json_line("watch", watcher_json(watcher, client_name(watcher, store->get(), labels))));
    }
    return kExitOk;
  }
  WatchStarts starts = read_watch_starts(context).value_or(WatchStarts{});
  Table table = make_watch_table(false);
  std::map<ConnectionId, StyledText> totals;
  for (const client::Watcher& watcher : *watchers) {
    const std::string name = escape_line_breaks(client_name(watcher, store->get(), labels));
    table.add(name, starts.try_emplace({watcher.connection, watcher.path}, "?").first->second, "",
              watcher.path);
    totals[watcher.connection] = {watcher.events.dropped == 0 ? Colour::kNone : Colour::kRed,
                                  fmt::format("  {}: {}", name, describe_event_counts(watcher))};
  }
  print_watch_table(context.out, table);
  context.out.write("\nEvents for all watches of each connection:\n");
  for (const auto& [connection, line] : totals) write_hanging(context.out, line, 0);
  return kExitOk;
}

/// Returns how a watch ended. "unknown" means that the history lost track of it.
std::string_view watch_end_reason(const reader::WatchPeriod::End& end) {
  switch (end.cause) {
    case store::WatchEvent::Kind::kUnwatch:
      return "removed";
    case store::WatchEvent::Kind::kClose:
    case store::WatchEvent::Kind::kRelease:
      return "closed";
    default:
      return "unknown";
  }
}

/// Selects and prints watches from the history.
class RecordedWatchList {
 public:
  /// An empty path selects all watches.
  RecordedWatchList(WatchFormatter& formatter, ResolvedPath path, AuthorFilter author)
      : formatter_(formatter), path_(std::move(path)), author_(std::move(author)) {}

  void add(const reader::WatchPeriod& period) {
    const store::WatchEvent& event = period.start;
    if (event.seq > path_.vm.to_seq || (period.end && period.end->seq < path_.vm.from_seq)) return;
    if (event.is_watch() && !has_path(event)) return;
    if (event.kind != store::WatchEvent::Kind::kLost && !has_author(event)) {
      has_unknown_client_ |= event.client.command == store::kUnknownWatcher;
    } else if (event.is_watch()) {
      periods_.push_back(period);
    } else if (std::string note = formatter_.omission(event); !note.empty()) {
      notes_.push_back(std::move(note));
    }
  }

  [[nodiscard]] bool empty() const noexcept { return periods_.empty(); }

  void print(Context& context, bool with_ends) {
    std::ranges::stable_sort(periods_, {}, [](const auto& period) { return period.start.seq; });
    if (context.json()) {
      for (const auto& period : periods_) print_json(context.out, period);
    } else if (!empty()) {
      print_table(context.out, with_ends);
    }
    if (has_unknown_client_ && empty()) {
      notes_.emplace_back("the clients of some watches were not recorded; see --by unknown");
    }
    context.out.flush();
    for (const std::string& note : notes_) {
      if (context.json()) {
        context.out.write(json_line("watch_note", {{"message", note}}));
      } else {
        print_error("note: " + note);
      }
    }
  }

 private:
  [[nodiscard]] bool has_path(const store::WatchEvent& watch) const {
    return path_.path.empty() || watch_covers(watch, path_.path) ||
           watch_is_within(watch, path_.path);
  }

  [[nodiscard]] bool has_author(const store::WatchEvent& event) {
    const store::WatchClient& client = event.client;
    return author_.selects_all() ||
           author_.matches(formatter_.client(event), client.domid, event.seq) ||
           (!client.tool.empty() && author_.matches(client.tool, client.domid, event.seq));
  }

  void print_json(Output& out, const reader::WatchPeriod& period) {
    const auto& end = period.end;
    Json json = formatter_.json(period.start);
    json["end_seq"] = end ? Json(end->seq) : Json();
    json["end_time"] = end ? Json(reader::format_utc_time(end->time_us)) : Json();
    json["end_reason"] = end ? Json(watch_end_reason(*end)) : Json();
    out.write(json_line("recorded_watch", json));
  }

  void print_table(Output& out, bool with_ends) {
    Table table = make_watch_table(with_ends);
    for (const auto& [watch, end] : periods_) {
      const auto until = end ? watch_revision(end->seq, watch_end_reason(*end) != "unknown") : "-";
      table.add(escape_line_breaks(formatter_.client(watch)),
                watch_revision(watch.seq, watch.kind == store::WatchEvent::Kind::kWatch),
                with_ends ? until : "", WatchFormatter::path(watch));
    }
    print_watch_table(out, table);
  }

  WatchFormatter& formatter_;
  const ResolvedPath path_;
  const AuthorFilter author_;
  std::vector<reader::WatchPeriod> periods_;
  std::vector<std::string> notes_;
  bool has_unknown_client_ = false;
};

/// Adds the watches at `revision`, which resolved to `commit`. Returns false if none were recorded.
Result<bool> add_watches_at(RecordedWatchList& list, const reader::Repository& repository,
                            const reader::Revision& revision, const reader::HistoryCommit& commit) {
  // Watches also change between commits.
  reader::WatchPoint point{commit.message.newest_seq()};
  if (revision.kind == reader::Revision::Kind::kHead) point = {};
  if (revision.kind == reader::Revision::Kind::kSeq) point.seq = revision.seq;
  if (revision.kind == reader::Revision::Kind::kTime) {
    const auto position =
        VXS_TRY(reader::locate_time(repository, revision.from_us, revision.to_us));
    point.time_us = revision.to_us;
    if (position.next) point.max_seq = position.next->seq;
  }
  const auto head = VXS_TRY(repository.main_head());
  const auto events = VXS_TRY(reader::read_watches_at(repository, head, point));
  if (!events) return false;
  for (const store::WatchEvent& event : *events) list.add({event});
  return true;
}

Result<void> list_recorded_watches(Context& context, const WatchesOptions& options) {
  const auto repository = VXS_TRY(open_history(context));
  const bool has_revision = !options.revision.empty();
  const Moment moment = VXS_TRY(select_moment(context, repository, options.revision));
  const reader::Revision& revision = moment.revision;
  const store::ObjectId& id = moment.commit;
  const auto commit = VXS_TRY(reader::read_commit(repository, id));
  auto path =
      VXS_TRY(options.path.empty() ? ResolvedPath{} : resolve_path(repository, id, options.path));
  auto author = VXS_TRY(AuthorFilter::resolve(repository, options.author));
  reader::VmLabels labels(repository);
  WatchFormatter formatter(commit, labels);
  RecordedWatchList list(formatter, std::move(path), std::move(author));
  const bool all = options.lists_all();
  const auto add = [&](const reader::WatchPeriod& period) { list.add(period); };
  const bool is_recorded = VXS_TRY(all ? reader::walk_watches(repository, id, add)
                                       : add_watches_at(list, repository, revision, commit));
  if (!is_recorded) {
    return reader::missing_moment(
        fmt::format("cannot list watches: they were not recorded {}",
                    has_revision ? "at this revision" : "in this history"),
        "query a host that records them, or a log that includes watch requests");
  }
  list.print(context, all);
  if (!list.empty()) return all ? note_missing(context, repository, {}) : Result<void>{};
  if (!commit.source().has_times())
    return reader::missing_moment("cannot list watches: the source has only nodes",
                                  "query a history or a log");
  std::string message = "no matching watches";
  if (!options.path.empty()) {
    const std::string hint = vm_path_hint(repository, options.path);
    if (!hint.empty()) return not_found(message + " on the path " + options.path, hint);
  }
  if (!has_revision && !repository.trusts_index()) {
    message += fmt::format(" up to #{}, where this copy ends", commit.message.newest_seq());
  }
  if (all) return no_results(repository, {}, message);
  return has_revision ? not_found(message + " at this revision")
                      : not_found(message, kEndedWatchesHint);
}

int run(Context& context, const WatchesOptions& options) {
  if (!options.path.empty() && options.author.empty() && options.revision.empty() && !options.all &&
      !context.common.names_other_history() && !context.source.is_stock_daemon()) {
    return list_live_watches(context, options);
  }
  const auto result = list_recorded_watches(context, options);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command watches_command() {
  Command command(
      "watches",
      "List current and past watches\n\n"
      "Shows each watch with its client and the revision at which it was registered. Without --at, "
      "--by implies --all, so it also finds a client that has exited.\n\n"
      "With only a PATH, queries the running daemon instead of the history, and shows how many "
      "events were delivered, merged, coalesced or dropped on each connection.");
  WatchesOptions& options = command.runs<WatchesOptions>(run);
  command.add("PATH", &options.path, "Show only watches that cover this node or are below it");
  add_by_option(command, options.author);
  add_at_option(command, options.revision);
  command.add("-a,--all", &options.all, "Include watches that have ended").excludes("--at");
  command.use_pager();
  command.needs = [&options] {
    return kReadsHistory.claiming(options.lists_all() ? Claim::kOwnStatus : Claim::kState);
  };
  command.examples = {"vxs watches web1:device/vif/0/state", "vxs watches --by xl",
                      "vxs watches --all web1:device", "vxs watches @releaseDomain --at 83"};
  return command;
}

}  // namespace vxs::tools
