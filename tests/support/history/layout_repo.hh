// Writes a history repository with libgit2, strictly following docs/reference/git-format.md. It
// shares no code with the history writer, so it is an independent check of the format. If the tests
// that use it fail after a change to the writer or the reader, the format has changed.
#pragma once

#include <git2.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "store/history/git/object_id.hh"

namespace vxs::test {

/// A Xenstore node in a Model.
struct ModelNode {
  std::string value;
  std::string perms = "n0";
  std::string created;     ///< Creation order: "<seq>.<n>".
  bool directory = false;  ///< The node has, or once had, children.
  /// The node's children are split into buckets.
  bool has_buckets = false;
  bool escaped_blob = false;  ///< The value is stored escaped, with mode 100755.
};
/// An in-memory Xenstore tree, keyed by path.
using Model = std::map<std::string, ModelNode>;

/// Methods throw std::runtime_error if libgit2 reports an error.
class LayoutRepo {
 public:
  /// Creates a bare repository at `path`.
  explicit LayoutRepo(const std::string& path);
  ~LayoutRepo();
  LayoutRepo(const LayoutRepo&) = delete;
  LayoutRepo& operator=(const LayoutRepo&) = delete;

  store::ObjectId write_tree(const Model& model);
  /// `time` is in seconds since 1970.
  store::ObjectId write_commit(const store::ObjectId& tree,
                               const std::vector<store::ObjectId>& parents,
                               const std::string& author, std::int64_t time,
                               const std::string& message);
  void set_ref(const std::string& name, const store::ObjectId& target);
  store::ObjectId write_object(git_object_t type, const std::string& bytes);
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  struct Entry {
    std::string mode;
    std::string name;
    store::ObjectId id;
  };
  store::ObjectId write_entries(std::vector<Entry> entries);
  store::ObjectId write_directory(const Model& model, const std::string& path);

  std::string path_;
  git_repository* repository_ = nullptr;
  git_odb* odb_ = nullptr;
};

}  // namespace vxs::test
