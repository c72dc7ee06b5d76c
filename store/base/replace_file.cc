#include "store/base/replace_file.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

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

}  // namespace vxs
