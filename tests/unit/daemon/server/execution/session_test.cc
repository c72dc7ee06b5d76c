// Tests for the Server operations that the ring transport uses: disabling a ring and resetting its
// session.
//
// IDs such as A17 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include <cerrno>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::IsEmpty;

class Session : public CoreTest {
 protected:
  explicit Session(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate)
      : CoreTest(mode, {.max_event_bytes = 100'000}) {}

  daemon::Connection& ring(DomId domid) {
    daemon::Connection::Peer peer;
    peer.id = server.new_connection_id() + 1000;
    peer.caller.domid = domid;
    peer.caller.privileged = false;
    peer.ring = true;
    return with_output(server.add_connection(std::move(peer)));
  }
  std::vector<daemon::Connection*> dirty_rings() {
    std::vector<daemon::Connection*> out;
    server.delivery().take_dirty_rings(out);
    return out;
  }

  daemon::Connection& dom0 = connect();
  daemon::Connection& guest = ring(5);
};

TEST_F(Session, SocketsAndRingsHaveSeparateDirtyLists) {
  (void)call(dom0, wire::kGetDomainPath, zstrings({"5"}));
  (void)call(guest, wire::kGetDomainPath, zstrings({"5"}));
  std::vector<daemon::Connection*> sockets;
  server.delivery().take_dirty(sockets);
  EXPECT_THAT(sockets, ElementsAre(&dom0));
  EXPECT_THAT(dirty_rings(), ElementsAre(&guest));
  EXPECT_THAT(dirty_rings(), IsEmpty());
}

TEST_F(Session, A17_DisablingRingDropsWatchesTransactionsAndOutput) {
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"/a", "t"})), "OK");
  (void)start(guest);
  (void)start(guest);
  send_request(guest, wire::kGetDomainPath, zstrings({"5"}));
  (void)dirty_rings();
  server.disable_ring(guest);
  EXPECT_EQ(server.branch_count(), 0U);
  EXPECT_EQ(server.watches().size(), 0U);
  EXPECT_TRUE(guest.outbox.empty());
  EXPECT_FALSE(guest.ready());
  EXPECT_THAT(dirty_rings(), ElementsAre(&guest));
  EXPECT_EQ(write(dom0, "/a", "1"), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_FALSE(guest.is_closing());
}

TEST_F(Session, A18_ResetReenablesDisabledRing) {
  server.disable_ring(guest);
  server.reset_ring(guest);
  EXPECT_TRUE(guest.ready());
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"@releaseDomain", "t"})), "OK");
}

TEST_F(Session, F3_ResetDropsSessionState) {
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"/a", "t"})), "OK");
  const auto id = start(guest);
  server.reset_ring(guest);
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(end(guest, id), "ENOENT");
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"/a", "t"})), "OK");
}

TEST_F(Session, A14_StalledRingHasBoundedQueueAndStaysConnected) {
  daemon::Connection& fast = ring(6);
  EXPECT_EQ(call(dom0, wire::kWatch, zstrings({"/", "t"})), "OK");
  EXPECT_EQ(call(dom0, wire::kSetPerms, zstrings({"/", "b0"})), "OK");
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"/", "t"})), "OK");
  for (int i = 0; i < 100; ++i) {
    const std::string path = "/" + std::string(1990, 'x') + std::to_string(i);
    ASSERT_EQ(write(fast, path, ""), "OK");
    ASSERT_EQ(call(fast, wire::kRm, zstrings({path})), "OK");
    (void)take_output(dom0);
    ASSERT_LE(guest.outbox.unsent_event_bytes(), 100'000U);
  }
  EXPECT_EQ(take_output(guest).front(), "event / t");
  EXPECT_FALSE(guest.is_closing());
}

class DeferredJournalSession : public Session {
 protected:
  DeferredJournalSession() : Session(FakeJournal::Mode::kDeferred) {}
};

// J22: a request whose reply was held leaves no state behind.
TEST_F(DeferredJournalSession, A17_DisablingRingDropsHeldReply) {
  send_request(dom0, wire::kWrite, zstrings({"/a"}) + "1");
  send_request(guest, wire::kRead, zstrings({"@x"}));
  send_request(guest, wire::kGetPerms, zstrings({"/"}));
  EXPECT_FALSE(guest.ready());
  server.disable_ring(guest);
  server.reset_ring(guest);
  EXPECT_TRUE(guest.ready());
  server.end_iteration();
  journal.mark_durable(journal.last_seq());
  server.end_iteration();
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_THAT(take_output(dom0), Contains("OK"));
}

TEST_F(Session, DisablingRingTwiceAppendsOneRecord) {
  server.disable_ring(guest);
  const Seq seq = journal.last_seq();
  server.disable_ring(guest);
  EXPECT_EQ(journal.last_seq(), seq);
}

TEST_F(Session, OnlyTheLatestResetOfEachRingIsKeptWhileJournalFails) {
  daemon::Connection& other = ring(6);
  journal.append_errno = EIO;
  server.force_record_state(store::DomainDiscovered{.domid = 7});
  server.disable_ring(other);
  for (int i = 0; i < 100; ++i) {
    server.disable_ring(guest);
    server.reset_ring(guest);
  }
  const Seq seq = journal.last_seq();
  journal.append_errno = 0;
  (void)server.tick();
  EXPECT_EQ(journal.refusals.size(), 2U) << "one omission for each ring";
  EXPECT_EQ(journal.last_seq(), seq + 3 + journal.refusals.size());
  EXPECT_TRUE(guest.ready());
}

TEST_F(Session, ClosingRingReceivesNoEvents) {
  ASSERT_EQ(call(dom0, wire::kSetPerms, zstrings({"/", "r0"})), "OK");
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/", "t"})), "OK");
  guest.close();
  ASSERT_EQ(write(dom0, "/a", ""), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
}

TEST_F(DeferredJournalSession, ReplyWaitsForItsOwnRecordWhenAnEarlierOneBecomesDurable) {
  send_request(dom0, wire::kWrite, zstrings({"/a"}));
  const Seq earlier = journal.last_seq();
  server.end_iteration();
  send_request(guest, wire::kWatch, zstrings({"/a", "t"}));
  server.end_iteration();
  journal.mark_durable(earlier);
  server.end_iteration();
  EXPECT_THAT(take_output(dom0), ElementsAre("OK"));
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_FALSE(guest.ready());
  journal.mark_durable(journal.last_seq());
  server.end_iteration();
  EXPECT_THAT(take_output(guest), ElementsAre("OK", "event /a t"));
}

}  // namespace
}  // namespace vxs::test
