// Tests for starting with a tree that has nodes owned by domains, but no domain records. The daemon
// identifies the running domains from the nodes that the toolstack wrote, and adopts them.
#include "tests/daemon/domains/life_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class KnownAgain : public LifeTest {
 protected:
  // Creates a guest with the nodes that libxl writes (store port 3) and one node that the guest
  // owns.
  void make_guest(DomId domid, std::uint8_t life) {
    (void)guest(domid, life);
    const std::string number = std::to_string(domid);
    const std::string home = "/local/domain/" + number;
    const std::string vm = fmt::format("/vm/{:02x}000000-0000-0000-0000-000000000000", life);
    EXPECT_EQ(put(home, {"n0", "r" + number}), "OK");
    EXPECT_EQ(write(*dom0, home + "/vm", vm), "OK");
    EXPECT_EQ(write(*dom0, home + "/store/port", "3"), "OK");
    EXPECT_EQ(put(home + "/device", {"n" + number}), "OK");
  }
  // Restarts the daemon with the current tree but no other state.
  void forget() {
    const store::Tree tree = run->head.tree();
    run = std::make_unique<CoreRun>(journal, &hypervisor, rings, perms, stats, tree,
                                    journal.last_seq());
    rings.rings.clear();
    server().recover({}, hypervisor.list(), [this] { return attach_own(); });
    server().clean_up_dead_domains();
    dom0 = &socket();
  }
  std::string device(DomId domid) {
    return read(*dom0, fmt::format("/local/domain/{}/device", domid));
  }
};

TEST_F(KnownAgain, RunningDomainKeepsItsNodesAndIsServed) {
  make_guest(5, 1);
  make_guest(6, 2);
  make_guest(7, 3);
  make_guest(8, 4);
  const auto life = rings.rings.at(5).connection->caller().incarnation;
  hypervisor.make(6, 9);  // domid 6 is reused by another domain
  hypervisor.exist.erase(7);
  hypervisor.exist[8].dying = true;
  forget();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "T");
  auto& five = *rings.rings.at(5).connection;
  EXPECT_EQ(five.caller().incarnation, life);
  EXPECT_EQ(write(five, "device", "w"), "OK");
  EXPECT_EQ(read(five, "vm"), "/vm/01000000-0000-0000-0000-000000000000")
      << "the guest can read its domain path";
  for (const DomId gone : {DomId{6}, DomId{7}, DomId{8}}) {
    EXPECT_EQ(device(gone), "ENOENT") << gone;
    EXPECT_EQ(is_introduced(gone), "F") << gone;
  }
  EXPECT_THAT(run->observer.warnings, ElementsAre(HasSubstr("adopted 1 running domain missing"),
                                                  HasSubstr("removed 1 orphaned node of dom6"),
                                                  HasSubstr("removed 1 orphaned node of dom7"),
                                                  HasSubstr("removed 1 orphaned node of dom8")));
  expect_index_matches();
  kill(5);
  EXPECT_EQ(device(5), "ENOENT");
}

TEST_F(KnownAgain, InvalidPortDoesNotRemoveDomain) {
  make_guest(5, 1);
  rings.broken.insert(5);
  forget();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "T");
  rings.broken = {};
  run->clock.now_us += 2'000'000;
  (void)server().tick();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(introduce(5, 4), "OK");
  EXPECT_EQ(write(*rings.rings.at(5).connection, "device", "w"), "OK");
}

TEST_F(KnownAgain, DomainWithoutPortIsServedOnceIntroduced) {
  make_guest(5, 1);
  EXPECT_EQ(call(*dom0, wire::kRm, {"/local/domain/5/store"}), "OK");
  forget();
  EXPECT_EQ(device(5), "v");
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_FALSE(rings.rings.contains(5));
  EXPECT_TRUE(run->domains.state().domains.contains(5));
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(write(*rings.rings.at(5).connection, "device", "w"), "OK");
}

TEST_F(KnownAgain, ReleasedDomainStaysReleased) {
  make_guest(5, 1);
  EXPECT_EQ(release(5), "OK");
  forget();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_THAT(run->observer.warnings, IsEmpty());
}

}  // namespace
}  // namespace vxs::test
