#include "tools/vxs/context/since.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/clocks.hh"
#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::tools {
namespace {

Result<Since> bound_of(const reader::Repository& repository, const reader::Revision& revision) {
  Since since;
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

/// An empty period would look like one in which nothing happened.
Result<void> check_is_past(const reader::Repository& repository, const std::string& text) {
  const auto start = reader::parse_simple_revision(text);
  if (!start || start->kind != reader::Revision::Kind::kTime || repository.is_saved()) return {};
  const auto head = repository.main_head().and_then(
      [&](const store::ObjectId& id) { return reader::read_commit_head(repository, id); });
  if (!head) return {};
  // Allow for the clock of a host in the pool, and for one that was ahead.
  constexpr std::int64_t kToleranceUs = 2 * kSecondUs;
  const std::int64_t now_us =
      std::max({unix_time_us(), repository.complete_until_us(), head->latest_time * kSecondUs});
  if (start->from_us <= now_us + kToleranceUs) return {};
  return invalid(fmt::format("invalid start '{}': {} is in the future", text,
                             reader::format_local_time(start->from_us)),
                 "for an earlier day, write 'yesterday 23:00' or '2026-12-30 23:00'");
}

}  // namespace

Result<Since> parse_since(const reader::Repository& repository, const std::string& text) {
  if (text.empty()) return Since();
  VXS_TRY(check_is_past(repository, text));
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  const Since since = VXS_TRY(bound_of(repository, revision));
  if (since.seq == 0) return since;
  if (const auto last = reader::last_recorded_seq(repository); last && since.seq > *last) {
    repository.report({Limit::Kind::kAfterEnd,
                       fmt::format("the history ends at #{}, before #{}", *last, since.seq),
                       "use an earlier revision, or write a time as 07:22 or 2026-12-30"});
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
  const auto end = VXS_TRY(bound_of(repository, revision));
  filter.up_to_seq = end.seq;
  return {};
}

void restrict_range(reader::LogFilter& filter, Seq from, Seq to) {
  if (from != 0) filter.after_seq = std::max(filter.after_seq, from - 1);
  if (to != ~Seq{0}) filter.up_to_seq = std::min(filter.up_to_seq.value_or(to), to);
}

}  // namespace vxs::tools
