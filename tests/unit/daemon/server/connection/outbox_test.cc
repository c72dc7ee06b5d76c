// Tests for Outbox.
//
// IDs such as D14 in test names refer to docs/internals/conformance.md.

#include "daemon/server/connection/outbox.hh"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstring>
#include <string>
#include <vector>

#include "tests/support/cpu_time.hh"
#include "tests/support/daemon/output.hh"

namespace vxs::daemon {
namespace {

using protocol::Header;

// Removes the released messages and returns their payloads, with NUL shown as '|'.
std::vector<std::string> take_payloads(Outbox& outbox) {
  std::vector<std::string> payloads;
  while (true) {
    const auto frame = protocol::decode_frame(outbox.sendable());
    if (frame.status != protocol::DecodeStatus::kFrame) return payloads;
    std::string payload(frame.payload);
    std::replace(payload.begin(), payload.end(), '\0', '|');
    payloads.push_back(std::move(payload));
    outbox.sent(frame.consumed);
  }
}
void reply(Outbox& outbox, const std::string& payload, Seq required, Seq durable) {
  outbox.append_reply(Header{.type = 2, .len = static_cast<std::uint32_t>(payload.size())}, payload,
                      required > durable ? required : 0);
}
using Payloads = std::vector<std::string>;

/// Returns tokens that, appended to the path "/abcdef", all have the same hash in libstdc++
/// (MurmurHash64A with a fixed seed). The second eight bytes of each token cancel the effect of the
/// first eight on the hash state.
std::vector<std::string> colliding_tokens(std::size_t count) {
  constexpr std::uint64_t kMultiplier = 0xc6a4a7935bd1e995;
  std::uint64_t inverse = kMultiplier;
  for (int i = 0; i < 6; ++i) inverse *= 2 - kMultiplier * inverse;
  const auto shift = [](std::uint64_t word) { return word ^ (word >> 47); };
  const auto bytes = [](std::uint64_t word) {
    return std::string(reinterpret_cast<const char*>(&word), sizeof word);
  };
  std::vector<std::string> tokens;
  const std::string path("/abcdef", 8);
  std::uint64_t path_state = 0;
  std::memcpy(&path_state, path.data(), sizeof path_state);
  path_state = (0xc70f6907 ^ (32 * kMultiplier) ^ (shift(path_state * kMultiplier) * kMultiplier));
  path_state *= kMultiplier;
  for (std::uint64_t first = 0x0101'0101'0101'0101; tokens.size() < count; ++first) {
    const std::uint64_t state =
        (path_state ^ (shift(first * kMultiplier) * kMultiplier)) * kMultiplier;
    const std::string token = bytes(first) + bytes(shift(state * inverse) * inverse) + "1234567";
    if (token.find('\0') == std::string::npos) tokens.push_back(token);
  }
  return tokens;
}

// Regression test, found in a security review: a guest's transaction could queue 31,000 events with
// the same hash, which took 5 s to process.
TEST(Outbox, Bug_HashCollisionsDoNotSlowDownEvents) {
  constexpr std::size_t kEvents = 10'000;
  const auto queue_and_expire = [](const std::vector<std::string>& tokens) {
    return test::cpu_us([&] {
      test::AttachedOutbox outbox;
      for (const auto& token : tokens) outbox.append_event("/abcdef", token, {.queued_us = 1});
      EXPECT_EQ(outbox.expire(1), tokens.size());
    });
  };
  const auto colliding = colliding_tokens(kEvents);
  auto non_colliding = colliding;
  for (auto& token : non_colliding) token.replace(8, 8, "any bits");
  EXPECT_LT(queue_and_expire(colliding), 10 * queue_and_expire(non_colliding));
}

TEST(Outbox, ReleasesRepliesWithDurableDependenciesImmediately) {
  test::AttachedOutbox outbox;
  EXPECT_TRUE(outbox.empty());
  reply(outbox, "a", 0, 5);
  reply(outbox, "b", 5, 5);
  EXPECT_EQ(take_payloads(outbox), (Payloads{"a", "b"}));
  EXPECT_TRUE(outbox.empty());
}

TEST(Outbox, ReleasesInOrderOnceDurable) {
  test::AttachedOutbox outbox;
  reply(outbox, "five", 5, 5);
  reply(outbox, "six", 6, 5);
  reply(outbox, "queued after six", 0, 5);
  reply(outbox, "eight", 8, 5);
  EXPECT_EQ(take_payloads(outbox), Payloads{"five"});
  outbox.release(5);
  EXPECT_EQ(take_payloads(outbox), Payloads{});
  outbox.release(7);
  EXPECT_EQ(take_payloads(outbox), (Payloads{"six", "queued after six"}));
  outbox.release(8);
  EXPECT_EQ(take_payloads(outbox), Payloads{"eight"});
  EXPECT_TRUE(outbox.empty());
}

TEST(Outbox, Watch_D14_MergesWithQueuedEventButNotWithSentEvent) {
  test::AttachedOutbox outbox;
  EXPECT_TRUE(outbox.append_event("/a", "t", true, 0, 0));
  EXPECT_FALSE(outbox.append_event("/a", "t", true, 0, 0));
  EXPECT_TRUE(outbox.append_event("/a", "u", true, 0, 0));
  EXPECT_TRUE(outbox.append_event("/a", "t", false, 0, 0));
  EXPECT_EQ(take_payloads(outbox), (Payloads{"/a|t|", "/a|u|", "/a|t|"}));
  EXPECT_TRUE(outbox.append_event("/a", "t", true, 0, 0));
}

TEST(Outbox, DoesNotMergeDurableEventIntoHeldEvent) {
  test::AttachedOutbox outbox;
  EXPECT_TRUE(outbox.append_event("/a", "t", true, 6, 5));
  EXPECT_TRUE(outbox.append_event("/a", "t", true, 0, 5));
}

TEST(Outbox, CompactionPreservesHeldMessages) {
  test::AttachedOutbox outbox;
  for (int i = 0; i < 100; ++i) reply(outbox, std::string(1000, 's'), 1, 1);
  EXPECT_TRUE(outbox.append_event("/event", "t", true, 2, 1));
  reply(outbox, "a second message", 3, 1);
  EXPECT_EQ(take_payloads(outbox).size(),
            100U);  // triggers compaction; the held messages must stay intact
  EXPECT_EQ(outbox.unsent_bytes(), 2 * protocol::kHeaderSize + 9 + 16);
  outbox.release(2);
  EXPECT_EQ(take_payloads(outbox), Payloads{"/event|t|"});
  outbox.release(3);
  EXPECT_EQ(take_payloads(outbox), Payloads{"a second message"});
}

TEST(Outbox, PartialSendsOfAnySizePreserveStream) {
  for (std::size_t step = 1; step < 40; ++step) {
    test::AttachedOutbox outbox;
    std::string expected;
    std::string got;
    for (int i = 0; i < 30; ++i) {
      reply(outbox, "reply " + std::to_string(i), 0, 0);
      EXPECT_TRUE(outbox.append_event("/e" + std::to_string(i), "t", true, 0, 0));
    }
    expected = outbox.sendable();
    while (!outbox.empty()) {
      const auto part = outbox.sendable().substr(0, step);
      got += part;
      outbox.sent(part.size());
    }
    ASSERT_EQ(got, expected);
    ASSERT_EQ(outbox.unsent_event_bytes(), 0U);
  }
}

// Regression test: a ring that had run out of memory stayed unusable even after it was reintroduced
// or reconnected.
TEST(Outbox, Bug_A18_A20_ClearRecoversFromOverflow) {
  test::AttachedOutbox outbox;
  reply(outbox, std::string(SessionArea::Options().output_limit, 'x'), 0, 0);
  reply(outbox, "deferred reply", 0, 0);
  EXPECT_TRUE(outbox.has_deferred_reply());
  outbox.clear();
  EXPECT_FALSE(outbox.has_deferred_reply());
  EXPECT_FALSE(outbox.overflowed());
  reply(outbox, "next", 0, 0);
  EXPECT_TRUE(outbox.append_event("/a", "t", true, 0, 0));
  EXPECT_EQ(take_payloads(outbox), (Payloads{"next", "/a|t|"}));
}

TEST(Outbox, InheritsOnlyUnsentEventsAndNeverMergesSpecialOnes) {
  SessionStream& output = test::new_output();
  Outbox earlier;
  earlier.attach(output, 0, 0);
  ASSERT_TRUE(earlier.append_event("/sent", "t", {}));
  const std::uint64_t sent = earlier.end();
  reply(earlier, "reply", 0, 0);
  ASSERT_TRUE(earlier.append_event("@releaseDomain", "t", {}));
  ASSERT_TRUE(earlier.append_event("/unsent", "t", {}));

  Outbox outbox;
  outbox.attach(output, sent, 0);
  EXPECT_EQ(outbox.unsent_events(), 2U);
  EXPECT_EQ(outbox.merge_event("/sent", "t", {.merge = true}), Outbox::MergeResult::kNo);
  EXPECT_EQ(outbox.merge_event("@releaseDomain", "t", {.merge = true}), Outbox::MergeResult::kNo);
  EXPECT_EQ(outbox.merge_event("/unsent", "t", {.merge = true}), Outbox::MergeResult::kIdentical);
  EXPECT_EQ(take_payloads(outbox), (Payloads{"reply", "@releaseDomain|t|", "/unsent|t|"}));
}

// Replacing the memfd with /dev/null makes fallocate() fail.
TEST(Outbox, QueueIsUnchangedIfThereIsNoMemoryToRewriteIt) {
  const auto area = SessionArea::create({.slots = 1}).value();
  SessionSlot& slot = *area->open_slot({}).value();
  Outbox outbox;
  outbox.attach(slot.output(), 0, 0);
  const EventSource guest = 9;
  const Outbox::EventOptions options{.source = guest, .watch_path_size = 2};
  for (const char* path : {"/a/1", "/a/2"}) ASSERT_TRUE(outbox.append_event(path, "t", options));
  const std::string value(4000, 'v');
  reply(outbox, value, 0, 0);
  slot.publish({.out_end = outbox.end()});
  const std::string before(outbox.sendable());

  const Descriptor saved(::dup(area->fd())), null(::open("/dev/null", O_RDWR | O_CLOEXEC));
  ASSERT_GE(::dup2(null.get(), area->fd()), 0);
  EXPECT_EQ(outbox.expire(0), 0U);
  EXPECT_EQ(outbox.coalesce({&guest, 1}).events, 0U);
  EXPECT_EQ(outbox.merge_event("/a/3", "t", options), Outbox::MergeResult::kNo);
  EXPECT_TRUE(outbox.sendable() == before);
  EXPECT_EQ(outbox.event_counts().dropped + outbox.event_counts().coalesced, 0U);

  ASSERT_GE(::dup2(saved.get(), area->fd()), 0);
  EXPECT_EQ(outbox.coalesce({&guest, 1}).events, 2U);
  EXPECT_EQ(slot.sendable(), outbox.sendable()) << "the result must survive a crash";
  EXPECT_EQ(take_payloads(outbox), (Payloads{"/a|t|", value}));
}

}  // namespace
}  // namespace vxs::daemon
