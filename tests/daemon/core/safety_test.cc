// What leaves when.
#include <gmock/gmock.h>

#include "tests/daemon/core/late_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

// Found by killing daemons of policy disk: the sync thread made a reply's record safe between two
// looks of the dispatcher, and the connection waited for ever.
TEST_F(Later, AReplyIsNotForgottenWhenItsRecordBecomesSafeWhileItIsQueued) {
  auto& writer = connect();
  auto& reader = connect();
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  server.end_of_pass();
  journal.safe_after_next_look = true;
  begin(reader, wire::kRead, zstrings({"/a"}));
  (void)journal.safe_seq();  // now it is
  server.end_of_pass();
  EXPECT_THAT(take(writer), Contains("OK"));
  EXPECT_THAT(take(reader), ElementsAre("1"));
  EXPECT_TRUE(reader.ready());
}

TEST_F(CoreTest, ImmediateJournal_AnswersLeaveAtOnce) {
  auto& client = connect();
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  EXPECT_EQ(read(client, "/a"), "1");
}

TEST_F(CoreTest, JournalFull_WriteGetsEnospcAndNothingChanges) {
  auto& client = connect();
  auto& watcher = connect();
  EXPECT_EQ(call(watcher, wire::kWatch, zstrings({"/a", "t"})), "OK");
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  (void)take(watcher);
  journal.append_errno = ENOSPC;
  EXPECT_EQ(write(client, "/a", "2"), "ENOSPC");
  EXPECT_EQ(call(client, wire::kRm, zstrings({"/a"})), "ENOSPC");
  EXPECT_EQ(read(client, "/a"), "1");
  EXPECT_THAT(take(watcher), IsEmpty());
  EXPECT_EQ(observer.errors.size(), 1U);  // said loudly, and once
  journal.append_errno = EIO;
  EXPECT_EQ(write(client, "/a", "2"), "EIO");
  journal.append_errno = EROFS;
  EXPECT_EQ(write(client, "/a", "2"), "EIO");
  journal.append_errno = 0;
  EXPECT_EQ(write(client, "/a", "3"), "OK");
  EXPECT_THAT(observer.infos, ElementsAre(HasSubstr("writes resumed")));
}

// It promised that writes would be accepted again by themselves.
TEST_F(CoreTest, Bug_ADamagedJournalIsSaidToStayReadOnlyAndWhatToDo) {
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

TEST_F(CoreTest, JournalFull_TransactionGetsEnospcAndIsGone) {
  auto& client = connect();
  const auto id = start(client);
  EXPECT_EQ(write(client, "/a", "1", id), "OK");
  journal.append_errno = ENOSPC;
  EXPECT_EQ(end(client, id), "ENOSPC");
  EXPECT_EQ(read(client, "/a"), "ENOENT");
  EXPECT_EQ(end(client, id), "ENOENT");
  EXPECT_EQ(server.branch_count(), 0U);
}

TEST_F(CoreTest, JournalFull_ConflictIsStillAnsweredEagain) {
  auto& client = connect();
  EXPECT_EQ(write(client, "/a", "1"), "OK");
  const auto id = start(client);
  EXPECT_EQ(read(client, "/a", id), "1");
  EXPECT_EQ(write(client, "/b", "1", id), "OK");
  EXPECT_EQ(write(client, "/a", "2"), "OK");
  journal.append_errno = ENOSPC;
  EXPECT_EQ(end(client, id), "EAGAIN");
}

TEST_F(Later, ReplyToAWriteLeavesWhenItIsSafe) {
  auto& client = connect();
  begin(client, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_FALSE(client.ready());
  EXPECT_THAT(take(client), IsEmpty());
  server.end_of_pass();
  EXPECT_THAT(take(client), IsEmpty());
  safe();
  EXPECT_THAT(take(client), ElementsAre("OK"));
  EXPECT_TRUE(client.ready());
  std::vector<daemon::Connection*> dirty;
  server.delivery().take_dirty(dirty);
  EXPECT_THAT(dirty, Contains(&client));
}

TEST_F(Later, ReadWaitsForEverythingItsHeadContains) {
  auto& writer = connect();
  auto& reader = connect();
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  begin(reader, wire::kRead, zstrings({"/a"}));
  auto& other = connect();
  begin(other, wire::kGetPerms, zstrings({"/"}));  // untouched by the write, and yet
  EXPECT_THAT(take(reader), IsEmpty());
  EXPECT_THAT(take(other), IsEmpty());
  safe();
  EXPECT_THAT(take(reader), ElementsAre("1"));
  EXPECT_THAT(take(other), ElementsAre("n0"));
}

TEST_F(Later, EventWaitsForItsRecord) {
  auto& watcher = connect();
  auto& writer = connect();
  watch(watcher, "/a", "t");
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_THAT(take(watcher), IsEmpty());
  safe();
  EXPECT_THAT(take(watcher), ElementsAre("event /a t"));
}

TEST_F(Later, RequestThatAsksNothingOfTheStoreNeedNotWait) {
  auto& writer = connect();
  auto& other = connect();
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  EXPECT_EQ(call(other, wire::kGetDomainPath, zstrings({"5"})), "/local/domain/5");
}

// Bug: an old base moved to a head that was not safe, and its transaction's reads told what could
// still be lost.
TEST_F(Later, OldBasesMoveToSafeVersionsOnly) {
  auto& client = connect();
  auto& writer = connect();
  put(writer, "/a", "old");
  const auto id = safe_start(client);
  EXPECT_EQ(write(client, "/b", "mine", id), "OK");
  clock.now_us += 60'000'000;  // older than any base may become
  begin(writer, wire::kWrite, zstrings({"/a"}) + "new");
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "old");
  EXPECT_EQ(read(client, "/b", id), "mine");
}

TEST_F(Later, OldBasesMoveWithTheTickAfterTheHeadIsSafe) {
  auto& client = connect();
  auto& writer = connect();
  const auto id = safe_start(client);
  clock.now_us += 60'000'000;
  begin(writer, wire::kWrite, zstrings({"/a"}) + "new");
  (void)server.tick();
  EXPECT_EQ(read(client, "/none", id), "ENOENT");
  safe();
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "new");  // it had not looked: unobservable
}

// Two busy clients and a disk: the newest version is never safe.
TEST_F(Later, OldBasesMoveThoughTheNewestVersionIsNeverSafe) {
  auto& client = connect();
  auto& writer = connect();
  const auto id = safe_start(client);
  put(writer, "/a", "safe");
  begin(writer, wire::kWrite, zstrings({"/a"}) + "unsafe");
  server.end_of_pass();
  clock.now_us += 60'000'000;
  (void)server.tick();
  EXPECT_EQ(read(client, "/a", id), "safe");
}

TEST_F(Later, SafeVersionIsTheNewestSafeOne) {
  auto& writer = connect();
  put(writer, "/a", "1");
  const auto before = server.log().safe_version();
  begin(writer, wire::kWrite, zstrings({"/a"}) + "2");
  server.end_of_pass();
  EXPECT_EQ(server.log().safe_version().record_seq, before.record_seq);
  EXPECT_EQ(server.log().safe_version().tree.find("/a")->value(), "1");
  journal.make_safe(journal.last_seq());
  server.end_of_pass();
  EXPECT_EQ(server.log().safe_version().record_seq, journal.last_seq());
  EXPECT_EQ(server.log().safe_version().tree.find("/a")->value(), "2");
}

TEST_F(Later, ConnectionThatGoesWhileItsReplyWaitsIsForgotten) {
  auto& writer = connect();
  auto& other = connect();
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  server.remove_connection(writer);
  safe();
  EXPECT_EQ(read(other, "/a"), "1");
}

// The daemon ends there (tests/crash/kept_disk_test.cc).
TEST_F(Later, NothingLeavesAnyMoreWhenTheJournalLostRecords) {
  auto& writer = connect();
  auto& watcher = connect();
  watch(watcher, "/a", "t");
  begin(writer, wire::kWrite, zstrings({"/a"}) + "1");
  server.end_of_pass();
  journal.flush_errno = EIO;
  server.end_of_pass();
  EXPECT_THAT(observer.lost, ElementsAre(EIO));
  journal.make_safe(journal.last_seq());
  server.end_of_pass();
  EXPECT_THAT(take(writer), IsEmpty());
  EXPECT_THAT(take(watcher), IsEmpty());
  EXPECT_EQ(server.log().safe_version().tree.find("/a"), nullptr);
}

// It was answered at once: a power cut then brought back what it was told is gone.
TEST_F(Later, Bug_ATransactionThatFindsItsChangesMadeWaitsForTheirRecords) {
  auto& first = connect();
  auto& second = connect();
  put(first, "/a", "1");
  const auto id = safe_start(second);
  EXPECT_EQ(call(second, wire::kRm, zstrings({"/a"}), id), "OK");
  begin(first, wire::kRm, zstrings({"/a"}));
  begin(second, wire::kTransactionEnd, zstrings({"T"}), id);
  EXPECT_THAT(take(second), IsEmpty());
  safe();
  EXPECT_THAT(take(second), ElementsAre("OK"));
}

TEST_F(OnFlush, EndOfPassReleases) {
  auto& client = connect();
  auto& reader = connect();
  begin(client, wire::kWrite, zstrings({"/a"}) + "1");
  begin(reader, wire::kRead, zstrings({"/a"}));
  EXPECT_THAT(take(client), IsEmpty());
  server.end_of_pass();
  EXPECT_THAT(take(client), ElementsAre("OK"));
  EXPECT_THAT(take(reader), ElementsAre("1"));
}

}  // namespace
}  // namespace vxs::test
