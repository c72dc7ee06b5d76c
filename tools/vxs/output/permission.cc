#include "tools/vxs/output/permission.hh"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

namespace vxs::tools {

bool is_permission_error(const Error& error) { return error.code == EACCES || error.code == EPERM; }

Error with_permission_hint(Error error) {
  if (is_permission_error(error) && ::geteuid() != 0) error.hint = "run as root";
  return error;
}

std::optional<Error> read_permission_error(const std::string& path) {
  std::error_code ignored;
  const int mode = std::filesystem::is_directory(path, ignored) ? R_OK | X_OK : R_OK;
  if (::faccessat(AT_FDCWD, path.c_str(), mode, AT_EACCESS) == 0) return std::nullopt;
  Error error = os_error("cannot read", path, errno).value();
  if (!is_permission_error(error)) return std::nullopt;
  return error;
}

}  // namespace vxs::tools
