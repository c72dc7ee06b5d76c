#include "tools/vxs/context/since.hh"

#include <algorithm>

#include "store/base/result.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::tools {

Result<Since> parse_since(const reader::Repository& repository, const std::string& text) {
  Since since;
  if (text.empty()) return since;
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  if (revision.kind == reader::Revision::Kind::kTime) {
    since.time_us = revision.from_us;
  } else if (revision.kind == reader::Revision::Kind::kSeq) {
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
  const auto begin = VXS_TRY(parse_since(repository, since));
  filter.since_us = begin.time_us;
  filter.after_seq = begin.seq;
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
