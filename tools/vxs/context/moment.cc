#include "tools/vxs/context/moment.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"

namespace vxs::tools {
namespace {

/// A number selects the tree after a squashed commit, and a time the tree before it.
Result<void> find_misplaced_records(const reader::Repository& repository, Moment& moment) {
  const reader::Revision& revision = moment.revision;
  const bool is_time = revision.kind == reader::Revision::Kind::kTime;
  reader::CommitHead squashed;
  if (is_time) {
    const auto position =
        VXS_TRY(reader::locate_time_quietly(repository, revision.from_us, revision.to_us));
    if (position.next && position.candidates.size() == 1) squashed = *position.next;
  } else if (revision.kind == reader::Revision::Kind::kSeq) {
    squashed = VXS_TRY(reader::read_commit_head(repository, moment.commit));
  }
  if (!squashed.is_squashed) return {};
  moment.misplaced = reader::expand_records(VXS_TRY(reader::read_commit(repository, squashed.id)));
  std::erase_if(moment.misplaced, [&](const reader::HistoryCommit& record) {
    return is_time ? record.time_us > revision.to_us : record.seq() <= revision.seq;
  });
  moment.squash = {
      Limit::Kind::kSquashed,
      is_time
          ? fmt::format("this time is within #{} to #{}, which are squashed into one commit, "
                        "so this is the tree before them",
                        squashed.first_seq, squashed.seq)
          : fmt::format("#{0} to #{1} are squashed into one commit, so this is the tree at #{1}",
                        squashed.first_seq, squashed.seq),
      fmt::format("run 'vxs log -p {}..{}' to see the individual changes", squashed.first_seq - 1,
                  squashed.seq)};
  return {};
}

}  // namespace

Result<Moment> select_moment(const Context& context, const reader::Repository& repository,
                             std::string_view text) {
  auto revision = VXS_TRY(reader::parse_revision(repository, text.empty() ? "HEAD" : text));
  const auto commit = VXS_TRY(reader::resolve_revision(repository, revision));
  if (revision.kind == reader::Revision::Kind::kHead) {
    context.limits.depend_on_present();
  } else {
    context.limits.depend_on_past();
  }
  Moment moment{std::move(revision), commit};
  const auto source = VXS_TRY(reader::history_source(repository));
  moment.lacks_lines = source.has(store::Caveat::kFiltered) && !source.is_mixed();
  VXS_TRY(find_misplaced_records(repository, moment));
  return moment;
}

void check_requests(const Context& context, const Moment& moment,
                    const std::function<bool(const store::RequestTrailer&)>& matters) {
  const auto may_matter = [&](const store::RequestTrailer& request) {
    return !request.is_listed() || matters(request);
  };
  if (std::ranges::any_of(moment.misplaced, [&](const reader::HistoryCommit& record) {
        return std::ranges::any_of(record.message.requests, may_matter);
      }))
    context.limits.add(moment.squash);
}

Result<store::StalePaths> check_nodes(const Context& context, const Moment& moment,
                                      const reader::TreeView& tree, const std::string& path,
                                      Extent extent) {
  check_requests(context, moment, [&](const store::RequestTrailer& request) {
    return request.path == path ||
           (request.op() == store::Op::kRm && protocol::is_below(path, request.path)) ||
           (extent == Extent::kSubtree && (path == "/" || protocol::is_below(request.path, path)));
  });
  if (moment.lacks_lines) {
    context.limits.add({Limit::Kind::kPartialSource,
                        "the log lacks some lines, so a node may have changed since",
                        "give -R the complete log, with all its rotated files beside it"});
  }
  auto stale = store::StalePaths::parse(VXS_TRY(tree.read_file(store::kStaleFile)));
  if (const auto guest = stale.find_guest(path);
      guest && (extent == Extent::kSubtree || stale.covers(path))) {
    context.limits.add(
        {Limit::Kind::kOverQuota,
         fmt::format("{} may be stale: dom{} was over its history quota, so its latest changes "
                     "are missing",
                     path, *guest),
         "use xenstore-ls for the present values, or choose a path that the guest cannot write"});
  }
  return stale;
}

Result<void> check_host_was_up(const Context& context, const reader::Repository& repository,
                               const Moment& moment) {
  const reader::Revision& time = moment.revision;
  if (time.kind != reader::Revision::Kind::kTime || context.limits.decisive() != nullptr) return {};
  const auto position = VXS_TRY(reader::locate_time_quietly(repository, time.from_us, time.to_us));
  if (!position.next || position.candidates.empty()) return {};
  const auto next = VXS_TRY(reader::read_commit(repository, position.next->id));
  const reader::CommitHead& last = position.candidates.front();
  const std::int64_t last_us = VXS_TRY(reader::time_reached(repository, last));
  if (!next.message.is_reset() || time.from_us <= last_us) return {};
  const auto tree = VXS_TRY(reader::read_commit(repository, last.id)).tree;
  const auto domains = VXS_TRY(reader::TreeView(repository, tree).introduced_domains());
  if (std::ranges::all_of(domains, [](DomId domid) { return domid == 0; })) return {};
  context.limits.add(
      {Limit::Kind::kMissingMoment,
       fmt::format("the host stopped at an unrecorded time between {} and its boot at {}",
                   reader::format_local_time(last_us), reader::format_local_time(next.time_us)),
       fmt::format("use revision {} for the last state before the stop", last.seq)});
  return {};
}

}  // namespace vxs::tools
