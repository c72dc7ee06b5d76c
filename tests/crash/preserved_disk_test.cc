// Tests preserved connections when daemon crashes coincide with a full tmpfs or I/O errors. Each
// request must get exactly one reply, acknowledged writes must persist, rejected writes must have
// no effect, and writes must resume when the disk recovers.
#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <vector>

#include "tests/crash/failing_disk.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

// LD_PRELOAD interferes with the sanitizers' interceptors.
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using support::Frame;
using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

constexpr int kClients = 6;
constexpr int kRequests = 25;  // Per client and batch.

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

class PreservedDiskFault : public testing::Test {
 protected:
  void TearDown() override {
    if (HasFailure() && process_) std::printf("daemon output:\n%s\n", process_->output().c_str());
    writers_.clear();
    if (process_) process_->terminate(support::kDefaultTimeout);
    mount_.reset();
  }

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
  // Checks that every client can write again. Call this as soon as the fault is cleared.
  void expect_writes_resume() {
    const auto begin = Clock::now();
    for (auto& writer : writers_) {
      const auto try_once = [&] {
        writer->send(1);
        writer->receive();
        return HasFatalFailure() || writer->last_was_acknowledged();
      };
      ASSERT_TRUE(support::eventually(try_once, support::kDefaultTimeout, 20ms))
          << "writes did not resume";
      if (HasFatalFailure()) return;
    }
    std::printf("writes resumed after %ld ms\n", static_cast<long>((Clock::now() - begin) / 1ms));
  }

  std::unique_ptr<VxenstoredProcess> process_;
  std::unique_ptr<SmallMount> mount_;
  std::vector<std::unique_ptr<Writer>> writers_;
};

TEST_F(PreservedDiskFault, FullJournalDiskWithKills_Overflows) {
  support::require_mount_namespace();
  process_ = std::make_unique<VxenstoredProcess>(VxenstoredOptions{});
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
    // Large values quickly exhaust the preallocated space.
    WireClient filler(process_->socket_path());
    std::string error;
    for (int i = 0; i < 20'000 && error.empty(); ++i) {
      error = filler.call(support::kWrite, zstrings({"/filler"}) + std::string(3000, 'f')).error();
    }
    EXPECT_EQ(error, "");
    const auto before = rejected();
    send_all(kRequests);
    receive_all();
    EXPECT_EQ(rejected(), before);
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

class FailingDiskTest : public PreservedDiskFault {
 protected:
  void SetUp() override {
    process_ = std::make_unique<VxenstoredProcess>(disk_.options());
    connect();
  }
  // Injects `error`, and fills the segments that already exist.
  void fail_journal(unsigned error) {
    disk_.set_errno(error);
    WireClient filler(process_->socket_path());
    for (int i = 0;
         !filler.call(support::kWrite, zstrings({"/filler"}) + std::string(3000, 'f')).is_error();
         ++i) {
      ASSERT_LT(i, 20'000);
    }
  }

  FailingDisk disk_;
};

TEST_F(FailingDiskTest, FaultDuringKillOnlyCausesErrorReplies) {
  for (const int error : {ENOSPC, EIO}) {
    const auto before = rejected();
    disk_.set_errno(static_cast<unsigned>(error));
    send_all(kRequests);
    process_->kill_daemon();
    send_all(kRequests);
    ASSERT_NO_FATAL_FAILURE(receive_all());
    EXPECT_GT(rejected(), before);
    disk_.set_errno(0);
    ASSERT_NO_FATAL_FAILURE(expect_writes_resume());
    (void)process_->kill_daemon_nowait();
    for (auto& writer : writers_) writer->expect_acknowledged_value();
  }
}

TEST_F(FailingDiskTest, RejectsCommitAtomicallyAndKeepsOtherTransactions) {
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
  fail_journal(EIO);
  EXPECT_EQ(committer.call(support::kTransactionEnd, zstrings({"T"}), first).error(), "EIO");
  EXPECT_EQ(committer.call(support::kRead, zstrings({"/ended"})).error(), "ENOENT");
  EXPECT_EQ(bystander.call(support::kRead, zstrings({"/open"}), second).payload, "1");
  disk_.set_errno(0);
  expect_writes_resume();
  EXPECT_EQ(bystander.call(support::kTransactionEnd, zstrings({"T"}), second).error(), "");
  EXPECT_EQ(committer.call(support::kRead, zstrings({"/open"})).payload, "1");
}

TEST_F(FailingDiskTest, LiveUpdateDuringFaultFailsAndClientsContinue) {
  const std::string program = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  WireClient toolstack(process_->socket_path());
  EXPECT_EQ(toolstack.call(support::kControl, zstrings({"live-update", "-f", program})).payload,
            zstrings({"OK"}));
  fail_journal(EIO);
  send_all(kRequests);
  const Frame reply = toolstack.call(support::kControl, zstrings({"live-update", "-s", "-t", "5"}));
  EXPECT_NE(reply.payload, zstrings({"OK"}));
  receive_all();
  disk_.set_errno(0);
  expect_writes_resume();
}

TEST_F(FailingDiskTest, ShutsDownCleanlyDuringFault) {
  fail_journal(EIO);
  send_all(1);
  process_->supervisor().signal(SIGTERM);
  EXPECT_EQ(process_->supervisor().wait(support::kDefaultTimeout), std::optional<int>(0));
}

}  // namespace
}  // namespace vxs::test

#endif
