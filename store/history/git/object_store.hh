// The history writer's access to Git objects: those in the open (unpublished) pack and, through
// libgit2, those in the repository. Not thread-safe.
//
// A lack of memory, descriptors or permission is reported as kIo instead of kDamaged.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/git_handles.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

/// Reads an object from the repository into `out`.
using ReadObject =
    std::function<Result<void>(const ObjectId& id, ObjectType type, std::string& out)>;

class ObjectStore {
 public:
  /// Opens the object database of the repository at `path`. Also sets libgit2's memory limits,
  /// which apply to the whole process. Error: kDamaged.
  [[nodiscard]] static Result<ObjectStore> open(const std::string& path);
  /// Like open(), but leaves libgit2's settings to a process that also reads with other means.
  [[nodiscard]] static Result<ObjectStore> open_without_limits(const std::string& path);

  [[nodiscard]] PackBuilder& pack() noexcept { return *pack_; }
  [[nodiscard]] const PackBuilder& pack() const noexcept { return *pack_; }
  [[nodiscard]] ObjectHasher& hasher() noexcept { return *hasher_; }

  /// Reads an object. If `location` is not null, it receives the object's location in the open
  /// pack, or serial 0 if the object is elsewhere. Error: kDamaged if the object is missing, is
  /// corrupt or has another type.
  [[nodiscard]] Result<void> read(const ObjectId& id, ObjectType type, std::string& out,
                                  PackLocation* location = nullptr);
  /// Reads a commit into `text`, to which the result refers. Error: kDamaged.
  [[nodiscard]] Result<ParsedCommit> read_commit(const ObjectId& id, std::string& text);
  /// Returns read() as a function, which is valid until this object is moved or destroyed.
  [[nodiscard]] ReadObject reader() {
    return [this](const ObjectId& id, ObjectType type, std::string& out) {
      return read(id, type, out);
    };
  }
  /// Reads an object of any type from the repository, ignoring the open pack, and verifies its
  /// hash. Error: kDamaged.
  [[nodiscard]] Result<ObjectType> read_any(const ObjectId& id, std::string& out);
  /// Rescans the pack directory and closes deleted packs. Error: kDamaged.
  [[nodiscard]] Result<void> reopen();
  /// Frees all caches and mappings. The next read reopens the database.
  void close() noexcept { database_.reset(); }

 private:
  explicit ObjectStore(std::string path) : path_(std::move(path)) {}

  std::string path_;
  std::unique_ptr<PackBuilder> pack_ = std::make_unique<PackBuilder>();
  std::unique_ptr<ObjectHasher> hasher_ = std::make_unique<ObjectHasher>();
  GitOdb database_;
  std::uint64_t read_bytes_ = 0;  // since the database was last opened
};

}  // namespace vxs::store
