// Tests for the file that counts crashes of the history thread, including external changes to it.
#include "daemon/history/history_crash_counter.hh"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>

#include "tests/support/temp_dir.hh"

namespace vxs::daemon {
namespace {

namespace fs = std::filesystem;

constexpr std::uintmax_t kFileBytes = 32;  // The size of a valid counter file.

class HistoryCrashCounterTest : public testing::Test {
 protected:
  [[nodiscard]] unsigned crash_count(Seq seq, const std::string& version = "1") const {
    const auto counter = HistoryCrashCounter::open(file_, version);
    EXPECT_TRUE(counter.has_value());
    return (*counter)->crashes_at(seq);
  }
  // Forks a child that truncates the file to `bytes` and then aborts at `seq`. Returns its wait
  // status.
  [[nodiscard]] int crash_at(Seq seq, std::uintmax_t bytes = kFileBytes,
                             const std::string& version = "1") const {
    const pid_t child = fork();
    if (child == 0) {
      const auto counter = HistoryCrashCounter::open(file_, version);
      (*counter)->set_position(1);
      fs::resize_file(file_, bytes);
      (*counter)->set_position(seq);
      std::abort();
    }
    int status = 0;
    waitpid(child, &status, 0);
    return status;
  }
  support::TempDir dir_;
  std::string file_ = dir_.path() + "/history-crash-count";
};

TEST_F(HistoryCrashCounterTest, CountsConsecutiveCrashesAtSameSeq) {
  EXPECT_EQ(WTERMSIG(crash_at(5)), SIGABRT);
  EXPECT_EQ(WTERMSIG(crash_at(5)), SIGABRT);
  EXPECT_EQ(crash_count(5), 2U);
  EXPECT_EQ(crash_count(6), 0U);
  EXPECT_EQ(WTERMSIG(crash_at(6)), SIGABRT);
  EXPECT_EQ(crash_count(5), 0U);
  EXPECT_EQ(crash_count(6), 1U);
  EXPECT_EQ(crash_count(6, "2"), 0U) << "a different version may have fixed the crash";
}

TEST_F(HistoryCrashCounterTest, AnotherBuildOfTheSameReleaseResetsCount) {
  const std::string crashing = "0.1.0+g931cefc3a1b2";
  for (const char* upgrade : {"0.1.0+g931cefc3a1b3", "0.1.0+g931cefc3a1b2.dirty", "0.1.0"}) {
    EXPECT_EQ(WTERMSIG(crash_at(5, kFileBytes, crashing)), SIGABRT);
    EXPECT_EQ(crash_count(5, crashing), 1U);
    EXPECT_EQ(crash_count(5, upgrade), 0U) << upgrade;
  }
}

// Regression test: the file was memory-mapped, so the first write after a truncation raised SIGBUS.
TEST_F(HistoryCrashCounterTest, Bug_SurvivesTruncationOfFile) {
  EXPECT_EQ(WTERMSIG(crash_at(5)), SIGABRT);
  EXPECT_EQ(WTERMSIG(crash_at(5, 0)), SIGABRT);
  EXPECT_EQ(crash_count(5), 2U);
  const auto counter = HistoryCrashCounter::open(file_, "1");
  ASSERT_TRUE(counter.has_value());
  fs::resize_file(file_, 0);
  (*counter)->set_position(7);
  EXPECT_EQ((*counter)->crashes_at(5), 2U);
  (*counter)->clear();
  EXPECT_EQ((*counter)->crashes_at(5), 0U);
}

TEST_F(HistoryCrashCounterTest, InvalidFileResetsCount) {
  EXPECT_EQ(WTERMSIG(crash_at(5)), SIGABRT);
  fs::resize_file(file_, kFileBytes - 1);
  EXPECT_EQ(crash_count(5), 0U);
}

}  // namespace
}  // namespace vxs::daemon
