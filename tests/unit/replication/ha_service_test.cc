// Tests how the replicator of an HA store issues leases, watches its daemon and saves its lineage.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "daemon/client/lease_protocol.hh"
#include "replication/ha/lease/daemon_watchdog.hh"
#include "replication/pool/lineage_file.hh"
#include "store/base/unix_socket.hh"
#include "tests/support/eventually.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replication {
namespace {

using namespace std::chrono_literals;

class LeaseSocketTest : public testing::Test {
 protected:
  void start_daemon() {
    daemon_ = connect_unix(dir_.path() + "/lease", SOCK_SEQPACKET).value();
    EXPECT_FALSE(socket_.receive());
  }
  /// Returns the sequence number of each lease that the daemon has not read yet.
  std::vector<Seq> read_leases() {
    std::vector<Seq> seqs;
    client::LeaseMessage message;
    while (::recv(daemon_.get(), &message, sizeof message, MSG_DONTWAIT) == sizeof message) {
      EXPECT_EQ(message.expiry_us, 5);
      seqs.push_back(message.seq);
    }
    return seqs;
  }
  static void send(const Descriptor& socket, std::string_view bytes) {
    ASSERT_EQ(::send(socket.get(), bytes.data(), bytes.size(), 0), std::ssize(bytes));
  }
  /// Returns the watchdog's complaint, once `activity` has not prevented one.
  std::string complaint_despite(const std::function<void(const Descriptor&)>& activity) {
    auto watchdog = DaemonWatchdog::listen(dir_.path(), 100ms).value();
    const Descriptor supervisor = connect_unix(dir_.path() + "/notify", SOCK_DGRAM).value();
    const auto start = std::chrono::steady_clock::now();
    send(supervisor, "READY=1");
    Result<void> result;
    EXPECT_TRUE(support::eventually([&] {
      activity(supervisor);
      result = watchdog.check(socket_);
      return !result;
    }));
    EXPECT_GE(std::chrono::steady_clock::now() - start, 100ms);
    return result ? "" : result.error().message;
  }

  support::TempDir dir_;
  LeaseSocket socket_ = LeaseSocket::listen(dir_.path()).value();
  Descriptor daemon_;
};

TEST_F(LeaseSocketTest, OnlyItsOwnerCanConnect) {
  const auto watchdog = DaemonWatchdog::listen(dir_.path(), 1s).value();
  for (const char* name : {"/lease", "/notify"}) {
    struct stat status {};
    ASSERT_EQ(::stat((dir_.path() + name).c_str(), &status), 0);
    EXPECT_EQ(status.st_mode & 0777, 0600U) << name;
  }
}

TEST_F(LeaseSocketTest, EachDaemonGetsEachLeaseOnce) {
  socket_.send({1, 5us});
  for (int starts = 0; starts < 2; ++starts) {
    start_daemon();
    EXPECT_EQ(socket_.descriptors().size(), 2U);
    EXPECT_FALSE(socket_.check_progress());
    for (const Seq seq : {Seq{2}, Seq{2}, Seq{3}, Seq{2}}) socket_.send({seq, 5us});
    EXPECT_FALSE(socket_.check_progress());
    EXPECT_FALSE(socket_.has_recovered());
    EXPECT_THAT(read_leases(), testing::ElementsAre(2, 3, 2));
    EXPECT_TRUE(socket_.check_progress());
    EXPECT_TRUE(socket_.has_recovered());
  }
}

TEST_F(LeaseSocketTest, ReadsAllRequestsAndNoticesTheEndOfTheDaemon) {
  start_daemon();
  for (int i = 0; i < 2; ++i) send(daemon_, std::string(sizeof(Seq), 'x'));
  errno = EAGAIN;
  EXPECT_TRUE(socket_.receive());
  EXPECT_FALSE(socket_.receive());
  EXPECT_TRUE(socket_.check_progress());
  EXPECT_FALSE(socket_.check_progress());
  send(daemon_, "too long for a sequence number");
  EXPECT_FALSE(socket_.receive());
  EXPECT_FALSE(socket_.has_daemon());

  for (const bool has_unread_lease : {false, true}) {
    start_daemon();
    if (has_unread_lease) socket_.send({1, 5us});
    daemon_.reset();
    EXPECT_FALSE(socket_.receive());
    EXPECT_EQ(socket_.descriptors().size(), 1U);
  }
}

TEST_F(LeaseSocketTest, WatchdogNamesTheProcessThatHasHung) {
  start_daemon();
  socket_.send({1, 5us});
  (void)read_leases();
  EXPECT_THAT(complaint_despite([](const Descriptor&) {}), testing::StartsWith("the supervisor"));
  socket_.send({2, 5us});
  EXPECT_THAT(
      complaint_despite([](const Descriptor& supervisor) { send(supervisor, "WATCHDOG=1"); }),
      testing::StartsWith("vxenstored"));
}

TEST(LineageFileTest, SavesWhatRevealsARollbackWithoutWaitingForAFlush) {
  store::test::FaultEnv env;
  LineageFile file(env, "/d/last-terms");
  Lineage lineage = file.load().value();
  const auto is_saved = [&] { return LineageFile(env, "/d/last-terms").load() == lineage; };
  const auto is_saved_soon = [&] {
    return support::eventually([&] {
      file.update(lineage);
      return is_saved();
    });
  };
  lineage.add({1, "a", 0});
  EXPECT_TRUE(is_saved_soon());
  ++lineage.generation;
  EXPECT_TRUE(is_saved_soon());
  lineage.members = {"a", "b"};
  EXPECT_TRUE(is_saved_soon());
  lineage.set_seq(7);
  EXPECT_TRUE(is_saved_soon());

  ++lineage.revision;
  file.flush(lineage);
  env.power_cut(false);
  EXPECT_TRUE(is_saved());
  ++lineage.revision;
  env.fail(store::test::kAnyModification, 1, ENOSPC, true);
  file.flush(lineage);
  env.clear_faults();
  ASSERT_FALSE(is_saved());
  file.flush(lineage);
  EXPECT_TRUE(is_saved());

  env.damage("/d/last-terms", 3);
  EXPECT_FALSE(LineageFile(env, "/d/last-terms").load());
}

}  // namespace
}  // namespace vxs::replication
