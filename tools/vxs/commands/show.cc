// `vxs show`: prints one change or transaction in full.
#include <fmt/format.h>

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/commit_details.hh"
#include "tools/vxs/commits/watch_entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/missing.hh"

namespace vxs::tools {
namespace {

struct ShowOptions {
  std::string revision;
};

struct ShowTarget {
  store::ObjectId commit;
  Seq seq = 0;  // selects one record of the commit; 0 selects the whole commit
};

Result<ShowTarget> find_commit(const reader::Repository& repository, const std::string& text) {
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  const bool by_seq = revision.kind == reader::Revision::Kind::kSeq;
  const auto id = VXS_TRY(by_seq ? reader::find_seq(repository, revision.seq)
                                 : reader::resolve_revision(repository, revision));
  auto commit = VXS_TRY(reader::skip_markers(repository, id));
  // An aggregate or split commit must not hide the change whose time it shares.
  while (revision.kind == reader::Revision::Kind::kTime &&
         (commit.aggregated || commit.is_structural) && !commit.first_parent.is_null()) {
    const auto parent = VXS_TRY(reader::skip_markers(repository, commit.first_parent));
    if (parent.time_us < std::min(commit.time_us, revision.from_us)) break;
    commit = parent;
  }
  if (commit.is_boundary && !commit.gap) {
    return reader::missing_moment(
        fmt::format("cannot show {}: older history is missing, and only the tree of #{} remains",
                    text, commit.seq),
        fmt::format("run 'vxs ls --at {}' to list it", commit.seq));
  }
  return ShowTarget{commit.id, by_seq ? revision.seq : 0};
}

/// Reads the entry to show. The transaction commit of a merge stands for the merge, which has the
/// transaction's real effect.
Result<reader::HistoryCommit> read_shown_entry(const reader::Repository& repository,
                                               const ShowTarget& target) {
  auto commit = VXS_TRY(reader::read_commit(repository, target.commit));
  if (commit.record_range() && target.seq != 0) {
    if (auto record = reader::find_record(commit, target.seq)) return *std::move(record);
  }
  if (target.seq != 0 || !commit.message.transaction || commit.is_merge()) return commit;
  auto record = reader::read_record(repository, commit.seq());
  if (!record && record.error().kind == Error::Kind::kNotFound) return commit;
  return record;
}

/// Copies the Started-By trailer into `commit`. Only the first commit of a connection records which
/// process started the client.
Result<void> add_started_by(const reader::Repository& repository, reader::HistoryCommit& commit) {
  const Seq first_seq = reader::connection_of(commit).first_seq;
  if (first_seq == 0) return {};
  const auto first = reader::read_record(repository, first_seq);
  if (!first && first.error().kind == Error::Kind::kNotFound) return {};
  return first.map([&](const auto& record) { commit.inherited_started_by = record.started_by(); });
}

/// Reports if the commit that has the client's Started-By trailer has expired.
Result<void> note_missing_started_by(Context& context, const reader::Repository& repository,
                                     const reader::HistoryCommit& commit) {
  if (!commit.started_by().empty()) return {};
  const Seq first_seq = reader::connection_of(commit).first_seq;
  const auto range = VXS_TRY(reader::find_removed_record(repository, first_seq));
  if (range) {
    context.limits.add({Limit::Kind::kMissingChanges,
                        "the client's parent process is unknown: " + range->describe(), "",
                        *range});
  }
  return {};
}

Result<void> show_commit(Context& context, const ShowOptions& options) {
  const auto repository = VXS_TRY(open_history(context));
  const auto found = find_commit(repository, options.revision);
  if (!found && found.error().kind == Error::Kind::kNotFound) {
    const auto revision = reader::parse_simple_revision(options.revision);
    if (revision && VXS_TRY(print_watch_details(context, repository, revision->seq))) return {};
  }
  const ShowTarget target = VXS_TRY(found);
  auto commit = VXS_TRY(read_shown_entry(repository, target));
  VXS_TRY(add_started_by(repository, commit));
  VXS_TRY(print_commit_details(context, repository, commit));
  return note_missing_started_by(context, repository, commit);
}

int run(Context& context, const ShowOptions& options) {
  const auto result = show_commit(context, options);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command show_command() {
  Command command("show",
                  "Show a change or a whole transaction\n\n"
                  "Shows the client, the changed nodes and the watches that matched. For a "
                  "transaction, also shows its start, its requests in order, its other attempts, "
                  "and the changes that made it fail or that it overwrote.");
  ShowOptions& options = command.runs<ShowOptions>(run);
  command.add("REV", &options.revision, "Revision to show").required();
  command.use_pager();
  command.declare(kReadsHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs show HEAD", "vxs show 83", "vxs show HEAD~2"};
  return command;
}

}  // namespace vxs::tools
