#include "store/history/reader/commit.hh"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>
#include <span>
#include <tuple>
#include <utility>

#include "store/base/time_text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/stale_paths.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

/// Returns the time in the message, or the author time if the message has none.
std::int64_t commit_time_us(const ParsedCommit& commit) {
  return time_trailer(commit.message).value_or(commit.author_time * kSecondUs);
}

tl::unexpected<Error> malformed_commit(const ObjectId& id) {
  return io_error(fmt::format("cannot parse commit {}", id.hex()));
}

/// Returns the last commit of the newest epoch before `boundary`, if one has survived.
Result<std::optional<CommitHead>> find_commit_before_hole(const Repository& repository,
                                                          const CommitHead& boundary) {
  // A clone has no list of epochs. The times order the markers of an idle host.
  const auto position = [](const CommitHead& commit) {
    return std::tuple(commit.seq, commit.latest_time, commit.time_us);
  };
  const bool is_on_failed = boundary.tree == ObjectHasher().hash(ObjectType::kTree, "");
  const auto refs =
      VXS_TRY(repository.refs(epoch_ref_prefix(is_on_failed ? kFailedBranch : kMainBranch)));
  std::optional<CommitHead> found;
  for (const GitRefName& ref : refs) {
    // An epoch that has just expired, or is damaged, must not make newer ones unreadable.
    const auto end = parse_commit_head(
        ref.target, repository.object(ref.target, GIT_OBJECT_COMMIT).value_or(""));
    if (!end || position(*end) >= position(boundary)) continue;
    if (!found || position(*end) > position(*found)) found = *end;
  }
  return found;
}

/// Returns a commit of the daemon with the tree and the dates of `stored`.
std::string format_replacement(const ParsedCommit& stored, std::span<const ObjectId> parents,
                               const CommitMessage& message) {
  const std::string daemon = format_daemon_identity(stored.host);
  std::string text;
  append_commit(text, {.tree = stored.tree,
                       .parents = parents,
                       .author = daemon,
                       .author_time = stored.author_time,
                       .committer = daemon,
                       .committer_time = stored.committer_time,
                       .latest_time = stored.latest_time,
                       .message = message.format()});
  return text;
}

std::string format_boundary_snapshot(const CommitHead& boundary, const ParsedCommit& stored,
                                     const std::optional<CommitHead>& before) {
  CommitMessage message{.after_seq = boundary.seq,
                        .time_us = boundary.time_us,
                        .reason = kBoundaryReason,
                        .boot_id = boot_id_trailer(stored.message)};
  std::string subject = fmt::format("snapshot: history up to #{} is missing", boundary.seq);
  std::vector<ObjectId> parents;
  if (before) {
    parents.push_back(before->id);
    message.gap =
        RecordRange{.first = std::min(before->seq + 1, boundary.seq), .last = boundary.seq};
    subject =
        fmt::format("gap: history from #{} to #{} is missing", message.gap->first, boundary.seq);
  }
  if (boundary.gap)
    subject += fmt::format(" ({})", find_trailer(stored.message, TrailerKey::kReason));
  message.subject = subject;
  return format_replacement(stored, parents, message);
}

/// Returns `stored` with the first parent `before`, and with the part of its gap that is left.
std::string format_narrowed_gap(const ParsedCommit& stored, const CommitHead& before) {
  CommitMessage message = CommitMessage::parse_strict(stored.message);
  if (message.gap) message.gap->first = std::min(before.seq + 1, message.gap->last);
  if (message.gap && message.is_reset() && before.seq >= message.gap->last) message.gap.reset();
  message.missing_changes.reset();
  std::vector<ObjectId> parents = stored.parents;
  parents.front() = before.id;
  return format_replacement(stored, parents, message);
}

/// Returns the value of a node as a `Request:` line shows it, or "" if there is no such node.
Result<std::string> read_formatted_value(const TreeView& tree, std::string_view path) {
  const auto node = VXS_TRY(tree.find(path));
  if (!node) return std::string();
  bool is_missing = false;
  const std::string value = VXS_TRY(tree.value(*node, &is_missing));
  return is_missing && (value == kRedacted || value == kOmitted) ? value : format_value(value);
}

/// Adds the requests of its transaction to a merge that lists none.
Result<void> add_merged_requests(const Repository& repository, HistoryCommit& merge) {
  const std::string text = VXS_TRY(read_commit_text(repository, merge.parents[1]));
  const HistoryCommit branch = VXS_TRY(parse_commit(merge.parents[1], text));
  const CommitHead parent = VXS_TRY(read_commit_head(repository, merge.parents[0]));
  CommitMessage message = merge.message;
  message.requests = branch.message.requests;
  std::string subject = merge.subject.substr(0, merge.subject.find(": ")) + ": " + branch.subject;
  std::deque<std::string> values;
  std::set<std::string_view> written;
  for (RequestTrailer& request : message.requests) {
    if (request.op() == Op::kPerms || !written.insert(request.path).second ||
        !request.is_listed() || request.value.find(kValueArrow) == std::string_view::npos) {
      continue;
    }
    const std::string old_value =
        VXS_TRY(read_formatted_value(TreeView(repository, parent.tree), request.path));
    if (old_value.empty()) continue;
    values.push_back(fmt::format("{}{}{}", old_value, kValueArrow, request.new_value()));
    if (subject.ends_with(request.value)) {
      subject.replace(subject.size() - request.value.size(), request.value.size(), values.back());
    }
    request.value = values.back();
  }
  message.subject = subject;
  merge.text = std::make_shared<const std::string>(message.format());
  merge.message = CommitMessage::parse_strict(*merge.text);
  merge.subject = merge.message.subject;
  return {};
}

}  // namespace

std::string_view HistoryCommit::outcome() const noexcept {
  if (message.outcome) return outcome_name(message.outcome->kind);
  if (message.has_malformed(TrailerKey::kOutcome)) return "unknown";
  return is_failed_transaction() ? outcome_name(AttemptOutcome::kConflict) : "committed";
}

std::string_view HistoryCommit::domain_event() const noexcept {
  for (const RecordTrailer& record : message.records) {
    if (!record.domain_event.empty()) return record.domain_event;
  }
  return message.domain_event;
}

std::string_view HistoryCommit::started_by() const noexcept {
  if (!inherited_started_by.empty()) return inherited_started_by;
  if (!message.started_by.empty()) return message.started_by;
  for (const RecordTrailer& record : message.records) {
    if (!record.started_by.empty()) return record.started_by;
  }
  return {};
}

std::vector<DisplayedTrailer> HistoryCommit::trailers() const {
  const bool has_own_text = text != nullptr && !enclosing_range;
  const std::string formatted = has_own_text ? std::string() : message.format();
  std::vector<DisplayedTrailer> trailers;
  for (auto lines = strict_trailer_lines(has_own_text ? *text : formatted); !lines.empty();) {
    const Trailer trailer = consume_trailer(lines);
    trailers.push_back({trailer.key, std::string(trailer.name), std::string(trailer.text)});
  }
  if (enclosing_range) {
    // In the enclosing commit, a record's connection follows its transaction.
    std::ranges::stable_partition(trailers, [](const DisplayedTrailer& trailer) {
      return trailer.key <= TrailerKey::kBaseSeq && trailer.key != TrailerKey::kConnection &&
             trailer.key != TrailerKey::kStartedBy;
    });
  }
  const auto connection =
      std::ranges::find(trailers, TrailerKey::kConnection, &DisplayedTrailer::key);
  if (!inherited_started_by.empty() && connection != trailers.end()) {
    constexpr TrailerKey kKey = TrailerKey::kStartedBy;
    trailers.insert(connection + 1, {kKey, std::string(trailer_name(kKey)), inherited_started_by});
  }
  return trailers;
}

Result<HistoryCommit> parse_commit(const ObjectId& id, std::string_view bytes) {
  auto parsed = store::parse_commit(bytes);
  if (!parsed) return malformed_commit(id);
  HistoryCommit commit;
  commit.id = id;
  commit.tree = parsed->tree;
  commit.parents = std::move(parsed->parents);
  commit.time_us = commit_time_us(*parsed);
  commit.committer_time = parsed->committer_time;
  commit.latest_time = parsed->latest_time;
  commit.text = std::make_shared<const std::string>(parsed->message);
  commit.message = CommitMessage::parse_strict(*commit.text);
  commit.subject = commit.message.subject;
  return commit;
}

Result<CommitHead> parse_commit_head(const ObjectId& id, std::string_view bytes) {
  const auto parsed = store::parse_commit(bytes);
  if (!parsed) return malformed_commit(id);
  const std::string_view message = parsed->message;
  CommitHead head;
  head.id = id;
  head.tree = parsed->tree;
  if (!parsed->parents.empty()) head.first_parent = parsed->parents[0];
  if (parsed->parents.size() > 1) head.second_parent = parsed->parents[1];
  head.time_us = commit_time_us(*parsed);
  head.committer_time = parsed->committer_time;
  head.latest_time = parsed->latest_time;
  head.seq = newest_seq_trailer(message);
  head.first_seq = first_seq_trailer(message, head.seq);
  head.is_after_seq = head.seq != 0 && !is_record_commit(message);
  head.is_squashed = is_squashed_commit(message);
  head.gap = gap_trailer(message);
  if (head.is_after_seq) {
    head.is_marker = is_marker_commit(message);
    // A revision must resolve to the tree that marks its stale values.
    const bool marks_stale =
        head.is_marker && find_trailer(message, TrailerKey::kMarker) == kStaleMarker;
    head.is_structural = (head.is_marker && !marks_stale) || is_split_commit(message);
    head.is_boundary = find_trailer(message, TrailerKey::kReason) == kBoundaryReason;
    head.aggregated = aggregated_trailer(message);
  }
  return head;
}

Result<std::string> read_commit_text(const Repository& repository, const ObjectId& id) {
  auto text = repository.commit(id);
  const auto& shallow = repository.shallow();
  if (!text || !repository.may_have_boundaries()) return text;
  const auto stored = store::parse_commit(*text);
  if (!stored) return text;
  std::optional<CommitHead> before;
  const bool is_start = stored->parents.empty() || shallow.contains(id);
  if (repository.has_periods() && (is_start || may_end_gap(*stored))) {
    if (const ObjectId end = VXS_TRY(repository.period_before(id)); !end.is_null()) {
      const std::string end_text = VXS_TRY(repository.object(end, GIT_OBJECT_COMMIT));
      before = VXS_TRY(parse_commit_head(end, end_text));
    }
    if (before && !is_start) return format_narrowed_gap(*stored, *before);
  }
  if (stored->parents.empty() && !before) return text;
  // `git clone --depth` can keep a merge, but cut off the base of its transaction.
  const bool lacks_base = stored->parents.size() > 1 && shallow.contains(stored->parents[1]);
  if (!lacks_base && !is_start) return text;
  CommitHead boundary = VXS_TRY(parse_commit_head(id, *text));
  // 0.3.0 backdated an aggregate commit by up to a day, and the parent's time is no longer known.
  if (const std::int64_t time = boundary.time_us / kSecondUs;
      boundary.aggregated && boundary.committer_time > time &&
      boundary.committer_time <= time + 86'400)
    boundary.time_us = boundary.committer_time * kSecondUs;
  if (!before) before = VXS_TRY(find_commit_before_hole(repository, boundary));
  return format_boundary_snapshot(boundary, *stored, before);
}

Result<HistoryCommit> read_commit(const Repository& repository, const ObjectId& id) {
  const auto object = VXS_TRY(read_commit_text(repository, id));
  HistoryCommit commit = VXS_TRY(parse_commit(id, object));
  if (commit.is_merge() && commit.message.transaction && commit.message.requests.empty()) {
    VXS_TRY(add_merged_requests(repository, commit));
  }
  return commit;
}

Result<CommitHead> read_commit_head(const Repository& repository, const ObjectId& id) {
  const auto object = VXS_TRY(read_commit_text(repository, id));
  return parse_commit_head(id, object);
}

Result<CommitHead> skip_markers(const Repository& repository, const ObjectId& id) {
  auto commit = read_commit_head(repository, id);
  while (commit && commit->is_marker && !commit->first_parent.is_null()) {
    commit = read_commit_head(repository, commit->first_parent);
  }
  return commit;
}

}  // namespace vxs::store::reader
