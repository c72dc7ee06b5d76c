// Tests a nearly full journal: heavy writers are throttled before other clients' writes are
// rejected.
#include "tests/daemon/quota/quota_fixture.hh"

namespace vxs::test {
namespace {

class ShortJournal : public QuotaTest {
 protected:
  ShortJournal() : QuotaTest(FakeJournal::Mode::kImmediate, options()) {}
  static daemon::ServerOptions options() {
    daemon::ServerOptions options;
    options.journal_budget_bytes = 1'000'000;
    return options;
  }
  void end_a_transaction_that_has_no_room() {
    const auto id = start(guest);
    for (int k = 0; k < 100; ++k) {
      ASSERT_EQ(write(guest, "large" + std::to_string(k), std::string(1900, 'x'), id), "OK");
    }
    journal.journal_bytes = 600'000;
    EXPECT_EQ(end(guest, id), "no reply");
  }
};

TEST_F(ShortJournal, ThrottlesFloodingGuestBeforeOthersGetEnospc) {
  auto& quiet = make_guest(6);
  journal.journal_bytes = 510'000;
  std::uint64_t written = 0;
  while (write_if_ready(guest, "flood", std::string(1000, 'x'))) {
    written += 1000;
    journal.journal_bytes += 1100;
    // each of the two guests gets half of the guests' space
    ASSERT_LT(journal.journal_bytes, 640'000U);
  }
  EXPECT_GT(written, 45'000U);
  server.apply_pauses();
  EXPECT_FALSE(guest.ready());
  EXPECT_TRUE(write_if_ready(quiet, "quiet", "x"));
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
  EXPECT_FALSE(rings.paused[6]);
  journal.journal_bytes = 100'000;  // a checkpoint freed segments
  (void)server.tick();
  server.end_of_pass();
  EXPECT_FALSE(rings.paused[5]);
  EXPECT_TRUE(write_if_ready(guest, "flood", "again"));
}

TEST_F(ShortJournal, WatchRecordsAreCharged) {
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
TEST_F(ShortJournal, Bug_ConflictRecordsAreChargedToFailingGuest) {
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
    const std::string answer = end(guest, id);
    if (guest.waits_for() == daemon::Connection::Wait::kAdmission) break;
    ASSERT_EQ(answer, "EAGAIN");
  }
  EXPECT_FALSE(guest.ready());
  EXPECT_LT(journal.appended_bytes - appended, 750'000U - 510'000U);
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
}

TEST_F(ShortJournal, G4_LargeTransactionWaitsForSpaceWithoutBlockingOthers) {
  ASSERT_NO_FATAL_FAILURE(end_a_transaction_that_has_no_room());
  EXPECT_TRUE(server.admission().waits_for_room());
  server.end_of_pass();
  EXPECT_FALSE(guest.ready());
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
  EXPECT_EQ(read(dom0, "/local/domain/5/large0"), "ENOENT");
  journal.journal_bytes = 130'000;  // a checkpoint freed segments
  server.end_of_pass();
  server.end_of_pass();  // a large transaction commits after other clients' replies are sent
  EXPECT_EQ(take(guest), Texts{"OK"});
  EXPECT_FALSE(server.admission().waits_for_room());
  EXPECT_EQ(read(dom0, "/local/domain/5/large0"), std::string(1900, 'x'));
}

// Regression test: after such a request, the event loop never slept again and used 100% of a CPU.
TEST_F(ShortJournal, Bug_LoopSleepsOnceNoRequestWaitsForSpace) {
  ASSERT_NO_FATAL_FAILURE(end_a_transaction_that_has_no_room());
  journal.journal_bytes = 130'000;
  for (int pass = 0; pass < 3; ++pass) server.end_of_pass();
  EXPECT_EQ(take(guest), Texts{"OK"});
  EXPECT_EQ(server.admission().next_us(), std::nullopt);
}

TEST_F(ShortJournal, G4_RejectsRecordThatCanNeverFitOrWaitsTooLong) {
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
  server.end_of_pass();
  server.end_of_pass();
  EXPECT_EQ(take(guest), Texts{"ENOSPC"});
  EXPECT_EQ(write(dom0, "/dom0", "x"), "OK");
}

// Regression test: the records for disabling and resetting a ring were not charged to the guest.
TEST_F(ShortJournal, Bug_DisablingAndResettingRingIsCharged) {
  journal.journal_bytes = 990'000;
  int times = 0;
  for (; guest.may_reset() && times < 10'000; ++times) {
    server.freeze(guest);
    server.reset_ring(guest);
  }
  EXPECT_LT(times, 10'000);
  EXPECT_EQ(guest.account->blocked(), daemon::kPauseJournal);
}

}  // namespace
}  // namespace vxs::test
