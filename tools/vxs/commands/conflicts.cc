// `vxs conflicts`: lists failed transactions and the changes that they conflicted with.
#include <fmt/format.h>

#include <filesystem>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/expired.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct ConflictsOptions {
  std::string since, until;
  std::string domain;       ///< a VM; default: all domains
  std::uint64_t limit = 0;  ///< 0: no limit
};

Result<reader::ChainQuery> conflicts_query(const reader::Repository& repository,
                                           const ConflictsOptions& options) {
  reader::LogFilter filter;
  VXS_TRY(set_range(repository, options.since, options.until, filter));
  if (options.domain.empty()) return filter.range();
  const auto vm = VXS_TRY(find_vm(repository, options.domain));
  restrict_range(filter, vm.from_seq, vm.to_seq);
  reader::ChainQuery query = filter.range();
  query.key_filters.emplace_back([domid = std::to_string(vm.domid)](const store::CommitKey& key) {
    using enum store::CommitKey::Kind;
    return (key.kind == kDomain || key.kind == kConflictDomain) && key.text == domid;
  });
  return query;
}

/// Returns the subject of the conflicting change, or "" if the change is unknown or no longer in
/// the history.
Result<std::string> conflicting_subject(const reader::Repository& repository,
                                        const store::ConflictTrailer& cause) {
  if (!cause.seq) return std::string();
  const auto id = reader::find_seq(repository, *cause.seq);
  if (!id && id.error().kind == Error::Kind::kNotFound) return std::string();
  const auto commit =
      VXS_TRY(id ? reader::read_commit(repository, *id) : tl::make_unexpected(id.error()));
  const auto record = reader::find_record(commit, *cause.seq);
  return record ? record->subject : commit.subject;
}

void write_conflict(Output& out, const reader::HistoryCommit& commit, const std::string& subject,
                    reader::VmLabels& labels) {
  write_entry_line(out, commit, labels);
  out.write("\n");
  const auto cause = commit.message.conflict;
  if (!cause) return;
  out.write("          ");
  out.write(Colour::kRed, describe_cause(commit, *cause, labels));
  if (!subject.empty()) out.write(": " + subject);
  const reader::CommitConnection connection = reader::connection_of(commit);
  out.write(
      fmt::format("\n          transaction started at #{}", commit.message.base_seq.value_or(0)));
  if (connection.id) out.write(fmt::format(", connection {}", *connection.id));
  if (!connection.peer.empty()) out.write(" (" + connection.peer + ")");
  out.write("\n");
}

Result<void> print_conflict(Context& context, const reader::HistoryCommit& commit,
                            reader::VmLabels& labels) {
  if (context.json()) {
    const auto json = VXS_TRY(entry_json(labels.repository(), {commit, {}}, labels, false));
    context.out.write(json_line("commit", json));
  } else {
    const auto cause = commit.message.conflict.value_or(store::ConflictTrailer{});
    const auto subject = VXS_TRY(conflicting_subject(labels.repository(), cause));
    write_conflict(context.out, commit, subject, labels);
  }
  context.out.end_of_item();
  return {};
}

Result<void> list_conflicts(Context& context, const ConflictsOptions& options) {
  const auto repository = VXS_TRY(open_history(context));
  auto query = VXS_TRY(conflicts_query(repository, options));
  reader::VmLabels labels(repository);
  Result<void> status;
  std::uint64_t count = 0;
  std::optional<Seq> stopped_at;
  VXS_TRY(reader::walk_failed(repository, query, [&](const reader::HistoryCommit& commit) {
    status = print_conflict(context, commit, labels);
    if (++count == options.limit || !context.out.is_open()) stopped_at = commit.seq();
    return status && !stopped_at;
  }));
  VXS_TRY(status);
  query.after_seq = stopped_at.value_or(query.after_seq);
  const auto head = VXS_TRY(repository.failed_head());
  const auto expired = VXS_TRY(reader::find_expired(repository, head, query));
  for (const reader::ExpiredRange& range : expired) note_expired(context, range);
  // `git clone --depth` copies only `main` by default.
  if (head.is_null() && !repository.shallow().empty() &&
      !std::filesystem::exists(repository.path() + "/vxenstored")) {
    print_error(
        "note: this clone has no branch 'failed'; if the original has one, clone it with --mirror");
  }
  return {};
}

int run(Context& context, const ConflictsOptions& options) {
  const auto result = list_conflicts(context, options);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command conflicts_command() {
  Command command("conflicts",
                  "List failed transactions and the changes they conflicted with\n\n"
                  "Lists transactions that failed with EAGAIN, newest first.");
  ConflictsOptions& options = command.runs<ConflictsOptions>(run);
  command.add("--since", &options.since, "Show conflicts after this revision").takes("REV");
  command.add("--until", &options.until, "Show conflicts up to this revision").takes("REV");
  command.add("--domain", &options.domain, "Show only conflicts that this domain lost or caused")
      .takes("VM");
  command.add("-n,--limit", &options.limit, "Show only the newest COUNT conflicts (0: all)")
      .takes("COUNT");
  command.use_pager();
  command.examples = {"vxs conflicts --since 1h", "vxs conflicts --domain web1"};
  return command;
}

}  // namespace vxs::tools
