#include "store/history/git/git_processes.hh"

#include <algorithm>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "store/base/read_text.hh"

namespace vxs::store {
namespace {

namespace fs = std::filesystem;

/// Returns "" if the process has already exited.
std::string read_proc_file(const fs::path& file) { return read_text(file).value_or(""); }

bool is_process(const fs::path& entry) {
  const std::string name = entry.filename();
  return std::ranges::all_of(name, [](char c) { return c >= '0' && c <= '9'; });
}

/// Checks the process's working directory, command line and memory-mapped files.
bool uses_repository(const fs::path& process, const std::string& canonical_path,
                     const std::string& repository) {
  std::error_code ignored;
  const std::string cwd = fs::read_symlink(process / "cwd", ignored);
  return (cwd + '/').starts_with(canonical_path + '/') ||
         read_proc_file(process / "cmdline").find(repository) != std::string::npos ||
         read_proc_file(process / "maps").find(canonical_path + '/') != std::string::npos;
}

}  // namespace

bool is_in_use_by_git(const std::string& repository) {
  std::error_code error;
  const std::string canonical_path = fs::canonical(repository, error);
  if (error) return false;
  for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    const fs::path& process = it->path();
    if (is_process(process) && read_proc_file(process / "comm").starts_with("git") &&
        uses_repository(process, canonical_path, repository)) {
      return true;
    }
  }
  return false;
}

}  // namespace vxs::store
