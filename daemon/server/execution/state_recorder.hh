// Records changes to the state other than the tree: domains, watches and quotas. Each change is
// written to the journal, and then applied to Domains and to the index of watches.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <utility>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/execution/committer.hh"
#include "daemon/server/watches/watches.hh"
#include "protocol/error.hh"
#include "store/base/result.hh"
#include "store/state/record.hh"
#include "store/state/state_change.hh"

namespace vxs::daemon {

/// Whether a record completes the current request. This matters if the daemon crashes before
/// replying: after a kRequest record the next process replies OK, and after a kStep record it
/// executes the request again.
enum class Completes : std::uint8_t { kRequest, kStep };

/// Main thread only.
class StateRecorder {
 public:
  /// All references must outlive this object.
  StateRecorder(Domains& domains, Watches& watches, const Connections& connections,
                const RecordLog& log, Committer& committer, const Delivery& delivery, Rings& rings,
                Clock& clock);

  /// Sets the request that Completes::kRequest refers to. Pass {} when the request ends.
  void set_current_request(store::RequestId request) noexcept { current_request_ = request; }

  /// Writes a change of domains, watches or quotas to the journal, and applies it. Fails with
  /// kNospc or kIo, and changes nothing, if the journal rejects the record.
  [[nodiscard]] Result<void, protocol::ErrorCode> record(const store::StateChange& change,
                                                         Completes completes);
  /// Like record(), for a change that has already happened and cannot be rejected, such as a
  /// guest resetting its ring. If the journal rejects the record, the change is still applied, and
  /// the record is appended later, ahead of the next state record. Any strings in `change` must
  /// therefore have static lifetime.
  void force_record(const store::StateChange& change, Completes completes = Completes::kStep);
  /// Appends the records that force_record() has deferred. Fails like record().
  [[nodiscard]] Result<void, protocol::ErrorCode> write_deferred_records();
  /// Appends a refusal, which changes no state and completes no request. Fails like record().
  [[nodiscard]] Result<void, protocol::ErrorCode> record_refusal(
      const store::RequestRefused& refusal, const store::Origin& client);
  /// Sets a function that appends a domain's last records, ahead of its DomainRemoved.
  void call_before_removal(std::function<void(DomId)> callback) {
    before_removal_ = std::move(callback);
  }

 private:
  [[nodiscard]] Result<void, protocol::ErrorCode> append(const store::StateChange& change,
                                                         Completes completes);
  void apply(const store::StateChange& change);

  Domains& domains_;
  Watches& watches_;
  const Connections& connections_;
  const RecordLog& log_;
  Committer& committer_;
  const Delivery& delivery_;
  Rings& rings_;
  Clock& clock_;
  std::function<void(DomId)> before_removal_ = [](DomId) {};
  store::RequestId current_request_;  ///< the request being executed, if any
  /// Changes from force_record() that the journal has not accepted yet.
  std::deque<store::StateChange> deferred_records_;
};

}  // namespace vxs::daemon
