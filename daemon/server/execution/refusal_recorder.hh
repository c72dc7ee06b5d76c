// Handles the requests that failed: counts them, and writes a guest's refused requests to the
// journal at the rate that its RefusalLimiter allows. Main thread only.
//
// Whether a record is written never depends on the tree. A guest can observe sequence numbers, and
// could otherwise use them to test whether a node that it may not read exists (C14).
#pragma once

#include <string>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/common/request_counters.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/quotas/accounts.hh"
#include "protocol/error.hh"

namespace vxs::daemon {

class RefusalRecorder {
 public:
  /// All references must outlive this object.
  RefusalRecorder(Accounts& accounts, RequestCounters& counters, StateRecorder& recorder,
                  const RecordLog& log, Clock& clock, CrashLedger& crashes)
      : accounts_(accounts),
        counters_(counters),
        recorder_(recorder),
        log_(log),
        clock_(clock),
        crashes_(crashes) {}

  /// Call this after the error reply to `request` has been queued.
  /// REQUIRES: Connection::counters is set.
  void on_error(const Request& request, protocol::ErrorCode error);
  /// Records the refusals that were delayed and are now due. Call this periodically.
  void tick();
  /// Returns true shortly after a refusal, when its repeats become due within seconds.
  [[nodiscard]] bool needs_tick() const noexcept { return urgent_ticks_ != 0; }

 private:
  /// Leaves the refusals pending while the journal is failing or has no space for this guest.
  void record_due(Account& account);

  Accounts& accounts_;
  RequestCounters& counters_;
  StateRecorder& recorder_;
  const RecordLog& log_;
  Clock& clock_;
  CrashLedger& crashes_;
  std::string path_scratch_;
  unsigned urgent_ticks_ = 0;
};

}  // namespace vxs::daemon
