// Reconnects the domains that survived a restart of the daemon, and passes the others to
// DomainRemover. Its records use StateRecorder::force_record(), so a failing journal does not keep
// a ring from being served.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string_view>

#include "daemon/server/lifecycle/domain_remover.hh"
#include "daemon/server/lifecycle/identity_checker.hh"
#include "daemon/server/lifecycle/introduced_domains.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Main thread only.
class DomainRecovery {
 public:
  /// `hypervisor` is nullptr without Xen. All arguments must outlive this object. See
  /// LifecycleOptions for `control_port`.
  DomainRecovery(const Domains& domains, StateRecorder& recorder, IdentityChecker& identity,
                 IntroducedDomains& introduced, DomainRemover& remover, Hypervisor* hypervisor,
                 Rings& rings, Observer& observer, Port control_port);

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
  void recover(const store::Tree& tree, std::span<const DomainInfo> domain_list,
               const AttachHostRing& attach_store_ring);
  /// Tries to attach every unattached ring, at most once per second. `now_us` is monotonic.
  void retry_unattached(std::int64_t now_us);

 private:
  enum class ReattachResult : std::uint8_t { kYes, kNotYet, kDomainGone };
  /// Checks the identity of an introduced domain, and resumes its ring.
  [[nodiscard]] ReattachResult reattach(DomId domid);
  /// Resumes the ring of an introduced domain, or schedules a retry if it cannot be attached yet.
  /// Returns false if the domain no longer exists.
  [[nodiscard]] bool restore_ring(DomId domid);
  /// Returns false if the ring still cannot be attached or the domain no longer exists.
  [[nodiscard]] bool retry_attach(DomId domid);

  /// Adopts running domains that are missing from the recovered state, because the journal was lost
  /// or a daemon running without Xen dropped them. If the tree shows that such a domain is the
  /// owner of its nodes, it keeps them and its ring is served.
  void adopt_unknown_domains(const store::Tree& tree, std::span<const DomainInfo> domain_list);
  /// Resumes the ring of the store domain or the control domain, or schedules a retry if it cannot
  /// be attached yet. `consequence` describes the effect of that failure, for the log.
  void recover_host_ring(DomId domid, std::string_view consequence);
  /// Starts serving a host ring that has been attached.
  void connect_host_ring(DomId domid, Port port);
  [[nodiscard]] HypervisorResult<Port> attach_control_ring();

  const Domains& domains_;
  StateRecorder& recorder_;
  IdentityChecker& identity_;
  IntroducedDomains& introduced_;
  DomainRemover& remover_;
  Hypervisor* hypervisor_;
  Rings& rings_;
  Observer& observer_;
  Port control_port_;
  /// The callback that attaches each host ring. No toolstack introduces these domains.
  std::map<DomId, AttachHostRing> host_ring_attachers_;
  std::int64_t next_attach_us_ = 0;
};

}  // namespace vxs::daemon
