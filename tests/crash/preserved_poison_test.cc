// Tests repeated crashes caused by a poison request (one that crashes the daemon whenever it is
// executed), the history writer or a checkpoint.
#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <thread>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using support::Frame;
using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

// Skip these tests in sanitizer builds, because the sanitizers and the planted bug both replace
// memcpy().
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
VxenstoredOptions with_planted_bug() {
  VxenstoredOptions options{.parent_dir = "/dev/shm", .expects_crashes = true};
  options.env["LD_PRELOAD"] = support::helper_path("libplanted_bug.so");
  return options;
}

std::size_t count_crashes(const VxenstoredProcess& process,
                          const std::string& marker = "exited unexpectedly (signal") {
  const std::string output = process.output();
  std::size_t count = 0;
  for (std::size_t at = 0; (at = output.find(marker, at)) != std::string::npos; ++at) ++count;
  return count;
}

/// Checks the number of crashes. Waits first, because the supervisor logs asynchronously.
void expect_crashes(const VxenstoredProcess& process, std::size_t expected) {
  (void)eventually([&] { return count_crashes(process) >= expected; });
  EXPECT_EQ(count_crashes(process), expected) << process.output();
}

TEST(PoisonRequest, RejectsRequestAfterTwoCrashesAndServesOtherClients) {
  VxenstoredProcess supervisor(with_planted_bug());
  WireClient bystander(supervisor.socket_path());
  ASSERT_EQ(bystander.call(support::kWrite, zstrings({"/a"}) + "data").error(), "");
  WireClient culprit(supervisor.socket_path());
  ASSERT_EQ(culprit.call(support::kWrite, zstrings({"/b"}) + "data").error(), "");
  const Frame reply =
      culprit.call(support::kWrite, zstrings({"/c"}) + "trigger for the planted bug");
  EXPECT_EQ(reply.error(), "EIO");
  EXPECT_TRUE(culprit.closed_by_peer(support::kDefaultTimeout));
  EXPECT_EQ(bystander.call(support::kRead, zstrings({"/a"})).payload, "data");
  EXPECT_EQ(bystander.call(support::kRead, zstrings({"/c"})).error(), "ENOENT");
  std::string output;
  EXPECT_TRUE(eventually([&] {
    output = supervisor.output();
    // This message is logged last.
    return output.find("poison request saved to ") != std::string::npos;
  }));
  expect_crashes(supervisor, 2);
  EXPECT_NE(output.find("with EIO"), std::string::npos) << output;
  // The request is saved for later investigation.
  EXPECT_EQ(test::status_value(bystander, "poison-requests"), "1");
  const std::string file = test::status_value(bystander, "poison-request-file");
  EXPECT_TRUE(file.starts_with(supervisor.runtime_dir() + "/reports/poison/")) << file;
  for (const auto& entry :
       std::filesystem::directory_iterator(supervisor.runtime_dir() + "/reports/poison")) {
    const std::string text = support::contents(entry.path());
    EXPECT_NE(text.find("payload: /c\\0trigger for the "), std::string::npos) << text;
    EXPECT_NE(text.find("crash-cause: a crash (signal 6)\n"), std::string::npos) << text;
    EXPECT_NE(output.find("poison request saved to " + entry.path().string()), std::string::npos)
        << output;
  }
}

// Regression test: a request was classified as a poison request if two consecutive external kills
// occurred while it was executing. Found by kill_soak after 8,338 kills.
TEST(PoisonRequest, Bug_ExternalKillsAreNotBlamedOnRequest) {
  VxenstoredOptions options = with_planted_bug();
  const support::TempDir directory;
  std::ofstream(directory.path() + "/kills").flush();  // The confined daemon cannot create it.
  options.env["PLANTED_BUG_KILL_FILE"] = directory.path() + "/kills";
  VxenstoredProcess supervisor(options);
  WireClient client(supervisor.socket_path());
  EXPECT_EQ(client.call(support::kWrite, zstrings({"/c"}) + "trigger for the planted bug").error(),
            "");
  EXPECT_GE(std::filesystem::file_size(directory.path() + "/kills"), 3U);
}

/// Runs a daemon whose history process crashes on the planted bug.
class HistoryCrash : public testing::Test {
 protected:
  static VxenstoredOptions options(bool with_bug) {
    if (!with_bug) return {.parent_dir = "/dev/shm", .expects_crashes = true};
    VxenstoredOptions options = with_planted_bug();
    options.env["PLANTED_BUG_THREAD"] = "vxs-history";
    return options;
  }
  static bool wait_for_status(WireClient& client, const std::string& key,
                              const std::string& value) {
    return eventually([&] { return test::status_value(client, key) == value; });
  }
  static std::size_t count_history_exits(const VxenstoredProcess& supervisor) {
    return count_crashes(supervisor, "the history process terminated");
  }
  static constexpr const char* kTrigger = "trigger for the planted bug";
};

TEST_F(HistoryCrash, WritesGapAfterRecordCrashesWriterTwice) {
  VxenstoredProcess supervisor(options(true));
  WireClient client(supervisor.socket_path());
  // Send both writes together, so that the tree in the gap commit no longer contains the trigger
  // string.
  client.send_bytes(support::encode({support::kWrite, 1, 0, zstrings({"/c"}) + kTrigger}) +
                    support::encode({support::kWrite, 2, 0, zstrings({"/c"}) + "fine"}));
  for (int i = 0; i < 2; ++i) ASSERT_EQ(client.reply().error(), "");
  EXPECT_TRUE(eventually([&] { return count_history_exits(supervisor) >= 2; }));
  ASSERT_EQ(client.call(support::kWrite, zstrings({"/d"}) + "after").error(), "");
  EXPECT_TRUE(wait_for_status(client, "history-lag-records", "0")) << supervisor.output();
  EXPECT_TRUE(wait_for_status(client, "history-state", "ok")) << supervisor.output();
  EXPECT_EQ(count_history_exits(supervisor), 2U) << supervisor.output();
  EXPECT_EQ(count_crashes(supervisor), 0U) << supervisor.output();
  const std::string gap = "as a single gap commit (the history process crashed on these records)";
  EXPECT_TRUE(eventually([&] { return supervisor.output().find(gap) != std::string::npos; }))
      << supervisor.output();
  EXPECT_EQ(client.call(support::kRead, zstrings({"/c"})).payload, "fine");
}

TEST_F(HistoryCrash, RepeatedCrashesAreReportedUntilTheCauseIsGone) {
  VxenstoredProcess supervisor(options(true));
  WireClient client(supervisor.socket_path());
  ASSERT_EQ(client.call(support::kWrite, zstrings({"/c"}) + kTrigger).error(), "");
  EXPECT_TRUE(wait_for_status(client, "history-state", "crashed")) << supervisor.output();
  ASSERT_EQ(client.call(support::kWrite, zstrings({"/c"}) + "fine").error(), "");
  EXPECT_TRUE(wait_for_status(client, "history-state", "ok")) << supervisor.output();
  EXPECT_TRUE(wait_for_status(client, "history-lag-records", "0")) << supervisor.output();
  EXPECT_EQ(count_crashes(supervisor), 0U) << supervisor.output();
}

// External kills are not blamed on a record, even if they repeatedly occur at the same one.
TEST_F(HistoryCrash, ExternalKillsCauseNoGap) {
  VxenstoredProcess supervisor(options(false));
  WireClient client(supervisor.socket_path());
  for (std::size_t i = 0; i < 6; ++i) {
    ASSERT_EQ(client.call(support::kWrite, zstrings({"/c"}) + kTrigger).error(), "");
    constexpr int kSignals[] = {SIGKILL, SIGSEGV, SIGABRT};
    ASSERT_EQ(::kill(std::stoi(test::status_value(client, "pid")), kSignals[i % 3]), 0);
    EXPECT_TRUE(eventually([&] { return count_crashes(supervisor) > i; }));
    ASSERT_EQ(count_crashes(supervisor), i + 1) << supervisor.output();
  }
  EXPECT_TRUE(wait_for_status(client, "history-lag-records", "0"));
  EXPECT_EQ(supervisor.output().find("as a single gap commit"), std::string::npos)
      << supervisor.output();
}
#endif

// --- Rapid restarts ---

constexpr int kStartsPerCheckpoint = 32;

// Regression test: the daemon first considered a checkpoint 250 ms after start-up. If each daemon
// was killed before then, every start replayed all earlier records.
TEST(RapidRestarts, Bug_WritesCheckpointDespiteShortUptimes) {
  VxenstoredProcess supervisor({.args = {"--backoff-max", "0ms"}, .parent_dir = "/dev/shm"});
  WireClient client(supervisor.socket_path());
  const auto checkpoint_exists = [&] {
    for (const auto& entry : std::filesystem::directory_iterator(supervisor.journal_dir())) {
      const auto name = entry.path().filename().string();
      if (name.starts_with("checkpoint-") && !name.ends_with(".tmp")) return true;
    }
    return false;
  };
  for (int i = 0; i < kStartsPerCheckpoint; ++i) {
    ASSERT_EQ(write(client, "/n", std::to_string(i)), "");
    supervisor.kill_daemon_nowait();
  }
  for (int i = 0; i < 100 && !checkpoint_exists(); ++i) {
    ASSERT_EQ(write(client, "/n", "more"), "");
    eventually(checkpoint_exists, 100ms);  // Limits the uptime.
    supervisor.kill_daemon_nowait();
  }
  EXPECT_TRUE(checkpoint_exists());
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
// Regression test: each daemon crashed in the checkpoint that was due at start-up, so no request
// was ever served.
TEST(RapidRestarts, Bug_DelaysCheckpointAfterCheckpointCrash) {
  VxenstoredOptions options = with_planted_bug();
  options.env["PLANTED_BUG_THREAD"] = "vxs-checkpoint";
  options.args.insert(options.args.end(), {"--backoff-max", "0ms"});
  VxenstoredProcess supervisor(options);
  WireClient client(supervisor.socket_path());
  ASSERT_EQ(client.call(support::kWrite, zstrings({"/c"}) + "trigger for the planted bug").error(),
            "");
  const auto checkpoint_crashes = [&] {
    return count_crashes(supervisor, "exited unexpectedly (signal 6");
  };
  // After such a crash, the next daemon waits ten seconds before it retries the checkpoint.
  const auto is_backing_off = [&, start = std::chrono::steady_clock::now()] {
    const auto crashes = static_cast<std::int64_t>(checkpoint_crashes());
    return crashes <= 1 + (std::chrono::steady_clock::now() - start) / 10s;
  };
  for (int i = 0; i < kStartsPerCheckpoint; ++i) {
    ASSERT_EQ(write(client, "/n", std::to_string(i)), "");
    supervisor.kill_daemon_nowait();
  }
  ASSERT_TRUE(eventually([&] { return checkpoint_crashes() != 0; })) << supervisor.output();
  // Run long enough for further crashes to occur if the checkpoint were retried immediately.
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(write(client, "/n", "more"), "");
    // Delay: paces the load.
    std::this_thread::sleep_for(5ms);
    ASSERT_TRUE(is_backing_off()) << supervisor.output();
  }
}
#endif

}  // namespace
}  // namespace vxs::test
