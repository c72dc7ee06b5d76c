// Helpers that inspect and verify a repository with stock git and libgit2.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace vxs::history_test {

struct Output {
  int status = -1;   ///< Exit status.
  std::string text;  ///< Combined stdout and stderr.
};

/// Runs `git -C <repository> <arguments>` in a shell, ignoring the user and system configuration.
[[nodiscard]] Output git(const std::string& repository, const std::string& arguments);
/// Like git(), but returns only the output. Throws std::runtime_error if git fails.
std::string git_ok(const std::string& repository, const std::string& arguments);
/// Runs a shell command.
[[nodiscard]] Output shell(const std::string& command);

/// Runs `git fsck --full --strict` on a repository that may be in use. The result excludes the two
/// false alarms that docs/reference/git-format.md describes.
[[nodiscard]] Output run_fsck(const std::string& repository);
/// Returns the errors reported by `git fsck --full --strict` and the libgit2 indexer, or an empty
/// string. Both read every object in every pack. `git verify-pack` is not used because it would
/// need one process per pack.
[[nodiscard]] std::string repository_errors(const std::string& repository);
/// Returns the errors reported by `git fsck --full --strict`, or an empty string. Dangling objects
/// are not errors.
[[nodiscard]] std::string fsck_errors(const std::string& repository);

/// Checks the five newest visible packs (those with an index) with `git verify-pack` and the
/// libgit2 indexer. Returns an empty string if both accept them and the indexer produces identical
/// indexes.
[[nodiscard]] std::string newest_pack_errors(const std::string& repository);

struct CommittedFile {
  std::string path;
  bool executable = false;
  std::string text;
};
/// Returns all files in a commit, read in-process with libgit2. Throws std::runtime_error on
/// failure.
[[nodiscard]] std::vector<CommittedFile> files_of_commit(const std::string& repository,
                                                         const std::string& commit);

[[nodiscard]] std::vector<std::string> lines(std::string_view text);

}  // namespace vxs::history_test
