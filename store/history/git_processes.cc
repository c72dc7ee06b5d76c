#include "store/history/git_processes.hh"

#include <algorithm>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "store/read_text.hh"

namespace vxs::store {
namespace {

namespace fs = std::filesystem;

/// Returns "" if the process has already exited.
std::string text_of(const fs::path& file) { return read_text(file).value_or(""); }

bool is_process(const fs::path& entry) {
  const std::string name = entry.filename();
  return std::ranges::all_of(name, [](char c) { return c >= '0' && c <= '9'; });
}

/// Checks the process's working directory, command line and memory-mapped files.
bool works_in(const fs::path& process, const std::string& place, const std::string& repository) {
  std::error_code gone;
  const std::string stands = fs::read_symlink(process / "cwd", gone);
  return (stands + '/').starts_with(place + '/') ||
         text_of(process / "cmdline").find(repository) != std::string::npos ||
         text_of(process / "maps").find(place + '/') != std::string::npos;
}

}  // namespace

bool is_read_by_git(const std::string& repository) {
  std::error_code error;
  const std::string place = fs::canonical(repository, error);
  if (error) return false;
  for (fs::directory_iterator at("/proc", error), end; !error && at != end; at.increment(error)) {
    const fs::path& process = at->path();
    if (is_process(process) && text_of(process / "comm").starts_with("git") &&
        works_in(process, place, repository)) {
      return true;
    }
  }
  return false;
}

}  // namespace vxs::store
