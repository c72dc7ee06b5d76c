// `vxs top`: ranks clients or paths by their number of changes.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/whole_number.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/life_text.hh"
#include "tools/vxs/since.hh"

namespace vxs::tools {
namespace {

/// Number of recent commits that are counted if --since is not given.
constexpr std::uint64_t kNewest = 10'000;

/// Returns a key for the author of a commit: "7#161" (domid and incarnation) for a guest, or a dot
/// followed by the display name, such as ".xl[812]". VM names are resolved only for the rows that
/// are printed, because the lookup costs more than the counting.
std::string writer_of(const reader::HistoryCommit& commit) {
  const auto domid = reader::domain_of(commit);
  if (!domid) return ".daemon";
  const reader::CommitConnection connection = reader::connection_of(commit);
  if (!connection.command.empty()) {
    return '.' + on_one_line(process_of(connection, commit.trailer("Started-By")));
  }
  if (*domid == 0) return ".dom0 kernel";
  return fmt::format("{}#{}", *domid, commit.trailer("Incarnation"));
}

/// Returns the number of requests that a coalesced entry represents: 118 for "… ×118", otherwise 1.
std::uint64_t times(const reader::CommitRequest& request) {
  constexpr std::string_view kTimes = "×";
  const std::size_t at = request.outcome.rfind(kTimes);
  if (at == std::string::npos) return 1;
  const std::string_view count = std::string_view(request.outcome).substr(at + kTimes.size());
  return reader::whole_number<std::uint64_t>(count).value_or(1);
}

/// Returns the number of requests that a commit counts but does not list ("… and 12 more").
std::uint64_t unlisted(const reader::HistoryCommit& commit) {
  constexpr std::string_view kAnd = "… and ";
  std::uint64_t count = 0;
  for (const auto& [key, value] : commit.trailers) {
    if (key != "Request" || !value.starts_with(kAnd)) continue;
    const std::string_view rest = std::string_view(value).substr(kAnd.size());
    count += reader::whole_number<std::uint64_t>(rest.substr(0, rest.find(' '))).value_or(0);
  }
  return count;
}

/// Statistics for one writer or one path.
struct Tally {
  std::uint64_t changes = 0;
  std::int64_t first_us = 0, last_us = 0;
  store::ObjectId newest;  ///< used to look up the VM's name
  /// Changes per path (for a writer) or per writer (for a path).
  std::map<std::string, std::uint64_t, std::less<>> parts;
  std::uint64_t peak = 0;         ///< highest number of changes in one second
  std::uint64_t this_second = 0;  ///< changes in the second that contains first_us

  /// Records `count` changes. Must be called in order from newest to oldest.
  void add(std::int64_t time_us, std::uint64_t count) {
    constexpr std::int64_t kSecond = 1'000'000;
    if (changes == 0) last_us = time_us;
    if (time_us / kSecond != first_us / kSecond) this_second = 0;
    first_us = time_us;
    changes += count;
    this_second += count;
    peak = std::max(peak, this_second);
  }

  [[nodiscard]] const std::pair<const std::string, std::uint64_t>& largest() const {
    return *std::ranges::max_element(parts, {}, [](const auto& part) { return part.second; });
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

  reader::ReadResult<void> count() {
    const auto head = repository_.main_head();
    if (!head) return tl::make_unexpected(head.error());
    reader::LogFilter filter;
    if (const auto set = set_range(repository_, options_.since, options_.until, filter); !set) {
      return set;
    }
    std::uint64_t left = options_.since.empty() ? kNewest : ~std::uint64_t{0};
    filter.skim = [&](const reader::IndexedRecord& record) {
      const bool is_added = left > 1 && add_guests_write(record);
      if (is_added) --left;
      return is_added;
    };
    return reader::walk_log(repository_, *head, filter, [&](const auto& entry) {
      add(entry.commit);
      return --left > 0;
    });
  }

  [[nodiscard]] bool empty() const noexcept { return tallies_.empty(); }

  reader::ReadResult<void> print() {
    std::vector<const Tallies::value_type*> rows;
    for (const auto& tally : tallies_) {
      if (!tally.second.parts.empty()) rows.push_back(&tally);
    }
    std::ranges::sort(rows, [](const auto* a, const auto* b) {
      return std::tie(b->second.changes, a->first) < std::tie(a->second.changes, b->first);
    });
    if (options_.limit != 0 && rows.size() > options_.limit) rows.resize(options_.limit);
    if (!context_.json()) print_head();
    for (const auto* const row : rows) {
      const auto commit = reader::read_commit(repository_, row->second.newest);
      if (!commit) return tl::make_unexpected(commit.error());
      print(*commit, row->first, row->second);
    }
    return {};
  }

 private:
  /// Fast path for the most common commit, a single write by a guest. The index has all the
  /// required data except the guest's incarnation, which comes from `guests_`. Returns false if the
  /// caller must read the commit instead.
  bool add_guests_write(const reader::IndexedRecord& record) {
    using Kind = store::CommitKey::Kind;
    const auto& keys = record.keys;
    if (keys.size() != 2 || keys[0].kind != Kind::kDomain || keys[1].kind != Kind::kWritten)
      return false;
    const auto guest = guests_.find(reader::whole_number<DomId>(keys[0].text).value_or(0));
    if (guest == guests_.end()) return false;
    add(record.id, record.time_us, guest->second, keys[1].text, 1);
    return true;
  }

  void add(const reader::HistoryCommit& commit) {
    const reader::CommitRequests said = reader::requests_of(commit);
    const DomId domid = reader::domain_of(commit).value_or(0);
    if (said.summary == "gap" || said.summary == "snapshot") guests_.clear();
    if (!commit.trailer("Domain-Event").empty()) guests_.erase(domid);
    if (said.requests.empty()) return;
    const std::string writer = writer_of(commit);
    // Do not cache the author of a squashed or aggregate commit: it may be an earlier instance.
    if (domid != 0 && !commit.fold) guests_[domid] = writer;
    const std::uint64_t more = said.complete ? 0 : unlisted(commit);
    if (!by_path_ && more != 0) tallies_[writer].add(commit.time_us, more);
    changes_ += more;
    for (const reader::CommitRequest& request : said.requests) {
      if (!request.implicit) add(commit.id, commit.time_us, writer, request.path, times(request));
    }
  }

  void add(const store::ObjectId& commit, std::int64_t time_us, std::string_view writer,
           std::string_view path, std::uint64_t count) {
    if (last_us_ == 0) last_us_ = time_us;
    first_us_ = time_us;
    Tally& tally = tallies_[key_.assign(by_path_ ? path : writer)];
    if (tally.newest.is_null()) tally.newest = commit;
    tally.add(time_us, count);
    tally.parts[key_.assign(by_path_ ? writer : path)] += count;
    changes_ += count;
  }

  void print_head() {
    context_.out.write(fmt::format("{} change{} from {} to {}\n", changes_,
                                   changes_ == 1 ? "" : "s", to_millisecond(first_us_),
                                   to_millisecond(last_us_)));
    Line(context_.out)
        .write(Colour::kBold, by_path_ ? " CHANGES    PEAK/S  PATH                  TOP WRITER"
                                       : " CHANGES    PEAK/S  WRITER                TOP PATH");
    context_.out.write("\n");
  }

  /// Converts a writer key or a path to its display form, such as "web1 (dom7)" or
  /// "web1:data/load".
  std::string shown(const reader::HistoryCommit& commit, const std::string& what) {
    if (what.starts_with('.')) return what.substr(1);
    if (what.starts_with('/') || what.starts_with('@')) return labels_.path(commit, what);
    const auto domid = reader::whole_number<DomId>(what.substr(0, what.find('#')));
    return labels_.of(commit, domid.value_or(0));
  }

  void print(const reader::HistoryCommit& commit, const std::string& key, const Tally& tally) {
    const auto& [part, part_changes] = tally.largest();
    if (context_.json()) {
      Json json{{"group_by", by_path_ ? "path" : "author"},
                {"author", shown(commit, by_path_ ? part : key)},
                {"path", by_path_ ? key : part},
                {"change_count", tally.changes},
                {"pair_change_count", part_changes},
                {"peak_per_second", tally.peak},
                {"start_time", reader::format_utc_time(tally.first_us)},
                {"end_time", reader::format_utc_time(tally.last_us)}};
      context_.out.write(json_line("top", std::move(json)));
      return;
    }
    Line line(context_.out);
    line.write(Colour::kNone, fmt::format("{:>8}  {:>8}  ", tally.changes, tally.peak));
    line.write(Colour::kCyan, fmt::format("{:<20}", shown(commit, key)));
    line.write(Colour::kNone, "  " + shown(commit, part));
    context_.out.write("\n");
  }

  Context& context_;
  const TopOptions& options_;
  const reader::Repository& repository_;
  reader::VmLabels labels_;
  bool by_path_;
  Tallies tallies_;
  /// The writer_key() of each guest at the current position of the walk.
  std::unordered_map<DomId, std::string> guests_;
  std::string key_;  ///< reused to avoid an allocation for each lookup
  std::uint64_t changes_ = 0;
  std::int64_t first_us_ = 0, last_us_ = 0;
};

}  // namespace

int run(Context& context, const TopOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  Top top(context, options, *repository);
  if (const auto done = top.count(); !done) return report(context, done.error());
  if (top.empty()) {
    return report(context, {reader::ReadError::Kind::kNotFound, "no writes found in this range"});
  }
  const auto done = top.print();
  return done ? kExitOk : report(context, done.error());
}

}  // namespace vxs::tools
