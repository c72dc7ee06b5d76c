// Tests for `CONTROL live-update`: session ownership, and the content and timing of replies.
#include <gmock/gmock.h>

#include "tests/daemon/core/core_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class FakeHost final : public daemon::UpdateHost {
 public:
  File look_at(const std::string& file) override {
    if (file == "/missing") return File::kNotAccessible;
    return file == "/text" ? File::kNotExecutable : File::kGood;
  }
  tl::expected<void, std::string> begin(const daemon::UpdateOrder& order) override {
    orders.push_back(order);
    if (refusal) return tl::unexpected(*refusal);
    return {};
  }
  void cancel() override { ++cancelled; }
  void answered() override { ++told; }

  std::optional<std::string> refusal;
  std::vector<daemon::UpdateOrder> orders;
  int cancelled = 0;
  int told = 0;
};

class LiveUpdate : public CoreTest {
 protected:
  LiveUpdate() { server.live_update().set_host(&host); }

  template <typename... Words>
  static std::string request(Words... words) {
    return zstrings({"live-update", words...});
  }
  template <typename... Words>
  std::string ask(daemon::Connection& from, Words... words) {
    return call(from, wire::kControl, request(words...));
  }
  // Starts an update and leaves it in progress.
  void start_one(daemon::Connection& from) {
    ASSERT_EQ(ask(from, "-f", "/new"), "OK");
    begin(from, wire::kControl, request("-s"));
    ASSERT_THAT(take(from), IsEmpty());
  }

  FakeHost host;
  daemon::Connection& one = connect();
  daemon::Connection& other = connect();
};

TEST_F(LiveUpdate, H4_ValidFileStartsSession) {
  EXPECT_EQ(ask(one, "-f", "/missing"), "File not accessible.");
  EXPECT_EQ(ask(one, "-f", "/text"), "File not executable.");
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.");
  EXPECT_EQ(ask(one, "-f", "/new"), "OK");
  EXPECT_EQ(ask(one, "-f", "/new"), "live-update session already active.");
}

TEST_F(LiveUpdate, H4_SessionIsBoundToItsConnection) {
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  EXPECT_EQ(ask(other, "-f", "/new"), "live-update session already active.");
  EXPECT_EQ(ask(other, "-c", "-N"), "Not in live-update session.");
  EXPECT_EQ(ask(other, "-s"), "Not in live-update session.");
  EXPECT_THAT(host.orders, IsEmpty());
  server.remove_connection(one);
  EXPECT_EQ(ask(other, "-f", "/new"), "OK");
}

TEST_F(LiveUpdate, H4_AnyConnectionCanAbortSession) {
  EXPECT_EQ(ask(one, "-a"), "No live-update session active.");
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  EXPECT_EQ(ask(other, "-a"), "OK");
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.");
}

TEST_F(LiveUpdate, H4_SyntaxErrorsReturnEinval) {
  EXPECT_EQ(call(one, wire::kControl, zstrings({"live-update"})), "EINVAL");
  EXPECT_EQ(ask(one, "-x"), "EINVAL");
  EXPECT_EQ(ask(one, "-f"), "EINVAL");
  EXPECT_EQ(ask(one, "-f", "/new", "/more"), "EINVAL");
  EXPECT_EQ(ask(one, "-c"), "EINVAL");
  EXPECT_EQ(ask(one, "-a", "now"), "EINVAL");
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  EXPECT_EQ(ask(one, "-s", "-t"), "EINVAL");
  EXPECT_EQ(ask(one, "-s", "soon"), "EINVAL");
  EXPECT_THAT(host.orders, IsEmpty());
}

TEST_F(LiveUpdate, H4_GuestsGetEacces) {
  daemon::Connection& guest = connect(5);
  EXPECT_EQ(ask(guest, "-f", "/new"), "EACCES");
  EXPECT_EQ(ask(guest, "-a"), "EACCES");
}

TEST_F(LiveUpdate, H4_PassesRequestedOptionsToHost) {
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  ASSERT_EQ(ask(one, "-c", "-E 5"), "OK");
  host.refusal = "Not today.";
  EXPECT_EQ(ask(one, "-s", "-t", "17", "-F", "-v", "2"), "Not today.");
  ASSERT_EQ(host.orders.size(), 1U);
  const auto& order = host.orders.front();
  EXPECT_EQ(order.connection, one.id());
  EXPECT_EQ(order.ordinal, one.ordinal);
  EXPECT_EQ(order.file, "/new");
  EXPECT_EQ(order.command_line, "-E 5");
  EXPECT_EQ(order.timeout_s, 17U);
  EXPECT_TRUE(order.force);
  EXPECT_EQ(order.version, 2U);
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.") << "a refusal ends the session";
}

TEST_F(LiveUpdate, H4_RejectsInvalidVersionAndKeepsSession) {
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  for (const char* version : {"0", "3", "-1", "4294967298", "garbage", ""}) {
    EXPECT_EQ(ask(one, "-s", "-v", version), "Migration stream version not supported.") << version;
  }
  EXPECT_EQ(ask(one, "-s", "-v"), "EINVAL");
  EXPECT_THAT(host.orders, IsEmpty());
  host.refusal = "Not today.";
  EXPECT_EQ(ask(one, "-s", "-v", "1"), "Not today.");
}

TEST_F(LiveUpdate, H5_L12_StartBlocksConnectionUntilUpdateFinishes) {
  start_one(one);
  EXPECT_FALSE(one.ready());
  EXPECT_EQ(write(other, "/a", "1"), "OK") << "other clients are still served";
  server.live_update().finish("It did not work.");
  EXPECT_THAT(take(one), ElementsAre("It did not work."));
  EXPECT_TRUE(one.ready());
  EXPECT_EQ(ask(one, "-a"), "No live-update session active.");
  server.live_update().finish("Twice.");
  EXPECT_THAT(take(one), IsEmpty());
}

TEST_F(LiveUpdate, H4_AbortRepliesToPendingStart) {
  start_one(one);
  EXPECT_EQ(ask(other, "-a"), "OK");
  EXPECT_EQ(host.cancelled, 1);
  EXPECT_THAT(take(one), ElementsAre("Live update was aborted."));
}

TEST_F(LiveUpdate, H4_DisconnectCancelsUpdate) {
  start_one(one);
  server.remove_connection(one);
  EXPECT_EQ(host.cancelled, 1);
  EXPECT_EQ(ask(other, "-f", "/new"), "OK");
}

// After an update, the new daemon replies to the request that the old daemon left pending.
TEST_F(LiveUpdate, H5_NewDaemonRepliesToOriginalRequest) {
  server.live_update().set_outcome({one.id(), one.ordinal + 2, "OK"});
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.") << "an earlier request";
  EXPECT_EQ(ask(one, "-s"), "OK");
  EXPECT_EQ(host.told, 1);
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.") << "reported only once";
  EXPECT_THAT(host.orders, IsEmpty());
}

TEST_F(LiveUpdate, H5_DiscardsOutcomeWhenRequesterDisconnects) {
  server.live_update().set_outcome({one.id(), one.ordinal + 1, "OK"});
  server.remove_connection(one);
  EXPECT_EQ(host.told, 1);
}

TEST_F(LiveUpdate, H13_OutcomeWithoutRequesterGoesToNextStartRequest) {
  server.live_update().set_outcome({0, 0, "OK"});
  EXPECT_EQ(ask(one, "-s", "-t", "60"), "OK");
  EXPECT_EQ(host.told, 1);
  EXPECT_EQ(ask(one, "-s"), "Not in live-update session.") << "reported only once";
  server.live_update().set_outcome({0, 0, "OK"});
  ASSERT_EQ(ask(one, "-f", "/new"), "OK");
  EXPECT_EQ(host.told, 2) << "a new session discards the outcome";
  host.refusal = "Not today.";
  EXPECT_EQ(ask(one, "-s"), "Not today.");
}

TEST_F(LiveUpdate, H2_HelpListsParameters) {
  const std::string text = call(one, wire::kControl, zstrings({"help"}));
  EXPECT_NE(text.find("live-update     [-c <cmdline>] [-F] [-t <timeout>] <file>\n"),
            std::string::npos)
      << text;
}

}  // namespace
}  // namespace vxs::test
