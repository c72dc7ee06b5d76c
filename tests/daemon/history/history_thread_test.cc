// How the history thread ends: with everything visible, or at once when patience is over.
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
#include "tests/store/history/failing_env.hh"
#include "tests/store/history/git_tool.hh"
#include "tests/support/patience.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::daemon {
namespace {

using support::eventually;

class HistoryThreadTest : public testing::Test {
 protected:
  HistoryThreadTest() : tree_(stats_, list_, list_, list_) {
    store::JournalOptions options;
    options.directory = dir_.path() + "/journal";
    options.durability = store::Durability::kProcess;
    options.boot_id = "boot";
    store::RecoveryReport report;
    journal_ = store::open_journal(*env_, options, perms_, tree_, report, [] {}).value();
  }

  // Commits for the thread to follow; they are in the journal before it starts.
  void commit(Seq count) {
    for (Seq i = 0; i < count; ++i) {
      const std::string path = "/" + std::to_string(journal_->last_seq());
      const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kCreate,
                                                   .implicit = false,
                                                   .path = path,
                                                   .value = "v",
                                                   .perms = list_}};
      ASSERT_TRUE(journal_->append(store::CommitRecord{
          .seq = journal_->last_seq() + 1, .time_us = 1'700'000'000'000'000, .changes = changes}));
      appended_ = journal_->last_seq();
    }
  }

  // Values for the same nodes, one after the other.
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
      appended_ = journal_->last_seq();
    }
  }

  // Everything posted runs at once, on the thread that posts.
  [[nodiscard]] std::unique_ptr<HistoryThread> make() {
    return make([](const auto& task) { task(); });
  }
  [[nodiscard]] std::unique_ptr<HistoryThread> make(
      std::function<void(std::function<void()>)> post) {
    store::HistoryOptions options;
    options.repository = dir_.path() + "/history.git";
    options.host = "host";
    options.boot_id = "boot";
    options.version = "0";
    options.sync = false;
    return std::make_unique<HistoryThread>(
        failing_, options, *journal_,
        HistoryThread::Hooks{.post = std::move(post),
                             .pin =
                                 [this] {
                                   return HistorySnapshot{.tree = &tree_,
                                                          .seq = appended_,
                                                          .time_us = 1'700'000'000'000'000};
                                 },
                             .unpin = [] {},
                             .durable = [this](Seq seq) { durable_ = seq; },
                             .say =
                                 [this](bool error, const std::string& sentence) {
                                   EXPECT_TRUE(!error || errors_expected_) << sentence;
                                   const std::lock_guard lock(mutex_);
                                   said_.push_back((error ? "error: " : "info: ") + sentence);
                                 }});
  }

  // Files of the repository that this process maps.
  [[nodiscard]] std::size_t mapped() const {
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

  // No thread of this process runs.
  static void stand_still(std::chrono::milliseconds time) {
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
      const timespec wait{.tv_sec = 0, .tv_nsec = time.count() * 1'000'000};
      // Again and again, because on a busy machine the first one may come before the SIGSTOP.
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
  std::unique_ptr<store::Env> env_ = store::make_posix_env();
  store::PermTable perms_;
  store::TreeStats stats_;
  store::PermRef list_ = perms_.intern(std::vector<protocol::PermEntry>{{}});
  store::Tree tree_;
  std::unique_ptr<store::Journal> journal_;
  std::atomic<Seq> durable_ = 0;
  std::atomic<Seq> appended_ = 0;  // what the thread may ask for while the test appends
  history_test::FailingEnv failing_{*env_};
  std::atomic<bool> errors_expected_ = false;
  std::mutex mutex_;
  std::vector<std::string> said_;  // guarded by mutex_
};

TEST_F(HistoryThreadTest, StopWithPatienceMakesEverythingVisible) {
  commit(2000);
  auto thread = make();
  thread->start();
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 2000U);
  thread.reset();
  EXPECT_EQ(durable_, 2000U);
}

// It ended without the tree it had asked for, and what was done was not in history until the next
// start.
TEST_F(HistoryThreadTest, Bug_AnEndInOrderWaitsForTheTreeThatHistoryAskedFor) {
  commit(5);
  std::vector<std::function<void()>> tasks;  // guarded by mutex_
  auto thread = make([&](std::function<void()> task) {
    const std::lock_guard lock(mutex_);
    tasks.push_back(std::move(task));
  });
  thread->start({.anew_from = 1, .missing_records = 5});
  thread->stop(60'000, [&] {
    std::vector<std::function<void()>> now;
    {
      const std::lock_guard lock(mutex_);
      now.swap(tasks);
    }
    for (const auto& task : now) task();
  });
  EXPECT_EQ(thread->durable_seq(), 5U);
  thread.reset();
}

TEST_F(HistoryThreadTest, ARuleCountsForEachRecordThatIsAppendedAfterIt) {
  write(1, 1);
  auto thread = make();
  thread->start();
  ASSERT_TRUE(eventually([&] { return durable_ == journal_->last_seq(); }));
  const std::string known = std::to_string(journal_->last_seq() - 1) + "x";
  write(1, 1000);  // which it reads meanwhile
  const Seq last = journal_->last_seq();
  thread->redact({"/*"});
  write(1, 100);
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), last + 100);
  const std::string objects = history_test::git_ok(
      dir_.path() + "/history.git", "cat-file --batch --batch-all-objects --unordered");
  EXPECT_NE(objects.find("\n" + known), std::string::npos) << "what was written stays";
  for (Seq value = last; value < last + 100; ++value) {
    EXPECT_EQ(objects.find("\n" + std::to_string(value) + "x"), std::string::npos) << value;
  }
}

// Real Xen in an emulator on a busy machine: what made a VM was one line of the log.
TEST_F(HistoryThreadTest, Bug_RecordsOfASlowMomentAreNotFolded) {
  commit(1);
  auto thread = make();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->stats().commits == 1; }));
  commit(20);
  stand_still(std::chrono::milliseconds(700));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 21U);
  EXPECT_EQ(thread->stats().folded, 0U);
}

// More than one look finds, after a moment in which it could not look (packs are joined, say).
TEST_F(HistoryThreadTest, Bug_ManyRecordsOfASlowMomentAreNotFoldedEither) {
  commit(1);
  auto thread = make();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->stats().commits == 1; }));
  commit(600);  // a look takes 512
  stand_still(std::chrono::milliseconds(700));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 601U);
  EXPECT_EQ(thread->stats().folded, 0U);
}

// Tens of megabytes of maps and delta bases, for as long as nobody wrote anything.
TEST_F(HistoryThreadTest, Bug_WhatWasReadForTheLastRecordsIsLetGoAtRest) {
  commit(100);
  auto thread = make();
  thread->start();
  thread->stop(60'000, [] {});
  thread = make();
  thread->start();
  commit(1);  // it reads the tree this is to change
  EXPECT_TRUE(eventually([&] { return mapped() > 0; }));
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_ == 101 && mapped() == 0; }));
  commit(1);
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_ == 102; }));
  thread->stop(60'000, [] {});
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // whose heaps keep what is freed
// Each process was young, but what it had caught up with stayed in its heap: one kept_soak's bound
// fell after 4,500 kills, as more had been left undone by the last ones than by the first ones.
TEST_F(HistoryThreadTest, Bug_WhatItTookToCatchUpIsGivenBackAtRest) {
  constexpr std::int64_t kSlackKb = 2 << 10;
  process::bound_heaps();
  const auto catch_up = [&] {
    auto thread = make();
    thread->start();
    EXPECT_TRUE(eventually([&] { return durable_ == journal_->last_seq(); }));
    return thread;
  };
  write(500, 10);
  catch_up()->stop(60'000, [] {});  // what libraries keep
  write(500, 12'000);
  const std::int64_t before = anonymous_kb();
  auto thread = catch_up();
  EXPECT_TRUE(eventually([&] { return anonymous_kb() < before + kSlackKb; }))
      << before << " KB before it, " << anonymous_kb() << " at rest";
  thread->stop(60'000, [] {});
}
#endif

// Each publication costs a pack and several syncs, so what nobody asks for waits for company.
TEST_F(HistoryThreadTest, PublishesAtOnceForWhoAsksAndElseEveryTenSeconds) {
  auto thread = make();
  thread->start();
  commit(1);
  ASSERT_TRUE(eventually([&] { return durable_ == 1; })) << "the first one waits for nobody";
  const auto began = std::chrono::steady_clock::now();
  commit(1);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  EXPECT_EQ(durable_, 1U);
  thread->publish_soon();
  EXPECT_TRUE(eventually([&] { return durable_ == 2; }));
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(9));
  commit(1);
  EXPECT_TRUE(eventually([&] { return durable_ == 3; }));
  EXPECT_GT(std::chrono::steady_clock::now() - began, std::chrono::seconds(10));
  thread->stop(60'000, [] {});
}

// Who lived for less than the time that records wait for company made none of them visible, and
// left more to the next one, for ever.
TEST_F(HistoryThreadTest, Bug_OldRecordsAreVisibleHoweverShortTheDaemonsLivesAre) {
  commit(5);
  for (int i = 0; i < 300 && durable_ != 5; ++i) {
    auto thread = make();
    thread->start();
    // A busy machine needs more.
    for (int ms = 0; ms < std::min(100 + i, 200) && durable_ != 5; ++ms) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
  EXPECT_EQ(durable_, 5U);
}

// It went on to the end of the journal, however far that was, and the daemon's stop with it.
TEST_F(HistoryThreadTest, AnAbandonedThreadEndsWithoutCatchingUpAndTheNextOneDoes) {
  const Seq count = 10'000;
  commit(count);
  auto thread = make();
  thread->start();
  thread->stop(0, [] {});
  thread.reset();
  EXPECT_LT(durable_, count);

  thread = make();
  thread->start();
  EXPECT_TRUE(eventually([&] { return durable_ == count; })) << "nothing is lost by it";
  thread->stop(100'000, [] {});
}

// Each time the repository could be opened again, "history resumed" was said, and
// every two seconds taken back.
TEST_F(HistoryThreadTest, Bug_AFullDiskIsSaidOnceAndItsEndWhenSomethingWasWritten) {
  commit(5);
  auto thread = make();
  thread->start();
  thread->stop(60'000, [] {});
  thread.reset();
  ASSERT_EQ(durable_, 5U);
  said_.clear();

  commit(5);
  errors_expected_ = true;
  failing_.be_full(true);
  thread = make();
  thread->start();
  EXPECT_TRUE(eventually([&] { return failing_.refused() >= 2; }));
  EXPECT_TRUE(thread->failing());
  failing_.be_full(false);
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 10; }));
  thread->stop(60'000, [] {});
  EXPECT_EQ(thread->durable_seq(), 10U);
  EXPECT_FALSE(thread->failing());
  thread.reset();
  ASSERT_EQ(said_.size(), 2U);
  EXPECT_TRUE(said_[0].starts_with("error: cannot write history"));
  EXPECT_EQ(said_[1], "info: history resumed");
}

// Others need the disk too: history leaves them room, and the journal is not to keep for it what
// may never be written.
TEST_F(HistoryThreadTest, BelowTheFloorItRestsAndGoesOnByItselfWithTwiceAsMuch) {
  constexpr std::uint64_t kMib = 1U << 20;
  const store::Space nearly_full{.free = 500 * kMib, .total = 10'000 * kMib};
  errors_expected_ = true;
  failing_.set_space(nearly_full);
  commit(5);
  auto thread = make();
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->resting(); }));
  EXPECT_TRUE(eventually([&] { return durable_ == 5; })) << "the journal keeps it";
  EXPECT_EQ(thread->durable_seq(), 0U);
  const std::string packs = dir_.path() + "/history.git/objects/pack";
  EXPECT_TRUE(std::filesystem::is_empty(packs));

  failing_.set_space({.free = 999 * kMib, .total = nearly_full.total});
  std::this_thread::sleep_for(std::chrono::milliseconds(2500));  // it looks every two seconds
  EXPECT_TRUE(thread->resting());
  failing_.set_space({.free = 1002 * kMib, .total = nearly_full.total});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 5; }));
  EXPECT_FALSE(thread->resting());
  EXPECT_FALSE(thread->failing());

  // An operator who wants history more than room.
  failing_.set_space(nearly_full);
  commit(5);
  ASSERT_TRUE(eventually([&] { return thread->resting(); }));
  thread->keep_free({.percent = 1, .mib = 1024});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 10; }));
  thread->stop(60'000, [] {});
  thread.reset();
  ASSERT_EQ(said_.size(), 4U);
  for (const std::size_t rest : {0U, 2U}) {
    EXPECT_TRUE(said_[rest].starts_with("error: history suspended")) << said_[rest];
    EXPECT_EQ(said_[rest + 1], "info: history resumed");
  }
}

// Twice that can never be free.
TEST_F(HistoryThreadTest, Bug_WithHalfTheDiskToKeepFreeItGoesOnAllTheSame) {
  constexpr std::uint64_t kMib = 1U << 20;
  errors_expected_ = true;
  failing_.set_space({.free = 4'000 * kMib, .total = 10'000 * kMib});
  commit(5);
  auto thread = make();
  thread->keep_free({.percent = 50, .mib = 1U << 20});
  thread->start();
  ASSERT_TRUE(eventually([&] { return thread->resting(); }));
  failing_.set_space({.free = 7'000 * kMib, .total = 10'000 * kMib});
  EXPECT_TRUE(eventually([&] { return thread->durable_seq() == 5; }));
  thread->stop(60'000, [] {});
}

}  // namespace
}  // namespace vxs::daemon
