#include "store/history/reader/boundary.hh"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "store/base/time_text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {
namespace {

/// Returns the last commit of the newest epoch before `boundary`, if one has survived.
Result<std::optional<CommitHead>> find_commit_before_hole(const Repository& repository,
                                                          const CommitHead& boundary) {
  // A clone has no list of epochs. The times order the markers of an idle host.
  const auto position = [](const CommitHead& commit) {
    return std::tuple(commit.seq, commit.committer_time, commit.time_us);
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

std::string format_boundary_snapshot(const CommitHead& boundary, const ParsedCommit& stored,
                                     const std::optional<CommitHead>& before) {
  CommitMessage message{.after_seq = boundary.seq,
                        .time_us = boundary.time_us,
                        .reason = kBoundaryReason,
                        .boot_id = boot_id_trailer(stored.message)};
  std::string subject = fmt::format("snapshot: history up to #{} has expired", boundary.seq);
  std::vector<ObjectId> parents;
  if (before) {
    parents.push_back(before->id);
    message.gap =
        RecordRange{.first = std::min(before->seq + 1, boundary.seq), .last = boundary.seq};
    subject =
        fmt::format("gap: history from #{} to #{} has expired", message.gap->first, boundary.seq);
  }
  if (boundary.gap)
    subject += fmt::format(" ({})", find_trailer(stored.message, TrailerKey::kReason));
  message.subject = subject;
  const std::string daemon = format_daemon_identity(stored.host);
  std::string text;
  append_commit(text, {.tree = stored.tree,
                       .parents = parents,
                       .author = daemon,
                       .author_time = stored.author_time,
                       .committer = daemon,
                       .committer_time = stored.committer_time,
                       .message = message.format()});
  return text;
}

bool overlaps_query(const ExpiredRange& range, const ChainQuery& query) {
  return range.last_seq > query.after_seq &&
         (!query.up_to_seq || range.first_seq <= *query.up_to_seq) &&
         (!query.since_us || range.end_us >= *query.since_us) &&
         (!query.until_us || !range.start_us || *range.start_us < *query.until_us);
}

}  // namespace

Result<std::string> read_commit_text(const Repository& repository, const ObjectId& id) {
  auto text = repository.object(id, GIT_OBJECT_COMMIT);
  const auto& shallow = repository.shallow();
  if (!text || shallow.empty()) return text;
  const auto stored = store::parse_commit(*text);
  if (!stored || stored->parents.empty()) return text;
  // `git clone --depth` can keep a merge, but cut off the base of its transaction.
  const bool lacks_base = stored->parents.size() > 1 && shallow.contains(stored->parents[1]);
  if (!lacks_base && !shallow.contains(id)) return text;
  const CommitHead boundary = VXS_TRY(parse_commit_head(id, *text));
  const auto before = VXS_TRY(find_commit_before_hole(repository, boundary));
  return format_boundary_snapshot(boundary, *stored, before);
}

std::string ExpiredRange::describe() const {
  const std::string end = fmt::format("#{} at {}", last_seq, format_local_time(end_us));
  if (!start_us) return "older history has expired, up to " + end;
  return fmt::format("history has expired after #{} at {}, up to {}", first_seq - 1,
                     format_local_time(*start_us), end);
}

Result<std::vector<ExpiredRange>> find_expired(const Repository& repository, const ObjectId& newest,
                                               const ChainQuery& query) {
  std::vector<ExpiredRange> ranges;
  if (repository.shallow().empty()) return ranges;
  std::vector<ObjectId> candidates;
  VXS_TRY(walk_index_parts(repository, newest,
                           [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
                             if (part.size() == 1) candidates.push_back(id_of(0));
                             return part.oldest_seq() > query.after_seq &&
                                    part.committer_time() >= query.since_us.value_or(0) / kSecondUs;
                           }));
  for (const ObjectId& id : candidates) {
    const CommitHead commit = VXS_TRY(read_commit_head(repository, id));
    if (!commit.is_boundary) continue;
    ExpiredRange range{.boundary = id, .last_seq = commit.seq, .end_us = commit.time_us};
    if (!commit.first_parent.is_null()) {
      const CommitHead before = VXS_TRY(read_commit_head(repository, commit.first_parent));
      range.first_seq = before.seq + 1;
      range.start_us = before.time_us;
    }
    if (overlaps_query(range, query)) ranges.push_back(range);
  }
  return ranges;
}

Result<std::optional<ExpiredRange>> find_expired_record(const Repository& repository, Seq seq) {
  if (seq == 0 || repository.shallow().empty()) return std::nullopt;
  const ObjectId head = VXS_TRY(repository.main_head());
  const auto ranges =
      VXS_TRY(find_expired(repository, head, {.after_seq = seq - 1, .up_to_seq = seq}));
  return ranges.empty() ? std::nullopt : std::optional(ranges.front());
}

}  // namespace vxs::store::reader
