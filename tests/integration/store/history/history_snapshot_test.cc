// Tests writing snapshots of the full tree and loading the tree from the history.
#include <random>

#include "store/history/git/object_store.hh"
#include "store/history/reader/load_tree.hh"
#include "store/history/shadow/shadow_tree.hh"
#include "store/state/seq_jump.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

using HistorySnapshotTest = HistoryFixture;
// load_tree_from_history() advances the sequence number by this amount.
constexpr Seq kSeqJump = Seq{1} << 32U;

void snapshot(store::HistoryWriter& writer, const Scenario& scenario, Seq from, Seq to) {
  const auto result =
      writer.add_snapshot(scenario.tree(), scenario.last_seq(), 1'700'000'100'000'000, from, to,
                          from == 0 ? 0 : to - from + 1, "disk\nfull");
  ASSERT_TRUE(result) << result.error().message;
}

TEST_F(HistorySnapshotTest, LoadsTreeWithFreshGenerations) {
  std::mt19937_64 random(11);
  for (int i = 0; i < 500; ++i) scenario.random_step(random);
  for (int i = 0; i < 600; ++i) scenario.write("/wide/" + std::to_string(i * 7 % 600), "v");
  flush();
  Scenario other;
  other.write("/unrelated", "ignored");
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{3, protocol::Access::kBoth, 0}});
  store::Tree loaded(stats, owner, owner, owner);
  ASSERT_TRUE(loaded.apply(
      {.kind = store::ChangeKind::kCreate, .path = "/old", .value = {}, .perms = owner}, 1));
  std::vector<std::string> missing;
  const auto seq = store::load_tree_from_history(repository, perms, loaded, missing);
  ASSERT_TRUE(seq) << seq.error().message;
  EXPECT_EQ(*seq, scenario.last_seq() + kSeqJump);
  EXPECT_TRUE(missing.empty());
  EXPECT_EQ(image_of(loaded), image_of(scenario.tree()));
  loaded.walk([&](std::string_view path, const store::Node& node) {
    EXPECT_EQ(node.generation(), *seq) << path;
    return true;
  });
}

TEST_F(HistorySnapshotTest, LoadingEmptyRepositoryFails) {
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{}});
  store::Tree tree(stats, owner, owner, owner);
  std::vector<std::string> missing;
  const auto seq = store::load_tree_from_history(repository, perms, tree, missing);
  ASSERT_FALSE(seq);
  EXPECT_EQ(seq.error().kind, Error::Kind::kNotFound);
}

TEST_F(HistorySnapshotTest, SnapshotBecomesRootOfNewRepository) {
  std::mt19937_64 random(5);
  for (int i = 0; i < 300; ++i) scenario.random_step(random);
  for (int i = 0; i < 600; ++i) scenario.write("/wide/" + std::to_string(i), "v");
  added_records = scenario.records().size();
  snapshot(*writer, scenario, 0, 0);
  flush();
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(log("--format=%s main"),
            "snapshot: full tree at #" + std::to_string(scenario.last_seq()) + "\n");
  EXPECT_EQ(repository_errors(repository), "");
  for (int i = 0; i < 200; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistorySnapshotTest, GapWithAnUnknownResultKeepsTheTree) {
  scenario.write("/a", "1");
  flush();
  ASSERT_TRUE(writer->add_gap(2, 1'700'000'001'000'000, "lost lines"));
  publish();
  EXPECT_EQ(git_ok(repository, "diff --name-status main^ main"), "");
  EXPECT_EQ(log("-1 '--format=%(trailers:key=Gap,key=Reason,valueonly)' main"),
            "2..2\nlost lines\n\n");
}

TEST_F(HistorySnapshotTest, RecordThatDoesNotFitTheTreeIsNeverCommitted) {
  scenario.write("/a", "1");
  flush();
  using enum store::ChangeKind;
  OwnedRecord record = scenario.write("/a", "2");
  for (const auto& [kind, path] : {std::pair{kWrite, "/b"},
                                   {kRemove, "/b"},
                                   {kSetPerms, "/b"},
                                   {kCreate, "/a"},
                                   {kCreate, "/b/c"},
                                   {kCreate, "/"},
                                   {kRemove, "/"},
                                   {kRemove, "@releaseDomain"}}) {
    record.changes = {{kind, path, "", scenario.perms({{0, protocol::Access::kNone, 0}}), false}};
    std::vector<store::Change> changes;
    const auto result = writer->add(record.view(changes));
    ASSERT_FALSE(result) << path;
    EXPECT_NE(result.error().message.find(std::string(path) + " in the history: "),
              std::string::npos)
        << result.error().message;
    (void)writer->publish();
    reopen();
    EXPECT_EQ(writer->durable_seq(), 1U);
  }
}

TEST_F(HistorySnapshotTest, GapIsOneCommitWithMinimalDiff) {
  std::mt19937_64 random(6);
  for (int i = 0; i < 300; ++i) scenario.random_step(random);
  scenario.start("boot-0");  // In a gap that spans a reboot, every node counts as new.
  scenario.write("/first/a", "1");
  scenario.write("/first/b", "1");
  flush();
  const Seq from = scenario.last_seq() + 1;
  scenario.write("/first/a", "2");
  scenario.write("/first/c", "3");
  const Seq to = scenario.last_seq();
  added_records = scenario.records().size();
  snapshot(*writer, scenario, from, to);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(git_ok(repository, "diff --name-status main^ main"),
            "M\tfirst/.meta\nM\tfirst/a\nA\tfirst/c\n");
  EXPECT_EQ(log("-1 --format=%s main"), "gap: 2 changes missing (#" + std::to_string(from) + "..#" +
                                            std::to_string(to) + "): disk\\nfull\n");
  // A child that was removed and recreated during a gap moves to the end of the creation order.
  const Seq second_gap_start = scenario.last_seq() + 1;
  scenario.remove("/first/a");
  scenario.write("/first/a", "2");
  added_records = scenario.records().size();
  snapshot(*writer, scenario, second_gap_start, scenario.last_seq());
  for (int i = 0; i < 300; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

TEST(HistoryShadowTree, EscapesValueThatResemblesSha1Collision) {
  const support::TempDir scratch;
  ASSERT_EQ(shell("GIT_DEFAULT_REF_FORMAT=files git init -q --bare --object-format=sha1 '" +
                  scratch.path() + "'")
                .status,
            0);
  auto objects = store::ObjectStore::open(scratch.path());
  ASSERT_TRUE(objects);
  objects->hasher().simulate_collision("evil\x01\n");
  store::ShadowTree tree(*objects);
  tree.start_empty();
  store::Change change{
      .kind = store::ChangeKind::kCreate, .path = "/a", .value = "evil\x01", .perms = {}};
  ASSERT_TRUE(tree.apply(change, 1));
  const auto id = tree.flush();
  ASSERT_TRUE(id);
  std::string bytes;
  ASSERT_TRUE(objects->read(*id, store::ObjectType::kTree, bytes));
  auto entry = store::find_entry(bytes, "a");
  ASSERT_TRUE(entry);
  EXPECT_EQ(entry->mode, store::EntryMode::kEscaped);
  std::string blob;
  ASSERT_TRUE(objects->read(entry->id, store::ObjectType::kBlob, blob));
  EXPECT_EQ(blob, "evil\\x01\n");
  change.kind = store::ChangeKind::kWrite;
  change.value = "harmless";
  ASSERT_TRUE(tree.apply(change, 2));
  ASSERT_TRUE(objects->read(*tree.flush(), store::ObjectType::kTree, bytes));
  entry = store::find_entry(bytes, "a");
  ASSERT_TRUE(entry);
  EXPECT_EQ(entry->mode, store::EntryMode::kFile);
  EXPECT_TRUE(store::for_each_entry(bytes, [](const auto&) {}));
}

TEST(HistoryShadowTree, EvictsAndReloadsColdDirectories) {
  const support::TempDir scratch;
  auto env = make_posix_env();
  store::HistoryOptions options{.repository = scratch.path() + "/h.git",
                                .host = "host",
                                .boot_id = "boot",
                                .version = "1",
                                .sync = false};
  auto writer = *store::open_history_writer(*env, options);
  Scenario scenario;
  scenario.keep_versions = false;
  std::vector<store::Change> changes;
  for (int i = 0; i < 2000; ++i) {
    scenario.write("/local/domain/" + std::to_string(i) + "/device/vif", "1");
    ASSERT_TRUE(writer->add(scenario.records().back().view(changes)));
  }
  ASSERT_TRUE(writer->publish());
  auto objects = store::ObjectStore::open(options.repository);
  store::ShadowTree tree(*objects);
  const std::string root = git_ok(options.repository, "rev-parse main^{tree}");
  ASSERT_TRUE(tree.open(*store::ObjectId::from_hex(root.substr(0, 40))));
  for (int i = 0; i < 2000; ++i) {
    const std::string path = "/local/domain/" + std::to_string(i) + "/device";
    ASSERT_NE(tree.find_directory(path).value_or(nullptr), nullptr);
  }
  const std::size_t full = tree.memory();
  tree.trim(full / 4);
  tree.trim(full / 4);
  EXPECT_LT(tree.memory(), full / 4);
  EXPECT_NE(tree.find_directory("/local/domain/77/device").value_or(nullptr), nullptr);
  store::Change change{.kind = store::ChangeKind::kWrite,
                       .path = "/local/domain/77/device/vif",
                       .value = "2",
                       .perms = {}};
  ASSERT_TRUE(tree.apply(change, 5000));
  EXPECT_TRUE(tree.flush());
}

}  // namespace
}  // namespace vxs::history_test
