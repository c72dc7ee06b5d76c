// Accepts clients for the daemon, also while there is none.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/supervisor/channel.hh"
#include "daemon/supervisor/kept_descriptors.hh"

namespace vxs::supervisor {

/// One thread.
class Acceptor {
 public:
  using Clock = std::chrono::steady_clock;

  /// `kept` gets all clients and outlives this object. It holds `most` descriptors at most.
  Acceptor(KeptDescriptors& kept, std::size_t most);

  /// This client was accepted by another program: its name is not given out again.
  void note_client(std::string_view name) noexcept;
  /// Accepts those that wait at `listener`, and tells `daemon`.
  void accept(int listener, Channel& daemon);
  /// The daemon has room for so many descriptors; 0: for any number.
  void set_room(std::size_t room) noexcept;
  /// While `held`, no client is accepted.
  void hold(bool held) noexcept { held_ = held; }
  [[nodiscard]] bool is_held() const noexcept { return held_; }

  /// False while it is held, or rests after a failure.
  [[nodiscard]] bool is_active() const noexcept { return !held_ && !again_at_; }
  /// When the rest ends.
  [[nodiscard]] std::optional<Clock::time_point> again_at() const noexcept { return again_at_; }
  void check_time(Clock::time_point now) {
    if (again_at_ && now >= *again_at_) again_at_.reset();
  }
  /// A descriptor was released: there may be room.
  void try_again() noexcept { again_at_.reset(); }

 private:
  void rest(const char* why);

  KeptDescriptors& kept_;
  const std::size_t most_;
  std::size_t room_;
  std::uint64_t next_client_;  ///< no other connection since the boot has had this number
  bool held_ = false;
  std::optional<Clock::time_point> again_at_;
  std::chrono::milliseconds pause_{0};
  logging::RateLimiter limiter_;
};

}  // namespace vxs::supervisor
