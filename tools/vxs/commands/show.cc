// `vxs show`: prints one commit and its changes.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/expired.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct ShowOptions {
  std::string revision = "HEAD";
};

struct Selection {
  store::ObjectId commit;
  Seq seq = 0;  // selects one record of the commit; 0 selects the whole commit
};

Result<Selection> find_commit(const reader::Repository& repository, const std::string& text) {
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  const bool by_seq = revision.kind == reader::Revision::Kind::kSeq;
  const auto id = VXS_TRY(by_seq ? reader::find_seq(repository, revision.seq)
                                 : reader::resolve_revision(repository, revision));
  const auto commit = VXS_TRY(reader::skip_markers(repository, id));
  if (commit.is_boundary && !commit.gap) {
    return not_found(
        fmt::format("cannot show {0}: older history has expired, and only the tree of #{1} "
                    "remains; run 'vxs at {1} ls /' to list it",
                    text, commit.seq));
  }
  return Selection{commit.id, by_seq ? revision.seq : 0};
}

/// Reads the entry to show. For a merge commit, this is the transaction that was merged.
Result<reader::LogEntry> read_entry(const reader::Repository& repository,
                                    const Selection& selection) {
  const store::ObjectId& id = selection.commit;
  auto commit = VXS_TRY(reader::read_commit(repository, id));
  if (commit.record_range() && selection.seq != 0) {
    if (auto record = reader::find_record(commit, selection.seq)) {
      return reader::LogEntry{*std::move(record), {}};
    }
  }
  if (!commit.is_merge()) return reader::LogEntry{std::move(commit), {}};
  auto branch = VXS_TRY(reader::read_commit(repository, commit.parents[1]));
  return reader::LogEntry{std::move(branch), id};
}

/// Copies the Started-By trailer into `commit`. Only the first commit of a connection records which
/// process started the client.
Result<void> add_started_by(const reader::Repository& repository, reader::HistoryCommit& commit) {
  const Seq first_seq = reader::connection_of(commit).first_seq;
  if (first_seq == 0) return {};
  const auto id = reader::find_seq(repository, first_seq);
  if (!id && id.error().kind == Error::Kind::kNotFound) return {};
  if (!id) return tl::make_unexpected(id.error());
  auto first_entry = VXS_TRY(read_entry(repository, {*id, first_seq}));
  commit.inherited_started_by = first_entry.commit.started_by();
  return {};
}

void write_header(Output& out, const reader::LogEntry& entry, reader::VmLabels& labels) {
  const reader::HistoryCommit& commit = entry.commit;
  out.write(Colour::kYellow, "commit " + commit.id.hex());
  out.write("\n");
  const auto field = [&](std::string_view name, std::string_view value) {
    if (value.empty()) return;
    out.write(Colour::kDim, fmt::format("{:<16}", fmt::format("{}:", name)));
    out.write(std::string(value) + "\n");
  };
  if (commit.enclosing_range) {
    const std::string range =
        fmt::format("#{} to #{}", commit.enclosing_range->first, commit.enclosing_range->last);
    if (commit.enclosing_range->is_aggregate) {
      field("Aggregated",
            "last change to this node by " + commit_author(commit, labels) + " from " + range);
    } else {
      field("Squashed", "this commit contains " + range);
    }
  }
  if (commit.source().has_times()) field("Time", reader::format_local_time(commit.time_us));
  if (!entry.merge.is_null()) field("Merged-By", entry.merge.hex());
  for (const auto& [key, name, text] : commit.trailers()) {
    using enum store::TrailerKey;
    constexpr std::array kShownSeparately{kRequest, kBecameDirectory, kRecord, kTime};
    if (std::ranges::find(kShownSeparately, key) == kShownSeparately.end()) field(name, text);
  }
  out.write("\n    ");
  out.write(Colour::kBold, commit.subject);
  out.write("\n\n");
  if (const auto cause = commit.message.conflict) {
    out.write(fmt::format("    transaction failed: {}\n    discarded changes:\n",
                          describe_cause(commit, *cause, labels)));
  }
}

/// Reports if the commit that has the client's Started-By trailer has expired.
Result<void> note_expired_started_by(Context& context, const reader::Repository& repository,
                                     const reader::HistoryCommit& commit) {
  if (!commit.started_by().empty()) return {};
  const Seq first_seq = reader::connection_of(commit).first_seq;
  const auto range = VXS_TRY(reader::find_expired_record(repository, first_seq));
  if (!range) return {};
  if (context.json()) {
    note_expired(context, *range);
  } else {
    context.out.flush();
    print_error("note: the client's parent process is unknown: " + range->describe());
  }
  return {};
}

Result<void> show_commit(Context& context, const ShowOptions& options) {
  const auto repository = VXS_TRY(open_history(context));
  const auto selection = VXS_TRY(find_commit(repository, options.revision));
  auto entry = VXS_TRY(read_entry(repository, selection));
  VXS_TRY(add_started_by(repository, entry.commit));
  reader::VmLabels labels(repository);
  if (context.json()) {
    const auto json = VXS_TRY(entry_json(repository, entry, labels, true));
    context.out.write(json_line("commit", json));
  } else if (entry.commit.enclosing_range) {
    write_header(context.out, entry, labels);
    write_requests(context.out, entry.commit);
  } else {
    write_header(context.out, entry, labels);
    VXS_TRY(for_each_change(repository, entry.commit, "/", [&](const reader::NodeChange& change) {
      write_change(context.out, change);
      return context.out.is_open();
    }));
  }
  return note_expired_started_by(context, repository, entry.commit);
}

int run(Context& context, const ShowOptions& options) {
  const auto result = show_commit(context, options);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command show_command() {
  Command command("show", "Show a commit and its changes");
  ShowOptions& options = command.runs<ShowOptions>(run);
  command.add("REV", &options.revision, "Revision to show (default: HEAD)");
  command.use_pager();
  command.examples = {"vxs show", "vxs show 83", "vxs show HEAD~2"};
  return command;
}

}  // namespace vxs::tools
