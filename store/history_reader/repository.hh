// Read-only access to a history repository: objects, refs, nothing of their meaning.
//
// Works while the daemon writes: every object is immutable, and a pack that consolidation removed
// is found again in the new one. Threads: one thread uses a Repository.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "store/env.hh"
#include "store/history/git_handles.hh"
#include "store/history/index_part.hh"
#include "store/history_reader/error.hh"

namespace vxs::store::reader {

struct GitRefName {
  std::string name;  ///< "refs/conflicts/…"
  ObjectId target;
};

class Repository {
 public:
  /// Opens the bare repository at `path`. It may be a copy that somebody else made: its `config` is
  /// not read, because Git runs the programs that one names. Errors: kUnreadable (missing, no
  /// repository, no right).
  [[nodiscard]] static ReadResult<Repository> open(const std::string& path);

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// The commit refs/heads/main points to. Errors: kNotFound (no commit yet), kUnreadable.
  [[nodiscard]] ReadResult<ObjectId> main_head() const;
  /// All direct refs whose name begins with `prefix`, ordered by name. It ends with a slash.
  [[nodiscard]] ReadResult<std::vector<GitRefName>> refs(std::string_view prefix) const;
  /// The target of one ref. Errors: kNotFound, kUnreadable.
  [[nodiscard]] ReadResult<ObjectId> ref(const std::string& name) const;
  /// The object whose id begins with `hex` (7..40 digits). Errors: kNotFound, kUsage (ambiguous).
  [[nodiscard]] ReadResult<ObjectId> expand(const std::string& hex) const;

  /// The bytes of a commit, tree or blob. Errors: kUnreadable (missing, of another type, damaged).
  [[nodiscard]] ReadResult<std::string> object(const ObjectId& id, git_object_t type) const;
  /// For the null id the empty tree.
  [[nodiscard]] ReadResult<std::string> tree(const ObjectId& id) const {
    return id.is_null() ? std::string() : object(id, GIT_OBJECT_TREE);
  }
  [[nodiscard]] ReadResult<std::string> blob(const ObjectId& id) const {
    return object(id, GIT_OBJECT_BLOB);
  }

  /// What was read of the index, or made in its place (line.hh), by the newest commit.
  using Parts = std::unordered_map<ObjectId, std::shared_ptr<const IndexPart>, ObjectIdHash>;
  [[nodiscard]] Parts& parts() const noexcept { return *parts_; }

 private:
  Repository() = default;

  std::string path_;
  std::unique_ptr<Env> env_ = make_posix_env();
  std::unique_ptr<GitLibrary> library_;  // outlives odb_
  GitOdb odb_;
  std::unique_ptr<Parts> parts_ = std::make_unique<Parts>();
};

}  // namespace vxs::store::reader
