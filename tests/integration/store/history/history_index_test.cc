// Checks that queries return the same results whether the index is complete, partial, damaged or
// missing.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>

#include "store/history/reader/blame.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

class HistoryIndexTest : public HistoryFixture {
 protected:
  /// Adds random records, including transactions too large for their commit messages to list every
  /// change.
  void add_random_records(int steps) {
    for (int i = 0; i < steps; ++i) {
      scenario.random_step(random);
      if (i % 50 == 20) touch_many(i);
      if (i % 90 == 0) flush();
    }
    flush();
  }
  void touch_many(int number) {
    const std::string domain_path = "/local/domain/" + std::to_string(number % 7 + 1);
    std::vector<OwnedChange> changes = scenario.write_changes(
        scenario.tree(), domain_path + "/name", "vm" + std::to_string(number));
    for (int i = 0; i < 90; ++i) {
      const std::string path = "/many/n" + std::to_string(i);
      const bool exists = scenario.tree().find(path) != nullptr;
      if (i == 0 && !exists)
        changes.push_back({store::ChangeKind::kCreate, "/many", "", perms(), true});
      changes.push_back({exists ? store::ChangeKind::kWrite : store::ChangeKind::kCreate, path,
                         std::to_string(number), perms(), false});
    }
    scenario.commit(changes, store::CommitKind::kTransaction);
  }
  store::PermRef perms() { return scenario.perms({{0, protocol::Access::kNone, 0}}); }

  /// Runs maintenance to completion, as an idle writer would.
  void run_maintenance(store::HistoryWriter& target) {
    for (int i = 0; i < 100'000; ++i) {
      const auto more = target.maintain();
      ASSERT_TRUE(more) << more.error().message;
      if (!*more) return;
    }
    FAIL() << "maintenance did not finish";
  }
  [[nodiscard]] std::string index_directory() const { return repository + "/vxenstored/index"; }
  [[nodiscard]] std::vector<std::string> index_files() const {
    std::vector<std::string> names;
    if (!std::filesystem::exists(index_directory())) return names;
    for (const auto& file : std::filesystem::directory_iterator(index_directory())) {
      names.push_back(file.path().filename());
    }
    return names;
  }
  void expect_valid_index_files() {
    for (const std::string& name : index_files()) {
      const auto part = store::IndexPart::parse(*env->read_file(index_directory() + '/' + name));
      ASSERT_TRUE(part) << name;
      EXPECT_EQ(part->id(0), store::parse_epoch_file(name).id);
      EXPECT_EQ(git(repository, "cat-file -e " + part->id(0).hex()).status, 0) << name;
    }
  }

  static reader::LogFilter path_filter(const std::string& path) {
    reader::LogFilter filter;
    filter.path = path;
    return filter;
  }
  /// Runs every kind of query and returns the results as text.
  [[nodiscard]] std::string query_results() {
    const auto opened = open_with_index(repository);
    const store::ObjectId head = *opened->main_head();
    std::string text;
    const auto log = [&](const std::string& label, const reader::LogFilter& filter) {
      text += "\nlog " + label;
      const auto result = reader::walk_log(*opened, head, filter, [&](const auto& entry) {
        text += ' ' + std::to_string(entry.seq()) + '=' + entry.id.hex().substr(0, 7);
        return true;
      });
      EXPECT_TRUE(result) << result.error().message;
    };
    std::set<std::string> paths{"/", "/local/domain", "/many/n3", "/many/n88", "/nowhere"};
    std::int64_t middle_us = 0;
    for (std::size_t i = 0; i < scenario.records().size();
         i += 1 + scenario.records().size() / 40) {
      const OwnedRecord& record = scenario.records().at(i);
      if (!record.changes.empty()) paths.insert(record.changes.front().path);
      if (record.kind != OwnedRecord::Kind::kCommit) continue;
      if (i < scenario.records().size() / 2) middle_us = record.commit.time_us;
      const reader::Revision time{reader::Revision::Kind::kTime, 0, record.commit.time_us - 3,
                                  record.commit.time_us - 3, ""};
      const reader::Revision seq{reader::Revision::Kind::kSeq, record.commit.seq, 0, 0, ""};
      for (const auto& found :
           {reader::resolve_revision(*opened, time), reader::resolve_revision(*opened, seq),
            reader::find_seq(*opened, record.commit.seq)}) {
        text += '\n' + std::to_string(record.commit.seq) + ' ' +
                (found ? found->hex() : found.error().message);
      }
    }
    for (const std::string& path : paths) log(path, path_filter(path));
    for (DomId domid = 0; domid < 5; ++domid) {
      reader::LogFilter by_domain = path_filter("");
      by_domain.domain = domid;
      log("domain", by_domain);
    }
    reader::LogFilter newer = path_filter("");
    newer.since_us = middle_us;
    log("newer", newer);
    reader::LogFilter older = path_filter("/local");
    older.until_us = middle_us;
    log("older", older);
    for (int i = 20; i < 400; i += 50) {
      const auto vm = reader::find_vm(*opened, head, "vm" + std::to_string(i));
      text += "\nvm " + (vm ? std::to_string(vm->from_seq) + ' ' + std::to_string(vm->to_seq)
                            : vm.error().message);
    }
    const auto blamed = reader::blame(*opened, head, "/");
    EXPECT_TRUE(blamed) << blamed.error().message;
    for (const reader::BlamedNode& node : *blamed) {
      text += '\n' + node.path + ' ' + std::to_string(node.value_change.seq()) + ' ' +
              std::to_string(node.perms_change.seq());
    }
    return text;
  }
  [[nodiscard]] std::string query_results_without_index() {
    const std::string moved = repository + "/vxenstored/away";
    std::filesystem::rename(index_directory(), moved);
    std::string text = query_results();
    std::filesystem::rename(moved, index_directory());
    return text;
  }
  void expect_same_results_without_index() {
    ASSERT_FALSE(index_files().empty());
    const std::string indexed = query_results();
    const std::string unindexed = query_results_without_index();
    const auto [indexed_it, unindexed_it] = std::ranges::mismatch(indexed, unindexed);
    const auto offset = static_cast<std::size_t>(indexed_it - indexed.begin());
    EXPECT_TRUE(indexed == unindexed)
        << "with index: " << indexed.substr(offset - std::min<std::size_t>(offset, 300), 500)
        << "\nwithout index: "
        << unindexed.substr(offset - std::min<std::size_t>(offset, 300), 500);
  }

  std::mt19937_64 random{11};
};

TEST_F(HistoryIndexTest, ResultsMatchUnindexedQueries) {
  for (int i = 0; i < 3; ++i) {
    add_random_records(400);
    reopen();  // The new writer indexes the commits that its predecessor did not.
    run_maintenance(*writer);
    EXPECT_TRUE(std::filesystem::exists(index_directory() + "/part-1-" +
                                        git_ok(repository, "rev-parse main").substr(0, 40)));
  }
  add_random_records(100);  // These records are not indexed.
  expect_valid_index_files();
  expect_same_results_without_index();
}

TEST_F(HistoryIndexTest, PruningKeepsEveryKeyThatMayTouchPath) {
  add_random_records(400);
  reopen();
  run_maintenance(*writer);
  ASSERT_FALSE(index_files().empty());
  for (const std::string& name : index_files()) {
    const std::string bytes = *env->read_file(index_directory() + '/' + name);
    const auto part = store::IndexPart::parse(bytes);
    std::set<std::string> paths{"/", "/many/n", "/many/n8", "/nowhere"};
    for (const std::string& key : part->find(&store::CommitKey::is_node).keys)
      paths.insert(key.substr(1));
    for (const std::string& path : paths) {
      const auto touches = [&](const auto& key) { return key.is_node() && may_touch(key, path); };
      const auto prune = [&](const auto& key) { return prune_outside(key, path); };
      ASSERT_EQ(part->find(touches, prune).keys, part->find(touches).keys) << path;
    }
  }
}

TEST_F(HistoryIndexTest, SeekingAgreesWithDecodingInAnyOrder) {
  add_random_records(1500);
  reopen();
  run_maintenance(*writer);
  std::size_t largest = 0;
  for (const std::string& name : index_files()) {
    const auto part = store::IndexPart::parse(*env->read_file(index_directory() + '/' + name));
    const auto stamps = part->stamps();
    largest = std::max(largest, stamps.size());
    const auto end = part->newest_seq() + 2;
    for (std::uint64_t i = 0; i < end; ++i) {
      const auto seq = end - 1 - i * 7919 % end;
      const auto later = std::ranges::count_if(stamps, [&](auto stamp) { return stamp.seq > seq; });
      ASSERT_EQ(part->count_after(seq), static_cast<std::size_t>(later)) << seq;
    }
  }
  EXPECT_GT(largest, 512U) << "the part needs several seek points";
}

// A snapshot has only this key, and creates the special nodes too.
TEST(KeyPruning, Bug_KeepsRootForSpecialNodes) {
  EXPECT_EQ(store::prune_outside({store::CommitKey::Kind::kSubtree, "/"}, "@releaseDomain"),
            std::nullopt);
}

TEST_F(HistoryIndexTest, FindsChangesNotListedInCommitMessage) {
  const std::string path = "/many/n88";
  touch_many(1);
  touch_many(2);
  scenario.write("/many/n1", "x");
  std::vector<OwnedChange> changes;
  for (int i = 0; i < 90; ++i) {
    const std::string node_path = "/many/n" + std::to_string(i);
    changes.push_back({store::ChangeKind::kSetPerms, node_path, "",
                       scenario.perms({{3, protocol::Access::kRead, 0}}), false});
  }
  scenario.commit(changes, store::CommitKind::kTransaction);
  for (OwnedChange& change : changes) change.kind = store::ChangeKind::kRemove;
  scenario.commit(changes, store::CommitKind::kTransaction);
  flush();
  const auto opened = open_with_index(repository);
  std::vector<Seq> seqs;
  const auto result =
      reader::walk_log(*opened, *opened->main_head(), path_filter(path), [&](const auto& entry) {
        seqs.push_back(entry.seq());
        return true;
      });
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_EQ(seqs, (std::vector<Seq>{5, 4, 2, 1}));
}

TEST_F(HistoryIndexTest, IgnoresAndRebuildsDamagedFiles) {
  add_random_records(300);
  reopen();
  run_maintenance(*writer);
  const std::string before = query_results();
  std::size_t offset = 0;
  for (const std::string& name : index_files()) {
    std::fstream file(index_directory() + '/' + name,
                      std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(offset += 37));
    file.put('\x55');
  }
  std::ofstream(index_directory() + "/notes") << "other data";
  EXPECT_EQ(query_results(), before);
  reopen();
  run_maintenance(*writer);
  expect_valid_index_files();
  EXPECT_EQ(query_results(), before);
}

TEST_F(HistoryIndexTest, CrashAtAnyStepPreservesResults) {
  add_random_records(200);
  const std::string before = query_results();
  const std::string original = scratch.path() + "/whole.git";
  writer.reset();
  std::filesystem::rename(repository, original);
  bool reached_end = false;
  for (unsigned fail_index = 0; !reached_end && !HasFailure(); ++fail_index) {
    SCOPED_TRACE(fail_index);
    std::filesystem::remove_all(repository);
    std::filesystem::copy(original, repository, std::filesystem::copy_options::recursive);
    auto failing = store::test::FaultEnv::wrapping(*env);
    store::HistoryOptions options;
    options.repository = repository;
    options.sync = false;
    auto crashing_writer = *store::open_history_writer(failing, options);
    failing.fail_at(fail_index);
    while (true) {
      const auto more = crashing_writer->maintain();
      if (!more || !*more) break;
    }
    reached_end = !failing.fault_triggered();
    crashing_writer.reset();
    EXPECT_EQ(query_results(), before);
    reopen();
    run_maintenance(*writer);
    expect_valid_index_files();
    EXPECT_EQ(index_files().size(), store::kBranches.size());
    EXPECT_EQ(query_results(), before);
  }
  EXPECT_TRUE(reached_end);
}

TEST_F(HistoryIndexTest, RemovesFilesOfExpiredEpochs) {
  adjust_options = [](store::HistoryOptions& options) { options.max_size = 1U << 20U; };
  reopen();
  for (int i = 0; i < 500 && !env->exists(repository + "/shallow"); ++i) add_random_records(90);
  run_maintenance(*writer);
  expect_valid_index_files();
  expect_same_results_without_index();
  store::RepositoryFiles files(*env, repository, false);
  auto epochs = store::read_epochs(files).value();
  EXPECT_GT(epochs.front().number, 1U);
  EXPECT_LE(index_files().size(), store::kBranches.size() * epochs.size());
  epochs.pop_back();
  for (const store::Epoch& epoch : epochs) {
    const auto name = store::index_file_name(epoch.number, epoch.end.heads[store::kMainBranch]);
    EXPECT_TRUE(env->exists(index_directory() + '/' + name)) << name;
  }
}

}  // namespace
}  // namespace vxs::history_test
