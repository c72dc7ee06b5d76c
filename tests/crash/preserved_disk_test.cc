// Tests preserved connections when daemon crashes coincide with a full disk, I/O errors or torn
// writes. Each request must get exactly one reply, acknowledged writes must persist, rejected
// writes must have no effect, and writes must resume when the disk recovers.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <random>
#include <thread>
#include <vector>

#include "tests/crash/failing_disk.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/supervised_daemon.hh"
#include "tests/support/wire_client.hh"

// LD_PRELOAD interferes with the sanitizers' interceptors.
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using support::Frame;
using support::SupervisedDaemon;
using support::VxenstoredOptions;
using support::WireClient;
using support::zstrings;

constexpr int kClients = 6;
constexpr int kRequests = 25;  // Per client and batch.
// Writes must resume within 2 s. A loaded machine can miss this limit, so it is only enforced with
// VXS_THRESHOLDS=1.
const auto kPreservedResumeTimeout =
    std::getenv("VXS_THRESHOLDS") != nullptr ? 2s : support::kDefaultTimeout;

// A client that writes increasing numbers to its own node and tracks the last acknowledged one.
class Writer {
 public:
  Writer(const std::string& socket, int number)
      : client_(socket), path_("/writer/" + std::to_string(number)) {}

  void send(int count) {
    for (int i = 0; i < count; ++i) {
      ++sent_;
      client_.send({.type = support::kWrite,
                    .req_id = sent_,
                    .tx_id = 0,
                    .payload = zstrings({path_}) + std::to_string(sent_)});
    }
  }
  // Receives all outstanding replies and checks that they arrive once each and in order.
  void receive() {
    while (replies_ < sent_) {
      const Frame reply = client_.reply();
      ++replies_;
      ASSERT_EQ(reply.req_id, replies_) << path_;
      if (!reply.is_error()) {
        acknowledged_ = replies_;
      } else {
        ++rejected_;
        ASSERT_TRUE(reply.error() == "EIO" || reply.error() == "ENOSPC") << reply.error();
      }
    }
  }
  void expect_acknowledged_value() {
    const Frame reply = client_.call(support::kRead, zstrings({path_}));
    const std::string expected = acknowledged_ == 0 ? "ENOENT" : std::to_string(acknowledged_);
    EXPECT_EQ(reply.is_error() ? reply.error() : reply.payload, expected) << path_;
  }
  [[nodiscard]] bool last_was_acknowledged() const { return acknowledged_ == sent_; }
  [[nodiscard]] std::uint32_t rejected() const { return rejected_; }
  [[nodiscard]] WireClient& client() { return client_; }

 private:
  WireClient client_;
  std::string path_;
  std::uint32_t sent_ = 0, replies_ = 0, acknowledged_ = 0, rejected_ = 0;
};

class PreservedDiskFault : public testing::TestWithParam<const char*> {
 protected:
  static void SetUpTestSuite() { unshare_mount_namespace(); }
  void TearDown() override {
    if (HasFailure() && process_) std::printf("daemon output:\n%s\n", process_->output().c_str());
    writers_.clear();
    if (process_) process_->shut_down(support::kDefaultTimeout);
    mount_.reset();
  }

  static VxenstoredOptions options() { return {.args = {"--durability", GetParam()}}; }
  void connect() {
    for (int i = 0; i < kClients; ++i) {
      writers_.push_back(std::make_unique<Writer>(process_->socket_path(), i));
      writers_.back()->send(1);
      writers_.back()->receive();
    }
  }
  void send_all(int count) {
    for (auto& writer : writers_) writer->send(count);
  }
  void receive_all() {
    for (auto& writer : writers_) ASSERT_NO_FATAL_FAILURE(writer->receive());
    for (auto& writer : writers_) writer->expect_acknowledged_value();
  }
  [[nodiscard]] std::uint32_t rejected() const {
    std::uint32_t sum = 0;
    for (const auto& writer : writers_) sum += writer->rejected();
    return sum;
  }
  // Checks that every client can write again in time. Call this as soon as the fault is cleared.
  void expect_writes_resume() {
    const auto begin = Clock::now();
    for (auto& writer : writers_) {
      do {
        ASSERT_LT(Clock::now() - begin, kPreservedResumeTimeout) << "writes did not resume";
        writer->send(1);
        ASSERT_NO_FATAL_FAILURE(writer->receive());
        if (!writer->last_was_acknowledged()) std::this_thread::sleep_for(20ms);
      } while (!writer->last_was_acknowledged());
    }
    const auto elapsed = Clock::now() - begin;
    EXPECT_LT(elapsed, kPreservedResumeTimeout);
    max_resume_ms_ = std::max(max_resume_ms_, elapsed / 1ms);
    RecordProperty("resume_ms", static_cast<int>(max_resume_ms_));
  }

  std::unique_ptr<SupervisedDaemon> process_;
  std::unique_ptr<SmallMount> mount_;
  std::vector<std::unique_ptr<Writer>> writers_;
  long max_resume_ms_ = 0;
};

TEST_P(PreservedDiskFault, FullJournalDiskWithKills_OverflowsOrRejectsWrites) {
  const bool overflows = GetParam() == std::string("process");
  process_ = std::make_unique<SupervisedDaemon>(options());
  ASSERT_TRUE(process_->terminate(support::kDefaultTimeout).has_value());
  std::filesystem::remove_all(process_->journal_dir());
  std::filesystem::remove_all(process_->state_dir());
  // Large enough for all writes of the test, because no checkpoint can be written while the disk is
  // full.
  mount_ = std::make_unique<SmallMount>(process_->journal_dir(), 160U << 20);
  process_->restart();
  connect();
  for (int round = 0; round < 2; ++round) {
    mount_->fill();
    // Writes succeed until the preallocated space is used up. Large values exhaust it quickly.
    WireClient filler(process_->socket_path());
    std::string error;
    for (int i = 0; i < 20'000 && error.empty(); ++i) {
      error = filler.call(support::kWrite, zstrings({"/filler"}) + std::string(3000, 'f')).error();
    }
    EXPECT_EQ(error, overflows ? "" : "ENOSPC");
    const auto before = rejected();
    send_all(kRequests);
    receive_all();
    EXPECT_EQ(rejected() == before, overflows);
    send_all(kRequests);
    (void)process_->kill_daemon_nowait();
    mount_->fill();  // Reclaim any space that recovery freed by truncating segments.
    send_all(kRequests);
    receive_all();
    mount_->remove_ballast();
    expect_writes_resume();
    (void)process_->kill_daemon_nowait();
    send_all(kRequests);
    receive_all();
  }
  EXPECT_EQ(status_value(writers_.front()->client(), "journal-state"), "ok");
}

// --- I/O errors and torn writes ---

class FailingDiskTest : public PreservedDiskFault {
 protected:
  void SetUp() override {
    control_file_ = dir_.path() + "/page";
    const int fd = ::open(control_file_.c_str(), O_RDWR | O_CREAT, 0600);
    ASSERT_GE(fd, 0);
    ASSERT_EQ(::ftruncate(fd, sizeof(FailingDisk)), 0);
    void* base = ::mmap(nullptr, sizeof(FailingDisk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ::close(fd);
    ASSERT_NE(base, MAP_FAILED);
    disk_ = static_cast<FailingDisk*>(base);
    VxenstoredOptions daemon_options = options_with_failing_disk();
    daemon_options.wrapper = supervisor_args();
    process_ = std::make_unique<SupervisedDaemon>(daemon_options);
    connect();
  }
  [[nodiscard]] VxenstoredOptions options_with_failing_disk() const {
    // Uses /tmp, which is on a disk rather than a tmpfs.
    VxenstoredOptions daemon_options = options();
    daemon_options.env["LD_PRELOAD"] = support::helper_path("libfailing_disk.so");
    daemon_options.env["FAILING_DISK"] = control_file_;
    return daemon_options;
  }
  void TearDown() override {
    if (disk_ != nullptr) disk_->kind = DiskFaultKind::kNone;
    PreservedDiskFault::TearDown();
    if (disk_ != nullptr) ::munmap(disk_, sizeof(FailingDisk));
  }
  [[nodiscard]] virtual std::vector<std::string> supervisor_args() const { return {}; }
  // Returns a fault that occurs after the journal has accepted a record, for the durability level
  // under test.
  [[nodiscard]] static DiskFaultKind late_fault() {
    return GetParam() == std::string("disk") ? DiskFaultKind::kSyncFails
                                             : DiskFaultKind::kWriteFails;
  }
  // Returns the number of restarts caused by the journal losing unacknowledged records.
  [[nodiscard]] int restart_count() const {
    const std::string log = process_->output();
    int count = 0;
    for (auto at = log.find(kRecordsLostMessage); at != std::string::npos;
         at = log.find(kRecordsLostMessage, at + 1)) {
      ++count;
    }
    return count;
  }
  void set_fault(DiskFaultKind kind, DiskFaultKind next, int calls) {
    disk_->injected = 0;
    disk_->calls_to_skip = calls;
    disk_->next = next;
    disk_->kind = kind;
  }
  // Injects a fault at a random call under load, then clears it and checks the result. If `kill` is
  // set, the daemon is also killed while the fault is active.
  void run_with_fault(DiskFaultKind kind, DiskFaultKind next, bool kill) {
    SCOPED_TRACE("fault " + std::to_string(static_cast<int>(kind)) + ", then " +
                 std::to_string(static_cast<int>(next)));
    set_fault(kind, next, static_cast<int>(random_() % 6));
    for (int i = 0; i < 4; ++i) {
      send_all(kRequests / 4);
      std::this_thread::sleep_for(5ms);
    }
    if (kill) (void)process_->kill_daemon_nowait();
    send_all(kRequests / 4);
    ASSERT_NO_FATAL_FAILURE(receive_all());
    injected_ += disk_->injected;
    disk_->kind = DiskFaultKind::kNone;
    ASSERT_NO_FATAL_FAILURE(expect_writes_resume());
    (void)process_->kill_daemon_nowait();
    for (auto& writer : writers_) writer->expect_acknowledged_value();
  }

  static constexpr const char* kRecordsLostMessage =
      "the journal lost the unacknowledged records after";

  support::TempDir dir_;
  std::string control_file_;
  FailingDisk* disk_ = nullptr;
  std::mt19937 random_{11};
  std::uint32_t injected_ = 0;
};

TEST_P(FailingDiskTest, CrashDuringWriteOrSyncLosesNothingAndRepliesOnce) {
  for (int round = 0; round < 2; ++round) {
    for (const auto kind : {DiskFaultKind::kDieInWrite, DiskFaultKind::kDieAfterWrite,
                            DiskFaultKind::kDieBeforeSync, DiskFaultKind::kDieAfterSync}) {
      ASSERT_NO_FATAL_FAILURE(run_with_fault(kind, DiskFaultKind::kNone, false));
    }
  }
  EXPECT_GT(injected_, 0U);
  EXPECT_EQ(rejected(), 0U) << "no write may be rejected once the fault is cleared";
}

TEST_P(FailingDiskTest, FaultDuringKillOnlyCausesErrorReplies) {
  for (const auto kind : {DiskFaultKind::kNoSpace, DiskFaultKind::kWriteFails,
                          DiskFaultKind::kTornWrite, DiskFaultKind::kSyncFails}) {
    ASSERT_NO_FATAL_FAILURE(run_with_fault(kind, kind, true));
  }
  EXPECT_GT(injected_, 0U);
  EXPECT_GT(rejected(), 0U);
}

TEST_P(FailingDiskTest, SurvivesCrashFollowedByPersistentFault) {
  for (const auto next : {DiskFaultKind::kNoSpace, DiskFaultKind::kWriteFails,
                          DiskFaultKind::kTornWrite, DiskFaultKind::kSyncFails}) {
    ASSERT_NO_FATAL_FAILURE(run_with_fault(DiskFaultKind::kDieInWrite, next, false));
    ASSERT_NO_FATAL_FAILURE(run_with_fault(DiskFaultKind::kDieBeforeSync, next, false));
  }
  EXPECT_GT(injected_, 0U);
}

// --- Faults that lose unacknowledged records ---

// The daemon restarts. Clients stay connected and receive the outcome of each request.
TEST_P(FailingDiskTest, FaultDuringBatchRestartsDaemonTransparently) {
  for (const auto kind : {DiskFaultKind::kWriteFails, DiskFaultKind::kTornWrite,
                          DiskFaultKind::kSyncFails, DiskFaultKind::kNoSpace}) {
    ASSERT_NO_FATAL_FAILURE(run_with_fault(kind, kind, false));
  }
  EXPECT_GT(injected_, 0U);
  EXPECT_GT(rejected(), 0U);
  EXPECT_GT(restart_count(), 0);
}

// While the disk fails, the daemon must keep serving requests instead of restarting in a loop.
TEST_P(FailingDiskTest, ServesReadsWhenOnlyRecordWritesFail) {
  set_fault(DiskFaultKind::kBatchFails, DiskFaultKind::kNone, 0);
  const auto deadline = Clock::now() + 3s;
  while (Clock::now() < deadline) {
    send_all(2);
    ASSERT_NO_FATAL_FAILURE(receive_all());
    std::this_thread::sleep_for(20ms);
  }
  EXPECT_GT(rejected(), 0U);
  // With --durability disk, a new segment starts with records, so the restarted daemon already
  // fails to create its segment. The daemon may therefore restart only once.
  EXPECT_GE(restart_count(), GetParam() == std::string("disk") ? 1 : 2);
  EXPECT_LE(restart_count(), 8);
  disk_->kind = DiskFaultKind::kNone;
  expect_writes_resume();
}

TEST_P(FailingDiskTest, RejectsCommitAtomicallyAndKeepsOtherTransactions) {
  WireClient committer(process_->socket_path());
  WireClient bystander(process_->socket_path());
  const auto begin = [](WireClient& client, const std::string& path) {
    const auto id = std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload);
    const auto tx = static_cast<std::uint32_t>(id);
    EXPECT_EQ(client.call(support::kWrite, zstrings({path}) + "1", tx).error(), "");
    return tx;
  };
  const auto first = begin(committer, "/ended");
  const auto second = begin(bystander, "/open");
  set_fault(late_fault(), DiskFaultKind::kNone, 0);
  EXPECT_EQ(committer.call(support::kTransactionEnd, zstrings({"T"}), first).error(), "EIO");
  EXPECT_EQ(restart_count(), 1);
  EXPECT_EQ(committer.call(support::kRead, zstrings({"/ended"})).error(), "ENOENT");
  EXPECT_EQ(bystander.call(support::kRead, zstrings({"/open"}), second).payload, "1");
  disk_->kind = DiskFaultKind::kNone;
  expect_writes_resume();
  EXPECT_EQ(bystander.call(support::kTransactionEnd, zstrings({"T"}), second).error(), "");
  EXPECT_EQ(committer.call(support::kRead, zstrings({"/open"})).payload, "1");
}

TEST_P(FailingDiskTest, LiveUpdateDuringFaultFailsAndClientsContinue) {
  const std::string program = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  WireClient toolstack(process_->socket_path());
  EXPECT_EQ(toolstack.call(support::kControl, zstrings({"live-update", "-f", program})).payload,
            zstrings({"OK"}));
  set_fault(late_fault(), DiskFaultKind::kNone, 0);
  send_all(kRequests);
  const Frame reply = toolstack.call(support::kControl, zstrings({"live-update", "-s", "-t", "5"}));
  EXPECT_NE(reply.payload, zstrings({"OK"}));
  receive_all();
  disk_->kind = DiskFaultKind::kNone;
  expect_writes_resume();
}

TEST_P(FailingDiskTest, ShutsDownCleanlyDuringFault) {
  set_fault(late_fault(), DiskFaultKind::kNone, 0);
  send_all(1);
  process_->process().signal(SIGTERM);
  EXPECT_EQ(process_->process().wait(support::kDefaultTimeout), std::optional<int>(0));
}

TEST_P(FailingDiskTest, ReexecutesItselfWithoutSupervisor) {
  support::VxenstoredProcess unsupervised(options_with_failing_disk());
  const auto write = [&unsupervised](const std::string& value) {
    return WireClient(unsupervised.socket_path())
        .call(support::kWrite, zstrings({"/a"}) + value)
        .error();
  };
  const auto read = [&unsupervised] {
    return WireClient(unsupervised.socket_path()).call(support::kRead, zstrings({"/a"})).payload;
  };
  ASSERT_EQ(write("1"), "");
  set_fault(late_fault(), DiskFaultKind::kNone, 0);
  EXPECT_ANY_THROW((void)write("2")) << "the connection must be closed";
  ASSERT_TRUE(support::eventually([&] {
    try {
      return read() == "1";
    } catch (const std::exception&) {
      return false;
    }
  })) << unsupervised.output();
  EXPECT_EQ(write("3"), "EIO");
  disk_->kind = DiskFaultKind::kNone;
  EXPECT_TRUE(support::eventually([&] { return write("4").empty(); })) << unsupervised.output();
  EXPECT_EQ(read(), "4");
  EXPECT_EQ(unsupervised.terminate(), std::optional<int>(0)) << "the daemon must keep its PID";
}

// --- Hanging disk ---

class HangingDiskTest : public FailingDiskTest {
 protected:
  [[nodiscard]] std::vector<std::string> supervisor_args() const override {
    return {"--watchdog", "1800"};
  }
  [[nodiscard]] bool log_contains(const std::string& message) const {
    return process_->output().find(message) != std::string::npos;
  }
};

// Regression test: the daemon waits up to two seconds for the disk before a shutdown, live update
// or hot swap. A watchdog with a shorter timeout killed it during that wait.
TEST_P(HangingDiskTest, Bug_WatchdogDoesNotKillDaemonWaitingForDisk) {
  set_fault(DiskFaultKind::kSyncHangs, DiskFaultKind::kNone, 0);
  send_all(1);
  ASSERT_TRUE(support::eventually([&] { return disk_->injected != 0; }));
  process_->process().signal(SIGTERM);
  ASSERT_TRUE(support::eventually([&] {
    return log_contains("the latest records are not durable") ||
           log_contains("the daemon is not responding");
  }));
  disk_->kind = DiskFaultKind::kNone;
  EXPECT_FALSE(log_contains("the daemon is not responding"));
  EXPECT_EQ(process_->process().wait(support::kDefaultTimeout), std::optional<int>(0));
}

INSTANTIATE_TEST_SUITE_P(Durability, HangingDiskTest, testing::Values("disk"),
                         [](const auto& param_info) { return std::string(param_info.param); });
INSTANTIATE_TEST_SUITE_P(Durability, PreservedDiskFault, testing::Values("process", "disk"),
                         [](const auto& param_info) { return std::string(param_info.param); });
INSTANTIATE_TEST_SUITE_P(Durability, FailingDiskTest, testing::Values("process", "disk"),
                         [](const auto& param_info) { return std::string(param_info.param); });

}  // namespace
}  // namespace vxs::test

#endif
