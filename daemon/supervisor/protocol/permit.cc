#include "daemon/supervisor/protocol/permit.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "store/base/text.hh"

namespace vxs::supervisor {
namespace {

constexpr int kSeals = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE;

}  // namespace

bool Permit::covers(const std::string& path) const {
  if (path.find('\0') != std::string::npos) return false;
  const std::string normal = std::filesystem::path(path).lexically_normal();
  return paths.contains(path) || std::ranges::any_of(paths, [&](const std::string& allowed) {
           return allowed.ends_with('/') && normal.starts_with(allowed);
         });
}

Result<Descriptor> Permit::seal() const {
  std::string text = log_directory;
  for (const std::string& path : paths) text.append(1, '\0').append(path);
  Descriptor file(::memfd_create("permit", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  if (!file || ::write(file.get(), text.data(), text.size()) != std::ssize(text) ||
      ::fcntl(file.get(), F_ADD_SEALS, kSeals) != 0) {
    return os_error("cannot list the daemon's files for the supervisor", errno);
  }
  return file;
}

Permit Permit::read(int fd) {
  struct stat status {};
  const int seals = ::fcntl(fd, F_GET_SEALS);
  if (seals < 0 || (seals & kSeals) != kSeals || ::fstat(fd, &status) != 0 ||
      status.st_uid != ::geteuid()) {
    return {};
  }
  std::string text(static_cast<std::size_t>(status.st_size), '\0');
  if (::pread(fd, text.data(), text.size(), 0) != status.st_size) return {};
  std::string_view rest = text;
  Permit permit{.log_directory = std::string(consume_until(rest, '\0')), .paths = {}};
  while (!rest.empty()) permit.paths.emplace(consume_until(rest, '\0'));
  return permit;
}

}  // namespace vxs::supervisor
