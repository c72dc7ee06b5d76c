// A histogram of how long requests wait for their replies, from the start of their execution. A
// request that is answered at once reads the clock only if it is a sample. Main thread only.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include "daemon/client/status.hh"

namespace vxs::daemon {

class ReplyWaits {
 public:
  /// A sample stands for this many requests. A prime does not follow the period of a client's loop.
  static constexpr std::uint32_t kSampleWeight = 61;

  /// Call once for each request.
  [[nodiscard]] bool takes_sample() noexcept {
    if (--until_sample_ != 0) [[likely]]
      return false;
    until_sample_ = kSampleWeight;
    return true;
  }

  void add(std::int64_t wait_us, std::uint32_t weight) noexcept {
    const auto& bounds = client::kReplyWaitBoundsUs;
    const auto bucket = std::ranges::lower_bound(bounds, wait_us) - bounds.begin();
    counts_[static_cast<std::size_t>(bucket)] += weight;
    total_us_ += static_cast<std::uint64_t>(wait_us) * weight;
  }

  void report(client::Status& status) const {
    status.reply_wait_counts.emplace(counts_.begin(), counts_.end());
    status.reply_wait_us = total_us_;
  }

 private:
  std::uint32_t until_sample_ = kSampleWeight;
  std::array<std::uint64_t, client::kReplyWaitBoundsUs.size() + 1> counts_{};
  std::uint64_t total_us_ = 0;
};

}  // namespace vxs::daemon
