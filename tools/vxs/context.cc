#include "tools/vxs/context.hh"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <iostream>

#include "daemon/host/config/options.hh"
#include "daemon/host/config/settings.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/env.hh"
#include "store/history_reader/main_line.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/permission.hh"
#include "tools/vxs/up_to_date.hh"

namespace vxs::tools {

reader::ReadResult<Location> locate(const CommonOptions& common) {
  const auto options = [&](config::Config& config) {
    if (!common.state_dir.empty()) config.state_dir = common.state_dir;
  };
  std::optional<std::string> file;
  if (!common.config.empty()) file = common.config;
  const auto config = config::resolve(options, file, config::process_environment());
  if (!config) {
    const std::string& text = config.error().text;
    return is_permission_error(text) ? reader::unreadable(text) : reader::bad_request(text);
  }
  Location location;
  location.state_dir = config->state_dir;
  location.history_dir = common.repository.empty() ? config->history_dir() : common.repository;
  location.history_bytes =
      config->history_bytes(store::make_posix_env()->space(location.history_dir));
  location.journal_dir = config->journal_dir;
  location.run_dir = config->run_dir;
  location.socket = config->socket_path;
  location.store_domid = config->store_domid;
  location.control_domid = config->control_domid;
  return location;
}

reader::ReadResult<reader::Repository> open_history(const Context& context) {
  const auto location = locate(context.common);
  if (!location) return tl::make_unexpected(location.error());
  if (const auto done = bring_up_to_date(location->history_dir); !done) {
    print_error("warning: recent changes may be missing: " + done.error());
  }
  // Rehashing every object is too slow for a walk over 100,000 commits. `vxs fsck` verifies the
  // hashes.
  git_libgit2_opts(GIT_OPT_ENABLE_STRICT_HASH_VERIFICATION, 0);
  // Consecutive commits share nearly all their objects, but libgit2 does not cache blobs by
  // default.
  constexpr std::size_t kLargestKept = 16 << 10;
  constexpr ssize_t kKept = 32 << 20;
  git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_BLOB, kLargestKept);
  git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_TREE, kLargestKept);
  git_libgit2_opts(GIT_OPT_SET_CACHE_MAX_SIZE, kKept);
  return reader::Repository::open(location->history_dir);
}

std::int64_t known_until(const CommonOptions& common, const reader::CommitHead& head) {
  if (!common.repository.empty()) return head.time_us;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::max<std::int64_t>(head.time_us,
                                std::chrono::duration_cast<std::chrono::microseconds>(now).count());
}

reader::ReadResult<store::ObjectId> find_moment(const reader::Repository& repository,
                                                std::string_view moment) {
  const auto parsed = reader::parse_revision(repository, moment);
  if (!parsed) return tl::make_unexpected(parsed.error());
  return reader::resolve_moment(repository, *parsed);
}

reader::ReadResult<void> say_if_folded(const reader::Repository& repository,
                                       const store::ObjectId& commit, std::string_view text) {
  const auto moment = reader::parse_moment(text);
  if (!moment || moment->kind != reader::Moment::Kind::kSeq) return {};
  const auto head = reader::read_commit_head(repository, commit);
  if (!head) return tl::make_unexpected(head.error());
  if (head->folded && moment->seq < head->seq) {
    print_error(
        fmt::format("note: #{} to #{} are squashed into one commit, so this is the tree at #{}; "
                    "run 'vxs show {}' to see the individual change",
                    head->first_seq, head->seq, head->seq, moment->seq));
  }
  return {};
}

reader::ReadResult<reader::TreeView> tree_at(const reader::Repository& repository,
                                             const store::ObjectId& commit, const Place& place) {
  const auto head = reader::read_commit_head(repository, commit);
  if (!head) return tl::make_unexpected(head.error());
  const reader::TreeView tree(repository, head->tree);
  return reader::is_there(tree, place.vm).map([&](bool is_there) {
    return is_there ? tree : reader::TreeView(repository, {});
  });
}

reader::ReadResult<std::string> canonical_path(std::string_view path) {
  if (path.size() > 1 && path.ends_with('/')) path.remove_suffix(1);
  protocol::PathContext rules;
  rules.is_privileged = true;
  rules.allow_special = true;
  std::string scratch;
  const auto canonical = protocol::canonicalize_path(path, rules, scratch);
  if (!canonical) {
    return reader::bad_request(fmt::format(
        "invalid path '{}': expected a Xenstore path such as /local/domain/0/name or web1:name",
        protocol::escaped(path)));
  }
  return std::string(*canonical);
}

reader::ReadResult<reader::VmLife> find_vm(const reader::Repository& repository,
                                           std::string_view text, bool ever) {
  const auto head = repository.main_head();
  if (!head) return tl::make_unexpected(head.error());
  return reader::find_vm(repository, *head, text, ever);
}

reader::ReadResult<Place> find_place(const reader::Repository& repository,
                                     const store::ObjectId& now, std::string_view text) {
  std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    auto path = canonical_path(text);
    if (!path) return tl::make_unexpected(path.error());
    return Place{.path = *std::move(path)};
  }
  // In "web1@22:35" the colon belongs to the time and does not start a path.
  const std::string_view rest = text.substr(colon + 1);
  const bool is_time = !rest.empty() && text.find('@') < colon &&
                       rest.find_first_not_of("0123456789.") == std::string_view::npos;
  if (is_time) colon = text.size();
  const auto vm = reader::find_vm(repository, now, text.substr(0, colon));
  if (!vm) return tl::make_unexpected(vm.error());
  std::string home = fmt::format("/local/domain/{}", vm->domid);
  if (!is_time && !rest.empty()) home += (rest.starts_with('/') ? "" : "/") + std::string(rest);
  auto path = canonical_path(home);
  if (!path) return tl::make_unexpected(path.error());
  return Place{.path = *std::move(path), .vm = *vm};
}

void print_error(const std::string& message) {
  std::cerr << "vxs: " << printable(with_permission_hint(message)) << '\n';
}

int report(Context& context, const reader::ReadError& error) {
  context.out.flush();
  print_error(error.message);
  switch (error.kind) {
    case reader::ReadError::Kind::kNotFound:
      return kExitFinding;
    case reader::ReadError::Kind::kUsage:
      return kExitUsage;
    case reader::ReadError::Kind::kUnreadable:
      break;
  }
  return kExitUnreadable;
}

std::string display_value(std::string_view value) {
  const bool plain = !value.empty() && std::all_of(value.begin(), value.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("_./:@%+,=-").find(c) != std::string_view::npos;
  });
  if (plain) return std::string(value);
  std::string quoted = "\"";
  for (const char c : protocol::escaped(value)) {
    if (c == '"') quoted += '\\';
    quoted += c;
  }
  return quoted + '"';
}

}  // namespace vxs::tools
