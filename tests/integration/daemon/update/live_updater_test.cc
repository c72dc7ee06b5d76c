// Tests for LiveUpdater.
//
// IDs such as H5 in test names refer to docs/internals/conformance.md.

#include "daemon/update/live_updater.hh"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdlib>

#include "tests/support/daemon/broker_thread.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;

class LiveUpdaterTest : public CoreTest {
 protected:
  LiveUpdaterTest() { server.live_update().set_host(&updater); }

  bool busy = true;
  int checkpoints = 0;
  int stops = 0;
  supervisor::BrokerThread broker;
  daemon::LiveUpdater updater{
      server.live_update(), broker.client(), 60s,
      daemon::LiveUpdater::Hooks{.check_update_allowed = [] { return vxs::Result<void>(); },
                                 .checkpoint_busy = [this] { return busy; },
                                 .start_checkpoint =
                                     [this] {
                                       ++checkpoints;
                                       return true;
                                     },
                                 .stop = [this]() -> vxs::Result<daemon::UpdateMarker> {
                                   ++stops;
                                   return vxs::rejected("stopped");
                                 },
                                 .release_marker = [] {},
                                 .schedule_step = [] {}}};
};

// Regression test: `live-update -s` never received a reply if the disk hung during a checkpoint.
TEST_F(LiveUpdaterTest, Bug_H5_TimesOutWaitingForHungCheckpoint) {
  const std::string file = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  updater.set_start_timeout(1s);
  daemon::Connection& requester = connect();
  ASSERT_EQ(call(requester, wire::kControl, zstrings({"live-update", "-f", file})), "OK");
  const auto start_time = std::chrono::steady_clock::now();
  send_request(requester, wire::kControl, zstrings({"live-update", "-s", "-t", "1"}));
  EXPECT_TRUE(updater.step());
  EXPECT_TRUE(take_output(requester).empty()) << "the reply is still pending";
  EXPECT_TRUE(support::eventually([&] { return !updater.step(); }));
  const auto replies = take_output(requester);
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0], "Timed out writing a checkpoint before the update.");
  EXPECT_GE(std::chrono::steady_clock::now() - start_time, 1s);
  EXPECT_EQ(checkpoints + stops, 0);
  // The next attempt proceeds once the disk has recovered.
  busy = false;
  ASSERT_EQ(call(requester, wire::kControl, zstrings({"live-update", "-f", file})), "OK");
  send_request(requester, wire::kControl, zstrings({"live-update", "-s", "-t", "1"}));
  EXPECT_TRUE(updater.step());
  EXPECT_EQ(checkpoints, 1);
}

// Regression test: -t also limited the wait for the checkpoint, so an update with -t 0 always
// failed.
TEST_F(LiveUpdaterTest, Bug_H5_ZeroTransactionTimeoutStillWaitsForCheckpoint) {
  const std::string file = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  daemon::Connection& requester = connect();
  ASSERT_EQ(call(requester, wire::kControl, zstrings({"live-update", "-f", file})), "OK");
  send_request(requester, wire::kControl, zstrings({"live-update", "-s", "-t", "0"}));
  EXPECT_TRUE(updater.step());
  EXPECT_TRUE(updater.step());
  EXPECT_TRUE(take_output(requester).empty()) << "the reply is still pending";
  busy = false;
  EXPECT_TRUE(updater.step());
  EXPECT_EQ(checkpoints, 1);
}

TEST_F(LiveUpdaterTest, H4_AbortDuringCheckpointDoesNotStopDaemon) {
  const std::string file = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  daemon::Connection& requester = connect();
  ASSERT_EQ(call(requester, wire::kControl, zstrings({"live-update", "-f", file})), "OK");
  send_request(requester, wire::kControl, zstrings({"live-update", "-s"}));
  EXPECT_TRUE(updater.step());
  EXPECT_EQ(call(connect(), wire::kControl, zstrings({"live-update", "-a"})), "OK");
  busy = false;
  EXPECT_FALSE(updater.step());
  EXPECT_EQ(checkpoints + stops, 0);
}

}  // namespace
}  // namespace vxs::test
