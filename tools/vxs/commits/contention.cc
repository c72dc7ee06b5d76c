#include "tools/vxs/commits/contention.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "store/base/plural.hh"
#include "store/history/reader/races.hh"
#include "tools/vxs/commits/coverage.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Without a start or a filter on nodes, only this many records are searched for suspicions.
constexpr Seq kSuspicionRecords = 20'000;

struct CollisionKind {
  std::size_t column = 0;
  std::string_view name, verb;
};
constexpr CollisionKind kConflictKind{0, "conflict", "lost to"};
constexpr CollisionKind kOverwriteKind{1, "overwrite", "overwrote"};
constexpr CollisionKind kSuspicionKind{2, "suspicion", "wrote just after"};

/// The collisions of one kind between two authors. Process IDs are ignored, because each run of a
/// command or script has a new one.
struct CollidingPair {
  CollisionKind kind;
  std::string author, other_author;
  std::uint64_t count = 0;
  Seq last_seq = 0;
  std::string client, other_client;  ///< The processes in the last collision.
};

struct ContendedPath {
  std::string path, label;
  std::array<std::uint64_t, 3> counts{};  ///< by CollisionKind::column
  Seq last_seq = 0;
  std::int64_t start_us = 0, end_us = 0;
  std::vector<CollidingPair> pairs;
};

class ContentionCounter {
 public:
  ContentionCounter(const reader::Repository& repository, const LogQuery& query)
      : query_(query), labels_(repository) {}

  Result<void> count(const reader::LogFilter& filter) {
    const auto head = VXS_TRY(labels_.repository().main_head());
    Result<void> status;
    VXS_TRY(reader::walk_log(labels_.repository(), head, filter, [&](const auto& commit) {
      status = add_transaction(commit);
      return status.has_value();
    }));
    return status;
  }

  /// Returns a note if it searched only a part of the range, and otherwise "".
  Result<std::string> count_suspicions() {
    const reader::Repository& repository = labels_.repository();
    reader::LogFilter range = query_.filter;
    std::string note;
    // A copy, such as a report, has sparse sequence numbers, and is read completely in any case.
    if (!query_.has_start && !query_.may_contain && repository.trusts_index()) {
      const auto head = VXS_TRY(repository.main_head());
      const Seq last = VXS_TRY(reader::last_seq_within(repository, head, range));
      if (last > kSuspicionRecords) {
        range.after_seq = last - kSuspicionRecords;
        note = fmt::format(
            "suspected races up to #{} were not counted; use '--since 0', a VM or a path to "
            "include "
            "them",
            range.after_seq);
      }
    }
    const auto accepts = [&](const store::CommitKey& key) {
      return !query_.may_contain || query_.may_contain(key);
    };
    const auto visit = [&](const reader::HistoryCommit& commit,
                           const reader::Race& race) -> Result<void> {
      if (query_.matches && !VXS_TRY(query_.matches(commit))) return {};
      add(commit,
          {.path = race.path,
           .client = commit_client(race.other, labels_),
           .author = commit_author(race.other, labels_)},
          kSuspicionKind);
      return {};
    };
    VXS_TRY(reader::RaceFinder(repository).walk_suspicions(range, accepts, visit));
    return note;
  }

  /// Returns the paths and their pairs, the most frequent first.
  std::vector<ContendedPath> take_ranking() {
    std::vector<ContendedPath> rows;
    for (auto& [key, row] : paths_) {
      std::ranges::stable_sort(row.pairs, std::greater<>(), &CollidingPair::count);
      rows.push_back(std::move(row));
    }
    std::ranges::stable_sort(rows, std::greater<>(), [](const ContendedPath& row) {
      return row.counts[0] + row.counts[1] + row.counts[2];
    });
    return rows;
  }

 private:
  Result<void> add_transaction(const reader::HistoryCommit& commit) {
    if (query_.matches && !VXS_TRY(query_.matches(commit))) return {};
    const auto cause = VXS_TRY(find_cause(commit, labels_));
    if (cause) add(commit, *cause, kConflictKind);
    const auto overwritten = VXS_TRY(find_overwritten(commit, labels_));
    for (const Collision& collision : overwritten) add(commit, collision, kOverwriteKind);
    return {};
  }

  void add(const reader::HistoryCommit& commit, const Collision& collision,
           const CollisionKind& kind) {
    std::string label =
        collision.path.empty() ? "(unknown path)" : labels_.path(commit, collision.path);
    if (collision.is_duplicate_name) label += " (same name for two domains)";
    ContendedPath& row = paths_[{collision.path, label}];
    if (row.pairs.empty()) {
      row.path = collision.path;
      row.label = label;
      row.start_us = commit.time_us;
    }
    ++row.counts.at(kind.column);
    row.last_seq = std::max(row.last_seq, commit.seq());
    row.start_us = std::min(row.start_us, commit.time_us);
    row.end_us = std::max(row.end_us, commit.time_us);
    const std::string author = commit_author(commit, labels_);
    const auto pair = std::ranges::find_if(row.pairs, [&](const CollidingPair& known) {
      return std::tie(known.kind.column, known.author, known.other_author) ==
             std::tie(kind.column, author, collision.author);
    });
    if (pair == row.pairs.end()) {
      row.pairs.push_back({kind, author, collision.author, 1, commit.seq(),
                           commit_client(commit, labels_), collision.client});
    } else {
      ++pair->count;
    }
  }

  const LogQuery& query_;
  reader::VmLabels labels_;
  /// By path and label. The label separates VMs that had the same domid.
  std::map<std::pair<std::string, std::string>, ContendedPath> paths_;
};

Json contention_json(const ContendedPath& row) {
  Json collisions = Json::array();
  for (const CollidingPair& pair : row.pairs) {
    collisions.push_back({{"kind", pair.kind.name},
                          {"author", pair.author},
                          {"other_author", or_null(pair.other_author)},
                          {"count", pair.count},
                          {"last_seq", pair.last_seq}});
  }
  return {{"path", row.path},
          {"conflict_count", row.counts[kConflictKind.column]},
          {"overwrite_count", row.counts[kOverwriteKind.column]},
          {"suspicion_count", row.counts[kSuspicionKind.column]},
          {"last_seq", row.last_seq},
          {"start_time", reader::format_utc_time(row.start_us)},
          {"end_time", reader::format_utc_time(row.end_us)},
          {"collisions", std::move(collisions)}};
}

std::string describe_pair(const CollidingPair& pair) {
  std::string text =
      fmt::format("{} {} {} {}in #{}", pair.author, pair.kind.verb,
                  pair.other_author.empty() ? "an unknown client" : pair.other_author,
                  pair.count == 1 ? "" : fmt::format("{} times, last ", pair.count), pair.last_seq);
  if (pair.author != pair.other_author) return text;
  if (pair.client == pair.other_client) return text + " (both " + pair.client + ')';
  return fmt::format("{} ({}, {})", text, pair.client, pair.other_client);
}

void write_contention(Output& out, const Table& table, const ContendedPath& row) {
  constexpr std::size_t kMaxPairs = 5;
  constexpr std::size_t kPathColumn = 34;
  out.write(table.line(row.counts[0], row.counts[1], row.counts[2]));
  write_hanging(out, {Colour::kCyan, row.label}, kPathColumn);
  const auto write_detail = [&](std::string text) {
    out.write(std::string(kPathColumn + 2, ' '));
    write_hanging(out, {Colour::kNone, std::move(text)}, kPathColumn + 2);
  };
  for (std::size_t i = 0; i < std::min(row.pairs.size(), kMaxPairs); ++i) {
    write_detail(describe_pair(row.pairs[i]));
  }
  if (row.pairs.size() > kMaxPairs) {
    write_detail("… and " + plural(row.pairs.size() - kMaxPairs, "more pair"));
  }
}

}  // namespace

Result<void> print_contention(Context& context, const reader::Repository& repository,
                              const LogQuery& query, std::uint64_t limit) {
  ContentionCounter counter(repository, query);
  reader::LogFilter filter = query.filter;
  filter.source = reader::LogSource::kFailed;
  VXS_TRY(counter.count(filter));
  filter.source = reader::LogSource::kApplied;
  filter.only_overwrites = true;
  VXS_TRY(counter.count(filter));
  filter.source = reader::LogSource::kAll;
  const std::string note = VXS_TRY(counter.count_suspicions());

  std::vector<ContendedPath> rows = counter.take_ranking();
  if (rows.empty())
    return no_entries(repository, filter, query.no_matches + (note.empty() ? "" : "; " + note));
  if (limit != 0 && rows.size() > limit) rows.resize(limit);
  const Table table("{CONFLICTS:>}  {OVERWRITES:>}  {SUSPECTED:>}  {PATH AND CLIENTS}");
  if (!context.json()) write_heading(context.out, table);
  for (const ContendedPath& row : rows) {
    if (context.json()) {
      context.out.write(json_line("contention", contention_json(row)));
    } else {
      write_contention(context.out, table, row);
    }
  }
  if (!note.empty()) context.limits.add({Limit::Kind::kSearch, note});
  return note_coverage(context, repository, filter);
}

}  // namespace vxs::tools
