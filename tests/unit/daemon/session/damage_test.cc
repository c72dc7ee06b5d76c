// Tests adoption of an area that a crashing process has corrupted. Every field that could cause an
// out-of-bounds access must be validated.
#include <gtest/gtest.h>

#include <cstring>
#include <functional>
#include <random>
#include <vector>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

using session_layout::Control;

/// Sets up three connections with data in all their streams.
class SessionCorruption : public testing::Test {
 protected:
  void SetUp() override {
    for (ConnectionId id = 1; id <= 3; ++id) {
      const bool ring = id == 3;
      SessionSlot& slot = open_slot(*area_, id, ring ? SessionKind::kRing : SessionKind::kSocket);
      write_all(pair_.peer.get(), pattern(id, 3000));
      while (slot.in_end() < 3000) ASSERT_TRUE(slot.receive(pair_.local.get()).has_value());
      ASSERT_TRUE(slot.output().append(pattern(id, 5000)));
      ASSERT_TRUE(slot.log().append(pattern(id, 700)));
      slot.publish({.in_begin = 1000,
                    .handled = 3,
                    .out_begin = 0,
                    .out_end = 4000,
                    .log_begin = 0,
                    .log_end = 700});
      if (ring) {
        slot.begin_send(100);
      } else {
        ASSERT_TRUE(slot.send(pair_.local.get()).has_value());
        read_all(pair_.peer.get());
      }
    }
    area_->begin_request(*find_slot(*area_, 2), 4);
  }
  /// Adopts the area and uses each slot as the daemon would.
  std::unique_ptr<SessionArea> adopt_and_use() {
    auto area = test::adopt(area_->fd());
    for (SessionSlot* slot : area->open_slots()) {
      auto progress = slot->progress();
      for (const std::string_view bytes :
           {slot->input(progress.in_begin), slot->output().view(), slot->log().view(),
            slot->sendable(), slot->peer().command}) {
        for (const char byte : bytes) sum_ += static_cast<unsigned char>(byte);
      }
      for (int i = 0; i < 3; ++i) {
        write_all(pair_.peer.get(), filler_.substr(0, 5000));
        (void)slot->receive(pair_.local.get());
        progress.in_begin = slot->in_end();
        slot->publish(progress);
        while (slot->receive(pair_.local.get()).value_or(0) > 0) slot->publish(progress);
        if (slot->output().append(filler_)) progress.out_end = slot->output().end();
        if (slot->log().append("more")) progress.log_end = slot->log().end();
        slot->publish(progress);
        (void)slot->send(pair_.local.get());
        read_all(pair_.peer.get());
        read_all(pair_.local.get());
      }
      (void)slot->output().rewrite(slot->sent(), "rewritten", slot->sent());
    }
    if (!area->open_slots().empty()) area->close_slot(*area->open_slots().front());
    return area;
  }
  std::vector<std::string> damage() { return test::adopt(area_->fd())->corruption_messages(); }

  SocketPair pair_ = make_socket_pair();
  std::unique_ptr<SessionArea> area_ = make_area();
  const RawArea raw_{area_->fd()};
  const std::string filler_ = pattern(8, 60'000);
  std::uint64_t sum_ = 0;
};

TEST_F(SessionCorruption, AdoptsAllSlotsOfIntactArea) {
  const auto area = adopt_and_use();
  EXPECT_TRUE(area->corruption_messages().empty());
  EXPECT_EQ(area->open_count(), 2U);
}

TEST_F(SessionCorruption, ReportsAndFreesOnlyCorruptSlot) {
  const std::uint32_t index = find_slot(*area_, 2)->index();
  raw_.control(index).in_end = 1;
  const auto area = test::adopt(area_->fd());
  ASSERT_EQ(area->corruption_messages().size(), 1U);
  EXPECT_EQ(area->corruption_messages()[0],
            "slot " + std::to_string(index) +
                " (connection 2, descriptor client-102): invalid input positions");
  EXPECT_EQ(find_slot(*area, 2), nullptr);
  EXPECT_NE(find_slot(*area, 1), nullptr);
  EXPECT_NE(find_slot(*area, 3), nullptr);
  EXPECT_FALSE(area->crash().has_value()) << "the crash record belonged to the freed slot";
  EXPECT_TRUE(damage().empty()) << "the corruption should be reported only once";
}

TEST_F(SessionCorruption, ValidatesEveryField) {
  const std::uint32_t index = find_slot(*area_, 1)->index();
  const std::uint32_t second = find_slot(*area_, 2)->index();
  Control& control = raw_.control(index);
  const Control original = control;
  auto& set = control.sets[control.selector];
  const std::vector<std::pair<const char*, std::function<void()>>> corruptions = {
      {"invalid slot state", [&] { raw_.state(index) = 3; }},
      {"invalid client identity", [&] { control.kind = 2; }},
      {"invalid client identity", [&] { control.domid = 0x10000; }},
      {"invalid selector", [&] { control.selector = 2; }},
      {"invalid input positions", [&] { set.in_begin = control.in_end + 1; }},
      {"invalid input positions", [&] { control.in_origin = set.in_begin + 1; }},
      {"invalid input positions", [&] { control.in_end += session_layout::kInputSize; }},
      {"invalid input positions", [&] { control.in_end = ~std::uint64_t{0}; }},
      {"invalid output positions", [&] { set.out_begin = control.out_sent + 1; }},
      {"invalid output positions", [&] { set.out_end = control.out_sent - 1; }},
      {"invalid output positions", [&] { set.out_end = kSmallArea.output_limit + 1; }},
      {"invalid output positions", [&] { control.out_sent = ~std::uint64_t{0}; }},
      {"invalid output positions", [&] { set.out_origin = 1; }},
      {"invalid output positions", [&] { set.out_origin = 3999 - 3 * kSmallArea.output_limit; }},
      {"invalid output positions",
       [&] {
         control.send_start = control.out_sent;
         control.send.msg_len = 1;
       }},
      {"invalid transaction log positions", [&] { set.log_end = kSmallArea.log_limit + 1; }},
      {"invalid transaction log positions", [&] { set.log_begin = set.log_end + 1; }},
      {"invalid transaction log positions", [&] { set.log_origin = 1; }},
      {"invalid output positions", [&] { set.out_origin = -session_layout::kInlineOffset; }},
      {"invalid input positions", [&] { control.in_origin = -session_layout::kInlineOffset; }},
      {"invalid transaction log positions",
       [&] { set.log_origin = -session_layout::kInlineOffset; }},
      {"duplicate connection ID", [&] { raw_.control(second).connection = 1; }},
  };
  for (std::size_t i = 0; i < corruptions.size(); ++i) {
    corruptions[i].second();
    const auto found = damage();
    ASSERT_EQ(found.size(), 1U) << "corruption " << i;
    EXPECT_NE(found[0].find(std::string(": ") + corruptions[i].first), std::string::npos)
        << "corruption " << i << ": " << found[0];
    control = original;
    raw_.control(second).connection = 2;
    raw_.state(index) = raw_.state(second) = static_cast<std::uint32_t>(SessionKind::kSocket);
  }
}

TEST_F(SessionCorruption, ContentMayEndExactlyAtTheEndOfItsMemory) {
  using namespace session_layout;
  const std::uint32_t index = find_slot(*area_, 3)->index();
  Control& control = raw_.control(index);
  PositionSet& set = control.sets[control.selector];
  set.in_begin = control.in_end - 100;
  control.out_sent = set.out_begin = set.out_end - 100;
  set.log_begin = set.log_end - 100;
  control.domid = 0xFFFF;
  const Control original = control;
  struct Stream {
    std::uint64_t &origin, end, inline_size, region_size;
  };
  for (const Stream& stream :
       {Stream{control.in_origin, control.in_end, kInlineInputSize, kInputSize},
        {set.out_origin, set.out_end, kInlineOutputSize, kSmallArea.output_limit * kRegionFactor},
        {set.log_origin, set.log_end, kInlineLogSize, kSmallArea.log_limit * kRegionFactor}}) {
    const auto accepts_end_at = [&](std::uint64_t offset) {
      stream.origin = stream.end - offset;
      const bool is_accepted = damage().empty();
      control = original;
      raw_.state(index) = static_cast<std::uint32_t>(SessionKind::kRing);
      return is_accepted;
    };
    for (const auto& [begin, size] : {std::pair(std::uint64_t{0}, stream.region_size),
                                      std::pair(kInlineOffset, stream.inline_size)}) {
      EXPECT_FALSE(accepts_end_at(begin + 99));
      EXPECT_TRUE(accepts_end_at(begin + 100));
      EXPECT_TRUE(accepts_end_at(begin + size));
      EXPECT_FALSE(accepts_end_at(begin + size + 1));
    }
  }
}

TEST_F(SessionCorruption, SurvivesRandomCorruption) {
  const std::uint64_t metadata_size = raw_.geometry().block(kSmallArea.slots);
  const std::string original(raw_.at(0), metadata_size);
  std::mt19937_64 random(20261122);
  const std::uint64_t boundary_values[] = {0,   1,          4000,  1U << 20, 3U << 20,
                                           ~0U, 1ULL << 62, ~0ULL, ~0ULL - 1};
  std::size_t freed_slots = 0;
  std::size_t intact_slots = 0;
  for (int i = 0; i < 1000; ++i) {
    std::memcpy(raw_.at(0), original.data(), metadata_size);
    for (auto remaining = 1 + random() % 4; remaining > 0; --remaining) {
      // The checksummed header fields are tested elsewhere. Corrupt any other field, mostly in the
      // first few slots.
      const std::uint64_t offset =
          random() % 4 == 0 ? offsetof(session_layout::Header, hash_seed) +
                                  random() % (session_layout::kStatesOffset + 32 -
                                              offsetof(session_layout::Header, hash_seed))
                            : raw_.geometry().block(random() % 4) + random() % sizeof(Control);
      if (random() % 2 == 0) {
        raw_.at(0)[offset] ^= static_cast<char>(1 << random() % 8);
      } else {
        const std::uint64_t word =
            random() % 4 == 0 ? random() : boundary_values[random() % std::size(boundary_values)];
        std::memcpy(raw_.at(offset / 8 * 8), &word, sizeof word);
      }
    }
    const auto area = adopt_and_use();
    freed_slots += area->corruption_messages().size();
    intact_slots += area->open_count();
    EXPECT_LE(area->open_count() + area->corruption_messages().size(), kSmallArea.slots);
  }
  EXPECT_GT(freed_slots, 150U);
  EXPECT_GT(intact_slots, 1000U);
}

}  // namespace
}  // namespace vxs::daemon::test
