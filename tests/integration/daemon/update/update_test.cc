// Tests live update from one vxenstored to another, using xenstore-control (H4 to H7).
//
// IDs such as H5 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <signal.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "tests/integration/daemon/update/update_fixture.hh"

namespace vxs::test {
namespace {

using support::Event;
using support::Frame;
using testing::ElementsAre;
using testing::HasSubstr;

TEST_F(LiveUpdate, H5_H7_IsTransparentToClients) {
  const std::string next = copy_vxenstored("next");
  WireClient writer = client();
  WireClient watcher = client();
  ASSERT_EQ(write(writer, "/a", "1"), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/a", "token"})).error(), "");
  ASSERT_EQ(watcher.drain().size(), 1U);
  const std::uint32_t tx = start_tx(writer);
  ASSERT_EQ(write(writer, "/in", "transaction", tx), "");
  WireClient partial = client();
  const std::string frame = support::encode(
      {.type = support::kWrite, .req_id = 9, .tx_id = 0, .payload = zstrings({"/half"}) + "all"});
  partial.send_bytes(frame.substr(0, 18));
  partial.wait_until_consumed();
  const pid_t supervisor_pid = supervisor.supervisor_pid();

  const Result result = update({next});
  EXPECT_EQ(result.code, 0) << result.output;
  EXPECT_EQ(result.output, "");
  EXPECT_EQ(daemon_binary(), next);
  EXPECT_EQ(supervisor.supervisor_pid(), supervisor_pid);
  EXPECT_TRUE(supervisor.supervisor().running());

  partial.send_bytes(frame.substr(18));
  EXPECT_EQ(partial.reply().req_id, 9U);
  EXPECT_EQ(read(writer, "/in"), "ENOENT");
  EXPECT_EQ(read(writer, "/in", tx), "transaction");
  EXPECT_EQ(commit(writer, tx), "") << "the transaction should survive the update";
  EXPECT_EQ(read(writer, "/in"), "transaction");
  EXPECT_EQ(write(writer, "/a", "2"), "");
  EXPECT_THAT(watcher.drain(), testing::Contains(Event{"/a", "token"}));
  EXPECT_TRUE(eventually([&] {
    return supervisor.output().find("live update: clients waited ") != std::string::npos;
  }));
}

TEST_F(LiveUpdate, H5_RestartUsesNewBinary) {
  const std::string next = copy_vxenstored("next");
  WireClient writer = client();
  ASSERT_EQ(write(writer, "/a", "1"), "");
  ASSERT_EQ(update({next}).code, 0);
  kill_daemon();
  EXPECT_EQ(read(writer, "/a"), "1");
  EXPECT_EQ(daemon_binary(), next);
  // Update back to the original binary.
  const std::string built = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  EXPECT_EQ(update({built}).code, 0);
  EXPECT_EQ(read(writer, "/a"), "1");
  kill_daemon();
  EXPECT_EQ(read(writer, "/a"), "1");
  EXPECT_THAT(daemon_binary(), HasSubstr("/daemon/vxenstored"));
}

TEST_F(LiveUpdate, H4_AppliesNewCommandLine) {
  const std::string next = copy_vxenstored("next");
  WireClient writer = client();
  ASSERT_EQ(write(writer, "/a", "1"), "");
  const std::string command_line = "--xen off --state-dir " + supervisor.state_dir() +
                                   "  --journal-dir " + supervisor.journal_dir() + " -E 77 ";
  const Result result = update({"-c", command_line, "-t", "5", "-F", next});
  EXPECT_EQ(result.code, 0) << result.output;
  EXPECT_EQ(read(writer, "/a"), "1");
  const Frame quota = writer.call(support::kControl, zstrings({"quota"}));
  EXPECT_THAT(quota.payload, HasSubstr("77"));
}

// The live-update request gets exactly one reply, regardless of when the daemon is killed during
// the update.
TEST_F(LiveUpdate, H5_RepliesExactlyOnceIfDaemonIsKilled) {
  const std::string even = copy_vxenstored("even");
  const std::string odd = copy_vxenstored("odd");
  WireClient writer = client();
  WireClient watcher = client();
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/n", "t"})).error(), "");
  const std::uint32_t tx = start_tx(writer);
  ASSERT_EQ(write(writer, "/in-tx", "uncommitted value", tx), "");
  int succeeded = 0;
  int failed = 0;
  constexpr int kRounds = 24;
  for (int i = 0; i < kRounds; ++i) {
    SCOPED_TRACE(i);
    // Send the request directly rather than with xenstore-control, to detect a duplicate reply.
    WireClient requester = client();
    const std::string next = i % 2 == 0 ? even : odd;
    ASSERT_EQ(requester.call(support::kControl, zstrings({"live-update", "-f", next})).payload,
              std::string("OK\0", 3));
    requester.send({.type = support::kControl,
                    .req_id = 77,
                    .tx_id = 0,
                    .payload = zstrings({"live-update", "-s"})});
    const bool undisturbed = i % 6 == 5;
    if (!undisturbed) {
      // Delay: varies the moment of the kill.
      std::this_thread::sleep_for(std::chrono::milliseconds(i * i));
      kill_daemon();
    }
    const Frame reply = requester.reply();
    EXPECT_EQ(reply.req_id, 77U);
    EXPECT_FALSE(reply.is_error()) << reply.error();
    const bool ok = reply.payload == std::string("OK\0", 3);
    EXPECT_TRUE(ok || !undisturbed) << reply.payload;
    ok ? ++succeeded : ++failed;
    EXPECT_FALSE(requester.receive(20ms).has_value()) << "unexpected extra reply";
    EXPECT_EQ(write(writer, "/n", std::to_string(i)), "");
    EXPECT_EQ(read(watcher, "/n"), std::to_string(i));
  }
  std::printf("%d updates succeeded, %d failed\n", succeeded, failed);
  EXPECT_EQ(commit(writer, tx), "");
  EXPECT_EQ(read(writer, "/in-tx"), "uncommitted value");
  EXPECT_GT(failed, 0) << "no kill came early enough to make an update fail";
}

}  // namespace
}  // namespace vxs::test
