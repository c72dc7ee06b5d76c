// Tests a guest's outbox: memory accounting, the requests that it keeps outstanding, and the expiry
// of unread events.
//
// IDs such as G6 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include "daemon/server/quotas/accounts.hh"
#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {
namespace {

using config::Quota;
using daemon::RequestInFlight;
using daemon::RequestRef;

class OutboxQuota : public testing::Test {
 protected:
  OutboxQuota() { outbox.charge_to(guest); }

  static protocol::Header reply_header(std::size_t size) {
    return {.type = 2, .req_id = 1, .tx_id = 0, .len = static_cast<std::uint32_t>(size)};
  }
  void reply(std::string_view payload, RequestRef cause = {}, Seq required = 0) {
    outbox.append_reply(reply_header(payload.size()), payload, required, std::move(cause));
  }
  bool event(std::string_view path, std::int64_t time_us, const RequestRef& cause = {},
             Seq required = 0) {
    const bool added = outbox.append_event(path, "t", {.required = required, .queued_us = time_us});
    if (added && cause) outbox.hold(cause, time_us);
    return added;
  }
  RequestRef request() { return std::make_shared<RequestInFlight>(other); }
  std::vector<std::string> sendable_payloads() {
    std::vector<std::string> payloads;
    for (std::string_view bytes = outbox.sendable(); !bytes.empty();) {
      const auto frame = protocol::decode_frame(bytes);
      EXPECT_EQ(frame.status, protocol::DecodeStatus::kFrame);
      payloads.emplace_back(frame.payload.substr(0, frame.payload.find('\0')));
      bytes.remove_prefix(frame.consumed);
    }
    return payloads;
  }
  std::uint64_t charged() { return guest->usage(Quota::kMemory).used; }
  std::uint64_t outstanding() { return other->usage(Quota::kOutstanding).used; }

  ManualClock clock;
  CollectingObserver observer;
  config::QuotaSettings limits;
  daemon::Domains domains{0, {}};
  daemon::Accounts accounts{clock, observer, domains, 0};
  std::shared_ptr<daemon::Account> guest = accounts.open({5, 1}, limits);
  std::shared_ptr<daemon::Account> other = accounts.open({6, 1}, limits);
  AttachedOutbox outbox;
};

TEST_F(OutboxQuota, G6_ChargesPayloadPlus16BytesUntilWritten) {
  reply("12345");
  EXPECT_EQ(charged(), 21U);
  event("/abc", 1);
  EXPECT_EQ(charged(), 21U + 16 + 4 + 1 + 1 + 1);
  outbox.sent(20);
  EXPECT_EQ(charged(), 44U);  // a partly written reply is still charged in full
  outbox.sent(1);
  EXPECT_EQ(charged(), 23U);
  outbox.sent(23);
  EXPECT_EQ(charged(), 0U);
}

TEST_F(OutboxQuota, G5_RequestIsOutstandingUntilLastMessageIsWritten) {
  RequestRef cause = request();
  reply("OK", cause);
  event("/a", 1, cause);
  cause.reset();
  EXPECT_EQ(outstanding(), 1U);
  outbox.sent(18);
  EXPECT_EQ(outstanding(), 1U);
  outbox.sent(outbox.sendable().size() - 1);
  EXPECT_EQ(outstanding(), 1U);
  outbox.sent(1);
  EXPECT_EQ(outstanding(), 0U);
}

TEST_F(OutboxQuota, D15_ExpiresEventsButNotReplies) {
  reply("first");
  event("/old", 100, request());
  event("/newer", 101, request());
  reply("second");
  EXPECT_EQ(outbox.oldest_event_us(), 100);
  EXPECT_EQ(outbox.expire(99), 0U);
  EXPECT_EQ(outbox.expire(100), 1U);
  EXPECT_EQ(sendable_payloads(), (Texts{"first", "/newer", "second"}));
  EXPECT_EQ(charged(), outbox.unsent_bytes());
  EXPECT_EQ(outbox.expire(1000), 1U);
  EXPECT_EQ(sendable_payloads(), (Texts{"first", "second"}));
  EXPECT_EQ(outbox.oldest_event_us(), std::nullopt);
  EXPECT_EQ(outbox.unsent_event_bytes(), 0U);
  EXPECT_EQ(charged(), outbox.unsent_bytes());
  outbox.sent(outbox.sendable().size());
  EXPECT_EQ(outstanding(), 0U);
  EXPECT_EQ(charged(), 0U);
}

TEST_F(OutboxQuota, D15_PartlySentEventDoesNotExpire) {
  event("/first", 1);
  event("/waiting", 1);
  const std::size_t total_size = outbox.sendable().size();
  outbox.sent(1);
  EXPECT_EQ(outbox.expire(1000), 1U);
  const std::size_t first_size = 16 + 6 + 1 + 2;
  EXPECT_EQ(outbox.sendable().size(), first_size - 1);
  EXPECT_LT(outbox.sendable().size(), total_size);
  outbox.sent(first_size - 1);
  EXPECT_TRUE(outbox.empty());
  EXPECT_EQ(charged(), 0U);
}

// Regression test: the outbox discards sent data once it reaches 16 KiB, which could remove the
// header of a partly sent event. Computing the start of that event then underflowed, so the event
// expired and the daemon crashed.
TEST_F(OutboxQuota, D15_PartlySentEventDoesNotExpireAfterBufferCompaction) {
  const std::string path = "/" + std::string(2990, 'x');
  const std::size_t frame = 16 + path.size() + 1 + 2;
  for (const std::size_t sent_bytes :
       {std::size_t{1}, std::size_t{15}, std::size_t{16}, frame - 1}) {
    for (int i = 0; i < 10; ++i) (void)event(path + std::to_string(i), 1);
    const std::size_t event_size = frame + 1;
    for (int i = 0; i < 7; ++i) outbox.sent(event_size);
    outbox.sent(sent_bytes);
    EXPECT_EQ(outbox.expire(1000), 2U) << sent_bytes;
    EXPECT_EQ(outbox.sendable().size(), event_size - sent_bytes);
    outbox.sent(event_size - sent_bytes);
    EXPECT_TRUE(outbox.empty());
    EXPECT_EQ(charged(), 0U);
  }
}

// Regression test: a watcher with long tokens that stopped reading in the middle of an event kept
// the writer's request outstanding indefinitely. Twenty such watchers blocked the writer
// permanently.
TEST_F(OutboxQuota, Bug_D15_PartlySentEventCanReleaseItsRequest) {
  event("/first", 1, request());
  event("/newer", 500, request());
  const std::size_t total_size = outbox.sendable().size();
  outbox.sent(1);
  EXPECT_EQ(outbox.expire(0), 0U);
  EXPECT_EQ(outstanding(), 2U);
  EXPECT_EQ(outbox.held_since(), 1);
  outbox.release_holds();
  EXPECT_EQ(outstanding(), 0U);
  EXPECT_EQ(outbox.sendable().size(), total_size - 1) << "the unsent bytes must stay queued";
  EXPECT_EQ(charged(), total_size);
  outbox.sent(total_size - 1);
  EXPECT_EQ(outstanding(), 0U);
  EXPECT_EQ(charged(), 0U);
}

TEST_F(OutboxQuota, D14_ExpiredEventCanBeQueuedAgain) {
  EXPECT_TRUE(event("/a", 1));
  EXPECT_FALSE(event("/a", 2));  // merged
  EXPECT_EQ(outbox.expire(1), 0U) << "merging should update the event's timestamp";
  EXPECT_EQ(outbox.expire(2), 1U);
  EXPECT_TRUE(event("/a", 3));
  EXPECT_EQ(sendable_payloads(), (Texts{"/a"}));
}

TEST_F(OutboxQuota, D15_ExpiryPreservesOrderOfHeldMessages) {
  event("/free", 1);
  reply("at 5", {}, 5);
  event("/at5", 1, {}, 5);
  event("/at5late", 50, {}, 5);
  reply("at 6", {}, 6);
  EXPECT_EQ(outbox.expire(10), 2U);
  EXPECT_EQ(sendable_payloads(), Texts{});
  outbox.release(5);
  EXPECT_EQ(sendable_payloads(), (Texts{"at 5", "/at5late"}));
  outbox.release(6);
  EXPECT_EQ(sendable_payloads(), (Texts{"at 5", "/at5late", "at 6"}));
  EXPECT_EQ(charged(), outbox.unsent_bytes());
}

TEST_F(OutboxQuota, ClearAndDestructorReleaseAllCharges) {
  reply("12345", request());
  event("/a", 1, request());
  EXPECT_EQ(outstanding(), 2U);
  outbox.clear();
  EXPECT_EQ(outstanding(), 0U);
  EXPECT_EQ(charged(), 0U);
  EXPECT_EQ(outbox.unsent_event_bytes(), 0U);
  {
    AttachedOutbox short_lived;
    short_lived.charge_to(guest);
    short_lived.append_reply(reply_header(3), "abc", 0, request());
    EXPECT_EQ(charged(), 19U);
  }
  EXPECT_EQ(charged(), 0U);
  EXPECT_EQ(outstanding(), 0U);
}

TEST_F(OutboxQuota, G6_EventsOfALongQueueAreAlsoChargedForTheirMetadata) {
  const auto surcharge = [&] {
    EXPECT_EQ(charged(), outbox.charged_bytes());
    return charged() - outbox.unsent_bytes();
  };
  for (int i = 0; i < 1024; ++i) event("/" + std::to_string(i), 1);
  reply("not an event");
  EXPECT_EQ(surcharge(), 0U);
  for (const char* path : {"/a", "/b"}) ASSERT_TRUE(outbox.append_event(path, "t", {.source = 9}));
  EXPECT_EQ(surcharge(), 2 * 48U);
  EXPECT_EQ(outbox.coalescible_guest_charge(), outbox.coalescible_guest_bytes() + 2 * 48);
  for (const std::size_t left : {48U, 0U, 0U}) {
    outbox.sent(protocol::decode_frame(outbox.sendable()).consumed);
    EXPECT_EQ(surcharge(), left);
    EXPECT_EQ(outbox.coalescible_guest_charge(), outbox.coalescible_guest_bytes() + left);
  }
}

TEST_F(OutboxQuota, EveryEventIsCountedAsSentMergedCoalescedDroppedOrUnread) {
  const auto fire = [&](const char* path, daemon::EventSource source, std::int64_t time_us) {
    (void)outbox.append_event(path, "t",
                              {.source = source, .watch_path_size = 2, .queued_us = time_us});
  };
  fire("/a/old", 7, 1);
  for (const char* path : {"/a/b/1", "/a/b/2", "/a/b/2", "/a/b/3", "/c/1"}) fire(path, 8, 2);
  fire("/a/x", 9, 2);
  EXPECT_EQ(outbox.guest_sources(), (std::vector<daemon::EventSource>{8, 7, 9}));
  const std::array<daemon::EventSource, 2> sources{9, 8};
  const auto result = outbox.coalesce(sources);
  EXPECT_EQ(std::pair(result.events, result.max_per_watch),
            (std::pair<std::size_t, std::size_t>(3, 3)));
  EXPECT_EQ(outbox.guest_sources(), std::vector<daemon::EventSource>{7});
  fire("/a/b/4", 8, 3);
  EXPECT_EQ(sendable_payloads(), (Texts{"/a/old", "/a/b", "/c/1", "/a/x"}));
  EXPECT_EQ(outbox.expire(2), 3U);
  EXPECT_EQ(sendable_payloads(), Texts{"/a/b"}) << "it stands for a later event too";
  EXPECT_EQ(charged(), outbox.unsent_bytes());
  outbox.sent(outbox.sendable().size());
  const auto& counts = outbox.event_counts();
  EXPECT_EQ(std::tuple(counts.sent, counts.merged, counts.coalesced, counts.dropped),
            std::tuple(1, 1, 4, 3));
}

TEST_F(OutboxQuota, D14_NewEventsMergeOnlyIntoTheLast64KiBOfAnInheritedQueue) {
  daemon::SessionStream& output = new_output();
  daemon::Outbox earlier, inherited;
  earlier.attach(output, 0, 0);
  const auto path = [](int i) { return fmt::format("/{:n<1004}", i); };  // events of 1 KiB
  for (int i = 0; i < 70; ++i) ASSERT_TRUE(earlier.append_event(path(i), "t", {}));
  inherited.charge_to(other);
  inherited.attach(output, 0, 0);
  EXPECT_EQ(other->usage(Quota::kMemory).used, 70U * 1024);
  for (int i = 0; i < 70; ++i)
    EXPECT_EQ(inherited.merge_event(path(i), "t", {}) != daemon::Outbox::MergeResult::kNo, i >= 6)
        << i;
}

}  // namespace
}  // namespace vxs::test
