// Manages the quota accounts of all domains and decides which guests are throttled. A throttled
// guest's requests are temporarily not read (conformance G, E13; docs/explanation/architecture.md,
// "Quotas and fairness").
//
// This class performs no I/O: apply_throttling() reports its decisions to the caller. Not
// thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/host/config/quota.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/quotas/account.hh"
#include "transactions/node_usage.hh"

namespace vxs::daemon {

class Domains;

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
  /// Such a guest is not throttled when other guests fill the journal.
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
