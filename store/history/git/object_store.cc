#include "store/history/git/object_store.hh"

#include <cerrno>

#include "store/base/result.hh"

namespace vxs::store {

namespace {

// libgit2 caches up to 16 MB of delta bases per pack, about one for each object that it reads.
// Reopening the database after reading this many bytes frees them.
constexpr std::uint64_t kBytesBeforeReopen = 2U << 20U;
constexpr std::uint64_t kCacheEntryOverhead = 128;
constexpr std::size_t kMapWindow = 256U << 10U;
constexpr std::size_t kMappedLimit = 4U << 20U;
/// Without a limit, libgit2 keeps a descriptor for every pack that it has read.
constexpr std::size_t kMaxOpenPacks = 128;

/// Returns the error of the libgit2 call that has just failed and left `code` in errno. libgit2
/// reports a lack of resources like a missing object, but that must not be mistaken for damage.
tl::unexpected<Error> object_database_error(int code, const std::string& action) {
  std::string message = action + ": " + git_last_message();
  if (code == ENOMEM || code == EMFILE || code == ENFILE || code == EACCES) {
    return io_error(std::move(message), code);
  }
  return damaged(std::move(message));
}

}  // namespace

Result<ObjectStore> ObjectStore::open(const std::string& path) {
  initialise_libgit2();
  // The shadow tree caches the objects that it reads, so libgit2's cache (256 MB) is redundant.
  git_libgit2_opts(GIT_OPT_ENABLE_CACHING, 0);
  git_libgit2_opts(GIT_OPT_SET_MWINDOW_SIZE, kMapWindow);
  git_libgit2_opts(GIT_OPT_SET_MWINDOW_MAPPED_LIMIT, kMappedLimit);
  git_libgit2_opts(GIT_OPT_SET_MWINDOW_FILE_LIMIT, kMaxOpenPacks);
  return open_without_limits(path);
}

Result<ObjectStore> ObjectStore::open_without_limits(const std::string& path) {
  initialise_libgit2();
  ObjectStore store(path);
  VXS_TRY(store.reopen());
  return store;
}

Result<void> ObjectStore::reopen() {
  git_odb* handle = nullptr;
  read_bytes_ = 0;
  database_.reset();
  errno = 0;
  if (git_odb_open(&handle, (path_ + "/objects").c_str()) != 0) {
    const int code = errno;
    return object_database_error(code, "cannot open " + path_ + "/objects");
  }
  database_.reset(handle);
  return {};
}

Result<void> ObjectStore::read(const ObjectId& id, ObjectType type, std::string& out,
                               PackLocation* location) {
  const auto in_open_pack = pack_->find(id);
  if (location != nullptr) *location = in_open_pack.value_or(PackLocation{});
  if (in_open_pack) {
    const auto found = pack_->read(id, out);
    if (!found) return io_error("cannot read object " + id.hex() + " from the open pack", EIO);
    if (found == type) return {};
    return damaged("cannot read object " + id.hex() + ": unexpected object type");
  }
  const auto found = VXS_TRY(read_any(id, out));
  if (found == type) return {};
  return damaged("cannot read object " + id.hex() + ": unexpected object type");
}

Result<ParsedCommit> ObjectStore::read_commit(const ObjectId& id, std::string& text) {
  VXS_TRY(read(id, ObjectType::kCommit, text));
  auto commit = parse_commit(text);
  if (!commit) return damaged("cannot parse commit " + id.hex());
  return *std::move(commit);
}

Result<ObjectType> ObjectStore::read_any(const ObjectId& id, std::string& out) {
  if (!database_ || read_bytes_ > kBytesBeforeReopen) {
    VXS_TRY(reopen());
  }
  const git_oid oid = to_git(id);
  git_odb_object* raw = nullptr;
  errno = 0;
  if (git_odb_read(&raw, database_.get(), &oid) != 0) {
    const int code = errno;
    return object_database_error(code, "cannot read object " + id.hex() + " in " + path_);
  }
  const GitOdbObject object(raw);
  out.assign(static_cast<const char*>(git_odb_object_data(raw)), git_odb_object_size(raw));
  read_bytes_ += out.size() + kCacheEntryOverhead;
  const auto type = static_cast<ObjectType>(git_odb_object_type(raw));
  // hasher() may be in the middle of a digest.
  if (git_odb_object_type(raw) != GIT_OBJECT_TAG && ObjectHasher().hash(type, out) != id)
    return damaged("cannot read object " + id.hex() + " in " + path_ + ": object hash mismatch");
  return type;
}

}  // namespace vxs::store
