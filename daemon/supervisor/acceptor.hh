// Accepts client connections on behalf of the daemon, even while no daemon is running.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/supervisor/kept_descriptors.hh"
#include "daemon/supervisor/protocol/channel.hh"

namespace vxs::supervisor {

/// Not thread-safe.
class Acceptor {
 public:
  using Clock = std::chrono::steady_clock;

  /// Accepted connections are added to `kept`, which must outlive this object. Accepting pauses
  /// while `kept` holds `max_descriptors` or more descriptors.
  Acceptor(KeptDescriptors& kept, std::size_t max_descriptors);

  /// Prevents reuse of the name of a connection that another program accepted.
  void reserve_name(std::string_view name) noexcept;
  /// Accepts one pending connection from `listener` and queues an ACCEPTED message on `daemon`.
  void accept(int listener, Channel& daemon);
  [[nodiscard]] bool is_full() const noexcept { return kept_.all().size() >= capacity_; }
  /// Sets the number of descriptors that the daemon can handle. 0 means that the daemon imposes no
  /// limit.
  void set_capacity(std::size_t capacity) noexcept;
  /// Suspends or resumes accepting, for a hot swap.
  void hold(bool held) noexcept { held_ = held; }
  [[nodiscard]] bool is_held() const noexcept { return held_; }

  /// Returns false while accepting is suspended by hold() or is backing off after a failure.
  [[nodiscard]] bool is_active() const noexcept { return !held_ && !retry_at_; }
  /// Returns the end of the current backoff period, if any.
  [[nodiscard]] std::optional<Clock::time_point> retry_at() const noexcept { return retry_at_; }
  void check_deadline(Clock::time_point now) {
    if (retry_at_ && now >= *retry_at_) retry_at_.reset();
  }
  /// Ends the backoff period early. Call this when a descriptor has been released.
  void cancel_backoff() noexcept { retry_at_.reset(); }

 private:
  void back_off(const char* reason);

  KeptDescriptors& kept_;
  const std::size_t max_descriptors_;
  std::size_t capacity_;
  std::uint64_t next_client_;  ///< Unique among all connections since boot.
  bool held_ = false;
  std::optional<Clock::time_point> retry_at_;
  std::chrono::milliseconds backoff_{0};
  logging::RateLimiter limiter_;
};

}  // namespace vxs::supervisor
