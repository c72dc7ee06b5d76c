// Tests for the history process: shutdown, publication timing, memory use, hangs and low disk
// space.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "daemon/history/follower/publish_scheduler.hh"
#include "daemon/history/history_ending.hh"
#include "store/base/packet.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/integration/daemon/history/history_driver.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::daemon::history {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::StartsWith;
using State = HistoryProcess::State;

class HistoryProcessTest : public testing::Test {
 protected:
  HistoryProcessTest() : tree_(stats_, default_perms_, default_perms_, default_perms_) {
    store::JournalOptions options;
    options.directory = dir_.path() + "/journal";
    options.boot_id = "boot";
    config_.journal_dir = options.directory;
    config_.state_dir = dir_.path() + "/state";
    config_.journal_max_bytes = 0;  // Reserves no space next to the history.
    store::RecoveryReport report;
    journal_ = store::open_journal(*env_, options, perms_, tree_, report).value();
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
    }
  }

  // Appends a write by `domid` to the node that the first commit() has created.
  void write_as(DomId domid) {
    const std::string value = std::to_string(journal_->last_seq());
    const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kWrite,
                                                 .implicit = false,
                                                 .path = "/0",
                                                 .value = value,
                                                 .perms = {}}};
    ASSERT_TRUE(journal_->append(store::CommitRecord{.seq = journal_->last_seq() + 1,
                                                     .time_us = 1'700'000'000'000'000,
                                                     .origin = {.domid = domid, .connection = 1},
                                                     .changes = changes}));
  }

  [[nodiscard]] HistoryDriver start(HistoryStartInfo start_info = {}) {
    return {config_, *journal_, tree_, start_info};
  }

  // Returns the number of repository files that the process has mapped.
  [[nodiscard]] std::size_t mapped_file_count(pid_t pid) const {
    std::ifstream maps("/proc/" + std::to_string(pid) + "/maps");
    std::size_t count = 0;
    for (std::string line; std::getline(maps, line);) {
      if (line.find(config_.history_dir()) != std::string::npos) ++count;
    }
    return count;
  }

  [[nodiscard]] static std::int64_t anonymous_kb(pid_t pid) {
    std::ifstream status("/proc/" + std::to_string(pid) + "/status");
    std::int64_t kb = -1;
    for (std::string word; status >> word;) {
      if (word == "RssAnon:") status >> kb;
    }
    return kb;
  }

  // Stalls the process while `count` records arrive, and checks that each gets its own commit.
  void expect_no_squashing_after_stall(Seq count) {
    commit(1);
    auto history = start();
    ASSERT_TRUE(history.run_until_durable(1));
    ASSERT_EQ(::kill(history->pid(), SIGSTOP), 0);
    commit(count);
    history.run_for(700ms);
    ASSERT_EQ(::kill(history->pid(), SIGCONT), 0);
    history.stop();
    EXPECT_EQ(history->durable_seq(), count + 1);
    EXPECT_GE(history->status().commits, count + 1);  // Splitting a directory adds a commit.
  }

  support::TempDir dir_{"/dev/shm"};
  config::Config config_;
  std::unique_ptr<Env> env_ = make_posix_env();
  store::PermTable perms_;
  store::TreeStats stats_;
  store::PermRef default_perms_ = perms_.intern(std::vector<protocol::PermEntry>{{}});
  store::Tree tree_;
  std::unique_ptr<store::Journal> journal_;
};

TEST_F(HistoryProcessTest, StopPublishesAllRecordsWithinTimeout) {
  support::reserve_shared_memory();
  commit(2000);
  auto history = start();
  history.stop();
  EXPECT_EQ(history->durable_seq(), 2000U);
  EXPECT_EQ(history.released_seq(), 2000U);
  EXPECT_THAT(history.log(), ElementsAre());
}

// Regression test: the history stopped without waiting for the snapshot that it had requested, so
// the latest changes were missing until the next start.
TEST_F(HistoryProcessTest, Bug_CleanShutdownWaitsForRequestedSnapshot) {
  commit(5);
  auto history = start({.resync_from = 1});
  history.stop();
  EXPECT_EQ(history->durable_seq(), 5U);
  EXPECT_EQ(history.snapshot_count(), 1);
}

TEST_F(HistoryProcessTest, RedactionRuleAppliesToAllLaterRecords) {
  write(1, 1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  const std::string old_value = std::to_string(journal_->last_seq() - 1) + "x";
  write(1, 1000);
  history->tick();  // The process reads these concurrently.
  const Seq last = journal_->last_seq();
  config_.redact = {"/*"};
  write(1, 100);
  history.stop();
  EXPECT_EQ(history->durable_seq(), last + 100);
  const std::string objects = history_test::git_ok(
      config_.history_dir(), "cat-file --batch --batch-all-objects --unordered");
  EXPECT_NE(objects.find("\n" + old_value), std::string::npos)
      << "existing objects are not redacted";
  for (Seq value = last; value < last + 100; ++value) {
    EXPECT_EQ(objects.find("\n" + std::to_string(value) + "x"), std::string::npos) << value;
  }
}

TEST_F(HistoryProcessTest, Bug_RemovedRedactionRuleStillAppliesToEarlierRecords) {
  config_.redact = {"/*"};
  write(1, 1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  const std::string secret = std::to_string(journal_->last_seq()) + "x";
  write(1, 1);
  config_.redact = {};
  ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  history->tick();
  const std::string later = std::to_string(journal_->last_seq()) + "x";
  write(1, 1);
  history.stop();
  const std::string objects = history_test::git_ok(
      config_.history_dir(), "cat-file --batch --batch-all-objects --unordered");
  EXPECT_EQ(objects.find("\n" + secret), std::string::npos);
  EXPECT_NE(objects.find("\n" + later), std::string::npos);
}

// `vxs log --follow` makes one status query and then waits for the repository to change.
TEST_F(HistoryProcessTest, Bug_FirstRecordAfterReaderRequestNeedsTick) {
  commit(1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(1));
  history->publish_for_reader();
  EXPECT_FALSE(history->needs_tick());
  commit(1);
  EXPECT_TRUE(history->needs_tick());
  history->tick();
  commit(1);
  EXPECT_FALSE(history->needs_tick());
}

// Regression test, seen with emulated Xen on a busy machine: a stall caused all changes that
// created a VM to be squashed into one commit.
TEST_F(HistoryProcessTest, Bug_StallDoesNotCauseSquashing) { expect_no_squashing_after_stall(20); }

// As above, but the stall (pack compaction, for example) leaves more records than fit in one batch.
TEST_F(HistoryProcessTest, Bug_StallWithSeveralBatchesDoesNotCauseSquashing) {
  expect_no_squashing_after_stall(600);  // a batch is 512 records
}

// Regression test: tens of megabytes of pack mappings and delta bases stayed in memory until the
// next write.
TEST_F(HistoryProcessTest, Bug_UnmapsPacksWhenIdle) {
  commit(100);
  start().stop();
  auto history = start();
  commit(1);  // makes the process read the existing tree
  EXPECT_TRUE(history.run_until([&] { return mapped_file_count(history->pid()) > 0; }));
  history->publish_soon();
  EXPECT_TRUE(history.run_until(
      [&] { return history->durable_seq() == 101 && mapped_file_count(history->pid()) == 0; }));
  commit(1);
  history->publish_soon();
  EXPECT_TRUE(history.run_until_durable(102));
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // their allocators retain freed memory
// Regression test: memory used for catching up stayed in the heap. The soak test (kill_soak)
// exceeded its memory bound after 4,500 kills, because later daemons inherited a larger backlog
// than earlier ones.
TEST_F(HistoryProcessTest, Bug_ReleasesCatchUpMemoryWhenIdle) {
  support::reserve_shared_memory();
  constexpr std::int64_t kSlackKb = 2 << 10;
  write(500, 10);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  history.run_for(1500ms);
  const std::int64_t before = anonymous_kb(history->pid());
  write(500, 12'000);
  history->publish_soon();
  ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  EXPECT_TRUE(history.run_until([&] { return anonymous_kb(history->pid()) < before + kSlackKb; }))
      << before << " KiB before catching up, " << anonymous_kb(history->pid()) << " KiB when idle";
}
#endif

// Each publication costs a pack and several syncs, so commits are batched unless a reader requests
// them.
TEST_F(HistoryProcessTest, PublishesOnRequestOrEveryTenSeconds) {
  auto history = start();
  commit(1);
  ASSERT_TRUE(history.run_until_durable(1)) << "the first commit is not delayed";
  const auto start_time = std::chrono::steady_clock::now();
  const support::Stopwatch stopwatch({history->pid()});
  commit(1);
  history.run_for(1s);
  EXPECT_EQ(history->durable_seq(), 1U);
  history->publish_soon();
  EXPECT_TRUE(history.run_until_durable(2));
  EXPECT_LT(stopwatch.elapsed(), 9s);
  commit(1);
  EXPECT_TRUE(history.run_until_durable(3));
  EXPECT_GT(std::chrono::steady_clock::now() - start_time, 10s);
}

// Regression test: a daemon that ran for less than the publication interval published nothing, so
// the backlog grew with every restart.
TEST_F(HistoryProcessTest, Bug_ShortLivedDaemonsPublishOldRecords) {
  commit(5);
  bool is_published = false;
  // Allow more time in later rounds, in case the machine is busy.
  for (auto uptime = 100ms; uptime < 10s && !is_published; uptime *= 2) {
    auto history = start();
    is_published = history.run_until([&] { return history->durable_seq() == 5; }, uptime);
  }
  EXPECT_TRUE(is_published);
}

// Regression test: the history always read to the end of the journal, which could delay shutdown
// indefinitely.
TEST_F(HistoryProcessTest, AbortedProcessExitsEarlyAndNextProcessCatchesUp) {
  support::reserve_shared_memory();
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  const Seq count = 2000;  // These builds are unoptimised, and write a few hundred per second.
#else
  const Seq count = 10'000;
#endif
  commit(count);
  {
    auto history = start();
    history->stop(0ms, [] {});
    EXPECT_LT(history.released_seq(), count);
  }
  EXPECT_TRUE(start().run_until_durable(count)) << "aborting must not lose records";
}

TEST_F(HistoryProcessTest, EndingTimesOutAndLogsTheMissingRecords) {
  commit(1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(1));
  support::stop_process(history->pid());
  commit(4);
  HistoryEnding ending(&*history, *journal_, 300ms);
  ASSERT_TRUE(history.run_until([&] { return ending.catch_up(); }));
  ending.finish(/*has_waiting_clients=*/true, [] {});
  EXPECT_THAT(
      history.log(),
      ElementsAre(StartsWith("warning: cannot record #2..#5 before the history ends: timed out")));
}

TEST_F(HistoryProcessTest, EndingOmitsLaterRecordsUntilItIsCancelled) {
  commit(3);
  auto history = start();
  HistoryEnding ending(&*history, *journal_, support::kDefaultTimeout);
  ASSERT_FALSE(ending.finish_now());
  commit(2);
  ASSERT_TRUE(history.run_until([&] { return ending.finish_now(); }));
  EXPECT_EQ(history->durable_seq(), 3U);
  ending.cancel();
  EXPECT_TRUE(history.run_until_durable(5));
  EXPECT_EQ(history.snapshot_count(), 0);
}

TEST_F(HistoryProcessTest, StoppedProcessCountsAsStalledDespiteItsLastReport) {
  commit(1);
  auto history = start();
  history.freeze_clock();
  ASSERT_TRUE(history.run_until_durable(1));
  ASSERT_EQ(::kill(history->pid(), SIGSTOP), 0);
  EXPECT_FALSE(history->is_stalled());
  commit(1);
  history.advance(1s);
  EXPECT_FALSE(history->is_stalled());
  history.advance(HistoryDriver::kHangTimeout / 2);
  EXPECT_TRUE(history->is_stalled());
  EXPECT_GE(history->lag(), HistoryDriver::kHangTimeout / 2);
  EXPECT_EQ(history->status().state, State::kWriting);
  ASSERT_TRUE(history.advance_until_restart());
  ASSERT_TRUE(history.run_until_durable(2));
  EXPECT_FALSE(history->is_stalled());
  EXPECT_EQ(history->lag(), 0s);
}

TEST(LagMeter, GrowsWhileHistoryAdvancesMoreSlowlyThanJournal) {
  LagMeter meter;
  LagMeter::Clock::time_point now{};
  for (Seq seq = 1; seq <= 100; ++seq) meter.sample(seq / 2, seq, now += 10s);
  EXPECT_EQ(meter.lag(50, now), 490s);
  EXPECT_EQ(meter.lag(100, now), 0s);
}

TEST_F(HistoryProcessTest, HungProcessIsReplaced) {
  commit(1);
  auto history = start();
  history.freeze_clock();
  ASSERT_TRUE(history.run_until_durable(1));
  const pid_t hung = history->pid();
  ASSERT_EQ(::kill(hung, SIGSTOP), 0);
  history.advance(2 * HistoryDriver::kHangTimeout);
  EXPECT_EQ(history->pid(), hung) << "an idle process need not report";
  commit(1);
  ASSERT_TRUE(history.advance_until_restart());
  EXPECT_TRUE(history.run_until_durable(2));
  EXPECT_NE(history->pid(), hung);
  EXPECT_EQ(history.snapshot_count(), 0);
  EXPECT_THAT(history.log(), testing::Contains(testing::HasSubstr("is not responding")));
}

// Regression test: progress reset the restart delay, so a crash in maintenance made a busy host
// start a new process several times per second while it reported a healthy history.
TEST_F(HistoryProcessTest, Bug_CrashesBackOffDespiteProgress) {
  auto history = start();
  history.freeze_clock();
  for (const auto delay : {80ms, 80ms, 80ms, 160ms, 320ms, 640ms, 1280ms}) {
    commit(1);
    history->publish_soon();
    ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
    const pid_t pid = history->pid();
    ASSERT_EQ(::kill(pid, SIGALRM), 0);  // a crash without a core dump
    const int starts = history.start_count();
    ASSERT_TRUE(history.run_until_exits(starts));
    history.advance(delay - 1ms);
    ASSERT_EQ(history.start_count(), starts);
    history.advance(1ms);
    ASSERT_EQ(history.start_count(), starts + 1);
  }
  EXPECT_EQ(history->status().state, State::kCrashing);
  commit(1);
  EXPECT_TRUE(history.run_until_durable(journal_->last_seq()));
  EXPECT_EQ(history->status().state, State::kWriting);
  EXPECT_EQ(history.snapshot_count(), 0) << "no record may be skipped";
}

TEST_F(HistoryProcessTest, ProcessThatSendsDescriptorIsReplaced) {
  commit(1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(1));
  const pid_t pid = history->pid();
  const Descriptor process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  const Descriptor channel(static_cast<int>(::syscall(SYS_pidfd_getfd, process.get(), 0, 0)));
  if (!channel && errno == ENOSYS) GTEST_SKIP() << "the kernel lacks pidfd_getfd()";
  if (!channel && errno == EPERM) support::missing_privilege("CAP_SYS_PTRACE");
  ASSERT_TRUE(channel) << "errno " << errno;
  const std::string find_first_segment{'\x20', '\x01'};
  ASSERT_TRUE(send_packet(channel.get(), find_first_segment, process.get()));
  EXPECT_TRUE(history.run_until([&] { return history->pid() != pid; }));
  commit(1);
  EXPECT_TRUE(history.run_until_durable(2));
}

TEST_F(HistoryProcessTest, CommandSurvivesRestart) {
  commit(1);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(1));
  ASSERT_EQ(::kill(history->pid(), SIGSTOP), 0);
  const std::string head = history_test::git_ok(config_.history_dir(), "rev-parse main");
  const std::uint64_t id = history->add_command({"pin", "first", head.substr(0, 40)});
  ASSERT_EQ(::kill(history->pid(), SIGKILL), 0);
  EXPECT_TRUE(history.run_until([&] { return history->command_status(id) != "pending"; }));
  EXPECT_EQ(history->command_status(id), "done");
}

// Neither the control domain nor the store domain is dom0, and the daemon's clock is simulated.
class DeferredPublication : public HistoryProcessTest {
 protected:
  static constexpr DomId kGuest = 0, kControl = 3, kStore = 4;

  void SetUp() override {
    config_.control_domid = kControl;
    config_.store_domid = kStore;
    commit(1);
    history_.emplace(config_, *journal_, tree_);
    history().freeze_clock();
    ASSERT_TRUE(history().run_until_durable(1));
    wait_until_idle();
  }
  HistoryDriver& history() { return *history_; }
  // Records that arrive during maintenance are published early.
  void wait_until_idle() { support::wait_until_asleep(history()->pid()); }
  // Does the daemon's periodic work ten seconds later.
  void start_period() {
    history().advance_without_tick(10s);
    history()->publish_periodically();
    history()->tick();
  }
  void run_period() {
    start_period();
    ASSERT_TRUE(history().run_until([&] { return !history()->is_lagging(); }));
    wait_until_idle();
  }

  std::optional<HistoryDriver> history_;
};

TEST_F(DeferredPublication, GuestsWritesArePublishedOnceAMinuteWithoutLag) {
  const pid_t pid = history()->pid();
  std::set<Seq> publications;
  for (int period = 1; period <= 60; ++period) {
    for (int i = 0; i < 10; ++i) write_as(kGuest);
    ASSERT_NO_FATAL_FAILURE(run_period());
    publications.insert(history()->durable_seq());
    EXPECT_LT(journal_->last_seq() - history()->durable_seq(), 60U);
    EXPECT_EQ(history().released_seq(), history()->durable_seq());
    EXPECT_EQ(history()->lag(), 0s);
    EXPECT_TRUE(history()->is_progressing());
  }
  publications.erase(1);
  EXPECT_EQ(publications.size(), 10U);
  EXPECT_EQ(history()->pid(), pid);
}

TEST_F(DeferredPublication, ToolstackChangePublishesEverythingBeforeIt) {
  for (const DomId domid : {kControl, kStore}) {
    write_as(kGuest);
    run_period();
    EXPECT_LT(history()->durable_seq(), journal_->last_seq());
    write_as(domid);
    write_as(kGuest);
    run_period();
    EXPECT_EQ(history()->durable_seq(), journal_->last_seq());
  }
}

TEST_F(DeferredPublication, ReaderAndShutdownEndTheDeferral) {
  write_as(kGuest);
  run_period();
  history()->publish_for_reader();
  EXPECT_TRUE(history()->is_lagging());
  EXPECT_TRUE(history().run_until_durable(2));
  write_as(kGuest);  // The reader may be waiting for this record.
  EXPECT_TRUE(history().run_until_durable(3));
  wait_until_idle();
  write_as(kGuest);
  run_period();
  EXPECT_EQ(history()->durable_seq(), 3U);
  history().stop();
  EXPECT_EQ(history()->durable_seq(), 4U);
}

TEST_F(DeferredPublication, CrashLosesNoDeferredRecord) {
  write_as(kGuest);
  run_period();
  ASSERT_EQ(::kill(history()->pid(), SIGKILL), 0);
  ASSERT_TRUE(history().run_until_exits(1));
  EXPECT_TRUE(history()->is_lagging());
  history().advance(1s);
  EXPECT_TRUE(history().run_until_durable(2));
  EXPECT_EQ(history().snapshot_count(), 0);
}

TEST_F(DeferredPublication, ProcessThatHangsIsReplacedEvenWithoutFurtherRecords) {
  write_as(kGuest);
  run_period();
  support::stop_process(history()->pid());
  for (int period = 2; period <= 6; ++period) {
    EXPECT_FALSE(history()->is_lagging());
    start_period();
  }
  history().advance(HistoryDriver::kHangTimeout / 2);
  EXPECT_TRUE(history()->is_stalled());
  ASSERT_TRUE(history().advance_until_restart());
  EXPECT_TRUE(history().run_until_durable(2));
}

TEST_F(DeferredPublication, RecordThatAHungProcessHasNotReadIsLag) {
  write_as(kGuest);
  run_period();
  support::stop_process(history()->pid());
  write_as(kGuest);
  start_period();
  history().advance(HistoryDriver::kHangTimeout / 2);
  EXPECT_TRUE(history()->is_stalled());
  EXPECT_EQ(history()->lag(), HistoryDriver::kHangTimeout / 2);
}

TEST(UrgentRecords, AreAllButGuestsOwn) {
  const std::vector<DomId> exempt = {3, 4};
  const auto is_urgent_state = [&](store::StateChange change, store::Origin watcher = {}) {
    return is_urgent(store::StateRecord{.change = change, .watcher = watcher}, exempt);
  };
  for (const DomId domid : std::vector<DomId>{0, 3, 4, 5}) {
    const store::Origin origin{.domid = domid, .connection = 1};
    const bool is_exempt = domid == 3 || domid == 4;
    EXPECT_EQ(is_urgent(store::CommitRecord{.origin = origin}, exempt), is_exempt);
    EXPECT_EQ(is_urgent(store::AttemptRecord{.origin = origin}, exempt), is_exempt);
    EXPECT_EQ(is_urgent_state(store::WatchAdded{}, origin), is_exempt);
    EXPECT_EQ(is_urgent_state(store::WatchRemoved{}, origin), is_exempt);
    EXPECT_EQ(is_urgent_state(store::ConnectionReset{}, origin), is_exempt);
    EXPECT_EQ(is_urgent_state(store::RequestRefused{.domid = domid}), is_exempt);
    EXPECT_TRUE(is_urgent(store::CommitRecord{.origin = origin, .kind = store::CommitKind::kDaemon},
                          exempt));
    EXPECT_TRUE(is_urgent_state(store::ConnectionReset{.ring_disabled = true}, origin));
    EXPECT_TRUE(is_urgent_state(store::DomainIntroduced{.domid = domid}));
    EXPECT_TRUE(is_urgent_state(store::DomainShutdown{.domid = domid}));
    EXPECT_TRUE(is_urgent_state(store::DomainRemoved{.domid = domid}));
  }
  EXPECT_TRUE(is_urgent(store::StartRecord{}, exempt));
}

class HistoryOnSmallDisk : public HistoryProcessTest {
 protected:
  static constexpr std::uint64_t kMib = 1U << 20;
  void SetUp() override { disk_.emplace(config_.state_dir, 100 * kMib); }
  void set_free(std::uint64_t bytes) {
    // Shrink the ballast in one step, so that the history never sees more than `bytes`.
    const std::string ballast = config_.state_dir + "/ballast";
    const std::uint64_t free = env_->space(config_.state_dir).free;
    if (bytes <= free) return disk_->fill(bytes);
    std::filesystem::resize_file(ballast, std::filesystem::file_size(ballast) - (bytes - free));
  }
  // Adds about 8 MiB of incompressible history, which fills several epochs.
  void fill_epochs(HistoryDriver& history) {
    commit(1);
    std::mt19937 random(1);
    std::string value(4000, 0);
    for (int i = 0; i < 2000; ++i) {
      // No ASCII, because the search for credentials is slow with sanitizers.
      std::ranges::generate(value, [&random] { return static_cast<char>(random() | 0x80U); });
      const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kWrite,
                                                   .implicit = false,
                                                   .path = "/0",
                                                   .value = value,
                                                   .perms = {}}};
      ASSERT_TRUE(journal_->append(store::CommitRecord{
          .seq = journal_->last_seq() + 1, .time_us = 1'700'000'000'000'000, .changes = changes}));
    }
    history->publish_soon();
    ASSERT_TRUE(history.run_until_durable(journal_->last_seq()));
  }
  // Filling the disk takes time, and a compaction would react to the intermediate free space.
  void set_free_when_idle(HistoryDriver& history, std::uint64_t bytes) {
    support::wait_until_asleep(history->pid());
    support::stop_process(history->pid());
    set_free(bytes);
    EXPECT_EQ(::kill(history->pid(), SIGCONT), 0);
  }
  [[nodiscard]] bool has_expired_epochs() const {
    return env_->exists(config_.history_dir() + "/shallow");
  }

  std::optional<test::SmallMount> disk_;
};

// Regression test: "history resumed" was logged whenever the repository could be reopened, followed
// by another error every two seconds.
TEST_F(HistoryOnSmallDisk, Bug_LogsErrorOnceAndResumeOnlyAfterSuccessfulWrite) {
  commit(5);
  start().stop();
  commit(5);
  disk_->set_read_only(true);
  auto history = start();
  ASSERT_TRUE(history.run_until_state(State::kFailing));
  history.run_for(2500ms);  // includes another attempt
  EXPECT_EQ(history->status().state, State::kFailing);
  disk_->set_read_only(false);
  EXPECT_TRUE(history.run_until_durable(10));
  EXPECT_EQ(history->status().state, State::kWriting);
  EXPECT_THAT(history.log(),
              ElementsAre(StartsWith("error: cannot write history"), "info: history resumed"));
}

TEST_F(HistoryOnSmallDisk, KeepsEpochsAndStillExecutesCommands) {
  config_.keep_free = {.percent = 20, .mib = 1024};
  auto history = start();
  ASSERT_NO_FATAL_FAILURE(fill_epochs(history));
  set_free_when_idle(history, kMib);
  commit(5);
  history->publish_soon();
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  EXPECT_FALSE(has_expired_epochs());
  const std::uint64_t id = history->add_command({"drop", "1"});
  EXPECT_TRUE(history.run_until([&] { return history->command_status(id) == "done"; }));
  EXPECT_TRUE(has_expired_epochs());
}

TEST_F(HistoryOnSmallDisk, RedactsWithoutAnyFreeSpaceAndThenCatchesUp) {
  commit(5);
  auto history = start();
  ASSERT_TRUE(history.run_until_durable(5));
  for (const std::vector<std::string>& command :
       {std::vector<std::string>{"redact", "/0"}, std::vector<std::string>{"drop", "1"}}) {
    set_free_when_idle(history, 0);
    const std::uint64_t id = history->add_command(command);
    ASSERT_TRUE(history.run_until([&] { return history->command_status(id) == "done"; }))
        << history->command_status(id);
    commit(5);
  }
  EXPECT_TRUE(has_expired_epochs());
  EXPECT_THAT(env_->read_file(config_.history_dir() + "/vxenstored/missing").value_or(""),
              testing::HasSubstr("redact"));
  set_free(20 * kMib);
  ASSERT_TRUE(history.run_until_durable(15));
  history.stop();
  EXPECT_EQ(history.snapshot_count(), 0) << "there must be no gap";
  EXPECT_EQ(history_test::fsck_errors(config_.history_dir()), "");
}

TEST_F(HistoryOnSmallDisk, CancelledEndingRestoresKeepFree) {
  set_free(3 * kMib);
  commit(5);
  auto history = start();
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  HistoryEnding ending(&*history, *journal_, support::kDefaultTimeout);
  ASSERT_TRUE(history.run_until([&] { return ending.catch_up(); }));
  EXPECT_EQ(history->durable_seq(), 5U);
  ending.cancel();
  commit(5);
  history->publish_soon();
  EXPECT_TRUE(history.run_until_state(State::kSuspended));
  EXPECT_EQ(history->durable_seq(), 5U);
}

TEST_F(HistoryOnSmallDisk, EndingDoesNotWaitForAReadOnlyDisk) {
  commit(5);
  start().stop();
  commit(5);
  disk_->set_read_only(true);
  auto history = start();
  ASSERT_TRUE(history.run_until_state(State::kFailing));
  HistoryEnding ending(&*history, *journal_, 1h);
  ASSERT_TRUE(history.run_until([&] { return ending.catch_up(); }));
  ending.finish(/*has_waiting_clients=*/false, [] {});
  EXPECT_THAT(history.log().back(), testing::HasSubstr("ends: the history cannot be written"));
}

// The history must leave disk space for other programs.
TEST_F(HistoryOnSmallDisk, SuspendsBelowKeepFreeAndResumesAboveAMargin) {
  set_free(5 * kMib);
  commit(5);
  auto history = start();
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  EXPECT_EQ(history.released_seq(), 0U) << "the journal keeps the records while it can";
  EXPECT_EQ(history->durable_seq(), 0U);
  EXPECT_TRUE(std::filesystem::is_empty(config_.history_dir() + "/objects/pack"));

  set_free(9 * kMib - kMib / 8);
  history.run_for(2500ms);  // free space is checked every two seconds
  EXPECT_EQ(history->status().state, State::kSuspended);
  set_free(9 * kMib + kMib / 8);
  EXPECT_TRUE(history.run_until_durable(5));
  EXPECT_EQ(history->status().state, State::kWriting);

  // Lowering keep-free also resumes the history.
  set_free(5 * kMib);
  commit(5);
  history->publish_soon();
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  config_.keep_free = {.percent = 1, .mib = 1024};
  EXPECT_TRUE(history.run_until_durable(10));
  const auto suspended = StartsWith("error: history suspended");
  EXPECT_THAT(history.log(),
              ElementsAre(suspended, "info: history resumed", suspended, "info: history resumed"));
}

// Regression test: if the space vanished again before the first write, as it can while the journal
// shares the disk, "history suspended" was logged twice without "history resumed" in between.
TEST_F(HistoryOnSmallDisk, Bug_FailedResumptionIsNotLoggedAsAnotherSuspension) {
  set_free(5 * kMib);
  commit(5);
  auto history = start({.resync_from = 1});
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  // After its check of the free space, the process blocks until the driver sends it a snapshot.
  const int snapshots = history.snapshot_count();
  set_free(20 * kMib);
  ASSERT_TRUE(history.run_until([&] { return history.snapshot_count() > snapshots; }));
  ASSERT_EQ(history->status().state, State::kFailing);
  set_free(5 * kMib);
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  EXPECT_THAT(history.log(), ElementsAre(StartsWith("error: history suspended")));
  set_free(20 * kMib);
  EXPECT_TRUE(history.run_until_durable(5));
  EXPECT_THAT(history.log(), testing::Contains("info: history resumed"));
}

// Regression test: the history waited for twice the keep-free reserve, which is the whole disk.
TEST_F(HistoryOnSmallDisk, Bug_ResumesWhenKeepFreeIsHalfTheDisk) {
  set_free(40 * kMib);
  commit(5);
  config_.keep_free = {.percent = 50, .mib = 1U << 20};
  auto history = start();
  ASSERT_TRUE(history.run_until_state(State::kSuspended));
  set_free(70 * kMib);
  EXPECT_TRUE(history.run_until_durable(5));
}

}  // namespace
}  // namespace vxs::daemon::history
