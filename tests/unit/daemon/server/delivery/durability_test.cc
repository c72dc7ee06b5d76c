// Tests that replies and watch events are held until the records that they depend on are durable,
// and that journal errors are reported to clients.
#include <gmock/gmock.h>

#include "tests/support/daemon/deferred_journal_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

// Regression test: if a reply's record became durable between two checks by the server, the
// connection waited indefinitely.
TEST_F(DeferredJournalTest, ReleasesReplyWhoseRecordBecomesDurableWhileQueueing) {
  auto& writer = connect();
  auto& reader = connect();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  server.end_iteration();
  journal.durable_after_next_query = true;
  send_request(reader, wire::kRead, zstrings({"/a"}));
  (void)journal.durable_seq();  // the record is durable from here on
  server.end_iteration();
  EXPECT_THAT(take_output(writer), Contains("OK"));
  EXPECT_THAT(take_output(reader), ElementsAre("1"));
  EXPECT_TRUE(reader.ready());
}

TEST_F(CoreTest, ImmediateJournal_RepliesAreNotHeld) {
  auto& client = connect();
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  EXPECT_EQ(read(client, "/a"), "1");
}

TEST_F(CoreTest, JournalFull_WriteGetsEnospcAndNothingChanges) {
  auto& client = connect();
  auto& watcher = connect();
  EXPECT_EQ(call(watcher, wire::kWatch, zstrings({"/a", "t"})), "OK");
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  (void)take_output(watcher);
  journal.append_errno = ENOSPC;
  EXPECT_EQ(write(client, "/a", "2"), "ENOSPC");
  EXPECT_EQ(call(client, wire::kRm, zstrings({"/a"})), "ENOSPC");
  EXPECT_EQ(read(client, "/a"), "1");
  EXPECT_THAT(take_output(watcher), IsEmpty());
  EXPECT_EQ(observer.errors.size(), 1U);  // logged once, as an error
  journal.append_errno = EIO;
  EXPECT_EQ(write(client, "/a", "2"), "EIO");
  journal.append_errno = EROFS;
  EXPECT_EQ(write(client, "/a", "2"), "EIO");
  journal.append_errno = 0;
  EXPECT_EQ(write(client, "/a", "3"), "OK");
  EXPECT_THAT(observer.infos, ElementsAre(HasSubstr("writes resumed")));
}

// Regression test: the log message wrongly promised that writes would resume automatically.
TEST_F(CoreTest, Bug_DamagedJournalLogsPermanentErrorWithRemedy) {
  auto& client = connect();
  journal.append_errno = EIO;
  journal.is_damaged = true;
  EXPECT_EQ(write(client, "/a", "1"), "EIO");
  EXPECT_EQ(write(client, "/a", "1"), "EIO");
  ASSERT_EQ(observer.errors.size(), 1U);
  EXPECT_THAT(observer.errors[0], HasSubstr("damaged"));
  EXPECT_THAT(observer.errors[0], HasSubstr("move the journal directory aside"));
  EXPECT_THAT(observer.errors[0], Not(HasSubstr("as soon as")));
  journal.is_damaged = false;
  journal.append_errno = 0;
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  journal.append_errno = EIO;
  EXPECT_EQ(write(client, "/a", "2"), "EIO");
  ASSERT_EQ(observer.errors.size(), 2U);
  EXPECT_THAT(observer.errors[1], HasSubstr("as soon as"));
}

TEST_F(CoreTest, JournalFull_CommitGetsEnospcAndEndsTransaction) {
  auto& client = connect();
  const auto id = start(client);
  EXPECT_EQ(write(client, "/a", "1", id), "OK");
  journal.append_errno = ENOSPC;
  EXPECT_EQ(end(client, id), "ENOSPC");
  EXPECT_EQ(read(client, "/a"), "ENOENT");
  EXPECT_EQ(end(client, id), "ENOENT");
  EXPECT_EQ(server.branch_count(), 0U);
}

TEST_F(CoreTest, JournalFull_ConflictStillGetsEagain) {
  auto& client = connect();
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  const auto id = start(client);
  EXPECT_EQ(read(client, "/a", id), "1");
  EXPECT_EQ(write(client, "/b", "1", id), "OK");
  EXPECT_EQ(write(client, "/a", "2"), "OK");
  journal.append_errno = ENOSPC;
  EXPECT_EQ(end(client, id), "EAGAIN");
}

TEST_F(DeferredJournalTest, HoldsWriteReplyUntilDurable) {
  auto& client = connect();
  send_request(client, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_FALSE(client.ready());
  EXPECT_THAT(take_output(client), IsEmpty());
  server.end_iteration();
  EXPECT_THAT(take_output(client), IsEmpty());
  make_durable();
  EXPECT_THAT(take_output(client), ElementsAre("OK"));
  EXPECT_TRUE(client.ready());
  std::vector<daemon::Connection*> dirty;
  server.delivery().take_dirty(dirty);
  EXPECT_THAT(dirty, Contains(&client));
}

TEST_F(DeferredJournalTest, HoldsReadReplyUntilHeadIsDurable) {
  auto& writer = connect();
  auto& reader = connect();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  send_request(reader, wire::kRead, zstrings({"/a"}));
  auto& other = connect();
  send_request(other, wire::kGetPerms,
               zstrings({"/"}));  // waits although the write does not affect it
  EXPECT_THAT(take_output(reader), IsEmpty());
  EXPECT_THAT(take_output(other), IsEmpty());
  make_durable();
  EXPECT_THAT(take_output(reader), ElementsAre("1"));
  EXPECT_THAT(take_output(other), ElementsAre("n0"));
}

TEST_F(DeferredJournalTest, HoldsEventUntilDurable) {
  auto& watcher = connect();
  auto& writer = connect();
  watch(watcher, "/a", "t");
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_THAT(take_output(watcher), IsEmpty());
  make_durable();
  EXPECT_THAT(take_output(watcher), ElementsAre("event /a t"));
}

TEST_F(DeferredJournalTest, DoesNotHoldReplyThatIsIndependentOfStore) {
  auto& writer = connect();
  auto& other = connect();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_EQ(call(other, wire::kGetDomainPath, zstrings({"5"})), "/local/domain/5");
}

// Regression test: an old transaction was rebased onto a head that was not yet durable, so its
// reads exposed data that could still be lost.
TEST_F(DeferredJournalTest, RebasesOnlyOntoDurableVersions) {
  auto& client = connect();
  auto& writer = connect();
  put(writer, "/a", "old");
  const auto id = start_durably(client);
  EXPECT_EQ(write(client, "/b", "mine", id), "OK");
  clock.now_us += 60'000'000;  // exceeds the maximum age of a base
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "new");
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "old");
  EXPECT_EQ(read(client, "/b", id), "mine");
}

TEST_F(DeferredJournalTest, RebasesOnFirstTickAfterHeadIsDurable) {
  auto& client = connect();
  auto& writer = connect();
  const auto id = start_durably(client);
  clock.now_us += 60'000'000;
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "new");
  (void)server.tick();
  EXPECT_EQ(read(client, "/none", id), "ENOENT");
  make_durable();
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "new");  // /a was not read before, so rebasing is safe
}

// With two busy clients and a slow disk, the newest version is never durable.
TEST_F(DeferredJournalTest, RebasesEvenIfHeadIsNeverDurable) {
  auto& client = connect();
  auto& writer = connect();
  const auto id = start_durably(client);
  put(writer, "/a", "durable");
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "pending");
  server.end_iteration();
  clock.now_us += 60'000'000;
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "durable");
}

TEST_F(DeferredJournalTest, TracksNewestDurableVersion) {
  auto& writer = connect();
  put(writer, "/a", "1");
  const auto before = server.log().durable_version();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "2");
  server.end_iteration();
  EXPECT_EQ(server.log().durable_version().record_seq, before.record_seq);
  EXPECT_EQ(server.log().durable_version().tree.find("/a")->value(), "1");
  journal.mark_durable(journal.last_seq());
  server.end_iteration();
  EXPECT_EQ(server.log().durable_version().record_seq, journal.last_seq());
  EXPECT_EQ(server.log().durable_version().tree.find("/a")->value(), "2");
}

TEST_F(DeferredJournalTest, HandlesDisconnectWhileReplyIsHeld) {
  auto& writer = connect();
  auto& other = connect();
  send_request(writer, wire::kWrite, zstrings({"/a"}) + "1");
  server.remove_connection(writer);
  make_durable();
  EXPECT_EQ(read(other, "/a"), "1");
}

// Regression test: the transaction was acknowledged immediately, so a power failure could bring
// back a node that the client had successfully removed.
TEST_F(DeferredJournalTest, Bug_RedundantTransactionWaitsForEarlierRecords) {
  auto& first = connect();
  auto& second = connect();
  put(first, "/a", "1");
  const auto id = start_durably(second);
  EXPECT_EQ(call(second, wire::kRm, zstrings({"/a"}), id), "OK");
  send_request(first, wire::kRm, zstrings({"/a"}));
  send_request(second, wire::kTransactionEnd, zstrings({"T"}), id);
  EXPECT_THAT(take_output(second), IsEmpty());
  make_durable();
  EXPECT_THAT(take_output(second), ElementsAre("OK"));
}

TEST_F(DeferredJournalTest, EndOfIterationReleasesReplies) {
  auto& client = connect();
  auto& reader = connect();
  send_request(client, wire::kWrite, zstrings({"/a"}) + "1");
  send_request(reader, wire::kRead, zstrings({"/a"}));
  journal.mark_durable(journal.last_seq());
  EXPECT_THAT(take_output(client), IsEmpty());
  server.end_iteration();
  EXPECT_THAT(take_output(client), ElementsAre("OK"));
  EXPECT_THAT(take_output(reader), ElementsAre("1"));
}

}  // namespace
}  // namespace vxs::test
