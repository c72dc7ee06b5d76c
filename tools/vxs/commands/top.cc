// `vxs top`: ranks clients by their requests to the running daemon, and clients or paths by their
// number of changes in the history.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/top_requests.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/expired.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct TopOptions {
  std::string by = "client";  ///< "client", "command" or "path"
  std::string since, until;
  std::uint64_t limit = 20;  ///< 0: no limit
  bool changes_only = false;
};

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

/// Returns the number of requests that a commit counts but does not list ("… and 12 more").
std::uint64_t count_unlisted_requests(const reader::HistoryCommit& commit) {
  std::uint64_t count = 0;
  for (const auto& request : commit.message.requests) count += request.unlisted_count();
  return count;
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

  /// Records `count` changes. Must be called in order from newest to oldest. `is_coalesced` means
  /// that only the last of them was made at `time_us`, so the others do not count for the peak.
  void add(std::int64_t time_us, std::uint64_t count, bool is_coalesced = false) {
    constexpr std::int64_t kMicrosPerSecond = 1'000'000;
    if (changes == 0) last_us = time_us;
    if (time_us / kMicrosPerSecond != first_us / kMicrosPerSecond) current_second_count = 0;
    first_us = time_us;
    changes += count;
    current_second_count += is_coalesced ? 1 : count;
    peak = std::max(peak, current_second_count);
  }

  [[nodiscard]] const std::pair<const std::string, std::uint64_t>& top_entry() const {
    return *std::ranges::max_element(breakdown, {}, [](const auto& entry) { return entry.second; });
  }
};
using Tallies = std::unordered_map<std::string, Tally>;

class Top {
 public:
  Top(Context& context, const TopOptions& options, const reader::Repository& repository)
      : context_(context),
        options_(options),
        repository_(repository),
        labels_(repository),
        by_path_(options.by == "path") {}

  Result<void> count() {
    const auto head = VXS_TRY(repository_.main_head());
    reader::LogFilter filter;
    VXS_TRY(set_range(repository_, options_.since, options_.until, filter));
    std::uint64_t remaining = options_.since.empty() ? kDefaultCommitCount : ~std::uint64_t{0};
    filter.index_visitor = [&](const reader::IndexedRecord& record) {
      const bool is_added = remaining > 1 && try_add_from_index(record);
      if (is_added) --remaining;
      return is_added;
    };
    counted_ = filter.range();
    VXS_TRY(reader::walk_log(repository_, head, filter, [&](const auto& entry) {
      add(entry.commit);
      if (--remaining == 0) counted_.after_seq = entry.commit.message.newest_seq();
      return remaining > 0;
    }));
    if (tallies_.empty()) return no_results(repository_, counted_, "no writes found in this range");
    return {};
  }

  Result<void> print() {
    std::vector<const Tallies::value_type*> rows;
    for (const auto& tally : tallies_) {
      if (!tally.second.breakdown.empty()) rows.push_back(&tally);
    }
    std::ranges::sort(rows, [](const auto* a, const auto* b) {
      return std::tie(b->second.changes, a->first) < std::tie(a->second.changes, b->first);
    });
    if (options_.limit != 0 && rows.size() > options_.limit) rows.resize(options_.limit);
    std::vector<reader::HistoryCommit> commits;
    for (const auto* const row : rows) {
      auto commit = VXS_TRY(reader::read_commit(repository_, row->second.newest_commit));
      name_width_ = std::max(name_width_, display_name(commit, row->first).size());
      commits.push_back(std::move(commit));
    }
    if (!context_.json()) print_header();
    for (std::size_t i = 0; i < rows.size(); ++i)
      print(commits[i], rows[i]->first, rows[i]->second);
    return note_expired(context_, repository_, counted_);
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
    add(record.id, record.time_us, guest->second, keys[1].text, 1);
    return true;
  }

  void add(const reader::HistoryCommit& commit) {
    const reader::CommitRequests parsed = reader::parse_requests(commit);
    const DomId domid = reader::domain_of(commit).value_or(0);
    if (parsed.category == "gap" || parsed.category == "snapshot") guests_.clear();
    if (!commit.domain_event().empty()) guests_.erase(domid);
    if (parsed.requests.empty()) return;
    std::string writer = writer_key(commit);
    if (options_.by == "command" && writer.ends_with(']')) {
      writer.resize(std::min(writer.rfind('['), writer.size()));  // Remove the process ID.
    }
    // Do not cache the author of a squashed or aggregate commit: the author may be an earlier
    // instance of the domain.
    if (domid != 0 && !commit.enclosing_range) guests_[domid] = writer;
    const std::uint64_t unlisted_count = parsed.complete ? 0 : count_unlisted_requests(commit);
    if (!by_path_ && unlisted_count != 0) tallies_[writer].add(commit.time_us, unlisted_count);
    changes_ += unlisted_count;
    for (const store::RequestTrailer& request : commit.message.requests) {
      if (request.is_listed() && !request.implicit) {
        add(commit.id, commit.time_us, writer, request.path, request.repeat_count());
      }
    }
  }

  /// `count` is more than 1 for the coalesced writes of an aggregate commit.
  void add(const store::ObjectId& commit, std::int64_t time_us, std::string_view writer,
           std::string_view path, std::uint64_t count) {
    if (last_us_ == 0) last_us_ = time_us;
    first_us_ = time_us;
    Tally& tally = tallies_[key_.assign(by_path_ ? path : writer)];
    if (tally.newest_commit.is_null()) tally.newest_commit = commit;
    tally.add(time_us, count, /*is_coalesced=*/true);
    tally.breakdown[key_.assign(by_path_ ? writer : path)] += count;
    changes_ += count;
  }

  void print_header() {
    context_.out.write(fmt::format("{} from {} to {}\n", plural(changes_, "change"),
                                   format_timestamp_ms(first_us_), format_timestamp_ms(last_us_)));
    TerminalLine(context_.out)
        .write(Colour::kBold,
               fmt::format(" CHANGES    PEAK/S  {:<{}}  {}", by_path_ ? "PATH" : "CLIENT",
                           name_width_, by_path_ ? "TOP CLIENT" : "TOP PATH"));
    context_.out.write("\n");
  }

  /// Converts a writer key or a path to its display form, such as "web1 (dom7)" or
  /// "web1:data/load".
  std::string display_name(const reader::HistoryCommit& commit, const std::string& key) {
    if (key.starts_with('.')) return key.substr(1);
    if (key.starts_with('/') || key.starts_with('@')) return labels_.path(commit, key);
    const auto domid = parse_integer<DomId>(key.substr(0, key.find('#')));
    return labels_.label(commit, domid.value_or(0));
  }

  void print(const reader::HistoryCommit& commit, const std::string& key, const Tally& tally) {
    const auto& [top_key, top_changes] = tally.top_entry();
    if (context_.json()) {
      Json json{{"group_by", by_path_ ? "path" : "author"},
                {"author", display_name(commit, by_path_ ? top_key : key)},
                {"path", by_path_ ? key : top_key},
                {"change_count", tally.changes},
                {"pair_change_count", top_changes},
                {"peak_per_second", tally.peak},
                {"start_time", reader::format_utc_time(tally.first_us)},
                {"end_time", reader::format_utc_time(tally.last_us)}};
      context_.out.write(json_line("top", std::move(json)));
      return;
    }
    TerminalLine line(context_.out);
    line.write(Colour::kNone, fmt::format("{:>8}  {:>8}  ", tally.changes, tally.peak));
    line.write(Colour::kCyan, fmt::format("{:<{}}", display_name(commit, key), name_width_));
    line.write(Colour::kNone, "  " + display_name(commit, top_key));
    context_.out.write("\n");
  }

  Context& context_;
  const TopOptions& options_;
  const reader::Repository& repository_;
  reader::VmLabels labels_;
  bool by_path_;
  std::size_t name_width_ = 20;  ///< width of the CLIENT or PATH column; grows to fit
  reader::ChainQuery counted_;   ///< the range that count() covered
  Tallies tallies_;
  /// The writer_key() of each guest at the current position of the walk.
  std::unordered_map<DomId, std::string> guests_;
  std::string key_;  ///< reused to avoid an allocation for each lookup
  std::uint64_t changes_ = 0;
  std::int64_t first_us_ = 0, last_us_ = 0;
};

int run(Context& context, const TopOptions& options) {
  const auto repository = open_history(context);
  std::optional<Top> top;
  Result<void> status;
  if (repository) {
    status = top.emplace(context, options, *repository).count();
  } else {
    status = tl::make_unexpected(repository.error());
  }
  // The request counters describe the present, and are worth showing even without a history.
  const bool is_usage_error = !status && status.error().kind == Error::Kind::kInvalid;
  const bool has_requests = !options.changes_only && options.by != "path" &&
                            options.until.empty() && !is_usage_error &&
                            print_top_requests(context, options.limit);
  if (status) {
    if (has_requests && !context.json()) context.out.write("\n");
    status = top->print();
  }
  return status ? kExitOk : report(context, status.error());
}

}  // namespace

Command top_command() {
  Command command(
      "top",
      "Show the busiest clients or paths\n\n"
      "The first table shows each client's current request rate, including reads. It needs a "
      "running daemon, and is omitted with --by path or --until. The second table shows the number "
      "of changes and the peak rate for each client (a VM or process) or each path.");
  TopOptions& options = command.runs<TopOptions>(run);
  command.add("--by", &options.by, "Group by client (default), command or path")
      .takes("KEY")
      .one_of({"client", "command", "path"});
  command
      .add("--since", &options.since,
           "Count changes after this revision (default: the last 10,000 commits)")
      .takes("REV");
  command.add("--until", &options.until, "Count changes up to this revision").takes("REV");
  command
      .add("-n,--limit", &options.limit, "Show at most COUNT rows per table (default: 20; 0: all)")
      .takes("COUNT");
  command.add("--changes", &options.changes_only, "Show only the changes, not the requests");
  command.use_pager();
  command.examples = {"vxs top", "vxs top --since 1h", "vxs top --by path -n 5"};
  return command;
}

}  // namespace vxs::tools
