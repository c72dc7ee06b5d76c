// Tests the progress recorded in a session slot while replies wait for the journal. If the daemon
// crashes at that point, each request must still get exactly one reply.
#include "daemon/transport/session.hh"

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/daemon/deferred_journal_fixture.hh"
#include "tests/support/daemon/session_area.hh"

namespace vxs::test {
namespace {

class HeldReplySession : public DeferredJournalTest {
 protected:
  HeldReplySession() { session.attach(client, 0); }
  ~HeldReplySession() override { session.detach(); }

  void execute(std::uint32_t type, std::string_view payload) {
    const auto header =
        protocol::encode_header({.type = type, .len = static_cast<std::uint32_t>(payload.size())});
    const std::string bytes = std::string(header.data(), header.size()) + std::string(payload);
    const auto buffer = session.slot().input_buffer(bytes.size());
    std::copy(bytes.begin(), bytes.end(), buffer.begin());
    session.slot().add_input(bytes.size());
    ASSERT_TRUE(session.is_reply_released());
    session.handle(server, session.next_frame());
  }
  void send() {
    session.publish(server);
    const std::size_t count = session.slot().sendable().size();
    session.slot().begin_send(count);
    session.slot().finish_send(count);
    client.outbox.sent(count);
  }
  // Returns the number of replies that are ready to send and would survive a crash.
  std::uint64_t published_replies() {
    std::uint64_t count = 0;
    for (std::string_view bytes = session.slot().sendable(); !bytes.empty();) {
      const auto frame = protocol::decode_frame(bytes);
      if (frame.header.type != wire::kWatchEvent) ++count;
      bytes.remove_prefix(frame.consumed);
    }
    return count;
  }

  std::unique_ptr<daemon::Sessions> sessions =
      daemon::Sessions::from_area(daemon::test::make_area());
  daemon::Connection& writer = connect();
  daemon::Connection& client = connect();
  daemon::Session session{*sessions, *sessions->add(client.peer(), 1)};
};

// Regression test, found by the soak test. A reply that had been held behind
// an event from another client was published during the next request, whose own reply was held. The
// first request was not recorded as handled, so after a crash the next daemon replied to it again.
TEST_F(HeldReplySession, Bug_ReplyHeldBehindEventIsNotSentTwice) {
  execute(wire::kWatch, zstrings({"/a", "w"}));
  make_durable();
  send();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  execute(wire::kGetDomainPath, zstrings({"5"}));
  EXPECT_EQ(published_replies(), 0U);
  EXPECT_EQ(session.slot().progress().handled, 1U);
  make_durable();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "2");
  // Send the next request in the same loop iteration, before any output is sent.
  execute(wire::kRead, zstrings({"/a"}));
  EXPECT_EQ(published_replies(), 1U);
  EXPECT_EQ(session.slot().progress().handled, 2U);
  make_durable();
  session.publish(server);
  EXPECT_EQ(published_replies(), 2U);
  EXPECT_EQ(session.slot().progress().handled, 3U);
}

}  // namespace
}  // namespace vxs::test
