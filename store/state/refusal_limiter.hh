// Decides which failed requests are recorded, and counts the others (docs/reference/git-format.md,
// "Refused requests"). A source of records keeps a RefusalLimiter and an OmittedRefusals for each
// client. Reads no clock: the caller passes times in microseconds. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/state/state_change.hh"

namespace vxs::store {

/// Longer paths of refused requests are truncated.
inline constexpr std::size_t kMaxRefusedPathBytes = 200;
/// The `request` of an omission: a record that counts refusals which have no record of their own.
inline constexpr std::string_view kOmittedRequest = "OMITTED";
/// The `request` of a record that stands for all requests on a ring that the daemon has disabled.
/// Its `error` is the reason, or kRingReconnected once the daemon serves the ring again.
inline constexpr std::string_view kRingRequest = "RING";
inline constexpr std::string_view kRingReconnected = "EISCONN";

/// Returns true for an error that is part of the normal use of the protocol, and is neither
/// recorded nor counted as omitted. The arguments are wire names, such as "READ" and "ENOENT".
[[nodiscard]] bool is_routine_error(std::string_view request, std::string_view error) noexcept;

[[nodiscard]] constexpr bool is_permission_error(std::string_view error) noexcept {
  return error == "EACCES" || error == "EPERM";
}

[[nodiscard]] constexpr bool is_read_request(std::string_view request) noexcept {
  return request == "READ" || request == "GET_PERMS" || request.starts_with("DIRECTORY");
}

/// Returns the path to record for a request of `domid` that named `raw`, which may be relative or
/// invalid. The result is absolute, special or empty. It ends at an '=', which may precede a value.
[[nodiscard]] std::string refused_path(std::string_view raw, DomId domid);

/// Divides one client's refusals into 20 classes, by their cause (a denied read or removal, another
/// denial, a quota or another error) and by the area of their path (device, backend, control, error
/// or any other). Disabled rings form one more class, so that failed requests cannot hide them.
/// Each class has a token bucket, and each record costs a token.
///
/// The more a refusal resembles the recent records of its class, the more tokens it must leave in
/// the bucket. Polling therefore cannot use the tokens that a different refusal needs. Uses at most
/// 16 KiB.
class RefusalLimiter {
 public:
  /// The size of a bucket, and the number of records that a class remembers.
  static constexpr std::int64_t kBurst = 16;
  /// The time in which a class regains one token.
  static constexpr std::int64_t kQuotaPeriodUs = 60'000'000;
  static constexpr std::int64_t kPeriodUs = 300'000'000;

  /// Returns true if the refusal is to be recorded now, and false if it is to be omitted.
  [[nodiscard]] bool admit(const RequestRefused& refusal, std::int64_t now_us);

 private:
  enum class Kind : std::uint8_t { kReadOrRemoval, kOtherDenial, kQuota, kOtherError, kRing };
  /// Each hash covers the request, its error and a part of its path.
  struct Fingerprint {
    std::size_t path = 0;
    std::size_t directory = 0;
    std::size_t shape = 0;  ///< The components that contain no digit.
    std::int64_t time_us = 0;
    std::int64_t repeated_us = 0;  ///< The time of the latest identical refusal.
  };
  struct Class {
    Kind kind = Kind::kReadOrRemoval;
    std::string_view area;              ///< Has static lifetime.
    std::int64_t full_us = 0;           ///< The time at which the bucket is full again.
    std::vector<Fingerprint> recent{};  ///< Oldest first.
  };

  [[nodiscard]] static Fingerprint fingerprint(const RequestRefused& refusal, std::int64_t now_us);
  [[nodiscard]] Class& class_of(const RequestRefused& refusal, std::int64_t now_us);

  std::vector<Class> classes_;
};

/// Counts one client's omitted refusals. If the caller writes record() whenever is_due(), then each
/// of them has an omission for an enclosing subtree that is at most kPeriodUs older. A crash can
/// therefore lose a count, but not the fact. At most nine omissions are due in that period.
class OmittedRefusals {
 public:
  static constexpr std::int64_t kPeriodUs = 3'600'000'000;

  /// `refusal` may itself be an omission. Without a path, it counts for the client's domain path.
  void add(const RequestRefused& refusal, std::int64_t now_us);
  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  [[nodiscard]] bool is_due(std::int64_t now_us) const noexcept {
    return !empty() && !is_announced(now_us);
  }
  /// Returns the omission, which is valid until the next add(). REQUIRES: !empty().
  [[nodiscard]] RequestRefused record() const noexcept;
  /// Call this after writing record(), which is also allowed before it is due.
  void on_recorded(std::int64_t now_us) noexcept {
    count_ = 0;
    recorded_us_ = now_us;
  }

 private:
  [[nodiscard]] bool is_announced(std::int64_t now_us) const noexcept {
    return recorded_us_ && now_us >= *recorded_us_ && now_us - *recorded_us_ < kPeriodUs;
  }

  DomId domid_ = 0;
  Incarnation incarnation_ = 0;
  std::uint64_t count_ = 0;
  std::string subtree_;
  std::optional<std::int64_t> recorded_us_;  ///< The time of the last omission for `subtree_`.
};

}  // namespace vxs::store
