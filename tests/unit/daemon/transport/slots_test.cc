// Tests that guests cannot use up the connection slots that dom0 needs.
#include <gmock/gmock.h>

#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using testing::AllOf;
using testing::Contains;
using testing::HasSubstr;

// The area has 8 slots, of which rings may use 6: one for dom0 and 5 for guests.
class Slots : public PreservedRingTest {
 protected:
  static constexpr DomId kGuests = 5, kExtraDomid = 6;

  Slots() {
    for (DomId domid = 1; domid <= kGuests; ++domid) introduce(domid);
    create(kExtraDomid);
  }
  void expect_refused() {
    const auto refused = run->server.lifecycle().introduce(kExtraDomid, 0, store_port(kExtraDomid));
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error(), protocol::ErrorCode::kNospc);
    EXPECT_FALSE(run->domains.is_introduced(kExtraDomid));
    EXPECT_THAT(run->observer.messages,
                Contains(AllOf(HasSubstr("dom6: cannot attach its ring"),
                               HasSubstr("of 6 ring slots"), HasSubstr("hint:"))));
  }
};

TEST_F(Slots, IntroduceAboveLimitFailsUntilDomainIsReleased) {
  expect_refused();
  ASSERT_TRUE(run->server.remover().release(1));
  ASSERT_TRUE(run->server.lifecycle().introduce(kExtraDomid, 0, store_port(kExtraDomid)));
  EXPECT_EQ(write(kExtraDomid, "/a", "1"), "OK");
}

TEST_F(Slots, LimitAndGuestSlotsSurviveRestarts) {
  restart();
  expect_refused();
  stop();
  cold_start();
  expect_refused();
  for (DomId domid = 1; domid <= kGuests; ++domid) EXPECT_EQ(read(domid, "/"), "");
}

// A restore or a hot swap opens slots directly in the area, in any order.
TEST(SlotReserve, GuestsAndClientsLeaveSlotsForTheHost) {
  const auto sessions = daemon::Sessions::from_area(
      daemon::test::make_area({.slots = 32, .output_limit = 1U << 20, .log_limit = 1U << 18}));
  ConnectionId id = 0;
  const auto add_ring = [&](DomId domid, bool host_ring) {
    return sessions->area()
        .open_slot({.connection = ++id,
                    .kind = daemon::SessionKind::kRing,
                    .peer = {.domid = domid, .command = {}},
                    .host_ring = host_ring})
        .has_value();
  };
  DomId guests = 0;
  while (add_ring(static_cast<DomId>(100 + guests), false)) ++guests;
  EXPECT_EQ(guests, 24);
  int clients = 0;
  daemon::Connection::Peer peer;
  for (peer.id = ++id; sessions->add(peer, id) != nullptr; peer.id = ++id) ++clients;
  EXPECT_EQ(clients, 6);
  EXPECT_TRUE(add_ring(0, false));
  EXPECT_TRUE(add_ring(1, true));
}

}  // namespace
}  // namespace vxs::test
