// Checks that queries return the same results whether the index is complete, partial, damaged or
// missing.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>

#include "store/history_reader/blame.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/vm.hh"
#include "tests/store/history/failing_env.hh"
#include "tests/store/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

class HistoryIndexTest : public HistoryFixture {
 protected:
  /// Adds random records, including transactions too large for their commit messages to list every
  /// change.
  void make(int steps) {
    for (int i = 0; i < steps; ++i) {
      scenario.random_step(random);
      if (i % 50 == 20) touch_many(i);
      if (i % 90 == 0) flush();
    }
    flush();
  }
  void touch_many(int number) {
    const std::string home = "/local/domain/" + std::to_string(number % 7 + 1);
    std::vector<OwnedChange> changes =
        scenario.write_changes(scenario.tree(), home + "/name", "vm" + std::to_string(number));
    for (int i = 0; i < 90; ++i) {
      const std::string path = "/many/n" + std::to_string(i);
      const bool is_there = scenario.tree().find(path) != nullptr;
      if (i == 0 && !is_there)
        changes.push_back({store::ChangeKind::kCreate, "/many", "", perms(), true});
      changes.push_back({is_there ? store::ChangeKind::kWrite : store::ChangeKind::kCreate, path,
                         std::to_string(number), perms(), false});
    }
    scenario.commit(changes, store::CommitKind::kTransaction);
  }
  store::PermRef perms() { return scenario.perms({{0, protocol::Access::kNone, 0}}); }

  /// Runs maintenance to completion, as an idle writer would.
  void index(store::HistoryWriter& by) {
    for (int i = 0; i < 100'000; ++i) {
      const auto more = by.maintain();
      ASSERT_TRUE(more) << more.error().message;
      if (!*more) return;
    }
    FAIL() << "maintenance did not finish";
  }
  [[nodiscard]] std::string folder() const { return repository + "/vxenstored/index"; }
  [[nodiscard]] std::vector<std::string> files() const {
    std::vector<std::string> names;
    if (!std::filesystem::exists(folder())) return names;
    for (const auto& file : std::filesystem::directory_iterator(folder())) {
      names.push_back(file.path().filename());
    }
    return names;
  }
  void expect_good_files() {
    for (const std::string& name : files()) {
      const auto part = store::IndexPart::parse(*env->read_file(folder() + '/' + name));
      ASSERT_TRUE(part) << name;
      EXPECT_EQ(part->id(0).hex(), name);
      EXPECT_EQ(git(repository, "cat-file -e " + name).status, 0) << name;
    }
  }

  static reader::LogFilter at(const std::string& path) {
    reader::LogFilter filter;
    filter.path = path;
    return filter;
  }
  /// Runs every kind of query and returns the results as text.
  [[nodiscard]] std::string answers() {
    const auto opened = reader::Repository::open(repository);
    const store::ObjectId head = *opened->main_head();
    std::string text;
    const auto log = [&](const std::string& what, const reader::LogFilter& filter) {
      text += "\nlog " + what;
      const auto done = reader::walk_log(*opened, head, filter, [&](const auto& entry) {
        text += ' ' + std::to_string(entry.commit.seq()) + '=' + entry.commit.id.hex().substr(0, 7);
        return true;
      });
      EXPECT_TRUE(done) << done.error().message;
    };
    std::set<std::string> paths{"/", "/local/domain", "/many/n3", "/many/n88", "/nowhere"};
    std::int64_t middle_us = 0;
    for (std::size_t i = 0; i < scenario.records().size();
         i += 1 + scenario.records().size() / 40) {
      const OwnedRecord& record = scenario.records().at(i);
      if (!record.changes.empty()) paths.insert(record.changes.front().path);
      if (record.kind != OwnedRecord::Kind::kCommit) continue;
      if (i < scenario.records().size() / 2) middle_us = record.commit.time_us;
      const reader::Moment time{reader::Moment::Kind::kTime, 0, record.commit.time_us - 3,
                                record.commit.time_us - 3, ""};
      const reader::Moment seq{reader::Moment::Kind::kSeq, record.commit.seq, 0, 0, ""};
      for (const auto& found :
           {reader::resolve_moment(*opened, time), reader::resolve_moment(*opened, seq),
            reader::find_seq(*opened, record.commit.seq)}) {
        text += '\n' + std::to_string(record.commit.seq) + ' ' +
                (found ? found->hex() : found.error().message);
      }
    }
    for (const std::string& path : paths) log(path, at(path));
    for (DomId domid = 0; domid < 5; ++domid) {
      reader::LogFilter by = at("");
      by.domain = domid;
      log("domain", by);
    }
    reader::LogFilter newer = at("");
    newer.since_us = middle_us;
    log("newer", newer);
    reader::LogFilter older = at("/local");
    older.until_us = middle_us;
    log("older", older);
    for (int i = 20; i < 400; i += 50) {
      const auto vm = reader::find_vm(*opened, head, "vm" + std::to_string(i));
      text += "\nvm " +
              (vm ? std::to_string(vm->from) + ' ' + std::to_string(vm->to) : vm.error().message);
    }
    const auto blamed = reader::blame(*opened, head, "/");
    EXPECT_TRUE(blamed) << blamed.error().message;
    for (const reader::BlamedNode& node : *blamed) {
      text += '\n' + node.path + ' ' + std::to_string(node.value_by.commit.seq()) + ' ' +
              std::to_string(node.perms_by.commit.seq());
    }
    return text;
  }
  [[nodiscard]] std::string answers_without() {
    const std::string away = repository + "/vxenstored/away";
    std::filesystem::rename(folder(), away);
    std::string text = answers();
    std::filesystem::rename(away, folder());
    return text;
  }
  void expect_the_same_answers() {
    ASSERT_FALSE(files().empty());
    const std::string with = answers();
    const std::string without = answers_without();
    const auto [here, there] = std::ranges::mismatch(with, without);
    const auto at = static_cast<std::size_t>(here - with.begin());
    EXPECT_TRUE(with == without) << "with index: "
                                 << with.substr(at - std::min<std::size_t>(at, 300), 500)
                                 << "\nwithout index: "
                                 << without.substr(at - std::min<std::size_t>(at, 300), 500);
  }

  std::mt19937_64 random{11};
};

TEST_F(HistoryIndexTest, ResultsMatchUnindexedQueries) {
  for (int i = 0; i < 3; ++i) {
    make(400);
    reopen();  // The new writer indexes the commits that its predecessor did not.
    index(*writer);
    EXPECT_TRUE(std::filesystem::exists(folder() + '/' +
                                        git_ok(repository, "rev-parse main").substr(0, 40)));
  }
  make(100);  // These records are not indexed.
  expect_good_files();
  expect_the_same_answers();
}

TEST_F(HistoryIndexTest, FindsChangesNotListedInCommitMessage) {
  const std::string path = "/many/n88";
  touch_many(1);
  touch_many(2);
  scenario.write("/many/n1", "x");
  std::vector<OwnedChange> changes;
  for (int i = 0; i < 90; ++i) {
    const std::string each = "/many/n" + std::to_string(i);
    changes.push_back({store::ChangeKind::kSetPerms, each, "",
                       scenario.perms({{3, protocol::Access::kRead, 0}}), false});
  }
  scenario.commit(changes, store::CommitKind::kTransaction);
  for (OwnedChange& change : changes) change.kind = store::ChangeKind::kRemove;
  scenario.commit(changes, store::CommitKind::kTransaction);
  flush();
  const auto opened = reader::Repository::open(repository);
  std::vector<Seq> seqs;
  const auto done =
      reader::walk_log(*opened, *opened->main_head(), at(path), [&](const auto& entry) {
        seqs.push_back(entry.commit.seq());
        return true;
      });
  ASSERT_TRUE(done) << done.error().message;
  EXPECT_EQ(seqs, (std::vector<Seq>{5, 4, 2, 1}));
}

TEST_F(HistoryIndexTest, IgnoresAndRebuildsDamagedFiles) {
  make(300);
  reopen();
  index(*writer);
  const std::string before = answers();
  std::size_t place = 0;
  for (const std::string& name : files()) {
    std::fstream file(folder() + '/' + name, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(place += 37));
    file.put('\x55');
  }
  std::ofstream(folder() + "/notes") << "somebody's";
  EXPECT_EQ(answers(), before);
  reopen();
  index(*writer);
  expect_good_files();
  EXPECT_EQ(answers(), before);
}

TEST_F(HistoryIndexTest, CrashAtAnyStepPreservesResults) {
  make(200);
  const std::string before = answers();
  const std::string whole = scratch.path() + "/whole.git";
  writer.reset();
  std::filesystem::rename(repository, whole);
  bool reached_end = false;
  for (int at = 0; !reached_end && !HasFailure(); ++at) {
    SCOPED_TRACE(at);
    std::filesystem::remove_all(repository);
    std::filesystem::copy(whole, repository, std::filesystem::copy_options::recursive);
    FailingEnv failing(*env);
    store::HistoryOptions options;
    options.repository = repository;
    options.sync = false;
    auto dying = *store::open_history_writer(failing, options);
    failing.fail_at(at, 1'000'000);
    while (true) {
      const auto more = dying->maintain();
      if (!more || !*more) break;
    }
    reached_end = failing.operations() <= at;
    dying.reset();
    EXPECT_EQ(answers(), before);
    reopen();
    index(*writer);
    expect_good_files();
    EXPECT_EQ(files().size(), 1U);
    EXPECT_EQ(answers(), before);
  }
  EXPECT_TRUE(reached_end);
}

TEST_F(HistoryIndexTest, RemovesFilesOfExpiredEpochs) {
  adjust = [](store::HistoryOptions& options) { options.size = 1U << 20U; };
  reopen();
  const auto epochs = [this] {
    return lines(git_ok(repository, "for-each-ref --format='%(refname)' refs/epochs"));
  };
  std::string first;
  for (int i = 0; i < 500 && (first.empty() || epochs().front() == first); ++i) {
    make(90);
    if (first.empty() && !epochs().empty()) first = epochs().front();
  }
  ASSERT_NE(epochs().front(), first);
  index(*writer);
  expect_good_files();
  expect_the_same_answers();
  // An index file ends at each epoch and at each rollup commit from which main continues.
  const auto line = lines(git_ok(repository, "rev-list --first-parent rollup/1m"));
  EXPECT_LE(files().size(), 2 * epochs().size() + line.size() + 1);
  for (const std::string& epoch : epochs()) {
    EXPECT_TRUE(std::filesystem::exists(folder() + '/' +
                                        git_ok(repository, "rev-parse " + epoch).substr(0, 40)))
        << epoch;
  }
}

}  // namespace
}  // namespace vxs::history_test
