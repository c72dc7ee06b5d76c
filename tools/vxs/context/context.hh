// The context that is passed to every subcommand, and shared helpers for opening the history,
// resolving revision, VM and path arguments, and reporting errors.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/tree_view.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/context/limits.hh"
#include "tools/vxs/context/location.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/output/errors.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

namespace reader = store::reader;

/// The global options, the output stream, the source and the limits of the answer. All must outlive
/// the context.
struct Context {
  const CommonOptions& common;
  Output& out;
  Source& source;
  Limits& limits;
  [[nodiscard]] bool json() const noexcept { return common.json; }
};

/// Like Repository::open(), but rejects a Git repository that is not a history, and adds hints.
[[nodiscard]] Result<reader::Repository> open_repository(
    const std::string& path, reader::Repository::Index index = reader::Repository::Index::kIgnored);

/// Opens the history repository after waiting for the daemon to publish all acknowledged changes
/// (see history_sync.hh), and connects it to `context.limits`. Sets `*is_current` if a running
/// daemon confirmed that no change is missing.
[[nodiscard]] Result<reader::Repository> open_history(const Context& context,
                                                      bool* is_current = nullptr);

/// Like open_history(), for a command that modifies something. An ambiguous time is then an error
/// (kRejected) instead of a limit.
[[nodiscard]] Result<reader::Repository> open_history_for_update(const Context& context);

/// Resolves a revision (REV), including a pin name, to a commit. For the revision that an answer is
/// about, use select_moment() instead.
[[nodiscard]] Result<store::ObjectId> find_revision(const reader::Repository& repository,
                                                    std::string_view revision);
/// Resolves a VM argument at HEAD. See store/history/reader/vm.hh for the syntax and the errors.
[[nodiscard]] Result<reader::DomainInstance> find_vm(const reader::Repository& repository,
                                                     std::string_view text,
                                                     bool search_history = true);

/// A resolved PATH argument. If the argument named a VM, `vm` is that domain instance. It is needed
/// because domids are reused, so the same path may belong to another VM at another revision.
struct ResolvedPath {
  std::string path;
  reader::DomainInstance vm{};
};
/// Resolves a PATH argument: either a form that canonical_path() accepts, or a path relative to a
/// VM's domain path, such as "web1:device/vif/0/state". The VM is looked up at the commit `head`.
/// Returns the errors of canonical_path() and find_vm().
[[nodiscard]] Result<ResolvedPath> resolve_path(const reader::Repository& repository,
                                                const store::ObjectId& head, std::string_view text);
/// Returns "did you mean 'web1:'?" if the PATH argument `text` is the name of a VM, otherwise "".
[[nodiscard]] std::string vm_path_hint(const reader::Repository& repository, std::string_view text);
/// Returns the tree of `commit`, or an empty tree if `resolved` names a domain instance that does
/// not exist in that commit.
[[nodiscard]] Result<reader::TreeView> tree_at(const reader::Repository& repository,
                                               const store::ObjectId& commit,
                                               const ResolvedPath& resolved = {});

/// Canonicalises a Xenstore path that is absolute or relative to /local/domain/0. A trailing slash
/// is ignored. Errors: kInvalid.
[[nodiscard]] Result<std::string> canonical_path(std::string_view path);

/// Checks that `path` is a regular file or does not exist. Renaming a temporary file over anything
/// else would destroy a device, FIFO or symbolic link. Errors: kIo.
[[nodiscard]] Result<void> check_replaceable(const std::string& path);

/// Flushes the output, prints the error on stderr and returns the corresponding exit code.
int report(Context& context, const Error& error);
/// Reports the result of a function such as not_found().
template <typename E>
int report(Context& context, const tl::unexpected<E>& error) {
  return report(context, error.value());
}

}  // namespace vxs::tools
