// Handles the requests that failed: counts them, and either writes each to the journal at once or
// counts it as omitted (store/state/refusal_limiter.hh). Main thread only.
//
// Whether a record is written never depends on the tree. A guest can observe sequence numbers, and
// could otherwise use them to test whether a node that it may not read exists (C14).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/common/request_counters.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/quotas/accounts.hh"
#include "protocol/error.hh"
#include "store/state/refusal_limiter.hh"

namespace vxs::daemon {

class RefusalRecorder {
 public:
  /// Further programs share one limit.
  static constexpr std::size_t kMaxPrograms = 64;

  /// All references must outlive this object.
  RefusalRecorder(Accounts& accounts, RequestCounters& counters, StateRecorder& recorder,
                  const RecordLog& log, Clock& clock);
  RefusalRecorder(const RefusalRecorder&) = delete;
  RefusalRecorder& operator=(const RefusalRecorder&) = delete;

  /// Call this after the error reply to `request` has been queued.
  /// REQUIRES: Connection::counters is set.
  void on_error(const Request& request, protocol::ErrorCode error);
  /// Records that the daemon stops serving `ring`, at the same limited rate as a failed request.
  void on_ring_disabled(Connection& ring, protocol::ErrorCode reason);
  /// Records the end of that period, unless its start was omitted.
  void on_ring_reconnected(Connection& ring);
  /// Records dropped watch events and the omissions that are due. Call this periodically.
  void tick();
  [[nodiscard]] bool needs_tick() const noexcept { return accounts_.has_dropped_events(); }
  /// Records all counts of omitted refusals. Call this before the process exits.
  void flush();
  /// Like flush(), but at a limited rate, because monitoring queries the daemon continuously.
  void flush_for_query();
  [[nodiscard]] std::uint64_t omitted_count() const noexcept { return omitted_count_; }

 private:
  /// A ring, or all socket connections of one program. A tool such as xenstore-write counts for the
  /// script that runs it.
  struct Client {
    store::RefusalLimiter limiter;
    store::OmittedRefusals omitted;
    Peer peer;               ///< The connection of the latest omitted refusal.
    std::string started_by;  ///< The parent of its process.
    std::int64_t last_refusal_us = 0;
    std::int64_t query_debt_us = 0;  ///< The time at which flush_for_query() has its burst again.
    bool is_ring_omitted = false;    ///< The latest on_ring_disabled() wrote no record.
  };

  [[nodiscard]] Client& client_of(const Peer& peer, std::string_view started_by);
  void for_each_client(const auto& visit);
  [[nodiscard]] bool has_space(const Account* account);
  /// Returns false if the refusal was omitted.
  bool add(const store::RequestRefused& refusal, const Peer& peer, const store::Origin& origin,
           const Account* account);
  void record_dropped_events();
  /// Keeps the count if the journal cannot take the record.
  void record_omission(Client& client);
  void remove_domain(DomId domid);

  Accounts& accounts_;
  RequestCounters& counters_;
  StateRecorder& recorder_;
  const RecordLog& log_;
  Clock& clock_;
  std::map<transactions::Owner, Client> rings_;
  std::map<std::string, Client> programs_;
  std::int64_t next_sweep_us_ = 0;
  std::uint64_t omitted_count_ = 0;
};

}  // namespace vxs::daemon
