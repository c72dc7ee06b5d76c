#include "daemon/process/directories.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "daemon/config/runtime_directory.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::process {
namespace {

bool is_directory(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode);
}

std::string parent_directory(const std::string& path) {
  return std::filesystem::path(path).parent_path().string();
}

/// Syncs the parent of a new directory, so that a power failure cannot lose the directory together
/// with the files that were synced in it. Errors are ignored because a failing disk is detected
/// when the first record is written.
void sync_parent(const std::string& directory) {
  const Descriptor parent(::open((directory + "/..").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (parent) (void)::fsync(parent.get());
}

}  // namespace

Result<void> make_directory(const std::string& path, mode_t mode) {
  std::filesystem::path prefix;
  for (const auto& component : std::filesystem::path(path)) {
    prefix /= component;
    const std::string name = prefix.string();
    if (is_directory(name)) continue;
    if (::mkdir(name.c_str(), mode) == 0) {
      // mkdir() applies the umask, but the run directory must be accessible to all users.
      if (::chmod(name.c_str(), mode) != 0)
        return os_error("cannot set the permissions of " + name, errno);
      sync_parent(name);
    } else if (const int error = errno; error != EEXIST || !is_directory(name)) {
      return os_error("cannot create directory " + name, error == EEXIST ? ENOTDIR : error);
    }
  }
  return {};
}

Result<void> prepare_directories(const config::Config& config) {
  VXS_TRY(make_directory(config.run_dir, kPublicDirectoryMode));
  VXS_TRY(make_directory(parent_directory(config.socket_path), kPublicDirectoryMode));
  VXS_TRY(make_directory(config.runtime_dir(), kPublicDirectoryMode));
  (void)make_directory(config::report_directory(config.socket_path), kPublicDirectoryMode);
  if (config.pid_file.empty()) return {};
  return make_directory(parent_directory(config.pid_file), kPublicDirectoryMode);
}

}  // namespace vxs::process
