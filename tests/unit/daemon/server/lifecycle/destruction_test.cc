// Tests for domain shutdown and destruction, and for the resulting watch events (F6..F12, C16,
// D17..D19).
//
// IDs such as F9 in test names refer to docs/internals/conformance.md.
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class Destruction : public LifecycleTest {
 protected:
  using LifecycleTest::LifecycleTest;
};

TEST_F(Destruction, F9_F10_RemovesOwnedSubtreesWithOneEventPerRoot) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(put("/own", {"n5"}), "OK");
  EXPECT_EQ(put("/own/deep", {"n5"}), "OK");
  EXPECT_EQ(put("/own/other", {"n6"}), "OK");
  EXPECT_EQ(put("/own-x", {"n6"}), "OK");
  EXPECT_EQ(put("/dir/second", {"n5"}), "OK");
  EXPECT_EQ(watch(*dom0, "/", "w"), "OK");
  EXPECT_EQ(watch(*dom0, "/own/other", "o"), "OK");
  const auto commits = server().counters().commits;
  destroy_domain(5);
  EXPECT_EQ(server().counters().commits, commits + 1);
  EXPECT_THAT(take_events(*dom0), ElementsAre("/dir/second w", "/own/other o", "/own w"));
  EXPECT_EQ(read(*dom0, "/own/other"), "ENOENT");
  EXPECT_EQ(read(*dom0, "/own-x"), "v");
  EXPECT_EQ(read(*dom0, "/dir"), "");
  EXPECT_EQ(is_introduced(5), "F");
  expect_index_matches();
}

TEST_F(Destruction, C16_RemovesDomainFromAllPermissionLists) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(put("/a", {"n0", "r5", "b6"}), "OK");
  EXPECT_EQ(put("/b", {"n6", "w5"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "@releaseDomain", {"n0", "r5", "r6"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "@introduceDomain", {"n5"}), "OK");
  EXPECT_EQ(watch(*dom0, "/", "w"), "OK");
  destroy_domain(5);
  EXPECT_EQ(get_perms("/a"), "n0 b6");
  EXPECT_EQ(get_perms("/b"), "n6");
  EXPECT_EQ(get_perms("@releaseDomain"), "n0 r6");
  EXPECT_EQ(get_perms("@introduceDomain"), "n0");
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  expect_index_matches();
}

// Regression test, found by the differential test: a watcher may receive events for an ordinary
// node if it can read the node's parent, but this rule does not apply to special paths.
TEST_F(Destruction, Bug_C8_D8_ReadAccessToRootDoesNotGrantSpecialEvents) {
  auto& listener = guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(set_perms(*dom0, "/", {"n0", "r5"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "@releaseDomain", {"n0"}), "OK");
  EXPECT_EQ(watch(listener, "@releaseDomain", "t"), "OK");
  (void)take_events(listener);
  destroy_domain(6);
  EXPECT_THAT(take_events(listener), IsEmpty());
}

TEST_F(Destruction, RootNodeIsKeptAndPassesToDom0) {
  (void)guest(5);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "/", {"r5"}), "OK");
  destroy_domain(5);
  EXPECT_EQ(get_perms("/"), "r0");
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
}

TEST_F(Destruction, F7_DyingDomainIsReleasedButShutDownDomainIsNot) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  hypervisor.domain_table[5].shutdown = true;
  scan();
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
  hypervisor.domain_table[5].dying = true;
  scan();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
  EXPECT_EQ(is_introduced(6), "T");
}

TEST_F(Destruction, F8_J7_ChangedHandleOrUniqueIdMeansNewInstance) {
  (void)guest(5, 1);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(put("/b", {"n0", "r5"}), "OK");
  hypervisor.create_domain(5, 9);
  scan();
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
  EXPECT_EQ(get_perms("/b"), "n0");
  EXPECT_EQ(is_introduced(5), "F");

  hypervisor.create_domain(6, 1, 100);
  EXPECT_EQ(introduce(6), "OK");
  EXPECT_EQ(core->domains.find(6)->unique_id, 100U);
  hypervisor.set_handle(6, 2);
  scan();
  EXPECT_EQ(is_introduced(6), "T");
  hypervisor.create_domain(6, 2, 101);
  scan();
  EXPECT_EQ(is_introduced(6), "F");
}

TEST_F(Destruction, F8_J7_UniqueIdIdentifiesDomainWithoutRing) {
  hypervisor.create_domain(5, 1, 100);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  hypervisor.set_handle(5, 2);
  scan();
  EXPECT_EQ(read(*dom0, "/a"), "v");
  hypervisor.create_domain(5, 2, 101);
  scan();
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
}

TEST_F(Destruction, ScansDoNotQueryEachIntroducedDomain) {
  hypervisor.create_domain(5, 1, 100);
  EXPECT_EQ(introduce(5), "OK");
  hypervisor.query_count = 0;
  scan();
  server().lifecycle().refresh_handles();
  EXPECT_EQ(hypervisor.query_count, 0);
}

TEST_F(Destruction, F8_ReleasedDomainGetsNewIncarnationDespiteSameUniqueId) {
  hypervisor.create_domain(5, 1, 100);
  EXPECT_EQ(introduce(5), "OK");
  const Incarnation first = core->domains.find(5)->incarnation;
  EXPECT_EQ(release(5), "OK");
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_NE(core->domains.find(5)->incarnation, first);
}

TEST_F(Destruction, F8_InstancesNeverShareIncarnation) {
  std::set<Incarnation> seen;
  for (std::uint8_t handle_byte = 1; handle_byte < 20; ++handle_byte) {
    EXPECT_TRUE(seen.insert(guest(5, handle_byte).caller().incarnation).second);
    destroy_domain(5);
  }
}

TEST_F(Destruction, F8_CleansUpNeverIntroducedDomainWithoutEvent) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"5", "nodes", "7"}), "OK");
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  destroy_domain(5);
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
  EXPECT_EQ(core->domains.find(5), nullptr);
  EXPECT_THAT(take_events(*dom0), IsEmpty());
}

TEST_F(Destruction, F12_Dom0IsNeverReleased) {
  hypervisor.domain_table.erase(0);
  scan();
  EXPECT_EQ(is_introduced(0), "T");
  EXPECT_TRUE(rings.rings.contains(0));
}

TEST_F(Destruction, A17_J10_ReleasesDestroyedDomainWithDisabledRing) {
  auto& guest5 = guest(5);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  server().disable_ring(guest5);
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  destroy_domain(5);
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
}

TEST_F(Destruction, E7_DropsTransactionsAndWatches) {
  auto& guest5 = guest(5);
  EXPECT_EQ(watch(guest5, "/", "t"), "OK");
  EXPECT_EQ(call(guest5, wire::kTransactionStart, {""}), "1");
  const auto watches = server().watches().size();
  destroy_domain(5);
  EXPECT_EQ(server().branch_count(), 0U);
  EXPECT_EQ(server().watches().size(), watches - 1);
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
}

TEST_F(Destruction, D17_D18_ReleaseEventsDependOnWatchPathAndDepth) {
  auto& listener = guest(9, 9);
  (void)guest(5);
  EXPECT_EQ(watch(listener, "@releaseDomain", "plain"), "OK");
  EXPECT_EQ(watch(listener, "@releaseDomain", "zero", 0), "OK");
  EXPECT_EQ(watch(listener, "@releaseDomain", "one", 1), "OK");
  EXPECT_EQ(watch(listener, "@releaseDomain/5", "five"), "OK");
  EXPECT_EQ(watch(listener, "@releaseDomain/6", "six"), "OK");
  destroy_domain(5);
  EXPECT_THAT(take_events(listener),
              ElementsAre("@releaseDomain plain", "@releaseDomain/5 one", "@releaseDomain/5 five"));
}

TEST_F(Destruction, D18_ShutdownsFireOneEventPerDomainAndOnePlainEvent) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "plain"), "OK");
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "one", 1), "OK");
  hypervisor.domain_table[5].shutdown = true;
  hypervisor.domain_table[6].shutdown = true;
  scan();
  EXPECT_THAT(take_events(*dom0),
              ElementsAre("@releaseDomain/5 one", "@releaseDomain/6 one", "@releaseDomain plain"));
}

TEST_F(Destruction, D14_SpecialEventsAreNeverMerged) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  hypervisor.domain_table.erase(5);
  hypervisor.domain_table.erase(6);
  scan();
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r", "@releaseDomain r"));
}

TEST_F(Destruction, D19_C8_SpecialEventsObeySpecialNodePermissions) {
  auto& guest5 = guest(5);
  auto& guest6 = guest(6, 2);
  for (auto* watcher : {&guest5, &guest6}) {
    EXPECT_EQ(watch(*watcher, "@introduceDomain", "i"), "OK");
    EXPECT_EQ(watch(*watcher, "@releaseDomain", "r"), "OK");
  }
  (void)guest(7, 3);
  EXPECT_THAT(take_events(guest5), IsEmpty());  // the default permissions are n0
  EXPECT_EQ(set_perms(*dom0, "@introduceDomain", {"n0", "r5"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "@releaseDomain", {"n0", "r6"}), "OK");
  (void)guest(8, 4);
  destroy_domain(7);
  EXPECT_THAT(take_events(guest5), ElementsAre("@introduceDomain i"));
  EXPECT_THAT(take_events(guest6), ElementsAre("@releaseDomain r"));
  EXPECT_EQ(set_perms(*dom0, "@fooDomain", {"n0"}), "ENOENT");
}

TEST_F(Destruction, D7_NotifiesGuestsThatCouldReadRemovedNodes) {
  auto& guest5 = guest(5);
  auto& guest6 = guest(6, 2);
  EXPECT_EQ(put("/a", {"n5", "r6"}), "OK");
  EXPECT_EQ(put("/b", {"n5"}), "OK");
  EXPECT_EQ(watch(guest6, "/a", "a"), "OK");
  EXPECT_EQ(watch(guest6, "/b", "b"), "OK");
  EXPECT_EQ(watch(guest5, "/a", "a"), "OK");
  destroy_domain(5);
  EXPECT_THAT(take_events(guest6), ElementsAre("/a a"));
}

class Orphans : public Destruction {
 protected:
  Orphans() : Destruction(FakeJournal::Mode::kImmediate, {.lifecycle = {.keep_orphans = true}}) {}
};

TEST_F(Orphans, F9_J19_KeptNodesPassToDom0) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(put("/a", {"r5", "b6"}), "OK");
  EXPECT_EQ(put("/b", {"n0", "r5"}), "OK");
  EXPECT_EQ(watch(*dom0, "/", "w"), "OK");
  destroy_domain(5);
  EXPECT_EQ(get_perms("/a"), "r0 b6");
  EXPECT_EQ(get_perms("/b"), "n0");
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  (void)guest(5, 2);
  EXPECT_EQ(read(*rings.rings.at(5).connection, "/b"), "EACCES");
  expect_index_matches();
}

TEST_F(Destruction, F9_KeepOrphansCanChangeAtRunTime) {
  for (const bool keep : {false, true, false}) {
    (void)guest(5);
    EXPECT_EQ(put("/a", {"n5"}), "OK");
    server().node_cleaner().set_keep_orphans(keep);
    destroy_domain(5);
    EXPECT_EQ(read(*dom0, "/a"), keep ? "v" : "ENOENT");
  }
}

TEST_F(Destruction, J19_Dom0DoesNotInheritNodesByDefault) {
  (void)guest(5);
  EXPECT_EQ(put("/dir", {"b5"}), "OK");
  EXPECT_EQ(set_perms(*dom0, "/dir", {"n0", "b5"}), "OK");
  for (int i = 0; i < 50; ++i) {
    EXPECT_EQ(write(*rings.rings.at(5).connection, "/dir/" + std::to_string(i), "x"), "OK");
  }
  destroy_domain(5);
  EXPECT_EQ(call(*dom0, wire::kDirectory, {"/dir"}), "");
  EXPECT_EQ(server().node_cleaner().index().size(), 0U);
}

TEST_F(Destruction, DetachesRingImmediatelyAndRetriesCleanupAfterJournalError) {
  (void)guest(5);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  journal.append_errno = ENOSPC;
  destroy_domain(5);
  EXPECT_FALSE(rings.rings.contains(5));
  EXPECT_EQ(read(*dom0, "/a"), "v");
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  (void)server().tick();
  EXPECT_EQ(read(*dom0, "/a"), "v");
  journal.append_errno = 0;
  (void)server().tick();
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
  EXPECT_EQ(is_introduced(5), "F");
}

// Regression test: until its removal was journalled, a destroyed domain was still sent watch
// events. They were never read, and each one counted as an outstanding request of the guest that
// caused it.
TEST_F(Destruction, Bug_DestroyedDomainReceivesNoEventsWhileJournalFails) {
  auto& guest5 = guest(5);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(watch(guest5, "/a", "t"), "OK");
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  journal.append_errno = ENOSPC;
  destroy_domain(5);
  journal.append_errno = 0;
  EXPECT_TRUE(guest5.outbox.empty());
  EXPECT_EQ(write(*dom0, "/a", "2"), "OK");
  EXPECT_TRUE(guest5.outbox.empty());
  (void)server().tick();
  EXPECT_EQ(read(*dom0, "/a"), "ENOENT");
}

// Regression test: the clean-up was attempted only once, at start-up. If it failed, the next domain
// with the same domid inherited the nodes.
TEST_F(Destruction, Bug_RemovesNodesOfUnknownDomainsOnceJournalRecovers) {
  (void)guest(5);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  const store::Tree tree = core->head.tree();
  core = std::make_unique<DaemonCore>(journal, &hypervisor, rings, perms, stats, tree,
                                      journal.last_seq());
  rings.rings.clear();
  journal.append_errno = ENOSPC;
  server().recover({}, hypervisor.list(), [this] { return attach_dom0_ring(); });
  server().clean_up_dead_domains();
  dom0 = &socket();
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  repair_journal();
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
}

TEST_F(Destruction, AnnouncesShutdownOnceJournalRecovers) {
  (void)guest(5);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  hypervisor.domain_table[5].shutdown = true;
  journal.append_errno = EIO;
  scan();
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  journal.append_errno = 0;
  (void)server().tick();
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
}

TEST_F(Destruction, ReleaseRejectedByJournalChangesNothing) {
  auto& guest5 = guest(5);
  EXPECT_EQ(put("/a", {"n5"}), "OK");
  EXPECT_EQ(watch(guest5, "/a", "t"), "OK");
  journal.append_errno = ENOSPC;
  EXPECT_EQ(release(5), "ENOSPC");
  journal.append_errno = 0;
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  EXPECT_THAT(take_events(guest5), ElementsAre("/a t"));
  EXPECT_EQ(is_introduced(5), "T");
}

TEST_F(Destruction, J18_RemovesDeepTreesWithoutRecursion) {
  (void)guest(5);
  std::string path;
  for (int i = 0; i < 1000; ++i) path += "/x";
  EXPECT_EQ(put("/x", {"n5"}), "OK");
  EXPECT_EQ(write(*rings.rings.at(5).connection, path, "deep"), "OK");
  destroy_domain(5);
  EXPECT_EQ(read(*dom0, "/x"), "ENOENT");
  expect_index_matches();
}

// Regression test: destroying several guests at once, or one that appeared in many permission
// lists, blocked all clients for 60 ms.
TEST_F(Destruction, Bug_G7_ServesClientsDuringLargeCleanup) {
  constexpr int kNodes = 600;
  (void)guest(5);
  (void)guest(6, 2);
  (void)guest(7, 3);
  for (int i = 0; i < kNodes; ++i) {
    EXPECT_EQ(put("/five/" + std::to_string(i), {"n5"}), "OK");
    EXPECT_EQ(put("/lists/" + std::to_string(i), {"n0", "r7"}), "OK");
  }
  hypervisor.domain_table.clear();
  server().lifecycle().scan(hypervisor.list());
  EXPECT_TRUE(server().has_more_work());
  EXPECT_EQ(read(*dom0, "/five/0"), "ENOENT");
  EXPECT_EQ(is_introduced(7), "T");
  int iterations = 0;
  for (; server().has_more_work(); ++iterations) (void)server().end_iteration();
  EXPECT_GE(iterations, 2);
  for (DomId domid = 5; domid <= 7; ++domid) EXPECT_EQ(is_introduced(domid), "F");
  EXPECT_EQ(get_perms("/lists/599"), "n0");
  expect_index_matches();
}

// Regression test: domains without nodes did not count towards the batch size, so a single loop
// iteration cleaned up all of them.
TEST_F(Destruction, Bug_G7_ServesClientsDuringCleanupOfManyEmptyDomains) {
  constexpr DomId kDomains = 600;
  for (DomId domid = 5; domid < 5 + kDomains; ++domid) (void)guest(domid);
  hypervisor.domain_table.clear();
  server().lifecycle().scan(hypervisor.list());
  EXPECT_TRUE(server().has_more_work());
  while (server().has_more_work()) (void)server().end_iteration();
  EXPECT_EQ(is_introduced(4 + kDomains), "F");
}

class Zombies : public Destruction {
 protected:
  static constexpr std::int64_t kGraceUs = daemon::ZombieTracker::kGraceUs;
  using List = std::vector<std::pair<DomId, std::int64_t>>;

  List zombies() {
    List list;
    for (const auto found = server().zombies().find().value(); const daemon::Zombie& zombie : found)
      list.emplace_back(zombie.domid, zombie.since_us);
    return list;
  }
  /// Destroys a domain whose memory stays mapped.
  void leave_dying(DomId domid) {
    hypervisor.domain_table.at(domid).dying = true;
    scan();
  }
  std::int64_t& now_us = core->clock.now_us;
};

TEST_F(Zombies, DomainsThatXenKeepsAfterTheGracePeriodAreListedOldestFirst) {
  const std::int64_t start_us = now_us;
  for (DomId domid = 5; domid <= 8; ++domid) (void)guest(domid);
  hypervisor.domain_table[9] = {.domid = 9, .dying = true};  // released by an earlier daemon
  now_us += 10;
  ASSERT_EQ(release(7), "OK");
  now_us += 10;
  leave_dying(5);
  destroy_domain(6);
  now_us += kGraceUs - 1;
  EXPECT_EQ(zombies(), (List{{9, start_us}, {7, start_us + 10}}));
  now_us += 1;
  hypervisor.domain_table.erase(9);
  EXPECT_EQ(zombies(), (List{{7, start_us + 10}, {5, start_us + 20}}));
}

TEST_F(Zombies, DomidThatIsInUseAgainIsNotListed) {
  for (DomId domid = 5; domid <= 8; ++domid) (void)guest(domid);
  leave_dying(5);
  hypervisor.create_domain(5, 1);  // with the same handle
  for (DomId domid = 6; domid <= 8; ++domid) ASSERT_EQ(release(domid), "OK");
  hypervisor.create_domain(6, 2);
  ASSERT_EQ(introduce(7), "OK");
  ASSERT_EQ(put("/a", {"n0", "r8"}), "OK");  // makes it known, but does not hide it
  now_us += kGraceUs;
  EXPECT_EQ(zombies(), (List{{8, now_us - kGraceUs}}));
}

TEST_F(Zombies, GracePeriodRestartsIfTheClockIsSetBack) {
  now_us += 100 * kGraceUs;
  (void)guest(5);
  leave_dying(5);
  now_us = kGraceUs;
  EXPECT_THAT(zombies(), IsEmpty());
  now_us += kGraceUs;
  EXPECT_EQ(zombies(), (List{{5, kGraceUs}}));
}

TEST_F(Zombies, EmptyListIsAnErrorIfXenCannotListDyingDomains) {
  hypervisor.can_list_dying = false;
  EXPECT_EQ(server().zombies().find().error(), ENOSYS);
  (void)guest(5);
  leave_dying(5);
  now_us += kGraceUs;
  EXPECT_EQ(zombies().size(), 1U);
  hypervisor.query_errno = EPERM;
  EXPECT_EQ(server().zombies().find().error(), EPERM);
}

}  // namespace
}  // namespace vxs::test
