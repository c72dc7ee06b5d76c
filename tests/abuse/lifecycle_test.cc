// Tests domain creation, destruction and domid reuse. Permissions must not outlive their domain.
//
// IDs in test names, such as J4, refer to docs/internals/conformance.md.
#include "tests/abuse/fixture.hh"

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
    add_guest(kBad);
    add_guest(kStub);
    ASSERT_EQ(call(toolstack(), kSetTarget, {"3", "2"}), kOk);
    EXPECT_EQ(write(guest(kStub), domain_path(kBad, "/by-stub"), "v"), kOk);
    guest(kStub).send_some(encode({kRead, 1, 0, zstrings({domain_path(kBad, "/by-stub")})}));
    destroy({kBad, kStub});
    rm(toolstack(), domain_path(kBad));
    rm(toolstack(), domain_path(kStub));
  });
}

TEST_F(Lifecycle, J6_XSA115_WatchesReportOnlyReadableNodes) {
  FakeGuest& bad = add_guest(kBad);
  create_secret("/secret", "n0");
  create_secret("/secret/key", "n0");
  create_secret("/open", "r0");
  for (const char* path : {"/", "/secret", "/secret/key", "@introduceDomain"}) {
    ASSERT_EQ(watch(bad, path, "t"), kOk) << path;
  }
  (void)bad.drain();
  measure_during([&] {
    write(toolstack(), "/secret/key", "other");
    write(toolstack(), "/secret/new", "other");
    rm(toolstack(), "/secret/new");
  });
  EXPECT_THAT(bad.drain(), IsEmpty());
  ASSERT_EQ(write(dom0(), "/open", "seen"), kOk);
  EXPECT_EQ(bad.drain().size(), 1U) << "the watch should fire for a readable node";
  // A transaction's view of the tree does not affect which events are delivered.
  const std::uint32_t tx = start_tx(bad);
  EXPECT_THAT(call(bad, kWatch, {"/secret/key", "in-tx"}, tx), AnyOf(kOk, "!EINVAL", "!EBUSY"));
  (void)bad.drain();
  ASSERT_EQ(write(dom0(), "/secret/key", "other"), kOk);
  EXPECT_THAT(bad.drain(), IsEmpty());
  commit(bad, tx);
  // A guest can neither query nor watch which domains are introduced.
  EXPECT_EQ(call(bad, kIsDomainIntroduced, {"1"}), "!EACCES");
  add_guest(7);
  EXPECT_THAT(bad.drain(), IsEmpty());
  // A failed create does not change the node count.
  const long nodes = status(dom0(), "nodes");
  EXPECT_EQ(mkdir(bad, "/secret/mine"), "!EACCES");
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/secret"), kOk);
  ASSERT_EQ(rm(dom0(), "/open"), kOk);
}

TEST_F(Lifecycle, J7_XSA322_ReusedDomidInheritsNoPermissions) {
  add_guest(kBad);
  create_secret("/for-2", "n0 b2");
  create_secret("/by-2", "n2");
  ASSERT_EQ(set_perms(dom0(), "@introduceDomain", "n0 r2"), kOk);
  ASSERT_EQ(read(guest(kBad), "/for-2"), "secret");
  FakeGuest& new_guest = recreate(kBad);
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
  add_guest(kBad);
  create_secret("/for-2", "n0 b2");
  daemon().kill9();
  machine().destroy(kBad);
  ASSERT_TRUE(machine().wait_until_gone(kBad));
  machine().create_domain(kBad);
  daemon().restart();
  reconnect_dom0();
  FakeGuest new_guest(machine().machine(), kBad);
  rm(dom0(), domain_path(kBad));
  create_domain_path(kBad);
  ASSERT_EQ(introduce(new_guest), kOk);
  new_guest.reinitialise();
  EXPECT_EQ(read(new_guest, "/for-2"), "!EACCES");
  ASSERT_EQ(rm(dom0(), "/for-2"), kOk);
}

TEST_F(Lifecycle, J15_XSA414_415_FailedCreateLeavesNoNodesInTransaction) {
  FakeGuest& bad = add_guest(kBad);
  create_secret("/locked", "n0");
  const long nodes = status(dom0(), "nodes");
  measure_during([&] {
    const std::uint32_t tx = start_tx(bad);
    ASSERT_NE(tx, 0U);
    EXPECT_EQ(write(bad, "/locked/a/b/c", "x", tx), "!EACCES");
    // The value exceeds the node size limit. The missing ancestors must not be left behind.
    EXPECT_EQ(write(bad, "a/b/c/d", std::string(3000, 'x'), tx), "!ENOSPC");
    EXPECT_EQ(read(bad, "a", tx), "!ENOENT");
    EXPECT_THAT(commit(bad, tx), AnyOf(kOk, "!ENOMEM", "!EAGAIN"));
    EXPECT_EQ(read(bad, "a"), "!ENOENT");
    EXPECT_EQ(write(bad, "a/b/c/d", std::string(3000, 'x')), "!ENOSPC");
    EXPECT_EQ(read(bad, "a"), "!ENOENT");
  });
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/locked"), kOk);
}

TEST_F(Lifecycle, J17_XSA417_PermissionsSetBeforeDomainExistsDoNotApply) {
  create_secret("/early", "n0 b2");
  EXPECT_EQ(call(dom0(), kGetPerms, {"/early"}), zstrings({"n0", "b2"}));
  FakeGuest& late = add_guest(kBad);
  EXPECT_EQ(read(late, "/early"), "!EACCES");
  EXPECT_EQ(write(late, "/early", "x"), "!EACCES");
  // The same applies to permissions that a guest sets.
  ASSERT_EQ(write(late, "mine", "v"), kOk);
  ASSERT_EQ(set_perms(late, "mine", "n2 r9"), kOk);
  FakeGuest& later = add_guest(9);
  EXPECT_EQ(read(later, domain_path(kBad, "/mine")), "!EACCES");
  ASSERT_EQ(rm(dom0(), "/early"), kOk);
}

TEST_F(Lifecycle, J19_XSA419_RemovesAllNodesOfDestroyedGuest) {
  create_secret("/shared", "b0");
  const long nodes = status(dom0(), "nodes");
  measure_during([&] {
    FakeGuest& bad = add_guest(kBad);
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(write(bad, "/shared/" + std::to_string(i) + "/below", "v"), kOk);
    }
    destroy(kBad);
    rm(toolstack(), domain_path(kBad));
  });
  EXPECT_TRUE(call(dom0(), kDirectory, {"/shared"}).empty()) << "orphaned nodes were not removed";
  EXPECT_EQ(status(dom0(), "nodes"), nodes);
  ASSERT_EQ(rm(dom0(), "/shared"), kOk);
}

TEST_F(Lifecycle, J21_XSA421_CommitsTransactionThatCreatesAndRemovesNode) {
  FakeGuest& bad = add_guest(kBad);
  measure_during([&] {
    const std::uint32_t tx = start_tx(bad);
    ASSERT_NE(tx, 0U);
    EXPECT_EQ(write(bad, "t/temp/below", "x", tx), kOk);
    EXPECT_EQ(write(bad, "t/keep", "x", tx), kOk);
    EXPECT_EQ(rm(bad, "t/temp", tx), kOk);
    EXPECT_EQ(commit(bad, tx), kOk);
    EXPECT_EQ(read(bad, "t/temp"), "!ENOENT");
    EXPECT_EQ(read(bad, "t/keep"), "x");
  });
}

}  // namespace
}  // namespace vxs::abuse
