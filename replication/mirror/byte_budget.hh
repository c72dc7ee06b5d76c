// Limits the space that a mirror occupies in etcd's database. It uses no clock: the caller passes
// in the time.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>

namespace vxs::replication {

/// How long etcd may keep a value after it has been overwritten or deleted. With the documented
/// retention of five minutes, etcd compacts every five minutes, so a value can survive for ten.
inline constexpr std::chrono::minutes kSupersededLifetime{10};

/// Returns an upper estimate of the database space for one put, given the size of its key and
/// value. It includes the revision's metadata, the eventual tombstone and unused page space.
[[nodiscard]] std::uint64_t put_cost(std::uint64_t bytes) noexcept;

/// Accounts for a set of keys: their current values, and the values that were superseded within
/// kSupersededLifetime. All amounts are sums of put_cost(). Not thread-safe.
class ByteBudget {
 public:
  using Time = std::chrono::microseconds;

  explicit ByteBudget(std::uint64_t limit) : limit_(limit) {}

  /// Sets the current time, from a monotonic clock, and releases the space of expired values.
  void advance(Time now);
  /// Records a transaction that added `added` bytes, after which the current values total `stored`.
  void charge(std::uint64_t added, std::uint64_t stored);
  /// Continues from the used() of an earlier process. Call this before the first charge().
  void inherit(std::uint64_t used) noexcept;
  /// Records that a change was postponed or dropped for lack of space.
  void record_throttling() noexcept { throttled_at_ = now_; }

  [[nodiscard]] std::uint64_t limit() const noexcept { return limit_; }
  [[nodiscard]] std::uint64_t used() const noexcept { return used_; }
  [[nodiscard]] std::uint64_t available() const noexcept;
  [[nodiscard]] Time now() const noexcept { return now_; }
  /// Returns whether record_throttling() was called in the last 30 seconds. The delay limits the
  /// rate at which a guest can make the result change.
  [[nodiscard]] bool is_throttled() const noexcept;

 private:
  const std::uint64_t limit_;
  std::uint64_t used_ = 0;
  std::uint64_t superseded_ = 0;                            ///< the sum of `releases_`
  std::map<std::chrono::seconds, std::uint64_t> releases_;  ///< superseded bytes by expiry time
  Time now_{};
  std::optional<Time> throttled_at_;
};

/// Divides a host's budget, so that journal traffic cannot stop the heartbeat or the VM list.
struct MirrorBudget {
  /// With this limit, each part is usable at the shortest heartbeat interval.
  static constexpr std::uint64_t kMinLimit = 8 << 20;

  /// Gives a quarter of `limit` to the VM list. The journal has the rest, less the space for one
  /// heartbeat per `interval`. REQUIRES: limit >= kMinLimit, interval >= 100 ms
  MirrorBudget(std::uint64_t limit, std::chrono::milliseconds interval);

  [[nodiscard]] bool is_throttled() const noexcept {
    return journal.is_throttled() || vms.is_throttled();
  }

  ByteBudget journal, vms;
};

/// The cost of the leader key, which every transaction rewrites.
inline constexpr std::uint64_t kTransactionCost = 768;

}  // namespace vxs::replication
