// Tests the requests that are held because of a guarded transaction, a nearly full journal or a
// live update, and combinations of these.
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class HeldRequests : public QuotaTest {
 protected:
  // Guests may fill three quarters of the journal, and are rationed from half of it.
  static constexpr std::uint64_t kBudget = 1'000'000, kGuestBudget = 750'000;
  static constexpr std::int64_t kGuardUs = daemon::TransactionGuards::kMaxDurationUs;

  HeldRequests() : QuotaTest(FakeJournal::Mode::kImmediate, {.journal_budget_bytes = kBudget}) {
    EXPECT_EQ(mkdir(dom0, "/shared"), "OK");
    EXPECT_EQ(set_perms(dom0, "/shared", {"b0"}), "OK");
  }

  /// Starts a guarded transaction of dom0, after three that sent this request and then conflicted.
  std::uint32_t guard(std::uint32_t type, const std::string& payload) {
    auto& rival = connect();
    for (unsigned i = 0; i < daemon::TransactionGuards::kConflictThreshold; ++i) {
      const auto id = start(dom0);
      (void)call(dom0, type, payload, id);
      (void)read(dom0, "/contested", id);
      EXPECT_EQ(write(dom0, "/result", "", id), "OK");
      EXPECT_EQ(write(rival, "/contested", std::to_string(journal.last_seq())), "OK");
      EXPECT_EQ(end(dom0, id), "EAGAIN");
    }
    return start(dom0);
  }
  /// Returns whether the guest's request is held. If so, discards it by resetting the ring.
  bool is_held(std::uint32_t type, const std::string& payload, std::uint32_t tx_id = 0) {
    if (call(guest, type, payload, tx_id) != "no reply") return false;
    const std::uint64_t bytes = std::exchange(journal.journal_bytes, 0);
    server.reset_ring(guest);
    journal.journal_bytes = bytes;
    server.wake();
    return true;
  }
  void fill_journal() {
    journal.journal_bytes = kGuestBudget;
    server.wake();
  }
  /// Starts a transaction that writes about 200 KB below `directory`.
  std::uint32_t start_large(daemon::Connection& writer, const std::string& directory) {
    const auto id = start(writer);
    for (int i = 0; i < 100; ++i) {
      EXPECT_EQ(write(writer, fmt::format("{}/{}", directory, i), std::string(1900, 'x'), id),
                "OK");
    }
    return id;
  }
  void iterate(int count = 3) {
    for (int i = 0; i < count; ++i) server.end_iteration();
  }
};

TEST_F(HeldRequests, GuardHoldsEveryKindOfChangeToAccessedNodesAndTheirAncestors) {
  ASSERT_EQ(mkdir(guest, "/shared/a/b"), "OK");
  guard(wire::kRead, zstrings({"/shared/a/b"}));
  for (const std::string_view path : {"/shared/a/b", "/shared/a", "/"}) {
    EXPECT_TRUE(is_held(wire::kWrite, zstrings({path}))) << path;
    EXPECT_TRUE(is_held(wire::kMkdir, zstrings({path}))) << path;
    EXPECT_TRUE(is_held(wire::kRm, zstrings({path}))) << path;
    EXPECT_TRUE(is_held(wire::kSetPerms, zstrings({path, "n5"}))) << path;
  }
  for (const std::string_view path : {"/shared/a/b/c", "/shared/a/a", "/shared/z", "a//b"}) {
    EXPECT_FALSE(is_held(wire::kWrite, zstrings({path}))) << path;
  }
  EXPECT_FALSE(is_held(wire::kWrite, "/shared/a/b")) << "the path has no NUL";
}

TEST_F(HeldRequests, GuardHoldsOnlyCommitsAmongTransactionEnds) {
  guard(wire::kRead, zstrings({"/shared"}));
  const auto id = start(guest);
  ASSERT_EQ(write(guest, "/shared", "", id), "OK");
  EXPECT_EQ(end(guest, id + 1), "ENOENT");
  EXPECT_TRUE(server.prepare(guest, {.type = wire::kTransactionEnd, .tx_id = id}, zstrings({"F"})));
  EXPECT_EQ(end(guest, id, "F"), "OK");
}

TEST_F(HeldRequests, GuardOutlastsOtherTransactionsOfTheSameClient) {
  const auto earlier = start(dom0);
  guard(wire::kDirectoryPart, zstrings({"/shared", "0"}));
  ASSERT_EQ(end(dom0, earlier, "F"), "OK");
  observer.enable_trace(logging::TraceSwitch::kWrl);
  EXPECT_TRUE(is_held(wire::kMkdir, zstrings({"/shared/child"})));
  EXPECT_THAT(observer.traced, Contains(HasSubstr("5 delayed by up to 50 ms: MKDIR")));
  EXPECT_EQ(server.admission().delayed_writes(), 1U);
}

// Regression test: only the path in the request was checked, not the ancestors that it creates.
TEST_F(HeldRequests, Bug_GuardHoldsWritesThatCreateAnAccessedAncestor) {
  ASSERT_EQ(mkdir(guest, "/shared/old"), "OK");
  guard(wire::kDirectory, zstrings({"/shared"}));
  EXPECT_TRUE(is_held(wire::kWrite, zstrings({"/shared/new/leaf"})));
  EXPECT_FALSE(is_held(wire::kWrite, zstrings({"/shared/old/leaf"})));
  const auto id = start(guest);
  ASSERT_EQ(mkdir(guest, "/shared/other/leaf", id), "OK");
  EXPECT_TRUE(is_held(wire::kTransactionEnd, zstrings({"T"}), id));
}

TEST_F(HeldRequests, EveryRequestThatAppendsARecordWaitsForSpace) {
  ASSERT_EQ(mkdir(guest, "a"), "OK");
  fill_journal();
  EXPECT_TRUE(is_held(wire::kWrite, zstrings({"a"})));
  EXPECT_TRUE(is_held(wire::kMkdir, zstrings({"b"})));
  EXPECT_TRUE(is_held(wire::kRm, zstrings({"a"})));
  EXPECT_TRUE(is_held(wire::kSetPerms, zstrings({"a", "r5"})));
  EXPECT_TRUE(is_held(wire::kWatch, zstrings({"a", "t"})));
  EXPECT_TRUE(is_held(wire::kUnwatch, zstrings({"a", "t"})));
  EXPECT_FALSE(is_held(wire::kRead, zstrings({"a"})));
  EXPECT_FALSE(is_held(wire::kWrite, zstrings({"a"}), start(guest)));
}

// Regression test: WATCH ignores the transaction ID, but any ID exempted it from the check.
// RESET_WATCHES was never checked.
TEST_F(HeldRequests, Bug_WatchRequestsWaitForSpaceWhateverTheirTransactionId) {
  for (const auto type : {wire::kWatch, wire::kUnwatch, wire::kResetWatches}) {
    journal.journal_bytes = 0;
    server.wake();
    const auto id = start(guest);
    fill_journal();
    ASSERT_TRUE(is_held(type, zstrings({"a", "t"}), id)) << type;
  }
}

// Regression test: a request that had waited for a guard skipped the check for journal space, so
// guests could fill the part of the journal that is reserved for dom0.
TEST_F(HeldRequests, Bug_CommitHeldByGuardThenWaitsForSpace) {
  const auto id = start_large(guest, "/shared/large");
  guard(wire::kRead, zstrings({"/shared/large/0"}));
  fill_journal();
  ASSERT_EQ(end(guest, id), "no reply");
  clock.now_us += kGuardUs;
  iterate();
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_TRUE(server.admission().has_space_waiters());
  journal.journal_bytes = 0;
  iterate();
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
  EXPECT_FALSE(server.admission().has_held_requests());
}

// Regression test: a doomed transaction records the changes that it had when it was doomed. If the
// rebase left it without changes, that record skipped the check for journal space.
TEST_F(HeldRequests, Bug_ConflictRecordOfDoomedTransactionWaitsForSpace) {
  const auto id = start_large(guest, "/shared/large");
  ASSERT_EQ(set_perms(dom0, "/shared", {"n0"}), "OK");
  clock.now_us += 6'000'000;
  while (server.rebase_old_transactions()) continue;
  ASSERT_TRUE(guest.branches.at(id)->doomed());
  ASSERT_FALSE(guest.branches.at(id)->has_changes());
  fill_journal();
  ASSERT_EQ(end(guest, id), "no reply");
  journal.journal_bytes = 0;
  iterate();
  EXPECT_THAT(take_output(guest), ElementsAre("EAGAIN"));
}

TEST_F(HeldRequests, OneWaitingRequestIsExecutedPerIteration) {
  auto& second = make_guest(6);
  fill_journal();
  ASSERT_EQ(write(guest, "a", ""), "no reply");
  ASSERT_EQ(write(second, "a", ""), "no reply");
  journal.journal_bytes = 0;
  iterate(1);
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
  EXPECT_THAT(take_output(second), IsEmpty());
  EXPECT_EQ(server.next_wake_us(), 0) << "the loop must not sleep";
  iterate(1);
  EXPECT_THAT(take_output(second), ElementsAre("OK"));
}

TEST_F(HeldRequests, WatchIsRecordedAfterWaitingTooLongForSpace) {
  fill_journal();
  ASSERT_EQ(watch(guest, "a", "t"), "no reply");
  clock.now_us += 60'000'000;
  iterate();
  EXPECT_THAT(take_output(guest), ElementsAre("OK", "event a t"));
}

TEST_F(HeldRequests, HeavyWriterGetsOneSmallRecordPerRoundButLightWriterIsNotRationed) {
  auto& light = make_guest(6);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(write(guest, "a", std::string(1000, 'x')), "OK");
  const auto id = start(guest);
  for (int i = 0; i < 5; ++i) ASSERT_EQ(write(guest, "a", std::string(1900, 'x'), id), "OK");
  journal.journal_bytes = 700'000;  // leaves no share for heavy writers
  server.wake();
  for (int i = 0; i < 3; ++i) EXPECT_EQ(write(light, "a", ""), "OK");
  EXPECT_EQ(write(guest, "b", ""), "OK");
  EXPECT_FALSE(guest.ready());
  journal.journal_bytes = 699'000;  // freeing space starts a new round
  server.wake();
  EXPECT_EQ(end(guest, id), "no reply");
}

TEST_F(HeldRequests, RefusalsAreOnlyCountedWhileThereIsNoSpace) {
  fill_journal();
  for (int i = 0; i < 3; ++i)
    ASSERT_EQ(call(guest, wire::kGetPerms, zstrings({"/contested"})), "EACCES");
  journal.journal_bytes = 0;
  (void)server.tick();
  ASSERT_EQ(journal.refusals.size(), 1U);
  EXPECT_EQ(journal.refusals[0].text, "5 OMITTED /contested unknown 1");
}

TEST_F(HeldRequests, LiveUpdateHoldsOnlyTheFirstTransactionOfAClient) {
  auto& busy = make_guest(6);
  const auto open = start(busy);
  server.admission().hold_transaction_starts(true);
  EXPECT_EQ(start(busy), open + 1);
  EXPECT_EQ(write(guest, "a", ""), "OK");
  const TxId next = guest.next_tx;
  ASSERT_EQ(call(guest, wire::kTransactionStart, zstrings({""})), "no reply");
  iterate();
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(server.next_wake_us(), std::nullopt);
  server.admission().hold_transaction_starts(false);
  iterate(1);
  EXPECT_THAT(take_output(guest), ElementsAre(std::to_string(next)));
}

TEST_F(HeldRequests, WakesForTheEarlierOfAHeldRequestAndACreditRefill) {
  auto& penalised = make_guest(6);
  for (Seq seq = 1; penalised.ready(); ++seq) penalised.account->charge_credit(clock.now_us, seq);
  const auto refill_us = server.next_wake_us();
  ASSERT_TRUE(refill_us.has_value());
  fill_journal();
  ASSERT_EQ(write(guest, "a", ""), "no reply");
  EXPECT_EQ(server.next_wake_us(), refill_us);
}

TEST_F(HeldRequests, LargeCommitThatCannotSucceedIsNotRebased) {
  const auto doomed = start_large(guest, "/shared/large");
  ASSERT_EQ(set_perms(dom0, "/shared", {"n0"}), "OK");
  ASSERT_EQ(mkdir(guest, "own", doomed), "OK");
  clock.now_us += 6'000'000;
  while (server.rebase_old_transactions()) continue;
  set_quota(5, "transaction-nodes", 110);
  const auto poisoned = start_large(guest, "large");
  for (int i = 0; i < 20; ++i) (void)read(guest, std::to_string(i), poisoned);
  for (const auto& [id, error] : {std::pair(doomed, "EAGAIN"), {poisoned, "ENOMEM"}}) {
    EXPECT_TRUE(server.prepare(guest, {.type = wire::kTransactionEnd, .tx_id = id}, "T"));
    EXPECT_EQ(end(guest, id), error);
  }
}

TEST_F(HeldRequests, WaitingRequestStaysHeldIfAnEarlierOneTakesTheSpace) {
  fill_journal();
  ASSERT_EQ(write(guest, "a", ""), "no reply");
  journal.journal_bytes = 0;
  ASSERT_THAT(server.admission().due_connections(clock.now_us), ElementsAre(guest.id()));
  journal.journal_bytes = kGuestBudget;
  EXPECT_EQ(server.admission().admit_held(guest, clock.now_us), daemon::Admission::Verdict::kWait);
}

TEST_F(HeldRequests, EachLargeCommitIsRebasedInSteps) {
  for (int round = 0; round < 6; ++round) {
    const auto id = start_large(guest, "large");
    ASSERT_EQ(call(guest, wire::kDirectory, zstrings({"/shared"}), id), "");
    ASSERT_EQ(write(dom0, "/shared", std::to_string(round)), "OK");
    while (!server.prepare(guest, {.type = wire::kTransactionEnd, .tx_id = id}, "T")) continue;
    EXPECT_EQ(guest.branches.at(id)->base_seq(), head.seq()) << round;
    ASSERT_EQ(end(guest, id), "OK");
  }
}

TEST_F(HeldRequests, RewriteAfterRebaseReplacesTheRightValue) {
  for (const char* path : {"a", "b"}) ASSERT_EQ(write(guest, path, "old"), "OK");
  const auto id = start(guest);
  ASSERT_EQ(mkdir(guest, "dropped", id), "OK");
  for (const char* path : {"a", "b"}) ASSERT_EQ(write(guest, path, "first", id), "OK");
  ASSERT_EQ(mkdir(guest, "dropped"), "OK");
  clock.now_us += 6'000'000;
  while (server.rebase_old_transactions()) continue;
  ASSERT_EQ(write(guest, "a", "second", id), "OK");
  ASSERT_EQ(end(guest, id), "OK");
  EXPECT_EQ(read(guest, "a"), "second");
  EXPECT_EQ(read(guest, "b"), "first");
}

}  // namespace
}  // namespace vxs::test
