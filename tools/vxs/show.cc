// `vxs show`: prints one commit and its changes.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "store/history_reader/fold.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"

namespace vxs::tools {
namespace {

using namespace std::string_view_literals;

struct Wanted {
  store::ObjectId commit;
  Seq seq = 0;  // selects one record of the commit; 0 selects the whole commit
};

reader::ReadResult<Wanted> find_commit(const reader::Repository& repository,
                                       const std::string& text) {
  const auto moment = reader::parse_revision(repository, text);
  if (!moment) return tl::make_unexpected(moment.error());
  const bool by_seq = moment->kind == reader::Moment::Kind::kSeq;
  const auto id = by_seq ? reader::find_seq(repository, moment->seq)
                         : reader::resolve_moment(repository, *moment);
  if (!id) return tl::make_unexpected(id.error());
  return Wanted{*id, by_seq ? moment->seq : 0};
}

/// Reads the entry to show. For a merge commit, this is the transaction that was merged.
reader::ReadResult<reader::LogEntry> read_entry(const reader::Repository& repository,
                                                const Wanted& wanted) {
  const store::ObjectId& id = wanted.commit;
  auto commit = reader::read_commit(repository, id);
  if (!commit) return tl::make_unexpected(commit.error());
  if (commit->fold_range() && wanted.seq != 0) {
    if (auto record = reader::find_record(*commit, wanted.seq)) {
      return reader::LogEntry{*std::move(record), {}};
    }
  }
  if (!commit->is_merge()) return reader::LogEntry{*std::move(commit), {}};
  auto branch = reader::read_commit(repository, commit->parents[1]);
  if (!branch) return tl::make_unexpected(branch.error());
  return reader::LogEntry{*std::move(branch), id};
}

/// Copies the Started-By trailer into `commit`. Only the first commit of a connection records which
/// process started the client.
reader::ReadResult<void> add_starter(const reader::Repository& repository,
                                     reader::HistoryCommit& commit) {
  const Seq first = reader::connection_of(commit).first_seq;
  if (first == 0) return {};
  const auto id = reader::find_seq(repository, first);
  if (!id && id.error().kind == reader::ReadError::Kind::kNotFound) return {};
  if (!id) return tl::make_unexpected(id.error());
  auto said = read_entry(repository, {*id, first});
  if (!said) return tl::make_unexpected(said.error());
  const std::string_view starter = said->commit.trailer("Started-By");
  const auto connection =
      std::ranges::find(commit.trailers, "Connection", &std::pair<std::string, std::string>::first);
  if (!starter.empty()) commit.trailers.emplace(connection + 1, "Started-By", starter);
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
  if (commit.fold) {
    const std::string range = fmt::format("#{} to #{}", commit.fold->first, commit.fold->last);
    if (commit.fold->is_summary) {
      field("Aggregated",
            "last change to this node by " + who_did(commit, labels) + " from " + range);
    } else {
      field("Squashed", "this commit contains " + range);
    }
  }
  field("Time", reader::format_local_time(commit.time_us));
  if (!entry.merge.is_null()) field("Merged-By", entry.merge.hex());
  for (const auto& [key, value] : commit.trailers) {
    constexpr std::array kElsewhere{"Request"sv, "Became-Directory"sv, "Record"sv, "Time"sv};
    if (std::ranges::find(kElsewhere, key) == kElsewhere.end()) field(key, value);
  }
  out.write("\n    ");
  out.write(Colour::kBold, commit.subject);
  out.write("\n\n");
  if (const auto cause = reader::conflict_cause(commit)) {
    out.write(fmt::format("    transaction failed: {}\n    discarded changes:\n",
                          describe_cause(commit, *cause, labels)));
  }
}

}  // namespace

int run(Context& context, const ShowOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto id = find_commit(*repository, options.commit);
  if (!id) return report(context, id.error());
  auto entry = read_entry(*repository, *id);
  if (!entry) return report(context, entry.error());
  if (const auto added = add_starter(*repository, entry->commit); !added) {
    return report(context, added.error());
  }
  reader::VmLabels labels(*repository);
  if (context.json()) {
    const auto json = entry_json(*repository, *entry, labels, true);
    if (!json) return report(context, json.error());
    context.out.write(json_line("commit", *json));
    return kExitOk;
  }
  write_header(context.out, *entry, labels);
  if (entry->commit.fold) {
    write_listed(context.out, entry->commit);
    return kExitOk;
  }
  const auto done =
      commit_changes(*repository, entry->commit, "/", [&](const reader::NodeChange& change) {
        write_change(context.out, change);
        return context.out.open();
      });
  return done ? kExitOk : report(context, done.error());
}

}  // namespace vxs::tools
