// Determines whether the Git history belongs to the state in the journal. A daemon running with
// --history off can change or reset the state without updating the history. The newest commits then
// do not lead to the current state, and a higher sequence number does not mean that they are newer.
#pragma once

#include <cstdint>
#include <optional>

#include "protocol/ids.hh"
#include "store/state/record.hh"

namespace vxs::daemon {

enum class HistoryContinuity : std::uint8_t {
  kContinuous,  ///< the history belongs to this state and has no record that the journal lacks
  kAhead,       ///< the history belongs to this state but extends past the end of the journal
  kDiverged,    ///< the newest commits do not lead to this state
};

/// Compares the history with the journal. `mark` was recorded by the previous run. `history_seq` is
/// the newest sequence number in the history (0 if it is empty) and `journal_seq` is the newest
/// sequence number in the journal.
[[nodiscard]] HistoryContinuity check_continuity(const store::HistoryMark& mark, Seq history_seq,
                                                 Seq journal_seq);

/// Returns the mark to store in the StartRecord and checkpoints of a run that starts after
/// `journal_seq` with history enabled. `continuity` is the result of check_continuity(), or nullopt
/// if the history could not be read.
[[nodiscard]] store::HistoryMark mark_with_history(const store::HistoryMark& mark,
                                                   std::optional<HistoryContinuity> continuity,
                                                   Seq journal_seq);
/// Like mark_with_history(), for a run with history disabled.
[[nodiscard]] store::HistoryMark mark_without_history(const store::HistoryMark& mark,
                                                      Seq journal_seq);

}  // namespace vxs::daemon
