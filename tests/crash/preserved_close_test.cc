// Tests a crash while the daemon is closing a connection.
#include <gtest/gtest.h>

#include "tests/support/crash_points.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

// Regression test: the final bytes sent to a client were not recorded in its session slot, so the
// next daemon sent them again. This affected the EIO reply to a poison request and the reply that
// precedes a malformed request.
TEST(CrashDuringClose, Bug_DoesNotResendFinalReply) {
  VxenstoredProcess supervisor({.parent_dir = "/dev/shm"});
  WireClient other(supervisor.socket_path());
  WireClient broken(supervisor.socket_path());
  ASSERT_EQ(write(other, "/a", "1"), "");
  ASSERT_EQ(read(broken, "/a"), "1");
  const std::string program = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  const pid_t before = supervisor.daemon_pid();
  ASSERT_TRUE(preserved::set_crash_point(
      before, program, preserved::read_crash_points(program).at("client-last-sent")));
  const std::string request = support::encode(
      {.type = support::kRead, .req_id = 0, .tx_id = 0, .payload = zstrings({"/a"})});
  broken.send_bytes(request + std::string(16, '\xff'));
  const auto reply = broken.receive();
  ASSERT_TRUE(reply);
  EXPECT_EQ(reply->payload, "1");
  EXPECT_THROW((void)broken.receive(), support::WireError)
      << "expected the connection to be closed";
  EXPECT_EQ(read(other, "/a"), "1");
  EXPECT_NE(supervisor.daemon_pid(), before) << "the crash point was not reached";
}

}  // namespace
}  // namespace vxs::test
