// Tests for HistoryThread: shutdown, publication timing, memory use and low disk space.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "daemon/history/history_thread.hh"
#include "daemon/host/process/heap.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/store/failing_env.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::daemon {
namespace {

using support::eventually;

class HistoryThreadTest : public testing::Test {
 protected:
  HistoryThreadTest() : tree_(stats_, default_perms_, default_perms_, default_perms_) {
    store::JournalOptions options;
    options.directory = dir_.path() + "/journal";
    options.durability = store::Durability::kProcess;
    options.boot_id = "boot";
    store::RecoveryReport report;
    journal_ = store::open_journal(*env_, options, perms_, tree_, report, [] {}).value();
  }

  // Appends `count` commits to the journal, each of which creates a node.
  void commit(Seq count) {
    for (Seq i = 0; i < count; ++i) {
      const std::string path = "/" + std::to_string(journal_->last_seq());
      const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kCreate,
                                                   .implicit = false,
                                                   .path = path,
                                                   .value = "v",
                                                   .perms = default_perms_}};
      ASSERT_TRUE(journal_->append(store::CommitRecord{
          .seq = journal_->last_seq() + 1, .time_us = 1'700'000'000'000'000, .changes = changes}));
      appended_seq_ = journal_->last_seq();
    }
  }

  // Appends `count` commits that overwrite `nodes` nodes in turn. Creates the nodes first if the
  // journal is empty.
  void write(int nodes, Seq count) {
    if (journal_->last_seq() == 0) commit(static_cast<Seq>(nodes));
    const std::string filler(200, 'x');
    for (Seq i = 0; i < count; ++i) {
      const std::string path = "/" + std::to_string(i % static_cast<Seq>(nodes));
      const std::string value = std::to_string(journal_->last_seq()) + filler;
      const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kWrite,
                                                   .implicit = false,
                                                   .path = path,
                                                   .value = value,
                                                   .perms = {}}};
      ASSERT_TRUE(journal_->append(store::CommitRecord{
          .seq = journal_->last_seq() + 1, .time_us = 1'700'000'000'000'000, .changes = changes}));
      appended_seq_ = journal_->last_seq();
    }
  }

  // Creates a history thread whose posted tasks run immediately on the posting thread.
  [[nodiscard]] std::unique_ptr<HistoryThread> make_thread() {
    return make_thread([](const auto& task) { task(); });
  }
  [[nodiscard]] std::unique_ptr<HistoryThread> make_thread(
      std::function<void(std::function<void()>)> post) {
    store::HistoryOptions options;
    options.repository = dir_.path() + "/history.git";
    options.host = "host";
    options.boot_id = "boot";
    options.version = "0";
    options.sync = false;
    return std::make_unique<HistoryThread>(
        failing_env_, options, *journal_,
        HistoryThread::Hooks{.post = std::move(post),
                             .pin =
                                 [this] {
                                   return HistorySnapshot{.tree = &tree_,
                                                          .seq = appended_seq_,
                                                          .time_us = 1'700'000'000'000'000};
                                 },
                             .unpin = [] {},
                             .on_durable = [this](Seq seq) { durable_seq_ = seq; },
                             .log =
                                 [this](bool error, const std::string& message) {
                                   EXPECT_TRUE(!error || errors_expected_) << message;
                                   const std::lock_guard lock(mutex_);
                                   log_.push_back((error ? "error: " : "info: ") + message);
                                 }});
  }

  // Returns the number of repository files that this process has mapped.
  [[nodiscard]] std::size_t mapped_file_count() const {
    std::ifstream maps("/proc/self/maps");
    std::size_t count = 0;
    for (std::string line; std::getline(maps, line);) {
      if (line.find(dir_.path() + "/history.git") != std::string::npos) ++count;
    }
    return count;
  }

  [[nodiscard]] static std::int64_t anonymous_kb() {
    std::ifstream status("/proc/self/status");
    std::int64_t kb = -1;
    for (std::string word; status >> word;) {
      if (word == "RssAnon:") status >> kb;
    }
    return kb;
  }

  // Suspends all threads of this process for `time`, which must be less than a second.
  static void suspend_process(std::chrono::milliseconds time) {
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
      const timespec wait{.tv_sec = 0, .tv_nsec = time.count() * 1'000'000};
      // Repeat, because on a busy machine the first SIGCONT can arrive before the SIGSTOP.
      do {
        ::nanosleep(&wait, nullptr);
      } while (::kill(self, SIGCONT) == 0);
      ::_exit(0);
    }
    ASSERT_GT(child, 0);
    ::kill(self, SIGSTOP);
    ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);
  }

  support::TempDir dir_{"/dev/shm"};
  std::unique_ptr<Env> env_ = make_posix_env();
  store::PermTable perms_;
  store::TreeStats stats_;
  store::PermRef default_perms_ = perms_.intern(std::vector<protocol::PermEntry>{{}});
  store::Tree tree_;
  std::unique_ptr<store::Journal> journal_;
  std::atomic<Seq> durable_seq_ = 0;
  std::atomic<Seq> appended_seq_ =
      0;  // last seq; the history thread reads it while the test appends
  history_test::FailingEnv failing_env_{*env_};
  std::atomic<bool> errors_expected_ = false;
  std::mutex mutex_;
  std::vector<std::string> log_;  // guarded by mutex_
};

TEST_F(HistoryThreadTest, StopPublishesAllRecordsWithinTimeout) {
  commit(2000);
  auto thread = make_thread();
  thread->start();
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 2000U);
  thread.reset();
  EXPECT_EQ(durable_seq_, 2000U);
}

// Regression test: the thread exited without waiting for the snapshot that it had requested, so the
// latest changes were missing from the history until the next start.
TEST_F(HistoryThreadTest, Bug_CleanShutdownWaitsForRequestedSnapshot) {
  commit(5);
  std::vector<std::function<void()>> tasks;  // guarded by mutex_
  auto thread = make_thread([&](std::function<void()> task) {
    const std::lock_guard lock(mutex_);
    tasks.push_back(std::move(task));
  });
  thread->start({.resync_from = 1, .missing_records = 5});
  thread->stop(60'000, [&] {
    std::vector<std::function<void()>> ready;
    {
      const std::lock_guard lock(mutex_);
      ready.swap(tasks);
    }
    for (const auto& task : ready) task();
  });
  EXPECT_EQ(thread->durable_seq(), 5U);
  thread.reset();
}

TEST_F(HistoryThreadTest, RedactionRuleAppliesToAllLaterRecords) {
  write(1, 1);
  auto thread = make_thread();
  thread->start();
  ASSERT_TRUE(eventually([&] { return durable_seq_ == journal_->last_seq(); }));
  const std::string old_value = std::to_string(journal_->last_seq() - 1) + "x";
  write(1, 1000);  // the thread reads these concurrently
  const Seq last = journal_->last_seq();
  thread->redact({"/*"});
  write(1, 100);
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), last + 100);
  const std::string objects = history_test::git_ok(
      dir_.path() + "/history.git", "cat-file --batch --batch-all-objects --unordered");
  EXPECT_NE(objects.find("\n" + old_value), std::string::npos)
      << "existing objects are not redacted";
  for (Seq value = last; value < last + 100; ++value) {
    EXPECT_EQ(objects.find("\n" + std::to_string(value) + "x"), std::string::npos) << value;
  }
}

// Regression test, seen with emulated Xen on a busy machine: a stall caused all changes that
// created a VM to be squashed into one commit.
TEST_F(HistoryThreadTest, Bug_StallDoesNotCauseSquashing) {
  commit(1);
  auto thread = make_thread();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->stats().commits == 1; }));
  commit(20);
  suspend_process(std::chrono::milliseconds(700));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 21U);
  EXPECT_EQ(thread->stats().squashed, 0U);
}

// As above, but the stall (pack compaction, for example) leaves more records than fit in one batch.
TEST_F(HistoryThreadTest, Bug_StallWithSeveralBatchesDoesNotCauseSquashing) {
  commit(1);
  auto thread = make_thread();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->stats().commits == 1; }));
  commit(600);  // a batch is 512 records
  suspend_process(std::chrono::milliseconds(700));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 601U);
  EXPECT_EQ(thread->stats().squashed, 0U);
}

// Regression test: tens of megabytes of pack mappings and delta bases stayed in memory until the
// next write.
TEST_F(HistoryThreadTest, Bug_UnmapsPacksWhenIdle) {
  commit(100);
  auto thread = make_thread();
  thread->start();
  thread->stop(60'000, [] {});
  thread = make_thread();
  thread->start();
  commit(1);  // makes the thread read the existing tree
  EXPECT_TRUE(eventually([&] { return mapped_file_count() > 0; }));
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_seq_ == 101 && mapped_file_count() == 0; }));
  commit(1);
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_seq_ == 102; }));
  thread->stop(60'000, [] {});
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // their allocators retain freed memory
// Regression test: memory used for catching up stayed in the heap. The soak test (preserved_soak)
// exceeded its memory bound after 4,500 kills, because later daemons inherited a larger backlog
// than earlier ones.
TEST_F(HistoryThreadTest, Bug_ReleasesCatchUpMemoryWhenIdle) {
  constexpr std::int64_t kSlackKb = 2 << 10;
  process::limit_heaps();
  const auto catch_up = [&] {
    auto thread = make_thread();
    thread->start();
    EXPECT_TRUE(eventually([&] { return durable_seq_ == journal_->last_seq(); }));
    return thread;
  };
  write(500, 10);
  catch_up()->stop(60'000, [] {});  // warm up the libraries' permanent allocations
  write(500, 12'000);
  const std::int64_t before = anonymous_kb();
  auto thread = catch_up();
  EXPECT_TRUE(eventually([&] { return anonymous_kb() < before + kSlackKb; }))
      << before << " KiB before catching up, " << anonymous_kb() << " KiB when idle";
  thread->stop(60'000, [] {});
}
#endif

// Each publication costs a pack and several syncs, so commits are batched unless a reader requests
// them.
TEST_F(HistoryThreadTest, PublishesOnRequestOrEveryTenSeconds) {
  auto thread = make_thread();
  thread->start();
  commit(1);
  ASSERT_TRUE(eventually([&] { return durable_seq_ == 1; })) << "the first commit is not delayed";
  const auto start_time = std::chrono::steady_clock::now();
  commit(1);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  EXPECT_EQ(durable_seq_, 1U);
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_seq_ == 2; }));
  EXPECT_LT(std::chrono::steady_clock::now() - start_time, std::chrono::seconds(9));
  commit(1);
  EXPECT_TRUE(eventually([&] { return durable_seq_ == 3; }));
  EXPECT_GT(std::chrono::steady_clock::now() - start_time, std::chrono::seconds(10));
  thread->stop(60'000, [] {});
}

// Regression test: a daemon that ran for less than the publication interval published nothing, so
// the backlog grew with every restart.
TEST_F(HistoryThreadTest, Bug_ShortLivedDaemonsPublishOldRecords) {
  commit(5);
  for (int i = 0; i < 300 && durable_seq_ != 5; ++i) {
    auto thread = make_thread();
    thread->start();
    // Allow more time in later rounds, in case the machine is busy.
    for (int ms = 0; ms < std::min(100 + i, 200) && durable_seq_ != 5; ++ms) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
  EXPECT_EQ(durable_seq_, 5U);
}

// Regression test: the thread always read to the end of the journal, which could delay shutdown
// indefinitely.
TEST_F(HistoryThreadTest, AbortedThreadExitsEarlyAndNextThreadCatchesUp) {
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  const Seq count = 2000;  // These builds are unoptimised, and write a few hundred per second.
#else
  const Seq count = 10'000;
#endif
  commit(count);
  auto thread = make_thread();
  thread->start();
  thread->stop(0, [] {});
  thread.reset();
  EXPECT_LT(durable_seq_, count);

  thread = make_thread();
  thread->start();
  EXPECT_TRUE(eventually([&] { return durable_seq_ == count; }))
      << "aborting must not lose records";
  thread->stop(100'000, [] {});
}

// Regression test: "history resumed" was logged whenever the repository could be reopened, followed
// by another error every two seconds.
TEST_F(HistoryThreadTest, Bug_LogsFullDiskOnceAndResumeOnlyAfterSuccessfulWrite) {
  commit(5);
  auto thread = make_thread();
  thread->start();
  thread->stop(60'000, [] {});
  thread.reset();
  ASSERT_EQ(durable_seq_, 5U);
  log_.clear();

  commit(5);
  errors_expected_ = true;
  failing_env_.set_disk_full(true);
  thread = make_thread();
  thread->start();
  EXPECT_TRUE(eventually([&] { return failing_env_.rejected_creates() >= 2; }));
  EXPECT_TRUE(thread->failing());
  failing_env_.set_disk_full(false);
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 10; }));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 10U);
  EXPECT_FALSE(thread->failing());
  thread.reset();
  ASSERT_EQ(log_.size(), 2U);
  EXPECT_TRUE(log_[0].starts_with("error: cannot write history"));
  EXPECT_EQ(log_[1], "info: history resumed");
}

// The history must leave disk space for other programs. While it is suspended, the journal must not
// retain records that may never be written.
TEST_F(HistoryThreadTest, SuspendsBelowKeepFreeAndResumesAtTwiceThatSpace) {
  constexpr std::uint64_t kMib = 1U << 20;
  const DiskSpace nearly_full{.free = 500 * kMib, .total = 10'000 * kMib};
  errors_expected_ = true;
  failing_env_.set_space(nearly_full);
  commit(5);
  auto thread = make_thread();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->suspended(); }));
  EXPECT_TRUE(eventually([&] { return durable_seq_ == 5; }))
      << "the journal must be free to drop the records";
  EXPECT_EQ(thread->durable_seq(), 0U);
  const std::string packs = dir_.path() + "/history.git/objects/pack";
  EXPECT_TRUE(std::filesystem::is_empty(packs));

  failing_env_.set_space({.free = 999 * kMib, .total = nearly_full.total});
  // free space is checked every two seconds
  std::this_thread::sleep_for(std::chrono::milliseconds(2500));
  EXPECT_TRUE(thread->suspended());
  failing_env_.set_space({.free = 1002 * kMib, .total = nearly_full.total});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 5; }));
  EXPECT_FALSE(thread->suspended());
  EXPECT_FALSE(thread->failing());

  // Lowering keep-free also resumes the history.
  failing_env_.set_space(nearly_full);
  commit(5);
  ASSERT_TRUE(eventually([&] { return thread->suspended(); }));
  thread->set_keep_free({.percent = 1, .mib = 1024});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 10; }));
  thread->stop(60'000, [] {});
  thread.reset();
  ASSERT_EQ(log_.size(), 4U);
  for (const std::size_t index : {0U, 2U}) {
    EXPECT_TRUE(log_[index].starts_with("error: history suspended")) << log_[index];
    EXPECT_EQ(log_[index + 1], "info: history resumed");
  }
}

// The history normally resumes once twice the keep-free reserve is free. With a reserve of 50%,
// that would be the whole disk.
TEST_F(HistoryThreadTest, Bug_ResumesWhenKeepFreeIsHalfTheDisk) {
  constexpr std::uint64_t kMib = 1U << 20;
  errors_expected_ = true;
  failing_env_.set_space({.free = 4'000 * kMib, .total = 10'000 * kMib});
  commit(5);
  auto thread = make_thread();
  thread->set_keep_free({.percent = 50, .mib = 1U << 20});
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->suspended(); }));
  failing_env_.set_space({.free = 7'000 * kMib, .total = 10'000 * kMib});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 5; }));
  thread->stop(60'000, [] {});
}

}  // namespace
}  // namespace vxs::daemon
