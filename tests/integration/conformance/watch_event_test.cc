// Tests for the watch events that each kind of change fires (conformance chapter D). IDs in test
// names refer to docs/internals/conformance.md.
#include "tests/integration/conformance/watcher_fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;
using testing::UnorderedElementsAre;

class WatchEvent : public WatcherTest {
 protected:
  /// Registers a watch on `path`, using the path as the token.
  void add_watch(const std::string& path) { ASSERT_EQ(client_.watch(path, path), kOk); }
};
INSTANTIATE_TEST_SUITE_P(Dom0, WatchEvent, WatcherTest::transports(), WatcherTest::name);

TEST_P(WatchEvent, D1_MatchesWatchedPathAndDescendants) {
  add_watch(test_path("/a"));
  for (const char* path : {"/a", "/a/b", "/a/b/c"}) {
    ASSERT_EQ(client_.write(test_path() + path, "v"), kOk);
    EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path() + path));
  }
  for (const char* path : {"/ab", "/b", ""}) ASSERT_EQ(client_.write(test_path() + path, "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(WatchEvent, D1_RootWatchMatchesEveryNode) {
  add_watch("/");
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  ASSERT_EQ(client_.write("/", ""), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/a/b"), "/"));
}

TEST_P(WatchEvent, D2_DepthLimitsMatchingLevels) {
  ASSERT_EQ(client_.watch(test_path("/w"), "0", "0"), kOk);
  ASSERT_EQ(client_.watch(test_path("/w"), "1", "1"), kOk);
  ASSERT_EQ(client_.watch(test_path("/w"), "2", "2"), kOk);
  const auto tokens = [&](const char* path) {
    EXPECT_EQ(client_.write(test_path("/w") + path, "v"), kOk);
    std::string received;
    for (const auto& event : client_.drain()) received += event.token;
    return received;
  };
  EXPECT_EQ(tokens(""), "012");
  EXPECT_EQ(tokens("/a"), "12");
  EXPECT_EQ(tokens("/a/b"), "2");
  EXPECT_EQ(tokens("/a/b/c"), "");
}

TEST_P(WatchEvent, D2_DepthOneOnRootMatchesOnlyItsChildren) {
  ASSERT_EQ(client_.watch("/", "t", "1"), kOk);
  ASSERT_EQ(client_.write(test_path("/below"), "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
  ASSERT_EQ(client_.write(test_path(), "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path()));
}

TEST_P(WatchEvent, D3_K3_RelativeWatchReportsRelativePaths) {
  ASSERT_EQ(client_.watch("dev", "t"), kOk);
  Client other = connect();
  ASSERT_EQ(other.write("/local/domain/0/dev/vif/0", "v"), kOk);
  ASSERT_EQ(other.write("dev/vif/1", "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre("dev/vif/0", "dev/vif/1"));
  ASSERT_EQ(other.rm("/local/domain/0"), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre("dev"));
}

TEST_P(WatchEvent, D4_FiresOneEventPerMatchingWatch) {
  add_watch(test_path());
  add_watch(test_path("/a"));
  ASSERT_EQ(client_.watch(test_path("/a"), "second"), kOk);
  ASSERT_EQ(client_.write(test_path("/a"), "v"), kOk);
  EXPECT_THAT(client_.drain(), UnorderedElementsAre(Event{test_path("/a"), test_path()},
                                                    Event{test_path("/a"), test_path("/a")},
                                                    Event{test_path("/a"), "second"}));
}

TEST_P(WatchEvent, D4_ValuePermissionsAndCreationFire) {
  add_watch(test_path("/n"));
  ASSERT_EQ(client_.mkdir(test_path("/n")), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/n")));
  ASSERT_EQ(client_.set_perms(test_path("/n"), "n0"), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/n")));
  ASSERT_EQ(client_.write(test_path("/n"), "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/n")));
  EXPECT_EQ(client_.read(test_path("/n")), "v");
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(WatchEvent, D5_RecursiveRemoveFiresOncePerAncestor) {
  ASSERT_EQ(client_.write(test_path("/a/b/c"), "v"), kOk);
  ASSERT_EQ(client_.write(test_path("/a/d"), "v"), kOk);
  add_watch(test_path());
  add_watch(test_path("/a"));
  ASSERT_EQ(client_.rm(test_path("/a")), kOk);
  EXPECT_THAT(client_.drain(), UnorderedElementsAre(Event{test_path("/a"), test_path()},
                                                    Event{test_path("/a"), test_path("/a")}));
}

TEST_P(WatchEvent, D5_RecursiveRemoveFiresDescendantWatchesFirst) {
  ASSERT_EQ(client_.write(test_path("/a/b/c"), "v"), kOk);
  for (const char* path : {"/a", "/a/b", "/a/b/c"}) add_watch(test_path() + path);
  ASSERT_EQ(client_.rm(test_path("/a")), kOk);
  EXPECT_THAT(client_.drain(), ElementsAre(Event{test_path("/a/b/c"), test_path("/a/b/c")},
                                           Event{test_path("/a/b"), test_path("/a/b")},
                                           Event{test_path("/a"), test_path("/a")}));
}

TEST_P(WatchEvent, D5_ExactMatchIgnoresDepth) {
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  ASSERT_EQ(client_.watch(test_path("/a/b"), "t", "0"), kOk);
  ASSERT_EQ(client_.rm(test_path("/a")), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/a/b")));
}

TEST_P(WatchEvent, D6_L7_RemoveDoesNotFireForNonexistentNodes) {
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  add_watch(test_path("/a/b/never"));
  add_watch(test_path("/a/other"));
  ASSERT_EQ(client_.rm(test_path("/a")), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(WatchEvent, D10_EventsFollowWatchRegistrationOrder) {
  // This covers only the order within a single connection.
  add_watch(test_path("/a/b"));
  add_watch(test_path());
  add_watch(test_path("/a"));
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  EXPECT_THAT(client_.drain(), ElementsAre(Event{test_path("/a/b"), test_path("/a/b")},
                                           Event{test_path("/a/b"), test_path()},
                                           Event{test_path("/a/b"), test_path("/a")}));
}

TEST_P(WatchEvent, D11_CommitFiresOncePerNodeInOrderOfFirstAccess) {
  add_watch(test_path());
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path("/a"), "1", tx), kOk);
  ASSERT_EQ(client_.write(test_path("/b"), "1", tx), kOk);
  ASSERT_EQ(client_.write(test_path("/a"), "2", tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/a"), test_path("/b")));
}

TEST_P(WatchEvent, D11_TransactionalRemoveFiresSubtreeRootFirst) {
  ASSERT_EQ(client_.write(test_path("/a/b/c"), "v"), kOk);
  for (const char* path : {"/a/b/c", "/a/b", "/a"}) add_watch(test_path() + path);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.rm(test_path("/a"), tx), kOk);
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.drain(), ElementsAre(Event{test_path("/a"), test_path("/a")},
                                           Event{test_path("/a/b"), test_path("/a/b")},
                                           Event{test_path("/a/b/c"), test_path("/a/b/c")}));
}

TEST_P(WatchEvent, D12_NoEventsForExistingMkdirOrImplicitParents) {
  ASSERT_EQ(client_.mkdir(test_path("/existing")), kOk);
  add_watch(test_path());
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.mkdir(test_path("/existing"), tx), kOk);
  ASSERT_EQ(client_.write(test_path("/new/deep/leaf"), "v", tx), kOk);
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.mkdir(test_path("/existing")), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/new/deep/leaf")));
}

TEST_P(WatchEvent, D13_NoEventsForCreateAndRemoveInOneTransaction) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  add_watch(test_path("/temporary"));
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path("/temporary"), "v", tx), kOk);
  ASSERT_EQ(client_.rm(test_path("/temporary"), tx), kOk);
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(WatchEvent, D13_RemovalCancelsOnlyTheCreationsBelowIt) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  add_watch(test_path());
  const std::uint32_t tx = client_.start();
  for (const char* path : {"/a/child", "/ab", "/b"})
    ASSERT_EQ(client_.write(test_path(path), "v", tx), kOk);
  ASSERT_EQ(client_.rm(test_path("/a"), tx), kOk);
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/ab"), test_path("/b")));
}

TEST_P(WatchEvent, D13_RemoveAndRecreateFiresBothEvents) {
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  add_watch(test_path());
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.rm(test_path("/a"), tx), kOk);
  ASSERT_EQ(client_.write(test_path("/a/b"), "w", tx), kOk);
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), UnorderedElementsAre(test_path("/a"), test_path("/a/b")));
}

TEST_P(WatchEvent, D13_NewNodeThatIsRemovedAndRecreatedAsParentFires) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  add_watch(test_path());
  const std::uint32_t tx = client_.start();
  for (const char* path : {"/a", "/a/b"}) {
    ASSERT_EQ(client_.write(test_path(path), "v", tx), kOk);
    ASSERT_EQ(client_.rm(test_path(path), tx), kOk);
  }
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/a")));
}

TEST_P(WatchEvent, D13_AbortAndConflictFireNoEvents) {
  ASSERT_EQ(client_.write(test_path("/a"), "0"), kOk);
  add_watch(test_path());
  const std::uint32_t aborted_tx = client_.start();
  ASSERT_EQ(client_.write(test_path("/b"), "1", aborted_tx), kOk);
  ASSERT_EQ(client_.abort(aborted_tx), kOk);
  const std::uint32_t conflicting_tx = client_.start();
  ASSERT_EQ(client_.read(test_path("/a"), conflicting_tx), "0");
  ASSERT_EQ(client_.write(test_path("/b"), "1", conflicting_tx), kOk);
  Client other = connect();
  ASSERT_EQ(other.write(test_path("/a"), "1"), kOk);
  ASSERT_EQ(client_.commit(conflicting_tx), "!EAGAIN");
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path("/a")));
}

TEST_P(WatchEvent, D14_DuplicateQueuedEventsCoalesceWithoutLosingLast) {
  add_watch(test_path());
  Client other = connect();
  std::string writes;
  for (std::uint32_t i = 0; i < 2000; ++i) {
    writes += encode({kWrite, i, 0, zstrings({test_path()}) + std::to_string(i)});
  }
  other.send_bytes(writes);
  for (int i = 0; i < 2000; ++i) (void)other.reply();
  const auto received = client_.take_event_paths();
  EXPECT_GE(received.size(), 1U);
  EXPECT_LE(received.size(), 2000U);
  EXPECT_EQ(client_.read(test_path()), "1999");
  ASSERT_EQ(other.write(test_path(), "final"), kOk);
  EXPECT_EQ(client_.take_event_paths().size(), 1U);
}

TEST_P(WatchEvent, D14_DistinctTokensAndPathsAreNotCoalesced) {
  for (int i = 0; i < 20; ++i) ASSERT_EQ(client_.watch(test_path(), std::to_string(i)), kOk);
  std::string writes;
  for (std::uint32_t i = 0; i < 10; ++i) {
    writes += encode({kWrite, i, 0, zstrings({test_path("/") + std::to_string(i)}) + "v"});
  }
  client_.send_bytes(writes);
  for (int i = 0; i < 10; ++i) (void)client_.reply();
  EXPECT_EQ(client_.drain().size(), 200U);
}

TEST_P(WatchEvent, D15_D16_EventsForPrivilegedWatchersDoNotExpire) {
  add_watch(test_path());
  Client other = connect();
  ASSERT_EQ(other.write(test_path(), "v"), kOk);
  // Delay: ages the unread event.
  std::this_thread::sleep_for(std::chrono::milliseconds(300));
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path()));
}

TEST_P(WatchEvent, D17_FailedDomainRequestsFireNoEvents) {
  add_watch("@introduceDomain");
  add_watch("@releaseDomain");
  EXPECT_EQ(client_.request(kIntroduce, {"5", "1", "1"}), "!EINVAL");
  EXPECT_EQ(client_.request(kRelease, {"5"}), "!ENOENT");
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(WatchEvent, D18_K10_SpecialWatchesFireInitialEvent) {
  for (const char* path : {"@introduceDomain", "@releaseDomain", "@releaseDomain/5"}) {
    EXPECT_EQ(client_.request(kWatch, {path, "domlist"}), kOk);
    EXPECT_THAT(client_.drain(), ElementsAre(Event{path, "domlist"}));
  }
  EXPECT_EQ(client_.request(kWatch, {"@releaseDomain", "depth", "1"}), kOk);
  EXPECT_THAT(client_.drain(), ElementsAre(Event{"@releaseDomain", "depth"}));
}

TEST_P(WatchEvent, D20_WatchesDoNotSurviveARestart) {
  VxenstoredProcess other({.parent_dir = "/dev/shm"});
  Client before(other.socket_path());
  ASSERT_EQ(before.watch("/a", "t"), kOk);
  other.restart();
  Client after(other.socket_path());
  EXPECT_EQ(status(after, "watches"), "0");
  EXPECT_EQ(after.write("/a", "v"), kOk);
  EXPECT_THAT(after.take_event_paths(), IsEmpty());
}

}  // namespace
}  // namespace vxs::conformance
