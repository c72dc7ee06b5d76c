// The soak test's clock: the steady clock by default, or a simulated time set by a test.
#pragma once

#include <chrono>
#include <optional>

namespace vxs::test::preserved {

class Clock {
 public:
  using duration = std::chrono::steady_clock::duration;
  using time_point = std::chrono::steady_clock::time_point;

  [[nodiscard]] static time_point now() {
    return simulated_ ? *simulated_ : std::chrono::steady_clock::now();
  }
  // Makes now() return `time` in the calling thread until the next call. nullopt restores the real
  // clock.
  static void set_simulated(std::optional<time_point> time) { simulated_ = time; }
  [[nodiscard]] static bool is_simulated() { return simulated_.has_value(); }

 private:
  inline static thread_local std::optional<time_point> simulated_;
};
using Time = Clock::time_point;

}  // namespace vxs::test::preserved
