// Prevents guests and clients from flooding the log (conformance G6: one line every 10 s per domain
// or per kind of message). Every message that a client can trigger repeatedly must go through a
// RateLimiter. The caller supplies the current time.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

namespace vxs::logging {

/// Allows at most `burst` lines per key in each `interval`. Not thread-safe.
class RateLimiter {
 public:
  using Clock = std::chrono::steady_clock;

  struct Options {
    Clock::duration interval = std::chrono::seconds(10);
    std::uint32_t burst = 1;
    /// Maximum number of keys tracked. Any further keys share a single budget, which bounds memory
    /// usage and prevents flooding with many different keys.
    std::size_t max_keys = 4096;
  };

  RateLimiter();
  explicit RateLimiter(const Options& options);

  /// Returns nullopt if the line must be suppressed. Otherwise returns the number of lines
  /// suppressed for `key` since the last one that was logged; the caller should report that number
  /// if it is not 0.
  [[nodiscard]] std::optional<std::uint64_t> admit(std::uint64_t key, Clock::time_point now);

  /// Like admit(), but returns the text to log: `message`, followed by the number of suppressed
  /// lines if there were any.
  [[nodiscard]] std::optional<std::string> filter(std::uint64_t key, Clock::time_point now,
                                                  std::string_view message);
  /// Converts the server's monotonic time in microseconds to a Clock::time_point.
  [[nodiscard]] static Clock::time_point to_time_point(std::int64_t monotonic_us) noexcept {
    return Clock::time_point(std::chrono::microseconds(monotonic_us));
  }

  /// Stops tracking a key, for example after its connection has closed.
  void remove(std::uint64_t key);

 private:
  struct Budget {
    Clock::time_point window_start{};
    std::uint32_t written = 0;
    std::uint64_t suppressed = 0;
  };

  [[nodiscard]] Budget& budget_for(std::uint64_t key, Clock::time_point now);
  void drop_idle(Clock::time_point now);

  Options options_;
  std::unordered_map<std::uint64_t, Budget> budgets_;
  Budget overflow_;
  Clock::time_point last_drop_{};
};

}  // namespace vxs::logging
