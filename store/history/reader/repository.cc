#include "store/history/reader/repository.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "store/history/format/layout_version.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store::reader {
namespace {

const char* type_name(git_object_t type) { return git_object_type2string(type); }

}  // namespace

Result<Repository> Repository::open(const std::string& path, Index index) {
  Repository result;
  result.path_ = path;
  result.index_ = index;
  initialise_libgit2();
  for (const char* const part : {"/HEAD", "/objects", "/refs"}) {
    if (::access((path + part).c_str(), R_OK) == 0) continue;
    const int error = errno;
    const bool is_other_file =
        (error == ENOENT || error == ENOTDIR) && ::access(path.c_str(), F_OK) == 0;
    const char* const reason = is_other_file ? "not a bare Git repository" : std::strerror(error);
    return io_error(fmt::format("cannot open the history repository {}: {}", path, reason));
  }
  // Open only the object database: opening the repository would make libgit2 read its
  // configuration.
  git_odb* odb = nullptr;
  if (git_odb_open(&odb, (path + "/objects").c_str()) != 0) {
    return io_error(fmt::format("cannot read the objects of {}: {}", path, git_last_message()));
  }
  result.odb_.reset(odb);
  if (const auto head = result.main_head()) {
    const auto read = [&result](const ObjectId& id, ObjectType type) {
      // ObjectType uses Git's type numbers.
      auto bytes = result.object(id, static_cast<git_object_t>(type));
      return bytes ? std::optional(*std::move(bytes)) : std::nullopt;
    };
    const auto supported = check_layout_version(path, *head, read);
    if (!supported) return io_error(supported.error().message);
  }
  return result;
}

Result<ObjectId> Repository::ref(const std::string& name) const {
  int is_valid_name = 0;  // `name` may be user input such as "../".
  git_reference_name_is_valid(&is_valid_name, name.c_str());
  const auto id =
      is_valid_name != 0 ? RepositoryFiles(*env_, path_, false).read_ref(name) : ObjectId{};
  if (!id)
    return io_error(fmt::format("cannot read {} in {}: {}", name, path_, id.error().message));
  if (id->is_null()) return not_found(fmt::format("cannot find {} in {}", name, path_));
  return *id;
}

Result<ObjectId> Repository::main_head() const {
  auto head = ref("refs/heads/main");
  if (!head && head.error().kind == Error::Kind::kNotFound) {
    return not_found(fmt::format("the history in {} has no commits yet", path_));
  }
  return head;
}

Result<std::vector<GitRefName>> Repository::refs(std::string_view prefix) const {
  const auto names = RepositoryFiles(*env_, path_, false).ref_names(std::string(prefix));
  if (!names) {
    return io_error(fmt::format("cannot list the refs of {}: {}", path_, names.error().message));
  }
  std::vector<GitRefName> found;
  for (std::string name : *names) {
    name.insert(0, prefix);
    if (const auto target = ref(name)) found.push_back({std::move(name), *target});
  }
  return found;
}

Result<ObjectId> Repository::expand(const std::string& hex) const {
  git_oid prefix;
  git_oid full;
  if (git_oid_fromstrn(&prefix, hex.data(), hex.size()) != 0) {
    return invalid(fmt::format("invalid commit ID '{}': expected hexadecimal digits", hex));
  }
  const int error = git_odb_exists_prefix(&full, odb_.get(), &prefix, hex.size());
  if (error == GIT_EAMBIGUOUS) {
    return invalid(fmt::format("ambiguous commit ID '{}': specify more digits", hex));
  }
  if (error != 0) return not_found(fmt::format("cannot find commit {}", hex));
  return from_git(full);
}

Result<std::string> Repository::object(const ObjectId& id, git_object_t type) const {
  git_odb_object* raw = nullptr;
  const git_oid oid = to_git(id);
  if (git_odb_read(&raw, odb_.get(), &oid) != 0) {
    return io_error(fmt::format("cannot read {} {} in {}: {}", type_name(type), id.hex(), path_,
                                git_last_message()));
  }
  const GitOdbObject object(raw);
  if (git_odb_object_type(raw) != type) {
    return io_error(fmt::format("{} in {} is a {}, not a {}", id.hex(), path_,
                                type_name(git_odb_object_type(raw)), type_name(type)));
  }
  return std::string(static_cast<const char*>(git_odb_object_data(raw)), git_odb_object_size(raw));
}

}  // namespace vxs::store::reader
