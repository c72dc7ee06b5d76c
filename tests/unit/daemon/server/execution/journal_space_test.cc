// Tests a nearly full journal: heavy writers are throttled before other clients' writes are
// rejected.
//
// IDs such as G4 in test names refer to docs/internals/conformance.md.
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

class LowJournalSpace : public QuotaTest {
 protected:
  LowJournalSpace() : QuotaTest(FakeJournal::Mode::kImmediate, options()) {}
  static daemon::ServerOptions options() {
    daemon::ServerOptions options;
    options.journal_budget_bytes = 1'000'000;
    return options;
  }
  void commit_transaction_that_does_not_fit() {
    const auto id = start(guest);
    for (int k = 0; k < 100; ++k) {
      ASSERT_EQ(write(guest, "large" + std::to_string(k), std::string(1900, 'x'), id), "OK");
    }
    journal.journal_bytes = 600'000;
    EXPECT_EQ(end(guest, id), "no reply");
  }
};

TEST_F(LowJournalSpace, ThrottlesFloodingGuestBeforeOthersGetEnospc) {
  auto& quiet = make_guest(6);
  journal.journal_bytes = 510'000;
  std::uint64_t written = 0;
  while (write_if_ready(guest, "flood", std::string(1000, 'x'))) {
    written += 1000;
    journal.journal_bytes += 1100;
    // Each of the two guests gets half of the space available to guests.
    ASSERT_LT(journal.journal_bytes, 640'000U);
  }
  EXPECT_GT(written, 45'000U);
  server.apply_throttling();
  EXPECT_FALSE(guest.ready());
  EXPECT_TRUE(write_if_ready(quiet, "quiet", "x"));
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
  EXPECT_FALSE(rings.throttled_domains[6]);
  journal.journal_bytes = 100'000;  // a checkpoint freed segments
  (void)server.tick();
  server.end_iteration();
  EXPECT_FALSE(rings.throttled_domains[5]);
  EXPECT_TRUE(write_if_ready(guest, "flood", "again"));
}

TEST_F(LowJournalSpace, WatchRecordsAreCharged) {
  journal.journal_bytes = 510'000;
  int requests = 0;
  while (guest.ready() && requests < 10'000) {
    (void)watch(guest, "w", "t");
    if (!guest.ready()) break;
    (void)call(guest, wire::kUnwatch, zstrings({"w", "t"}));
    requests += 2;
  }
  EXPECT_FALSE(guest.ready());
}

// Regression test: only commit records were charged to the guest, not the other records that
// TRANSACTION_END writes.
TEST_F(LowJournalSpace, Bug_ConflictRecordsAreChargedToFailingGuest) {
  journal.journal_bytes = 510'000;
  const std::uint64_t appended = journal.appended_bytes;
  for (int i = 0; guest.ready() && i < 200; ++i) {
    const auto id = start(guest);
    (void)read(guest, "mark", id);
    for (int k = 0; k < 5; ++k) {
      ASSERT_EQ(write(guest, "large" + std::to_string(k), std::string(2000, 'x'), id), "OK");
    }
    ASSERT_EQ(write(guest, "mark", std::to_string(i)), "OK");
    if (!guest.ready()) break;
    const std::string result = end(guest, id);
    if (guest.wait_reason() == daemon::Connection::Wait::kAdmission) break;
    ASSERT_EQ(result, "EAGAIN");
  }
  EXPECT_FALSE(guest.ready());
  EXPECT_LT(journal.appended_bytes - appended, 750'000U - 510'000U);
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
}

TEST_F(LowJournalSpace, G4_LargeTransactionWaitsForSpaceWithoutBlockingOthers) {
  ASSERT_NO_FATAL_FAILURE(commit_transaction_that_does_not_fit());
  EXPECT_TRUE(server.admission().has_space_waiters());
  server.end_iteration();
  EXPECT_FALSE(guest.ready());
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
  EXPECT_EQ(read(dom0, "/local/domain/5/large0"), "ENOENT");
  journal.journal_bytes = 130'000;  // a checkpoint freed segments
  server.end_iteration();
  server.end_iteration();  // a large transaction commits after other clients' replies are sent
  EXPECT_EQ(take_output(guest), Texts{"OK"});
  EXPECT_FALSE(server.admission().has_space_waiters());
  EXPECT_EQ(read(dom0, "/local/domain/5/large0"), std::string(1900, 'x'));
}

// Regression test: after a request had waited for journal space, the event loop never slept again
// and used 100% of a CPU.
TEST_F(LowJournalSpace, Bug_LoopSleepsOnceNoRequestWaitsForSpace) {
  ASSERT_NO_FATAL_FAILURE(commit_transaction_that_does_not_fit());
  journal.journal_bytes = 130'000;
  for (int iteration = 0; iteration < 3; ++iteration) server.end_iteration();
  EXPECT_EQ(take_output(guest), Texts{"OK"});
  EXPECT_EQ(server.admission().next_deadline_us(), std::nullopt);
}

TEST_F(LowJournalSpace, G4_RejectsRecordThatCanNeverFitOrWaitsTooLong) {
  const auto fill = [&](int nodes) {
    const auto id = start(guest);
    for (int k = 0; k < nodes; ++k) {
      EXPECT_EQ(write(guest, std::to_string(k / 30) + "/" + std::to_string(k),
                      std::string(1900, 'x'), id),
                "OK");
    }
    return id;
  };
  EXPECT_EQ(end(guest, fill(350)), "ENOSPC");
  EXPECT_TRUE(guest.branches.empty());
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
  const auto id = fill(100);
  journal.journal_bytes = 600'000;
  EXPECT_EQ(end(guest, id), "no reply");
  clock.now_us += 61'000'000;
  server.end_iteration();
  server.end_iteration();
  EXPECT_EQ(take_output(guest), Texts{"ENOSPC"});
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
}

// Regression test: the records for disabling and resetting a ring were not charged to the guest.
TEST_F(LowJournalSpace, Bug_DisablingAndResettingRingIsCharged) {
  journal.journal_bytes = 990'000;
  int resets = 0;
  for (; guest.may_reset() && resets < 10'000; ++resets) {
    server.disable_ring(guest);
    server.reset_ring(guest);
  }
  EXPECT_LT(resets, 10'000);
  EXPECT_EQ(guest.account->throttle_reasons(), daemon::kThrottleJournal);
}

TEST_F(LowJournalSpace, G3_DeepPathsWeighMoreInTheBacklogOfTheHistory) {
  std::string deep = "d";
  for (int i = 0; i < 500; ++i) deep += "/d";
  ASSERT_EQ(mkdir(guest, deep), "OK");
  const auto requests_until_low = [&](const std::function<void()>& request) {
    server.accounts().trim_history_backlog(journal.last_seq());
    server.wake();
    int count = 0;
    for (; !server.accounts().journal_space_low() && count < 100; ++count) request();
    return count;
  };
  // Each directory counts as 32 bytes, and space is low above 500,000.
  EXPECT_NEAR(requests_until_low([&] { (void)write(guest, deep, ""); }), 29, 2);
  const auto abort_write = [&] {
    const auto id = start(guest);
    (void)write(guest, deep, "", id);
    (void)end(guest, id, "F");
  };
  EXPECT_NEAR(requests_until_low(abort_write), 29, 2);
  EXPECT_EQ(requests_until_low([&] { (void)write(dom0, "/local/domain/5/" + deep, ""); }), 100);
}

TEST_F(LowJournalSpace, G4_RequestWaitsAMinuteForSpace) {
  journal.journal_bytes = 750'000;
  server.wake();
  ASSERT_EQ(write(guest, "a", ""), "no reply");
  EXPECT_EQ(server.next_wake_us(), clock.now_us + 60'000'000);
  clock.now_us += 60'000'000 - 1;
  server.end_iteration();
  EXPECT_EQ(take_output(guest), Texts{});
  clock.now_us += 1;
  server.end_iteration();
  EXPECT_EQ(take_output(guest), Texts{"ENOSPC"});
  EXPECT_EQ(write(dom0, "/a", ""), "OK");
}

TEST_F(LowJournalSpace, TickIsNeededForEachKindOfPendingWorkAndOtherwiseNot) {
  const auto expect_ticks_between = [&](const char* work, const auto& begin, const auto& finish) {
    begin();
    EXPECT_TRUE(server.needs_tick()) << work;
    finish();
    (void)server.tick();
    EXPECT_FALSE(server.needs_tick()) << work;
  };
  const auto nothing = [] {};
  expect_ticks_between("start", nothing, nothing);
  TxId id = 0;
  expect_ticks_between(
      "transaction", [&] { id = start(dom0); }, [&] { (void)end(dom0, id); });
  expect_ticks_between(
      "events", [&] { (void)watch(guest, "a", "t"); }, nothing);
  expect_ticks_between(
      "dropped events", [&] { guest.account->record_dropped_events(); }, nothing);
  expect_ticks_between(
      "requests",
      [&] {
        for (int i = 0; i < 2000; ++i) (void)read(dom0, "/");
      },
      nothing);
  expect_ticks_between(
      "low space", [&] { server.accounts().advance(600'000); }, nothing);
  expect_ticks_between(
      "failing journal",
      [&] {
        journal.append_errno = EDQUOT;
        EXPECT_EQ(write(dom0, "/a", ""), "ENOSPC");
      },
      [&] { journal.append_errno = 0; });
  EXPECT_EQ(observer.infos, Texts{"writes resumed: the journal is writable again"});
  bool can_write = false;
  expect_ticks_between(
      "start-up records", [&] { server.start([&] { return can_write; }); },
      [&] { can_write = true; });
  server.admission().hold_transaction_starts(true);
  expect_ticks_between(
      "held request", [&] { send_request(guest, wire::kTransactionStart, zstrings({""})); },
      [&] { server.reset_ring(guest); });
}

}  // namespace
}  // namespace vxs::test
