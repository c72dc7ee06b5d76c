// Tests domain creation, destruction and domid reuse. Permissions must not outlive their domain.
//
// IDs in test names, such as J4, refer to docs/internals/conformance.md.
#include "tests/integration/abuse/fixture.hh"

namespace vxs::abuse {
namespace {

using testing::AnyOf;
using testing::IsEmpty;

class Lifecycle : public Abuse {
 protected:
  /// Destroys the guest, removes its nodes and creates a new guest with the same domid.
  FakeGuest& recreate(std::uint32_t domid) {
    destroy(domid);
    rm(dom0(), domain_path(domid));
    return add_guest(domid);
  }
  /// Makes dom0 create a node with the given permissions.
  void create_secret(const std::string& path, const std::string& perms) {
    ASSERT_EQ(write(dom0(), path, "secret"), kOk);
    ASSERT_EQ(set_perms(dom0(), path, perms), kOk);
  }
};

TEST_F(Lifecycle, J4_XSA233_GuestAndStubDomainCanDieSimultaneously) {
  constexpr std::uint32_t kStub = 3;
  measure_during([&] {
    add_guest(kBadDomid);
    add_guest(kStub);
    ASSERT_EQ(call(toolstack(), kSetTarget, {"3", "2"}), kOk);
    EXPECT_EQ(write(guest(kStub), domain_path(kBadDomid, "/by-stub"), "v"), kOk);
    guest(kStub).send_some(encode({kRead, 1, 0, zstrings({domain_path(kBadDomid, "/by-stub")})}));
    destroy({kBadDomid, kStub});
    rm(toolstack(), domain_path(kBadDomid));
    rm(toolstack(), domain_path(kStub));
  });
}

TEST_F(Lifecycle, J6_XSA115_WatchesReportOnlyReadableNodes) {
  FakeGuest& attacker = add_guest(kBadDomid);
  create_secret("/secret", "n0");
  create_secret("/secret/key", "n0");
  create_secret("/open", "r0");
  for (const char* path : {"/", "/secret", "/secret/key", "@introduceDomain"}) {
    ASSERT_EQ(watch(attacker, path, "t"), kOk) << path;
  }
  (void)attacker.drain();
  measure_during([&] {
    write(toolstack(), "/secret/key", "other");
    write(toolstack(), "/secret/new", "other");
    rm(toolstack(), "/secret/new");
  });
  EXPECT_THAT(attacker.drain(), IsEmpty());
  ASSERT_EQ(write(dom0(), "/open", "seen"), kOk);
  EXPECT_EQ(attacker.drain().size(), 1U) << "the watch should fire for a readable node";
  // A transaction's view of the tree does not affect which events are delivered.
  const std::uint32_t tx = start_tx(attacker);
  EXPECT_THAT(call(attacker, kWatch, {"/secret/key", "in-tx"}, tx),
              AnyOf(kOk, "!EINVAL", "!EBUSY"));
  (void)attacker.drain();
  ASSERT_EQ(write(dom0(), "/secret/key", "other"), kOk);
  EXPECT_THAT(attacker.drain(), IsEmpty());
  commit(attacker, tx);
  // A guest can neither query nor watch which domains are introduced.
  EXPECT_EQ(call(attacker, kIsDomainIntroduced, {"1"}), "!EACCES");
  add_guest(7);
  EXPECT_THAT(attacker.drain(), IsEmpty());
  // A failed create does not change the node count.
  const long nodes = status(dom0(), "nodes");
  EXPECT_EQ(mkdir(attacker, "/secret/mine"), "!EACCES");
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/secret"), kOk);
  ASSERT_EQ(rm(dom0(), "/open"), kOk);
}

TEST_F(Lifecycle, J7_XSA322_ReusedDomidInheritsNoPermissions) {
  add_guest(kBadDomid);
  create_secret("/for-2", "n0 b2");
  create_secret("/by-2", "n2");
  ASSERT_EQ(set_perms(dom0(), "@introduceDomain", "n0 r2"), kOk);
  ASSERT_EQ(read(guest(kBadDomid), "/for-2"), "secret");
  FakeGuest& new_guest = recreate(kBadDomid);
  EXPECT_EQ(read(new_guest, "/for-2"), "!EACCES");
  EXPECT_EQ(write(new_guest, "/for-2", "x"), "!EACCES");
  EXPECT_THAT(read(new_guest, "/by-2"), AnyOf("!EACCES", "!ENOENT"));
  ASSERT_EQ(watch(new_guest, "@introduceDomain", "t"), kOk);
  ASSERT_EQ(new_guest.drain().size(), 1U);
  add_guest(7);
  EXPECT_THAT(new_guest.drain(), IsEmpty()) << "the permission belonged to the destroyed domain";
  ASSERT_EQ(rm(dom0(), "/for-2"), kOk);
}

TEST_F(Lifecycle, J7_XSA322_ReusedDomidInheritsNoPermissionsAcrossRestart) {
  add_guest(kBadDomid);
  create_secret("/for-2", "n0 b2");
  daemon().kill9();
  machine().destroy(kBadDomid);
  ASSERT_TRUE(machine().wait_until_gone(kBadDomid));
  machine().create_domain(kBadDomid);
  daemon().restart();
  reconnect_dom0();
  FakeGuest new_guest(machine().machine(), kBadDomid);
  rm(dom0(), domain_path(kBadDomid));
  create_domain_path(kBadDomid);
  ASSERT_EQ(introduce(new_guest), kOk);
  new_guest.reinitialise();
  EXPECT_EQ(read(new_guest, "/for-2"), "!EACCES");
  ASSERT_EQ(rm(dom0(), "/for-2"), kOk);
}

TEST_F(Lifecycle, J15_XSA414_415_FailedCreateLeavesNoNodesInTransaction) {
  FakeGuest& attacker = add_guest(kBadDomid);
  create_secret("/locked", "n0");
  const long nodes = status(dom0(), "nodes");
  measure_during([&] {
    const std::uint32_t tx = start_tx(attacker);
    ASSERT_NE(tx, 0U);
    EXPECT_EQ(write(attacker, "/locked/a/b/c", "x", tx), "!EACCES");
    // The value exceeds the node size limit. The missing ancestors must not be left behind.
    EXPECT_EQ(write(attacker, "a/b/c/d", std::string(3000, 'x'), tx), "!ENOSPC");
    EXPECT_EQ(read(attacker, "a", tx), "!ENOENT");
    EXPECT_THAT(commit(attacker, tx), AnyOf(kOk, "!ENOMEM", "!EAGAIN"));
    EXPECT_EQ(read(attacker, "a"), "!ENOENT");
    EXPECT_EQ(write(attacker, "a/b/c/d", std::string(3000, 'x')), "!ENOSPC");
    EXPECT_EQ(read(attacker, "a"), "!ENOENT");
  });
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/locked"), kOk);
}

TEST_F(Lifecycle, J17_XSA417_PermissionsSetBeforeDomainExistsDoNotApply) {
  create_secret("/early", "n0 b2");
  EXPECT_EQ(call(dom0(), kGetPerms, {"/early"}), zstrings({"n0", "b2"}));
  FakeGuest& late_guest = add_guest(kBadDomid);
  EXPECT_EQ(read(late_guest, "/early"), "!EACCES");
  EXPECT_EQ(write(late_guest, "/early", "x"), "!EACCES");
  // The same applies to permissions that a guest sets.
  ASSERT_EQ(write(late_guest, "mine", "v"), kOk);
  ASSERT_EQ(set_perms(late_guest, "mine", "n2 r9"), kOk);
  FakeGuest& other_guest = add_guest(9);
  EXPECT_EQ(read(other_guest, domain_path(kBadDomid, "/mine")), "!EACCES");
  ASSERT_EQ(rm(dom0(), "/early"), kOk);
}

TEST_F(Lifecycle, J19_XSA419_RemovesAllNodesOfDestroyedGuest) {
  create_secret("/shared", "b0");
  const long nodes = status(dom0(), "nodes");
  measure_during([&] {
    FakeGuest& attacker = add_guest(kBadDomid);
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(write(attacker, "/shared/" + std::to_string(i) + "/below", "v"), kOk);
    }
    destroy(kBadDomid);
    rm(toolstack(), domain_path(kBadDomid));
  });
  EXPECT_TRUE(call(dom0(), kDirectory, {"/shared"}).empty()) << "orphaned nodes were not removed";
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/shared"), kOk);
}

TEST_F(Lifecycle, J21_XSA421_CommitsTransactionThatCreatesAndRemovesNode) {
  FakeGuest& attacker = add_guest(kBadDomid);
  measure_during([&] {
    const std::uint32_t tx = start_tx(attacker);
    ASSERT_NE(tx, 0U);
    EXPECT_EQ(write(attacker, "t/temp/below", "x", tx), kOk);
    EXPECT_EQ(write(attacker, "t/keep", "x", tx), kOk);
    EXPECT_EQ(rm(attacker, "t/temp", tx), kOk);
    EXPECT_EQ(commit(attacker, tx), kOk);
    EXPECT_EQ(read(attacker, "t/temp"), "!ENOENT");
    EXPECT_EQ(read(attacker, "t/keep"), "x");
  });
}

}  // namespace
}  // namespace vxs::abuse
