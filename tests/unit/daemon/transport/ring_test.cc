// Tests the lifecycle of a ring: attaching, serving, resetting and detaching.
//
// IDs such as A15 in test names refer to docs/internals/conformance.md.
#include <cerrno>

#include "tests/unit/daemon/transport/ring_fixture.hh"

namespace vxs::test {
namespace {

using daemon::kFeatureError;
using daemon::kFeatureReconnect;
using daemon::kOfferedFeatures;

TEST_F(RingTest, A15_ServesRequestsOverRing) {
  Guest& guest = introduce(1);
  EXPECT_EQ(write(guest, "/a", "value"), "OK");
  EXPECT_EQ(read(guest, "/a"), "value");
  EXPECT_EQ(read(guest, "/b"), "ENOENT");
}

TEST_F(RingTest, F2_IntroductionZeroesIndicesAndPublishesFeatures) {
  Guest& guest = create(1);
  for (const auto offset : {protocol::kRingReqCons, protocol::kRingReqProd, protocol::kRingRspCons,
                            protocol::kRingRspProd}) {
    page(guest).store(offset, 77);
  }
  introduce(1);
  for (const auto offset : {protocol::kRingReqCons, protocol::kRingReqProd, protocol::kRingRspCons,
                            protocol::kRingRspProd}) {
    EXPECT_EQ(page(guest).load(offset), 0U);
  }
  EXPECT_EQ(page(guest).features(), 15U);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(RingTest, A19_PublishesPerDomainFeatures) {
  EXPECT_EQ(page(introduce(1, StartMode::kFresh, kFeatureError)).features(), 2U);
}

TEST_F(RingTest, A19_RestartOnlyAddsFeatures) {
  Guest& guest = create(1);
  page(guest).set_features(16 | kFeatureError);
  introduce(1, StartMode::kResumed, kFeatureReconnect);
  EXPECT_EQ(page(guest).features(), 16U | kFeatureError | kFeatureReconnect);
}

TEST_F(RingTest, AttachDoesNotModifyPage) {
  Guest& guest = create(1);
  for (auto& byte : guest.memory->bytes) byte = std::byte{0xa5};
  ASSERT_TRUE(rings.attach(1, guest.port, false));
  run_until_idle();  // the new binding's initial event arrives before serve() is called
  for (const auto byte : guest.memory->bytes) ASSERT_EQ(byte, std::byte{0xa5});
}

TEST_F(RingTest, A22_FailedAttachReportsErrorAndLeaksNothing) {
  create(1);
  xen.map_errno = EINVAL;
  const auto unmapped = rings.attach(1, 11, true);
  EXPECT_EQ(unmapped.error().code, EINVAL);
  EXPECT_EQ(rings.ring_count(), 0U);
  xen.map_errno = 0;
  for (const int code : {EINVAL, ESRCH, ENOENT, ENOMEM, ENOSPC, EMFILE}) {
    xen.bind_errno = code;
    const auto unbound = rings.attach(1, 11, true);
    EXPECT_EQ(unbound.error().code, code);
  }
  EXPECT_EQ(rings.ring_count(), 0U);
  EXPECT_EQ(xen.mapped_pages, 0);
  EXPECT_EQ(xen.bound_port_count(), 0U);
  xen.bind_errno = 0;
  EXPECT_EQ(rings.attach(1, 11, true), 11U);
  EXPECT_EQ(rings.attach(1, 11, true).error().code, EBUSY) << "the ring is already attached";
}

TEST_F(RingTest, A23_PortInPageOverridesPortFromIntroduce) {
  Guest& guest = create(1);
  xen.at(1).channels[99] = 0;
  page(guest).set_evtchn_port(99);
  EXPECT_EQ(rings.attach(1, guest.port, true), 99U);
  rings.detach(1);
  EXPECT_EQ(rings.attach(1, guest.port, false), guest.port);
}

TEST_F(RingTest, A21_IntroductionCompletesPendingReconnect) {
  Guest& guest = create(1);
  page(guest).set_connection(1);
  introduce(1);
  EXPECT_EQ(page(guest).connection(), 0U);
  EXPECT_GE(xen.at(1).notification_count, 1U);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(RingTest, A24_StoreDomainRingIsServedAsPrivilegedRing) {
  Guest& kernel = create(0);
  xen.host_port = kernel.port;
  ASSERT_TRUE(rings.attach_store_ring(0));
  EXPECT_EQ(rings.attach_store_ring(0).error(), EBUSY);
  kernel.connection = &connect(0);
  rings.serve(0, *kernel.connection, StartMode::kFresh);
  EXPECT_EQ(xen.at(0).notification_count, 1U) << "the kernel waits for the first event";
  EXPECT_EQ(call(kernel, wire::kGetDomainPath, zstrings({"3"})), "/local/domain/3");
  EXPECT_EQ(call(kernel, wire::kIsDomainIntroduced, zstrings({"0"})), "T")
      << "the ring should be privileged";
}

TEST_F(RingTest, A20_ReconnectResetsSession) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/w", "t"})), "OK");
  ASSERT_EQ(call(guest, wire::kTransactionStart, zstrings({""})), "1");
  run_until_idle();
  // Leave a partial request and unread replies in the ring, with non-zero indices.
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kWrite, std::string(2000, 'x')));
  signal(guest);
  run_until_idle();
  ASSERT_EQ(server.branch_count(), 1U);
  const auto before = xen.at(1).notification_count;
  page(guest).set_connection(1);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).connection(), 0U);
  EXPECT_GT(xen.at(1).notification_count, before);
  for (const auto offset : {protocol::kRingReqCons, protocol::kRingReqProd, protocol::kRingRspCons,
                            protocol::kRingRspProd}) {
    EXPECT_EQ(page(guest).load(offset), 0U);
  }
  EXPECT_EQ(server.watches().size(), 0U);
  EXPECT_EQ(server.branch_count(), 0U);
  guest.ring->clear_buffer();
  guest.received.clear();
  EXPECT_EQ(write(guest, "/w", "1"), "OK");
  EXPECT_EQ(write(other, "/w", "2"), "OK");
  EXPECT_EQ(take_messages(guest), Texts{}) << "the watch should have been removed";
}

TEST_F(RingTest, A20_ChecksForReconnectBeforeReadingOrWriting) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/w", "t"})), "OK");
  run_until_idle();
  drain(guest);
  // The ring still contains a request from before the reconnect, and an event is about to be sent
  // to it.
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kWrite, zstrings({"/old"})));
  page(guest).set_connection(1);
  const auto replies = [&] {
    return std::string(reinterpret_cast<const char*>(guest.memory->bytes.data()) + 1024, 1024);
  };
  const std::string before = replies();
  ASSERT_EQ(write(other, "/w", "1"), "OK");
  run_until_idle();
  EXPECT_EQ(page(guest).load(protocol::kRingRspProd), 0U);
  EXPECT_TRUE(replies() == before);
  EXPECT_EQ(page(guest).connection(), 0U)
      << "the reconnect should be detected before the event is written";
  EXPECT_EQ(read(other, "/old"), "ENOENT");
}

TEST_F(RingTest, A20_IgnoresReconnectWithoutFeature) {
  Guest& guest = introduce(1, StartMode::kFresh, kFeatureError);
  page(guest).set_connection(1);
  EXPECT_EQ(read(guest, "/"), "");
  EXPECT_EQ(page(guest).connection(), 1U);
}

TEST_F(RingTest, F3_ReintroductionResetsRingAndUsesNewPort) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kWrite, std::string(2000, 'x')));
  signal(guest);
  run_until_idle();
  xen.at(1).channels[50] = 0;
  server.reset_ring(*guest.connection);
  rings.reintroduce(1, 50);
  EXPECT_EQ(xen.at(1).channels[guest.port], 0U) << "the old port should be unbound";
  guest.port = 50;
  guest.ring->clear_buffer();
  EXPECT_EQ(page(guest).load(protocol::kRingReqCons), 0U);
  EXPECT_EQ(read(guest, "/"), "") << "the partial request should be discarded";
  EXPECT_EQ(page(guest).features(), 15U);
}

TEST_F(RingTest, F3_PeriodicScanServesRingAfterBindFailure) {
  Guest& guest = introduce(1);
  server.reset_ring(*guest.connection);
  rings.reintroduce(1, 4711);
  EXPECT_EQ(observer.warnings.size(), 1U);
  run_until_idle();
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/"})));
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{}) << "the request cannot be signalled without a port";
  rings.scan(1);
  run_until_idle();
  EXPECT_EQ(take_messages(guest).size(), 1U);
}

TEST_F(RingTest, A25_RestartResumesAtCurrentIndices) {
  Guest& guest = introduce(1);
  ASSERT_EQ(write(guest, "/a", "1"), "OK");
  // While the daemon is down, the guest sends a request and its signal is lost.
  release(guest);
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/a"})));
  signal(guest);
  introduce(1, StartMode::kResumed);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"1"});
}

TEST_F(RingTest, A25_PartlyWrittenRequestSurvivesRestart) {
  Guest& guest = introduce(1);
  const std::string request = support::RingGuest::frame(wire::kRead, zstrings({"/none"}));
  guest.ring->write_to_ring(request.substr(0, request.size() - 2));
  signal(guest);
  run_until_idle();
  release(guest);
  introduce(1, StartMode::kResumed);
  guest.ring->write_to_ring(request.substr(request.size() - 2));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"ENOENT"});
}

TEST_F(RingTest, DetachUnbindsAndUnmaps) {
  Guest& guest = introduce(1);
  release(guest);
  EXPECT_EQ(xen.mapped_pages, 0);
  EXPECT_EQ(xen.bound_port_count(), 0U);
  rings.detach(1);  // these calls have no effect on a detached ring
  rings.set_throttled(1, true);
  rings.reintroduce(1, 5);
  run_until_idle();
  introduce(1);
  EXPECT_EQ(read(guests.at(1), "/"), "");
}

TEST_F(RingTest, F7_ReportsDomainExceptionOncePerIteration) {
  int calls = 0;
  ASSERT_TRUE(rings.watch_domains([&] { ++calls; }));
  EXPECT_EQ(rings.watch_domains([] {}).error(), EEXIST);
  calls = 0;
  iterate();
  EXPECT_EQ(calls, 0);
  for (int i = 1; i <= 3; ++i) {
    xen.raise_domain_exception();
    xen.raise_domain_exception();
    iterate();
    EXPECT_EQ(calls, i);
    iterate();
    EXPECT_EQ(calls, i);
  }
}

// Regression test: at start-up, the daemon missed a domain that was destroyed after the domains
// were listed but before VIRQ_DOM_EXC was bound.
TEST_F(RingTest, Bug_ScansDomainsAfterBindingVirq) {
  xen.raise_domain_exception();  // lost, because the VIRQ is not bound yet
  int calls = 0;
  ASSERT_TRUE(rings.watch_domains([&] { ++calls; }));
  EXPECT_EQ(calls, 1);
}

// J22, XSA-233, XSA-425: a request may detach its own ring or that of another domain.
TEST_F(RingTest, J22_RequestMayDetachItsOwnRing) {
  Guest& guest = introduce(1);
  observer.interrupt([&] { rings.detach(1); });
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kTransactionStart, zstrings({""})) +
                            support::RingGuest::frame(wire::kTransactionStart, zstrings({""})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 1U);
  EXPECT_EQ(rings.ring_count(), 0U);
  EXPECT_EQ(xen.mapped_pages, 0)
      << "the page must be unmapped immediately, not at the end of the turn";
}

TEST_F(RingTest, J22_RequestMayDetachRingThatAwaitsItsTurn) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  observer.interrupt([&] { rings.detach(2); });
  for (Guest* sender : {&guest, &other}) {
    sender->ring->write_to_ring(support::RingGuest::frame(wire::kTransactionStart, zstrings({""})));
    signal(*sender);
  }
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 1U);
  EXPECT_EQ(take_messages(guest).size(), 1U);
}

TEST_F(RingTest, J22_RequestMayReplaceItsOwnRing) {
  Guest& guest = introduce(1);
  daemon::Connection& new_connection = connect(1);
  observer.interrupt([&] {
    rings.detach(1);
    ASSERT_TRUE(rings.attach(1, guest.port, false));
    rings.serve(1, new_connection, StartMode::kFresh);
  });
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kTransactionStart, zstrings({""})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(rings.ring_count(), 1U);
  EXPECT_EQ(take_messages(guest), Texts{}) << "the reply must not be sent to the new ring";
  server.remove_connection(*guest.connection);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(RingTest, J22_RequestMayReintroduceItsOwnDomain) {
  Guest& guest = introduce(1);
  xen.at(1).channels[50] = 0;
  observer.interrupt([&] { rings.reintroduce(1, 50); });
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kTransactionStart, zstrings({""})) +
                            support::RingGuest::frame(wire::kRead, zstrings({"/b"})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 1U) << "requests from before the reset should be discarded";
  guest.port = 50;
  (void)take_messages(guest);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(RingTest, OutageGivesTheCauseAndTheTimeOfTheFirstFailure) {
  const auto outage = [this](DomId domid) -> std::string {
    const auto found = rings.outage(domid);
    if (!found) return "none";
    return fmt::format("{} since {}: {}", found->disabled ? "disabled" : "unattached",
                       found->since_us / 1'000'000, found->cause);
  };
  Guest& guest = create(1);
  clock.now_us = 2'000'000;
  EXPECT_EQ(outage(1), "unattached since 1: unknown event channel");
  xen.map_errno = EPERM;
  ASSERT_FALSE(rings.attach(1, guest.port, true));
  ASSERT_FALSE(rings.attach_store_ring(0));
  EXPECT_EQ(outage(1), "unattached since 2: cannot map the ring page: Operation not permitted");
  EXPECT_TRUE(outage(0).starts_with("unattached since 2: cannot map the ring page or read"));
  clock.now_us = 3'000'000;
  xen.map_errno = 0;
  ASSERT_FALSE(rings.attach(1, 99, true));
  EXPECT_EQ(outage(1), "unattached since 2: cannot bind event channel 99: Invalid argument");
  introduce(1);
  EXPECT_EQ(outage(1), "none");
  server.disable_ring(*guest.connection);
  EXPECT_EQ(outage(1), "disabled since 1: protocol violation before the daemon last restarted");
  server.reset_ring(*guest.connection);
  page(guest).store(protocol::kRingReqProd, 5000);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(outage(1), "disabled since 3: invalid request indices");
  release(guest);
  EXPECT_EQ(outage(1), "unattached since 1: unknown event channel");
}

TEST_F(RingTest, HandoverPassesOnUnfinishedMessagesAndUnmasksThePorts) {
  using store::migration::LiveConnection;
  ASSERT_TRUE(rings.watch_domains([] {}));
  Guest& busy = introduce(1);
  Guest& idle = introduce(2);
  Guest& unbound = introduce(3);
  ASSERT_TRUE(rings.attach(4, create(4).port, true));  // not served yet
  rings.reintroduce(3, 4711);
  const std::string value(2000, 'v');
  ASSERT_EQ(write(busy, "/a", value), "OK");
  const std::string read_request = support::RingGuest::frame(wire::kRead, zstrings({"/a"}));
  const std::string reply = support::RingGuest::frame(wire::kRead, value);
  busy.ring->write_to_ring(read_request + read_request + reply.substr(0, 500));
  signal(busy);
  run_until_idle();
  signal(idle);
  loop.run_once(true);
  const auto port_of = [this](const Guest& guest) {
    return xen.at(guest.domid).channels.at(guest.port);
  };
  ASSERT_TRUE(xen.masked(port_of(idle)));

  const std::string rest = reply.substr(protocol::kRingSize);
  const std::vector<LiveConnection> expected{
      {.id = busy.connection->id(),
       .ring = 1,
       .local_port = port_of(busy),
       .input = reply.substr(0, 500),
       .output = rest + reply,
       .partial = static_cast<std::uint16_t>(rest.size())},
      {.id = idle.connection->id(), .ring = 2, .local_port = port_of(idle)},
      {.id = unbound.connection->id(), .ring = 3}};
  EXPECT_EQ(rings.hand_over(kFeatureError | 16), expected);
  EXPECT_EQ(page(idle).features(), kFeatureError);
  EXPECT_FALSE(xen.masked(port_of(idle)));
  EXPECT_EQ(xen.bound_port_count(), 3U) << "only the VIRQ should have been unbound";
}

TEST_F(RingTest, ExitUnbindsThePortsUnlessTheyAreBorrowed) {
  create(1);
  for (const bool owns_ports : {true, false}) {
    {
      daemon::RingServer exiting(loop, xen);
      exiting.start(server, {.sessions = *sessions, .report = report, .resets = resets});
      exiting.set_owns_ports(owns_ports);
      ASSERT_TRUE(exiting.watch_domains([] {}));
      ASSERT_TRUE(exiting.attach(1, guests.at(1).port, true));
    }
    EXPECT_EQ(xen.bound_port_count(), owns_ports ? 0U : 2U);
  }
}

TEST_F(RingTest, F7_DomainExceptionIsFoundBehindOtherEventsAndAfterAnOverflow) {
  EXPECT_TRUE(rings.domain_exception_pending()) << "nothing is known before the VIRQ is bound";
  int calls = -1;
  ASSERT_TRUE(rings.watch_domains([&] { ++calls; }));
  for (DomId domid = 1; domid <= 130; ++domid) introduce(domid);
  run_until_idle();
  EXPECT_FALSE(rings.domain_exception_pending());
  for (const auto& [domid, guest] : guests) signal(guest);
  xen.raise_domain_exception();
  EXPECT_TRUE(rings.domain_exception_pending());
  ASSERT_FALSE(xen.next_pending()) << "the descriptor must not be what wakes the loop";
  run_until_idle();
  EXPECT_EQ(calls, 1);
  xen.raise_domain_exception();
  xen.overflows = true;
  run_until_idle();
  EXPECT_EQ(calls, 2);
}

TEST_F(RingTest, GuestIsSignalledWhenTheDaemonDisablesOrResetsItsRing) {
  Guest& guest = introduce(1);
  const auto is_signalled_by = [&](const std::function<void()>& action) {
    run_until_idle();
    const auto before = xen.at(1).notification_count;
    action();
    run_until_idle();
    return xen.at(1).notification_count > before;
  };
  EXPECT_TRUE(is_signalled_by([&] {
    page(guest).store(protocol::kRingReqProd, 5000);
    signal(guest);
  }));
  page(guest).set_features(16);
  EXPECT_TRUE(is_signalled_by([&] {
    server.reset_ring(*guest.connection);
    rings.reset(1);
  }));
  EXPECT_EQ(page(guest).features(), 16 | kOfferedFeatures);
}

TEST_F(RingTest, A27_PeriodicScanFindsReconnectsAndFreeSpaceButSkipsIdleRings) {
  Guest& guest = introduce(1);
  introduce(2);
  const auto scan = [this] {
    rings.scan(100);
    const bool has_found_work = rings.has_backlog();
    run_until_idle();
    return has_found_work;
  };
  ASSERT_EQ(write(guest, "/a", std::string(1500, 'v')), "OK");
  run_until_idle();
  EXPECT_FALSE(scan());
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/a"})));
  EXPECT_TRUE(scan());
  ASSERT_TRUE(guest.ring->read_from_ring());
  EXPECT_TRUE(scan());
  EXPECT_EQ(take_messages(guest).size(), 1U);
  run_until_idle();
  page(guest).set_connection(1);
  EXPECT_TRUE(scan());
  EXPECT_EQ(page(guest).connection(), 0U);
}

}  // namespace
}  // namespace vxs::test
