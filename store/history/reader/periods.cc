#include "store/history/reader/periods.hh"

#include <algorithm>
#include <span>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store::reader {
namespace {

struct ChainLink {
  ObjectId id;
  std::vector<ObjectId> parents;
  Seq seq = 0;
  std::int64_t time = 0;
  std::optional<std::int64_t> time_us;
  bool may_end_gap = false;
};

Result<ChainLink> read_link(const ReadCommit& read, const ObjectId& id) {
  const std::string text = VXS_TRY(read(id));
  const auto commit = store::parse_commit(text);
  if (!commit) return io_error("cannot parse commit " + id.hex());
  return ChainLink{.id = id,
                   .parents = commit->parents,
                   .seq = newest_seq_trailer(commit->message),
                   .time = commit->committer_time,
                   .time_us = time_trailer(commit->message),
                   .may_end_gap = may_end_gap(*commit)};
}

/// Returns 1 for "main" and 2 for "main-2", or 0 if `name` is not a period of `branch`.
std::uint64_t period_number(std::string_view name, BranchIndex branch) {
  if (!consume_prefix(name, kBranchNames.at(branch))) return 0;
  if (name.empty()) return 1;
  if (!consume_prefix(name, "-")) return 0;
  // Until 0.2.0, the suffix was a time such as 20261226T211909Z.
  std::string digits(name);
  if (digits.size() == 16 && digits[8] == 'T' && digits[15] == 'Z') digits.erase(15).erase(8, 1);
  return parse_integer<std::uint64_t>(digits).value_or(0);
}

/// No single order is reliable: an earlier branch can be continued or renamed, a clock can be
/// wrong, and a reinstallation restarts the sequence numbers. Two of the three therefore decide.
bool is_newer_period(const Period& first, const Period& second) {
  const bool is_first_higher = first.number > second.number;
  const Period& higher = is_first_higher ? first : second;
  const Period& lower = is_first_higher ? second : first;
  const bool is_outvoted = lower.seq > higher.seq && lower.end_time > higher.end_time &&
                           higher.end_time >= kEarliestSetClockUs / kSecondUs;
  return is_first_higher != is_outvoted;
}

class PeriodJoiner {
 public:
  PeriodJoiner(const std::set<ObjectId>& shallow, const ReadCommit& read)
      : shallow_(shallow), read_(read) {}

  Result<JoinedPeriods> run(const Periods& periods, std::string_view selected) {
    std::vector<Period> main, separate = periods[kMainBranch];
    do {
      main = std::move(separate);
      separate = VXS_TRY(join(main));
    } while (std::ranges::count(separate, selected, &Period::name) != 0);
    joined_.main_ref = main.front().ref.name;
    if (!separate.empty()) joined_.separate = separate.front();
    // The two branches get their suffixes independently.
    const bool is_one_history = main == periods[kMainBranch] && separate.empty();
    std::vector<Period> failed;
    for (const Period& period : periods[kFailedBranch]) {
      const bool is_own = is_one_history || VXS_TRY(is_based_on(period, main.front().ref.target));
      if (is_own) failed.push_back(period);
    }
    if (failed.empty()) return joined_;
    std::ranges::stable_sort(failed, std::greater<>(), &Period::seq);
    joined_.failed_head = failed.front().ref.target;
    VXS_TRY(join(failed));
    return joined_;
  }

 private:
  [[nodiscard]] bool is_start(const ChainLink& commit) const {
    return commit.parents.empty() || shallow_.contains(commit.id);
  }

  /// Returns the previous commit of the chain, with the joins that are known so far.
  [[nodiscard]] Result<std::optional<ChainLink>> previous(const ChainLink& commit) const {
    const auto join = joined_.parents.find(commit.id);
    const bool is_joined = join != joined_.parents.end();
    if (!is_joined && is_start(commit)) return std::nullopt;
    ChainLink parent = VXS_TRY(read_link(read_, is_joined ? join->second : commit.parents.front()));
    if (parent.seq > commit.seq) return std::nullopt;  // Forged numbers could hide a cycle.
    return parent;
  }

  [[nodiscard]] Result<bool> leads_to(const ObjectId& head, const ChainLink& ancestor) const {
    std::optional<ChainLink> commit = VXS_TRY(read_link(read_, head));
    while (commit && commit->id != ancestor.id && commit->seq >= ancestor.seq)
      commit = VXS_TRY(previous(*commit));
    return commit && commit->id == ancestor.id;
  }

  /// Returns true if the newest transaction of `failed` started from a commit in the chain of
  /// `main`.
  [[nodiscard]] Result<bool> is_based_on(const Period& failed, const ObjectId& main) const {
    ChainLink link = VXS_TRY(read_link(read_, failed.ref.target));
    while (!is_start(link) && link.parents.size() < 2)
      link = VXS_TRY(read_link(read_, link.parents.front()));
    if (is_start(link)) return false;
    const ChainLink transaction = VXS_TRY(read_link(read_, link.parents[1]));
    const auto base = VXS_TRY(previous(transaction));
    return base ? leads_to(main, *base) : false;
  }

  /// Returns true if the commit `end` of another period is missing directly before `commit`.
  [[nodiscard]] Result<bool> precedes(const ChainLink& end, const ChainLink& commit) const {
    if (end.seq > commit.seq || (end.seq == commit.seq && end.time > commit.time)) return false;
    if (VXS_TRY(leads_to(end.id, commit))) return false;  // That would be a cycle.
    if (is_start(commit)) return true;
    // The host has continued from an older backup, so the archive has a part of the gap.
    const ChainLink parent = VXS_TRY(read_link(read_, commit.parents.front()));
    return end.seq > parent.seq ? leads_to(end.id, parent) : false;
  }

  /// A period that the chain has not reached yet.
  struct Candidate {
    Period period;
    ChainLink end;
    /// The chain has its last record too, because the daemon has written it again from the journal.
    bool is_repeated = false;
  };

  Result<void> join_before(const ChainLink& commit, std::vector<Candidate>& candidates) {
    for (Candidate& candidate : candidates) {
      while (candidate.is_repeated && candidate.end.seq >= commit.seq) {
        auto earlier = VXS_TRY(previous(candidate.end));
        if (!earlier) break;
        candidate.end = *std::move(earlier);
      }
      if (!VXS_TRY(precedes(candidate.end, commit))) continue;
      joined_.parents[commit.id] = candidate.end.id;
      break;
    }
    return {};
  }

  /// Follows the chain from the first period until it has met all others. Returns the remainder.
  Result<std::vector<Period>> join(std::span<const Period> periods) {
    std::vector<Candidate> candidates;
    for (const Period& period : periods) {
      ChainLink end = VXS_TRY(read_link(read_, period.ref.target));
      candidates.push_back({period, std::move(end)});
    }
    for (std::optional commit = candidates.front().end; commit;) {
      std::erase_if(candidates, [&](const Candidate& each) { return each.end.id == commit->id; });
      if (candidates.empty()) break;
      for (Candidate& each : candidates) {
        if (each.end.seq == commit->seq && each.end.time_us == commit->time_us)
          each.is_repeated = true;
      }
      if (is_start(*commit) || commit->may_end_gap) VXS_TRY(join_before(*commit, candidates));
      commit = VXS_TRY(previous(*commit));
    }
    std::vector<Period> separate;
    for (const Candidate& each : candidates) {
      if (!each.is_repeated) separate.push_back(each.period);
    }
    return separate;
  }

  const std::set<ObjectId>& shallow_;
  const ReadCommit& read_;
  JoinedPeriods joined_;
};

}  // namespace

bool may_end_gap(const ParsedCommit& commit) {
  // The branch `failed`, whose commits have the empty tree, does not mark its gaps.
  return commit.message.starts_with(kResetTag) || gap_trailer(commit.message) ||
         commit.tree == ObjectHasher().hash(ObjectType::kTree, "");
}

Result<Periods> list_periods(const std::vector<GitRefName>& refs, const ReadCommit& read) {
  Periods periods;
  bool has_suffix = false;
  for (const GitRefName& ref : refs) {
    const std::string name = ref.name.substr(ref.name.rfind('/') + 1);
    for (const BranchIndex branch : kBranches) {
      const std::uint64_t number = period_number(name, branch);
      if (number == 0 || std::ranges::count(periods.at(branch), name, &Period::name) != 0) continue;
      periods.at(branch).push_back({.ref = ref, .name = name, .number = number});
      has_suffix = has_suffix || number > 1;
    }
  }
  if (!has_suffix) return Periods();
  for (std::vector<Period>& list : periods) {
    for (Period& period : list) {
      const ChainLink last = VXS_TRY(read_link(read, period.ref.target));
      period.seq = last.seq;
      period.end_time = last.time;
    }
    // The order need not be transitive, which std::sort() would require.
    for (auto next = list.begin(); next != list.end(); ++next)
      std::iter_swap(next, std::min_element(next, list.end(), is_newer_period));
  }
  return periods;
}

std::string JoinedPeriods::format() const {
  std::string text = main_ref + '\n' + (separate ? separate->name : "") + '\n' + failed_head.hex();
  for (const auto& [commit, parent] : parents) text += '\n' + commit.hex() + ' ' + parent.hex();
  return text + '\n';
}

std::optional<JoinedPeriods> JoinedPeriods::parse(std::string_view text, const Periods& periods) {
  JoinedPeriods joined;
  joined.main_ref = consume_until(text, '\n');
  const std::vector<Period>& main = periods[kMainBranch];
  const auto separate = std::ranges::find(main, consume_until(text, '\n'), &Period::name);
  if (separate != main.end()) joined.separate = *separate;
  const auto failed_head = ObjectId::from_hex(consume_until(text, '\n'));
  if (!failed_head) return std::nullopt;
  joined.failed_head = *failed_head;
  while (!text.empty()) {
    const auto commit = ObjectId::from_hex(consume_until(text, ' '));
    const auto parent = ObjectId::from_hex(consume_until(text, '\n'));
    if (!commit || !parent) return std::nullopt;
    joined.parents.emplace(*commit, *parent);
  }
  return joined;
}

Result<JoinedPeriods> join_periods(const Periods& periods, std::string_view selected,
                                   const std::set<ObjectId>& shallow, const ReadCommit& read) {
  return PeriodJoiner(shallow, read).run(periods, selected);
}

}  // namespace vxs::store::reader
