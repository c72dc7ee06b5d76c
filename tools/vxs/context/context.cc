#include "tools/vxs/context/context.hh"

#include <fmt/format.h>

#include <filesystem>

#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/error_text.hh"
#include "store/base/result.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {

Result<store::ObjectId> find_revision(const reader::Repository& repository,
                                      std::string_view revision) {
  const auto parsed = VXS_TRY(reader::parse_revision(repository, revision));
  return reader::resolve_revision(repository, parsed);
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
      return context.limits.status_of_absence(error);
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
