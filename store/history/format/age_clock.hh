// The clock that measures the age of changes, and its file vxenstored/clock
// (docs/reference/git-format.md, "Wrong clocks").
//
// Its time is the system time plus the amount by which that has been set back, so a change does not
// become old by getting an early date. Expiry ignores a large forward jump for a day of uptime.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/base/time_text.hh"

namespace vxs::store {

class RepositoryFiles;

/// A value that reads no clock itself. All times are in microseconds.
class AgeClock {
 public:
  static constexpr std::int64_t kDayUs = 86'400 * kSecondUs;
  /// Smaller differences between clocks are ignored.
  static constexpr std::int64_t kToleranceUs = 60 * kSecondUs;

  struct Reading {
    std::int64_t system_us = 0;  ///< Since the Unix epoch.
    std::int64_t uptime_us = 0;
    std::string boot_id{};
  };
  /// The results of now_us() from `since_us` onwards have turned out to be too early.
  struct Correction {
    std::int64_t since_us = 0, by_us = 0;
  };

  /// Starts at a system time of an unknown boot. If the clock has ever shown a later time,
  /// `latest_us`, it counts as set back from there.
  explicit AgeClock(std::int64_t system_us, std::int64_t latest_us = 0);
  AgeClock() : AgeClock(0) {}
  /// Returns nullopt if the file is missing or invalid. Error: kIo.
  [[nodiscard]] static Result<std::optional<AgeClock>> read(RepositoryFiles& files);
  [[nodiscard]] Result<void> write(RepositoryFiles& files) const;

  Correction advance(Reading reading);

  [[nodiscard]] std::int64_t system_us() const noexcept { return last_.system_us; }
  /// The time for a new change. It decreases only if a jump is undone during its wait.
  [[nodiscard]] std::int64_t now_us() const noexcept { return last_.system_us + set_back_us_; }
  /// The time for expiry, which stops before a jump until its wait is over.
  [[nodiscard]] std::int64_t trusted_us() const noexcept {
    return jumps_.empty() ? now_us() : jumps_.front().from_us;
  }
  /// The system time that belongs to trusted_us().
  [[nodiscard]] std::int64_t trusted_system_us() const noexcept {
    return jumps_.empty() ? system_us() : jumps_.front().from_system_us;
  }
  /// The uptime until trusted_us() reaches now_us().
  [[nodiscard]] std::int64_t wait_us() const noexcept {
    return jumps_.empty() ? 0 : jumps_.back().wait_us;
  }
  /// Returns this clock as it would be at a system time that is beyond doubt.
  [[nodiscard]] AgeClock trusting(std::int64_t system_us) const;

  /// Returns true if `saved` lacks a jump, the end of a wait, or ten minutes of a wait.
  [[nodiscard]] bool has_news_since(const AgeClock& saved) const noexcept;
  /// Returns true if `saved` is from another boot, or is at least an hour old.
  [[nodiscard]] bool has_moved_since(const AgeClock& saved) const noexcept;

 private:
  struct Jump {
    std::int64_t from_us = 0, from_system_us = 0, size_us = 0, wait_us = 0;
  };

  Jump& start_wait();
  /// Returns the part of a step back that undoes no jump.
  std::int64_t undo_jumps(std::int64_t step_us);
  void step_back(std::int64_t step_us);
  Correction step_forward(std::int64_t step_us);

  Reading last_;
  std::int64_t set_back_us_ = 0;
  std::int64_t set_back_at_us_ = 0;  // The value of now_us() when set_back_us_ was last 0.
  // Oldest first. Each has its own wait, or a host that runs for a few hours a week would wait for
  // ever.
  std::vector<Jump> jumps_;
};

}  // namespace vxs::store
