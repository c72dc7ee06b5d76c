// Tests that the clean-up after a domain costs only that domain, however many nodes are involved.
#include "daemon/server/initial_tree.hh"
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class CleanUp : public LifecycleTest {
 protected:
  static constexpr std::uint64_t kJournalBytes = 16U << 20;

  CleanUp()
      : LifecycleTest(FakeJournal::Mode::kImmediate, {.journal_budget_bytes = kJournalBytes}) {
    EXPECT_EQ(put("/shared", {"b0"}), "OK");
    EXPECT_EQ(watch(observer, "@releaseDomain", "r", 1), "OK");
  }
  /// Creates dom5, whose nodes need about ten batches.
  void large_guest() {
    auto& owner = guest(5);
    for (int i = 0; i < 300; ++i)
      EXPECT_EQ(write(owner, fmt::format("/shared/{}{}", i, std::string(1000, 'x')), ""), "OK");
  }
  std::size_t owned_nodes() { return nodes_from_tree(core->head.tree(), 5).size(); }
  void finish_work() {
    for (int i = 0; server().has_more_work(); ++i) {
      ASSERT_LT(i, 1000);
      (void)server().end_iteration();
    }
  }
  std::uint32_t begin() {
    return static_cast<std::uint32_t>(std::stoul(call(*dom0, wire::kTransactionStart, {""})));
  }

  daemon::Connection& observer = socket();
};

TEST_F(CleanUp, C16_DeadEntriesAreHiddenWithoutACommit) {
  auto& owner = guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(put("/a", {"n5", "b6", "r9"}), "OK");
  const auto commits = server().counters().commits;
  destroy_domain(6);
  EXPECT_EQ(server().counters().commits, commits);
  EXPECT_EQ(get_perms("/a"), "n5 r9");

  EXPECT_EQ(read(guest(6, 3), "/a"), "EACCES");
  const std::string largest(2048 - transactions::node_size(2, 0), 'v');
  EXPECT_EQ(write(owner, "/a", largest), "OK");
  EXPECT_EQ(write(owner, "/a/child", largest), "OK");
  EXPECT_EQ(get_perms("/a/child"), "n5 r9");
}

TEST_F(CleanUp, C16_TransactionCannotPassADeadEntryOnToAReusedDomid) {
  (void)guest(6);
  EXPECT_EQ(put("/a", {"n0", "b6"}), "OK");
  const auto outdated = begin();
  EXPECT_EQ(call(*dom0, wire::kGetPerms, {"/a"}, outdated), "n0 b6");
  destroy_domain(6);
  (void)guest(6, 2);
  EXPECT_EQ(call(*dom0, wire::kSetPerms, {"/a", "r0", "b6"}, outdated), "OK");
  EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, outdated), "EAGAIN");

  const auto retry = begin();
  EXPECT_EQ(call(*dom0, wire::kGetPerms, {"/a"}, retry), "n0");
  EXPECT_EQ(call(*dom0, wire::kSetPerms, {"/a", "r0"}, retry), "OK");
  destroy_domain(6);
  EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, retry), "OK");
}

TEST_F(CleanUp, G7_LargeDomainDoesNotDelayTheReleaseOfOthers) {
  large_guest();
  (void)guest(6, 2);
  hypervisor.domain_table.clear();
  server().lifecycle().scan(hypervisor.list());
  (void)server().end_iteration();
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/6 r"));
  EXPECT_GT(owned_nodes(), 200U);
  finish_work();
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/5 r"));
  EXPECT_EQ(owned_nodes(), 0U);
}

TEST_F(CleanUp, OnlyLargeDomainsWaitForJournalSpace) {
  large_guest();
  EXPECT_EQ(write(guest(6, 2), "/shared/six", ""), "OK");
  journal.journal_bytes = kJournalBytes / 4 * 3;
  destroy_domain(5);
  destroy_domain(6);
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/6 r"));
  EXPECT_EQ(owned_nodes(), 300U);
  EXPECT_TRUE(server().has_space_waiters());

  journal.journal_bytes = kJournalBytes / 8 * 5;  // the most that flooding guests can fill
  finish_work();
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/5 r"));
  EXPECT_FALSE(server().has_space_waiters());
}

TEST_F(CleanUp, F9_KeptNodesPassToDom0InBatches) {
  large_guest();
  EXPECT_EQ(set_perms(*dom0, "/shared", {"n5"}), "OK");
  server().node_cleaner().set_keep_orphans(true);
  const auto nodes = core->head.tree().node_count();
  const auto commits = server().counters().commits;
  destroy_domain(5);
  EXPECT_GT(server().counters().commits, commits + 5);
  EXPECT_EQ(owned_nodes(), 0U);
  EXPECT_EQ(core->head.tree().node_count(), nodes);
}

TEST_F(CleanUp, F6_ReleaseRepliesAfterTheLastBatch) {
  large_guest();
  EXPECT_EQ(release(5), "no reply");
  EXPECT_FALSE(rings.rings.contains(5));
  EXPECT_EQ(write(observer, "/other", ""), "OK");
  EXPECT_THAT(take_events(observer), IsEmpty());
  finish_work();
  EXPECT_THAT(take_output(*dom0), ElementsAre("OK"));
  EXPECT_EQ(journal.requests.back(), (store::RequestId{dom0->id(), dom0->ordinal}));
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/5 r"));
  EXPECT_EQ(owned_nodes(), 0U);
}

TEST_F(CleanUp, Bug_F6_ScanDoesNotRemoveTheDomainOfAWaitingRelease) {
  large_guest();
  EXPECT_EQ(release(5), "no reply");
  for (int i = 0; i < 20; ++i) server().lifecycle().scan(hypervisor.list());
  EXPECT_EQ(owned_nodes(), 0U);
  finish_work();
  EXPECT_THAT(take_output(*dom0), ElementsAre("OK"));
}

TEST_F(CleanUp, Bug_F6_ReleaseWaitsNeitherForGuestsNorForTheHistory) {
  large_guest();
  journal.journal_bytes = kJournalBytes / 4 * 3;
  server().accounts().trim_history_backlog(0);
  server().accounts().add_history_backlog(1, kJournalBytes);
  EXPECT_EQ(release(5), "no reply");
  EXPECT_EQ(call(observer, wire::kIntroduce, {"5", "77", "3"}), "no reply");
  finish_work();
  EXPECT_THAT(take_output(*dom0), ElementsAre("OK"));
  EXPECT_THAT(take_output(observer), ElementsAre("event @releaseDomain/5 r", "OK"));
}

TEST_F(CleanUp, F6_ReleaseCompletesWithoutItsClient) {
  large_guest();
  EXPECT_EQ(release(5), "no reply");
  server().remove_connection(*dom0);
  finish_work();
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/5 r"));
}

TEST_F(CleanUp, F6_WaitingReleaseReportsAJournalError) {
  large_guest();
  EXPECT_EQ(release(5), "no reply");
  journal.append_errno = EIO;
  finish_work();
  EXPECT_THAT(take_output(*dom0), ElementsAre("EIO"));
  repair_journal();
  finish_work();
  EXPECT_THAT(take_events(observer), ElementsAre("@releaseDomain/5 r"));
}

TEST_F(CleanUp, F8_RequestForAReusedDomidWaitsForThePredecessor) {
  large_guest();
  hypervisor.domain_table.erase(5);
  server().lifecycle().scan(hypervisor.list());
  hypervisor.create_domain(5, 2);
  EXPECT_EQ(put("/new", {"n5"}), "no reply");
  finish_work();
  EXPECT_THAT(take_output(*dom0), ElementsAre("OK"));
  EXPECT_EQ(owned_nodes(), 1U);
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(read(*rings.rings.at(5).connection, "/new"), "v");
}

TEST_F(CleanUp, DaemonsOwnRecordsNameTheirReasonAndTheirDomain) {
  Texts records;
  journal.on_append = [&](const store::Record& record) {
    if (const auto* start = std::get_if<store::StartRecord>(&record)) {
      records.push_back(fmt::format("start {} {} {} {} at {}", start->boot_id, start->incarnation,
                                    start->version, start->history.seq, start->time_us));
    }
    const auto* commit = std::get_if<store::CommitRecord>(&record);
    if (commit == nullptr || commit->kind != store::CommitKind::kDaemon) return;
    const store::Origin& by = commit->origin;
    std::string text =
        fmt::format("{} by {}/{}/{}:", commit->note, by.domid, by.incarnation, by.connection);
    for (const store::Change& change : commit->changes)
      text +=
          fmt::format(change.implicit ? fmt::runtime(" ({})") : fmt::runtime(" {}"), change.path);
    records.push_back(text);
  };
  ASSERT_TRUE(server().record_start("boot", 7, "1.0", {.seq = 8}));
  ASSERT_EQ(write(*dom0, "/tool", ""), "OK");
  ASSERT_TRUE(daemon::commit_initial_tree(server()));
  EXPECT_THAT(std::exchange(records, {}),
              ElementsAre("start boot 7 1.0 8 at 1000000",
                          "create initial tree by 0/0/0: (/) (@introduceDomain) (@releaseDomain) "
                          "(/tool/xenstored)"));
  for (const std::string reason : {"released", "destroyed"}) {
    daemon::Connection& owner = guest(5);
    const std::string by = fmt::format("5/{}/{}", owner.caller().incarnation, owner.id());
    ASSERT_EQ(put("/local/domain/5", {"n0", "r5"}), "OK");
    ASSERT_EQ(write(owner, "/shared/a/b", ""), "OK");
    reason == "released" ? (void)release(5) : destroy_domain(5);
    EXPECT_THAT(std::exchange(records, {}), ElementsAre("clean up after dom5 (" + reason + ") by " +
                                                        by + ": /shared/a (/local/domain/5)"));
  }
}

TEST_F(CleanUp, G3_CountsTowardsTheBacklogOfTheHistory) {
  large_guest();
  server().accounts().set_journal_budget(400'000);
  server().accounts().trim_history_backlog(journal.last_seq());
  destroy_domain(5);
  server().wake();
  EXPECT_TRUE(server().accounts().journal_space_low());
}

TEST_F(CleanUp, IsNotRetriedWhileTheJournalIsFailing) {
  ASSERT_EQ(write(guest(5), "/shared/a", ""), "OK");
  journal.append_errno = EIO;
  destroy_domain(5);
  const auto rejected = server().log().rejected_count();
  for (int i = 0; i < 3; ++i) (void)server().tick();
  EXPECT_EQ(server().log().rejected_count(), rejected);
  EXPECT_TRUE(server().needs_tick());
  repair_journal();
  EXPECT_EQ(owned_nodes(), 0U);
}

TEST_F(CleanUp, F6_ReleaseOfOneBatchRepliesAtOnceEvenIfGuestsHaveFilledTheJournal) {
  auto& owner = guest(5);
  for (int i = 0; i < 20; ++i)
    ASSERT_EQ(write(owner, fmt::format("/shared/{:x<1000}", i), ""), "OK");
  journal.journal_bytes = kJournalBytes / 4 * 3;
  EXPECT_EQ(release(5), "OK");
}

}  // namespace
}  // namespace vxs::test
