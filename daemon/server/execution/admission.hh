// Admission control: decides whether a request can be executed now, and holds it otherwise
// (docs/explanation/architecture.md, "Quotas and fairness"). Four kinds of request are held:
//
// - TRANSACTION_START, while a live update is waiting for open transactions to end (H6);
// - a guest's write to a path that a guarded transaction has read (fairness.hh);
// - a guest's request whose record does not yet fit in the journal;
// - a RELEASE, or a request for a reused domid, until the old domain's nodes have been removed.
//
// The caller executes the requests. Main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/quotas/fairness.hh"
#include "store/journal/journal.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

class Admission {
 public:
  enum class Verdict : std::uint8_t {
    kWait,     ///< the request is held (Connection::Wait::kAdmission)
    kExecute,  ///< execute the request
    kNoSpace,  ///< execute the request, but fail any change to the tree with ENOSPC
  };

  /// All references must outlive this object.
  Admission(const transactions::Head& head, Accounts& accounts, const store::Journal& journal,
            Clock& clock, Observer& observer)
      : head_(head), accounts_(accounts), journal_(journal), clock_(clock), observer_(observer) {}

  /// Checks a new request. If it must wait, stores a copy in the connection.
  [[nodiscard]] Verdict admit(Connection& connection, const protocol::Header& header,
                              std::string_view payload) {
    if (transaction_starts_held_ && hold_transaction_start(connection, header, payload))
      return Verdict::kWait;
    if (connection.account == nullptr) return Verdict::kExecute;
    if (hold_for_guards(connection, header, payload)) return Verdict::kWait;
    return check_journal_space(connection, header, payload);
  }

  [[nodiscard]] bool has_held_requests() const noexcept { return !held_.empty(); }
  /// Returns the connections whose held requests may be ready, oldest first. Call it once per loop
  /// iteration. It returns IDs rather than pointers, because executing one request can destroy
  /// another connection (J22).
  [[nodiscard]] std::vector<ConnectionId> due_connections(std::int64_t now_us);
  /// Rechecks a request from due_connections() just before it is executed. The request remains held
  /// until take(). A request that waited for a guard may then have to wait for journal space.
  [[nodiscard]] Verdict admit_held(Connection& connection, std::int64_t now_us);
  /// Ends the wait and returns the held request, or an empty request if there is none.
  Connection::HeldRequest take(Connection& connection);
  /// Returns the monotonic time at which the next held request is due, or nullopt if no held
  /// request has a deadline.
  [[nodiscard]] std::optional<std::int64_t> next_deadline_us() const noexcept;

  /// Holds a request that had no effect, so that it is executed again after end_cleanup(domid).
  void hold_for_cleanup(Connection& connection, const protocol::Header& header,
                        std::string_view payload, DomId domid);
  /// Returns whether a request is waiting for end_cleanup() of `domid`, or of any domain.
  [[nodiscard]] bool awaits_cleanup(std::optional<DomId> domid = {}) const noexcept;
  /// Makes the requests that are held for `domid` due. Returns true until they have been taken.
  bool end_cleanup(DomId domid) noexcept;

  /// While `held` is true, holds TRANSACTION_START on connections that have no open transaction.
  void hold_transaction_starts(bool held) noexcept { transaction_starts_held_ = held; }
  /// Returns whether any guest's request is waiting for a checkpoint to free journal space.
  [[nodiscard]] bool has_space_waiters() const noexcept;
  [[nodiscard]] TransactionGuards& guards() noexcept { return guards_; }
  /// The number of writes that have been delayed by a guarded transaction.
  [[nodiscard]] std::uint64_t delayed_writes() const noexcept { return delayed_writes_; }

 private:
  void hold(Connection& connection, Connection::HeldRequest request);
  [[nodiscard]] bool hold_transaction_start(Connection& connection, const protocol::Header& header,
                                            std::string_view payload);
  [[nodiscard]] bool hold_for_guards(Connection& connection, const protocol::Header& header,
                                     std::string_view payload);
  [[nodiscard]] std::optional<std::int64_t> guarded_until(const Connection& connection,
                                                          const protocol::Header& header,
                                                          std::string_view payload);
  [[nodiscard]] Verdict check_journal_space(Connection& connection, const protocol::Header& header,
                                            std::string_view payload);
  [[nodiscard]] bool has_journal_space(const Connection& connection);

  const transactions::Head& head_;
  Accounts& accounts_;
  const store::Journal& journal_;
  Clock& clock_;
  Observer& observer_;
  TransactionGuards guards_;
  std::vector<Connection*> held_;  ///< oldest first
  bool transaction_starts_held_ = false;
  /// Set when this loop iteration has admitted a request that was waiting for journal space. The
  /// next iteration tries another.
  bool admitted_space_waiter_ = false;
  std::uint64_t delayed_writes_ = 0;
  std::string path_scratch_;
};

}  // namespace vxs::daemon
