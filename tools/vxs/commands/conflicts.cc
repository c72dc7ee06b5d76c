// `vxs conflicts`: lists failed transactions and the changes that they conflicted with.
#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct ConflictsOptions {
  std::string since;
  std::string domain;  ///< a VM; default: all domains
};

/// Returns the failed transactions in the history, newest first. Errors: kIo, kDamaged.
Result<std::vector<reader::HistoryCommit>> failed_transactions(
    const reader::Repository& repository) {
  const auto refs = VXS_TRY(repository.refs("refs/conflicts/"));
  std::vector<reader::HistoryCommit> failed;
  for (const auto& ref : refs) {
    auto commit = VXS_TRY(reader::read_commit(repository, ref.target));
    failed.push_back(std::move(commit));
  }
  std::sort(failed.begin(), failed.end(),
            [](const auto& a, const auto& b) { return a.seq() > b.seq(); });
  return failed;
}

bool matches(const reader::HistoryCommit& commit, const Since& since,
             const std::optional<reader::DomainInstance>& vm) {
  if (commit.seq() <= since.seq) return false;
  if (since.time_us && commit.time_us < *since.time_us) return false;
  if (!vm) return true;
  if (commit.seq() < vm->from_seq || commit.seq() > vm->to_seq) return false;
  if (reader::domain_of(commit) == vm->domid) return true;
  const auto cause = commit.message.conflict;
  return cause && cause->domid == vm->domid;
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

int run(Context& context, const ConflictsOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto since = parse_since(*repository, options.since);
  if (!since) return report(context, since.error());
  std::optional<reader::DomainInstance> vm;
  if (!options.domain.empty()) {
    const auto found = find_vm(*repository, options.domain);
    if (!found) return report(context, found.error());
    vm = *found;
  }
  const auto failed = failed_transactions(*repository);
  if (!failed) return report(context, failed.error());
  reader::VmLabels labels(*repository);
  for (const auto& commit : *failed) {
    if (!matches(commit, *since, vm) || !context.out.is_open()) continue;
    if (context.json()) {
      const auto json = entry_json(*repository, {commit, {}}, labels, false);
      if (!json) return report(context, json.error());
      context.out.write(json_line("commit", *json));
    } else {
      const auto cause = commit.message.conflict;
      const auto subject =
          conflicting_subject(*repository, cause.value_or(store::ConflictTrailer{}));
      if (!subject) return report(context, subject.error());
      write_conflict(context.out, commit, *subject, labels);
    }
    context.out.end_of_item();
  }
  return kExitOk;
}

}  // namespace

Command conflicts_command() {
  Command command(
      "conflicts",
      "List failed transactions and the changes they conflicted with\n\n"
      "Lists transactions that failed with EAGAIN, newest first. The history retains the last "
      "1,000, and at most 50 per domain.");
  ConflictsOptions& options = command.runs<ConflictsOptions>(run);
  command.add("--since", &options.since, "Show conflicts after this revision").takes("REV");
  command.add("--domain", &options.domain, "Show only conflicts that this domain lost or caused")
      .takes("VM");
  command.use_pager();
  command.examples = {"vxs conflicts --since 1h", "vxs conflicts --domain web1"};
  return command;
}

}  // namespace vxs::tools
