// What all guests use, against their quotas. Decides which guests are paused, that is whose
// requests are not read for a while (conformance G, E13; docs/architecture.md, "Quotas and
// fairness").
//
// No I/O: apply_pauses() tells the caller whom to pause. One thread.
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
#include "daemon/server/account.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/observer.hh"
#include "transactions/node_usage.hh"

namespace vxs::daemon {

class Domains;

class Accounts final : public transactions::NodeLedger {
 public:
  /// `journal_budget`: the largest size of the journal; 0: unknown, and guests may fill it.
  /// `domains` tells guests from dom0 and the like; it must outlive this object.
  Accounts(Clock& clock, Observer& observer, const Domains& domains, std::uint64_t journal_budget)
      : clock_(clock), observer_(observer), domains_(domains), journal_budget_(journal_budget) {}

  /// Opens the account of a guest with a ring. `limits` are in force until close().
  std::shared_ptr<Account> open(const transactions::Owner& owner,
                                const config::QuotaSettings& limits);
  /// The guest's ring is gone. Only the nodes that it still owns are counted from now on.
  void close(const transactions::Owner& owner);
  /// Changes the limits of an account. Does nothing if it is not open.
  void set_limits(const transactions::Owner& owner, const config::QuotaSettings& limits);

  /// nullptr if the domain owns no nodes and its account is not open. Valid until the next change.
  [[nodiscard]] Account* find(const transactions::Owner& owner) const;
  using Map = std::map<transactions::Owner, std::shared_ptr<Account>>;
  [[nodiscard]] const Map& all() const noexcept { return accounts_; }
  /// The account that is open for `domid`; nullptr if none is.
  [[nodiscard]] Account* open_of(DomId domid) const;

  /// Counts all nodes again, and returns a sentence for each count that was wrong. O(nodes).
  [[nodiscard]] std::vector<std::string> check(const store::Tree& tree) const;

  /// The highest value of any guest since the start or reset_highest() (H2 "quota max").
  [[nodiscard]] std::uint64_t highest(config::Quota quota) const noexcept {
    return highest_[static_cast<std::size_t>(quota)];
  }
  void reset_highest();

  // --- pausing ---------------------------------------------------------------
  /// Whether apply_pauses() has anything to do. Cheap.
  [[nodiscard]] bool has_pauses_to_apply() const noexcept { return !touched_.empty(); }
  /// Calls `pause` for each guest that is paused or resumed from now on.
  void apply_pauses(const std::function<void(DomId domid, bool paused)>& pause);

  // --- room in the journal -----------------------------------------------------
  /// Whether the journal has room for a guest's record.
  enum class Room : std::uint8_t {
    kFits,
    kLater,  ///< it fits when a checkpoint and history have freed a part of the journal
    kNever,  ///< it is too large for guests' part of the budget
  };
  /// `bytes`: of the record; `journal_bytes`: the present size of the journal.
  [[nodiscard]] Room room_for(const Account& account, std::uint64_t bytes,
                              std::uint64_t journal_bytes);
  /// A guest's record `seq` was appended, and writing it to history takes `work` (in bytes).
  void owe_history(Seq seq, std::uint64_t work);
  /// History has the records up to `seq`, or guests need not wait until it has them. Once this was
  /// called, guests wait when history has too much work left.
  void history_reached(Seq seq);

  /// Call it as time passes: gives guests new credits (E13) and new shares of the journal.
  void advance(std::uint64_t journal_bytes);
  /// In force from the next advance() on.
  void set_journal_budget(std::uint64_t bytes) noexcept { journal_budget_ = bytes; }
  /// When to call advance(). Nothing: no guest waits for a credit.
  [[nodiscard]] std::optional<std::int64_t> next_us() const noexcept;

  /// The guest made less than half of an equal share of the work of the last seconds: it does not
  /// wait for room that others use up.
  [[nodiscard]] bool wrote_little(const Account& account) const;

  /// The journal is more than half full, or history has as much work left. Each guest may append
  /// journal_share() bytes until that is over.
  [[nodiscard]] bool journal_is_short() const noexcept { return short_; }
  [[nodiscard]] std::uint64_t journal_share() const noexcept { return share_; }

 private:
  friend class Account;
  friend class RequestInFlight;
  void adjust(const transactions::Owner& owner, std::int64_t nodes, std::int64_t bytes) override;
  void raise(const Account& account, config::Quota quota, std::uint64_t value) noexcept;
  /// Writes a line about the account to the log, at most once in ten seconds.
  void say(Account& account, const std::function<std::string()>& sentence);
  /// Guests may fill this part of the journal. The rest is for dom0, and for changes of domains,
  /// watches and quotas.
  [[nodiscard]] std::uint64_t for_guests() const noexcept { return journal_budget_ / 4 * 3; }
  /// Up to this size of the journal guests need no shares.
  [[nodiscard]] std::uint64_t ample() const noexcept { return journal_budget_ / 2; }
  /// Gives each guest an equal share of the room that is left, when the journal becomes short and
  /// again when a part of it was freed.
  void share_journal(std::uint64_t journal_bytes);
  [[nodiscard]] std::size_t open_count() const noexcept { return open_count_; }

  Clock& clock_;
  Observer& observer_;
  const Domains& domains_;
  std::uint64_t journal_budget_;
  Map accounts_;
  Account* last_ = nullptr;  ///< the one that adjust() used last, because it is often the next
  std::size_t open_count_ = 0;
  std::array<std::uint64_t, config::kQuotaCount> highest_{};
  std::vector<std::shared_ptr<Account>> touched_;   ///< apply_pauses() looks at them
  std::vector<std::shared_ptr<Account>> indebted_;  ///< they lack credits

  bool short_ = false;
  std::uint64_t share_ = 0;
  std::uint64_t round_ = 0;  ///< how often shares were given out
  std::uint64_t journal_bytes_ = 0;
  RecentSum wrote_lately_;  ///< all guests together

  /// Work that guests' records make for history. One entry stands for several records.
  struct Work {
    Seq last = 0;  ///< the newest of these records
    std::uint64_t bytes = 0;
  };
  std::deque<Work> history_work_;
  std::uint64_t history_bytes_ = 0;  ///< the sum of history_work_
  bool history_follows_ = false;     ///< history_reached() was called
};

}  // namespace vxs::daemon
