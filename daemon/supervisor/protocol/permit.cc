#include "daemon/supervisor/protocol/permit.hh"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "store/base/memory_file.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {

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
  return make_memory_file("permit", text);
}

Permit Permit::read(int fd) {
  struct stat status {};
  if (!is_sealed(fd) || ::fstat(fd, &status) != 0 || status.st_uid != ::geteuid()) {
    return {};
  }
  const std::string text = read_memory_file(fd);
  std::string_view rest = text;
  Permit permit{.log_directory = std::string(consume_until(rest, '\0')), .paths = {}};
  while (!rest.empty()) permit.paths.emplace(consume_until(rest, '\0'));
  return permit;
}

}  // namespace vxs::supervisor
