// The rules for the end and the expiry of epochs (docs/reference/git-format.md, "Retention"). The
// writer applies them, and `vxs status --history` previews them. Free disk space plays no part.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>

#include "store/base/env.hh"
#include "store/history/format/age_clock.hh"
#include "store/history/format/epochs.hh"
#include "store/state/loss_cause.hh"

namespace vxs::store {

class ExpiryRules {
 public:
  static constexpr std::int64_t kMaxEpochSpanUs = 7 * AgeClock::kDayUs;

  /// An epoch that has ended.
  struct Candidate {
    EpochNumber number = 0;
    EpochDates dates{};
    std::uint64_t bytes = 0;
    bool is_pinned = false;
  };

  /// A limit of 0 means unlimited.
  ExpiryRules(std::uint64_t max_size, std::int64_t max_age_seconds) noexcept
      : max_size_(max_size == 0 ? ~std::uint64_t{0} : max_size),
        max_age_us_(max_age_seconds * kSecondUs) {}

  /// The largest number if there is no limit.
  [[nodiscard]] std::uint64_t max_size() const noexcept { return max_size_; }
  [[nodiscard]] bool has_max_age() const noexcept { return max_age_us_ != 0; }
  /// The size of the changes that fill an epoch.
  [[nodiscard]] std::uint64_t capacity(const Epoch& epoch) const noexcept;
  [[nodiscard]] bool is_full(const Epoch& epoch, std::uint64_t bytes) const noexcept {
    return bytes >= epoch.tree_bytes + capacity(epoch);
  }
  /// The time from an epoch's first change to its end.
  [[nodiscard]] std::int64_t span_us() const noexcept;
  /// Returns true if the epoch must end at `now_us`, a time of the AgeClock.
  [[nodiscard]] bool is_over(const Epoch& epoch, std::int64_t now_us) const noexcept {
    return !epoch.dates.empty() && now_us - epoch.dates.first_recorded_us >= span_us();
  }

  /// Returns the epochs to delete. `ended` is sorted from oldest to newest, and `current_bytes` is
  /// the size of the rest of the history.
  [[nodiscard]] std::map<EpochNumber, LossCause> select(std::span<const Candidate> ended,
                                                        std::uint64_t current_bytes,
                                                        const AgeClock& clock) const;

 private:
  [[nodiscard]] bool is_too_old(const EpochDates& dates, const AgeClock& clock) const noexcept;

  std::uint64_t max_size_;
  std::int64_t max_age_us_;
};

/// Returns the size to which a percentage in max-size refers: that of the largest file system that
/// has held the repository, or 0 if it is unknown. Neither a move nor ZFS, which reports a smaller
/// size as other datasets grow, must delete history.
[[nodiscard]] std::uint64_t file_system_size(Env& env, const std::string& repository);
/// Saves that size for later calls, if it has grown. Error: kIo.
[[nodiscard]] Result<void> save_file_system_size(Env& env, const std::string& repository);

}  // namespace vxs::store
