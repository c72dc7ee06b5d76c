// Tests socket clients in the test process, one loop iteration at a time: accepting, scheduling,
// closing and resuming them, and the lease of an HA store.
//
// IDs such as A12 in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <gmock/gmock.h>

#include <deque>

#include "daemon/client/forwarding.hh"
#include "daemon/transport/forwarding_commands.hh"
#include "daemon/transport/quorum.hh"
#include "daemon/transport/transports.hh"
#include "store/base/env.hh"
#include "store/base/unix_socket.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/support/daemon/ring_guest.hh"
#include "tests/support/daemon/session_area.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

// Advances at each query, so that a wait with a timeout ends after a few rounds.
class HurriedClock final : public daemon::Clock {
 public:
  std::int64_t now_us = 0;
  std::int64_t wall_us() override { return now_us; }
  std::int64_t monotonic_us() override { return now_us += 100'000; }
};

class Sockets : public CoreTest {
 protected:
  struct Client {
    Descriptor fd;
    std::string unparsed{};
    bool is_closed = false;  // by the daemon
  };

  explicit Sockets(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate) : CoreTest(mode) {
    open(kArea);
  }

  void open(const daemon::SessionArea::Options& options) {
    transports.reset();
    sockets.reset();
    sessions = daemon::Sessions::from_area(daemon::test::make_area(options));
    serve();
  }
  // Replaces the transport with one that inherits the session area and the sockets.
  void restart() {
    const Descriptor area(::dup(sessions->area().fd()));
    transports.reset();
    sockets.reset();
    sessions.reset();
    supervisor::InheritedState inherited;
    for (std::size_t i = 0; i < kept_.size(); ++i) {
      inherited.descriptors.push_back(
          {.name = supervisor::client_name(i + 1), .fd = Descriptor(::dup(kept_[i].get()))});
    }
    sessions = daemon::Sessions::from_area(daemon::test::adopt(area.get()), std::move(inherited));
    serve();
  }

  Descriptor listen_at(const std::string& name, int type = SOCK_STREAM) {
    Descriptor socket = bind_unix(directory.path() + '/' + name, type).value();
    EXPECT_EQ(::listen(socket.get(), 64), 0);
    return socket;
  }
  Client& dial(const std::string& name = "socket") {
    return clients_.emplace_back(
        Client{connect_unix(directory.path() + '/' + name, SOCK_STREAM).value()});
  }
  // Adds a client as the supervisor does. Its buffer is small, so that unread output stays in the
  // daemon.
  Client& accept() {
    auto [local, peer] = daemon::test::make_socket_pair();
    const int buffer_bytes = 4096;
    EXPECT_EQ(::setsockopt(local.get(), SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(int)), 0);
    kept_.push_back(std::move(local));
    sockets->on_accepted(kept_.size(), Descriptor(::dup(kept_.back().get())));
    return clients_.emplace_back(Client{std::move(peer)});
  }
  daemon::Connection& newest_connection() { return *server.connections().rbegin()->second; }

  void iterate(int count = 1) {
    for (int i = 0; i < count; ++i) {
      loop.run_once(true);
      sockets->serve_backlog();
      transports->flush();
    }
  }
  // Returns false if the daemon would spin.
  bool loop_sleeps() {
    bool has_slept = false;
    daemon::EventHandle timer = loop.timer([&] { has_slept = true; });
    timer.enable_after(1000);
    loop.run_once(false);
    return has_slept && !transports->has_backlog();
  }

  static void send(Client& client, std::uint32_t type, std::string_view payload, int copies = 1,
                   std::uint32_t tx_id = 0) {
    std::string bytes;
    for (int i = 0; i < copies; ++i) bytes += support::RingGuest::frame(type, payload, tx_id);
    daemon::test::write_all(client.fd.get(), bytes);
  }
  // Returns the first string of each message that has arrived.
  static Texts receive(Client& client) {
    client.unparsed += daemon::test::read_all(client.fd.get());
    char byte = 0;
    client.is_closed = ::recv(client.fd.get(), &byte, 1, MSG_PEEK) == 0;
    Texts texts;
    while (true) {
      const auto frame = protocol::decode_frame(client.unparsed);
      if (frame.status != protocol::DecodeStatus::kFrame) return texts;
      texts.emplace_back(frame.payload.substr(0, frame.payload.find('\0')));
      client.unparsed.erase(0, frame.consumed);
    }
  }
  Texts receive_during(int iterations, Client& client) {
    Texts all;
    for (int i = 0; i < iterations; ++i) {
      iterate();
      for (std::string& text : receive(client)) all.push_back(std::move(text));
    }
    return all;
  }
  std::string ask(Client& client, std::uint32_t type, std::string_view payload,
                  std::uint32_t tx_id = 0) {
    send(client, type, payload, 1, tx_id);
    const Texts texts = receive_during(4, client);
    return texts.empty() ? "no reply" : texts.front();
  }
  bool is_served(Client& client) {
    return ask(client, wire::kGetDomainPath, zstrings({"1"})) == "/local/domain/1";
  }
  // Returns a client that has sent `count` requests with replies of 4 KB.
  Client& request_large_replies(int count) {
    Client& client = accept();
    EXPECT_EQ(ask(client, wire::kWrite, zstrings({"/large"}) + large_value), "OK");
    send(client, wire::kRead, zstrings({"/large"}), count);
    iterate(count);
    return client;
  }

  static constexpr daemon::SessionArea::Options kArea{
      .slots = 64, .output_limit = 1U << 20, .log_limit = 1U << 18};
  const std::string large_value = std::string(4000, 'v');
  support::TempDir directory;
  Descriptor listener = listen_at("socket");
  daemon::EventLoop loop;
  HurriedClock hurried_clock;
  supervisor::Client no_supervisor;
  std::unique_ptr<daemon::Lease> lease;
  std::unique_ptr<daemon::Sessions> sessions;
  std::optional<daemon::SocketServer> sockets;
  std::optional<daemon::Transports> transports;

 private:
  void serve() {
    sockets.emplace(loop, server, listener.get(), *sessions, lease.get());
    transports.emplace(daemon::Transports::Dependencies{loop, hurried_clock, server, journal,
                                                        *sessions, *sockets, nullptr, lease.get(),
                                                        no_supervisor});
    sockets->resume({});
    transports->start();
  }

  std::deque<Client> clients_;
  std::vector<Descriptor> kept_;  // the daemon's ends, as the supervisor keeps them
};

// --- accepting -------------------------------------------------------------------

TEST_F(Sockets, DaemonAcceptsOnlyWithoutSupervisorAndOnTheCurrentListener) {
  const Descriptor second = listen_at("second"), third = listen_at("third");
  EXPECT_FALSE(is_served(dial()));
  sockets->listen_on(second.get());
  Client& waiting = dial("second");
  EXPECT_FALSE(is_served(waiting));
  sockets->accept_directly();
  EXPECT_THAT(receive_during(4, waiting), SizeIs(1));
  sockets->listen_on(third.get());
  EXPECT_TRUE(is_served(dial("third")));
  EXPECT_FALSE(is_served(dial("second")));
  EXPECT_TRUE(is_served(waiting));
  EXPECT_THAT(observer.warnings, IsEmpty());
}

TEST_F(Sockets, StoppingDaemonTakesNoClientsOrRequestsButSendsItsOutput) {
  sockets->accept_directly();
  Client& idle = accept();
  Client& slow = request_large_replies(10);
  Client& pipelining = accept();
  send(pipelining, wire::kRead, zstrings({"/"}), 100);
  loop.run_once(true);
  transports->stop_reading();
  const auto requests = sockets->request_count();
  EXPECT_FALSE(is_served(idle));
  EXPECT_FALSE(is_served(dial()));
  sockets->accept_directly();
  EXPECT_FALSE(is_served(accept()));
  EXPECT_EQ(server.connection_count(), 3U);
  EXPECT_EQ(receive_during(30, slow), Texts(10, large_value));
  EXPECT_EQ(sockets->request_count(), requests);
  EXPECT_TRUE(loop_sleeps());
}

TEST_F(Sockets, ExcessClientsWaitInTheListenQueueOrAreClosed) {
  open({.slots = 16, .output_limit = 1U << 20, .log_limit = 1U << 18});
  sockets->accept_directly();
  std::vector<Client*> served;
  for (std::uint32_t i = 0; i < sessions->max_clients(); ++i) {
    served.push_back(&dial());
    ASSERT_TRUE(is_served(*served.back()));
  }
  Client& waiting = dial();
  EXPECT_FALSE(is_served(waiting));
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("(connected clients: 12); retrying every")));
  served.front()->fd.reset();
  EXPECT_TRUE(support::eventually([&] { return !receive_during(1, waiting).empty(); }));

  // The supervisor's clients may take every slot but those of the host's rings.
  observer.warnings.clear();
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(is_served(accept()));
  Client& rejected = accept();
  (void)receive(rejected);
  EXPECT_TRUE(rejected.is_closed);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("no free connection slot")));
  EXPECT_EQ(server.connection_count(), 14U);
}

// --- identity and restarts -------------------------------------------------------

auto identity_of(const daemon::Peer& peer) {
  return std::tuple(peer.id, peer.caller.domid, peer.caller.privileged, peer.pid, peer.uid,
                    peer.command, peer.features, peer.ring, peer.host);
}

TEST_F(Sockets, ClientIsIdentifiedAtItsFirstRequestAndKeepsItsIdentityAfterARestart) {
  daemon::Peer expected;
  expected.id = server.next_connection_id();
  expected.pid = ::getpid();
  expected.uid = ::geteuid();
  Client& client = accept();
  EXPECT_EQ(identity_of(newest_connection().peer()), identity_of(expected));
  expected.command = process::read_command_name(::getpid());
  process::CommandNameReader parent_names;
  const std::string parent = process::describe_parent(::getpid(), ::geteuid(), parent_names);
  for (int run = 0; run < 2; ++run) {
    ASSERT_TRUE(is_served(client));
    EXPECT_EQ(identity_of(newest_connection().peer()), identity_of(expected));
    EXPECT_EQ(newest_connection().origin().started_by, parent);
    restart();
  }
  (void)accept();
  restart();
  EXPECT_EQ(newest_connection().peer().command, expected.command) << "it may have watches";
}

TEST_F(Sockets, RestartResumesOutputRequestsAndTransactionsWithoutNewInput) {
  Client& slow = request_large_replies(10);
  Client& pipelining = accept();
  const auto id = static_cast<std::uint32_t>(
      std::stoul(ask(pipelining, wire::kTransactionStart, zstrings({""}))));
  send(pipelining, wire::kWrite, zstrings({"/a"}) + "1", 100, id);
  iterate();
  restart();
  EXPECT_EQ(receive_during(100, pipelining), Texts(100, "OK"));
  EXPECT_TRUE(loop_sleeps());
  EXPECT_EQ(receive_during(30, slow), Texts(10, large_value));
  EXPECT_EQ(ask(pipelining, wire::kTransactionStart, zstrings({""})), std::to_string(id + 1));
  EXPECT_EQ(ask(pipelining, wire::kTransactionEnd, zstrings({"T"}), id), "OK");
  EXPECT_EQ(ask(slow, wire::kRead, zstrings({"/a"})), "1");
  EXPECT_TRUE(loop_sleeps());
}

TEST_F(Sockets, RestartClosesOnlyTheClientWhoseInputPositionIsUnknown) {
  Client& damaged = accept();
  Client& intact = accept();
  ASSERT_TRUE(is_served(damaged) && is_served(intact));
  daemon::test::RawArea(sessions->area().fd()).control(0).peek_base -= 1;
  restart();
  (void)receive(damaged);
  EXPECT_TRUE(damaged.is_closed);
  EXPECT_THAT(observer.errors, ElementsAre(HasSubstr("cannot determine how much input")));
  EXPECT_EQ(sessions->open_count(), 1U);
  EXPECT_EQ(server.connection_count(), 1U);
  EXPECT_TRUE(is_served(intact));
}

// --- scheduling ------------------------------------------------------------------

TEST_F(Sockets, A11_FloodsShareBoundedIterationsAndDoNotDelayAQuietClient) {
  constexpr std::size_t kRequests = 60;
  Client& quiet = accept();
  for (const std::size_t flooders : {1U, 5U, 40U}) {
    std::vector<std::pair<Client*, std::size_t>> floods(flooders);
    for (auto& [client, replies] : floods) {
      client = &accept();
      send(*client, wire::kRead, zstrings({"/"}), kRequests);
    }
    const std::uint64_t first = sockets->request_count();
    iterate();
    EXPECT_LE(sockets->request_count() - first, 32 + flooders);
    std::size_t iterations = 0;
    for (std::size_t least = 0; least < kRequests; ++iterations) {
      ASSERT_LT(iterations, flooders * kRequests / 2) << "each should serve several requests";
      const std::uint64_t before = sockets->request_count();
      send(quiet, wire::kRead, zstrings({"/"}));
      iterate();
      ASSERT_THAT(receive(quiet), SizeIs(1));
      ASSERT_LE(sockets->request_count() - before, 20U);
      std::size_t most = 0;
      least = kRequests;
      for (auto& [client, replies] : floods) {
        replies += receive(*client).size();
        least = std::min(least, replies);
        most = std::max(most, replies);
      }
      ASSERT_LE(most - least, kRequests / 2);
    }
    EXPECT_EQ(sockets->request_count() - first, flooders * kRequests + iterations);
    for (auto& [client, replies] : floods) {
      EXPECT_TRUE(is_served(*client));
      client->fd.reset();
    }
    iterate(2);
    EXPECT_EQ(server.connection_count(), 1U);
  }
  EXPECT_EQ(sockets->request_count(), server.counters().requests);
}

TEST_F(Sockets, J14_ClientThatDoesNotReadIsNotReadAndDoesNotWakeTheLoop) {
  Client& client = request_large_replies(100);
  const daemon::Outbox& outbox = newest_connection().outbox;
  EXPECT_GE(outbox.unsent_bytes(), daemon::kMaxUnsent);
  EXPECT_LT(outbox.unsent_bytes(), daemon::kMaxUnsent + 4016);
  send(client, wire::kRead, zstrings({"/large"}));
  iterate();
  EXPECT_TRUE(loop_sleeps());
  EXPECT_EQ(receive_during(250, client), Texts(101, large_value));
  EXPECT_TRUE(loop_sleeps());
  EXPECT_LT(daemon::test::allocated_pages(sessions->area().fd()), 30U) << "the burst is freed";
}

TEST_F(Sockets, UpdateExecutesTheRequestsThatWereReadButReadsNoMore) {
  Client& client = request_large_replies(100);
  ASSERT_LT(server.counters().requests, 101U);
  send(client, wire::kRead, zstrings({"/large"}));
  transports->finish_backlog();
  EXPECT_EQ(server.counters().requests, 101U);
  EXPECT_FALSE(transports->has_backlog());
}

// --- closing ---------------------------------------------------------------------

TEST_F(Sockets, A12_HalfClosedClientGetsAllRepliesWithoutWakingTheLoop) {
  Client& client = request_large_replies(10);
  ASSERT_EQ(::shutdown(client.fd.get(), SHUT_WR), 0);
  iterate(2);
  EXPECT_TRUE(loop_sleeps());
  EXPECT_EQ(receive_during(30, client), Texts(10, large_value));
  EXPECT_TRUE(client.is_closed);
}

TEST_F(Sockets, A12_ClosingFreesEverythingAfterExecutingTheRequests) {
  Client& client = accept();
  ASSERT_EQ(ask(client, wire::kWatch, zstrings({"/a", "t"})), "OK");
  ASSERT_EQ(ask(client, wire::kTransactionStart, zstrings({""})), "1");
  send(client, wire::kWrite, zstrings({"/a"}), 100);
  iterate();
  client.fd.reset();
  iterate(30);
  EXPECT_EQ(server.counters().commits, 100U);
  EXPECT_FALSE(sockets->has_clients());
  EXPECT_EQ(server.connection_count() + server.branch_count() + sessions->open_count(), 0U);
  EXPECT_THAT(domains.state().connections, IsEmpty()) << "the journal must drop the watch";
  EXPECT_TRUE(loop_sleeps());
}

TEST_F(Sockets, A7_OversizedRequestClosesTheConnectionAfterTheEarlierReplies) {
  for (const int earlier : {0, 1, 40}) {
    Client& client = accept();
    send(client, wire::kMkdir, zstrings({"/a"}), earlier);
    send(client, wire::kWrite, std::string(protocol::kMaxPayload + 1, 'x'));
    EXPECT_THAT(receive_during(10, client), testing::AllOf(SizeIs(earlier), Each("OK")));
    EXPECT_TRUE(client.is_closed);
    EXPECT_FALSE(sockets->has_clients());
  }
}

TEST_F(Sockets, ClientWhoseReplyCannotBeStoredIsClosed) {
  open({.slots = 8, .output_limit = daemon::session_layout::kMinLimit, .log_limit = 1U << 18});
  Client& other = accept();
  Client& client = request_large_replies(30);
  (void)receive(client);
  EXPECT_TRUE(client.is_closed) << "it would wait for the reply indefinitely";
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("out of memory with")));
  EXPECT_TRUE(is_served(other));
}

// Replacing the memfd with /dev/null makes fallocate() fail.
TEST_F(Sockets, RequestThatCannotBeStoredIsReadOnceMemoryIsAvailable) {
  Client& client = accept();
  const int area = sessions->area().fd();
  const Descriptor saved(::dup(area)), null(::open("/dev/null", O_RDWR | O_CLOEXEC));
  ASSERT_GE(::dup2(null.get(), area), 0);
  EXPECT_EQ(ask(client, wire::kWrite, zstrings({"/a"}) + large_value), "no reply");
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("out of memory; retrying every 100 ms")));
  int sleeps = 0;
  for (int i = 0; i < 20; ++i) sleeps += loop_sleeps() ? 1 : 0;
  EXPECT_GE(sleeps, 3) << "only the retries may wake the loop";
  ASSERT_GE(::dup2(saved.get(), area), 0);
  EXPECT_TRUE(support::eventually([&] { return receive_during(1, client) == Texts{"OK"}; }));
}

// --- HA store --------------------------------------------------------------------

class LeasedSockets : public Sockets {
 protected:
  LeasedSockets() : Sockets(FakeJournal::Mode::kDeferred) {
    const Descriptor lease_listener = listen_at(daemon::kLeaseSocketName, SOCK_SEQPACKET);
    lease = daemon::Lease::connect(directory.path()).value();
    replicator.reset(::accept4(lease_listener.get(), nullptr, nullptr, SOCK_NONBLOCK));
    daemon::add_forwarding_commands(server, *env_);
    open(kArea);
    grant(0);
    iterate();
  }

  void grant(Seq seq, std::int64_t expiry_us = std::numeric_limits<std::int64_t>::max()) {
    const daemon::LeaseMessage message{.seq = seq, .expiry_us = expiry_us};
    ASSERT_EQ(::send(replicator.get(), &message, sizeof message, 0), ssize_t{sizeof message});
  }
  std::vector<Seq> awaited_records() {
    std::vector<Seq> seqs;
    for (Seq seq = 0; ::recv(replicator.get(), &seq, sizeof seq, 0) > 0;) seqs.push_back(seq);
    return seqs;
  }
  Client& forward() {
    Client& client = accept();
    EXPECT_EQ(ask(client, wire::kControl, forward_request), std::to_string(journal.durable_seq()));
    return client;
  }

  const std::string forward_request = client::format_forward_request(
      {.host = "host2", .pid = 12, .uid = 34, .command = "xl", .started_by = "sshd"});
  Descriptor replicator;

 private:
  std::unique_ptr<Env> env_ = make_posix_env();
};

TEST_F(LeasedSockets, ReplyAndNextRequestWaitForTheQuorumWithoutWakingTheLoop) {
  Client& client = accept();
  send(client, wire::kWrite, zstrings({"/a"}), 2);
  iterate();
  ASSERT_EQ(::shutdown(client.fd.get(), SHUT_WR), 0);
  (void)awaited_records();
  for (Seq seq = 1; seq <= 2; ++seq) {
    EXPECT_THAT(receive_during(3, client), IsEmpty());
    EXPECT_TRUE(loop_sleeps());
    EXPECT_EQ(journal.last_seq(), seq);
    EXPECT_EQ(sessions->published_seq(), seq - 1);
    grant(seq);
    EXPECT_THAT(receive_during(3, client), ElementsAre("OK"));
  }
  EXPECT_THAT(awaited_records(), ElementsAre(2)) << "each record is announced once";
  EXPECT_TRUE(client.is_closed);
}

TEST_F(LeasedSockets, NothingIsSentWithoutALeaseAndEverythingAfterItsRenewal) {
  Client& client = accept();
  Client& invalid = accept();
  grant(0, 1);
  iterate();
  EXPECT_FALSE(is_served(client));
  EXPECT_TRUE(loop_sleeps());
  send(invalid, wire::kRead, zstrings({"/"}));
  send(invalid, wire::kWrite, std::string(protocol::kMaxPayload + 1, 'x'));
  EXPECT_THAT(receive_during(3, invalid), IsEmpty());
  EXPECT_TRUE(invalid.is_closed);
  grant(0);
  EXPECT_THAT(receive_during(3, client), SizeIs(1));
  EXPECT_TRUE(loop_sleeps());
}

TEST_F(LeasedSockets, SyncWaitsTwoSecondsForTheQuorumUnlessTheJournalIsFailing) {
  Client& client = accept();
  ASSERT_EQ(ask(client, wire::kWrite, zstrings({"/a"})), "no reply");
  EXPECT_FALSE(transports->sync_and_flush());
  EXPECT_NEAR(static_cast<double>(std::exchange(hurried_clock.now_us, 0)), 2e6, 2e5);
  journal.append_errno = EIO;
  ASSERT_FALSE(journal.probe());
  EXPECT_FALSE(transports->sync_and_flush());
  journal.append_errno = 0;
  ASSERT_TRUE(journal.probe());
  grant(1);
  EXPECT_TRUE(transports->sync_and_flush());
  EXPECT_THAT(receive(client), ElementsAre("OK"));
  EXPECT_LT(hurried_clock.now_us, 500'000);
}

TEST_F(LeasedSockets, StartWaitsForALeaseThatCoversExactlyTheLocalJournal) {
  const auto await = [&] {
    const auto result = daemon::await_quorum(*lease, journal, hurried_clock, no_supervisor);
    return result ? "" : result.error().message;
  };
  ASSERT_TRUE(server.record_start("boot", 1, "test"));
  (void)awaited_records();
  grant(0);
  grant(1);
  EXPECT_EQ(await(), "");
  EXPECT_EQ(journal.durable_seq(), 1U);
  EXPECT_THAT(awaited_records(), ElementsAre(1));
  grant(2);
  EXPECT_THAT(await(), HasSubstr("different stores"));
  for (const std::size_t size :
       {sizeof(daemon::LeaseMessage) - 1, sizeof(daemon::LeaseMessage) + 1, std::size_t{1}}) {
    daemon::test::write_all(replicator.get(), std::string(size, '\0'));
    EXPECT_THAT(await(), HasSubstr("invalid lease message"));
  }
  replicator.reset();
  for (const int earlier_error : {EAGAIN, EINTR}) {
    errno = earlier_error;
    ASSERT_FALSE(lease->receive());
  }
  EXPECT_THAT(await(), HasSubstr("lost the connection"));
  EXPECT_FALSE(daemon::Lease::connect(directory.path()));
}

TEST_F(LeasedSockets, ForwardedClientKeepsTheIdentityFromItsFirstRequest) {
  daemon::Peer expected;
  expected.id = server.next_connection_id();
  expected.pid = 12;
  expected.uid = 34;
  expected.command = "xl";
  expected.host = "host2";
  Client& client = forward();
  EXPECT_EQ(identity_of(newest_connection().peer()), identity_of(expected));
  EXPECT_EQ(newest_connection().origin().started_by, "sshd");
  EXPECT_EQ(newest_connection().describe(), "dom0 connection 1 (pid 12 xl on host2)");
  restart();
  EXPECT_EQ(ask(client, wire::kControl, forward_request), "EINVAL");
  EXPECT_EQ(identity_of(newest_connection().peer()), identity_of(expected));
  EXPECT_EQ(newest_connection().origin().started_by, "") << "the pid is not on this host";
}

TEST_F(LeasedSockets, OnlyAValidFirstControlRequestForwardsAClient) {
  const auto is_forwarded_by = [&](std::uint32_t type, const std::string& payload) {
    EXPECT_NE(ask(accept(), type, payload), "0");
    return newest_connection().peer().is_forwarded();
  };
  EXPECT_FALSE(is_forwarded_by(wire::kGetDomainPath, forward_request));
  EXPECT_FALSE(is_forwarded_by(wire::kControl, zstrings({client::kForwardCommand})));
}

TEST_F(Sockets, ClientCannotClaimAnotherIdentityOutsideAnHaStore) {
  const std::string payload =
      client::format_forward_request({.host = "host2", .command = "xl", .started_by = ""});
  EXPECT_EQ(ask(accept(), wire::kControl, payload), "EINVAL");
  EXPECT_FALSE(newest_connection().peer().is_forwarded());
}

TEST_F(LeasedSockets, ForwardedClientMayOnlyRunCommandsThatDoNotAffectTheHost) {
  server.control().add("vxs-history", {.parameters = "", .run = [](auto) { return "OK"; }});
  Client& client = forward();
  for (const char* command : {"help", "check", "vxs-quota", client::kPositionCommand})
    EXPECT_NE(ask(client, wire::kControl, zstrings({command})), "EACCES") << command;
  for (const char* command : {"vxs-history", "quota", "print", "live-update"}) {
    EXPECT_EQ(ask(client, wire::kControl, zstrings({command})), "EACCES") << command;
    grant(journal.last_seq());
    iterate();
  }
}

TEST_F(LeasedSockets, ShutdownDismissesOnlyForwardedClientsThatAwaitNoReply) {
  Client& local = accept();
  Client& idle = forward();
  Client& writer = forward();
  ASSERT_EQ(ask(writer, wire::kWrite, zstrings({"/a"})), "no reply");
  transports->stop_reading();
  send(idle, wire::kWrite, zstrings({"/b"}) + large_value, 3);
  EXPECT_TRUE(sockets->dismiss_forwarded_clients());
  const std::string event =
      support::RingGuest::frame(wire::kWatchEvent, zstrings({client::kShutdownEvent, ""}));
  EXPECT_EQ(daemon::test::read_all(idle.fd.get()), event);
  EXPECT_THAT(receive(idle), IsEmpty());
  EXPECT_TRUE(idle.is_closed);
  EXPECT_FALSE(sockets->dismiss_forwarded_clients());
  grant(1);
  EXPECT_THAT(receive_during(2, writer), ElementsAre("OK"));
  EXPECT_TRUE(sockets->dismiss_forwarded_clients());
  (void)receive(local);
  EXPECT_FALSE(local.is_closed);
  restart();
  iterate(3);
  EXPECT_EQ(head.tree().find("/b"), nullptr) << "the proxy repeats the request elsewhere";
}

}  // namespace
}  // namespace vxs::test
