#include "daemon/recovery/history_continuity.hh"

#include <gtest/gtest.h>

namespace vxs::daemon {
namespace {

using store::HistoryMark;

TEST(HistoryContinuity, AlwaysEnabledHistoryBelongsToState) {
  EXPECT_EQ(check_continuity({}, 0, 5), HistoryContinuity::kContinuous);
  EXPECT_EQ(check_continuity({}, 5, 5), HistoryContinuity::kContinuous);
  EXPECT_EQ(check_continuity({}, 6, 5), HistoryContinuity::kAhead);
  EXPECT_EQ(mark_with_history({}, HistoryContinuity::kContinuous, 5), HistoryMark{});
  EXPECT_EQ(mark_with_history({}, std::nullopt, 5), HistoryMark{});
}

TEST(HistoryContinuity, TemporarilyDisabledHistoryIsContinuous) {
  const HistoryMark off = mark_without_history({}, 100);
  EXPECT_EQ(mark_without_history(off, 200), off);
  EXPECT_EQ(check_continuity(off, 100, 250), HistoryContinuity::kContinuous);
  EXPECT_EQ(check_continuity(off, 90, 250), HistoryContinuity::kContinuous);
  EXPECT_EQ(mark_with_history(off, HistoryContinuity::kContinuous, 250), HistoryMark{});
}

TEST(HistoryContinuity, StoreCreatedWithoutHistoryDivergesFromOlderHistory) {
  const HistoryMark off = mark_without_history({}, 0);
  for (const Seq history_seq : {1U, 50U, 5000U}) {
    EXPECT_EQ(check_continuity(off, history_seq, 200), HistoryContinuity::kDiverged) << history_seq;
  }
  EXPECT_EQ(check_continuity(off, 0, 200), HistoryContinuity::kContinuous)
      << "the history is empty";
  // Every start reports divergence until the history contains records written after the mark.
  const HistoryMark on = mark_with_history(off, HistoryContinuity::kDiverged, 5200);
  EXPECT_EQ(check_continuity(on, 5000, 5300), HistoryContinuity::kDiverged);
  EXPECT_EQ(mark_with_history(on, HistoryContinuity::kDiverged, 5300), (HistoryMark{false, 5301}));
  EXPECT_EQ(check_continuity(on, 5201, 5300), HistoryContinuity::kContinuous);
  EXPECT_EQ(check_continuity(on, 5400, 5300), HistoryContinuity::kAhead);
  EXPECT_EQ(mark_with_history(on, HistoryContinuity::kContinuous, 5300), HistoryMark{});
  EXPECT_EQ(mark_with_history(off, std::nullopt, 200), (HistoryMark{false, 201}));
}

// If segments were lost, the history can be ahead of the checkpoint from which a run with
// history disabled started.
TEST(HistoryContinuity, RecordsLostBeforeDisablingCauseDivergence) {
  const HistoryMark off = mark_without_history({}, 500);
  EXPECT_EQ(check_continuity(off, 1000, 600), HistoryContinuity::kDiverged);
  EXPECT_EQ(check_continuity(off, 1000, 2000), HistoryContinuity::kDiverged);
}

TEST(HistoryContinuity, DisablingAgainBeforeResyncStaysDiverged) {
  const HistoryMark on{.disabled = false, .seq = 201};
  EXPECT_EQ(check_continuity(mark_without_history(on, 300), 50, 400), HistoryContinuity::kDiverged);
}

}  // namespace
}  // namespace vxs::daemon
