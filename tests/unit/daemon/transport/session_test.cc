// Tests the progress recorded in a session slot while replies wait for the journal. If the daemon
// crashes at that point, each request must still get exactly one reply. Also tests what the next
// daemon concludes from the sessions that it inherits.
#include "daemon/transport/session.hh"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>

#include "store/base/unix_socket.hh"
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

class InheritedSessions : public testing::Test {
 protected:
  using Work = daemon::Work;
  static constexpr ConnectionId kRing = 9;

  InheritedSessions() {
    daemon::test::open_slot(sessions->area(), kRing, daemon::SessionKind::kRing);
  }

  /// Starts the next daemon after this one has ended with the wait status `status`.
  void restart(int status = 0, supervisor::UpdateRole update = supervisor::UpdateRole::kNone) {
    supervisor::InheritedState inherited{
        .descriptors = {}, .previous_status = status, .update = update};
    inherited.descriptors.push_back(
        {daemon::kSessionAreaName, Descriptor(::dup(sessions->area().fd()))});
    for (const auto& [number, pair] : sockets) {
      const std::string name = supervisor::client_name(number);
      inherited.descriptors.push_back({name, Descriptor(::dup(pair.local.get()))});
      supervisor_client.keep(name, pair.local.get());
    }
    sessions.reset();
    sessions = daemon::Sessions::open(supervisor_client, inherited).value();
  }
  daemon::SessionSlot& ring() { return *daemon::test::find_slot(sessions->area(), kRing); }
  daemon::CrashLedger ledger() { return sessions->area().crash_ledger(); }
  void begin_request(Work work = Work::kRequest) {
    sessions->area().begin_request(ring(), 1);
    ledger().switch_to(7, work);
  }
  /// Adds a client that has sent a byte, which the daemon has received if the client has a slot.
  daemon::SessionSlot* add_client(std::uint64_t number, bool has_slot = true) {
    const auto& pair = sockets[number] = daemon::test::make_socket_pair();
    daemon::test::write_all(pair.peer.get(), "x");
    if (!has_slot) return nullptr;
    daemon::Peer peer;
    peer.id = 100 + number;
    daemon::SessionSlot* const slot = sessions->add(peer, number);
    EXPECT_EQ(slot->receive(pair.local.get()), 1U);
    return slot;
  }
  /// Returns the numbers of the clients that were neither shut down nor released.
  std::vector<std::uint64_t> open_clients() {
    std::vector<std::uint64_t> numbers;
    for (const auto& [number, pair] : sockets) {
      const bool is_kept = supervisor_client.find_kept(supervisor::client_name(number)) >= 0;
      EXPECT_EQ(is_kept, is_connected(pair.local)) << number;
      if (is_kept) numbers.push_back(number);
    }
    return numbers;
  }

  supervisor::Client supervisor_client;
  std::map<std::uint64_t, daemon::test::SocketPair> sockets;
  std::unique_ptr<daemon::Sessions> sessions =
      daemon::Sessions::from_area(daemon::test::make_area());
};

TEST_F(InheritedSessions, KindOfExitDecidesWhetherAndWhenARequestAndItsGuestAreBlamed) {
  using enum supervisor::UpdateRole;
  struct Case {
    int status;
    bool has_faulted;
    supervisor::UpdateRole update;
    unsigned exits_until_poison, counted_exits;
  };
  for (const Case& test : {Case{SIGSEGV, true, kNone, 2, 2},
                           {SIGKILL, false, kNone, 4, 0},
                           {W_EXITCODE(1, 0), false, kNone, 2, 2},
                           {0, false, kNone, 2, 0},
                           {W_EXITCODE(supervisor::kPlannedRestartExitCode, 0), false, kNone, 2, 0},
                           {SIGSEGV, true, kFailed, 2, 0}}) {
    sessions->area().acquit_request();
    ledger().forget(7);
    for (unsigned exits = 1; exits <= test.exits_until_poison; ++exits) {
      begin_request();
      ledger().fault_flag() = test.has_faulted;
      restart(test.status, test.update);
      EXPECT_EQ(sessions->poison_ordinal(ring()), exits == test.exits_until_poison ? 1U : 0U);
    }
    EXPECT_EQ(ledger().count(7), test.counted_exits) << test.status;
  }
}

TEST_F(InheritedSessions, RequestIsAcquittedOfACrashInOtherWorkUntilThatWorkIsAbandoned) {
  for (const bool is_acquitted : {true, true, false}) {
    begin_request(Work::kCleanUp);
    restart(W_EXITCODE(1, 0));
    EXPECT_EQ(!sessions->area().crash(), is_acquitted);
  }
}

TEST_F(InheritedSessions, CrashInTheReplayOfTheInterruptedRequestCountsAgainstIt) {
  add_client(1);
  begin_request();
  restart(W_EXITCODE(1, 0));
  const auto crash_in_replay = [this](store::RequestId request, bool completes) {
    EXPECT_TRUE(sessions->begin_replay(request));
    if (completes) sessions->end_replay();
    restart(W_EXITCODE(1, 0));
    return ledger().count(7);
  };
  EXPECT_EQ(crash_in_replay({kRing, 2}, false), 1U);
  EXPECT_EQ(crash_in_replay({101, 1}, false), 1U);
  EXPECT_EQ(crash_in_replay({kRing, 1}, true), 1U);
  EXPECT_FALSE(sessions->area().crash());

  ledger().forget(7);
  begin_request();
  restart(W_EXITCODE(1, 0));
  EXPECT_EQ(crash_in_replay({kRing, 1}, false), 2U);
  EXPECT_FALSE(sessions->begin_replay({kRing, 1}));
  EXPECT_TRUE(sessions->begin_replay({101, 1}));
}

TEST_F(InheritedSessions, ClientNeedsBothItsSlotAndItsSocketUnlessItIsNew) {
  add_client(1);
  add_client(2, false);
  add_client(3);
  sockets.erase(3);
  for (const bool is_still_connected : {false, true}) {
    sessions->area().close_slot(*add_client(4));
    if (!is_still_connected) sockets.at(4).peer.reset();
    restart();
    const auto restored = sessions->take_restored_clients();
    ASSERT_EQ(restored.size(), 1U);
    EXPECT_EQ(restored[0].slot->connection(), 101U);
    const auto fresh = sessions->take_new_clients();
    EXPECT_TRUE(fresh.size() == 1 && fresh.contains(2));
    EXPECT_EQ(open_clients(), (std::vector<std::uint64_t>{1, 2}));
    EXPECT_EQ(sessions->open_count(), 2U);
    EXPECT_EQ(sessions->has_dropped_clients(), is_still_connected);
  }
}

TEST_F(InheritedSessions, LossOfTheStoreClosesAllClientsButNoRing) {
  add_client(1, false);
  for (const bool is_still_connected : {false, true}) {
    add_client(2);
    if (!is_still_connected) sockets.at(2).peer.reset();
    add_client(3);
    sockets.erase(3);
    restart();
    EXPECT_EQ(sessions->close_all_clients(), 2U);
    EXPECT_EQ(open_clients(), std::vector<std::uint64_t>{1});
    EXPECT_EQ(sessions->open_slots(), std::vector{&ring()});
    EXPECT_EQ(sessions->has_dropped_clients(), is_still_connected);
  }
}

TEST_F(InheritedSessions, UnusableAreaIsReplacedExceptInALiveUpdate) {
  const auto open = [this](int area, bool adopt_only) {
    supervisor::InheritedState inherited;
    inherited.descriptors.push_back({daemon::kSessionAreaName, Descriptor(::dup(area))});
    return daemon::Sessions::open(supervisor_client, inherited, adopt_only);
  };
  std::set<std::uint64_t> seeds{0};
  for (const int area : {-1, STDERR_FILENO}) {
    EXPECT_FALSE(open(area, true));
    const auto replaced = open(area, false).value();
    EXPECT_EQ(replaced->area().slot_count(), daemon::SessionArea::Options().slots);
    EXPECT_TRUE(seeds.insert(replaced->area().hash_seed()).second) << "the key must be secret";
  }
  EXPECT_TRUE(open(sessions->area().fd(), true));
  daemon::test::RawArea(sessions->area().fd()).control(0).selector = 2;
  EXPECT_FALSE(open(sessions->area().fd(), true));
  EXPECT_EQ(open(sessions->area().fd(), false).value()->open_count(), 0U);
}

TEST_F(InheritedSessions, SavedRingsFillOnlyANewAreaWhichThenGoesToTheSupervisor) {
  const std::string saved = sessions->save(1000).bytes;
  restart();
  EXPECT_EQ(sessions->store_area(saved, 5), 0U);
  EXPECT_FALSE(sessions->restored_from_checkpoint());
  EXPECT_EQ(supervisor_client.find_kept(daemon::kSessionAreaName), -1);
  for (const std::string& rings : {std::string(), saved}) {
    supervisor::InheritedState nothing;
    sessions = daemon::Sessions::open(supervisor_client, nothing).value();
    EXPECT_EQ(sessions->store_area(rings, 5), rings.empty() ? 0U : 1U);
    EXPECT_EQ(sessions->restored_from_checkpoint(), !rings.empty());
    EXPECT_EQ(sessions->published_seq(), rings.empty() ? 0U : 5U);
    EXPECT_EQ(supervisor_client.find_kept(daemon::kSessionAreaName), sessions->area().fd());
  }
  EXPECT_EQ(sessions->take_ring(kRing + 1, 7), nullptr);
  EXPECT_EQ(sessions->take_ring(kRing, 7), &ring());
  EXPECT_EQ(sessions->take_ring(kRing, 7), nullptr);
}

TEST(NewSessionArea, HasAsManySlotsAsTheFileSizeLimitAllowsButAtLeast32) {
  const auto slots_within = [](std::uint64_t slots) {
    const daemon::SessionArea::Options options;
    const daemon::session_layout::Geometry geometry{slots, options.output_limit, options.log_limit};
    rlimit original{};
    EXPECT_EQ(::getrlimit(RLIMIT_FSIZE, &original), 0);
    const rlimit low{geometry.size(), original.rlim_max};
    const auto handler = std::signal(SIGXFSZ, SIG_IGN);
    EXPECT_EQ(::setrlimit(RLIMIT_FSIZE, &low), 0);
    const auto area = daemon::Sessions::create_area();
    EXPECT_EQ(::setrlimit(RLIMIT_FSIZE, &original), 0);
    std::signal(SIGXFSZ, handler);
    return area ? (*area)->slot_count() : 0;
  };
  EXPECT_EQ(slots_within(1000), 512U);
  EXPECT_EQ(slots_within(32), 32U);
  EXPECT_EQ(slots_within(31), 0U);
}

}  // namespace
}  // namespace vxs::test
