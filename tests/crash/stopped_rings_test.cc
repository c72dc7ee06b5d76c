// Tests that a clean shutdown is transparent to guests. SIGTERM stops the daemon and its
// supervisor, and the next start resumes each ring. The test process acts as guests that have
// requests, replies, events and transactions in flight.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>

#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/crash_points.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using support::FakeGuest;
using support::Frame;
using support::GuestPage;
using support::WireClient;
using support::zstrings;

std::string build_path(const std::string& program) {
  return support::required_env("VXS_BUILD_DIR") + program;
}

class StoppedRings : public testing::Test {
 protected:
  StoppedRings()
      : process_({.args = {"--backoff-max", "0ms"},
                  .env = {{"LD_PRELOAD", support::helper_path("libcrash_at_start.so")},
                          {"CRASH_AT_START", control_file_}},
                  .parent_dir = "/dev/shm",
                  .machine = machine_.dir()}) {
    connect();
  }
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", process_.output().c_str());
  }

  void connect() { dom0_.emplace(process_.socket_path()); }
  FakeGuest& add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    EXPECT_EQ(support::create_domain_path(*dom0_, domid), "");
    auto guest = std::make_unique<FakeGuest>(machine_.machine(), domid);
    EXPECT_EQ(dom0_->call(support::kIntroduce, guest->introduce_payload()).error(), "");
    return *(guests_[domid] = std::move(guest));
  }
  static bool wait_until_consumed(FakeGuest& guest) {
    return eventually([&] {
      return guest.page().get(GuestPage::kReqCons) == guest.page().get(GuestPage::kReqProd);
    });
  }

  // Sends SIGTERM to the supervisor and waits for it and the daemon to exit.
  void stop() {
    const auto status = process_.terminate();
    ASSERT_TRUE(status && WIFEXITED(*status));
    EXPECT_EQ(WEXITSTATUS(*status), 0);
  }
  void start() {
    process_.restart();
    connect();
  }
  // Arms a crash point in the running daemon.
  void crash_at(const std::string& point) {
    const std::string program = build_path("/daemon/vxenstored");
    ASSERT_TRUE(preserved::set_crash_point(process_.daemon_pid(), program,
                                           preserved::read_crash_points(program).at(point)));
  }

  // Leaves the guest with unread replies (only part of the first fits in the ring), a partly sent
  // request that is larger than the ring, a queued watch event and an open transaction.
  void create_in_flight_state(FakeGuest& guest, const std::string& name) {
    const std::string domain_path = "/local/domain/" + std::to_string(guest.domid());
    ASSERT_EQ(write(*dom0_, domain_path + "/large", large_), "");
    ASSERT_EQ(guest.call(support::kWatch, zstrings({"watched" + name, "token"})).error(), "");
    (void)guest.drain();
    tx_ = begin(guest);
    ASSERT_EQ(write(guest, "tx/" + name, "v1", tx_), "");
    for (std::uint32_t id = 1; id <= 3; ++id) {
      guest.send({support::kRead, 80 + id, 0, zstrings({"large"})});
    }
    const std::string request =
        support::encode({support::kWrite, 84, 0, zstrings({"part" + name}) + guest_value_});
    ASSERT_TRUE(wait_until_consumed(guest));
    unsent_ = request.substr(guest.send_some(std::string_view(request).substr(0, 900)));
    ASSERT_TRUE(wait_until_consumed(guest));
    ASSERT_EQ(write(*dom0_, domain_path + "/watched" + name, "v"), "");
  }
  void verify_in_flight_state(FakeGuest& guest, const std::string& name) {
    guest.send_bytes(unsent_);
    for (std::uint32_t id = 1; id <= 3; ++id) {
      const Frame reply = guest.reply();
      EXPECT_EQ(reply.req_id, 80 + id);
      EXPECT_TRUE(reply.payload == large_);
    }
    const Frame write_reply = guest.reply();
    EXPECT_EQ(write_reply.req_id, 84U);
    EXPECT_EQ(write_reply.error(), "");
    bool event_received = false;
    for (const auto& event : guest.drain()) event_received |= event.path == "watched" + name;
    EXPECT_TRUE(event_received);
    EXPECT_TRUE(read(guest, "part" + name) == guest_value_);
    EXPECT_EQ(read(guest, "tx/" + name, tx_), "v1");
    EXPECT_EQ(read(guest, "tx/" + name), "ENOENT");
    EXPECT_NE(begin(guest), tx_);
    EXPECT_EQ(end(guest, tx_), "");
    EXPECT_EQ(read(guest, "tx/" + name), "v1");
    EXPECT_EQ(guest.call(support::kWatch, zstrings({"watched" + name, "token"})).error(), "EEXIST");
    EXPECT_FALSE(guest.receive(20ms).has_value()) << "unexpected extra reply";
    EXPECT_EQ(guest.page().get(GuestPage::kError), 0U);
  }

  const std::string large_ = std::string(4000, 'l');
  // Close to the largest value that a guest may write.
  const std::string guest_value_ = std::string(1900, 'm');
  support::TempDir control_dir_;
  // Names the crash point for the next start.
  const std::string control_file_ = control_dir_.path() + "/point";
  support::FakeMachine machine_;
  support::VxenstoredProcess process_;
  std::optional<WireClient> dom0_;
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
  std::string unsent_;
  std::uint32_t tx_ = 0;
};

TEST_F(StoppedRings, PreservesInFlightGuestState) {
  FakeGuest& guest = add_guest(1);
  FakeGuest& idle = add_guest(2);
  for (const std::string round : {"1", "2", "3"}) {
    create_in_flight_state(guest, round);
    if (HasFatalFailure()) return;
    stop();
    start();
    verify_in_flight_state(guest, round);
    EXPECT_EQ(write(idle, "a", round), "");
  }
}

TEST_F(StoppedRings, CrashDuringShutdownLosesNothing) {
  FakeGuest& guest = add_guest(1);
  for (const std::string point : {"events-queued", "checkpoint-written", "checkpoint-renamed"}) {
    SCOPED_TRACE(point);
    create_in_flight_state(guest, point);
    if (HasFatalFailure()) return;
    crash_at(point);
    stop();
    EXPECT_NE(process_.output().find("exited unexpectedly (signal 5)"), std::string::npos);
    start();
    verify_in_flight_state(guest, point);
  }
}

// The ring state saved at shutdown is restored by only one start. A start that crashes before
// writing its start record to the journal must not use up that state.
TEST_F(StoppedRings, CrashBeforeStartIsRecordedLosesNothing) {
  FakeGuest& guest = add_guest(1);
  for (const std::string point : {"start-state-recovered", "start-rings-restored"}) {
    SCOPED_TRACE(point);
    create_in_flight_state(guest, point);
    if (HasFatalFailure()) return;
    stop();
    std::ofstream(control_file_) << point;
    EXPECT_THROW(process_.restart(), std::runtime_error)
        << "a daemon that never became ready must not be restarted";
    start();
    verify_in_flight_state(guest, point);
  }
}

// Killing all processes discards the session, so IDs of old transactions must not become valid
// again.
TEST_F(StoppedRings, Bug_OldTransactionIdIsInvalidAfterKill) {
  FakeGuest& guest = add_guest(1);
  for (int round = 0; round < 4; ++round) {
    const std::uint32_t old_tx = begin(guest);
    ASSERT_EQ(write(guest, "a", "old", old_tx), "");
    start();
    const std::uint32_t new_tx = begin(guest);
    EXPECT_EQ(write(guest, "a", "stale", old_tx), "ENOENT");
    EXPECT_EQ(end(guest, old_tx), "ENOENT");
    EXPECT_EQ(write(guest, "b", "new", new_tx), "");
    EXPECT_EQ(end(guest, new_tx), "");
    EXPECT_EQ(read(guest, "a"), "ENOENT");
  }
}

}  // namespace
}  // namespace vxs::test
