#include "store/history/format/layout_version.hh"

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {
namespace {

/// Returns the layout version of a commit, or "" if it cannot be read.
std::string read_version(const ObjectId& head, const ObjectReader& read) {
  const auto text = read(head, ObjectType::kCommit);
  const auto commit = text ? parse_commit(*text) : std::nullopt;
  const auto tree = commit ? read(commit->tree, ObjectType::kTree) : std::nullopt;
  const auto entry = tree ? find_entry(*tree, ".meta") : std::nullopt;
  const auto meta = entry ? read(entry->id, ObjectType::kBlob) : std::nullopt;
  const auto root = meta ? find_meta_line(*meta, ".") : std::nullopt;
  return root ? std::string(root->layout) : std::string();
}

}  // namespace

Result<void> check_layout_version(const std::string& repository, const ObjectId& head,
                                  const ObjectReader& read) {
  const std::string version = read_version(head, read);
  if (version.empty() || version == kLayoutVersion) return {};
  return rejected("unsupported history layout version " + protocol::escaped(version) + " in " +
                      repository + ": expected version " + std::string(kLayoutVersion),
                  "read it with git or with the vxs release that matches it, or move it aside and "
                  "restart vxenstored to start a new history");
}

Result<void> check_layout_version(Env& env, const std::string& repository) {
  if (!env.exists(repository + "/HEAD")) return {};
  const auto head =
      VXS_TRY(RepositoryFiles(env, repository, false).read_ref(RepositoryFiles::kMain));
  if (head.is_null()) return {};
  auto objects = VXS_TRY(ObjectStore::open(repository));
  return check_layout_version(repository, head, [&](const ObjectId& id, ObjectType type) {
    std::string bytes;
    return objects.read(id, type, bytes) ? std::optional(std::move(bytes)) : std::nullopt;
  });
}

}  // namespace vxs::store
