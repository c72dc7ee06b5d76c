// Tests for unprivileged callers, which socket clients cannot exercise: permission checks and the
// watch events that guests may receive.
//
// IDs such as B0 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class Guest : public CoreTest {
 protected:
  void set_perms(const std::string& path, std::initializer_list<std::string_view> entries) {
    std::string payload = zstrings({path});
    for (const auto entry : entries) payload += zstrings({entry});
    ASSERT_EQ(call(dom0, wire::kSetPerms, payload), "OK");
  }
  void put(const std::string& path, std::initializer_list<std::string_view> entries,
           const std::string& value = "v") {
    ASSERT_EQ(write(dom0, path, value), "OK");
    set_perms(path, entries);
  }
  void watch(daemon::Connection& connection, const std::string& path) {
    ASSERT_EQ(call(connection, wire::kWatch, zstrings({path, "t"})), "OK");
    (void)take_output(connection);
  }

  daemon::Connection& dom0 = connect();
  daemon::Connection& guest = connect(5);
};

TEST_F(Guest, Dispatch_B0_3_PrivilegedTypesReturnEaccesBeforeParsing) {
  for (const auto type :
       {wire::kControl, wire::kIntroduce, wire::kRelease, wire::kResume, wire::kIsDomainIntroduced,
        wire::kSetTarget, wire::kSetFeature, wire::kGetQuota, wire::kSetQuota}) {
    EXPECT_EQ(call(guest, type, "junk"), "EACCES") << type;
    // checked before the transaction ID (B0.1)
    EXPECT_EQ(call(guest, type, "", 99), "EACCES") << type;
  }
  EXPECT_EQ(call(guest, wire::kGetFeature, ""), "15");
  EXPECT_EQ(call(guest, wire::kGetFeature, zstrings({"5"})), "EACCES");
  EXPECT_EQ(call(guest, wire::kGetFeature, zstrings({""})), "EACCES");  // B19
  EXPECT_EQ(call(guest, wire::kGetDomainPath, zstrings({"7"})), "/local/domain/7");
}

TEST_F(Guest, Dispatch_B0_1_UnknownTypesReturnEnosys) {
  for (const std::uint32_t type : {15U, 16U, 20U, 27U, 65535U}) {
    EXPECT_EQ(call(guest, type, ""), "ENOSYS");
  }
}

// Regression test: permissions were looked up again for each of a guest's watches.
TEST_F(Guest, Bug_D8_ChecksPermissionOncePerConnection) {
  put("/a", {"n0", "r5"});
  put("/a/secret", {"n0"});
  auto& other = connect(6);
  for (int i = 0; i < 50; ++i) {
    for (const auto* path : {"/", "/a/secret"}) {
      for (auto* watcher : {&guest, &other}) {
        ASSERT_EQ(call(*watcher, wire::kWatch, zstrings({path, std::to_string(i)})), "OK");
      }
    }
  }
  const auto count_checks = [&](const auto& action) {
    const auto before = server.watches().permission_checks();
    for (auto* watcher : {&guest, &other}) (void)take_output(*watcher);
    action();
    return server.watches().permission_checks() - before;
  };
  EXPECT_EQ(count_checks([&] { EXPECT_EQ(write(dom0, "/a", "1"), "OK"); }), 2U);
  EXPECT_EQ(take_output(guest).size(), 50U);
  EXPECT_THAT(take_output(other), IsEmpty());
  EXPECT_EQ(count_checks([&] { EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/a"})), "OK"); }), 4U);
  EXPECT_EQ(take_output(guest).size(), 100U) << "read access to /a also covers its child";
  EXPECT_THAT(take_output(other), IsEmpty());
}

TEST_F(Guest, Path_C4_RelativePathsResolveUnderDomainPath) {
  put("/local/domain/5", {"n5"});
  EXPECT_EQ(write(guest, "data/x", "1"), "OK");
  EXPECT_EQ(read(dom0, "/local/domain/5/data/x"), "1");
  EXPECT_EQ(read(guest, "data/x"), "1");
}

TEST_F(Guest, Path_C5_LimitIs2048BytesExcludingDomainPath) {
  put("/local/domain/5", {"n5"});
  set_perms("/", {"b0"});
  const auto path_of_length = [](const std::string& start, std::size_t remaining) {
    std::string path = start;
    while (remaining > 0) {
      const std::size_t name = remaining > 200 ? 199 : remaining;
      path += std::string(name, 'x');
      remaining -= name;
      if (remaining > 0) {
        path += '/';
        --remaining;
      }
    }
    return path;
  };
  const std::string domain_path = "/local/domain/5/";
  EXPECT_EQ(write(guest, path_of_length(domain_path, 2048), "1"), "OK");
  EXPECT_EQ(write(guest, path_of_length(domain_path, 2049), "1"), "EINVAL");
  EXPECT_EQ(write(guest, path_of_length("/", 2047), "1"), "OK");
  EXPECT_EQ(write(guest, path_of_length("/", 2048), "1"), "EINVAL");
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({path_of_length(domain_path, 2049), "t"})),
            "EINVAL");
  EXPECT_EQ(write(dom0, path_of_length("/", 3071), "1"), "OK");
  EXPECT_EQ(write(dom0, path_of_length("/", 3072), "1"), "EINVAL");
}

TEST_F(Guest, Perms_C14_ErrorDependsOnNearestAncestor) {
  put("/hidden", {"n0"});
  put("/hidden/node", {"n0"});
  put("/open", {"n0", "r5"});
  put("/open/node", {"n0"});
  EXPECT_EQ(read(guest, "/hidden/node"), "EACCES");
  EXPECT_EQ(read(guest, "/hidden/none"), "EACCES");
  EXPECT_EQ(read(guest, "/open/none"), "ENOENT");
  EXPECT_EQ(read(guest, "/open/node"), "EACCES");
  EXPECT_EQ(read(guest, "/open/node/none"), "EACCES");
  EXPECT_EQ(write(guest, "/open/none", "1"), "EACCES");
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"/open/none"})), "EACCES");  // B4
}

TEST_F(Guest, Perms_C9_FirstMatchWinsAndOwnerHasFullAccess) {
  put("/a", {"b0", "n5", "b5"});
  EXPECT_EQ(read(guest, "/a"), "EACCES");
  auto& other = connect(6);
  EXPECT_EQ(read(other, "/a"), "v");  // the first entry gives the default access
  EXPECT_EQ(write(other, "/a", "w"), "OK");
  put("/b", {"n5"});
  EXPECT_EQ(read(guest, "/b"), "v");  // C17: the owner always has full access
  EXPECT_EQ(write(guest, "/b", "w"), "OK");
}

TEST_F(Guest, Perms_C9_StubDomainHasRightsOfTarget) {
  put("/a", {"n8"});
  auto& stubdom = connect(9, 8);
  EXPECT_EQ(read(stubdom, "/a"), "v");
  EXPECT_EQ(call(stubdom, wire::kSetPerms, zstrings({"/a", "n8", "r9"})), "OK");  // C12
  EXPECT_EQ(write(stubdom, "/a/child", "1"), "OK");
  EXPECT_EQ(call(dom0, wire::kGetPerms, zstrings({"/a/child"})), std::string("n9\0r9", 5));
}

TEST_F(Guest, Perms_C10_GuestOwnsNewNodesButDom0KeepsParentOwner) {
  put("/a", {"n5", "r7"});
  EXPECT_EQ(write(dom0, "/a/by0", "1"), "OK");
  EXPECT_EQ(call(dom0, wire::kGetPerms, zstrings({"/a/by0"})), std::string("n5\0r7", 5));
  put("/b", {"n0", "b5"});
  EXPECT_EQ(write(guest, "/b/by5", "1"), "OK");
  EXPECT_EQ(call(dom0, wire::kGetPerms, zstrings({"/b/by5"})), std::string("n5\0b5", 5));
}

TEST_F(Guest, Perms_B8_OwnershipRules) {
  put("/mine", {"n5"});
  put("/other", {"n6", "b5"});
  EXPECT_EQ(call(guest, wire::kSetPerms, zstrings({"/mine", "n5", "r6"})), "OK");
  EXPECT_EQ(call(guest, wire::kSetPerms, zstrings({"/mine", "n6"})), "EPERM");
  EXPECT_EQ(call(guest, wire::kSetPerms, zstrings({"/other", "n6"})), "EACCES");
}

TEST_F(Guest, Perms_B8_DomidAnyMatchesAllDomainsButCannotBeOwner) {
  put("/a", {"n0", "r32757"});
  EXPECT_EQ(read(guest, "/a"), "v");
  EXPECT_EQ(read(connect(77), "/a"), "v");
  EXPECT_EQ(write(guest, "/a", "w"), "EACCES");
  EXPECT_EQ(call(dom0, wire::kSetPerms, zstrings({"/a", "r32757"})), "EINVAL");
}

TEST_F(Guest, Perms_B8_4_EntryForUnknownDomainIsStaleAndNeverMatches) {
  put("/a", {"n0", "r40000"});
  EXPECT_EQ(call(dom0, wire::kGetPerms, zstrings({"/a"})), std::string("n0\0r40000", 9));  // B7
  EXPECT_EQ(read(connect(40000), "/a"), "EACCES");
  EXPECT_EQ(call(dom0, wire::kSetPerms, zstrings({"/a", "n40000"})), "ENOENT");
}

TEST_F(Guest, Rm_B4_RejectsRootAndRemovesChildrenOfOtherOwners) {
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"/"})), "EACCES");
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/"})), "EINVAL");
  put("/a", {"n5"});
  put("/a/other", {"n6"});
  // also removes children of other owners
  EXPECT_EQ(call(guest, wire::kRm, zstrings({"/a"})), "OK");
  EXPECT_EQ(read(dom0, "/a/other"), "ENOENT");
}

TEST_F(Guest, Watch_D8_FiresOnlyForReadableNodes) {
  put("/secret", {"n0"});
  put("/public", {"n0", "r5"});
  watch(guest, "/");
  EXPECT_EQ(write(dom0, "/secret", "1"), "OK");
  EXPECT_EQ(write(dom0, "/secret/below", "1"), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(write(dom0, "/public", "1"), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event /public t"));
}

TEST_F(Guest, Watch_D9_ReadAccessToParentIsSufficient) {
  put("/pub", {"n0", "r5"});
  watch(guest, "/pub");
  put("/pub/priv", {"n0"});
  EXPECT_THAT(take_output(guest), ElementsAre("event /pub/priv t"));
  EXPECT_EQ(write(dom0, "/pub/priv/deep", "1"), "OK");  // the guest cannot read its parent
  EXPECT_THAT(take_output(guest), IsEmpty());
}

TEST_F(Guest, Watch_D7_PreviousReaderIsNotifiedOfPermissionChange) {
  put("/dir", {"n0"});
  put("/dir/a", {"n0", "r5"});
  watch(guest, "/dir/a");
  set_perms("/dir/a", {"n0"});
  EXPECT_THAT(take_output(guest), ElementsAre("event /dir/a t"));
  EXPECT_EQ(write(dom0, "/dir/a", "1"), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
}

TEST_F(Guest, Watch_D7_RemovalUsesPermissionsOfRemovedNode) {
  put("/dir", {"n0"});
  put("/dir/a", {"n0", "r5"});
  put("/dir/b", {"n0"});
  watch(guest, "/dir/a");
  watch(guest, "/dir/b");
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/dir"})), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event /dir/a t"));
}

TEST_F(Guest, Watch_D13_RemovalInTransactionIgnoresParentPermissions) {
  put("/pub", {"n0", "r5"});
  put("/pub/priv", {"n0"});
  put("/pub/open", {"n0", "r5"});
  watch(guest, "/pub");
  const auto id = start(dom0);
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/pub/priv"}), id), "OK");
  EXPECT_EQ(call(dom0, wire::kRm, zstrings({"/pub/open"}), id), "OK");
  EXPECT_EQ(end(dom0, id), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event /pub/open t"));
}

TEST_F(Guest, Watch_B9_InitialEventSkipsPermissionCheck) {
  put("/secret", {"n0"});
  send_request(guest, wire::kWatch, zstrings({"/secret", "tok"}));
  EXPECT_THAT(take_output(guest), ElementsAre("OK", "event /secret tok"));
  send_request(guest, wire::kWatch, zstrings({"device", "rel"}));
  EXPECT_THAT(take_output(guest), ElementsAre("OK", "event device rel"));
}

TEST_F(Guest, Watch_D3_RelativeWatchReportsRelativePaths) {
  put("/local/domain/5", {"n5"});
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"device", "rel"})), "OK");
  (void)take_output(guest);
  EXPECT_EQ(write(dom0, "/local/domain/5/device/vif", "1"), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event device/vif rel"));
}

TEST_F(Guest, Watch_D14_IdenticalQueuedEventsMerge) {
  put("/a", {"n0", "r5"});
  watch(guest, "/a");
  for (int i = 0; i < 200; ++i) EXPECT_EQ(write(dom0, "/a", std::to_string(i)), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event /a t"));
  EXPECT_EQ(write(dom0, "/a", "new"), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event /a t"));
}

TEST_F(Guest, Watch_D14_SpecialEventsAreNotMerged) {
  auto& watcher = connect();
  ASSERT_EQ(call(watcher, wire::kWatch, zstrings({"@releaseDomain", "t"})), "OK");
  (void)take_output(watcher);
  const store::Watch& registered = *domains.watches_in_order(watcher.id()).front();
  server.delivery().send_event(watcher, registered, "@releaseDomain", 0);
  server.delivery().send_event(watcher, registered, "@releaseDomain", 0);
  EXPECT_THAT(take_output(watcher),
              ElementsAre("event @releaseDomain t", "event @releaseDomain t"));
}

TEST_F(Guest, Watch_D19_SetPermsOnSpecialNodeFiresNothingAndUnknownNameIsEnoent) {
  watch(guest, "@releaseDomain");
  set_perms("@releaseDomain", {"n0", "r5"});
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(call(dom0, wire::kSetPerms, zstrings({"@foo", "n0"})), "ENOENT");
  EXPECT_EQ(call(guest, wire::kGetPerms, zstrings({"@introduceDomain"})), "EACCES");
}

TEST_F(Guest, SetPerms_B8_RequiresOwnershipOfSpecialNode) {
  set_perms("@releaseDomain", {"n0", "b5"});
  for (const char* path : {"@releaseDomain", "@introduceDomain"})
    EXPECT_EQ(call(guest, wire::kSetPerms, zstrings({path, "b0"})), "EACCES") << path;
}

TEST_F(Guest, ResetWatches_J25_InsideTransactionEndsItWithoutCrashing) {
  put("/a", {"n5"});
  const auto id = start(guest);
  EXPECT_EQ(write(guest, "/a", "1", id), "OK");
  watch(guest, "/a");
  EXPECT_EQ(call(guest, wire::kResetWatches, std::string(1, '\0'), id), "OK");  // XSA-484
  EXPECT_EQ(read(guest, "/a", id), "ENOENT");
  EXPECT_EQ(end(guest, id), "ENOENT");
  EXPECT_EQ(server.branch_count(), 0U);
  EXPECT_EQ(server.watches().size(), 0U);
  EXPECT_EQ(write(dom0, "/a", "2"), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(read(guest, "/a"), "2");
}

TEST_F(Guest, Transactions_B12_ArePrivateToTheirConnection) {
  const auto id = start(guest);
  auto& same_domain = connect(5);
  EXPECT_EQ(read(same_domain, "/a", id), "ENOENT");
  EXPECT_EQ(call(guest, wire::kTransactionStart, zstrings({""}), id), "EBUSY");
  EXPECT_EQ(call(guest, wire::kTransactionStart, zstrings({""}), id + 7), "ENOENT");
  server.remove_connection(same_domain);
  EXPECT_EQ(server.branch_count(), 1U);
}

TEST_F(Guest, Events_A14_StalledClientStaysConnectedAndQueueIsCoalescedAtLimit) {
  watch(dom0, "/big");
  auto& idle = connect();
  const std::string token(3000, 't');
  ASSERT_EQ(call(idle, wire::kWatch, zstrings({"/big", token})), "OK");
  EXPECT_EQ(write(dom0, "/big/first", ""), "OK");
  clock.now_us += 1'000'000;
  (void)server.tick();
  for (int i = 0; i < 8000; ++i) {
    EXPECT_EQ(write(dom0, "/big/n" + std::to_string(i), ""), "OK");
    ASSERT_FALSE(dom0.is_backed_up());
    ASSERT_LE(idle.outbox.unsent_event_bytes(), 16U << 20);
  }
  EXPECT_TRUE(idle.ready());
  const Texts events = take_output(idle);
  EXPECT_EQ(events.front(), "event /big " + token);
  EXPECT_EQ(events.back(), "event /big/n7999 " + token);
  EXPECT_EQ(write(dom0, "/big/n1", "x"), "OK");
  EXPECT_THAT(take_output(idle), ElementsAre("event /big/n1 " + token))
      << "normal delivery has resumed";
}

TEST_F(Guest, Watch_J9_DropsEventThatExceedsMaxPayload) {
  const std::string token(4080, 't');
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/a", token})), "OK");
  (void)take_output(guest);
  put("/a", {"n0", "r5"});
  (void)take_output(guest);
  EXPECT_EQ(write(dom0, "/a/" + std::string(30, 'x'), "1"), "OK");  // XSA-324
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_FALSE(guest.is_closing());
}

}  // namespace
}  // namespace vxs::test
