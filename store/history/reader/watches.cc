#include "store/history/reader/watches.hh"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "store/base/checksum_line.hh"
#include "store/base/read_text.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

/// The log in one commit.
struct StoredWatchLog {
  CommitHead commit;
  WatchLogHeader header;
  std::string newest;
};
using OptionalWatchLog = std::optional<StoredWatchLog>;

Result<OptionalWatchLog> find_watch_log(const Repository& repository, const CommitHead& commit) {
  std::string text = VXS_TRY(TreeView(repository, commit.tree).read_file(kWatchLogFile));
  if (text.empty()) return std::nullopt;
  const auto header = WatchLogHeader::parse(text);
  if (!header) return damaged("cannot parse the watch log of commit " + commit.id.hex());
  return StoredWatchLog{commit, *header, std::move(text)};
}

/// Like find_watch_log(), but adds the pending events if `id` is the head.
Result<OptionalWatchLog> find_newest_watch_log(const Repository& repository, const ObjectId& id) {
  const CommitHead commit = VXS_TRY(read_commit_head(repository, id));
  auto log = VXS_TRY(find_watch_log(repository, commit));
  // Like the index, the file is not covered by commit IDs.
  if (!log || !repository.trusts_index()) return log;
  const auto text = read_text(repository.path() + '/' + std::string(kPendingWatchesFile));
  if (!text || repository.main_head() != id) return log;
  const Seq written_seq = std::max(log->header.start, last_watch_seq(log->newest));
  if (const CheckedContents file = verify_checksum(*text); file.is_verified()) {
    log->newest += select_watch_lines(file.contents, written_seq, ~Seq{0});
  } else {
    WatchEvent{.seq = commit.seq + 1, .kind = WatchEvent::Kind::kLost}.append_to(log->newest);
  }
  return log;
}

/// Returns the newest retained log from before the compaction that started `log`.
Result<OptionalWatchLog> find_previous_watch_log(const Repository& repository,
                                                 const StoredWatchLog& log) {
  const Seq start = log.header.start;
  Result<OptionalWatchLog> previous = std::nullopt;
  if (start == 0) return previous;
  const auto visit = [&](const CommitHead& commit, const std::string&) {
    auto found = find_watch_log(repository, commit);
    if (found && *found && (*found)->header.start >= start) return true;
    previous = std::move(found);
    return false;
  };
  VXS_TRY(walk_chain(repository, log.commit.id, {.up_to_seq = log.header.previous}, visit));
  return previous;
}

/// Names the unknown owners of watches from snapshots, if they have registered another watch since.
void identify_watchers(std::vector<WatchPeriod>& periods) {
  std::map<ConnectionId, const WatchEvent*> next_watch;
  for (std::size_t i = periods.size(); i-- > 0;) {
    auto& [event, end] = periods[i];
    if (event.kind == WatchEvent::Kind::kWatch) next_watch[event.connection] = &event;
    if (event.kind != WatchEvent::Kind::kFound || event.client.command != kUnknownWatcher) continue;
    const WatchEvent* next = next_watch[event.connection];
    if (next != nullptr && (!end || next->seq <= end->seq)) event.client = next->client;
  }
}

Result<std::vector<WatchPeriod>> replay_watch_log(const Repository& repository,
                                                  const StoredWatchLog& log) {
  std::vector<WatchPeriod> periods;
  WatchPeriod::End current;
  WatchReplay replay([&](std::size_t id) { periods[id].end = current; });
  const auto apply = [&](std::string_view line) {
    WatchEvent event = WatchEvent::parse(line);
    current = {event.kind, event.seq, event.time_us};
    if (replay.apply(event, periods.size())) periods.push_back({std::move(event)});
  };
  for (std::uint64_t number = 0; number < log.header.parts; ++number) {
    const std::string path = watch_log_part_path(number);
    const std::string text = VXS_TRY(TreeView(repository, log.commit.tree).read_file(path));
    if (text.empty()) return damaged("cannot find " + path + " in commit " + log.commit.id.hex());
    for_each_watch_line(text, apply);
  }
  for_each_watch_line(log.newest, apply);
  identify_watchers(periods);
  return periods;
}

}  // namespace

Result<std::optional<std::vector<WatchEvent>>> read_watches_at(const Repository& repository,
                                                               const ObjectId& newest,
                                                               WatchPoint point) {
  auto log = VXS_TRY(find_newest_watch_log(repository, newest));
  while (log && log->header.start > point.seq) {
    log = VXS_TRY(find_previous_watch_log(repository, *log));
  }
  if (!log) return std::nullopt;
  const auto has_happened = [&](const auto& event) {
    return event.seq <= point.seq ||
           (point.time_us && event.time_us <= *point.time_us && event.seq <= point.max_seq);
  };
  std::vector<WatchEvent> events;
  auto periods = VXS_TRY(replay_watch_log(repository, *log));
  for (auto& [start, end] : periods) {
    if (has_happened(start) && !(end && has_happened(*end))) events.push_back(std::move(start));
  }
  return events;
}

Result<bool> walk_watches(const Repository& repository, const ObjectId& newest,
                          const std::function<void(const WatchPeriod&)>& visit) {
  using Key = std::tuple<Seq, ConnectionId, std::uint64_t, DomId>;
  std::set<Key> in_later_log;
  auto log = VXS_TRY(find_newest_watch_log(repository, newest));
  const bool is_recorded = log.has_value();
  for (bool is_newest = true; log; is_newest = false) {
    std::set<Key> inherited;
    auto periods = VXS_TRY(replay_watch_log(repository, *log));
    for (WatchPeriod& period : periods) {
      const WatchEvent& event = period.start;
      const Key key(event.seq, event.connection, event.number, event.guest);
      if (event.seq <= log->header.start) inherited.insert(key);
      if (in_later_log.contains(key)) continue;
      if (!period.end && !is_newest) {
        period.end = {WatchEvent::Kind::kLost, log->commit.seq, log->commit.time_us};
      }
      visit(period);
    }
    in_later_log = std::move(inherited);
    log = VXS_TRY(find_previous_watch_log(repository, *log));
  }
  return is_recorded;
}

}  // namespace vxs::store::reader
