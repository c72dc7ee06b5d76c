#include "tools/vxs/selection/launcher_filter.hh"

#include <fmt/format.h>
#include <pwd.h>

#include "store/base/text.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;

/// Returns "" unless `text` names a user who can log in. System users share names with programs.
std::string login_uid(std::string_view text) {
  if (consume_prefix(text, "login=")) return std::string(text);
  constexpr uid_t kFirstOrdinaryUid = 1000;
  const passwd* const user = ::getpwnam(std::string(text).c_str());
  if (user == nullptr || (user->pw_uid != 0 && user->pw_uid < kFirstOrdinaryUid)) return "";
  return std::to_string(user->pw_uid);
}

void report_missing_launchers(const reader::Repository& repository) {
  repository.report({reader::Limit::Kind::kSearch,
                     "--by cannot match the parent, unit or user of a connection whose first "
                     "change is no longer in the history"});
}

Result<bool> has_expired_changes(const reader::Repository& repository) {
  const auto head = repository.main_head();
  if (!head) return false;  // The query itself reports this.
  return !VXS_TRY(reader::find_removed(repository, *head)).empty();
}

}  // namespace

Result<std::shared_ptr<LauncherFilter>> LauncherFilter::resolve(
    const reader::Repository& repository, std::string_view text, bool has_other_meaning) {
  auto filter = std::make_shared<LauncherFilter>(repository);
  if (text.ends_with(".service") || text.ends_with(".scope")) filter->unit_ = text;
  filter->login_ = login_uid(text);
  // The kernel keeps only the start of a program's file name.
  constexpr std::size_t kMaxCommandBytes = 15;
  const std::string_view name = text.starts_with('/') ? text.substr(text.rfind('/') + 1) : text;
  VXS_TRY(filter->find_children(name));
  if (filter->parent_.empty() && name.size() > kMaxCommandBytes && filter->unit_.empty())
    VXS_TRY(filter->find_children(name.substr(0, kMaxCommandBytes)));
  // The index finds a child only through its first commit, so matches() never sees the others.
  const bool may_be_parent = !filter->parent_.empty() ||
                             (filter->is_indexed() && !filter->is_client_ && !has_other_meaning);
  if (may_be_parent && VXS_TRY(has_expired_changes(repository)))
    report_missing_launchers(repository);
  if (filter->is_indexed() && filter->parent_.empty()) filter.reset();
  return filter;
}

Result<void> LauncherFilter::find_children(std::string_view parent) {
  const std::string own_key = fmt::format("command={}", parent);
  constexpr auto kProcess = store::CommitKey::Kind::kProcess;
  // Tools such as xenstore-write already stand for their parent.
  const reader::ChainQuery query{
      .key_filters = {
          [&](const store::CommitKey& key) { return key.kind == kProcess && key.text == own_key; },
          [&](const store::CommitKey& key) {
            return key.kind == kProcess && key.text.starts_with("command=") &&
                   key.text != own_key && !key.text.starts_with("command=xenstore");
          }},
      .prune = [](const store::CommitKey& key) -> std::optional<std::size_t> {
        if (key.kind != kProcess) return 0;
        return key.text.starts_with('p') ? std::optional<std::size_t>(1) : std::nullopt;
      }};
  Result<void> status;
  const auto visit = [&](const reader::CommitHead& head, const std::string&) {
    const auto commit = reader::read_commit(repository_, head.id);
    if (!commit) {
      status = tl::unexpected(commit.error());
      return false;
    }
    for (const reader::HistoryCommit& record : reader::expand_records(*commit)) {
      const std::string_view peer = record.message.connection.peer;
      if (store::process_field(peer, "command") == parent) {
        is_client_ = true;
        child_keys_.clear();
        return false;
      }
      if (store::process_field(record.started_by(), "command") == parent)
        child_keys_.insert(fmt::format("pid={}", store::process_field(peer, "pid")));
    }
    return true;
  };
  const auto head = repository_.main_head();
  if (!head)
    return head.error().kind == Error::Kind::kNotFound ? status : tl::unexpected(head.error());
  VXS_TRY(reader::walk_chain(repository_, *head, query, visit));
  if (!child_keys_.empty()) parent_ = parent;
  return status;
}

bool LauncherFilter::matches_trailer(std::string_view started_by) const {
  const auto has = [&](std::string_view key, const std::string& wanted) {
    return !wanted.empty() && store::process_field(started_by, key) == wanted;
  };
  return has("command", parent_) || has("unit", unit_) || has("login", login_);
}

bool LauncherFilter::matches(const reader::HistoryCommit& commit) {
  if (!commit.started_by().empty()) return matches_trailer(commit.started_by());
  const Seq first_seq = reader::connection_of(commit).first_seq;
  if (first_seq == 0) return false;
  const auto [entry, is_new] = connections_.try_emplace(first_seq);
  if (is_new) {
    const auto first = reader::read_record(repository_, first_seq);
    if (!first || first->started_by().empty()) report_missing_launchers(repository_);
    entry->second = first && matches_trailer(first->started_by());
  }
  return entry->second;
}

}  // namespace vxs::tools
