// Tests that the history is complete after a shutdown, and never delays a request.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <thread>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/long_run.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;
using std::chrono::steady_clock;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

// Sends writes as fast as the daemon replies, until the daemon exits or this is destroyed.
class Flood {
 public:
  Flood(const std::string& socket, const std::string& directory)
      : thread_([this, socket, directory] { run(socket, directory); }) {}
  ~Flood() {
    stop_ = true;
    thread_.join();
  }
  Flood(const Flood&) = delete;
  Flood& operator=(const Flood&) = delete;
  [[nodiscard]] long written() const { return written_; }

 private:
  static constexpr int kBatchSize = 500;

  void run(const std::string& socket, const std::string& directory) {
    try {
      WireClient client(socket);
      while (!stop_) {
        for (int i = 0; i < kBatchSize; ++i) {
          const std::string path = directory + '/' + std::to_string((written_ + i) % 1000);
          client.send({.type = support::kWrite,
                       .req_id = 1,
                       .tx_id = 0,
                       .payload = zstrings({path}) + std::to_string(written_)});
        }
        for (int i = 0; i < kBatchSize; ++i) (void)client.reply();
        written_ += kBatchSize;
      }
    } catch (const support::WireError&) {  // the daemon has exited
    }
  }

  std::atomic<bool> stop_ = false;
  std::atomic<long> written_ = 0;
  std::thread thread_;  // declared last because it uses the other members
};

// A shutdown must not wait for the compaction of packs, which can take many seconds after a million
// commits. `tests/long thresholds` runs at that scale.
TEST(Stop, RecordsALargeBacklog) {
  support::reserve_shared_memory();
  VxenstoredProcess daemon({.parent_dir = "/dev/shm"});
  const auto write = [&daemon](long count) {
    const Flood flood(daemon.socket_path(), "/flood");
    return support::eventually([&] { return flood.written() >= count; }, std::chrono::minutes(30));
  };
  ASSERT_TRUE(write(support::run_size(1000L)));
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(support::eventually(
      [&] { return test::status_value(client, "history-lag-records") == "0"; }));

  const pid_t history = daemon.history_pid();
  support::stop_process(history);
  ASSERT_TRUE(write(10'000));
  ASSERT_EQ(support::write(client, "/last", "acknowledged"), "");
  ASSERT_EQ(::kill(history, SIGCONT), 0);
  const auto begin = steady_clock::now();
  ASSERT_EQ(daemon.terminate(), 0);
  std::printf("stopped in %ld ms\n",
              static_cast<long>(duration_cast<milliseconds>(steady_clock::now() - begin).count()));
  EXPECT_NE(history_test::git_ok(daemon.history_dir(), "grep acknowledged main"), "");
  EXPECT_EQ(daemon.output().find("cannot record"), std::string::npos) << daemon.output();
  EXPECT_EQ(daemon.output().find("as a single gap commit"), std::string::npos) << daemon.output();
}

// Epochs are closed and expire, and packs are compacted, while each disk sync takes up to 0.9 s.
TEST(Rotation, DoesNotDelayRequests) {
  support::reserve_shared_memory();
  const support::TempDir dir;  // on disk, because slow_disk does not delay tmpfs
  const std::string configuration = dir.path() + "/vxenstored.toml";
  std::ofstream(configuration) << "[history]\nmax-size = \"64M\"\n";
  VxenstoredProcess daemon(
      {.args = {"--state-dir", dir.path() + "/state", "--config", configuration},
       .env = {{"SLOW_DISK", "900/1000"}, {"LD_PRELOAD", support::helper_path("libslow_disk.so")}},
       .parent_dir = "/dev/shm"});
  const std::string epochs = dir.path() + "/state/history.git/vxenstored/epochs";
  Flood flood(daemon.socket_path(), "/flood");
  WireClient client(daemon.socket_path());
  milliseconds max_latency{0};
  long requests = 0;
  const pid_t daemon_pid = daemon.daemon_pid();
  const support::Stopwatch total({daemon_pid});
  const auto begin = steady_clock::now();
  ASSERT_TRUE(support::eventually([&] {
    const auto sent = steady_clock::now();
    const support::Stopwatch stopwatch({daemon_pid});
    EXPECT_EQ(support::write(client, "/request", std::to_string(++requests)), "");
    max_latency = std::max(max_latency, duration_cast<milliseconds>(stopwatch.elapsed()));
    if (sent - begin < milliseconds(2000)) return false;  // Cover at least one whole stall.
    // The list has a line for each epoch, and a checksum. Wait for the second epoch to end.
    return std::ranges::count(support::contents(epochs), '\n') > 3;
  })) << daemon.output();
  const auto elapsed = duration_cast<milliseconds>(steady_clock::now() - begin);
  std::printf("%ld requests in %ld ms, maximum latency %ld ms\n", requests,
              static_cast<long>(elapsed.count()), static_cast<long>(max_latency.count()));
  const std::string maps = "/proc/" + test::status_value(client, "history-pid") + "/maps";
  EXPECT_NE(support::contents(maps).find("libslow_disk"), std::string::npos)
      << "the disk was not slow";
  // A request that waits for a sync takes most of a second.
  EXPECT_GT(requests, 20 * total.elapsed() / milliseconds(1000));
  EXPECT_LT(max_latency, milliseconds(600));
}

}  // namespace
}  // namespace vxs::daemon
