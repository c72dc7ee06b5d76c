#include "tests/support/history/repository.hh"

#include "protocol/permissions.hh"
#include "store/history/reader/load_tree.hh"

namespace vxs::test {
namespace {

std::string perms_text(const store::PermSet& perms) {
  std::string text;
  protocol::append_perm_entries(perms.entries(), text);
  return text;
}

StoreDump dump_tree(const store::Tree& tree) {
  StoreDump dump;
  tree.walk([&](std::string_view path, const store::Node& node) {
    DumpedNode& dumped = dump[std::string(path)];
    dumped.value = node.value();
    dumped.perms = perms_text(*node.perms());
    for (store::NodeCursor child(node); child; child.next()) {
      dumped.children.emplace_back(child->name());
    }
    return true;
  });
  for (const std::string name : {"@introduceDomain", "@releaseDomain"}) {
    dump[name].perms = perms_text(*tree.find(name)->perms());
  }
  return dump;
}

}  // namespace

std::string main_head(const std::string& repository) {
  const auto outcome = git(repository, "rev-parse --verify --quiet refs/heads/main");
  return outcome.status == 0 ? outcome.text.substr(0, outcome.text.find('\n')) : "";
}

std::set<std::string> history_commits(const std::string& repository) {
  const auto commits =
      history_test::lines(history_test::git_ok(repository, "rev-list refs/heads/main"));
  return {commits.begin(), commits.end()};
}

std::string fsck(const std::string& repository) {
  const auto [status, text] = history_test::run_fsck(repository);
  if (status == 0 && text.empty()) return "";
  return "git fsck exited with status " + std::to_string(status) + ": " + text;
}

std::string compare_with_history(const std::string& repository, const StoreDump& dump,
                                 const std::string& spot_check_path) {
  store::PermTable perms;
  store::TreeStats stats;
  const protocol::PermEntry dom0_only{.domid = 0};
  const auto default_perms = perms.intern({&dom0_only, 1});
  store::Tree tree(stats, default_perms, default_perms, default_perms);
  std::vector<std::string> missing;
  const auto loaded = store::load_tree_from_history(repository, perms, tree, missing);
  if (!loaded) return "load_tree_from_history: " + loaded.error().message;
  if (!missing.empty()) return "the history is missing the value of " + missing.front();
  if (auto text = difference(dump, dump_tree(tree), false); !text.empty()) {
    return "the history differs from the store: " + text;
  }
  if (spot_check_path.empty()) return "";
  const bool is_directory =
      git(repository, "cat-file -t main:" + spot_check_path.substr(1)).text.starts_with("tree");
  const std::string file = spot_check_path.substr(1) + (is_directory ? "/.value" : "");
  const auto git_show = git(repository, "show main:" + file);
  if (git_show.status != 0 || git_show.text != dump.at(spot_check_path).value + "\n") {
    return "git show main:" + file + " printed " + quote_bytes(git_show.text);
  }
  return "";
}

}  // namespace vxs::test
