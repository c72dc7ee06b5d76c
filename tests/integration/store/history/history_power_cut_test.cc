// Checks that after a power cut the repository contains everything that was reported as durable and
// needs no repair.
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <random>
#include <set>
#include <sstream>

#include "tests/support/history/history_fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store/fault_env.hh"

static vxs::store::test::FaultEnv* mirrored_env = nullptr;

// Reports the directories that the real make_directories() syncs.
extern "C" int fsync(int fd) {
  std::error_code error;
  const auto name = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
  if (!error && mirrored_env != nullptr) mirrored_env->note_directory_sync(name);
  return static_cast<int>(::syscall(SYS_fsync, fd));
}

namespace vxs::history_test {
namespace {

// Kept low because the check after each cut gets slower as the history grows. `tests/long
// power-cuts` repeats the test with other seeds.
constexpr int kCuts = 25;
unsigned seed() { return static_cast<unsigned>(support::run_seed(7)); }

Seq seq_of(const OwnedRecord& record) {
  return record.commit.seq + record.conflict.seq + record.start.seq;
}

class HistoryPowerCut : public ::testing::TestWithParam<bool> {
 protected:
  HistoryPowerCut() {
    options_.repository = repository_;
    options_.host = "testhost";
    options_.boot_id = "boot-0";
    options_.version = "0.1";
    options_.sync = true;
    options_.squash_rate = 0;       // Replay would squash records into different commits.
    options_.pack_bytes = 1 << 14;  // Makes some packs stream to a file.
    env_.after_rename = [this](const std::string& path) {
      if (path.ends_with("/refs/heads/main")) heads_.push_back(env_.contents(path).substr(0, 40));
    };
    mirrored_env = &env_;
  }
  ~HistoryPowerCut() override { mirrored_env = nullptr; }

  // Cuts the power at the `nth` modification of a run, or at its end.
  void run_until_power_cut(std::uint64_t nth) {
    env_.fail(store::test::kAnyModification, nth, EIO, true);
    expects_cut_ = true;
    run_daemon();
    expects_cut_ = false;
    env_.clear_faults();
    env_.power_cut(/*keep_some=*/!GetParam());
  }
  [[nodiscard]] bool is_cut() const { return expects_cut_ && env_.fault_triggered(); }

  // Simulates one run of the daemon, which ends when all records are written or the power fails.
  // Records that an earlier run reported as durable are skipped, as if the journal no longer had
  // them.
  void run_daemon() {
    auto writer = store::open_history_writer(env_, options_);
    if (!writer) return expect_cut(writer.error());
    expect_complete_packs();
    EXPECT_GE((*writer)->durable_seq(), durable_);
    std::vector<store::Change> changes;
    for (const OwnedRecord& record : scenario_.records()) {
      if (seq_of(record) <= durable_) continue;
      if (const auto result = (*writer)->add(record.view(changes)); !result) {
        return expect_cut(result.error());
      }
      if (random_() % 7 == 0 && !publish(**writer)) return;
    }
    (void)publish(**writer);
  }

  void expect_complete_packs() const {
    if (is_cut()) return;  // The cut may have interrupted the removal of a superseded pack.
    const std::string packs = "cd '" + repository_ + "'/objects/pack && ls ";
    EXPECT_EQ(shell(packs + "| grep '^pack.*idx$' | sed 's/idx$/pack/'").text,
              shell(packs + "| grep '^pack.*pack$'").text);
  }

  bool publish(store::HistoryWriter& writer) {
    if (const auto result = writer.publish(); !result) {
      expect_cut(result.error());
      return false;
    }
    durable_ = writer.durable_seq();
    if (!heads_.empty()) durable_head_ = heads_.back();
    for (;;) {
      const auto more = writer.maintain();
      if (!more) expect_cut(more.error());
      if (!more || !*more) return more.has_value();
    }
  }

  void expect_cut(const Error& error) const { EXPECT_TRUE(is_cut()) << error.message; }

  // Makes the next run delete superseded packs at start-up instead of five minutes later.
  void expire_grace_period() {
    const std::string list = repository_ + "/vxenstored/obsolete";
    if (!env_.exists(list)) return;
    std::istringstream lines(*env_.read_file(list));
    std::string name, deadline, expired;
    while (lines >> name >> deadline) expired += name + " 1\n";
    env_.put_file(list, expired);
  }

  [[nodiscard]] std::set<std::string> commits_on_main() const {
    const auto ids = lines(git(repository_, "rev-list main").text);
    return {ids.begin(), ids.end()};
  }

  support::TempDir scratch_{support::scratch_parent()};
  std::string repository_ = scratch_.path() + "/state/history.git";
  std::unique_ptr<Env> posix_ = make_posix_env();
  store::test::FaultEnv env_ = store::test::FaultEnv::mirroring(*posix_, scratch_.path(), seed());
  bool expects_cut_ = false;
  std::vector<std::string> heads_;  // Every commit that `main` has pointed to.
  store::HistoryOptions options_;
  std::mt19937_64 random_{seed() + 1};
  Scenario scenario_;
  Seq durable_ = 0;           // Highest sequence number reported as durable.
  std::string durable_head_;  // Head of `main` at that point.
};

TEST_P(HistoryPowerCut, DurableCommitsSurviveAndRepositoryStaysValid) {
  for (int cut = 0; cut < kCuts && !HasFailure(); ++cut) {
    SCOPED_TRACE("power cut " + std::to_string(cut));
    for (int i = 0; i < 40; ++i) scenario_.random_step(random_);
    run_until_power_cut(1 + random_() % (cut < kCuts / 4 ? 60 : 400));
    if (durable_ != 0) {
      EXPECT_EQ(fsck_errors(repository_), "");
      EXPECT_TRUE(commits_on_main().contains(durable_head_)) << "a durable commit was lost";
    }
    if (cut % 2 == 0) expire_grace_period();
  }
  // Commits that were visible but not yet durable are replayed from the journal and must get the
  // same IDs.
  run_daemon();
  EXPECT_EQ(durable_, scenario_.last_seq());
  const auto commits = commits_on_main();
  for (const std::string& head : heads_) EXPECT_TRUE(commits.contains(head));
  EXPECT_EQ(image_of_commit(repository_, "main"), image_of(scenario_.tree()));
  EXPECT_EQ(repository_errors(repository_), "");
}

INSTANTIATE_TEST_SUITE_P(Losses, HistoryPowerCut, ::testing::Values(true, false),
                         [](const auto& info) { return info.param ? "All" : "Some"; });

}  // namespace
}  // namespace vxs::history_test
