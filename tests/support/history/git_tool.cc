#include "tests/support/history/git_tool.hh"

#include <git2.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <stdexcept>
#include <utility>

#include "store/base/text.hh"
#include "tests/support/contents.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/shell.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {
namespace {

using support::contents;

void init_libgit2() {
  [[maybe_unused]] static const int kLibrary = git_libgit2_init();  // Never shut down.
}

void check(int result, const std::string& context) {
  if (result < 0) throw std::runtime_error(context + ": " + git_error_last()->message);
}

// The libgit2 indexer resolves every delta, verifies every object ID and rejects duplicates.
std::string indexer_error(const std::string& pack) {
  init_libgit2();
  const support::TempDir scratch(support::scratch_parent());
  git_indexer* indexer = nullptr;
  git_indexer_progress progress{};
  std::string error;
  const std::string data = contents(pack);
  // The indexer pauses for more input if a mapped window ends within a zlib header. The history
  // writer makes these windows small, for the whole process.
  const auto append = [&] {
    int result = git_indexer_append(indexer, data.data(), data.size(), &progress);
    for (unsigned before = 0; result == 0 && before != progress.received_objects;) {
      before = progress.received_objects;
      result = git_indexer_append(indexer, "", 0, &progress);
    }
    return result;
  };
  if (git_indexer_new(&indexer, scratch.path().c_str(), 0600, nullptr, nullptr) != 0 ||
      append() != 0 || git_indexer_commit(indexer, &progress) != 0) {
    error = pack + ": indexer: " + git_error_last()->message + "\n";
  } else {
    const std::string libgit2_index =
        contents(scratch.path() + "/pack-" + git_indexer_name(indexer) + ".idx");
    if (libgit2_index.empty() ||
        contents(pack.substr(0, pack.size() - 4) + "idx") != libgit2_index) {
      error = pack + ": index differs from libgit2's\n";
    }
  }
  git_indexer_free(indexer);
  return error;
}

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

Output shell(const std::string& command) {
  auto [status, text] = support::run_in_shell("exec 2>&1; " + command);
  return {.status = shell_status(status), .text = std::move(text)};
}

Output git(const std::string& repository, const std::string& arguments) {
  return shell(
      "GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null GIT_PAGER=cat "
      "GIT_DEFAULT_REF_FORMAT=files git -c safe.bareRepository=all -c safe.directory='*' -C '" +
      repository + "' " + arguments);
}

std::string git_ok(const std::string& repository, const std::string& arguments) {
  Output output = git(repository, arguments);
  if (output.status != 0) throw std::runtime_error("git " + arguments + ": " + output.text);
  return output.text;
}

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

std::string fsck_errors(const std::string& repository) {
  const Output fsck = run_fsck(repository);
  std::string text = fsck.text;
  constexpr std::string_view kUnborn = "notice: HEAD points to an unborn branch (main)\n";
  if (text.starts_with(kUnborn)) text.erase(0, kUnborn.size());
  if (text.starts_with("notice: No default references\n")) text.clear();
  if (fsck.status != 0) text += "fsck: exit status " + std::to_string(fsck.status) + "\n";
  return text;
}

std::string newest_pack_errors(const std::string& repository) {
  const Output newest = shell("ls -t '" + repository + "'/objects/pack/*.idx | head -5");
  std::string text;
  for (std::string index : lines(newest.text)) {
    const Output verify = git(repository, "verify-pack '" + index + "'");
    if (verify.status != 0) text += verify.text;
    text += indexer_error(index.replace(index.size() - 3, 3, "pack"));
  }
  return text;
}

std::string repository_errors(const std::string& repository) {
  std::string text = fsck_errors(repository);
  for (const auto& entry : std::filesystem::directory_iterator(repository + "/objects/pack")) {
    if (entry.path().extension() == ".pack") text += indexer_error(entry.path());
  }
  return text;
}

std::vector<CommittedFile> files_of_commit(const std::string& repository,
                                           const std::string& commit) {
  init_libgit2();
  git_repository* handle = nullptr;
  check(git_repository_open(&handle, repository.c_str()), repository);
  const std::unique_ptr<git_repository, decltype(&git_repository_free)> owner(handle,
                                                                              &git_repository_free);
  git_object* tree = nullptr;
  check(git_revparse_single(&tree, handle, (commit + "^{tree}").c_str()), commit);
  const std::unique_ptr<git_object, decltype(&git_object_free)> root(tree, &git_object_free);
  std::vector<CommittedFile> files;
  const auto visit = [](const char* directory, const git_tree_entry* entry, void* payload) {
    if (git_tree_entry_type(entry) != GIT_OBJECT_BLOB) return 0;
    auto& [repo, found] = *static_cast<std::pair<git_repository*, decltype(files)*>*>(payload);
    git_blob* blob = nullptr;
    if (git_blob_lookup(&blob, repo, git_tree_entry_id(entry)) < 0) return -1;
    found->push_back({.path = std::string(directory) + git_tree_entry_name(entry),
                      .executable = git_tree_entry_filemode(entry) == GIT_FILEMODE_BLOB_EXECUTABLE,
                      .text = {static_cast<const char*>(git_blob_rawcontent(blob)),
                               static_cast<std::size_t>(git_blob_rawsize(blob))}});
    git_blob_free(blob);
    return 0;
  };
  std::pair payload{handle, &files};
  check(git_tree_walk(reinterpret_cast<git_tree*>(tree), GIT_TREEWALK_PRE, visit, &payload),
        commit);
  return files;
}

std::vector<std::string> lines(std::string_view text) {
  const std::vector<std::string_view> views = split_lines(text);
  return {views.begin(), views.end()};
}

}  // namespace vxs::history_test
