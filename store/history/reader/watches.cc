#include "store/history/reader/watches.hh"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "store/base/checksum_line.hh"
#include "store/base/read_text.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {

/// The log in one commit.
struct StoredWatchLog {
  CommitHead commit;
  WatchLogHeader header;
  std::string newest;
};

namespace {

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

/// Returns the log of a commit that is shortly after record `seq`, or that of the head.
Result<OptionalWatchLog> find_watch_log_after(const Repository& repository, const ObjectId& head,
                                              Seq seq) {
  const Seq head_seq = VXS_TRY(read_commit_head(repository, head)).seq;
  const Seq distance = head_seq - std::min(head_seq, seq);
  for (Seq margin = 64; margin != 0 && margin < distance; margin *= 4) {
    std::optional<CommitHead> found;
    const ChainQuery query{.after_seq = seq, .up_to_seq = seq + margin};
    VXS_TRY(walk_chain(repository, head, query, [&](const CommitHead& commit, const std::string&) {
      // Other commits need not carry the pending events.
      if (!commit.is_after_seq) found = commit;
      return !found;
    }));
    if (found) return find_watch_log(repository, *found);
  }
  return find_newest_watch_log(repository, head);
}

// The limits of a bounded search, in watches. Reading a thousand takes a few milliseconds.
constexpr std::int64_t kWatchesAtEnd = 2000;
constexpr std::int64_t kWatchesInTotal = 4000;
constexpr std::int64_t kWatchesPerEntry = 8;
/// The number of records after an entry that count as its surroundings.
constexpr Seq kSurroundingRecords = 256;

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

bool has_untrusted_watches(const Repository& repository, Seq seq) {
  constexpr std::uintmax_t kMaxBytes = 1U << 20U;
  const std::string path = repository.path() + '/' + std::string(kPendingWatchesFile);
  std::error_code error;  // The size is then the maximum, as for a device or FIFO.
  if (repository.trusts_index() || std::filesystem::file_size(path, error) > kMaxBytes)
    return false;
  const auto text = read_text(path);
  return text && last_watch_seq(verify_checksum(*text).contents) > seq;
}

WatchChanges::WatchChanges(const Repository& repository, const ObjectId& head, LogFilter range,
                           Predicate accepts, bool is_bounded)
    : repository_(repository),
      head_(head),
      range_(std::move(range)),
      accepts_(std::move(accepts)),
      is_bounded_(is_bounded),
      unread_seq_(range_.up_to_seq.value_or(~Seq{0})) {}

Result<std::optional<WatchChange>> WatchChanges::take_after(Seq position) {
  spent_ -= kWatchesPerEntry;
  while (unread_seq_ >= position && unread_seq_ > range_.after_seq &&
         (found_.empty() || found_.begin()->first <= unread_seq_)) {
    VXS_TRY(read_more(position));
  }
  if (found_.empty()) return std::nullopt;
  const auto newest = found_.begin();
  if (newest->first > position) return std::move(found_.extract(newest).mapped());
  if (newest->first == position && newest->second.kind == WatchEvent::Kind::kRelease)
    found_.erase(newest);
  return std::nullopt;
}

Result<void> WatchChanges::read_more(Seq position) {
  if (is_bounded_ && spent_ > kWatchesAtEnd) {
    const bool gives_up = position == 0 || spent_ > kWatchesInTotal;
    if (gives_up || unread_seq_ - position > kSurroundingRecords) {
      skipped_seq_ = std::max(skipped_seq_, unread_seq_);
      unread_seq_ = gives_up ? std::max<Seq>(position, 1) - 1 : position + kSurroundingRecords;
      log_.reset();
      return {};
    }
  }
  Seq end_seq = unread_seq_;
  if (!log_ && range_.until_us) {
    const Seq last_seq = VXS_TRY(last_seq_within(repository_, head_, range_));
    end_seq = std::min(end_seq, last_seq);
  }
  auto log = VXS_TRY(log_ ? find_previous_watch_log(repository_, *log_)
                          : find_watch_log_after(repository_, head_, end_seq));
  // Only the head can have events that are later than its commit.
  if (!log || (range_.since_us && log->commit.id != head_ &&
               log->commit.latest_time < *range_.since_us / kSecondUs)) {
    unread_seq_ = 0;
    return {};
  }
  if (log->header.start < unread_seq_) {
    const auto periods = VXS_TRY(replay_watch_log(repository_, *log));
    for (const WatchPeriod& period : periods) add(period);
    spent_ += std::ssize(periods);
    unread_seq_ = log->header.start;
  }
  log_ = std::make_shared<const StoredWatchLog>(*std::move(log));
  return {};
}

void WatchChanges::add(const WatchPeriod& period) {
  using enum WatchEvent::Kind;
  const WatchEvent& watch = period.start;
  if ((watch.kind == kOmit || watch.kind == kLost) && watch.seq <= unread_seq_ &&
      (!period.end || period.end->seq > range_.after_seq)) {
    omissions_.try_emplace(watch.guest, watch);
  }
  if (!watch.is_watch()) return;
  const auto add_change = [&](const WatchChange& change) {
    if (change.seq <= unread_seq_ && range_.includes(change.seq, change.time_us) &&
        accepts_(watch, change))
      found_.try_emplace(change.seq, change).first->second.watches.push_back(watch);
  };
  // Each log repeats the registrations that are still in effect.
  if (watch.kind == kWatch && !found_.contains(watch.seq)) add_change({watch.seq, watch.time_us});
  if (const auto& end = period.end;
      end && (end->cause == kUnwatch || end->cause == kClose || end->cause == kRelease))
    add_change({end->seq, end->time_us, end->cause});
}

}  // namespace vxs::store::reader
