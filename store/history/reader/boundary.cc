#include "store/history/reader/boundary.hh"

#include <fmt/format.h>

#include "store/base/time_text.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {
namespace {

bool overlaps_query(const ExpiredRange& range, const ChainQuery& query) {
  return range.last_seq > query.after_seq &&
         (!query.up_to_seq || range.first_seq <= *query.up_to_seq) &&
         (!query.since_us || range.end_us >= *query.since_us) &&
         (!query.until_us || !range.start_us || *range.start_us < *query.until_us);
}

}  // namespace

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
