// Tests for starting with a tree that has nodes owned by domains, but no domain records. The daemon
// identifies the running domains from the nodes that the toolstack wrote, and adopts them.
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class Adoption : public LifecycleTest {
 protected:
  // Creates a guest with the nodes that libxl writes (store port 3) and one node that the guest
  // owns.
  void make_guest(DomId domid, std::uint8_t handle_byte) {
    (void)guest(domid, handle_byte);
    const std::string domid_text = std::to_string(domid);
    const std::string domain_path = "/local/domain/" + domid_text;
    const std::string vm = fmt::format("/vm/{:02x}000000-0000-0000-0000-000000000000", handle_byte);
    EXPECT_EQ(put(domain_path, {"n0", "r" + domid_text}), "OK");
    EXPECT_EQ(write(*dom0, domain_path + "/vm", vm), "OK");
    EXPECT_EQ(write(*dom0, domain_path + "/store/port", "3"), "OK");
    EXPECT_EQ(put(domain_path + "/device", {"n" + domid_text}), "OK");
  }
  // Restarts the daemon with the current tree but no other state.
  void restart_with_tree_only() {
    const store::Tree tree = core->head.tree();
    core.reset();
    core = std::make_unique<DaemonCore>(journal, &hypervisor, rings, perms, stats, tree,
                                        journal.last_seq());
    rings.rings.clear();
    server().recover({}, hypervisor.list(), [this] { return attach_dom0_ring(); });
    server().clean_up_dead_domains();
    dom0 = &socket();
  }
  std::string device(DomId domid) {
    return read(*dom0, fmt::format("/local/domain/{}/device", domid));
  }
};

TEST_F(Adoption, RunningDomainKeepsItsNodesAndIsServed) {
  make_guest(5, 1);
  make_guest(6, 2);
  make_guest(7, 3);
  make_guest(8, 4);
  const auto incarnation = rings.rings.at(5).connection->caller().incarnation;
  hypervisor.create_domain(6, 9);  // domid 6 is reused by another domain
  hypervisor.domain_table.erase(7);
  hypervisor.domain_table[8].dying = true;
  restart_with_tree_only();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "T");
  auto& guest5 = *rings.rings.at(5).connection;
  EXPECT_EQ(guest5.caller().incarnation, incarnation);
  EXPECT_EQ(write(guest5, "device", "w"), "OK");
  EXPECT_EQ(read(guest5, "vm"), "/vm/01000000-0000-0000-0000-000000000000")
      << "the guest can read its domain path";
  for (const DomId domid : {DomId{6}, DomId{7}, DomId{8}}) {
    EXPECT_EQ(device(domid), "ENOENT") << domid;
    EXPECT_EQ(is_introduced(domid), "F") << domid;
  }
  EXPECT_THAT(core->observer.warnings, ElementsAre(HasSubstr("adopted 1 running domain missing"),
                                                   HasSubstr("removed 1 orphaned node of dom6"),
                                                   HasSubstr("removed 1 orphaned node of dom7"),
                                                   HasSubstr("removed 1 orphaned node of dom8")));
  expect_index_matches();
  destroy_domain(5);
  EXPECT_EQ(device(5), "ENOENT");
}

TEST_F(Adoption, ReleasedDomainIsNotAdopted) {
  make_guest(5, 1);
  EXPECT_EQ(release(5), "OK");
  restart_with_tree_only();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(get_perms("/local/domain/5/vm"), "n0");
}

TEST_F(Adoption, InvalidPortDoesNotRemoveDomain) {
  make_guest(5, 1);
  rings.without_port.insert(5);
  restart_with_tree_only();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "T");
  rings.without_port = {};
  core->clock.now_us += 2'000'000;
  (void)server().tick();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(introduce(5, 4), "OK");
  EXPECT_EQ(write(*rings.rings.at(5).connection, "device", "w"), "OK");
}

TEST_F(Adoption, DomainWithoutPortIsServedOnceIntroduced) {
  make_guest(5, 1);
  EXPECT_EQ(call(*dom0, wire::kRm, {"/local/domain/5/store"}), "OK");
  restart_with_tree_only();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_FALSE(rings.rings.contains(5));
  EXPECT_TRUE(core->domains.state().domains.contains(5));
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(write(*rings.rings.at(5).connection, "device", "w"), "OK");
}

TEST_F(Adoption, ReleasedDomainStaysReleased) {
  make_guest(5, 1);
  EXPECT_EQ(release(5), "OK");
  restart_with_tree_only();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_THAT(core->observer.warnings, IsEmpty());
}

}  // namespace
}  // namespace vxs::test
