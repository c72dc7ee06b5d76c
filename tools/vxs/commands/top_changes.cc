#include "tools/vxs/commands/top_changes.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Number of recent commits that are counted if --since is not given.
constexpr std::uint64_t kDefaultCommitCount = 10'000;

/// Returns a key for the author of a commit: "7#161" (domid and incarnation) for a guest, or a dot
/// followed by the display name, such as ".xl[812]". VM names are resolved only for the rows that
/// are printed, because the lookup costs more than the counting.
std::string writer_key(const reader::HistoryCommit& commit) {
  const auto domid = reader::domain_of(commit);
  if (!domid) return ".daemon";
  const reader::CommitConnection connection = reader::connection_of(commit);
  if (!connection.command.empty()) {
    return '.' + escape_line_breaks(format_process(connection, commit.started_by()));
  }
  if (*domid == 0) return ".dom0 kernel";
  const auto incarnation = commit.message.incarnation;
  return fmt::format("{}#{}", *domid, incarnation ? std::to_string(*incarnation) : "");
}

/// Statistics for one writer or one path.
struct Tally {
  std::uint64_t changes = 0;
  std::int64_t first_us = 0, last_us = 0;
  store::ObjectId newest_commit;  ///< used to look up the VM's name
  /// Changes per path (for a writer) or per writer (for a path).
  std::map<std::string, std::uint64_t, std::less<>> breakdown;
  std::uint64_t peak = 0;                  ///< highest number of changes in one second
  std::uint64_t current_second_count = 0;  ///< changes in the second that contains first_us

  /// Records `count` changes. Must be called in order from newest to oldest. Only the last of them
  /// was made at `time_us`, so the others do not count for the peak.
  void add(std::int64_t time_us, std::uint64_t count) {
    constexpr std::int64_t kMicrosPerSecond = 1'000'000;
    if (changes == 0) last_us = time_us;
    if (time_us / kMicrosPerSecond != first_us / kMicrosPerSecond) current_second_count = 0;
    first_us = time_us;
    changes += count;
    ++current_second_count;
    peak = std::max(peak, current_second_count);
  }

  [[nodiscard]] const std::pair<const std::string, std::uint64_t>& top_entry() const {
    return *std::ranges::max_element(breakdown, {}, [](const auto& entry) { return entry.second; });
  }
};
using Tallies = std::unordered_map<std::string, Tally>;

class Top {
 public:
  Top(Context& context, const reader::Repository& repository, const Selection& selection,
      ChangeGrouping grouping)
      : context_(context),
        repository_(repository),
        selection_(selection),
        labels_(repository),
        by_path_(grouping == ChangeGrouping::kPath),
        by_command_(grouping == ChangeGrouping::kCommand) {}

  Result<void> count() {
    const auto head = VXS_TRY(repository_.main_head());
    reader::LogFilter filter = selection_.filter();
    std::uint64_t remaining = selection_.has_start() ? ~std::uint64_t{0} : kDefaultCommitCount;
    if (selection_.is_range_only()) {
      filter.index_visitor = [&](const reader::IndexedRecord& record) {
        const bool is_added = remaining > 1 && try_add_from_index(record);
        if (is_added) --remaining;
        return is_added;
      };
    }
    counted_ = filter.range();
    Result<bool> is_added;
    VXS_TRY(reader::walk_log(repository_, head, filter, [&](const auto& commit) {
      is_added = add_if_selected(commit);
      if (is_added && *is_added && --remaining == 0)
        counted_.after_seq = commit.message.newest_seq();
      return is_added && remaining > 0;
    }));
    VXS_TRY(is_added);
    if (!tallies_.empty()) return {};
    return no_results(repository_, counted_, selection_.describe_empty("writes"));
  }

  Result<void> print(std::uint64_t limit) {
    std::vector<const Tallies::value_type*> rows;
    rows.reserve(tallies_.size());
    for (const auto& tally : tallies_) rows.push_back(&tally);
    std::ranges::sort(rows, [](const auto* a, const auto* b) {
      return std::tie(b->second.changes, a->first) < std::tie(a->second.changes, b->first);
    });
    if (limit != 0 && rows.size() > limit) rows.resize(limit);
    Table table(by_path_ ? "{CHANGES:>8}  {PEAK/S:>8}  {PATH:<20}  {TOP CLIENT}"
                         : "{CHANGES:>8}  {PEAK/S:>8}  {CLIENT:<20}  {TOP PATH}");
    for (const auto* const row : rows) {
      const auto& [key, tally] = *row;
      const auto commit = VXS_TRY(reader::read_commit(repository_, tally.newest_commit));
      if (context_.json()) {
        print_json(commit, key, tally);
      } else {
        table.add(tally.changes, tally.peak, display_name(commit, key),
                  display_name(commit, tally.top_entry().first));
      }
    }
    if (!context_.json()) print_table(context_.out, table);
    return note_missing(context_, repository_, counted_);
  }

 private:
  /// Fast path for the most common commit, a single write by a guest. The index has all the
  /// required data except the guest's incarnation, which comes from `guests_`. Returns false if the
  /// caller must read the commit instead.
  bool try_add_from_index(const reader::IndexedRecord& record) {
    using Kind = store::CommitKey::Kind;
    const auto& keys = record.keys;
    if (keys.size() != 2 || keys[0].kind != Kind::kDomain || keys[1].kind != Kind::kNodeWritten)
      return false;
    const auto guest = guests_.find(parse_integer<DomId>(keys[0].text).value_or(0));
    if (guest == guests_.end()) return false;
    add(record.id, record.time_us, guest->second, std::array{keys[1].text}, 1);
    return true;
  }

  Result<bool> add_if_selected(const reader::HistoryCommit& commit) {
    const bool is_selected = VXS_TRY(selection_.matches(commit));
    if (!is_selected) return false;
    const DomId domid = reader::domain_of(commit).value_or(0);
    if (commit.message.gap || !commit.message.reason.empty()) guests_.clear();  // A snapshot.
    if (!commit.domain_event().empty()) guests_.erase(domid);
    std::string writer = writer_key(commit);
    if (const std::size_t pid = writer.rfind('['); by_command_ && pid != std::string::npos)
      writer.erase(pid, writer.rfind(']') + 1 - pid);
    const auto paths = VXS_TRY(selected_paths(commit));
    // Do not cache the author of a squashed or aggregate commit: the author may be an earlier
    // instance of the domain.
    if (domid != 0 && !paths.empty() && !commit.enclosing_range) guests_[domid] = writer;
    const auto& requests = commit.message.requests;
    add(commit.id, commit.time_us, writer, paths,
        requests.size() == 1 ? requests.front().repeat_count() : 1);
    return true;
  }

  /// Returns the selected paths that the commit lists or, failing that, the first that it changed.
  Result<std::set<std::string>> selected_paths(const reader::HistoryCommit& commit) const {
    std::set<std::string> paths;
    for (const store::RequestTrailer& request : commit.message.requests) {
      if (request.is_listed() && !request.implicit &&
          selection_.contains(request.path, commit.seq()))
        paths.emplace(request.path);
    }
    if (!paths.empty() || commit.message.requests.empty()) return paths;
    VXS_TRY(for_each_change(repository_, commit, selection_.root(), [&](const auto& change) {
      if (selection_.contains(change.path, commit.seq())) paths.insert(change.path);
      return paths.empty();
    }));
    if (paths.empty()) paths.emplace(selection_.root());
    return paths;
  }

  /// Counts one change or, for the coalesced writes of an aggregate commit, `count` changes.
  template <typename Paths>
  void add(const store::ObjectId& commit, std::int64_t time_us, std::string_view writer,
           const Paths& paths, std::uint64_t count) {
    // The records of an aggregate commit are older than the commits before it.
    last_us_ = std::max(last_us_, time_us);
    first_us_ = changes_ == 0 ? time_us : std::min(first_us_, time_us);
    changes_ += count;
    if (paths.empty()) ++unranked_;
    bool is_first = true;
    for (const std::string_view path : paths) {
      Tally& tally = tallies_[key_.assign(by_path_ ? path : writer)];
      if (tally.newest_commit.is_null()) tally.newest_commit = commit;
      if (std::exchange(is_first, false) || by_path_) tally.add(time_us, count);
      tally.breakdown[key_.assign(by_path_ ? writer : path)] += count;
    }
  }

  void print_table(Output& out, const Table& table) const {
    out.write(fmt::format("{} from {} to {}\n", plural(changes_, "change"),
                          format_timestamp_ms(first_us_), format_timestamp_ms(last_us_)));
    write_heading(out, table);
    for (const Table::Row& row : table.rows()) write_row(out, table.pad(row), {{2, Colour::kCyan}});
    if (unranked_ == 0) return;
    write_line(out,
               {Colour::kDim, table.line(unranked_, "") + "(domain events and internal commits)"});
  }

  /// Converts a writer key or a path to its display form, such as "web1 (dom7)" or
  /// "web1:data/load".
  std::string display_name(const reader::HistoryCommit& commit, const std::string& key) {
    if (key.starts_with('.')) return key.substr(1);
    if (key.starts_with('/') || key.starts_with('@')) return labels_.path(commit, key);
    const auto domid = parse_integer<DomId>(key.substr(0, key.find('#')));
    return labels_.label(commit, domid.value_or(0));
  }

  void print_json(const reader::HistoryCommit& commit, const std::string& key, const Tally& tally) {
    const auto& [top_key, top_changes] = tally.top_entry();
    Json json{{"group_by", by_path_ ? "path" : "author"},
              {"author", display_name(commit, by_path_ ? top_key : key)},
              {"path", by_path_ ? key : top_key},
              {"change_count", tally.changes},
              {"pair_change_count", top_changes},
              {"peak_per_second", tally.peak},
              {"start_time", reader::format_utc_time(tally.first_us)},
              {"end_time", reader::format_utc_time(tally.last_us)}};
    context_.out.write(json_line("top", std::move(json)));
  }

  Context& context_;
  const reader::Repository& repository_;
  const Selection& selection_;
  reader::VmLabels labels_;
  bool by_path_, by_command_;
  reader::ChainQuery counted_;  ///< the range that count() covered
  Tallies tallies_;
  /// The writer_key() of each guest at the current position of the walk.
  std::unordered_map<DomId, std::string> guests_;
  std::string key_;  ///< reused to avoid an allocation for each lookup
  std::uint64_t changes_ = 0;
  std::uint64_t unranked_ = 0;  ///< the changes that no request made
  std::int64_t first_us_ = 0, last_us_ = 0;
};

}  // namespace

Result<void> print_top_changes(Context& context, const reader::Repository& repository,
                               const Selection& selection, ChangeGrouping grouping,
                               std::uint64_t limit) {
  Top top(context, repository, selection, grouping);
  VXS_TRY(top.count());
  return top.print(limit);
}

}  // namespace vxs::tools
