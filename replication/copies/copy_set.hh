// All copies on one machine. Each has its own thread, so that a slow host delays no other copy.
#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <thread>

#include "replication/copies/host_follower.hh"

namespace vxs::replication {

/// Thread-safe. Only request() and stop() wait for the disk or the network.
class CopySet {
 public:
  using Clock = std::chrono::steady_clock;
  /// A copy is stale at this age, or sooner if its updates keep failing.
  static constexpr std::chrono::seconds kStaleAge{60}, kStaleAfterFailing{15};

  CopySet(std::string name, client::CopyPaths paths, OpenHistory open)
      : context_{std::move(name), std::move(paths), std::move(open)} {}

  /// Waits for the followers to exit. REQUIRES: no concurrent or later add() or request().
  void stop();

  /// Sets the input of the following rounds. There are none before the first call.
  void set_plan(CopyPlan plan);
  /// Starts a follower for `host`, unless it has one, is this machine or is not a valid name.
  void add(const std::string& host);

  [[nodiscard]] Inventory inventory() const;
  /// Records a query. Waits for the first complete fetch, unless the host is already being
  /// followed. Calls `progress` every second, and gives up if that returns false.
  [[nodiscard]] Result<void> request(const std::string& host,
                                     const std::function<bool(const std::string&)>& progress);

 private:
  struct Copy {
    CopyEntry entry{};  ///< as of `updated_at`
    Result<void> result{};
    const Clock::time_point added_at = Clock::now();
    Clock::time_point updated_at = added_at, succeeded_at = added_at;
    std::optional<Clock::time_point> used_at{};
    bool is_awaited = false;  ///< a query needs the next round
    bool is_ready = false;    ///< a query need not wait
    std::condition_variable_any changed{};
    std::jthread thread{};
  };
  void follow(const std::string& host, Copy& copy, const std::stop_token& stop);

  FollowerContext context_;
  mutable std::mutex mutex_;  ///< guards the rest
  std::shared_ptr<const CopyPlan> plan_;
  std::map<std::string, Copy> copies_;
};

}  // namespace vxs::replication
