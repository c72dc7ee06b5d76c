// Tracks one domain's resource usage against its quotas (conformance G1..G10, E13). This is
// bookkeeping only; accounts.hh manages the accounts of all domains.
//
// A guest may reach its limit but not exceed it (G2). A limit of 0 means unlimited. An account
// without limits (dom0, or a domain without a ring) tracks usage but never denies a request.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>

#include "daemon/host/config/quota.hh"
#include "transactions/limits.hh"
#include "transactions/node_usage.hh"

namespace vxs::daemon {

class Accounts;

/// An exponentially decaying sum: the value is halved every second.
class DecayingSum {
 public:
  void add(std::uint64_t amount, std::int64_t now_us) noexcept {
    value_ = at(now_us) + amount;
    second_ = now_us / 1'000'000;
  }
  [[nodiscard]] std::uint64_t at(std::int64_t now_us) const noexcept {
    return value_ >> std::min<std::int64_t>(now_us / 1'000'000 - second_, 63);
  }

 private:
  std::uint64_t value_ = 0;
  std::int64_t second_ = 0;
};

/// Bit flags for the reasons why a guest is throttled, which means that its requests are not read.
enum ThrottleReason : std::uint8_t {
  kThrottleOutstanding = 1,  ///< too many outstanding requests (G5)
  kThrottleMemory = 2,       ///< over the memory quota, with output still queued (G6)
  kThrottleCredits = 4,      ///< no conflict credits left; see charge_credit() (E13)
  kThrottleJournal = 8,      ///< exhausted its share of a nearly full journal
};

/// Not thread-safe. Must be owned by a std::shared_ptr and must not outlive its Accounts.
class Account final : public transactions::Limits, public std::enable_shared_from_this<Account> {
 public:
  Account(Accounts& accounts, transactions::Owner owner) : accounts_(accounts), owner_(owner) {}
  Account(const Account&) = delete;
  Account& operator=(const Account&) = delete;

  [[nodiscard]] const transactions::Owner& owner() const noexcept { return owner_; }
  [[nodiscard]] bool has_limits() const noexcept { return limits_.has_value(); }
  /// Returns 0 if the resource is unlimited.
  [[nodiscard]] std::uint32_t limit(config::Quota quota) const noexcept {
    return limits_ ? (*limits_)[quota] : 0;
  }

  /// The usage of one resource. For limits that apply to a single request or transaction, only the
  /// peak is tracked.
  struct Usage {
    std::uint64_t used = 0;
    std::uint64_t peak = 0;
    std::uint64_t exceeded = 0;         ///< number of times the quota was exceeded
    std::int64_t last_exceeded_us = 0;  ///< wall-clock time of the latest occurrence
  };
  [[nodiscard]] const Usage& usage(config::Quota quota) const noexcept {
    return usage_[static_cast<std::size_t>(quota)];
  }
  /// Memory usage by category, in bytes (G6).
  struct Memory {
    std::int64_t nodes = 0;
    std::int64_t transactions = 0;
    std::int64_t watches = 0;
    std::int64_t queue = 0;
    friend bool operator==(const Memory&, const Memory&) = default;
  };
  [[nodiscard]] const Memory& memory() const noexcept { return memory_; }

  /// Returns whether usage can grow by `extra` without exceeding the limit.
  [[nodiscard]] bool fits(config::Quota quota, std::uint64_t extra) const noexcept {
    const std::uint64_t max_value = limit(quota);
    return max_value == 0 || usage(quota).used + extra <= max_value;
  }
  /// Returns whether `value` is within a limit that applies to a single request or transaction.
  [[nodiscard]] bool allows(config::Quota quota, std::uint64_t value) const noexcept {
    const std::uint64_t max_value = limit(quota);
    return max_value == 0 || value <= max_value;
  }
  /// Records that `quota` was exceeded. Logs a warning at most once every 10 s per domain.
  void record_exceeded(config::Quota quota);
  /// Raises the peak usage of `quota` to `value`, if that is higher.
  void record_peak(config::Quota quota, std::uint64_t value) noexcept;

  // --- usage (the arguments are signed deltas) -------------------------------
  void add_nodes(std::int64_t nodes, std::int64_t bytes);
  void add_watches(std::int64_t count, std::int64_t bytes);
  void add_transactions(std::int64_t count, std::int64_t bytes);
  /// Each queued reply or event is charged as its payload plus the 16-byte header.
  void add_queued(std::int64_t bytes);

  // --- throttling ------------------------------------------------------------
  /// Returns a mask of ThrottleReason bits, or 0 if the guest's requests may be read.
  [[nodiscard]] std::uint8_t throttle_reasons() const noexcept;
  /// Charges one credit because the guest's commit `seq` caused a conflict in another domain's
  /// transaction. Credits are replenished over time, and a guest that has none left is throttled. A
  /// commit is charged once, however many transactions it caused to fail (E13). Commits older than
  /// the last one charged are ignored.
  void charge_credit(std::int64_t now_us, Seq seq);
  [[nodiscard]] std::int64_t credits() const noexcept { return credits_; }
  /// Encodes the credit deficit in a form that survives a restart: the low 32 bits of the monotonic
  /// time, in milliseconds, at which all credits will be replenished. Returns 0 if there is no
  /// deficit.
  [[nodiscard]] std::uint32_t credits_full_ms() const noexcept;
  /// Restores the deficit from a value of credits_full_ms(). A time that is in the past or
  /// implausibly far in the future is ignored.
  void restore_credits(std::uint32_t full_ms, std::int64_t now_us);
  /// Records that the guest appended `bytes` to the journal, whose size is now `journal_bytes`.
  void record_write(std::uint64_t bytes, std::uint64_t journal_bytes);

  // --- transactions::Limits ----------------------------------------------------
  [[nodiscard]] std::uint64_t nodes() const noexcept override {
    return limit(config::Quota::kNodes);
  }
  [[nodiscard]] std::uint64_t node_size() const noexcept override {
    return limit(config::Quota::kNodeSize);
  }
  [[nodiscard]] std::uint64_t transaction_nodes() const noexcept override {
    return limit(config::Quota::kTransactionNodes);
  }
  [[nodiscard]] std::uint64_t nodes_owned() const noexcept override {
    return usage(config::Quota::kNodes).used;
  }
  [[nodiscard]] bool has_memory(const transactions::Owner& owner,
                                std::uint64_t bytes) const noexcept override;
  void record_peak(transactions::Resource resource, std::uint64_t value) noexcept override;
  void record_exceeded(transactions::Resource resource, const transactions::Owner& owner) override;

 private:
  friend class Accounts;
  friend class RequestInFlight;
  void add(config::Quota quota, std::int64_t count);
  void add_memory(std::int64_t& part, std::int64_t bytes);
  /// Schedules this account for Accounts::apply_throttling() if its throttling state has changed.
  void update_throttling();
  /// Adds the credits earned since `last_refill_us_`, up to kMaxCredits.
  void refill(std::int64_t now_us) noexcept;
  void schedule_refill();
  void record_throttling();

  Accounts& accounts_;
  transactions::Owner owner_;
  std::optional<config::QuotaSettings> limits_;
  std::array<Usage, config::kQuotaCount> usage_{};
  Memory memory_;
  std::int64_t credits_ = kMaxCredits;
  std::int64_t last_refill_us_ = 0;
  Seq last_charged_seq_ = 0;  ///< the latest commit that was charged a credit
  std::uint64_t journal_used_ = 0;
  DecayingSum recent_writes_;
  std::uint64_t journal_round_ = 0;  ///< the Accounts::round_ that journal_used_ refers to
  std::optional<std::int64_t> last_warning_us_;  ///< monotonic time of the last warning
  bool above_soft_limit_ = false;
  bool throttled_ = false;
  bool dirty_ = false;      ///< listed in Accounts::dirty_
  bool refilling_ = false;  ///< listed in Accounts::refilling_

 public:
  static constexpr std::int64_t kMaxCredits = 5;             ///< maximum balance
  static constexpr std::int64_t kCreditIntervalUs = 50'000;  ///< time to regain one credit
};

/// Counts a guest's request as outstanding for as long as this object exists (G5). The reply, and
/// each event that the request caused on another ring, hold a reference until they are written or
/// dropped.
class RequestInFlight {
 public:
  explicit RequestInFlight(std::shared_ptr<Account> account);
  ~RequestInFlight();
  RequestInFlight(const RequestInFlight&) = delete;
  RequestInFlight& operator=(const RequestInFlight&) = delete;

 private:
  std::shared_ptr<Account> account_;
};
using RequestRef = std::shared_ptr<const RequestInFlight>;

}  // namespace vxs::daemon
