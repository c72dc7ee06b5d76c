#include "daemon/process/journal_directory.hh"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <vector>

#include "daemon/config/runtime_directory.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/file_lock.hh"
#include "store/base/env.hh"

namespace vxs::process {
namespace {

namespace fs = std::filesystem;

// A holder is a directory in /dev/shm with two entries: the journal directory, and a link back to
// the directory that refers to the journal.
constexpr const char* kHeldJournal = "journal";
constexpr const char* kOrigin = "origin";
constexpr mode_t kHolderMode = 0711;

std::string holder_prefix() { return std::string(config::kSharedMemoryDirectory) + "/vxenstored-"; }

/// Returns an empty path if `path` is not a symbolic link.
fs::path link_target(const fs::path& path) {
  std::error_code ignored;
  return fs::read_symlink(path, ignored);
}

std::optional<uid_t> entry_owner(const fs::path& path) {
  struct stat status {};
  return ::lstat(path.c_str(), &status) == 0 ? std::optional(status.st_uid) : std::nullopt;
}

bool is_abandoned(Env& env, const fs::path& holder) {
  const fs::path journal = holder / kHeldJournal;
  const fs::path origin = link_target(holder / kOrigin);
  if (origin.empty()) return false;  // Another process is creating it.
  // Any name counts, because an administrator may have moved a damaged journal aside.
  const auto is_link = [&](const std::string& name) {
    return link_target(origin / name) == journal;
  };
  const auto names = env.list_directory(origin);
  if (names ? std::ranges::any_of(*names, is_link) : names.error().code != ENOENT) return false;
  return !env.exists(journal) || FileLock::try_acquire(journal / kLockName, "journal").has_value();
}

void remove_abandoned_holders(Env& env, const std::string& prefix) {
  const fs::path parent = config::kSharedMemoryDirectory;
  for (const auto& name : env.list_directory(parent).value_or(std::vector<std::string>())) {
    const std::string holder = parent / name;
    if (!holder.starts_with(prefix) || entry_owner(holder) != ::geteuid()) continue;
    std::error_code ignored;
    if (is_abandoned(env, holder)) fs::remove_all(holder, ignored);
  }
}

Result<void> link_to_new_holder(Env& env, const fs::path& link) {
  const fs::path origin = link.parent_path();
  struct stat status {};
  if (::stat(origin.c_str(), &status) != 0)
    return os_error("cannot access", origin.string(), errno);
  // The device number separates containers that share /dev/shm but cannot see each other's links.
  const std::string prefix = holder_prefix() + std::to_string(status.st_dev) + '-';
  remove_abandoned_holders(env, prefix);

  std::string holder = prefix + "XXXXXX";
  if (::mkdtemp(holder.data()) == nullptr)
    return os_error("cannot create directory", holder, errno);
  const fs::path journal = fs::path(holder) / kHeldJournal;
  std::error_code ignored;
  if (::chmod(holder.c_str(), kHolderMode) != 0 || ::symlink(journal.c_str(), link.c_str()) != 0) {
    const int error = errno;
    fs::remove(holder, ignored);
    return os_error("cannot create", link.string(), error);
  }
  fs::create_symlink(origin, fs::path(holder) / kOrigin, ignored);
  return make_directory(journal, kPrivateDirectoryMode);
}

}  // namespace

Result<void> prepare_journal_directory(const std::string& path) {
  std::error_code ignored;
  const fs::path link = (fs::absolute(path, ignored) / "").parent_path();  // no trailing slash
  if (const fs::path target = link_target(link);
      target.string().starts_with(holder_prefix()) && target.filename() == kHeldJournal) {
    // After a reboot, any user can create a directory with the holder's name.
    const auto owner = entry_owner(target.parent_path());
    if (owner == ::geteuid() || owner == entry_owner(link))
      return make_directory(target, kPrivateDirectoryMode);
    if (::unlink(link.c_str()) != 0) return os_error("cannot remove", path, errno);
  }
  VXS_TRY(make_directory(link.parent_path(), kPublicDirectoryMode));
  const auto env = make_posix_env();
  if (env->is_memory_file_system(config::nearest_existing_path(link))) {
    return make_directory(path, kPrivateDirectoryMode);
  }
  // An earlier daemon found no tmpfs.
  if (env->list_directory(link) == std::vector<std::string>{kLockName}) return {};
  if (::rmdir(link.c_str()) != 0 && errno != ENOENT) {
    const int error = errno;
    if (!fs::is_directory(link, ignored)) return os_error("cannot create directory", path, error);
    return with_hint(
        io_error("cannot use the journal in " + path + ": the directory is not on a tmpfs", error),
        "move it aside to start without it, or copy it to a tmpfs and set journal-dir");
  }
  if (env->is_memory_file_system(config::kSharedMemoryDirectory) && link_to_new_holder(*env, link))
    return {};
  return make_directory(path, kPrivateDirectoryMode);
}

}  // namespace vxs::process
