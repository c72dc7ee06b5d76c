#include "tools/vxs/output/permission.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

namespace vxs::tools {
namespace {

/// Returns the part of `message` that reports EACCES or EPERM, or an empty view.
std::string_view find_denial(std::string_view message) {
  for (const int error : std::array{EACCES, EPERM}) {
    const std::string text = fmt::format(": {}", std::strerror(error));
    if (const auto pos = message.rfind(text); pos != std::string_view::npos) {
      return message.substr(pos, text.size());
    }
  }
  return {};
}

}  // namespace

bool is_permission_error(std::string_view message) { return !find_denial(message).empty(); }

std::string with_permission_hint(std::string message) {
  const std::string_view denial = find_denial(message);
  if (denial.empty() || ::geteuid() == 0) return message;
  message.replace(static_cast<std::size_t>(denial.data() - message.data()), denial.size(),
                  ": permission denied; run as root");
  return message;
}

std::optional<std::string> read_permission_error(const std::string& path) {
  std::error_code ignored;
  const int mode = std::filesystem::is_directory(path, ignored) ? R_OK | X_OK : R_OK;
  if (::faccessat(AT_FDCWD, path.c_str(), mode, AT_EACCESS) == 0) return std::nullopt;
  const int error = errno;
  if (error != EACCES && error != EPERM) return std::nullopt;
  return fmt::format("cannot read {}: {}", path, std::strerror(error));
}

}  // namespace vxs::tools
