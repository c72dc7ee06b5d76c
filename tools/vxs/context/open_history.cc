// Opens the history for a command, and reports what it lacks. context.hh has the declarations.
#include <fmt/format.h>
#include <git2.h>

#include <cstdlib>
#include <filesystem>
#include <optional>
#include <string>

#include "daemon/config/runtime_directory.hh"
#include "store/base/clocks.hh"
#include "store/base/read_text.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/timeline.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/context/open_history.hh"
#include "tools/vxs/conversion/log_files.hh"
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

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

/// How the history relates to the present.
struct Recording {
  enum class State : std::uint8_t {
    kCurrent,     ///< A daemon has confirmed that no change is missing.
    kBehind,      ///< A daemon may have changes that the history lacks.
    kStopped,     ///< The history is this host's, but no daemon writes it.
    kRolledBack,  ///< The same, while a stock daemon is serving.
    kSaved,       ///< The present of the history is its end.
    kCopy,        ///< The present of the history is the time that the copy states.
  } state = State::kSaved;
  Error cause{};                      ///< For kBehind.
  std::optional<HistoryCopy> copy{};  ///< For kCopy.
};

/// Whether this host's daemon would write the history, although --state-dir has selected it.
bool is_host_history(const CommonOptions& common, const Location& location) {
  if (!location.is_own_history || common.state_dir.empty()) return location.is_own_history;
  if (const auto last = read_text(config::history_path_file(location.socket)))
    return is_same_directory(*last, location.history_dir);
  CommonOptions unselected;
  unselected.config = common.config;
  const auto own = Source(unselected, InvalidFiles::kSalvage, {}).configured_location();
  return own && is_same_directory(own->history_dir, location.history_dir);
}

Recording find_standby_recording(const Context& context, const Location& location,
                                 const client::ReplicatorStatus& member) {
  if (store::read_copy_record(location.history_dir)) {
    auto copy = HistoryCopy::read(
        config::runtime_directory(std::filesystem::path(location.socket).parent_path()),
        kHaStoreLabel, {location.history_dir, ""});
    copy.print_note();
    if (context.json()) context.limits.add_object(copy.json_note());
    return {.state = Recording::State::kCopy, .copy = std::move(copy)};
  }
  return {Recording::State::kBehind,
          {.message = fmt::format("the local history may be stale, because this host does not "
                                  "serve the HA store ({})",
                                  describe_ha_member(member)),
           .hint = member.has_leader() ? "run this command on " + member.leader.value_or("")
                                       : "run this command on the leader"}};
}

Recording find_recording(const Context& context, const Location& location) {
  using State = Recording::State;
  Source& source = context.source;
  if (source.copy()) return {.state = State::kCopy, .copy = source.copy()};
  const auto member =
      context.common.names_other_history() ? std::nullopt : read_ha_member(location.socket);
  if (member && !member->is_serving()) return find_standby_recording(context, location, *member);
  if (!member && source.is_rolled_back()) return {State::kRolledBack};
  const auto synced = source.sync(location);
  if (synced && *synced) return {State::kCurrent};
  if (synced) return {is_host_history(context.common, location) ? State::kStopped : State::kSaved};
  Error cause =
      with_permission_hint(with_context("recent changes may be missing", synced.error()).value());
  if (cause.hint.empty()) cause.hint = "run 'vxs status' for the cause, or repeat the command";
  return {State::kBehind, std::move(cause)};
}

/// Returns the limit of this host's history while no daemon writes it.
Limit describe_stop(const reader::Repository& repository, const Location& location,
                    bool is_rolled_back) {
  const auto head = repository.main_head().and_then(
      [&](const store::ObjectId& id) { return reader::read_commit_head(repository, id); });
  const auto end_us = head.and_then(
      [&](const reader::CommitHead& commit) { return reader::time_reached(repository, commit); });
  const std::string end =
      end_us ? "the history ends at " + reader::format_local_time(*end_us) : "the history is empty";
  if (!is_rolled_back) {
    return {Limit::Kind::kPresent, end + ", and no daemon is recording; later changes are unknown",
            fmt::format("start vxenstored, or use revision {} for the last recorded state",
                        head ? head->seq : 0)};
  }
  const auto log = find_current_access_log(location.socket);
  return {Limit::Kind::kPresent, end + ", and another daemon is serving",
          fmt::format("to see the present, run 'vxs -R {} why'",
                      shell_word(log && *log ? **log : location.socket))};
}

/// Reports the limits of a history that `vxs report` or a conversion has written.
void report_origin(const Context& context, const reader::Repository& repository) {
  if (const std::string limits = describe_report(repository); !limits.empty())
    repository.report({Limit::Kind::kSource, limits});
  if (!reader::history_source(repository).value_or(store::HistorySource()).is_mixed()) return;
  context.limits.add(
      {Limit::Kind::kPartialSource, "the log does not show the changes of one host in their order",
       "give -R the newest file, with its rotated files beside it; from a central log, first "
       "select one host with grep"});
}

bool has_trusted_index(const reader::Repository& repository) {
  std::error_code ignored;
  return repository.trusts_index() &&
         std::filesystem::exists(std::filesystem::path(repository.path()) / store::kIndexDirectory,
                                 ignored);
}

}  // namespace

std::string query_cache_directory() {
  for (const auto& [variable, below] : {std::pair("XDG_CACHE_HOME", ""), {"HOME", "/.cache"}}) {
    const char* const base = std::getenv(variable);
    if (base != nullptr && *base == '/') return fmt::format("{}{}/vxs", base, below);
  }
  return {};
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
  // Caching a commit costs more than reading it again.
  git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_COMMIT, std::size_t{0});
  git_libgit2_opts(GIT_OPT_SET_CACHE_MAX_SIZE, kCacheBytes);
  // Each week adds a pack, and libgit2 would keep a descriptor for each one.
  git_libgit2_opts(GIT_OPT_SET_MWINDOW_FILE_LIMIT, std::size_t{512});
}

void tune_libgit2_for_scan() {
  tune_libgit2();
  git_libgit2_opts(GIT_OPT_ENABLE_CACHING, 0);
}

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
  if (std::filesystem::status(path, ignored).type() == std::filesystem::file_type::not_found) {
    repository.error().hint = kHint;
  } else if (std::filesystem::is_directory(path, ignored) &&
             !std::filesystem::exists(path + "/objects", ignored) && !ignored) {
    const std::string file = find_source_below(path);
    return with_hint(io_error(fmt::format("cannot open the history repository {}: it is a "
                                          "directory, but not a history",
                                          path)),
                     file.empty() ? kHint : fmt::format("use -R {}", shell_word(file)));
  }
  return repository;
}

Result<reader::Repository> open_history(const Context& context, bool* is_current) {
  using State = Recording::State;
  using Index = reader::Repository::Index;
  tune_libgit2();
  const auto location = VXS_TRY(context.source.location());
  const Recording recording = find_recording(context, location);
  const State state = recording.state;
  if (is_current != nullptr) *is_current = state == State::kCurrent;
  if (state == State::kBehind)
    context.limits.add({Limit::Kind::kPresent, recording.cause.message, recording.cause.hint});

  // This machine has built the index of a pool's copy.
  const bool is_trusted =
      location.is_own_history || context.source.copy() || context.common.trust_index;
  reader::Repository repository = VXS_TRY(
      open_repository(location.history_dir, is_trusted ? Index::kTrusted : Index::kIgnored));
  if (!context.common.branch.empty()) VXS_TRY(repository.select_period(context.common.branch));
  repository.set_limit_handler(
      [&limits = context.limits](const Limit& limit) { limits.add(limit); });
  repository.set_progress_handler(context.out.progress());
  if (state == State::kCurrent) {
    repository.set_complete_until(unix_time_us());
    return repository;
  }
  if (state == State::kSaved) repository.mark_as_saved();
  if (recording.copy) repository.set_complete_until(recording.copy->end_us());
  // After an error, the query itself reports the files that it cannot read.
  const bool may_have_writer =
      state == State::kBehind || (recording.copy && !context.source.copy());
  if (!may_have_writer && repository.limit_to_complete_part() &&
      repository.complete_part() != nullptr)
    repository.report({Limit::Kind::kSearch, reader::describe_complete_part(repository)});
  // No copy of a live or temporary history may outlast its redaction or removal.
  if (state == State::kSaved && !context.source.is_temporary() && !has_trusted_index(repository)) {
    if (const std::string cache = query_cache_directory(); !cache.empty())
      repository.use_cache(cache);
  }
  // After a clean stop, the records are complete. Only the present state is unknown.
  if (state == State::kRolledBack || (state == State::kStopped && context.limits.claims_state()))
    repository.report(describe_stop(repository, location, state == State::kRolledBack));
  report_origin(context, repository);
  return repository;
}

Result<reader::Repository> open_history_for_update(const Context& context) {
  auto repository = open_history(context);
  if (!repository) return repository;
  if (!describe_report(*repository).empty())
    return rejected("cannot use a report: this command makes changes");
  repository->require_exact_times();
  return repository;
}

Result<reader::Repository> open_published_history(const std::string& path) {
  tune_libgit2();
  return open_repository(path, reader::Repository::Index::kTrusted);
}

}  // namespace vxs::tools
