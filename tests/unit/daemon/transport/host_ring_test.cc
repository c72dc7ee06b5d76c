// dom0's kernel never reconnects, so the daemon must not disable its ring because of an internal
// failure, such as a crash or a lack of memory.
#include <gmock/gmock.h>

#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;

class HostRingPoison : public PreservedRingTest {
 protected:
  /// Sends a request from dom0 that crashes the daemon twice. Returns the reply.
  std::string call_poison(std::uint32_t type, std::string_view payload, std::uint32_t tx = 0) {
    guest(0).write_to_ring(support::RingGuest::frame(type, payload, tx, 66));
    for (const int target_count = crash_count + 2; crash_count < target_count;) {
      const int before = crash_count;
      injector.crash_in_next_request();
      signal(0);
      for (int i = 0; i < 5 && crash_count == before; ++i) iterate_or_restart();
      if (crash_count == before) return "not executed";
    }
    for (int i = 0; i < 5; ++i) iterate();
    guest(0).read_from_ring();
    const auto reply = guest(0).next_frame();
    return reply ? reply->payload.c_str() : "no reply";
  }
};

TEST_F(HostRingPoison, RequestGetsEioAndRingKeepsWatches) {
  introduce(1);
  ASSERT_EQ(call(0, wire::kWatch, zstrings({"/backend", "k"})), "OK");
  ASSERT_EQ(read(0, "/backend"), "ENOENT");
  events.clear();
  EXPECT_EQ(call_poison(wire::kWrite, zstrings({"/poison"}) + "x"), "EIO");
  EXPECT_EQ(dom0_page().error(), 0U);
  EXPECT_EQ(write(1, "/backend/vif", "1"), "OK");
  EXPECT_EQ(read(0, "/poison"), "ENOENT");
  EXPECT_THAT(events[0], ElementsAre("/backend/vif k"));
  restart();
  EXPECT_EQ(read(0, "/backend/vif"), "1");
}

TEST_F(HostRingPoison, RejectedCommitEndsTransaction) {
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(0, wire::kTransactionStart, zstrings({""}))));
  ASSERT_EQ(write(0, "/a", "1", tx), "OK");
  EXPECT_EQ(call_poison(wire::kTransactionEnd, zstrings({"T"}), tx), "EIO");
  EXPECT_EQ(run->server.branch_count(), 0U);
  restart();
  EXPECT_EQ(run->server.branch_count(), 0U);
  EXPECT_EQ(read(0, "/a"), "ENOENT");
}

// The session's output buffer is smaller than the event limits, so appending fails as it does when
// the host is out of memory. The test parameter is the watcher's domid.
class RingOutOfMemory : public PreservedRingTest, public testing::WithParamInterface<DomId> {
 protected:
  static constexpr std::size_t kWrites = 100;

  RingOutOfMemory()
      : PreservedRingTest({.slots = 8, .output_limit = 65536, .log_limit = 1U << 18}) {
    introduce(1);
    introduce(2);
    EXPECT_EQ(write(2, "/large", large), "OK");
    EXPECT_EQ(call(watcher, wire::kWatch, zstrings({"/a", std::string(1000, 't')})), "OK");
    EXPECT_EQ(read(watcher, "/a"), "ENOENT");
    events.clear();
    for (std::size_t i = 0; i < kWrites; ++i) {
      clock.now_us += 1'000'000 * static_cast<std::int64_t>(i == 10);  // ends the throttling
      (void)run->server.tick();
      EXPECT_EQ(write(2, "/a/" + std::to_string(i), "1"), "OK");
    }
  }
  /// Sends a request whose reply does not fit in the output buffer, while the watcher is not
  /// reading.
  void request_large_reply() {
    guest(watcher).write_to_ring(
        support::RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, 66));
    guest(watcher).write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/a/0"}), 0, 67));
    signal(watcher);
    for (int i = 0; i < 5; ++i) iterate();
    ASSERT_TRUE(connection(watcher)->outbox.has_deferred_reply());
  }
  std::vector<std::string> replies() {
    std::vector<std::string> payloads;
    for (int i = 0; i < 200; ++i) {
      guest(watcher).read_from_ring();
      signal(watcher);
      iterate();
      while (const auto frame = guest(watcher).next_frame()) {
        if (frame->header.type != wire::kWatchEvent) payloads.push_back(frame->payload);
      }
    }
    return payloads;
  }

  const DomId watcher = GetParam();
  const std::string large = std::string(2000, 'l');
};
INSTANTIATE_TEST_SUITE_P(Dom0AndGuest, RingOutOfMemory, testing::Values(0, 1));

TEST_P(RingOutOfMemory, EventsAreDroppedAndCounted) {
  const auto& losses = run->server.delivery().backpressure().losses();
  EXPECT_EQ(read(watcher, "/a/0"), "1");
  EXPECT_GT(losses.dropped, 0U);
  EXPECT_EQ(losses.dropped + events[watcher].size(), kWrites);
  EXPECT_EQ(connection(watcher)->outbox.event_counts().dropped, losses.dropped);
  EXPECT_EQ((GetParam() == 0 ? losses.missed : losses.missed_by_guests).count, losses.dropped);
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("no memory")));
  events.clear();
  EXPECT_EQ(write(2, "/a/later", "1"), "OK");
  EXPECT_EQ(read(watcher, "/a/later"), "1");
  EXPECT_EQ(events[watcher].size(), 1U);
}

TEST_P(RingOutOfMemory, ReplyWaitsForMemory) {
  request_large_reply();
  EXPECT_THAT(replies(), ElementsAre(large, "1"));
}

TEST_P(RingOutOfMemory, DeferredReplySurvivesRestart) {
  request_large_reply();
  restart();
  EXPECT_THAT(replies(), ElementsAre(large, "1"));
}

}  // namespace
}  // namespace vxs::test
