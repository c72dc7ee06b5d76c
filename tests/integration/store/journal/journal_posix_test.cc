// Tests the journal with the POSIX Env on a tmpfs, including real SIGKILLs. IDs such as
// G4 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <random>
#include <string>

#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/writer/overflow_env.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/local_tail.hh"
#include "tests/support/store/workload.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::store::test {
namespace {

class PosixJournal : public ::testing::Test {
 protected:
  PosixJournal() : env(make_posix_env()) {}
  [[nodiscard]] JournalOptions options() const {
    JournalOptions options = small_options();
    options.directory = directory.path() + "/a/journal";
    options.segment_bytes = 65536;
    options.budget_bytes = 64U << 20;
    return options;
  }

  std::unique_ptr<Env> env;
  const support::TempDir directory{"/dev/shm"};
};

TEST_F(PosixJournal, RecoversAndKeepsFilesPrivate) {
  Workload w(*env, options(), 1);
  ASSERT_TRUE(w.open()) << w.error.message;
  for (int i = 0; i < 3000; ++i) {
    ASSERT_TRUE(w.commit());
    if (i % 100 == 0) {
      ASSERT_TRUE(w.make_durable());
    }
    if (i == 1000) {
      ASSERT_TRUE(w.checkpoint());
    }
  }
  ASSERT_TRUE(w.make_durable());
  for (const auto& entry : std::filesystem::directory_iterator(w.options.directory)) {
    EXPECT_EQ(entry.status().permissions(), std::filesystem::perms(0600)) << entry.path();
  }
  EXPECT_EQ(std::filesystem::status(w.options.directory).permissions(),
            std::filesystem::perms(0700));
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.report.checkpoint_seq, 1001U);
  EXPECT_EQ(w.journal->last_seq(), 3000U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(3000));
}

TEST(JournalOverflow, G4_FilesMoveBetweenDirectoryAndAreaWithoutLoss) {
  const support::TempDir directory("/dev/shm");
  const auto posix = make_posix_env();
  auto disk = FaultEnv::wrapping(*posix);
  const auto set_full = [&](bool full) {
    disk.set_space({.free = full ? 0 : 1U << 30, .total = 1U << 30});
  };
  set_full(false);
  JournalOptions options = small_options();
  options.directory = directory.path();
  options.segment_bytes = 16384;
  options.budget_bytes = 64U << 20;
  std::optional<OverflowEnv> overflow(std::in_place, disk, options.directory);
  ASSERT_TRUE(overflow->attach({}));
  Workload w(*overflow, options, 1);
  ASSERT_TRUE(w.open()) << w.error.message;
  std::uint64_t peak = 0;
  for (int step = 0; step < 400; ++step) {
    for (int i = 0; i < 40; ++i) ASSERT_TRUE(w.commit());
    const Seq seq = w.journal->last_seq();
    peak = std::max(peak, overflow->bytes());
    switch (w.random() % 5) {
      case 0:
        set_full(disk.space(options.directory).free != 0);
        break;
      case 1:  // The second checkpoint replaces the first, which may be in the other place.
        ASSERT_TRUE(w.checkpoint());
        set_full(w.random() % 2 == 0);
        ASSERT_TRUE(w.checkpoint());
        w.journal->history_done(seq);
        break;
      case 2: {  // A new daemon inherits only the descriptor.
        w.close_journal();
        Descriptor area(::dup(overflow->descriptor()));
        overflow.emplace(disk, options.directory);
        ASSERT_TRUE(overflow->attach(std::move(area)));
        ASSERT_TRUE(w.open()) << w.error.message;
        ASSERT_EQ(w.journal->last_seq(), seq);
        ASSERT_EQ(w.store->tree.state_hash(), w.hash_at(seq));
        break;
      }
      case 3:
        if (!overflow->can_move_back()) break;
        for (const auto files = overflow->files(); const std::string& file : files) {
          ASSERT_TRUE(w.journal->rotate());
          ASSERT_TRUE(overflow->move_back(file));
        }
        break;
      default:
        break;
    }
  }
  EXPECT_GT(peak, 0U);
  w.close_journal();
  for (const std::string& file : overflow->files()) ASSERT_TRUE(overflow->move_back(file));
  struct stat area {};
  ASSERT_EQ(::fstat(overflow->descriptor(), &area), 0);
  EXPECT_LE(area.st_blocks * 512, 65536) << "only the table may remain";
}

// The child process reports each durable sequence number through a pipe, as the daemon would in a
// reply, and is killed at a random point.
TEST_F(PosixJournal, SigkillLosesNoAcknowledgedRecord) {
  std::mt19937_64 random(42);
  Seq acknowledged = 0;
  for (int round = 0; round < 15; ++round) {
    int pipe_fds[2];
    ASSERT_EQ(::pipe(pipe_fds), 0);
    const pid_t child = ::fork();
    if (child == 0) {
      ::close(pipe_fds[0]);
      Workload w(*env, options(), 99 + static_cast<std::uint64_t>(round));
      if (!w.open()) ::_exit(1);
      for (;;) {
        if (w.journal->wants_preparation()) w.journal->prepare();
        for (int i = 0; i < 3; ++i) {
          if (!w.commit()) ::_exit(2);
        }
        if (!w.make_durable()) ::_exit(3);
        const Seq durable = w.journal->durable_seq();
        if (::write(pipe_fds[1], &durable, sizeof durable) != sizeof durable) ::_exit(4);
      }
    }
    ASSERT_GT(child, 0);
    ::close(pipe_fds[1]);
    Seq durable = 0;
    const auto kill_after = 1 + random() % 300;
    for (std::uint64_t i = 0;
         i < kill_after && ::read(pipe_fds[0], &durable, sizeof durable) == sizeof durable; ++i) {
      acknowledged = durable;
    }
    ::kill(child, SIGKILL);
    while (::read(pipe_fds[0], &durable, sizeof durable) == sizeof durable) acknowledged = durable;
    ::close(pipe_fds[0]);
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFSIGNALED(status)) << "the child exited with status " << WEXITSTATUS(status);

    Workload w(*env, options(), 1);
    ASSERT_TRUE(w.open()) << w.error.message;
    ASSERT_GE(w.journal->last_seq(), acknowledged);
    acknowledged = w.journal->last_seq();
  }
  EXPECT_GT(acknowledged, 100U);
}

TEST_F(PosixJournal, FileSizeLimitCausesErrorInsteadOfSignal) {
  // A test cannot create a full disk without root, so use RLIMIT_FSIZE, which causes EFBIG.
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    ::signal(SIGXFSZ, SIG_IGN);
    Workload w(*env, options(), 5);
    if (!w.open()) ::_exit(1);
    const rlimit limit{4096, 4096};
    ::setrlimit(RLIMIT_FSIZE, &limit);
    for (int i = 0; i < 5000 && !w.journal->failing(); ++i) {
      (void)w.commit();
      (void)w.make_durable();
    }
    if (!w.journal->failing()) ::_exit(2);
    if (w.journal->probe()) ::_exit(3);
    const Seq last = w.journal->last_seq();
    const std::uint64_t hash = w.store->tree.state_hash();
    if (!w.open() || w.journal->last_seq() != last || !w.journal->failing()) ::_exit(4);
    ::_exit(w.store->tree.state_hash() == hash ? 0 : 5);
  }
  int status = 0;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  ASSERT_TRUE(WIFEXITED(status)) << "signal " << WTERMSIG(status);
  EXPECT_EQ(WEXITSTATUS(status), 0);
}

TEST(PosixEnv, ReportsErrnoAndPath) {
  const auto env = make_posix_env();
  const auto missing = env->read_file("/nonexistent/vxs");
  ASSERT_FALSE(missing.has_value());
  EXPECT_EQ(missing.error().code, ENOENT);
  EXPECT_EQ(missing.error().message, "open /nonexistent/vxs: No such file or directory");
  EXPECT_TRUE(env->is_memory_file_system("/dev/shm"));
  EXPECT_FALSE(env->is_memory_file_system("/nonexistent"));
  EXPECT_NE(env->random_bits(), env->random_bits());
}

}  // namespace
}  // namespace vxs::store::test
