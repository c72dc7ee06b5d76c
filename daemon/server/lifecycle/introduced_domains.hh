// Keeps each introduced domain connected, from INTRODUCE until its removal (conformance B14..B16).
// This includes its shutdowns, which determine whether a repeated INTRODUCE resets the ring.
//
// An introduced domain has one Connection, unless it was already dead at the restart. Its ring is
// either served or listed in unattached(), until stop_serving().
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "daemon/server/execution/connection_manager.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/xen/hypervisor.hh"

namespace vxs::daemon {

/// Main thread only. A domid must be known, unless the method can fail with kNoent.
class IntroducedDomains {
 public:
  /// `hypervisor` is nullptr without Xen. All arguments must outlive this object.
  IntroducedDomains(const Domains& domains, const store::Journal& journal, StateRecorder& recorder,
                    Delivery& delivery, ConnectionManager& connections, Hypervisor* hypervisor,
                    Rings& rings, Observer& observer, CrashLedger& crashes);

  // --- requests ----------------------------------------------------------------
  /// Handles the first INTRODUCE (F2), once Lifecycle::introduce() has identified the domain.
  [[nodiscard]] Result<void, protocol::ErrorCode> introduce(DomId domid, std::uint64_t gfn,
                                                            Port remote_port);
  /// Handles a repeated INTRODUCE (F3) likewise. This also re-enables a disabled ring (A18).
  [[nodiscard]] Result<void, protocol::ErrorCode> reintroduce(DomId domid, std::uint64_t gfn,
                                                              Port remote_port);
  /// Implements RESUME (B15, F13). Fails with kNoent if the domain is not introduced.
  [[nodiscard]] Result<void, protocol::ErrorCode> resume(DomId domid);
  /// Resets a guest's crash count. If its ring is disabled for crashes, starts a new session on it,
  /// as a repeated INTRODUCE would. Fails with kNoent if the domain is not introduced, and with
  /// kBusy if its disabled ring is not attached.
  [[nodiscard]] Result<void, protocol::ErrorCode> enable_ring(DomId domid);
  /// Returns the guests whose rings are disabled for crashes, in ascending order.
  [[nodiscard]] std::vector<DomId> disabled_guests() const;
  /// Implements SET_TARGET (B16, F11). Fails with kNoent if either domain is not introduced, and
  /// with kInval if either is permanent or has no ring.
  [[nodiscard]] Result<void, protocol::ErrorCode> set_target(DomId domid, DomId target);

  // --- connections -------------------------------------------------------------
  /// Returns the connection of the domain's ring, or nullptr if the domain is not introduced or was
  /// already dead at the restart. The ring may be unattached (Connection::unattached).
  [[nodiscard]] Connection* connection_of(DomId domid) const;
  /// Returns the record that introduces a domain. Allocates a connection ID if it has none yet.
  [[nodiscard]] store::DomainIntroduced make_introduction(DomId domid, std::uint64_t gfn,
                                                          Port remote_port);
  /// Serves the attached ring of an introduced domain.
  void connect(DomId domid, Rings::StartMode mode);
  /// Marks a ring that cannot be attached yet for retry, and queues its watch events in the
  /// meantime. May be called repeatedly.
  void defer_attach(DomId domid);
  /// Returns the running domains whose rings could not be attached since the restart.
  [[nodiscard]] const std::set<DomId>& unattached() const noexcept { return unattached_domains_; }
  /// Gives the connection of a stub domain the rights of its target.
  void apply_target(DomId domid);

  // --- shutdowns ---------------------------------------------------------------
  /// Records and announces the shutdowns that began or ended. Call this at the end of every scan.
  void record_shutdowns(std::span<const DomainInfo> changed);
  /// Whether a journal or Xen error may have hidden a shutdown, or its end, since the last scan.
  [[nodiscard]] bool needs_rescan() const noexcept { return rescan_needed_; }
  /// Restores a shutdown after a restart. Its reason is not part of the recovered state, and a
  /// suspend is the only reason after which the ring must be preserved.
  void assume_suspended(DomId domid) { shutdown_reasons_[domid] = kShutdownSuspend; }

  // --- the steps of a removal; see DomainRemover -------------------------------
  /// Detaches the ring, discards its output, and takes the domain's rights from its stub domains.
  void stop_serving(DomId domid);
  /// Clears the stub domain targets that refer to the domain, and ends its transactions.
  void prepare_removal(DomId domid);
  /// Frees the ring and the connection, if any, of a domain whose removal has been recorded.
  void disconnect(DomId domid, Connection* connection);

 private:
  /// Takes effect even if the journal rejects the records.
  void revoke_stub_domains(DomId target);
  /// Attaches the ring and records the introduction. On failure, the ring is left detached.
  [[nodiscard]] Result<void, protocol::ErrorCode> attach(DomId domid, std::uint64_t gfn,
                                                         Port remote_port, Completes completes);
  /// Returns the connection of an introduced domain. Creates it, with its watches, if necessary.
  Connection& open_connection(DomId domid, Rings::StartMode mode);
  /// Returns the domain to which a crash during work for `domid` is attributed.
  [[nodiscard]] DomId responsible_domain(DomId domid) const noexcept {
    return domains_.is_permanent(domid) ? CrashLedger::kHost : domid;
  }

  /// Records a shutdown and fires "@releaseDomain/<domid>". If this returns true, the caller must
  /// also fire "@releaseDomain".
  [[nodiscard]] bool announce_shutdown(const DomainInfo& info);
  /// The state of a domain, compared with the last shutdown that was announced.
  struct ShutdownState {
    bool still_down = false;               ///< shut down, for the same reason
    std::optional<DomainInfo> down_again;  ///< shut down for another reason, so it ran in between
  };
  [[nodiscard]] ShutdownState shutdown_state(DomId domid);
  /// Records that the announced shutdown has ended, and announces the next one if there is one.
  [[nodiscard]] Result<void, protocol::ErrorCode> end_shutdown(DomId domid,
                                                               const ShutdownState& state,
                                                               Completes completes);
  /// Returns whether a repeated INTRODUCE merely follows a cancelled suspend, in which case the
  /// ring must not be reset.
  [[nodiscard]] bool cancels_suspend(DomId domid, Port remote_port);

  const Domains& domains_;
  const store::Journal& journal_;
  StateRecorder& recorder_;
  Delivery& delivery_;
  ConnectionManager& connections_;
  Hypervisor* hypervisor_;
  Rings& rings_;
  Observer& observer_;
  CrashLedger& crashes_;
  std::set<DomId> unattached_domains_;
  /// The reason of each domain's last announced shutdown, until the next RESUME or INTRODUCE.
  std::map<DomId, std::uint8_t> shutdown_reasons_;
  bool rescan_needed_ = false;
};

}  // namespace vxs::daemon
