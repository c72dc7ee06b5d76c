// Tests for `CONTROL live-update`: session ownership, and the content and timing of replies.
//
// IDs such as H4 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class FakeHost final : public daemon::UpdateHost {
 public:
  FileStatus check_file(const std::string& file) override {
    if (file == "/missing") return FileStatus::kNotAccessible;
    return file == "/text" ? FileStatus::kNotExecutable : FileStatus::kOk;
  }
  vxs::Result<void> begin(const daemon::UpdateRequest& update) override {
    requests.push_back(update);
    if (refusal) return vxs::rejected(*refusal);
    return {};
  }
  void cancel() override { ++cancel_count; }
  void outcome_consumed() override { ++outcomes_consumed; }

  std::optional<std::string> refusal;
  std::vector<daemon::UpdateRequest> requests;
  int cancel_count = 0;
  int outcomes_consumed = 0;
};

class LiveUpdate : public CoreTest {
 protected:
  LiveUpdate() { server.live_update().set_host(&host); }

  template <typename... Args>
  static std::string request(Args... args) {
    return zstrings({"live-update", args...});
  }
  template <typename... Args>
  std::string control(daemon::Connection& client, Args... args) {
    return call(client, wire::kControl, request(args...));
  }
  // Starts an update and leaves it in progress.
  void start_update(daemon::Connection& client) {
    ASSERT_EQ(control(client, "-f", "/new"), "OK");
    send_request(client, wire::kControl, request("-s"));
    ASSERT_THAT(take_output(client), IsEmpty());
  }

  FakeHost host;
  daemon::Connection& owner = connect();
  daemon::Connection& other = connect();
};

TEST_F(LiveUpdate, H4_ValidFileStartsSession) {
  EXPECT_EQ(control(owner, "-f", "/missing"), "File not accessible.");
  EXPECT_EQ(control(owner, "-f", "/text"), "File not executable.");
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.");
  EXPECT_EQ(control(owner, "-f", "/new"), "OK");
  EXPECT_EQ(control(owner, "-f", "/new"), "live-update session already active.");
}

TEST_F(LiveUpdate, H4_SessionIsBoundToItsConnection) {
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  EXPECT_EQ(control(other, "-f", "/new"), "live-update session already active.");
  EXPECT_EQ(control(other, "-c", "-N"), "Not in live-update session.");
  EXPECT_EQ(control(other, "-s"), "Not in live-update session.");
  EXPECT_THAT(host.requests, IsEmpty());
  server.remove_connection(owner);
  EXPECT_EQ(control(other, "-f", "/new"), "OK");
}

TEST_F(LiveUpdate, H4_AnyConnectionCanAbortSession) {
  EXPECT_EQ(control(owner, "-a"), "No live-update session active.");
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  EXPECT_EQ(control(other, "-a"), "OK");
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.");
}

TEST_F(LiveUpdate, H4_SyntaxErrorsReturnEinval) {
  EXPECT_EQ(call(owner, wire::kControl, zstrings({"live-update"})), "EINVAL");
  EXPECT_EQ(control(owner, "-x"), "EINVAL");
  EXPECT_EQ(control(owner, "-f"), "EINVAL");
  EXPECT_EQ(control(owner, "-f", "/new", "/more"), "EINVAL");
  EXPECT_EQ(control(owner, "-c"), "EINVAL");
  EXPECT_EQ(control(owner, "-a", "now"), "EINVAL");
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  EXPECT_EQ(control(owner, "-s", "-t"), "EINVAL");
  EXPECT_EQ(control(owner, "-s", "soon"), "EINVAL");
  EXPECT_THAT(host.requests, IsEmpty());
}

TEST_F(LiveUpdate, H4_GuestsGetEacces) {
  daemon::Connection& guest = connect(5);
  EXPECT_EQ(control(guest, "-f", "/new"), "EACCES");
  EXPECT_EQ(control(guest, "-a"), "EACCES");
}

TEST_F(LiveUpdate, H4_PassesRequestedOptionsToHost) {
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  ASSERT_EQ(control(owner, "-c", "-E 5"), "OK");
  host.refusal = "Update refused.";
  EXPECT_EQ(control(owner, "-s", "-t", "17", "-F", "-v", "2"), "Update refused.");
  ASSERT_EQ(host.requests.size(), 1U);
  const auto& update = host.requests.front();
  EXPECT_EQ(update.connection, owner.id());
  EXPECT_EQ(update.ordinal, owner.ordinal);
  EXPECT_EQ(update.file, "/new");
  EXPECT_EQ(update.command_line, "-E 5");
  EXPECT_EQ(update.timeout_s, 17U);
  EXPECT_TRUE(update.force);
  EXPECT_EQ(update.version, 2U);
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.") << "a refusal ends the session";
}

TEST_F(LiveUpdate, H4_RejectsInvalidVersionAndKeepsSession) {
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  for (const char* version : {"0", "3", "-1", "4294967298", "garbage", ""}) {
    EXPECT_EQ(control(owner, "-s", "-v", version), "Migration stream version not supported.")
        << version;
  }
  EXPECT_EQ(control(owner, "-s", "-v"), "EINVAL");
  EXPECT_THAT(host.requests, IsEmpty());
  host.refusal = "Update refused.";
  EXPECT_EQ(control(owner, "-s", "-v", "1"), "Update refused.");
}

TEST_F(LiveUpdate, H5_L12_StartBlocksConnectionUntilUpdateFinishes) {
  start_update(owner);
  EXPECT_FALSE(owner.ready());
  EXPECT_EQ(write(other, "/a", "1"), "OK") << "other clients are still served";
  server.live_update().finish("Update failed.");
  EXPECT_THAT(take_output(owner), ElementsAre("Update failed."));
  EXPECT_TRUE(owner.ready());
  EXPECT_EQ(control(owner, "-a"), "No live-update session active.");
  server.live_update().finish("Duplicate reply.");
  EXPECT_THAT(take_output(owner), IsEmpty());
}

TEST_F(LiveUpdate, H4_AbortRepliesToPendingStart) {
  start_update(owner);
  EXPECT_EQ(control(other, "-a"), "OK");
  EXPECT_EQ(host.cancel_count, 1);
  EXPECT_THAT(take_output(owner), ElementsAre("Live update was aborted."));
}

TEST_F(LiveUpdate, H4_DisconnectCancelsUpdate) {
  start_update(owner);
  server.remove_connection(owner);
  EXPECT_EQ(host.cancel_count, 1);
  EXPECT_EQ(control(other, "-f", "/new"), "OK");
}

// After an update, the new daemon replies to the request that the old daemon left pending.
TEST_F(LiveUpdate, H5_NewDaemonRepliesToOriginalRequest) {
  server.live_update().set_outcome({owner.id(), owner.ordinal + 2, "OK"});
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.") << "an earlier request";
  EXPECT_EQ(control(owner, "-s"), "OK");
  EXPECT_EQ(host.outcomes_consumed, 1);
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.") << "reported only once";
  EXPECT_THAT(host.requests, IsEmpty());
}

TEST_F(LiveUpdate, H5_DiscardsOutcomeWhenRequesterDisconnects) {
  server.live_update().set_outcome({owner.id(), owner.ordinal + 1, "OK"});
  server.remove_connection(owner);
  EXPECT_EQ(host.outcomes_consumed, 1);
}

TEST_F(LiveUpdate, H13_OutcomeWithoutRequesterGoesToNextStartRequest) {
  server.live_update().set_outcome({0, 0, "OK"});
  EXPECT_EQ(control(owner, "-s", "-t", "60"), "OK");
  EXPECT_EQ(host.outcomes_consumed, 1);
  EXPECT_EQ(control(owner, "-s"), "Not in live-update session.") << "reported only once";
  server.live_update().set_outcome({0, 0, "OK"});
  ASSERT_EQ(control(owner, "-f", "/new"), "OK");
  EXPECT_EQ(host.outcomes_consumed, 2) << "a new session discards the outcome";
  host.refusal = "Update refused.";
  EXPECT_EQ(control(owner, "-s"), "Update refused.");
}

TEST_F(LiveUpdate, H2_HelpListsParameters) {
  const std::string text = call(owner, wire::kControl, zstrings({"help"}));
  EXPECT_NE(text.find("live-update     [-c <cmdline>] [-F] [-t <timeout>] <file>\n"),
            std::string::npos)
      << text;
}

}  // namespace
}  // namespace vxs::test
