// The soak test's clock: the steady clock by default, or a simulated time set by a test.
#pragma once

#include <chrono>
#include <optional>

namespace vxs::test::kept {

class Clock {
 public:
  using duration = std::chrono::steady_clock::duration;
  using time_point = std::chrono::steady_clock::time_point;

  [[nodiscard]] static time_point now() {
    return told_ ? *told_ : std::chrono::steady_clock::now();
  }
  // Makes now() return `time` in the calling thread until the next call. nullopt restores the real
  // clock.
  static void tell(std::optional<time_point> time) { told_ = time; }
  [[nodiscard]] static bool is_told() { return told_.has_value(); }

 private:
  inline static thread_local std::optional<time_point> told_;
};
using Time = Clock::time_point;

}  // namespace vxs::test::kept
