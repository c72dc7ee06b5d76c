#include "tests/support/history/run_fsck.hh"

#include <algorithm>
#include <filesystem>
#include <vector>

namespace vxs::history_test {
namespace {

// Git 2.53 mistakes the lock file of a ref for a ref, even if Git itself holds the lock.
Output without_lock_errors(const Output& fsck) {
  constexpr int kBadRefsStatus = 8;
  if (fsck.status != kBadRefsStatus) return fsck;
  Output result{.status = 0, .text = {}};
  for (const std::string& line : lines(fsck.text)) {
    if (line.find(".lock", line.find("refs/")) != std::string::npos) continue;
    if (!line.starts_with("notice: ")) return fsck;
    result.text += line + '\n';
  }
  return result.text == fsck.text ? fsck : result;
}

}  // namespace

Output run_fsck(const std::string& repository) {
  Output fsck;
  // Git fails if a superseded pack is deleted after it has started (docs/reference/git-format.md).
  for (bool was_pack_deleted = true; was_pack_deleted;) {
    std::vector<std::filesystem::path> files;
    std::error_code ignored;
    for (const auto& file :
         std::filesystem::directory_iterator(repository + "/objects/pack", ignored)) {
      files.push_back(file.path());
    }
    fsck = git(repository, "fsck --full --strict --no-progress --no-dangling");
    const auto exists = [](const auto& path) { return std::filesystem::exists(path); };
    was_pack_deleted = !fsck.text.empty() && !std::ranges::all_of(files, exists);
  }
  return without_lock_errors(fsck);
}

}  // namespace vxs::history_test
