// Tests ProxySession against a scripted daemon. Messages are written as "TYPE tx payload", with
// spaces in place of NULs.
#include "replication/ha/proxy/proxy_session.hh"

#include <gmock/gmock.h>

#include <algorithm>

namespace vxs::replication {
namespace {

using namespace std::chrono_literals;
using protocol::MessageType;

class ProxySessionTest : public testing::Test {
 protected:
  ProxySessionTest() { attach(); }

  static void append(std::string& out, MessageType type, TxId tx, std::string text) {
    std::ranges::replace(text, ' ', '\0');
    ASSERT_TRUE(protocol::append_frame(out, type, 0, tx, text + '\0'));
  }
  // Removes and describes all messages in `buffer`.
  static std::string take(std::string& buffer) {
    std::string text;
    while (!buffer.empty()) {
      const auto frame = protocol::decode_frame(buffer);
      std::string payload(frame.payload.substr(0, frame.payload.size() - 1));
      std::ranges::replace(payload, '\0', ' ');
      text +=
          std::string(text.empty() ? "" : "; ").append(protocol::message_name(frame.header.type));
      text += ' ' + std::to_string(frame.header.tx_id) + ' ' + payload;
      buffer.erase(0, frame.consumed);
    }
    return text;
  }
  std::string to_client() { return take(session_.client.output); }
  std::string to_daemon() { return take(session_.daemon.output); }

  void request(MessageType type, TxId tx, const std::string& text) {
    append(session_.client.input, type, tx, text);
    session_.advance(now_);
  }
  // A socket can split a message anywhere.
  void reply(MessageType type, const std::string& text) {
    std::string bytes;
    append(bytes, type, 0, text);
    for (const char byte : bytes) {
      session_.daemon.input += byte;
      session_.advance(now_);
    }
  }
  // Expects one request at the daemon, and replies to it.
  void serve(const std::string& expected, MessageType type, const std::string& text) {
    EXPECT_EQ(to_daemon(), expected);
    reply(type, text);
  }
  void attach() {
    session_.connect();
    session_.advance(now_);
    serve("CONTROL 0 vxs-forward a 7 0 test ", MessageType::kControl, "100");
  }
  void lose_connection() {
    session_.close(now_);
    session_.advance(now_);
  }
  void wait(ProxySession::Time time) {
    for (const auto end = now_ + time; now_ < end;) {
      now_ = std::min(end, std::max(now_ + 1us, session_.deadline()));
      session_.advance(now_);
    }
  }
  void start_transaction_with_write() {
    request(MessageType::kTransactionStart, 0, "");
    serve("TRANSACTION_START 0 ", MessageType::kTransactionStart, "40");
    request(MessageType::kWrite, 1, "/a v");
    serve("WRITE 40 /a v", MessageType::kWrite, "OK");
    EXPECT_EQ(to_client(), "TRANSACTION_START 0 1; WRITE 1 OK");
  }
  void add_watch(bool receives_initial_event) {
    request(MessageType::kWatch, 0, "/w t");
    serve("WATCH 0 /w t", MessageType::kWatch, "OK");
    if (receives_initial_event) {
      reply(MessageType::kWatchEvent, "/w t");
      serve("CONTROL 0 vxs-position", MessageType::kControl, "120");
    }
    (void)to_client();
  }
  void restore_watch() {
    lose_connection();
    attach();
    serve("WATCH 0 /w t", MessageType::kWatch, "OK");
    reply(MessageType::kWatchEvent, "/w t");
    serve("CONTROL 0 vxs-position", MessageType::kControl, "200");
    EXPECT_EQ(to_client(), "");
  }

  ProxySession::Time now_ = 1h;
  ProxySession session_{
      {.host = "a", .pid = 7, .uid = 0, .command = "test", .started_by = ""}, 10s, now_};
};

TEST_F(ProxySessionTest, RetriesRead) {
  request(MessageType::kRead, 0, "/a");
  lose_connection();
  EXPECT_EQ(to_client(), "");
  attach();
  serve("READ 0 /a", MessageType::kRead, "v");
  EXPECT_EQ(to_client(), "READ 0 v");
}

// The proxy closes an idle session whose client has closed its input.
TEST_F(ProxySessionTest, IsIdleOnlyOnceEveryCompleteRequestHasItsReply) {
  EXPECT_TRUE(session_.is_idle());
  append(session_.client.input, MessageType::kRead, 0, "/a");
  EXPECT_FALSE(session_.is_idle());
  session_.advance(now_);
  EXPECT_FALSE(session_.is_idle());
  session_.client.input = "part";
  serve("READ 0 /a", MessageType::kRead, "v");
  EXPECT_TRUE(session_.is_idle());
  EXPECT_TRUE(session_.wants_client_input());
  session_.client.input.resize(protocol::kHeaderSize + protocol::kMaxPayload - 1);
  EXPECT_TRUE(session_.wants_client_input());
  session_.client.input += 'x';
  EXPECT_FALSE(session_.wants_client_input());
}

TEST_F(ProxySessionTest, OverdraftDelaysWriteBeyondTimeoutWithoutFailingIt) {
  start_transaction_with_write();
  session_.set_overdraft(640s);
  const std::string payload = "/a " + std::string(3068, 'v');  // costs a sixteenth of the overdraft
  request(MessageType::kWrite, 1, payload);
  EXPECT_EQ(session_.deadline(), now_ + 40s);
  wait(40s - 1us);
  EXPECT_EQ(to_daemon() + to_client(), "");
  wait(9s);
  serve("WRITE 40 " + payload, MessageType::kWrite, "OK");
  EXPECT_EQ(to_client(), "WRITE 1 OK");
}

TEST_F(ProxySessionTest, OverdraftDelaysNeitherReadsNorControlCommands) {
  session_.set_overdraft(640s);
  request(MessageType::kRead, 0, "/a");
  serve("READ 0 /a", MessageType::kRead, "v");
  request(MessageType::kControl, 0, "help");
  serve("CONTROL 0 help", MessageType::kControl, "text");
}

TEST_F(ProxySessionTest, DelayedWriteSurvivesFailover) {
  session_.set_overdraft(64s);
  request(MessageType::kWrite, 0, "/a 1");
  lose_connection();
  attach();
  wait(2s);
  serve("WRITE 0 /a 1", MessageType::kWrite, "OK");
  EXPECT_EQ(to_client(), "WRITE 0 OK");
}

TEST_F(ProxySessionTest, FailsOnlyTheWriteThatWasSent) {
  request(MessageType::kWrite, 0, "/a 1");
  request(MessageType::kWrite, 0, "/a 2");
  EXPECT_EQ(to_daemon(), "WRITE 0 /a 1");
  lose_connection();
  EXPECT_EQ(to_client(), "ERROR 0 EIO");
  attach();
  EXPECT_EQ(to_daemon(), "WRITE 0 /a 2");
}

TEST_F(ProxySessionTest, RepeatsWriteAfterCleanShutdown) {
  request(MessageType::kWrite, 0, "/a 1");
  ASSERT_TRUE(protocol::append_frame(session_.daemon.input, MessageType::kWatchEvent, 0, 0,
                                     std::string(client::kShutdownEvent) + '\0'));
  lose_connection();
  EXPECT_EQ(to_client(), "");
  attach();
  EXPECT_EQ(to_daemon(), "WRITE 0 /a 1");
}

TEST_F(ProxySessionTest, TimesOutAndThenFailsImmediately) {
  request(MessageType::kWrite, 0, "/a 1");
  wait(10s - 1us);
  EXPECT_EQ(to_client(), "");
  wait(1us);
  EXPECT_EQ(to_client(), "ERROR 0 EIO");
  EXPECT_FALSE(session_.is_connected());
  request(MessageType::kWrite, 0, "/a 2");
  wait(10s);
  EXPECT_EQ(to_client(), "ERROR 0 EBUSY");
  request(MessageType::kRead, 0, "/a");
  EXPECT_EQ(to_client(), "ERROR 0 EBUSY");
  attach();
  EXPECT_EQ(to_daemon(), "");
}

TEST_F(ProxySessionTest, LostTransactionRevealsNothingAndFailsEvenItsAbort) {
  start_transaction_with_write();
  request(MessageType::kRead, 1, "/a");
  lose_connection();
  EXPECT_EQ(to_client(), "ERROR 1 EAGAIN");
  attach();
  for (const MessageType type :
       {MessageType::kRead, MessageType::kDirectory, MessageType::kDirectoryPart,
        MessageType::kGetPerms, MessageType::kSetPerms, MessageType::kRm}) {
    request(type, 1, "/a");
    EXPECT_EQ(to_client(), "ERROR 1 EAGAIN");
  }
  request(MessageType::kTransactionEnd, 1, "F");
  EXPECT_EQ(to_client(), "ERROR 1 EAGAIN");
  EXPECT_EQ(to_daemon(), "");
}

TEST_F(ProxySessionTest, LostTransactionLetsWriterReachItsCommit) {
  start_transaction_with_write();
  lose_connection();
  attach();
  request(MessageType::kWrite, 1, "/b v");
  request(MessageType::kTransactionEnd, 1, "T");
  EXPECT_EQ(to_client(), "WRITE 1 OK; ERROR 1 EAGAIN");
  EXPECT_EQ(to_daemon(), "");
}

TEST_F(ProxySessionTest, LostTransactionDoesNotAliasNewOne) {
  start_transaction_with_write();
  lose_connection();
  attach();
  request(MessageType::kTransactionStart, 0, "");
  serve("TRANSACTION_START 0 ", MessageType::kTransactionStart, "40");
  request(MessageType::kTransactionEnd, 1, "T");
  EXPECT_EQ(to_client(), "TRANSACTION_START 0 2; ERROR 1 EAGAIN");
  EXPECT_EQ(to_daemon(), "");
}

TEST_F(ProxySessionTest, ResetEndsWatchesAndTransactionsOnLaterDaemonsToo) {
  start_transaction_with_write();
  add_watch(true);
  request(MessageType::kResetWatches, 0, "");
  serve("RESET_WATCHES 0 ", MessageType::kResetWatches, "OK");
  lose_connection();
  attach();
  EXPECT_EQ(to_daemon(), "");
  request(MessageType::kWrite, 1, "/b v");
  EXPECT_EQ(to_client(), "RESET_WATCHES 0 OK");
  EXPECT_THAT(to_daemon(), testing::StartsWith("WRITE "));
}

TEST_F(ProxySessionTest, UnrequestedReplyNeverReachesTheClient) {
  reply(MessageType::kRead, "v");
  EXPECT_EQ(to_client(), "");
  request(MessageType::kRead, 0, "/a");
  EXPECT_EQ(to_daemon(), "");
  attach();
  EXPECT_EQ(to_daemon(), "READ 0 /a");
}

TEST_F(ProxySessionTest, InterruptedCommitIsNotReportedAsConflict) {
  start_transaction_with_write();
  request(MessageType::kTransactionEnd, 1, "T");
  lose_connection();
  EXPECT_EQ(to_client(), "ERROR 1 EIO");
  // It may have committed, so a second attempt must not invite the client to repeat it.
  attach();
  request(MessageType::kTransactionEnd, 1, "T");
  EXPECT_EQ(to_client(), "");
  reply(MessageType::kError, "ENOENT");
  EXPECT_EQ(to_client(), "ERROR 1 ENOENT");
}

TEST_F(ProxySessionTest, ReplaysEventsFromLastPosition) {
  add_watch(true);
  restore_watch();
  EXPECT_EQ(to_daemon(), "CONTROL 0 vxs-replay 120");
  reply(MessageType::kWatchEvent, "/w/x t");
  // The position must not advance until the replay is complete.
  EXPECT_EQ(to_client(), "WATCH_EVENT 0 /w/x t");
  restore_watch();
  serve("CONTROL 0 vxs-replay 120", MessageType::kControl, "OK");
  EXPECT_EQ(to_client(), "");
  EXPECT_FALSE(session_.take_replay_failure());
}

TEST_F(ProxySessionTest, FiresEachWatchOnceIfReplayFails) {
  add_watch(true);
  restore_watch();
  serve("CONTROL 0 vxs-replay 120", MessageType::kError, "ENOENT");
  EXPECT_EQ(to_client(), "WATCH_EVENT 0 /w t");
  EXPECT_TRUE(session_.take_replay_failure());
}

TEST_F(ProxySessionTest, DeliversInitialEventThatWasLost) {
  add_watch(false);
  restore_watch();
  serve("CONTROL 0 vxs-replay 100", MessageType::kControl, "OK");
  EXPECT_EQ(to_client(), "WATCH_EVENT 0 /w t");
}

TEST_F(ProxySessionTest, ForgetsWatchThatIsRemovedByItsOtherPath) {
  request(MessageType::kWatch, 0, "data t");
  serve("WATCH 0 data t", MessageType::kWatch, "OK");
  serve("CONTROL 0 vxs-position", MessageType::kControl, "120");
  request(MessageType::kUnwatch, 0, "/local/domain/0/data t");
  serve("UNWATCH 0 /local/domain/0/data t", MessageType::kUnwatch, "OK");
  lose_connection();
  attach();
  EXPECT_EQ(to_daemon(), "");
}

TEST_F(ProxySessionTest, DetectsSilentDaemonWhileOnlyWatching) {
  add_watch(true);
  wait(11s);
  EXPECT_FALSE(session_.is_connected());
}

TEST_F(ProxySessionTest, SlowReaderIsNotMistakenForSilentDaemon) {
  add_watch(true);
  request(MessageType::kWrite, 0, "/a 1");
  while (session_.wants_daemon_input()) {
    reply(MessageType::kWatchEvent, "/w/" + std::string(2000, 'x') + " t");
  }
  wait(1min);
  EXPECT_TRUE(session_.is_connected());
}

TEST_F(ProxySessionTest, OversizedRequestBreaksSessionAfterEarlierReplies) {
  request(MessageType::kRead, 0, "/a");
  const auto header = protocol::encode_header({.type = 2, .len = 5000});
  session_.client.input.append(header.data(), header.size());
  EXPECT_FALSE(session_.is_broken());
  serve("READ 0 /a", MessageType::kRead, "v");
  EXPECT_TRUE(session_.is_broken());
}

}  // namespace
}  // namespace vxs::replication
