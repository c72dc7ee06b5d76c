#include "tests/store/history/git_readers.hh"

#include <array>
#include <functional>
#include <utility>

#include "tests/store/history/git_tool.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {
namespace {

/// Runs the shell command `command` in the repository. Returns its stderr output, followed by the
/// exit status if that is non-zero. The command may use $OUT, a private temporary directory.
std::string said_by_git(const std::string& repository, const std::string& arguments) {
  const support::TempDir out("/dev/shm");
  const Output output =
      shell("OUT='" + out.path() + "'; export GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null; " +
            "cd '" + repository + "' && { " + arguments + "; } 2>&1 >/dev/null");
  if (output.status == 0) return output.text;
  return output.text + "exit status " + std::to_string(output.status) + "\n";
}

struct Way {
  const char* name;
  std::function<std::string(const std::string&)> read;
};

Way by_git(const char* arguments) {
  return {arguments, [arguments](const std::string& repository) {
            return said_by_git(repository, arguments);
          }};
}

/// Returns all readers. Clones are checked for completeness by listing every reachable object.
const std::array<Way, 7>& ways() {
  static const std::array<Way, 7> all{
      Way{"git fsck --full --strict", &fsck_complaints},
      by_git(
          "git clone -q --mirror \"file://$PWD\" $OUT/c && git -C $OUT/c rev-list --objects --all"),
      by_git("git clone -q --mirror . $OUT/c && git -C $OUT/c rev-list --objects --all"),
      by_git("git log -p -100 main"),
      by_git("git log --graph --oneline --all"),
      by_git("git blame main -- .meta"),
      Way{"verify-pack and libgit2's indexer", &newest_packs_complaints}};
  return all;
}

}  // namespace

GitReaders::GitReaders(std::string repository)
    : repository_(std::move(repository)), thread_([this] { run(); }) {}

void GitReaders::run() {
  while (!stop_ && git(repository_, "rev-parse -q --verify main").status != 0) continue;
  for (; !stop_; ++rounds_) {
    for (const Way& way : ways()) {
      if (stop_) return;
      const std::string complaint = way.read(repository_);
      if (complaint.empty()) continue;
      complaint_ = std::string(way.name) + ": " + complaint;
      failed_ = true;
      return;
    }
  }
}

std::string GitReaders::stop() {
  stop_ = true;
  if (thread_.joinable()) thread_.join();
  return complaint_;
}

}  // namespace vxs::history_test
