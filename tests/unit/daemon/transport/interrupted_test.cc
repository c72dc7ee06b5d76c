// Tests single crashes that interrupt a guest's request, ring reset or transaction, including
// guests that modify their ring while the daemon is not running.
#include <gmock/gmock.h>

#include "daemon/client/forwarding.hh"
#include "daemon/transport/forwarding_commands.hh"
#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class InterruptedGuest : public PreservedRingTest {
 protected:
  InterruptedGuest() { introduce(1); }

  daemon::SessionSlot& slot() {
    return *daemon::test::find_slot(run->sessions->area(), connection(1)->id());
  }
  std::uint32_t start_transaction() {
    return static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  }
  void send(std::uint32_t type, std::string_view payload, std::uint32_t tx_id = 0) {
    guest(1).write_to_ring(support::RingGuest::frame(type, payload, tx_id));
    signal(1);
  }
  /// Runs the loop and returns the first string of each message that the guest receives.
  Texts receive() {
    Texts texts;
    for (int i = 0; i < 20; ++i) {
      iterate();
      if (guest(1).read_from_ring()) signal(1);
      while (const auto frame = guest(1).next_frame()) texts.emplace_back(frame->payload.c_str());
    }
    return texts;
  }
  /// Sends a request, and restarts the daemon between appending its record and replying.
  Texts call_and_crash(std::uint32_t type, std::string_view payload, std::uint32_t tx_id = 0) {
    send(type, payload, tx_id);
    const Seq before = run->journal.last_seq();
    run->journal.crash_after_append = true;
    EXPECT_THROW(iterate(), SimulatedCrash);
    EXPECT_EQ(run->journal.last_seq(), before + 1);
    restart();
    const Seq restarted = run->journal.last_seq();
    Texts texts = receive();
    EXPECT_EQ(run->journal.last_seq(), restarted) << "the request was executed twice";
    return texts;
  }
  /// Crashes the daemon while it copies a reply to the ring, and then moves rsp_prod.
  void crash_in_send_and_move_index() {
    ASSERT_EQ(write(1, "/a", std::string(900, 'v')), "OK");
    send(wire::kRead, zstrings({"/a"}));
    send(wire::kRead, zstrings({"/a"}));
    for (int i = 0; i < 3; ++i) iterate();
    slot().begin_send(slot().sendable().size());
    crash();
    guest(1).page().store(protocol::kRingRspProd, load_word(guest(1), protocol::kRingRspProd) - 1);
  }
};

TEST_F(InterruptedGuest, ExecutedWriteIsOnlyAcknowledged) {
  EXPECT_THAT(call_and_crash(wire::kWrite, zstrings({"/a"}) + "1"), ElementsAre("OK"));
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(InterruptedGuest, ExecutedWatchFiresItsInitialEvent) {
  EXPECT_THAT(call_and_crash(wire::kWatch, zstrings({"relative", "t"})),
              ElementsAre("OK", "relative"));
}

TEST_F(InterruptedGuest, ExecutedRemovalFiresWatchesBelowIt) {
  ASSERT_EQ(write(1, "/a/b", ""), "OK");
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"/a/b", "t"})), "OK");
  EXPECT_THAT(call_and_crash(wire::kRm, zstrings({"/a"})), ElementsAre("OK"));
  ASSERT_EQ(read(0, "/a"), "ENOENT");
  EXPECT_THAT(events[0], ElementsAre("/a/b t", "/a/b t"));
}

TEST_F(InterruptedGuest, ExecutedResetWatchesEndsTransactionsButDoesNotResetTheRing) {
  const auto id = start_transaction();
  EXPECT_THAT(call_and_crash(wire::kResetWatches, ""), ElementsAre("OK"));
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), id), "ENOENT");
}

TEST_F(InterruptedGuest, ExecutedCommitEndsTheTransactionAndFiresWatches) {
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"/a", "t"})), "OK");
  const auto id = start_transaction();
  for (const char* path : {"/a/kept", "/a/transient"}) ASSERT_EQ(write(1, path, "1", id), "OK");
  ASSERT_EQ(call(1, wire::kRm, zstrings({"/a/transient"}), id), "OK");
  ASSERT_EQ(write(1, "/a/last", "1", id), "OK");
  EXPECT_THAT(call_and_crash(wire::kTransactionEnd, zstrings({"T"}), id), ElementsAre("OK"));
  EXPECT_EQ(run->server.branch_count(), 0U);
  ASSERT_EQ(read(0, "/a/kept"), "1");
  EXPECT_THAT(events[0], ElementsAre("/a t", "/a/kept t", "/a/last t"));
}

TEST_F(InterruptedGuest, RecordedConflictIsReportedAsEagain) {
  const auto id = start_transaction();
  ASSERT_EQ(read(1, "/a", id), "ENOENT");
  ASSERT_EQ(write(1, "/b", "", id), "OK");
  ASSERT_EQ(write(0, "/a", ""), "OK");
  EXPECT_THAT(call_and_crash(wire::kTransactionEnd, zstrings({"T"}), id), ElementsAre("EAGAIN"));
}

TEST_F(InterruptedGuest, PoisonRequestDisablesOnlyTheGuestsRing) {
  send(wire::kTransactionEnd, zstrings({"T"}), 77);
  while (crash_count < 2) {
    injector.crash_in_next_request();
    signal(1);
    iterate_or_restart();
  }
  EXPECT_THAT(receive(), ElementsAre("EIO"));
  EXPECT_TRUE(connection(1)->is_disabled());
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("and closing the connection")));
  EXPECT_EQ(write(0, "/a", ""), "OK");
}

TEST_F(InterruptedGuest, RequestCopiedFromTheRingIsNotReadAgain) {
  const std::string request = support::RingGuest::frame(wire::kWrite, zstrings({"/a"}));
  guest(1).write_to_ring(request);
  std::ranges::copy(request, slot().input_buffer(request.size()).begin());
  slot().begin_consume(request.size());
  restart();
  EXPECT_THAT(receive(), ElementsAre("OK"));
}

// The daemon checks the header in the ring before it copies the request.
TEST_F(InterruptedGuest, IndicesThatTheGuestZeroedTakePrecedenceOverAnInterruptedRead) {
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  const std::string request = support::RingGuest::frame(wire::kRead, zstrings({"/a"}));
  guest(1).write_to_ring(request);
  std::ranges::copy(request, slot().input_buffer(request.size()).begin());
  slot().begin_consume(request.size());
  crash();
  guest(1).page().zero_indices();
  start();
  EXPECT_THAT(receive(), ElementsAre("1"));
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(InterruptedGuest, LengthChangedAfterTheFirstCheckDisablesTheRing) {
  const auto header = protocol::encode_header({.type = wire::kRead, .len = 4097});
  std::ranges::copy(header, slot().input_buffer(header.size()).begin());
  slot().add_input(header.size());
  signal(1);
  EXPECT_THAT(receive(), IsEmpty());
  EXPECT_EQ(guest(1).page().error(), 3U);
}

TEST_F(InterruptedGuest, IndexMovedDuringInterruptedSendDisablesTheRing) {
  ASSERT_NO_FATAL_FAILURE(crash_in_send_and_move_index());
  start();
  EXPECT_EQ(guest(1).page().error(), 2U);
  ASSERT_TRUE(run->rings.outage(1).has_value());
  EXPECT_THAT(run->rings.outage(1)->cause, HasSubstr("modified rsp_prod"));
  restart();
  EXPECT_TRUE(connection(1)->is_disabled());
  ASSERT_TRUE(run->rings.outage(1).has_value());
  EXPECT_THAT(run->rings.outage(1)->cause, HasSubstr("before the daemon last restarted"));
  EXPECT_EQ(run->rings.outage(0), std::nullopt);
}

TEST_F(InterruptedGuest, IndexMovedByReconnectingGuestIsNotAViolation) {
  ASSERT_NO_FATAL_FAILURE(crash_in_send_and_move_index());
  guest(1).page().set_connection(protocol::kRingReconnect);
  start();
  iterate();
  EXPECT_THAT(run->observer.messages, IsEmpty());
  EXPECT_EQ(read(1, "/a"), std::string(900, 'v'));
}

TEST_F(InterruptedGuest, RecordedRingResetIsCompleted) {
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  const std::uint64_t ordinal = connection(1)->ordinal;
  guest(1).page().set_connection(protocol::kRingReconnect);
  signal(1);
  run->journal.crash_after_append = true;
  ASSERT_THROW(iterate(), SimulatedCrash);
  restart();
  EXPECT_EQ(guest(1).page().connection(), protocol::kRingConnected);
  EXPECT_EQ(load_word(guest(1), protocol::kRingReqCons), 0U);
  EXPECT_EQ(connection(1)->ordinal, ordinal);
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(InterruptedGuest, RingResetWhoseRecordWasLostIsRecordedAgain) {
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/a", "t"})), "OK");
  slot().set_ring_reset_seq(run->journal.last_seq() + 1);
  restart();
  EXPECT_EQ(run->server.watches().size(), 0U);
  EXPECT_EQ(write(1, "/a", ""), "OK");
}

TEST_F(InterruptedGuest, EndedTransactionsDoNotFillTheLogOfAnOpenOne) {
  const auto open = start_transaction();
  ASSERT_EQ(write(1, "/kept", "1", open), "OK");
  const std::string value(1900, 'v');
  for (std::size_t bytes = 0; bytes < 2 * kArea.log_limit; bytes += value.size()) {
    const auto id = start_transaction();
    ASSERT_EQ(write(1, "/aborted", value, id), "OK");
    ASSERT_EQ(call(1, wire::kTransactionEnd, zstrings({"F"}), id), "OK");
  }
  restart();
  EXPECT_EQ(run->server.branch_count(), 1U);
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), open), "OK");
  EXPECT_EQ(read(0, "/kept"), "1");
}

TEST_F(InterruptedGuest, TransactionThatOverflowsItsLogIsNotResumedInPart) {
  const auto large = start_transaction();
  const std::string value(1900, 'v');
  for (std::size_t bytes = 0; bytes < 2 * kArea.log_limit; bytes += value.size()) {
    ASSERT_EQ(write(1, "/a", value, large), "OK");
  }
  ASSERT_EQ(call(1, wire::kTransactionEnd, zstrings({"F"}), start_transaction()), "OK");
  restart();
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), large), "ENOENT");
  EXPECT_EQ(read(0, "/a"), "ENOENT");
}

TEST_F(InterruptedGuest, RequestRefusedForMemoryIsNotLogged) {
  const auto id = start_transaction();
  ASSERT_EQ(call(0, wire::kSetQuota, zstrings({"1", "memory", "5000"})), "OK");
  ASSERT_EQ(write(1, "/refused", std::string(1900, 'v'), id), "ENOMEM");
  ASSERT_EQ(write(1, "/kept", "1", id), "OK");
  restart();
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), id), "OK");
  EXPECT_EQ(read(0, "/refused"), "ENOENT");
  EXPECT_EQ(read(0, "/kept"), "1");
}

TEST_F(InterruptedGuest, ExecutedMergeFiresWatches) {
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"/a", "t"})), "OK");
  const auto id = start_transaction();
  for (int i = 0; i < 2; ++i) ASSERT_EQ(write(1, "/a/b", "1", id), "OK");
  ASSERT_EQ(write(0, "/other", ""), "OK");
  EXPECT_THAT(call_and_crash(wire::kTransactionEnd, zstrings({"T"}), id), ElementsAre("OK"));
  ASSERT_EQ(read(0, "/a/b"), "1");
  EXPECT_THAT(events[0], ElementsAre("/a t", "/a/b t"));
}

TEST_F(InterruptedGuest, TransactionOverItsNodeQuotaStillFailsAfterRestart) {
  ASSERT_EQ(call(0, wire::kSetQuota, zstrings({"1", "transaction-nodes", "2"})), "OK");
  const auto id = start_transaction();
  ASSERT_EQ(write(1, "/a", "", id), "OK");
  ASSERT_EQ(write(1, "/b", "", id), "ENOSPC");
  ASSERT_EQ(write(1, "/a", "", id), "OK");
  restart();
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), id), "ENOMEM");
}

TEST_F(InterruptedGuest, RequestWhoseIndexWasPublishedIsNotSkipped) {
  const std::string request = support::RingGuest::frame(wire::kWrite, zstrings({"/a"}));
  guest(1).write_to_ring(request + request);
  std::ranges::copy(request, slot().input_buffer(request.size()).begin());
  slot().begin_consume(request.size());
  guest(1).page().store(protocol::kRingReqCons, slot().req_cons());
  restart();
  EXPECT_THAT(receive(), ElementsAre("OK", "OK"));
}

TEST_F(InterruptedGuest, RecordedRingResetDiscardsInterruptedSend) {
  ASSERT_EQ(write(1, "/a", std::string(900, 'v')), "OK");
  for (int i = 0; i < 2; ++i) send(wire::kRead, zstrings({"/a"}));
  for (int i = 0; i < 3; ++i) iterate();
  slot().begin_send(slot().sendable().size());
  run->server.force_record_state(store::ConnectionReset{.connection = connection(1)->id()});
  restart();
  EXPECT_THAT(receive(), IsEmpty());
  // A reply that waits for space in the ring must not count as partly sent.
  guest(1).page().store(protocol::kRingRspProd, protocol::kRingSize);
  send(wire::kRead, zstrings({"/a"}));
  iterate();
  ASSERT_FALSE(slot().sendable().empty());
  EXPECT_EQ(slot().unfinished_send(), 0U);
}

// The record of a reset is late if the journal was failing when the guest reconnected.
TEST_F(InterruptedGuest, LateRecordOfRingResetDoesNotResetTheRingAgain) {
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  send(wire::kRead, zstrings({"/a"}));
  daemon::Rings& rings = run->rings;
  rings.reset_recorded(1, run->journal.last_seq() + 1);
  run->server.force_record_state(store::ConnectionReset{.connection = connection(1)->id()});
  restart();
  EXPECT_THAT(receive(), ElementsAre("1"));
}

// --- repeated crashes ------------------------------------------------------------

class CrashingGuest : public InterruptedGuest {
 protected:
  using Work = daemon::Work;

  void crash_during(DomId domid, Work work, unsigned times = daemon::CrashLedger::kLimit) {
    for (unsigned i = 0; i < times; ++i) {
      run->server.crashes().switch_to(domid, work);
      crash();
      start(true);
    }
  }
  std::string enable_ring() { return call(0, wire::kControl, zstrings({"vxs-enable-ring", "1"})); }
  void expect_disabled() {
    EXPECT_TRUE(connection(1)->is_disabled());
    EXPECT_THAT(run->server.introduced().disabled_guests(), ElementsAre(1));
    EXPECT_EQ(guest(1).page().error(), static_cast<std::uint32_t>(daemon::RingError::kProtocol));
    EXPECT_EQ(run->server.watches().size() + run->server.branch_count(), 0U);
    EXPECT_FALSE(run->rings.has_pending_io());
  }
};

TEST_F(CrashingGuest, SecondCrashDisablesTheRingUntilDom0EnablesIt) {
  introduce(2);
  for (const Work work : {Work::kServing, Work::kSession, Work::kTransactions}) {
    ASSERT_EQ(call(1, wire::kWatch, zstrings({"/a", "t"})), "OK");
    const auto id = start_transaction();
    crash_during(1, work, 1);
    EXPECT_EQ(write(1, "/b", "", id), "OK");
    EXPECT_THAT(run->server.introduced().disabled_guests(), IsEmpty());
    crash_during(1, work, 1);
    expect_disabled();
    EXPECT_THAT(run->observer.messages, Contains(HasSubstr("vxs-enable-ring 1")));

    guest(1).page().set_connection(protocol::kRingReconnect);
    signal(1);
    EXPECT_EQ(call(0, wire::kIntroduce, zstrings({"1", "0", "11"})), "OK");
    expect_disabled();
    stop();
    cold_start();  // loses the count of crashes
    expect_disabled();
    EXPECT_EQ(write(2, "/a", ""), "OK");

    EXPECT_EQ(enable_ring(), "OK");
    EXPECT_EQ(guest(1).page().error() + guest(1).page().connection(), 0U);
    guest(1).clear_buffer();
    restart();
    EXPECT_EQ(read(1, "/a", id), "ENOENT");
    EXPECT_EQ(read(1, "/a"), "");
  }
}

TEST_F(CrashingGuest, EnablingAWorkingRingOnlyClearsItsCount) {
  const auto id = start_transaction();
  crash_during(1, Work::kServing, 1);
  EXPECT_EQ(enable_ring(), "OK");
  crash_during(1, Work::kServing, 1);
  EXPECT_EQ(write(1, "/a", "", id), "OK");
  EXPECT_EQ(call(0, wire::kControl, zstrings({"vxs-enable-ring", "2"})), "ENOENT");
}

TEST_F(CrashingGuest, UnattachedRingIsDisabledTooAndCannotBeEnabledYet) {
  crash_during(1, Work::kServing, 1);
  run->server.crashes().switch_to(1, Work::kServing);
  crash(false);
  xen.before_map = [this] { xen.bind_errno = ENOMEM; };
  start(true);
  ASSERT_TRUE(connection(1)->unattached);
  EXPECT_TRUE(connection(1)->is_disabled());
  EXPECT_EQ(enable_ring(), "EBUSY");
}

TEST_F(CrashingGuest, RequestThatCrashesTwiceIsRejectedBeforeTheRingIsDisabled) {
  send(wire::kWrite, zstrings({"/a"}));
  for (int i = 0; i < 2; ++i) {
    injector.crash_in_next_request();
    EXPECT_THROW(iterate(), SimulatedCrash);
    crash();
    start(true);
  }
  EXPECT_THAT(receive(), ElementsAre("EIO"));
  expect_disabled();
  EXPECT_EQ(read(0, "/a"), "ENOENT");
}

// The attempt to reply may have caused the third crash, so repeating it could become a crash loop.
TEST_F(CrashingGuest, NoReplyIsAttemptedAfterAThirdCrash) {
  crash_during(1, Work::kServing, 1);
  send(wire::kWrite, zstrings({"/a"}));
  run->journal.crash_after_append = true;
  EXPECT_THROW(iterate(), SimulatedCrash);
  run->server.crashes().count_previous_exit(true);
  crash_during(1, Work::kServing, 1);
  EXPECT_THAT(receive(), IsEmpty());
  expect_disabled();
}

TEST_F(CrashingGuest, ExecutedRequestIsAcknowledgedBeforeTheRingIsDisabled) {
  crash_during(1, Work::kServing, 1);
  send(wire::kWrite, zstrings({"/a"}));
  run->journal.crash_after_append = true;
  EXPECT_THROW(iterate(), SimulatedCrash);
  crash();
  start(true);
  EXPECT_THAT(receive(), ElementsAre("OK"));
  expect_disabled();
}

TEST_F(CrashingGuest, NewDomainDoesNotInheritTheCount) {
  crash_during(1, Work::kServing);
  ASSERT_EQ(call(0, wire::kRelease, zstrings({"1"})), "OK");
  EXPECT_EQ(run->server.crashes().count(1), 0U);
  crash_during(1, Work::kServing);
  introduce(1);
  crash_during(1, Work::kServing, 1);
  EXPECT_EQ(write(1, "/a", ""), "OK");
}

TEST_F(CrashingGuest, CleanUpThatCrashesIsAbandoned) {
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  crash_during(1, Work::kCleanUp);
  EXPECT_EQ(call(0, wire::kRelease, zstrings({"1"})), "OK");
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("cannot remove the nodes of dom1")));
  restart();
  EXPECT_EQ(read(0, "/a"), "1");
}

TEST_F(CrashingGuest, OnlyTheEventsThatCrashedTheReplayAreDropped) {
  introduce(2);
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"/a", "t"})), "OK");
  crash_during(1, Work::kEvents, 1);
  for (const DomId domid : {DomId{1}, DomId{2}}) {
    guest(domid).write_to_ring(
        support::RingGuest::frame(wire::kWrite, zstrings({"/a/" + std::to_string(domid)})));
    signal(domid);
  }
  run->loop.run_once(true);
  while (run->rings.has_backlog()) run->rings.serve_backlog();
  crash_during(1, Work::kEvents, 1);
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("last 1 change by dom1")));
  for (int i = 0; i < 2; ++i) ASSERT_EQ(read(0, "/a/1"), "");
  EXPECT_THAT(events[0], ElementsAre("/a t", "/a/2 t"));
}

TEST_F(CrashingGuest, Dom0LosesOnlyTheTransactionsThatCrashTheDaemon) {
  const auto begin = [this] {
    return static_cast<TxId>(std::stoul(call(0, wire::kTransactionStart, zstrings({""}))));
  };
  const auto id = begin();
  crash_during(daemon::CrashLedger::kHost, Work::kServing, 3);
  EXPECT_EQ(write(0, "/a", "", id), "OK");
  crash_during(daemon::CrashLedger::kHost, Work::kTransactions, 1);
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("cannot restore the open transactions")));
  EXPECT_EQ(write(0, "/a", "", id), "ENOENT");
  run->server.crashes().forget(daemon::CrashLedger::kHost);
  restart();
  EXPECT_EQ(write(0, "/a", "", id), "ENOENT") << "a discarded log stays discarded";
  const auto next = begin();
  restart();
  EXPECT_EQ(write(0, "/a", "", next), "OK");
}

// --- restored transactions -------------------------------------------------------

TEST_F(InterruptedGuest, RestoredTransactionKeepsItsSnapshotForTheUsualTime) {
  const std::int64_t max_age_us = transactions::SnapshotLimits().age_us;
  clock.now_us += 100 * max_age_us;
  const auto id = start_transaction();
  restart();
  const Seq base = connection(1)->branches.at(id)->base_seq();
  ASSERT_EQ(write(0, "/a", ""), "OK");
  (void)run->server.tick();
  EXPECT_EQ(connection(1)->branches.at(id)->base_seq(), base);
  clock.now_us += max_age_us;
  (void)run->server.tick();
  EXPECT_EQ(connection(1)->branches.at(id)->base_seq(), run->head.seq());
}

TEST_F(InterruptedGuest, LongLogIsLoadedInTheBackgroundAndCountsAsOpenMeanwhile) {
  const auto id = start_transaction();
  for (int i = 0; i < 400; ++i) ASSERT_EQ(write(1, "/a", std::to_string(i), id), "OK");
  crash();
  start();
  ASSERT_NE(connection(1)->branch_loader, nullptr);
  EXPECT_THAT(run->server.open_transactions(), ElementsAre(testing::Pair(connection(1), 0)));
  EXPECT_TRUE(run->server.rebase_old_transactions());
  EXPECT_FALSE(run->server.rebase_old_transactions());
  EXPECT_EQ(connection(1)->branch_loader, nullptr);
  EXPECT_EQ(run->server.branch_count(), 1U);
  EXPECT_EQ(read(1, "/a", id), "399");
}

// --- replayed records ------------------------------------------------------------

TEST_F(InterruptedGuest, ReplayedStateRecordsRepeatExactlyTheirEventsAndRingResets) {
  const auto effects = [this](const store::StateChange& change, bool was_introduced = false,
                              store::RequestId request = {}) {
    const store::Record record = store::StateRecord{.seq = 9, .change = change, .request = request};
    const store::ReplayedRecord replayed{record, run->head.tree(), run->head.tree(), report.system,
                                         was_introduced};
    daemon::ReplayedEvents replayed_events(0);
    replayed_events.add(replayed);
    daemon::RingResets resets;
    resets.add(replayed);
    Texts texts;
    for (const auto& event : replayed_events.events())
      texts.push_back(fmt::format("{}/{}", event.special, event.domid.value()));
    if (resets.take(7) == 9) texts.emplace_back("reset");
    EXPECT_EQ(resets.take(7), 0U);
    return texts;
  };
  const store::DomainIntroduced introduced{.domid = 5, .connection = 7};
  EXPECT_THAT(effects(introduced), ElementsAre("@introduceDomain/5", "reset"));
  EXPECT_THAT(effects(introduced, true), IsEmpty());
  EXPECT_THAT(effects(store::DomainIntroduced{.domid = 0, .connection = 7}), ElementsAre("reset"));
  EXPECT_THAT(effects(store::DomainRemoved{5}, true), ElementsAre("@releaseDomain/5"));
  EXPECT_THAT(effects(store::DomainRemoved{5}), IsEmpty());
  EXPECT_THAT(effects(store::DomainShutdown{5, true}), ElementsAre("@releaseDomain/5"));
  EXPECT_THAT(effects(store::DomainShutdown{5, false}), IsEmpty());
  EXPECT_THAT(effects(store::DomainDiscovered{5}), IsEmpty());
  EXPECT_THAT(effects(store::ConnectionReset{7}), ElementsAre("reset"));
  EXPECT_THAT(effects(store::ConnectionReset{7}, false, {7, 1}), IsEmpty()) << "RESET_WATCHES";
  EXPECT_THAT(effects(store::ConnectionReset{7, true}), IsEmpty()) << "the ring was disabled";
}

TEST_F(InterruptedGuest, D18_InterruptedIntroductionFiresBothKindsOfEvent) {
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"@introduceDomain", "plain"})), "OK");
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"@introduceDomain", "deep", "1"})), "OK");
  ASSERT_EQ(read(0, "/"), "");
  events.clear();
  create(2);
  ASSERT_TRUE(run->server.lifecycle().introduce(2, 0, store_port(2)));
  restart();
  ASSERT_EQ(read(0, "/"), "");
  EXPECT_THAT(events[0], ElementsAre("@introduceDomain plain", "@introduceDomain/2 deep"));
}

TEST_F(InterruptedGuest, ProxyCanReplayTheEventsOfItsOwnWatchesAfterAPosition) {
  const auto env = make_posix_env();
  daemon::add_forwarding_commands(run->server, *env);
  const auto replay = [this](std::initializer_list<std::string_view> arguments) {
    events.clear();
    return call(0, wire::kControl, zstrings({client::kReplayCommand}) + zstrings(arguments));
  };
  ASSERT_EQ(write(0, "/a/before", ""), "OK");
  const std::string position = call(0, wire::kControl, zstrings({client::kPositionCommand}));
  ASSERT_EQ(write(0, "/a/implicit/leaf", ""), "OK");
  ASSERT_EQ(call(0, wire::kSetPerms, zstrings({"@releaseDomain", "n0"})), "OK");
  ASSERT_EQ(write(0, "/b", ""), "OK");
  for (const char* path : {"/a", "/b/below", "@releaseDomain"})
    ASSERT_EQ(call(0, wire::kWatch, zstrings({path, "t"})), "OK");
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/a", "other"})), "OK");
  ASSERT_EQ(call(0, wire::kRm, zstrings({"/b"})), "OK");
  const Seq last = run->journal.last_seq();

  EXPECT_EQ(replay({position}), "OK");
  EXPECT_THAT(events[0], ElementsAre("/a/implicit/leaf t", "/b/below t"));
  EXPECT_EQ(replay({std::to_string(last)}), "OK");
  EXPECT_THAT(events[0], IsEmpty());
  EXPECT_EQ(replay({std::to_string(last + 1)}), "ENOENT");
  EXPECT_EQ(replay({}), "EINVAL");
  EXPECT_EQ(replay({"x"}), "EINVAL");
  EXPECT_EQ(replay({position, position}), "EINVAL");
}

}  // namespace
}  // namespace vxs::test
