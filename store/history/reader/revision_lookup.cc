#include "store/history/reader/revision_lookup.hh"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <string>
#include <vector>

#include "store/base/checksum_line.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/limit.hh"
#include "store/history/reader/timeline.hh"

namespace vxs::store::reader {
namespace {

/// Returns the sequence number of the last processed record, which can be newer than `head` if the
/// records since then needed no commit. The daemon stores it in a file that clones do not have.
/// Returns 0 if it is unknown.
Seq read_last_seq(const Repository& repository, const ObjectId& head) {
  const auto contents = read_text(repository.path() + "/vxenstored/last-seq");
  if (!contents) return 0;
  const CheckedContents file = verify_checksum(*contents);
  if (!file.is_verified()) return 0;
  std::string_view text = file.contents;  // "COMMIT SEQ"
  if (consume_until(text, ' ') != head.hex()) return 0;
  return consume_integer<Seq>(text).value_or(0);
}

/// Fails if `seq` is beyond the end of the history.
Result<void> check_recorded(const Repository& repository, Seq seq) {
  const Seq last = VXS_TRY(last_recorded_seq(repository));
  if (seq <= last) return {};
  return missing_moment(
      fmt::format("cannot find #{}: the history ends at #{}", seq, last),
      fmt::format("use {} or an earlier revision, or a more recent history", last));
}

/// Returns the oldest commit in the chain.
Result<CommitHead> find_oldest(const Repository& repository, const ObjectId& newest) {
  ObjectId oldest;
  const auto visit_part = [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
    if (part.parent().is_null()) oldest = id_of(part.size() - 1);
    return true;
  };
  VXS_TRY(walk_index_parts(repository, newest, visit_part));
  return read_commit_head(repository, oldest);
}

/// Returns the newest non-structural commit whose first record is at or before `seq`.
Result<ObjectId> find_state(const Repository& repository, const ObjectId& newest, Seq seq) {
  ObjectId found;
  std::optional<CommitHead> after_gap;  // The commit after the gap that contains `seq`.
  const auto done = walk_chain(
      repository, newest, {.up_to_seq = seq}, [&](const CommitHead& commit, const std::string&) {
        // For a record inside a squashed commit, the only available tree is the one after the
        // commit's last record.
        const bool reached = commit.first_seq <= seq && !commit.is_structural;
        if (reached) found = commit.id;
        if (!reached && commit.gap && commit.gap->first <= seq && seq <= commit.gap->last) {
          after_gap = commit;
        }
        return !reached;
      });
  if (!done) return tl::make_unexpected(done.error());
  if (after_gap && !found.is_null()) {
    return missing_moment(
        fmt::format("cannot read the tree at #{}: the history has a gap from #{} to #{}", seq,
                    after_gap->gap->first, after_gap->gap->last),
        fmt::format("run 'vxs show {}' for the reason", after_gap->seq));
  }
  return found;
}

/// Fails if `query` overlaps an expired range of the chain from `newest`.
Result<void> check_retained(const Repository& repository, const ObjectId& newest,
                            const ChainQuery& query, std::string_view name) {
  const auto ranges = VXS_TRY(find_removed(repository, newest, query));
  if (ranges.empty()) return {};
  return missing_moment(fmt::format("cannot find {}: {}", name, ranges.front().describe()),
                        ranges.front().advice());
}

Result<void> report_gaps(const Repository& repository, const ObjectId& head,
                         const ChainQuery& query) {
  const auto ranges = VXS_TRY(find_missing(repository, head, query));
  for (const MissingRange& range : ranges) repository.report(range.as_limit());
  return {};
}

Revision revision_of_commit(const ObjectId& id) {
  Revision revision;
  revision.kind = Revision::Kind::kCommit;
  revision.commit = id.hex();
  return revision;
}

/// Returns the time of the head of `failed`, or 0 if it is missing or unreadable.
std::int64_t last_failure_us(const Repository& repository) {
  const auto id = repository.failed_head();
  if (!id || id->is_null()) return 0;
  const auto commit = read_commit_head(repository, *id);
  return commit ? commit->time_us : 0;
}

/// Parses a time again, now that the end of the history is known.
Result<Revision> place_time(const Repository& repository, const HistoryCommit& head,
                            std::string_view text) {
  if (!head.source().has_times())
    return missing_moment(fmt::format("cannot use the time '{}': the source has no past", text));
  const CommitHead newest = VXS_TRY(read_commit_head(repository, head.id));
  const std::int64_t head_us = time_reached(repository, newest).value_or(newest.time_us);
  // A saved history ends in the past, so "1h" and "07:24" are relative to its end.
  const bool is_saved = head.source().is_ingested() || repository.is_saved();
  const std::time_t now = is_saved ? head_us / kSecondUs : std::time(nullptr);
  Revision revision = VXS_TRY(parse_simple_revision(text, now));
  // A clock that was ahead has left commits with later dates than that of the head.
  if (revision.from_us <= head_us || revision.from_us / kSecondUs < newest.latest_time)
    return revision;
  const std::int64_t end_us =
      std::max({head_us, last_failure_us(repository), repository.complete_until_us()});
  if (revision.from_us <= end_us) return revision;
  constexpr std::time_t kHalfDaySeconds = 43'200;
  if (revision.lacks_day && revision.from_us / kSecondUs > now + kHalfDaySeconds) {
    return invalid(
        fmt::format("invalid time '{}': {} is {}", text, format_local_time(revision.from_us),
                    is_saved ? "after the end of the history" : "in the future"),
        fmt::format("write 'yesterday {}', or add the date", text));
  }
  if (revision.from_us / kSecondUs > std::time(nullptr) && !is_saved) {
    repository.report(
        {Limit::Kind::kFuture, format_local_time(revision.from_us) + " is in the future",
         revision.lacks_day ? "add the date, or 'yesterday'" : "use an earlier time, or 'now'"});
  } else {
    repository.report(
        {Limit::Kind::kAfterEnd,
         fmt::format("the history ends at {}, the last recorded moment; later changes are unknown",
                     format_local_time(end_us)),
         fmt::format("use revision {} for the last recorded state", newest.seq)});
  }
  return revision;
}

/// Refuses a number such as 20261230, unless the history has reached it without skipping it.
Result<void> check_is_not_time(const Repository& repository, std::string_view text, Seq seq) {
  const auto time = time_resembled_by(text);
  const auto head = time ? repository.main_head() : Result<ObjectId>();
  if (!time || !head) return {};
  const std::string hint = fmt::format("write a time as {}", *time);
  if (seq > VXS_TRY(last_recorded_seq(repository)) ||
      !VXS_TRY(find_missing(repository, *head, {.after_seq = seq - 1, .up_to_seq = seq})).empty()) {
    return invalid(fmt::format("invalid revision '{}': expected a time, or a sequence number that "
                               "the history has",
                               text),
                   hint);
  }
  repository.report({Limit::Kind::kSource, fmt::format("using revision #{}; {}", seq, hint)});
  return {};
}

/// Parses a revision without ancestry suffixes.
Result<Revision> parse_base_revision(const Repository& repository, std::string_view text) {
  // vxs abbreviates commit IDs to this length. About one in 110 abbreviated IDs consists only of
  // digits and looks like a sequence number.
  constexpr std::size_t kPrintedIdDigits = 10;
  auto revision = parse_simple_revision(text);
  if (revision && revision->kind == Revision::Kind::kTime) {
    const auto head = repository.main_head().and_then(
        [&](const ObjectId& id) { return read_commit(repository, id); });
    return head ? place_time(repository, *head, text) : revision;
  }
  if (!revision && is_pin_name(text)) {
    const auto pin = repository.ref(pin_ref(text));
    if (pin || pin.error().kind != Error::Kind::kNotFound) return pin.map(revision_of_commit);
  }
  if (revision && revision->kind == Revision::Kind::kSeq && !text.starts_with('#') &&
      text.size() >= kPrintedIdDigits) {
    auto id = repository.expand(std::string(text));
    if (id && repository.object(*id, GIT_OBJECT_COMMIT)) return revision_of_commit(*id);
  }
  if (revision && revision->kind == Revision::Kind::kSeq)
    VXS_TRY(check_is_not_time(repository, text, revision->seq));
  return revision;
}

/// One ancestry suffix: follow parent number `parent`, `count` times.
struct AncestryStep {
  std::uint32_t parent = 1, count = 1;
};

/// Parses suffixes such as "^^", "~3" or "^2~1". Returns nullopt if they are malformed.
std::optional<std::vector<AncestryStep>> parse_ancestry(std::string_view text) {
  std::vector<AncestryStep> steps;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find_first_of("^~", 1), text.size());
    const auto number = parse_integer<std::uint32_t>(end == 1 ? "1" : text.substr(1, end - 1));
    if (!number) return std::nullopt;
    if (*number != 0) {  // ^0 and ~0 are the commit itself
      steps.push_back(text.front() == '^' ? AncestryStep{.parent = *number}
                                          : AncestryStep{.count = *number});
    }
    text.remove_prefix(end);
  }
  return steps;
}

}  // namespace

Result<ObjectId> resolve_revision(const Repository& repository, const Revision& revision) {
  if (revision.kind == Revision::Kind::kCommit) {
    auto id = repository.expand(revision.commit);
    // An age in days that is too large to parse is also a valid hexadecimal number.
    const bool looks_like_age =
        revision.commit.ends_with('d') &&
        revision.commit.find_first_not_of("0123456789") == revision.commit.size() - 1;
    if (!id && looks_like_age) id.error().message += ", and it is too large for an age in days";
    if (!id) return id;
    const auto commit = repository.object(*id, GIT_OBJECT_COMMIT);
    if (!commit) return not_found(fmt::format("object {} is not a commit", revision.commit));
    return id;
  }
  auto head = repository.main_head();
  if (!head || revision.kind == Revision::Kind::kHead) return head;
  if (revision.kind == Revision::Kind::kSeq) {
    VXS_TRY(check_recorded(repository, revision.seq));
  }
  const bool is_time = revision.kind == Revision::Kind::kTime;
  TimePosition position;
  if (is_time) position = VXS_TRY(locate_time(repository, revision.from_us, revision.to_us));
  auto found = is_time ? position.commit() : find_state(repository, *head, revision.seq);
  const std::string name =
      is_time ? format_local_time(revision.from_us) : fmt::format("#{}", revision.seq);
  // The states at both ends of an expired range still exist.
  ChainQuery inside = is_time
                          ? ChainQuery{.since_us = revision.to_us + 1, .until_us = revision.from_us}
                          : ChainQuery{.after_seq = revision.seq, .up_to_seq = revision.seq};
  // Timestamps may be out of order, so only a range that directly follows the commit counts.
  if (!position.candidates.empty()) {
    inside.after_seq = position.candidates.front().seq;
    inside.up_to_seq = inside.after_seq + 1;
  }
  VXS_TRY(check_retained(repository, *head, inside, name));
  VXS_TRY(report_misdated_removals(repository, position));
  if (position.candidates.size() > 1) {
    // An ambiguous time may be in any missing range next to the misdated commits.
    const auto [oldest, newest] = std::ranges::minmax(position.candidates, {}, &CommitHead::seq);
    inside = {.after_seq = oldest.seq, .up_to_seq = newest.seq + 1};
  }
  if (is_time) VXS_TRY(report_gaps(repository, *head, inside));
  if (!found || !found->is_null()) return found;
  const auto oldest = VXS_TRY(find_oldest(repository, *head));
  return missing_moment(
      fmt::format("cannot find {}: revision is older than the history, which starts with #{} at {}",
                  name, oldest.seq, format_local_time(oldest.time_us)),
      fmt::format("use {} or a later revision", oldest.seq));
}

Result<Seq> last_recorded_seq(const Repository& repository) {
  const ObjectId head = VXS_TRY(repository.main_head());
  const auto newest = VXS_TRY(read_commit_head(repository, head));
  return std::max(newest.seq, read_last_seq(repository, head));
}

Result<CommitHead> oldest_commit(const Repository& repository) {
  return repository.main_head().and_then(
      [&](const ObjectId& head) { return find_oldest(repository, head); });
}

Result<Revision> parse_revision(const Repository& repository, std::string_view text) {
  const std::size_t suffix = text.find_first_of("^~", 1);
  auto base = parse_base_revision(repository, text.substr(0, suffix));
  if (!base || suffix == std::string_view::npos) return base;
  const auto steps = parse_ancestry(text.substr(suffix));
  if (!steps) {
    return invalid(fmt::format(
        "invalid revision '{}': expected a number after ^ or ~, up to 4294967295", text));
  }
  const auto start =
      VXS_TRY(base->kind == Revision::Kind::kSeq ? find_seq(repository, base->seq)
                                                 : resolve_revision(repository, *base));
  auto commit = skip_markers(repository, start);
  for (const auto& [parent, count] : *steps) {
    for (std::uint32_t i = 0; commit && i < count; ++i) {
      if (commit->is_boundary) {
        return missing_moment(fmt::format("cannot resolve '{}': the history before #{} is missing",
                                          text, commit->seq),
                              fmt::format("use {} or a later revision", commit->seq));
      }
      const ObjectId next = parent == 1 ? commit->first_parent : commit->second_parent;
      if (parent > 2 || next.is_null()) {
        return not_found(fmt::format("cannot resolve '{}': #{} has no parent{}", text, commit->seq,
                                     parent == 1 ? "" : fmt::format(" number {}", parent)));
      }
      commit = skip_markers(repository, next);
    }
  }
  return commit.map([](const CommitHead& head) { return revision_of_commit(head.id); });
}

Result<ObjectId> find_seq(const Repository& repository, Seq seq) {
  auto head = repository.main_head();
  if (!head) return head;
  ObjectId found;
  const auto accept_if_contains_seq = [&](const CommitHead& commit, const std::string& bytes) {
    const auto parsed = parse_commit(commit.id, bytes);
    if (parsed && (!parsed->record_range() || find_record(*parsed, seq))) found = commit.id;
  };
  const auto visit_commit = [&](const CommitHead& commit, const std::string& bytes) {
    const bool covers_seq = commit.first_seq <= seq && seq <= commit.seq && !commit.is_after_seq;
    if (covers_seq) accept_if_contains_seq(commit, bytes);
    return !covers_seq && commit.seq >= seq;
  };
  auto done = walk_chain(repository, *head, {.up_to_seq = seq}, visit_commit);
  const ChainQuery exactly{.after_seq = seq - std::min<Seq>(seq, 1), .up_to_seq = seq};
  if (done && found.is_null()) {
    done = walk_failed(repository, exactly, [&](const HistoryCommit& transaction) {
      found = transaction.id;
      return false;
    });
  }
  if (done && found.is_null()) {
    ChainQuery aggregate_query;
    aggregate_query.key_filters = {
        [](const CommitKey& key) { return key.kind == CommitKey::Kind::kAggregate; }};
    aggregate_query.prune = prune_other_kinds(CommitKey::Kind::kAggregate);
    aggregate_query.after_seq = exactly.after_seq;
    done = walk_chain(repository, *head, aggregate_query,
                      [&](const CommitHead& commit, const auto& bytes) {
                        const auto& range = commit.aggregated;
                        if (range && range->first <= seq && seq <= range->last)
                          accept_if_contains_seq(commit, bytes);
                        return found.is_null();
                      });
  }
  if (!done) return tl::make_unexpected(done.error());
  if (found.is_null()) {
    const ObjectId failed = VXS_TRY(repository.failed_head());
    for (const ObjectId& branch : {*head, failed}) {
      VXS_TRY(check_retained(repository, branch, exactly, fmt::format("#{}", seq)));
    }
    VXS_TRY(check_recorded(repository, seq));
    if (const auto gaps = VXS_TRY(find_missing(repository, *head, exactly)); !gaps.empty()) {
      return missing_moment(fmt::format("cannot find #{}: {}", seq, gaps.front().describe()),
                            gaps.front().advice());
    }
    return not_found(fmt::format(
        "cannot find a commit for #{}: it did not change any node, or was not recorded", seq));
  }
  return found;
}

Result<HistoryCommit> read_record(const Repository& repository, Seq seq) {
  const ObjectId id = VXS_TRY(find_seq(repository, seq));
  const HistoryCommit commit = VXS_TRY(read_commit(repository, id));
  return find_record(commit, seq).value_or(commit);
}

}  // namespace vxs::store::reader
