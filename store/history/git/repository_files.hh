// File-level access to the history repository: creates it, cleans up after a crash, and publishes
// packs and refs in a crash-safe order.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/checksum_line.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

/// The parts of a repository that depend on the application.
struct RepositorySetup {
  std::string config;  ///< Sections to append to the file `config`.
  std::string description;
  std::string readme;
  /// The directories from which to remove stale ref locks, such as "refs/tags/".
  std::vector<std::string> ref_prefixes;
};

/// Not thread-safe. File and ref names are relative to the repository. Methods fail with kIo unless
/// stated otherwise.
class RepositoryFiles {
 public:
  static constexpr const char* kMain = "refs/heads/main";
  static constexpr const char* kHeadContents = "ref: refs/heads/main\n";

  /// `env` must outlive this object. If `sync` is false, nothing is fsynced.
  RepositoryFiles(Env& env, std::string path, bool sync)
      : env_(env), path_(std::move(path)), sync_(sync) {}

  /// Creates the repository if it does not exist. HEAD is written last, so an interrupted creation
  /// is repeated. Then removes stale locks, temporary files, and packs or indexes that lack their
  /// counterpart.
  [[nodiscard]] Result<void> prepare(const RepositorySetup& setup);

  /// Publishes a pack: writes and syncs the pack and its index, creates the .keep file, renames the
  /// pack and then the index, and syncs the directory. A spooled pack's file is moved into place.
  /// After an error the pack is not visible and the call can be retried. `name` has no suffix.
  [[nodiscard]] Result<void> publish_pack(const FinishedPack& pack, const std::string& name);
  using BeforeSync = std::function<Result<void>()>;
  /// Updates a ref such as "refs/heads/main" under its lock file. `before_sync` can write related
  /// files before the directory is synced; a journaling file system then commits both in one
  /// transaction, which saves 28 KB of writes. Errors: kIo (EEXIST if another process holds the
  /// lock), or the error from `before_sync`.
  [[nodiscard]] Result<void> write_ref(const std::string& name, const ObjectId& id,
                                       const BeforeSync& before_sync = {});
  [[nodiscard]] Result<void> remove_ref(const std::string& name);
  /// Returns the target of a ref, or a null ID if the ref does not exist. Errors: kIo, kDamaged.
  [[nodiscard]] Result<ObjectId> read_ref(const std::string& name);
  /// Returns the sorted names of all refs under `prefix`, including nested ones, with the prefix
  /// removed. `prefix` must end with a slash.
  [[nodiscard]] Result<std::vector<std::string>> ref_names(const std::string& prefix);
  /// Replaces the contents of packed-refs with the result of `change`. The file is read under its
  /// lock, because `git pack-refs` may have just moved `main` into it.
  [[nodiscard]] Result<void> change_packed_refs(
      const std::function<std::string(std::string_view)>& change);
  /// Returns the contents of packed-refs, or "" if the file does not exist.
  [[nodiscard]] Result<std::string> read_packed_refs();

  /// Returns the commits in the file `shallow`, whose parents Git ignores. Skips malformed lines.
  [[nodiscard]] Result<std::set<ObjectId>> read_shallow();
  /// Durably replaces that file, unless it already has these contents.
  [[nodiscard]] Result<void> write_shallow(const std::set<ObjectId>& commits);

  /// Removes any commit-graph and multi-pack-index that an administrator has created. Call it
  /// before deleting objects, to which they would still refer.
  [[nodiscard]] Result<void> remove_object_caches();
  /// The part of remove_object_caches() that must precede the deletion of any pack.
  [[nodiscard]] Result<void> remove_multi_pack_index();

  /// Reads a text file that should end with a checksum line. A missing file is empty and
  /// unchecked. An unchecked file counts as corrupt unless it consists of complete lines of text.
  [[nodiscard]] Result<CheckedContents> read_checked(const std::string& name);
  /// Reads a state file in vxenstored/. Returns "" if it is missing or corrupt. Accepts a file
  /// without a checksum, as an administrator would write it.
  [[nodiscard]] Result<std::string> read_state(std::string_view name);
  /// Like read_state(), but also returns "" if the file has no checksum. Use it if the absence of
  /// the file does less harm than wrong contents.
  [[nodiscard]] Result<std::string> read_verified_state(std::string_view name);
  /// Replaces a state file in vxenstored/, adding a checksum. `text` must be empty or end with a
  /// newline. Setting `durable` to false saves two syncs, but a power failure may then revert or
  /// lose the file.
  [[nodiscard]] Result<void> write_state(std::string_view name, std::string_view text,
                                         bool durable = true);

  /// Atomically replaces `<repository>/<name>`, using a temporary file in vxenstored/tmp. For
  /// `durable`, see write_state().
  [[nodiscard]] Result<void> replace_file(const std::string& name, std::string_view text,
                                          bool durable = true);
  [[nodiscard]] Result<void> remove(const std::string& name);
  [[nodiscard]] Result<void> sync_directory(const std::string& path);
  /// Returns the settings for spilling a large pack to "<repository>/vxenstored/tmp/<name>".
  [[nodiscard]] PackSpool spool(std::string_view name, std::size_t memory);
  /// Returns the names in a directory. A missing directory is empty.
  [[nodiscard]] Result<std::vector<std::string>> list(const std::string& directory);
  [[nodiscard]] Result<std::uint64_t> file_size(const std::string& name);
  /// Returns the names of all files in objects/pack.
  [[nodiscard]] Result<std::vector<std::string>> pack_names();
  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  [[nodiscard]] Env& env() noexcept { return env_; }

 private:
  /// Writes the contents of a newly created file.
  using ContentWriter = std::function<Result<void>(EnvFile&)>;
  /// Removes a file left behind by a failed operation. If that fails, the removal is retried before
  /// the next write.
  void discard(const std::string& path);
  Result<void> retry_removals();
  Result<void> write_new(const std::string& path, const ContentWriter& write_contents,
                         bool durable = true);
  Result<void> write_locked(const std::string& name, const ContentWriter& write_contents,
                            const BeforeSync& before_sync = {});
  Result<void> write_keep_file(const std::string& name);
  Result<void> create_repository(const RepositorySetup& setup);
  Result<void> clean_up(const RepositorySetup& setup);
  Result<void> write_pack(const FinishedPack& pack, const std::string& path,
                          const std::string& index_path);

  Env& env_;
  std::string path_;
  bool sync_;
  std::vector<std::string> pending_removals_;  // files that discard() failed to remove
};

}  // namespace vxs::store
