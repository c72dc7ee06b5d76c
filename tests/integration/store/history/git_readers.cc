#include "tests/integration/store/history/git_readers.hh"

#include <array>
#include <functional>
#include <utility>

#include "tests/support/history/git_tool.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {
namespace {

/// Runs the shell command `command` in the repository. Returns its stderr output, followed by the
/// exit status if that is non-zero. The command may use $OUT, a private temporary directory.
std::string run_for_errors(const std::string& repository, const std::string& command) {
  const support::TempDir out(support::scratch_parent());
  const Output output =
      shell("OUT='" + out.path() + "'; export GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null; " +
            "cd '" + repository + "' && export GIT_DIR=. && { " + command + "; } 2>&1 >/dev/null");
  if (output.status == 0) return output.text;
  return output.text + "exit status " + std::to_string(output.status) + "\n";
}

struct Reader {
  const char* name;
  std::function<std::string(const std::string&)> read;
};

Reader git_reader(const char* command) {
  return {command,
          [command](const std::string& repository) { return run_for_errors(repository, command); }};
}

/// Returns all readers. Clones are checked for completeness by listing every reachable object.
const std::array<Reader, 7>& all_readers() {
  static const std::array<Reader, 7> readers{
      Reader{"git fsck --full --strict", &fsck_errors},
      git_reader("git clone -q --mirror \"file://$PWD\" $OUT/c && git --git-dir $OUT/c rev-list "
                 "--objects --all"),
      git_reader("git clone -q --mirror . $OUT/c && git --git-dir $OUT/c rev-list --objects --all"),
      git_reader("git log -p -100 main"),
      git_reader("git log --graph --oneline --all"),
      git_reader("git blame main -- .meta"),
      Reader{"verify-pack and libgit2's indexer", &newest_pack_errors}};
  return readers;
}

}  // namespace

GitReaders::GitReaders(std::string repository)
    : repository_(std::move(repository)), thread_([this] { run(); }) {}

void GitReaders::run() {
  while (!stop_ && git(repository_, "rev-parse -q --verify main").status != 0) continue;
  for (; !stop_; ++rounds_) {
    for (const Reader& reader : all_readers()) {
      if (stop_) return;
      const std::string error = reader.read(repository_);
      if (error.empty()) continue;
      error_ = std::string(reader.name) + ": " + error;
      failed_ = true;
      return;
    }
  }
}

std::string GitReaders::stop() {
  stop_ = true;
  if (thread_.joinable()) thread_.join();
  return error_;
}

}  // namespace vxs::history_test
