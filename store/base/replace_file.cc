#include "store/base/replace_file.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "store/base/descriptor.hh"

namespace vxs {

Result<void, int> replace_file(const std::string& path, std::string_view text, mode_t mode) {
  const std::string temporary = path + ".tmp";
  (void)::unlink(temporary.c_str());
  const Descriptor file(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return tl::unexpected(errno);
  (void)::fchmod(file.get(), mode);  // the umask may be 0077
  errno = ENOSPC;                    // a short write does not set errno
  if (::write(file.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
      std::rename(temporary.c_str(), path.c_str()) == 0) {
    return {};
  }
  const int error = errno;
  (void)::unlink(temporary.c_str());
  return tl::unexpected(error);
}

Result<void> write_state_file(Env& env, const std::string& path, std::string_view text) {
  const std::string temporary = path + ".tmp";
  const std::string directory = std::filesystem::path(path).parent_path();
  Result<void> result = write_file(env, temporary, text);
  if (result) result = env.rename_file(temporary, path);
  if (result) result = env.sync_directory(directory.empty() ? "." : directory);
  if (result) return {};
  (void)env.remove_file(temporary);
  return os_error("cannot write", path, result.error().code);
}

}  // namespace vxs
