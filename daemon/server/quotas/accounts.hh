// Quota accounting (conformance G1..G10, E13; docs/explanation/architecture.md, "Quotas and
// fairness"). An Account tracks one domain's resource usage against its quotas. Accounts holds the
// accounts of all domains, divides the journal among them and decides which guests are throttled. A
// throttled guest's requests are temporarily not read.
//
// A guest may reach its limit but not exceed it (G2). A limit of 0 means unlimited. An account
// without limits (dom0, or a domain without a ring) tracks usage but never denies a request.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/config/quota.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/domains/domains.hh"
#include "transactions/limits.hh"
#include "transactions/node_usage.hh"

namespace vxs::daemon {

class Accounts;

/// A quota that was exceeded, and its value at that time.
struct QuotaHit {
  config::Quota quota = config::Quota::kNodes;
  std::uint32_t limit = 0;
};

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
/// Returns the names of the ThrottleReason bits in a mask.
[[nodiscard]] std::vector<std::string> throttle_reason_names(std::uint8_t reasons);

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
  /// Records that the guest's current request exceeded `quota`. Logs a warning at most once every
  /// 10 s per domain.
  void record_exceeded(config::Quota quota);
  /// Like record_exceeded(), for watch events that were dropped because of the memory quota.
  void record_dropped_events();
  /// Raises the peak usage of `quota` to `value`, if that is higher.
  void record_peak(config::Quota quota, std::uint64_t value) noexcept;

  // --- refused requests ------------------------------------------------------
  /// The quota that the guest's current request exceeded, if any. It can be the memory quota of
  /// another domain whose node the request writes.
  [[nodiscard]] const std::optional<QuotaHit>& quota_hit() const noexcept { return quota_hit_; }
  /// Call this before each request.
  void clear_quota_hit() noexcept { quota_hit_.reset(); }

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

  /// The nodes that the guest's commits have replaced while snapshots kept them alive. They are
  /// freed once no transaction has a base before `last_seq`. See Transactions::prepare().
  struct Superseded {
    std::uint64_t bytes = 0;
    Seq last_seq = 0;
  };
  [[nodiscard]] const Superseded& superseded() const noexcept { return superseded_; }
  void add_superseded(std::uint64_t bytes, Seq seq) noexcept {
    superseded_ = {.bytes = superseded_.bytes + bytes, .last_seq = seq};
  }
  void clear_superseded() noexcept { superseded_ = {}; }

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
  [[nodiscard]] std::uint64_t transaction_requests() const noexcept override {
    return limit(config::Quota::kTransactionRequests);
  }
  [[nodiscard]] std::uint64_t nodes_owned() const noexcept override {
    return usage(config::Quota::kNodes).used;
  }
  [[nodiscard]] bool has_memory(const transactions::Owner& owner,
                                std::uint64_t bytes) const noexcept override;
  void charge_transaction(std::uint64_t bytes) override {
    add_transactions(0, static_cast<std::int64_t>(bytes));
  }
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
  /// Like record_exceeded(), but does not attribute the hit to the current request.
  void count_exceeded(config::Quota quota);

  Accounts& accounts_;
  transactions::Owner owner_;
  std::optional<config::QuotaSettings> limits_;
  std::array<Usage, config::kQuotaCount> usage_{};
  Memory memory_;
  Superseded superseded_;
  std::int64_t credits_ = kMaxCredits;
  std::int64_t last_refill_us_ = 0;
  Seq last_charged_seq_ = 0;  ///< the latest commit that was charged a credit
  std::uint64_t journal_used_ = 0;
  DecayingSum recent_writes_;
  std::uint64_t journal_round_ = 0;  ///< the Accounts::round_ that journal_used_ refers to
  std::optional<std::int64_t> last_warning_us_;  ///< monotonic time of the last warning
  std::optional<QuotaHit> quota_hit_;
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

/// Performs no I/O: apply_throttling() reports its decisions to the caller. Not thread-safe.
class Accounts final : public transactions::NodeLedger {
 public:
  /// `journal_budget` is the maximum size of the journal in bytes. If it is 0, guests' use of the
  /// journal is not limited. `domains` is used to distinguish guests from permanent domains such as
  /// dom0. All references must outlive this object.
  Accounts(Clock& clock, Observer& observer, const Domains& domains, std::uint64_t journal_budget)
      : clock_(clock), observer_(observer), domains_(domains), journal_budget_(journal_budget) {}

  /// Opens the account of a guest that has a ring. `limits` apply until close().
  std::shared_ptr<Account> open(const transactions::Owner& owner,
                                const config::QuotaSettings& limits);
  /// Closes the account when the guest's ring is removed. Afterwards, only the nodes that the guest
  /// still owns are tracked.
  void close(const transactions::Owner& owner);
  /// Changes the limits of an account. Does nothing if it is not open.
  void set_limits(const transactions::Owner& owner, const config::QuotaSettings& limits);

  /// Returns nullptr if the domain owns no nodes and its account is not open. The pointer is valid
  /// until the accounts are next modified.
  [[nodiscard]] Account* find(const transactions::Owner& owner) const;
  using Map = std::map<transactions::Owner, std::shared_ptr<Account>>;
  [[nodiscard]] const Map& all() const noexcept { return accounts_; }
  /// Returns the open account for `domid`, or nullptr if there is none.
  [[nodiscard]] Account* find_open(DomId domid) const;

  /// Recounts all nodes and returns a message for each mismatch. O(nodes).
  [[nodiscard]] std::vector<std::string> check(const store::Tree& tree) const;

  /// The peak usage of any guest since start-up or the last reset_peaks() (H2 "quota max").
  [[nodiscard]] std::uint64_t peak(config::Quota quota) const noexcept {
    return peaks_[static_cast<std::size_t>(quota)];
  }
  void reset_peaks();

  /// Returns the guests with a call of Account::record_dropped_events() since the last call.
  [[nodiscard]] std::set<transactions::Owner> take_dropped_events() {
    return std::exchange(dropped_events_, {});
  }
  [[nodiscard]] bool has_dropped_events() const noexcept { return !dropped_events_.empty(); }

  // --- throttling ------------------------------------------------------------
  /// Returns whether apply_throttling() has any work to do. O(1).
  [[nodiscard]] bool has_throttling_changes() const noexcept { return !dirty_.empty(); }
  /// Calls `set_throttled` for each guest that must now be throttled or resumed.
  void apply_throttling(const std::function<void(DomId domid, bool throttled)>& set_throttled);

  // --- journal space -----------------------------------------------------------
  /// Whether a guest's record fits in the journal.
  enum class Space : std::uint8_t {
    kFits,
    kLater,  ///< fits once a checkpoint and the history writer have freed space
    kNever,  ///< too large for the part of the budget that guests may use
  };
  /// `bytes` is the size of the record, and `journal_bytes` is the current size of the journal.
  [[nodiscard]] Space check_space(const Account& account, std::uint64_t bytes,
                                  std::uint64_t journal_bytes);
  /// Returns true if optional data fits into the journal without using up the space that writes
  /// need. `account` is nullptr for a client without quotas.
  [[nodiscard]] bool has_spare_space(const Account* account, std::uint64_t bytes,
                                     std::uint64_t journal_bytes);
  /// Returns whether the clean-up after a dead guest may append a large record. Its limit is above
  /// that of flooding guests, so that they cannot starve it, and below that of light writers. If a
  /// toolstack's request awaits it, the limit is above that of all guests.
  [[nodiscard]] bool has_cleanup_space(std::uint64_t journal_bytes,
                                       bool is_awaited) const noexcept {
    const std::uint64_t margin = journal_budget_ / 16;
    return journal_budget_ == 0 ||
           journal_bytes < (is_awaited ? guest_budget() + margin : guest_budget() - margin);
  }
  /// Adds a guest's record `seq` to the history backlog. `work` is the estimated cost, in bytes, of
  /// writing it to history.
  void add_history_backlog(Seq seq, std::uint64_t work);
  /// Removes the records up to `seq` from the backlog, because they are in history or because
  /// guests need not wait for them. The backlog is tracked, and can throttle guests, only after the
  /// first call.
  void trim_history_backlog(Seq seq);

  /// Replenishes credits (E13) and recomputes the journal shares. Call it periodically.
  void advance(std::uint64_t journal_bytes);
  /// Takes effect at the next advance().
  void set_journal_budget(std::uint64_t bytes) noexcept { journal_budget_ = bytes; }
  /// Returns the monotonic time at which advance() is next due, or nullopt if no guest is waiting
  /// for a credit.
  [[nodiscard]] std::optional<std::int64_t> next_deadline_us() const noexcept;

  /// Returns whether the guest's recent writes amount to at most half of the average per guest.
  /// A light writer is not throttled when other guests fill the journal.
  [[nodiscard]] bool is_light_writer(const Account& account) const;

  /// Returns whether the journal is more than half full, or the history backlog is comparably
  /// large. While that is the case, each guest may append journal_share() bytes.
  [[nodiscard]] bool journal_space_low() const noexcept { return space_low_; }
  [[nodiscard]] std::uint64_t journal_share() const noexcept { return share_; }

 private:
  friend class Account;
  friend class RequestInFlight;
  void adjust(const transactions::Owner& owner, std::int64_t nodes, std::int64_t bytes) override;
  void update_peak(const Account& account, config::Quota quota, std::uint64_t value) noexcept;
  /// Logs a warning about the account, at most once every ten seconds.
  void log_warning(Account& account, const std::function<std::string()>& make_message);
  /// The journal size up to which guests may append. The remainder is reserved for dom0 and for
  /// changes to domains, watches and quotas.
  [[nodiscard]] std::uint64_t guest_budget() const noexcept { return journal_budget_ / 4 * 3; }
  /// The journal size above which guests are limited to their shares.
  [[nodiscard]] std::uint64_t rationing_threshold() const noexcept { return journal_budget_ / 2; }
  /// Divides the remaining space equally among the guests. New shares are assigned when space
  /// becomes low, and again whenever some is freed.
  void update_journal_shares(std::uint64_t journal_bytes);
  [[nodiscard]] std::size_t open_count() const noexcept { return open_count_; }

  Clock& clock_;
  Observer& observer_;
  const Domains& domains_;
  std::uint64_t journal_budget_;
  Map accounts_;
  Account* cached_account_ = nullptr;  ///< caches the account last used by adjust()
  std::size_t open_count_ = 0;
  std::array<std::uint64_t, config::kQuotaCount> peaks_{};
  std::vector<std::shared_ptr<Account>> dirty_;      ///< pending for apply_throttling()
  std::vector<std::shared_ptr<Account>> refilling_;  ///< accounts that are below kMaxCredits
  std::set<transactions::Owner> dropped_events_;

  bool space_low_ = false;
  std::uint64_t share_ = 0;
  std::uint64_t round_ = 0;  ///< incremented each time that shares are assigned
  std::uint64_t journal_bytes_ = 0;
  DecayingSum recent_writes_;  ///< total for all guests

  /// The cost of writing a batch of guest records to history.
  struct BacklogEntry {
    Seq last_seq = 0;  ///< the last record in the batch
    std::uint64_t bytes = 0;
  };
  std::deque<BacklogEntry> history_backlog_;
  std::uint64_t history_bytes_ = 0;  ///< total of history_backlog_
  bool tracking_history_ = false;    ///< trim_history_backlog() has been called
};

}  // namespace vxs::daemon
