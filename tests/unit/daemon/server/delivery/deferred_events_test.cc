// Tests what may happen between the batches in which a large transaction's events are queued.
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class DeferredEvents : public QuotaTest {
 protected:
  static constexpr std::size_t kEvents = 400;

  DeferredEvents() {
    EXPECT_EQ(watch(watcher, "/local/domain/5", "t"), "OK");
    EXPECT_EQ(watch(watcher, "/local/domain/6/a", "t"), "OK");
  }
  /// Commits a transaction of the guest, and queues only the first batch of its events.
  void commit_large(const std::string& name_suffix = "") {
    const auto id = start(guest);
    for (std::size_t i = 0; i < kEvents; ++i) {
      ASSERT_EQ(write(guest, fmt::format("{}/{}{}", i % 50, i, name_suffix), "", id), "OK");
    }
    ASSERT_EQ(end(guest, id), "no reply");
    server.end_iteration();
    ASSERT_TRUE(server.has_more_work());
  }

  daemon::Connection& watcher = connect();
};

TEST_F(DeferredEvents, RingResetDropsTheReplyButNotTheEvents) {
  ASSERT_NO_FATAL_FAILURE(commit_large());
  server.reset_ring(guest);
  EXPECT_FALSE(guest.ready()) << "a reset must not let the guest queue more events";
  server.delivery().finish_events();
  EXPECT_THAT(take_output(guest), IsEmpty());
  EXPECT_EQ(take_output(watcher).size(), kEvents);
  EXPECT_TRUE(guest.ready());
}

TEST_F(DeferredEvents, EventsOutliveTheirGuest) {
  ASSERT_NO_FATAL_FAILURE(commit_large());
  server.remove_connection(guest);
  server.delivery().finish_events();
  EXPECT_EQ(take_output(watcher).size(), kEvents);
  EXPECT_FALSE(server.has_more_work());
}

TEST_F(DeferredEvents, FloodOfDestroyedGuestIsCoalescedAndBlamesNoOtherDomain) {
  ASSERT_NO_FATAL_FAILURE(commit_large(std::string(200, 'n')));
  server.remove_connection(guest);
  server.delivery().finish_events();
  EXPECT_THAT(take_output(watcher), Contains("event /local/domain/5 t"));
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("that a destroyed domain caused")));
  EXPECT_EQ(server.delivery().backpressure().losses().floods.count, 0U);
}

TEST_F(DeferredEvents, SmallTransactionOfAnotherGuestIsNotDelayed) {
  auto& other = make_guest(6);
  ASSERT_NO_FATAL_FAILURE(commit_large());
  const auto id = start(other);
  ASSERT_EQ(write(other, "a", "", id), "OK");
  EXPECT_EQ(end(other, id), "OK");
  server.delivery().finish_events();
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
  EXPECT_EQ(take_output(watcher).size(), kEvents + 1);
}

}  // namespace
}  // namespace vxs::test
