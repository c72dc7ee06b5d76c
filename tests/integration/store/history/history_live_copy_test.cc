// Tests copies that tar, rsync or restic make while the writer is running.
#include <algorithm>
#include <filesystem>

#include "store/history/format/complete_part.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/load_tree.hh"
#include "store/state/seq_jump.hh"
#include "tests/integration/store/history/epoch_fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::history_test {
namespace {

namespace fs = std::filesystem;
using store::ObjectId;

class HistoryLiveCopyTest : public EpochFixture {
 protected:
  HistoryLiveCopyTest() {
    settings.max_size = 2U << 20U;  // An epoch is long enough for a merge.
    settings.socket = "/run/socket";
    reopen();
  }

  /// Copies the repository as an archiver does: it lists a directory when it enters it, and skips
  /// the files that have vanished. `before` is called with the relative name of each entry.
  void copy_live(bool is_sorted, const std::function<void(const std::string&)>& before) {
    fs::remove_all(copy);
    for (std::vector<std::string> pending{""}; !pending.empty();) {
      const std::string name = std::move(pending.back());
      pending.pop_back();
      before(name);
      if (fs::is_regular_file(repository + name)) fs::copy_file(repository + name, copy + name);
      if (!fs::exists(repository + name) && name.starts_with("/objects/")) has_lost_pack = true;
      if (!fs::is_directory(repository + name)) continue;
      fs::create_directory(copy + name);
      auto entries = env->list_directory(repository + name).value();
      std::ranges::sort(entries, std::greater<>());
      if (!is_sorted) std::ranges::shuffle(entries, random);
      for (const std::string& entry : entries) pending.push_back((name + '/').append(entry));
    }
  }
  /// Copies in name order, and calls `event` after the packs were listed.
  void copy_during(const std::function<void()>& event) {
    bool is_done = false;
    copy_live(true, [&](const std::string& name) {
      if (name.starts_with("/objects/pack/") && !std::exchange(is_done, true)) event();
    });
  }

  void random_event() {
    switch (random() % 10) {
      case 0:
        return require(writer->remove_superseded_packs());
      case 1:
        return run_epochs(1);
      case 2:
        if (const auto ended = ended_epochs(); ended.size() > 2)
          require(writer->drop_epochs({*std::next(ended.begin(), random() % 2 == 0 ? 0 : 1)}));
        return;
      case 3:
        if (!writer->unpin("kept")) require(writer->pin("kept", head()));
        return;
      case 4:
        write("/d/single", std::to_string(scenario.last_seq()));
        return require(catch_up());
      default:
        return run_round();
    }
  }

  [[nodiscard]] store::reader::Repository open_copy() const {
    auto opened = open_with_index(copy).value();
    require(opened.limit_to_complete_part());
    return opened;
  }
  /// Returns the commits of `main` that queries find.
  static std::set<ObjectId> readable_commits(const store::reader::Repository& opened) {
    std::set<ObjectId> commits;
    for (ObjectId id = opened.main_head().value(); !id.is_null();) {
      commits.insert(id);
      id = store::reader::read_commit_head(opened, id).value().first_parent;
    }
    return commits;
  }
  static std::vector<std::string> findings_of(const store::reader::Repository& opened) {
    std::vector<std::string> found;
    (void)store::reader::check_history(opened,
                                       [&](const auto& each) { found.push_back(each.message); });
    return found;
  }
  /// Returns the round whose tree a daemon without a journal restores, or nullopt if it refuses.
  [[nodiscard]] std::optional<int> restored_round() const {
    store::PermTable perms;
    store::Tree tree = scenario.tree();
    std::vector<std::string> missing;
    if (!store::load_tree_from_history(copy, perms, tree, missing)) return std::nullopt;
    return std::stoi(std::string(tree.find("/d/round")->value().substr(6)));
  }

  /// Lets a writer continue the copy, which must keep the commits that queries found in it.
  void expect_writer_continues() {
    const auto before = open_copy();
    const std::set<ObjectId> commits = readable_commits(before);
    const bool is_cut = before.complete_part() != nullptr && before.complete_part()->lacks_newest;
    const std::string original = std::exchange(repository, copy);
    const Seq newest = store::newest_history_seq(*env, copy).value();
    generate_round();
    reopen();
    ASSERT_TRUE(writer);
    EXPECT_EQ(writer->needs_snapshot(), is_cut);
    EXPECT_GE(writer->durable_seq(), newest);
    EXPECT_LE(writer->durable_seq(), newest + 1) << "the daemon would start behind its history";
    if (is_cut) {
      EXPECT_EQ(restored_round(), std::nullopt);
      EXPECT_THAT(damage_report(), testing::HasSubstr("packs are missing"));
      const Seq seq = scenario.last_seq();
      require(writer->add_snapshot(scenario.tree(), seq, now * kSecondUs, 0, 0, 0, "damage"));
      require(writer->publish());
    }
    require(catch_up());
    require(writer->remove_superseded_packs());
    expect_valid();
    const auto after = open_copy();
    EXPECT_EQ(after.complete_part(), nullptr);
    EXPECT_TRUE(std::ranges::includes(readable_commits(after), commits));
    repository = original;
    reopen();
    require(catch_up());
  }

  const std::string copy = scratch.path() + "/copy.git";
  bool has_lost_pack = false;
};

TEST_F(HistoryLiveCopyTest, PublicationDuringTheCopyCostsOnlyItself) {
  run_epochs(1);
  run_round();
  const ObjectId old_head = head();
  copy_during([&] { run_round(); });
  EXPECT_EQ(open_copy().main_head(), old_head);
  EXPECT_THAT(findings_of(open_copy()), testing::ElementsAre(testing::HasSubstr("incomplete")));
  EXPECT_EQ(restored_round(), std::nullopt);
  EXPECT_EQ(store::newest_history_seq(*env, copy), scenario.last_seq());
  expect_writer_continues();
  // Stock Git reaches the old commits through the gap commit.
  EXPECT_EQ(git_ok(copy, "log -n 1 --grep=^Gap: --format=%P main"), old_head.hex() + '\n');
  EXPECT_EQ(git(copy, "merge-base --is-ancestor " + old_head.hex() + " main").status, 0);
}

TEST_F(HistoryLiveCopyTest, RefsThatWereCopiedBeforeThePacksAdvance) {
  run_round();
  for (const int publications : {1, 2}) {
    const store::BranchHeads old_heads{head(), files().read_ref("refs/heads/failed").value()};
    for (int i = 0; i < publications; ++i) run_round();
    copy_during([] {});
    store::RepositoryFiles copied(*env, copy, false);
    for (const store::BranchIndex branch : store::kBranches)
      require(copied.write_ref(store::branch_ref(branch), old_heads[branch]));
    EXPECT_EQ(open_copy().main_head(), head());
    EXPECT_EQ(restored_round(), rounds);
    expect_writer_continues();
  }
}

TEST_F(HistoryLiveCopyTest, QuietCopyIsComplete) {
  run_epochs(1);
  run_round();
  copy_during([] {});
  EXPECT_EQ(open_copy().complete_part(), nullptr);
  EXPECT_EQ(restored_round(), rounds);
  expect_writer_continues();
}

TEST_F(HistoryLiveCopyTest, KeepsSupersededPacksWhoseMergeWasNotCopied) {
  for (int i = 0; i < 3; ++i) run_round();
  ASSERT_EQ(files().read_state("obsolete"), "");
  const ObjectId old_head = head();
  copy_during([&] {
    while (files().read_state("obsolete") == "") run_round();
  });
  EXPECT_EQ(open_copy().main_head(), old_head);
  expect_writer_continues();
}

TEST_F(HistoryLiveCopyTest, RandomCopiesKeepTheirCompleteCommits) {
  random.seed(support::run_seed(1));
  run_epochs(1);
  const std::uint64_t count = support::run_size(support::quick_or_full(25U, 200U));
  std::uint64_t incomplete = 0;
  for (std::uint64_t i = 0; i < count && !HasFailure(); ++i) {
    SCOPED_TRACE("copy " + std::to_string(i));
    // Expiry is one of the events, so that the writer of a copy deletes nothing.
    while (ended_epochs().size() > 4) require(writer->drop_epochs({*ended_epochs().begin()}));
    for (auto events = random() % 4; events > 0; --events) random_event();
    require(writer->remove_superseded_packs());
    const ObjectId old_head = head();
    const store::EpochNumber old_epoch = epochs().back().number;
    const auto old_packs = files().pack_names().value();
    int round_of_ref = 0;
    has_lost_pack = false;
    const std::uint64_t period = 5 + random() % 30;
    copy_live(random() % 3 == 0, [&](const std::string& name) {
      if (random() % period == 0) random_event();
      if (name == "/refs/heads/main") round_of_ref = rounds;
    });
    // A listing can fall between the two renames that publish a pack, or its two removals.
    const auto copied_packs = env->list_directory(copy + "/objects/pack").value();
    for (const std::string& name : copied_packs) {
      if (std::ranges::count(old_packs, name) != 0 || random() % 12 != 0) continue;
      fs::remove(copy + "/objects/pack/" + name);
      has_lost_pack = true;
    }
    const bool keeps_old_head = !has_lost_pack && epochs().front().number <= old_epoch &&
                                !files_of(old_epoch, ".pack").empty();
    const auto opened = open_copy();
    if (!opened.main_head().and_then(
            [&](const ObjectId& id) { return store::reader::read_commit_head(opened, id); })) {
      EXPECT_FALSE(keeps_old_head);  // All the epochs of its list are missing.
      continue;
    }
    const bool is_incomplete = opened.complete_part() != nullptr;
    incomplete += is_incomplete ? 1 : 0;
    const auto findings = findings_of(opened);
    EXPECT_EQ(findings.size(), is_incomplete ? 1U : 0U) << testing::PrintToString(findings);
    EXPECT_TRUE(!keeps_old_head || readable_commits(opened).contains(old_head));
    EXPECT_GE(restored_round().value_or(round_of_ref), round_of_ref);
    expect_writer_continues();
  }
  EXPECT_GT(incomplete, count / 4);
}

}  // namespace
}  // namespace vxs::history_test
