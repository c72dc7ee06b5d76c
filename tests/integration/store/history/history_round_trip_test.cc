// Tests that CommitMessage represents every message that the history writer produces.
#include <set>
#include <string>

#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "tests/integration/store/history/history_over_quota_fixture.hh"

namespace vxs::history_test {
namespace {

using store::TrailerKey;

class HistoryRoundTripTest : public HistoryOverQuotaTest {
 protected:
  /// Checks every commit that is reachable from a ref, and that each of `keys` occurs.
  void expect_round_trips(std::initializer_list<TrailerKey> keys) {
    const std::string messages = log("--all -z --format=%B");
    std::set<TrailerKey> seen;
    for (const std::string_view text : split_nonempty(messages, '\0')) {
      const auto message = store::CommitMessage::parse(text);
      ASSERT_EQ(message.format(), text);
      ASSERT_TRUE(message.other_lines.empty()) << text;
      for (auto rest = store::trailer_lines(text); !rest.empty();) {
        seen.insert(store::consume_trailer(rest).key);
      }
    }
    for (const TrailerKey key : keys) EXPECT_TRUE(seen.contains(key)) << store::trailer_name(key);
  }
};

TEST_F(HistoryRoundTripTest, ChangesConflictsEventsAndGaps) {
  burst_bytes = 0;
  reopen();
  for (int i = 0; i < 300; ++i) scenario.random_step(random);
  for (int i = 0; i < 520; ++i) scenario.write("/wide/" + std::to_string(i), "v");
  add_state_record(
      store::DomainIntroduced{.domid = 9, .incarnation = 7, .connection = 4, .handle = {}});
  scenario.write("/lost", "1");
  const Seq lost = scenario.last_seq();
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), lost, 1'700'000'100'000'000, lost, lost, 1,
                                   "disk\nfull"));
  publish();
  expect_round_trips({TrailerKey::kTransaction, TrailerKey::kConflictsWith,
                      TrailerKey::kBecameDirectory, TrailerKey::kSplit, TrailerKey::kDomainEvent,
                      TrailerKey::kGap, TrailerKey::kReason, TrailerKey::kMarker});
}

TEST_F(HistoryRoundTripTest, SquashedAndAggregateCommits) {
  scenario.time_step_us = 100;
  burst_bytes = 0;
  reopen();
  for (int i = 0; i < 500; ++i) scenario.write("/local/domain/6/x", std::to_string(i), 6);
  flush();
  burst_bytes = 50'000;
  reopen();
  exhaust_quota();
  for (int i = 0; i < 200; ++i) {
    scenario.write("/local/domain/5/data/" + std::to_string(i % 100), std::to_string(i), 5);
  }
  flush_aggregate();
  expect_round_trips({TrailerKey::kSquashed, TrailerKey::kAggregated, TrailerKey::kRecord});
}

}  // namespace
}  // namespace vxs::history_test
