// Decides by the clock when history publishes, how far it lags behind the journal, and when it
// rests.
#pragma once

#include <algorithm>
#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

#include "daemon/host/process/heap.hh"
#include "store/history/history_writer.hh"

namespace vxs::daemon {

/// Of one HistoryWriter, from the moment it was opened. One thread.
class Pace {
 public:
  /// The interval between publications unless want() is called. It is long because each publication
  /// costs a pack, an index and several syncs, however little it holds.
  static constexpr std::chrono::seconds kPublishAfter{10};
  /// The shortest interval between publications after want().
  static constexpr std::chrono::milliseconds kWantedAfter{250};
  static constexpr std::chrono::milliseconds kBetweenLooks{200};
  static constexpr std::chrono::seconds kIdleAfter{1};
  /// After so many records the heap's free pages are given back as well. Other threads that
  /// allocate memory wait meanwhile.
  static constexpr std::uint64_t kRecordsWorthTrimming = 1000;

  /// A record goes to the writer.
  void add_record() {
    ++records_;
    add();
  }
  /// Something else goes to the writer.
  void add() {
    if (!unpublished_since_) unpublished_since_ = Clock::now();
  }
  /// Asks for an early publication of the records that are in the journal now.
  void want() noexcept { wanted_ = true; }
  /// `all`: the writer had every record that was in the journal.
  void published(bool all) {
    unpublished_since_.reset();
    active_at_ = published_at_ = Clock::now();
    if (all) wanted_ = false;
  }
  [[nodiscard]] bool has_unpublished() const noexcept { return unpublished_since_.has_value(); }
  /// REQUIRES has_unpublished().
  [[nodiscard]] bool is_due() const {
    assert(has_unpublished());
    return Clock::now() >= due_at();
  }
  /// How long to wait for more records.
  [[nodiscard]] std::chrono::milliseconds pause() const {
    using std::chrono::ceil;
    using std::chrono::milliseconds;
    if (!unpublished_since_) return kBetweenLooks;
    return std::clamp(ceil<milliseconds>(due_at() - Clock::now()), milliseconds(1), kBetweenLooks);
  }

  /// A look at the journal came to its end.
  void caught_up() noexcept { behind_since_.reset(); }
  /// A look did not come to the end. Lag begins with the first of them: what a single look finds is
  /// no lag, however slow the machine was before it.
  void fell_behind() {
    if (!behind_since_) behind_since_ = Clock::now();
  }
  [[nodiscard]] std::chrono::microseconds lag() const {
    using std::chrono::duration_cast;
    return duration_cast<std::chrono::microseconds>(behind_since_ ? Clock::now() - *behind_since_
                                                                  : Clock::duration::zero());
  }

  /// Gives back the memory that records took, once after each burst of them.
  void rest_if_idle(store::HistoryWriter& writer) {
    if (!active_at_ || Clock::now() - *active_at_ < kIdleAfter) return;
    active_at_.reset();
    writer.rest();
    if (std::exchange(records_, 0) >= kRecordsWorthTrimming) process::trim_heaps();
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Time = std::optional<Clock::time_point>;

  [[nodiscard]] Clock::time_point due_at() const {
    return wanted_ ? published_at_ + kWantedAfter : *unpublished_since_ + kPublishAfter;
  }

  Time unpublished_since_;
  Clock::time_point published_at_{};
  /// At first, because the daemon before this one may have died without publishing: history moves
  /// on even if all of them live for less than kPublishAfter.
  bool wanted_ = true;
  Time behind_since_;
  Time active_at_ = Clock::now();                  ///< none: the writer rests
  std::uint64_t records_ = kRecordsWorthTrimming;  ///< since it rested. Opening it counts as many.
};

}  // namespace vxs::daemon
