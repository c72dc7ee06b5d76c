// Limits the number of workers that fetch at the same time.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <list>
#include <mutex>
#include <stop_token>

namespace vxs::replication {

/// Admits callers in order. A worker that is slow, probably because its peer is, makes room for
/// another one. Thread-safe.
class WorkerSlots {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr int kMaxActive = 2;
  static constexpr std::size_t kMaxRunning = 6;
  static constexpr std::chrono::seconds kSlowAfter{2};

  /// Waits for a slot or for `stop`, and returns the result of `work`.
  auto run(const std::stop_token& stop, const auto& work) {
    std::unique_lock lock(mutex_);
    const auto slot = waiting_.emplace(waiting_.end());
    const auto is_admitted = [&] {
      const auto is_active = [](Clock::time_point start) {
        return Clock::now() < start + kSlowAfter;
      };
      return slot == waiting_.begin() && running_.size() < kMaxRunning &&
             std::ranges::count_if(running_, is_active) < kMaxActive;
    };
    while (!stop.stop_requested() && !is_admitted())
      changed_.wait_for(lock, stop, std::chrono::milliseconds(500), is_admitted);
    *slot = Clock::now();
    running_.splice(running_.end(), waiting_, slot);
    changed_.notify_all();
    lock.unlock();
    auto result = work();
    lock.lock();
    running_.erase(slot);
    changed_.notify_all();
    return result;
  }

 private:
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::list<Clock::time_point> waiting_, running_;  ///< with the start of each worker
};

}  // namespace vxs::replication
