#include "daemon/process/pid_file.hh"

#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "store/base/result.hh"

namespace vxs::process {
namespace {

bool content_equals(int fd, std::string_view text) {
  std::array<char, 32> buffer{};
  const ssize_t size = ::pread(fd, buffer.data(), buffer.size(), 0);
  return size >= 0 && std::string_view(buffer.data(), static_cast<std::size_t>(size)) == text;
}

}  // namespace

Result<PidFile> PidFile::open(const std::string& path, Descriptor inherited) {
  auto lock = VXS_TRY(FileLock::acquire(path, "pid file", std::move(inherited)));
  return PidFile(path, std::move(lock));
}

Result<void> PidFile::clear() {
  if (::ftruncate(lock_.fd(), 0) == 0) return {};
  return os_error("cannot truncate pid file " + path_, errno);
}

Result<void> PidFile::publish(pid_t pid) {
  const std::string text = std::to_string(pid) + "\n";
  if (content_equals(lock_.fd(), text)) return {};
  // Overwrite before truncating, so that a full file system cannot take the file's block.
  const ssize_t written = ::pwrite(lock_.fd(), text.data(), text.size(), 0);
  if (written != static_cast<ssize_t>(text.size())) {
    return os_error("cannot write pid file " + path_, written < 0 ? errno : ENOSPC);
  }
  if (::ftruncate(lock_.fd(), written) != 0) {
    return os_error("cannot truncate pid file " + path_, errno);
  }
  return {};
}

void PidFile::remove_if_empty() noexcept {
  if (content_equals(lock_.fd(), "")) remove();
}

void PidFile::remove() noexcept {
  if (!lock_.is_at(path_) || ::unlink(path_.c_str()) != 0) (void)!::ftruncate(lock_.fd(), 0);
}

void remove_emptied_pid_file(int fd) {
  std::error_code error;
  const auto path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
  // The link of a file that has been removed ends in " (deleted)", so it matches no other file.
  if (!error && content_equals(fd, "")) ::unlink(path.c_str());
}

}  // namespace vxs::process
