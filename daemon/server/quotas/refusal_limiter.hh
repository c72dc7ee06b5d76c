// Selects which of one guest's refused requests are recorded, and when
// (docs/reference/git-format.md, "Refused requests"). Reads no clock: the caller passes monotonic
// times in microseconds.
//
// Refusals are divided into 15 classes by their cause (a denied read or removal, another denied
// request, or a quota) and by the area of their path (device, backend, control, error or any
// other). Each class has its own token bucket, so refusals of one class never delay those of
// another. Every event costs one token, which bounds the rate whatever the guest does.
//
// A new refusal is recorded at once. Its repeats are counted and recorded at growing intervals, and
// only from the upper half of the bucket, which leaves the lower half for new refusals.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/quota.hh"
#include "protocol/error.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// A quota that was exceeded, and its value at that time.
struct QuotaHit {
  config::Quota quota = config::Quota::kNodes;
  std::uint32_t limit = 0;
  friend bool operator==(const QuotaHit&, const QuotaHit&) = default;
};

struct RefusalCause {
  protocol::MessageType request = protocol::MessageType::kWrite;
  protocol::ErrorCode error = protocol::ErrorCode::kAcces;
  std::optional<QuotaHit> quota{};  ///< Empty if permission was denied.
  friend bool operator==(const RefusalCause&, const RefusalCause&) = default;
};

/// Allocates nothing until the first refusal, and at most about 40 KiB. Not thread-safe.
class RefusalLimiter {
 public:
  /// The size of each class's token bucket, and the number of distinct refusals that it tracks.
  static constexpr std::size_t kBurst = 8;
  /// The time in which a class regains one token. It is also the silence after which a refusal
  /// counts as new again, and after which its last repeats become due.
  static constexpr std::int64_t kQuotaPeriodUs = 60'000'000;
  static constexpr std::int64_t kDenialPeriodUs = 300'000'000;
  /// Longer paths are truncated.
  static constexpr std::size_t kMaxPathBytes = 200;

  /// Counts a refusal. `path` is canonical, or empty if the request has no valid path. If its class
  /// is full, the refusal replaces the least recent one and inherits its unrecorded count.
  void add(const RefusalCause& cause, std::string_view path, std::int64_t now_us);

  struct Event {
    RefusalCause cause;
    std::string path;
    std::uint64_t count = 0;  ///< The refusals since the previous event; at least 1.
  };
  /// Returns an event that should be recorded now, or nullopt if there is none. Call this until it
  /// returns nullopt after each add(), and periodically while has_pending().
  [[nodiscard]] std::optional<Event> take_due(std::int64_t now_us);
  /// Returns true if a refusal has not been returned by take_due() yet.
  [[nodiscard]] bool has_pending() const noexcept { return pending_count_ != 0; }

 private:
  enum class Kind : std::uint8_t { kReadOrRemoval, kOtherDenial, kQuota };
  struct Entry {
    Event pending;  ///< Its count may be 0.
    std::int64_t last_refusal_us = 0;
    std::int64_t last_event_us = 0;
    std::int64_t interval_us = 0;  ///< The wait after `last_event_us`; 0 if the refusal is new.
  };
  struct Class {
    Kind kind = Kind::kReadOrRemoval;
    std::string_view area;     ///< Has static lifetime.
    std::int64_t full_us = 0;  ///< The time at which the bucket is full again.
    std::vector<Entry> entries{};

    [[nodiscard]] std::int64_t period_us() const noexcept {
      return kind == Kind::kQuota ? kQuotaPeriodUs : kDenialPeriodUs;
    }
    /// Returns the entry that may be recorded now and has waited longest, or nullptr.
    [[nodiscard]] Entry* find_due(std::int64_t now_us) noexcept;
  };

  [[nodiscard]] Class& class_of(const RefusalCause& cause, std::string_view path,
                                std::int64_t now_us);

  std::vector<Class> classes_;
  std::uint64_t pending_count_ = 0;
};

}  // namespace vxs::daemon
