#include "store/history/format/layout_version.hh"

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {
namespace {

tl::unexpected<Error> cannot_continue(const std::string& repository, const std::string& cause) {
  return rejected("cannot continue the history in " + repository + ": " + cause,
                  "move it aside, where 'vxs -R' can read it, and reload vxenstored to start a new "
                  "history");
}

Result<void> check_size_for_adoption(RepositoryFiles& files, std::uint64_t max_size) {
  if (max_size == 0 ||
      files.read_ref("refs/heads" + std::string(kRollupBranch)).value_or(ObjectId{}).is_null())
    return {};
  const auto epochs = VXS_TRY(read_epochs(files));
  if (!epochs.empty()) return {};  // It has been adopted.
  const auto names = VXS_TRY(files.pack_names());
  std::uint64_t bytes = 0;
  for (const std::string& name : names) bytes += VXS_TRY(files.file_size("objects/pack/" + name));
  if (bytes <= max_size / 2) return {};
  return cannot_continue(files.path(),
                         "it is from version 0.2.0, fills more than half of history.max-size, and "
                         "would expire as a whole");
}

}  // namespace

std::string read_layout_version(const ObjectId& head, const ObjectReader& read) {
  const auto text = read(head, ObjectType::kCommit);
  const auto commit = text ? parse_commit(*text) : std::nullopt;
  const auto tree = commit ? read(commit->tree, ObjectType::kTree) : std::nullopt;
  const auto entry = tree ? find_entry(*tree, ".meta") : std::nullopt;
  const auto meta = entry ? read(entry->id, ObjectType::kBlob) : std::nullopt;
  const auto root = meta ? find_meta_line(*meta, ".") : std::nullopt;
  return root ? std::string(root->layout) : std::string();
}

Result<void> check_readable_layout(const std::string& repository, std::string_view version) {
  if (version.empty() || version == kLayoutVersion || version == kFirstLayoutVersion) return {};
  return rejected("unsupported history layout version " + protocol::escaped(version) + " in " +
                      repository + ": expected version " + std::string(kLayoutVersion),
                  "read it with git or with the vxs release that matches it, or move it aside and "
                  "restart vxenstored to start a new history");
}

Result<void> check_layout_version(Env& env, const std::string& repository, std::uint64_t max_size) {
  if (!env.exists(repository + "/HEAD")) return {};
  RepositoryFiles files(env, repository, false);
  const auto head = VXS_TRY(files.read_ref(RepositoryFiles::kMain));
  if (head.is_null()) return {};
  auto objects = VXS_TRY(ObjectStore::open(repository));
  const std::string version = read_layout_version(head, [&](const ObjectId& id, ObjectType type) {
    std::string bytes;
    return objects.read(id, type, bytes) ? std::optional(std::move(bytes)) : std::nullopt;
  });
  if (version == kFirstLayoutVersion)
    return cannot_continue(repository, "it is from version 0.1.0");
  VXS_TRY(check_readable_layout(repository, version));
  return check_size_for_adoption(files, max_size);
}

}  // namespace vxs::store
