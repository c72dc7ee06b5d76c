// Tests the history writer with I/O errors and SIGKILL.
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <random>

#include "store/history/format/newest_seq.hh"
#include "tests/integration/store/history/git_readers.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

store::HistoryOptions options_for(const std::string& repository, bool sync) {
  store::HistoryOptions options;
  options.repository = repository;
  options.host = "testhost";
  options.boot_id = "boot-0";
  options.version = "0.1";
  options.sync = sync;
  return options;
}

// Fails each file operation of publish() in turn, then either continues with the same writer or
// reopens it.
TEST(HistoryFaults, FailedPublishLeavesValidRepositoryAndCanBeRetried) {
  const auto real = make_posix_env();
  for (const bool reopen_writer : {false, true}) {
    bool reached_end = false;
    for (unsigned fail_index = 0; !reached_end && fail_index < 100; ++fail_index) {
      const support::TempDir scratch(support::scratch_parent());
      const std::string repository = scratch.path() + "/h.git";
      auto env = store::test::FaultEnv::wrapping(*real);
      auto writer = store::open_history_writer(env, options_for(repository, true));
      ASSERT_TRUE(writer);
      Scenario scenario;
      std::vector<store::Change> changes;
      scenario.write("/a", "1");
      ASSERT_TRUE((*writer)->add(scenario.records().back().view(changes)));
      ASSERT_TRUE((*writer)->publish());
      scenario.write("/a", "2");
      ASSERT_TRUE((*writer)->add(scenario.records().back().view(changes)));
      scenario.conflict({{store::ChangeKind::kWrite, "/a", "3", {}, false}}, 3, 1, "/a", 2);
      ASSERT_TRUE((*writer)->add(scenario.records().back().view(changes)));
      env.fail_at(fail_index, 3);
      const auto publish_result = (*writer)->publish();
      reached_end = !env.fault_triggered();
      EXPECT_EQ(publish_result.has_value(), reached_end) << fail_index;
      if (!reopen_writer) {  // The state is identical in both passes, so check it only once.
        EXPECT_EQ(fsck_errors(repository), "") << fail_index;
      }
      if (!publish_result) {
        EXPECT_EQ(publish_result.error().kind, Error::Kind::kIo);
        EXPECT_EQ(publish_result.error().code, ENOSPC);
        EXPECT_EQ((*writer)->durable_seq(), 1U);
      }
      env.clear_faults();
      if (reopen_writer) {
        writer->reset();
        writer = store::open_history_writer(env, options_for(repository, true));
        ASSERT_TRUE(writer) << writer.error().message;
      }
      scenario.write("/b", "1");
      for (const OwnedRecord& record : scenario.records()) {
        ASSERT_TRUE((*writer)->add(record.view(changes)));
      }
      ASSERT_TRUE((*writer)->publish()) << fail_index;
      EXPECT_EQ((*writer)->durable_seq(), 4U);
      EXPECT_EQ(repository_errors(repository), "") << fail_index;
      EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
      EXPECT_EQ(lines(git_ok(repository, "rev-list --first-parent --merges failed")).size(), 1U);
      EXPECT_TRUE(std::filesystem::is_empty(repository + "/vxenstored/tmp")) << fail_index;
    }
    EXPECT_TRUE(reached_end);
  }
}

// Runs git maintenance commands concurrently with the writer at the two most dangerous points: when
// a new pack is not yet reachable from any ref, and just before `failed` is updated.
TEST(HistoryFaults, Bug_ConcurrentGitMaintenanceLosesNoData) {
  const auto real = make_posix_env();
  for (const std::string command :
       {"gc --quiet --prune=now", "repack -adq", "repack -Adq", "repack -dq --geometric=2",
        "prune --expire=now", "pack-refs --all --prune"}) {
    for (const std::string lock : {"/refs/heads/main.lock", "/refs/heads/failed.lock"}) {
      SCOPED_TRACE(command + " before " + lock);
      const support::TempDir scratch(support::scratch_parent());
      const std::string repository = scratch.path() + "/h.git";
      auto env = store::test::FaultEnv::wrapping(*real);
      auto writer = store::open_history_writer(env, options_for(repository, false));
      ASSERT_TRUE(writer);
      env.before_create = [&](const std::string& path) {
        if (path == repository + lock) git_ok(repository, command);
      };
      Scenario scenario;
      std::vector<store::Change> changes;
      const auto publish_last = [&] {
        ASSERT_TRUE((*writer)->add(scenario.records().back().view(changes)));
        ASSERT_TRUE((*writer)->publish());
        EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
      };
      for (const char* value : {"1", "2", "3"}) {
        scenario.write("/a", value);
        publish_last();
        scenario.conflict({{store::ChangeKind::kWrite, "/a", "x", {}, false}}, 3,
                          scenario.last_seq(), "/a", 2);
        publish_last();
      }
      EXPECT_EQ(lines(git_ok(repository, "rev-list --first-parent --merges failed")).size(), 3U);
      EXPECT_EQ(fsck_errors(repository), "");  // An object lost earlier would still be missing.
    }
  }
}

TEST(HistoryFaults, RecreatesPartiallyCreatedRepository) {
  const auto real = make_posix_env();
  bool created = false;
  for (unsigned fail_index = 0; !created && fail_index < 100; ++fail_index) {
    const support::TempDir scratch(support::scratch_parent());
    auto env = store::test::FaultEnv::wrapping(*real);
    env.fail_at(fail_index, 1);
    created =
        store::open_history_writer(env, options_for(scratch.path() + "/h.git", true)).has_value();
    env.clear_faults();
    const auto writer =
        store::open_history_writer(env, options_for(scratch.path() + "/h.git", true));
    ASSERT_TRUE(writer) << fail_index << writer.error().message;
    EXPECT_EQ(fsck_errors(scratch.path() + "/h.git"), "") << fail_index;
  }
  EXPECT_TRUE(created);
}

// Runs in the child process. Writes the records that the repository does not contain yet,
// publishing and compacting periodically, and then exits.
[[noreturn]] void run_writer_and_exit(const std::string& repository,
                                      const std::deque<OwnedRecord>& records) {
  const auto env = make_posix_env();
  auto writer = store::open_history_writer(*env, options_for(repository, false));
  if (!writer) _exit(3);
  std::vector<store::Change> changes;
  int count = 0;
  for (const OwnedRecord& record : records) {
    if (record.commit.seq + record.conflict.seq + record.start.seq <= (*writer)->durable_seq()) {
      continue;
    }
    if (!(*writer)->add(record.view(changes))) _exit(4);
    if (++count % 7 != 0) continue;
    if (!(*writer)->publish()) _exit(5);
    if (!(*writer)->maintain()) _exit(6);
  }
  if (!(*writer)->publish()) _exit(5);
  _exit(0);
}

// Minimum test duration, from VXS_SIZE (set by `tests/long storage`). By default the test
// ends after kMinKills kills.
std::chrono::seconds min_duration() { return std::chrono::seconds(support::run_size(0)); }

// Sanitizers slow the writer down without changing what readers observe, so use fewer kills.
#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr int kMinKills = 4;
#else
const int kMinKills = support::quick_or_full(4, 12);
#endif

TEST(HistoryFaults, SurvivesRandomKillsWithEveryReaderRunning) {
  const support::TempDir scratch(support::scratch_parent());
  const std::string repository = scratch.path() + "/h.git";
  std::mt19937_64 random(support::run_seed(99));
  Scenario scenario;
  for (int i = 0; i < 1500; ++i) scenario.random_step(random);

  GitReaders readers(repository);
  std::string last_head;
  int kills = 0;
  const auto deadline = std::chrono::steady_clock::now() + min_duration();
  while (!readers.failed()) {
    if (kills >= kMinKills && std::chrono::steady_clock::now() >= deadline) break;
    const pid_t child = fork();
    ASSERT_GE(child, 0);
    if (child == 0) run_writer_and_exit(repository, scenario.records());
    // Only the first child may be killed before the first commit exists. Otherwise the test might
    // never make progress on a loaded machine.
    if (kills > 0 && last_head.empty()) {
      ASSERT_TRUE(support::eventually(
          [&] { return git(repository, "rev-parse -q --verify main").status == 0; }));
    }
    // Delay: varies the moment of the kill.
    usleep(static_cast<useconds_t>(20'000 + random() % 100'000));
    kill(child, SIGKILL);
    int status = 0;
    waitpid(child, &status, 0);
    if (WIFEXITED(status)) {
      ASSERT_EQ(WEXITSTATUS(status), 0);
      for (int i = 0; i < 1000; ++i) scenario.random_step(random);
    }
    kills += WIFSIGNALED(status) ? 1 : 0;
    if (git(repository, "rev-parse -q --verify main").status != 0) continue;
    EXPECT_EQ(fsck_errors(repository), "");
    const std::string head = git_ok(repository, "rev-parse main").substr(0, 40);
    if (!last_head.empty()) {  // Published commits must survive with unchanged IDs.
      EXPECT_EQ(git(repository, "merge-base --is-ancestor " + last_head + " " + head).status, 0);
    }
    last_head = head;
  }
  EXPECT_TRUE(support::eventually([&] { return readers.rounds() >= 1 || readers.failed(); }));
  EXPECT_EQ(readers.stop(), "");
  const pid_t child = fork();
  if (child == 0) run_writer_and_exit(repository, scenario.records());
  int status = 0;
  waitpid(child, &status, 0);
  ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
  const support::TempDir reference_dir(support::scratch_parent());
  const pid_t reference_child = fork();
  if (reference_child == 0)
    run_writer_and_exit(reference_dir.path() + "/h.git", scenario.records());
  waitpid(reference_child, &status, 0);
  EXPECT_EQ(git_ok(reference_dir.path() + "/h.git", "rev-parse main"),
            git_ok(repository, "rev-parse main"));
}

// Regression test. The time that libgit2 needs to open a repository grows with the number of
// objects, and all clients had to wait for it when the daemon restarted after a crash.
TEST_F(HistoryFixture, Bug_FindsNewestSeqWithoutOpeningPacks) {
  scenario.write("/a", "1");
  flush();
  const std::string packs = repository + "/objects/pack";
  std::filesystem::rename(packs, packs + ".away");
  EXPECT_EQ(store::newest_history_seq(*env, repository), scenario.last_seq());
  std::filesystem::rename(packs + ".away", packs);
  // Simulate a crash before the last-seq file was written.
  std::filesystem::remove(repository + "/vxenstored/last-seq");
  EXPECT_EQ(store::newest_history_seq(*env, repository), scenario.last_seq());
}

}  // namespace
}  // namespace vxs::history_test
