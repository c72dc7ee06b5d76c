// Tests that the history leaves free space for other programs. A write flood grows the history to
// its limit on a small file system, and another writer on that file system must never get ENOSPC.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/eventually.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

constexpr std::uint64_t kMebibyte = 1U << 20;
constexpr auto kFloodTimeout = 5min;  // A loaded machine needs a long time to write the flood.

/// Simulates another program on the same file system by repeatedly writing small files.
class Neighbour {
 public:
  explicit Neighbour(std::string directory) : directory_(std::move(directory)) {
    std::filesystem::create_directories(directory_);
    thread_ = std::thread([this] { run(); });
  }
  ~Neighbour() { finish(); }
  Neighbour(const Neighbour&) = delete;
  Neighbour& operator=(const Neighbour&) = delete;

  void finish() {
    finished_ = true;
    if (thread_.joinable()) thread_.join();
  }
  [[nodiscard]] int successful_writes() const { return successful_writes_; }
  [[nodiscard]] int failed_writes() const { return failed_writes_; }

 private:
  void run() {
    const std::string text(64 << 10, 'n');
    for (int i = 0; !finished_; ++i) {
      const std::string file = directory_ + "/" + std::to_string(i % 4);
      std::ofstream stream(file, std::ios::binary | std::ios::trunc);
      stream << text << std::flush;
      ++(stream ? successful_writes_ : failed_writes_);
      // Delay: paces the load.
      std::this_thread::sleep_for(20ms);
    }
  }

  std::string directory_;
  std::atomic<bool> finished_ = false;
  std::atomic<int> successful_writes_ = 0;
  std::atomic<int> failed_writes_ = 0;
  std::thread thread_;
};

/// Writes incompressible values as dom0, which is exempt from the history quota.
class Flood {
 public:
  /// Writes one value and returns the latency of the request.
  Clock::duration write(WireClient& client) {
    std::string value(2000, '\0');
    for (char& byte : value) byte = static_cast<char>(random_());
    const std::string path = "/flood/k" + std::to_string(++writes_ % 380);
    auto start = Clock::now();
    const std::string error = client.call(support::kWrite, zstrings({path}) + value).error();
    // The journal can fill up temporarily while a slow disk delays a checkpoint, so retry. If it
    // were full of records retained for the history, the error would persist.
    if (error == "ENOSPC" && support::eventually([&] {
          start = Clock::now();
          return !client.call(support::kWrite, zstrings({path}) + value).is_error();
        })) {
      return Clock::now() - start;
    }
    if (!error.empty()) throw std::runtime_error("write rejected: " + error);
    return Clock::now() - start;
  }

 private:
  std::mt19937 random_{1};
  std::uint64_t writes_ = 0;
};

class FullDisk : public testing::Test {
 protected:
  FullDisk() : mount_(dir_.path() + "/disk", 128 * kMebibyte) {
    // The test deletes this ballast later to simulate an administrator freeing space.
    mount_.fill(80 * kMebibyte);
    daemon_ = std::make_unique<VxenstoredProcess>(
        support::VxenstoredOptions{.parent_dir = dir_.path() + "/disk"});
    client_ = std::make_unique<WireClient>(daemon_->socket_path());
  }
  ~FullDisk() override { daemon_->kill9(); }

  Clock::duration write() { return flood_.write(*client_); }
  /// Performs 100 writes and returns the second-highest latency.
  Clock::duration p99_write_latency() {
    std::vector<Clock::duration> latencies(100);
    for (auto& latency : latencies) latency = write();
    std::nth_element(latencies.begin(), latencies.end() - 2, latencies.end());
    return *(latencies.end() - 2);
  }
  /// Fills the disk to just below keep-free (6.4 MiB), apart from the journal's reserve.
  void take_freed_space() {
    const std::uint64_t target = 5 * kMebibyte + status_number(*client_, "journal-limit-bytes") -
                                 status_number(*client_, "journal-bytes");
    mount_.fill(target);
  }
  [[nodiscard]] std::string history_state() { return status_value(*client_, "history-state"); }
  [[nodiscard]] std::size_t count_in_log(const std::string& text) const {
    const std::string log = daemon_->output();
    std::size_t count = 0;
    for (std::size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) {
      ++count;
    }
    return count;
  }
  static constexpr const char* kResumedMessage = "history resumed";

  support::TempDir dir_;
  SmallMount mount_;
  std::unique_ptr<VxenstoredProcess> daemon_;
  std::unique_ptr<WireClient> client_;
  Flood flood_;
};

TEST_F(FullDisk, FloodLeavesFreeSpaceAndHistoryResumesWhenSpaceIsFreed) {
  Neighbour neighbour(dir_.path() + "/disk/neighbour");
  const auto deadline = Clock::now() + kFloodTimeout;
  const auto baseline = p99_write_latency();
  while (count_in_log("history suspended") == 0) {
    ASSERT_LT(Clock::now(), deadline) << daemon_->output();
    for (int i = 0; i < 500; ++i) (void)write();
  }
  EXPECT_FALSE(std::filesystem::exists(daemon_->history_dir() + "/shallow")) << "nothing expires";
  while (history_state() != "suspended") {
    ASSERT_LT(Clock::now(), deadline) << daemon_->output();
    take_freed_space();
    for (int i = 0; i < 500; ++i) (void)write();
  }
  // Free space is now below the minimum. Writes must not wait for the history, and records retained
  // for it must not exhaust the journal limit (a quarter of the file system).
  //
  // If the history was lagging, dropping its backlog from the journal frees enough space for it to
  // resume briefly. Repeat the writes until the history stays suspended for a whole round.
  std::string head;
  std::string head_before;
  auto best_p99 = p99_write_latency();
  for (bool stayed_suspended = false; !stayed_suspended;) {
    ASSERT_LT(Clock::now(), deadline) << daemon_->output();
    const std::size_t resume_count = count_in_log(kResumedMessage);
    stayed_suspended = history_state() == "suspended";
    head_before = main_head(daemon_->history_dir());
    for (int i = 0; i < 20'000; i += 100) best_p99 = std::min(best_p99, p99_write_latency());
    head = main_head(daemon_->history_dir());
    // The daemon logs asynchronously, so the message may appear after the commits.
    const auto has_resumed = [&] { return count_in_log(kResumedMessage) != resume_count; };
    stayed_suspended = stayed_suspended && history_state() == "suspended" &&
                       !(head == head_before ? has_resumed() : support::eventually(has_resumed));
  }
  EXPECT_LT(best_p99, 10 * baseline + 2ms);
  EXPECT_EQ(head, head_before) << "the history advanced while it was suspended";

  mount_.remove_ballast();
  const auto has_caught_up = [&] {
    return history_state() == "ok" &&
           status_number(*client_, "history-seq") >= status_number(*client_, "seq");
  };
  ASSERT_TRUE(support::eventually(has_caught_up, kFloodTimeout, 50ms)) << daemon_->output();
  neighbour.finish();
  EXPECT_EQ(neighbour.failed_writes(), 0) << "successful writes: " << neighbour.successful_writes();
  EXPECT_GT(neighbour.successful_writes(), 10);

  // Each gap commit states its reason, normally "low disk space". "records are no longer in the
  // journal" is also valid, because the journal drops the records that a lagging history needs once
  // they exceed a limit.
  const auto subjects = git(daemon_->history_dir(), "log --format=%s main --not " + head);
  std::istringstream lines(subjects.text);
  int low_space_gaps = 0;
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("gap: ")) continue;
    const bool is_low_space = line.ends_with("): low disk space");
    low_space_gaps += is_low_space ? 1 : 0;
    EXPECT_TRUE(is_low_space || line.ends_with("): records are no longer in the journal")) << line;
  }
  EXPECT_EQ(low_space_gaps, 1) << subjects.text;
  EXPECT_EQ(fsck(daemon_->history_dir()), "");
  EXPECT_EQ(compare_with_history(daemon_->history_dir(), dump_store(*client_)), "");
  // Each suspension and each resumption is logged exactly once.
  std::string log = daemon_->output();
  ASSERT_NE(log.find(kResumedMessage), std::string::npos) << log;
  for (std::size_t end = log.find(kResumedMessage); end != std::string::npos;
       end = log.find(kResumedMessage)) {
    const std::string before_resume = log.substr(0, end);
    const std::size_t suspended_at = before_resume.find("history suspended");
    EXPECT_EQ(suspended_at, before_resume.rfind("history suspended")) << before_resume;
    const bool write_failed = before_resume.find("cannot write history") != std::string::npos;
    EXPECT_TRUE(suspended_at != std::string::npos || write_failed) << before_resume;
    log.erase(0, end + std::string(kResumedMessage).size());
  }
  EXPECT_EQ(log.find("history suspended"), std::string::npos) << log;
}

// Guests control the volume of trace output, so the trace must leave free space too.
TEST(FullTraceDisk, TraceLeavesFreeSpace) {
  const support::TempDir dir;
  const SmallMount mount(dir.path() + "/disk", 40 * kMebibyte);
  const std::string trace = dir.path() + "/disk/trace";
  VxenstoredProcess daemon({.args = {"--trace-file", trace}});
  WireClient client(daemon.socket_path());
  Neighbour neighbour(dir.path() + "/disk/neighbour");
  Flood flood;
  const auto deadline = Clock::now() + kFloodTimeout;
  while (status_number(client, "trace-lines-lost") == 0) {
    ASSERT_LT(Clock::now(), deadline) << std::filesystem::file_size(trace);
    for (int i = 0; i < 500; ++i) (void)flood.write(client);
  }
  for (int i = 0; i < 5'000; ++i) (void)flood.write(client);
  neighbour.finish();
  EXPECT_EQ(neighbour.failed_writes(), 0) << "successful writes: " << neighbour.successful_writes();
}

}  // namespace
}  // namespace vxs::test
