// Manages the domain lifecycle: discovery, introduction, shutdown and destruction (conformance
// B14..B20, F1..F14).
//
// Request handlers, Xen notifications and start-up recovery all use this class to update Domains,
// the rings and the tree. Each change is written to the journal before it takes effect, except for
// changes made through StateRecorder::force_record().
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/domains/node_index.hh"
#include "daemon/server/execution/admission.hh"
#include "daemon/server/execution/connection_manager.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/lifecycle/identity_checker.hh"
#include "daemon/server/lifecycle/node_cleaner.hh"
#include "daemon/server/lifecycle/zombie_tracker.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/xen/hypervisor.hh"
#include "protocol/error.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/state/state_change.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct LifecycleOptions {
  /// -K: give a dead domain's nodes to the control domain instead of removing them.
  bool keep_orphans = false;
  /// The event channel port of the control domain's ring, if the control domain is not the store
  /// domain. A port in the ring page takes precedence (A23). 0 if unknown.
  Port control_port = 0;
};

/// Main thread only. Methods that implement requests return wire protocol errors. Any of them can
/// fail with kNospc or kIo if the journal rejects a record, in which case the change that the
/// record describes is not applied.
class Lifecycle {
 public:
  /// `hypervisor` is nullptr when running without Xen. Every non-reserved domid is then assumed to
  /// exist, with incarnation 0 (docs/explanation/architecture.md, "Domains and rings"). All
  /// arguments must outlive this object. See LifecycleOptions for `control_port`.
  Lifecycle(const transactions::Head& head, Domains& domains, const store::Journal& journal,
            Accounts& accounts, Admission& admission, ConnectionManager& connections,
            StateRecorder& recorder, Delivery& delivery, NodeCleaner& cleaner,
            IdentityChecker& identity, Hypervisor* hypervisor, Rings& rings, Clock& clock,
            Observer& observer, CrashLedger& crashes, Port control_port);

  [[nodiscard]] bool has_xen() const noexcept { return hypervisor_ != nullptr; }
  /// Returns the node index, after finishing it if it is still being built.
  [[nodiscard]] const NodeIndex& nodes() { return cleaner_.index(); }

  // --- requests ----------------------------------------------------------------
  /// Call this after a request has failed. If it returns a domain, the request must not be
  /// answered, but held with Admission::hold_for_cleanup(): it has to remove that domain, which
  /// owns too many nodes for one loop iteration.
  [[nodiscard]] std::optional<DomId> take_blocking_domain() noexcept {
    return std::exchange(blocking_domain_, std::nullopt);
  }
  /// Whether to check with Xen that a known domain still exists and that its domid was not reused.
  enum class VerifyIdentity : std::uint8_t { kNo, kYes };
  /// Returns the domain. If it exists in Xen but is not known yet, adds it and records it in the
  /// journal (F1). Fails with kNoent if the domain does not exist.
  [[nodiscard]] Result<const Domain*, protocol::ErrorCode> ensure_known(DomId domid,
                                                                        VerifyIdentity verify);
  /// Returns the incarnation to store in a new permission entry for `domid` (B8.4). Fails with
  /// kNoent if the domain does not exist.
  [[nodiscard]] Result<Incarnation, protocol::ErrorCode> incarnation_of(DomId domid,
                                                                        VerifyIdentity verify);
  /// Implements INTRODUCE (B14, F2, F3, F5). Fails with kInval if the domain, ring page or port
  /// does not exist, and with kNospc if no connection slot or event channel is free.
  [[nodiscard]] Result<void, protocol::ErrorCode> introduce(DomId domid, std::uint64_t gfn,
                                                            Port remote_port);
  /// Implements RELEASE (B15, F6). Fails with kNoent if the domain is not introduced.
  /// REQUIRES: the domain is not permanent.
  [[nodiscard]] Result<void, protocol::ErrorCode> release(DomId domid);
  /// Implements RESUME (B15, F13). Fails with kNoent if the domain is not introduced.
  [[nodiscard]] Result<void, protocol::ErrorCode> resume(DomId domid);
  /// Resets a guest's crash count. If its ring is disabled for crashes, starts a new session on it,
  /// as a repeated INTRODUCE would. Fails with kNoent if the domain is not introduced.
  [[nodiscard]] Result<void, protocol::ErrorCode> enable_ring(DomId domid);
  /// Returns the guests whose rings are disabled for crashes, in ascending order.
  [[nodiscard]] std::vector<DomId> disabled_guests() const;
  /// Implements SET_TARGET (B16, F11). Fails with kNoent if either domain is not introduced, and
  /// with kInval if either is permanent or has no ring.
  [[nodiscard]] Result<void, protocol::ErrorCode> set_target(DomId domid, DomId target);
  /// Implements SET_FEATURE (B20). The caller validates the request.
  [[nodiscard]] Result<void, protocol::ErrorCode> set_features(DomId domid, std::uint32_t features);
  /// Sets a domain's individual quota or, if `domid` is empty, the global quota, which applies to
  /// every domain that has no individual one.
  [[nodiscard]] Result<void, protocol::ErrorCode> set_quota(std::optional<DomId> domid,
                                                            config::Quota quota,
                                                            std::uint32_t value);
  /// Implements SET_QUOTA without a domid (B22), which must not affect existing domains. They
  /// therefore receive the previous value as an individual quota.
  [[nodiscard]] Result<void, protocol::ErrorCode> set_quota_for_new_domains(config::Quota quota,
                                                                            std::uint32_t value);
  /// Applies a quota value that changed in a configuration reload. See Domains::configure().
  [[nodiscard]] Result<void, protocol::ErrorCode> configure_quota(config::Quota quota,
                                                                  std::uint32_t value);
  /// Changes the -K setting for future clean-ups.
  void set_keep_orphans(bool keep) noexcept { cleaner_.set_keep_orphans(keep); }

  // --- rings and Xen -----------------------------------------------------------
  /// Compares the known domains with their state in Xen, and handles shutdowns and destroyed
  /// domains (F7..F10). `domain_list` must be sorted by domid.
  void scan(std::span<const DomainInfo> domain_list);
  /// Fetches the domain list from Xen and calls scan(). If the query fails, retry() repeats it.
  void rescan();
  /// Records the domain handles (UUIDs) that have changed. Xen does not signal such a change, and
  /// after a full restart the recorded handle is all that identifies a domain.
  void refresh_handles();
  /// Calls refresh_handles() at most once every two seconds. Call this from an existing timer.
  void refresh_handles_if_due();
  /// See ZombieTracker::find().
  [[nodiscard]] HypervisorResult<std::vector<Zombie>> find_zombies() { return zombies_.find(); }
  /// Whether clean_up_batch() has more work to do and can make progress.
  [[nodiscard]] bool cleanup_pending() const noexcept {
    return cleanup_pending_ ||
           (cleanup_needs_space_ &&
            accounts_.has_cleanup_space(journal_.bytes(), admission_.awaits_cleanup()));
  }
  [[nodiscard]] bool cleanup_needs_space() const noexcept { return cleanup_needs_space_; }
  [[nodiscard]] bool has_dead_domains() const noexcept { return !dead_domains_.empty(); }
  /// Cleans up after dead domains, a few hundred nodes per call. The domains take turns, so that a
  /// large one does not delay the release of the others. Call this in every loop iteration while
  /// cleanup_pending() is true.
  void clean_up_batch();
  /// Retries operations that failed because of a journal or Xen error. Cheap if there are none.
  void retry();
  [[nodiscard]] bool needs_retry() const noexcept {
    return !dead_domains_.empty() || !unattached_domains_.empty() || unknown_cleanup_pending_ ||
           rescan_needed_;
  }

  // --- recovery ----------------------------------------------------------------
  /// Attaches a host ring (the ring of the store domain or the control domain) and returns its
  /// remote port, or an errno on failure. It is retried until it succeeds, so it must remain
  /// callable for the lifetime of this object.
  using AttachHostRing = std::function<HypervisorResult<Port>()>;
  /// Restores the domains after a restart. Call this once, at start-up.
  ///
  /// Serves the store domain's ring first and, if the control domain is a separate domain, its ring
  /// too, because no toolstack introduces them. Then resumes the rings and watches of all domains
  /// whose identity is confirmed. A running domain that is missing from the recovered state is
  /// adopted if its handle matches the one in the tree. Without Xen, only quotas and features are
  /// restored.
  ///
  /// `domain_list` must cover the domids in the recovered state and under /local/domain.
  /// `attach_store_ring` is empty if the store domain has no ring.
  void recover(std::span<const DomainInfo> domain_list, const AttachHostRing& attach_store_ring);
  /// Unbinds the inherited event channels that are no longer needed. A ring that waits to be
  /// attached keeps its channel, as proof of its domain's identity. So does a dead domain, because
  /// until its removal is recorded, the closed channel may be the only evidence of its death.
  void drop_unclaimed_channels();
  /// Starts the clean-up after the domains that recover() found to be dead, and removes the nodes
  /// of unknown domains, logging each domain. Call this before the first request but after all
  /// connections have been resumed, so that they receive the watch events.
  void clean_up_dead_domains();
  /// Returns the running domains whose rings could not be attached since the restart.
  [[nodiscard]] const std::set<DomId>& unattached() const noexcept { return unattached_domains_; }

 private:
  /// Writes a change to the journal and applies it. The record completes the current request, if
  /// any.
  [[nodiscard]] Result<void, protocol::ErrorCode> record(const store::StateChange& change);
  /// Like record(), for an intermediate step that does not complete the current request.
  [[nodiscard]] Result<void, protocol::ErrorCode> record_step(const store::StateChange& change);
  [[nodiscard]] Result<const Domain*, protocol::ErrorCode> add_domain(const DomainInfo& info);
  /// Warnings that a client can trigger without limit, for example by naming arbitrary domains in
  /// permission lists. Each kind is logged at most once every ten seconds, across all domains.
  enum class Warning : std::uint8_t { kQueryFailed, kListFailed, kNoXen };
  void warn(Warning kind, std::string_view message);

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
                                                               bool completes_request);
  /// Returns whether a repeated INTRODUCE merely follows a cancelled suspend, in which case the
  /// ring must not be reset.
  [[nodiscard]] bool cancels_suspend(DomId domid, Port remote_port);

  /// Returns the connection of the domain's ring, or nullptr if the domain is not introduced or was
  /// already dead at the restart. The ring may be unattached (Connection::unattached).
  /// Returns the domain to which a crash during work for `domid` is attributed.
  [[nodiscard]] DomId responsible_domain(DomId domid) const noexcept {
    return domains_.is_permanent(domid) ? CrashLedger::kHost : domid;
  }
  [[nodiscard]] Connection* connection_of(const Domain& domain) const;
  [[nodiscard]] Result<void, protocol::ErrorCode> reintroduce(DomId domid, std::uint64_t gfn,
                                                              Port remote_port);
  [[nodiscard]] Result<void, protocol::ErrorCode> reintroduce_unattached(DomId domid,
                                                                         std::uint64_t gfn,
                                                                         Port remote_port);
  /// Returns the connection of an introduced domain. Creates it, with its watches, if necessary.
  Connection& open_connection(DomId domid, Rings::StartMode mode);
  /// Serves the attached ring of an introduced domain.
  void connect(DomId domid, Rings::StartMode mode);
  /// Marks a ring that cannot be attached yet for retry, and queues its watch events in the
  /// meantime. May be called repeatedly.
  void defer_attach(DomId domid);
  enum class ReattachResult : std::uint8_t { kYes, kNotYet, kDomainGone };
  /// Checks the identity of an introduced domain, and resumes its ring.
  [[nodiscard]] ReattachResult reattach(DomId domid);
  /// Resumes the ring of an introduced domain, or schedules a retry if it cannot be attached yet.
  /// Returns false if the domain no longer exists.
  [[nodiscard]] bool restore_ring(DomId domid);
  /// Calls retry_attach() for every unattached ring, at most once per second.
  void retry_unattached();
  /// Returns false if the ring still cannot be attached or the domain no longer exists.
  [[nodiscard]] bool retry_attach(DomId domid);
  /// Gives the connection of a stub domain the rights of its target.
  void apply_target(DomId domid);
  /// Copies the domain's quotas from the recorded state to its account.
  void apply_quotas(DomId domid);

  /// Removes a domain and its nodes for the current request (F9). `reason` goes into the commit
  /// message. If one batch is not enough, fails and sets take_blocking_domain().
  [[nodiscard]] Result<void, protocol::ErrorCode> destroy(DomId domid, std::string_view reason,
                                                          Completes completes);
  /// Removes a domain that has no nodes: clears the stub domain targets that refer to it, records
  /// the removal, detaches the ring and fires the release events. If the journal rejects a record,
  /// the remaining steps are left for another call.
  [[nodiscard]] Result<void, protocol::ErrorCode> remove_domain(DomId domid, Completes completes);
  /// Stops serving a domain immediately, even though the journal has no record of its destruction
  /// yet. clean_up_batch() does the rest. `reason` must be a constant.
  void mark_dead(DomId domid, std::string_view reason);
  /// Calls NodeCleaner::clean(), except without Xen, where nodes are not indexed.
  [[nodiscard]] Result<NodeCleaner::Progress, protocol::ErrorCode> clean_nodes(
      DomId domid, std::string_view reason, bool is_awaited);
  /// Removes the nodes of owners that are not in the recovered state and were not adopted by
  /// adopt_unknown_domains(). Logs a warning for each owner.
  void clean_up_unknown_domains();

  /// Adopts running domains that are missing from the recovered state, because the journal was lost
  /// or a daemon running without Xen dropped them. If the tree shows that such a domain is the
  /// owner of its nodes, it keeps them and its ring is served.
  void adopt_unknown_domains(std::span<const DomainInfo> domain_list);
  /// Resumes the ring of the store domain or the control domain, or schedules a retry if it cannot
  /// be attached yet. `consequence` describes the effect of that failure, for the log.
  void recover_host_ring(DomId domid, std::string_view consequence);
  /// Starts serving a host ring that has been attached.
  void connect_host_ring(DomId domid, Port port);
  [[nodiscard]] HypervisorResult<Port> attach_control_ring();

  const transactions::Head& head_;
  Domains& domains_;
  const store::Journal& journal_;
  Accounts& accounts_;
  Admission& admission_;
  ConnectionManager& connections_;
  StateRecorder& recorder_;
  Delivery& delivery_;
  NodeCleaner& cleaner_;
  IdentityChecker& identity_;
  Hypervisor* hypervisor_;
  Rings& rings_;
  Clock& clock_;
  Observer& observer_;
  CrashLedger& crashes_;
  Port control_port_;
  ZombieTracker zombies_{hypervisor_, domains_, clock_};
  /// The domains that are no longer served but not yet removed, with the reason for NodeCleaner.
  std::map<DomId, std::string_view> dead_domains_;
  DomId next_cleanup_ = 0;  ///< the lowest domid that has not had its turn in this round
  bool cleanup_pending_ = false;
  bool cleanup_needs_space_ = false;  ///< a domain missed its turn in this round or the last one
  std::optional<DomId> blocking_domain_;
  /// The reason of each domain's last announced shutdown, until the next RESUME or INTRODUCE.
  std::map<DomId, std::uint8_t> shutdown_reasons_;
  /// Running domains whose rings could not be attached after the restart.
  std::set<DomId> unattached_domains_;
  /// The callback that attaches each host ring. No toolstack introduces these domains.
  std::map<DomId, AttachHostRing> host_ring_attachers_;
  std::int64_t next_attach_us_ = 0;
  logging::RateLimiter limiter_;  ///< used by warn()
  bool rescan_needed_ = false;    ///< the last scan failed or was not fully applied
  std::int64_t next_handle_check_us_ = 0;
  /// True if a journal error interrupted clean_up_unknown_domains().
  bool unknown_cleanup_pending_ = false;
};

}  // namespace vxs::daemon
