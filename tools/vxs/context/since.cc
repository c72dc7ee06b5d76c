#include "tools/vxs/context/since.hh"

#include <algorithm>

#include "store/base/result.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"

namespace vxs::tools {

Result<Since> since_time(const reader::Repository& repository, std::int64_t time_us) {
  const auto position = VXS_TRY(reader::locate_time(repository, time_us, time_us - 1));
  return Since{time_us, position.candidates.empty() ? 0 : position.candidates.front().seq};
}

Result<Since> parse_since(const reader::Repository& repository, const std::string& text) {
  Since since;
  if (text.empty()) return since;
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  if (revision.kind == reader::Revision::Kind::kTime)
    return since_time(repository, revision.from_us);
  if (revision.kind == reader::Revision::Kind::kSeq) {
    since.seq = revision.seq;
  } else {
    const auto commit = VXS_TRY(reader::resolve_revision(repository, revision));
    const auto head = VXS_TRY(reader::read_commit_head(repository, commit));
    since.seq = head.seq;
  }
  return since;
}

Result<void> set_range(const reader::Repository& repository, const std::string& since,
                       const std::string& until, reader::LogFilter& filter) {
  if (!since.empty()) {
    const auto begin = VXS_TRY(reader::parse_revision(repository, since));
    if (begin.kind == reader::Revision::Kind::kTime) {
      VXS_TRY(reader::select_since(repository, begin.from_us, filter));
    } else {
      filter.after_seq = VXS_TRY(parse_since(repository, since)).seq;
    }
  }
  if (until.empty()) return {};
  const auto revision = VXS_TRY(reader::parse_revision(repository, until));
  if (revision.kind == reader::Revision::Kind::kTime) {
    return reader::select_until(repository, revision.from_us, revision.to_us, filter);
  }
  const auto end = VXS_TRY(parse_since(repository, until));
  filter.up_to_seq = end.seq;
  return {};
}

void restrict_range(reader::LogFilter& filter, Seq from, Seq to) {
  if (from != 0) filter.after_seq = std::max(filter.after_seq, from - 1);
  if (to != ~Seq{0}) filter.up_to_seq = std::min(filter.up_to_seq.value_or(to), to);
}

}  // namespace vxs::tools
