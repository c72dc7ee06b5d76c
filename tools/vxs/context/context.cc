#include "tools/vxs/context/context.hh"

#include <fmt/format.h>

#include <filesystem>
#include <set>

#include "daemon/client/query/queries.hh"
#include "daemon/config/runtime_directory.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/error_text.hh"
#include "store/base/result.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/missing_json.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

void note_history_end(std::int64_t end_us) {
  print_error(fmt::format(
      "note: the history ends at {}, the last recorded moment; later changes are unknown",
      reader::format_local_time(end_us)));
}

/// After a rollback, the history is intact but does not show the present.
void note_stock_daemon(const reader::Repository& repository, const std::string& socket) {
  const auto end_us = repository.main_head()
                          .and_then([&](const store::ObjectId& id) {
                            return reader::read_commit_head(repository, id);
                          })
                          .and_then([&](const reader::CommitHead& head) {
                            return reader::time_reached(repository, head);
                          });
  const auto log = find_current_access_log(socket);
  print_error(
      fmt::format("note: the history ends{}, and another daemon is serving; to see the present, "
                  "run 'vxs -R {} why'",
                  end_us ? " at " + reader::format_local_time(*end_us) : "",
                  shell_word(log && *log ? **log : socket)));
}

void note_ambiguous_time(const Context& context, const reader::TimePosition& position) {
  const std::string message =
      fmt::format("{}; using #{}", position.describe_ambiguity(), position.candidates.front().seq);
  print_error("note: " + message);
  if (!context.json()) return;
  Json seqs = Json::array();
  for (const reader::CommitHead& commit : position.candidates) seqs.push_back(commit.seq);
  const Json json{{"time", reader::format_utc_time(position.time_us)},
                  {"candidate_seqs", seqs},
                  {"message", message}};
  context.out.add_footer(json_line("ambiguous_time", json));
}

void note_separate_period(const Context& context, const reader::Period& period) {
  const std::string message = fmt::format(
      "this archive also has a separate history, which ends at {}; to query it, "
      "use '--branch {}'",
      reader::format_local_time(period.end_time * kSecondUs), period.name);
  print_error("note: " + message);
  if (context.json()) context.out.add_footer(json_line("search_note", {{"message", message}}));
}

/// A guest's flood can cause the changes of other clients to be squashed too.
Result<void> warn_if_time_is_squashed(const reader::Repository& repository, std::string_view text) {
  const auto revision = VXS_TRY(reader::parse_revision(repository, text));
  const auto position = VXS_TRY(reader::locate_time(repository, revision.from_us, revision.to_us));
  if (!position.next || !position.next->is_squashed || position.candidates.size() != 1) return {};
  const auto next = VXS_TRY(reader::read_commit(repository, position.next->id));
  const auto& records = next.message.records;
  if (next.message.domid().value_or(0) == 0 && !records.empty() &&
      records.front().time_us <= revision.to_us) {
    print_error(
        fmt::format("note: this time is within #{} to #{}, which are squashed into one commit, so "
                    "this is the tree before them",
                    position.next->first_seq, position.next->seq));
  }
  return {};
}

/// Whether the repository is evidently not a history. An empty or unreadable one may be a history.
bool is_foreign_repository(const reader::Repository& repository) {
  std::error_code ignored;
  if (std::filesystem::exists(repository.path() + "/vxenstored/last-seq", ignored)) return false;
  auto head = repository.main_head();
  if (!head) {
    const auto branches = repository.refs("refs/heads/");
    if (!branches || branches->empty()) return false;
    head = branches->front().target;
  }
  const auto commit = reader::read_commit(repository, *head);
  if (!commit || commit->seq() != 0 || !commit->message.boot_id.empty()) return false;
  const auto meta = reader::TreeView(repository, commit->tree).read_file(".meta");
  return meta && meta->empty();
}

/// Returns the limits of a report as a clause, or "" for any other history.
std::string describe_report(const reader::Repository& repository) {
  const auto head = repository.main_head().and_then(
      [&](const store::ObjectId& id) { return reader::read_commit(repository, id); });
  if (!head || !store::is_report(head->message.boot_id)) return {};
  const bool has_coverage = head->message.marker == store::kReportEndMarker;
  return fmt::format("this report covers {}; private text is replaced",
                     has_coverage ? head->message.reason : "part of a history");
}

/// After an error, the query itself reports the files that it cannot read.
void note_incomplete_copy(const Context& context, reader::Repository& repository) {
  if (!repository.limit_to_complete_part() || repository.complete_part() == nullptr) return;
  const std::string message = reader::describe_complete_part(repository);
  print_error("note: " + message);
  if (context.json()) context.out.add_footer(json_line("search_note", {{"message", message}}));
}

void tune_libgit2() {
  // libgit2's SHA-1 is too slow for a walk over 100,000 commits. See Repository::object().
  git_libgit2_opts(GIT_OPT_ENABLE_STRICT_HASH_VERIFICATION, 0);
  // Consecutive commits share nearly all their objects, but libgit2 does not cache blobs by
  // default.
  constexpr std::size_t kMaxCachedObjectBytes = 16 << 10;
  constexpr ssize_t kCacheBytes = 32 << 20;
  git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_BLOB, kMaxCachedObjectBytes);
  git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_TREE, kMaxCachedObjectBytes);
  git_libgit2_opts(GIT_OPT_SET_CACHE_MAX_SIZE, kCacheBytes);
  // Each week adds a pack, and libgit2 would keep a descriptor for each one.
  git_libgit2_opts(GIT_OPT_SET_MWINDOW_FILE_LIMIT, std::size_t{512});
}

}  // namespace

Result<reader::Repository> open_repository(const std::string& path,
                                           reader::Repository::Index index) {
  constexpr const char* kHint =
      "select a history, a report, a log or a dump with 'vxs --repository PATH COMMAND'";
  auto repository = reader::Repository::open(path, index);
  if (repository) {
    if (!is_foreign_repository(*repository)) return repository;
    return with_hint(io_error(fmt::format(
                         "cannot open the history repository {}: it is a Git repository, but not a "
                         "Xenstore history",
                         path)),
                     kHint);
  }
  std::error_code ignored;
  if (std::filesystem::status(path, ignored).type() == std::filesystem::file_type::not_found)
    repository.error().hint = kHint;
  return repository;
}

Result<reader::Repository> open_history(const Context& context, bool* is_current) {
  tune_libgit2();
  const auto location = VXS_TRY(context.source.location());
  const auto member =
      context.common.names_other_history() ? std::nullopt : read_ha_member(location.socket);
  bool is_saved = false, is_synced = false;
  const bool is_rolled_back = !member && context.source.is_rolled_back();
  bool has_no_writer = is_rolled_back;
  if (member && !member->is_serving() && store::read_copy_record(location.history_dir)) {
    const auto copy = HistoryCopy::read(
        config::runtime_directory(std::filesystem::path(location.socket).parent_path()),
        kHaStoreLabel, {location.history_dir, ""});
    copy.print_note();
    if (context.json()) context.out.add_footer(copy.json_note());
  } else if (member && !member->is_serving()) {
    print_error(fmt::format(
        "warning: the local history may be stale, because this host does not serve the HA store "
        "({}){}",
        describe_ha_member(*member),
        member->has_leader() ? "; run this command on " + member->leader.value_or("") : ""));
  } else if (!is_rolled_back) {
    const auto result = context.source.sync(location);
    if (!result) print_warning("recent changes may be missing", result.error());
    is_synced = result && *result;
    has_no_writer = result && !*result;
    is_saved =
        result && !*result && (!location.is_own_history || !context.common.state_dir.empty());
  }
  using Index = reader::Repository::Index;
  // This machine has built the index of a pool's copy. Its age is known, and main() reports it.
  const bool is_copy = context.source.copy().has_value();
  const bool is_trusted = location.is_own_history || is_copy || context.common.trust_index;
  auto repository =
      open_repository(location.history_dir, is_trusted ? Index::kTrusted : Index::kIgnored);
  if (repository && !context.common.branch.empty())
    VXS_TRY(repository->select_period(context.common.branch));
  if (repository && is_saved && !is_copy) repository->mark_as_saved();
  if (repository && has_no_writer) note_incomplete_copy(context, *repository);
  if (repository && is_rolled_back) {
    note_stock_daemon(*repository, location.socket);
  } else if (repository && !is_synced && !is_copy) {
    repository->set_end_reporter(note_history_end);
  }
  if (is_current != nullptr) *is_current = is_synced;
  if (!repository) return repository;
  if (const std::string limits = is_synced ? "" : describe_report(*repository); !limits.empty())
    print_error("note: " + limits);
  repository->set_gap_reporter(
      [context, noted = std::set<Seq>()](const reader::MissingRange& gap) mutable {
        if (!noted.insert(gap.last_seq).second) return;
        print_error("note: " + gap.describe());
        if (context.json()) context.out.add_footer(missing_json_line(gap));
      });
  repository->set_period_reporter(
      [context](const reader::Period& period) { note_separate_period(context, period); });
  repository->set_ambiguity_handler(
      [context, noted = std::set<std::int64_t>()](const reader::TimePosition& position) mutable {
        if (noted.insert(position.time_us).second) note_ambiguous_time(context, position);
        return Result<void>{};
      });
  return repository;
}

Result<reader::Repository> open_history_for_update(const Context& context) {
  auto repository = open_history(context);
  if (!repository) return repository;
  if (!describe_report(*repository).empty())
    return rejected("cannot use a report: this command makes changes");
  repository->set_ambiguity_handler([](const reader::TimePosition& position) -> Result<void> {
    return rejected("cannot select a revision: " + position.describe_ambiguity(),
                    "give a sequence number instead of the time");
  });
  return repository;
}

Result<store::ObjectId> find_revision(const reader::Repository& repository,
                                      std::string_view revision) {
  const auto parsed = VXS_TRY(reader::parse_revision(repository, revision));
  return reader::resolve_revision(repository, parsed);
}

Result<void> warn_if_squashed(const CommonOptions& common, const reader::Repository& repository,
                              const store::ObjectId& commit, std::string_view text) {
  const auto revision = reader::parse_simple_revision(text);
  if (revision && revision->kind == reader::Revision::Kind::kTime)
    return warn_if_time_is_squashed(repository, text);
  if (!revision || revision->kind != reader::Revision::Kind::kSeq) return {};
  const auto head = VXS_TRY(reader::read_commit_head(repository, commit));
  if (head.is_squashed && revision->seq < head.seq) {
    print_error(with_source(
        common,
        fmt::format("note: #{} to #{} are squashed into one commit, so this is the tree at #{}; "
                    "run 'vxs show {}' to see the individual change",
                    head.first_seq, head.seq, head.seq, revision->seq)));
  }
  return {};
}

Result<store::StalePaths> warn_if_stale(const reader::TreeView& tree, const std::string& path) {
  auto stale = store::StalePaths::parse(VXS_TRY(tree.read_file(store::kStaleFile)));
  if (const auto guest = stale.find_guest(path)) {
    print_error(
        fmt::format("warning: {} may be stale: dom{} was over its history quota, so its latest "
                    "changes are missing",
                    path, *guest));
  }
  return stale;
}

Result<reader::TreeView> tree_at(const reader::Repository& repository,
                                 const store::ObjectId& commit, const ResolvedPath& resolved) {
  const auto head = VXS_TRY(reader::read_commit_head(repository, commit));
  const reader::TreeView tree(repository, head.tree);
  return reader::instance_exists(tree, resolved.vm).map([&](bool exists) {
    return exists ? tree : reader::TreeView(repository, {});
  });
}

Result<std::string> canonical_path(std::string_view path) {
  if (path.size() > 1 && path.ends_with('/')) path.remove_suffix(1);
  protocol::PathContext rules;
  rules.is_privileged = true;
  rules.allow_special = true;
  std::string scratch;
  const auto canonical = protocol::canonicalize_path(path, rules, scratch);
  if (!canonical) {
    return invalid(fmt::format(
        "invalid path '{}': expected a Xenstore path such as /local/domain/0/name or web1:name",
        protocol::escaped(path)));
  }
  return std::string(*canonical);
}

Result<reader::DomainInstance> find_vm(const reader::Repository& repository, std::string_view text,
                                       bool search_history) {
  const auto head = VXS_TRY(repository.main_head());
  return reader::find_vm(repository, head, text, search_history);
}

Result<ResolvedPath> resolve_path(const reader::Repository& repository, const store::ObjectId& head,
                                  std::string_view text) {
  std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    auto path = VXS_TRY(canonical_path(text));
    return ResolvedPath{.path = std::move(path)};
  }
  // In "web1@22:35" the colon belongs to the time and does not start a path.
  const std::string_view rest = text.substr(colon + 1);
  const bool is_time = !rest.empty() && text.find('@') < colon &&
                       rest.find_first_not_of("0123456789.") == std::string_view::npos;
  if (is_time) colon = text.size();
  const auto vm = VXS_TRY(reader::find_vm(repository, head, text.substr(0, colon)));
  std::string full_path = xen::domain_path(vm.domid);
  if (!is_time && !rest.empty())
    full_path += (rest.starts_with('/') ? "" : "/") + std::string(rest);
  auto path = VXS_TRY(canonical_path(full_path));
  return ResolvedPath{.path = std::move(path), .vm = vm};
}

std::string vm_path_hint(const reader::Repository& repository, std::string_view text) {
  const bool is_vm =
      text.find_first_of("/:") == std::string_view::npos && find_vm(repository, text);
  return is_vm ? fmt::format("did you mean '{}:'?", text) : "";
}

Result<void> check_replaceable(const std::string& path) {
  std::error_code ignored;  // Writing the file reports any error.
  const auto status = std::filesystem::symlink_status(path, ignored);
  if (!std::filesystem::exists(status) || std::filesystem::is_regular_file(status)) return {};
  return with_hint(io_error("cannot write " + path + ": not a regular file"),
                   "use - for standard output");
}

int report(Context& context, const Error& error) {
  context.out.flush();
  Error shown = with_permission_hint(error);
  if (client::is_stock_daemon_error(error) && shown.hint.empty()) {
    shown.hint =
        "'vxs why' works beside any daemon, and 'vxs top' ranks the writers in oxenstored's log";
  }
  print_error(with_source(context.common, error_lines(shown)));
  switch (error.kind) {
    case Error::Kind::kNotFound:
    case Error::Kind::kRejected:
      return kExitFailure;
    case Error::Kind::kInvalid:
      return kExitUsage;
    case Error::Kind::kIo:
    case Error::Kind::kDamaged:
      break;
  }
  return kExitUnavailable;
}

}  // namespace vxs::tools
