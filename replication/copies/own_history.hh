// Offers this host's history to the other machines.
#pragma once

#include <mutex>
#include <string>

#include "daemon/config/config.hh"
#include "replication/copies/inventory.hh"

namespace vxs::replication {

/// Thread-safe. It contacts the daemon only while other machines poll.
class OwnHistory {
 public:
  struct Description {
    Offer offer;
    std::string repository;
  };
  /// Waits for at most about three seconds, unless the disk hangs.
  [[nodiscard]] Description describe(const config::Config& config);
  /// Has the daemon publish its changes now. Returns its newest record, or 0 if that is unknown.
  [[nodiscard]] std::uint64_t publish(const std::string& socket);

 private:
  void sample(const std::string& socket);

  std::mutex mutex_;
  HistoryAgeMeter meter_;
  HistoryAgeMeter::Clock::time_point sampled_at_{};
  std::string repository_;  ///< as last reported by the daemon
  bool is_recorded_ = true;
};

}  // namespace vxs::replication
