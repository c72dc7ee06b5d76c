#include "daemon/recovery/history_continuity.hh"

namespace vxs::daemon {

using store::HistoryMark;

HistoryContinuity check_continuity(const HistoryMark& mark, Seq history_seq, Seq journal_seq) {
  if (history_seq == 0) return HistoryContinuity::kContinuous;
  const bool same_state = mark.disabled ? history_seq <= mark.seq : history_seq >= mark.seq;
  if (!same_state) return HistoryContinuity::kDiverged;
  return history_seq > journal_seq ? HistoryContinuity::kAhead : HistoryContinuity::kContinuous;
}

HistoryMark mark_with_history(const HistoryMark& mark, std::optional<HistoryContinuity> continuity,
                              Seq journal_seq) {
  const bool same_state = continuity && *continuity != HistoryContinuity::kDiverged;
  if (same_state || mark == HistoryMark{}) return {};
  return {.disabled = false, .seq = journal_seq + 1};
}

HistoryMark mark_without_history(const HistoryMark& mark, Seq journal_seq) {
  if (mark.disabled) return mark;
  // If part of the history has already diverged from this state, treat all of it as diverged. That
  // costs only one more gap commit.
  return {.disabled = true, .seq = mark.seq == 0 ? journal_seq : 0};
}

}  // namespace vxs::daemon
