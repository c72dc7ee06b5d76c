// Decides whether a running domain is the recorded domain or a new one that reuses its domid (F8).
// See docs/explanation/architecture.md, "Domain identity".
#pragma once

#include <cstdint>

#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/xen/hypervisor.hh"

namespace vxs::daemon {

/// Main thread only.
class IdentityChecker {
 public:
  /// `hypervisor` is nullptr without Xen, and no domain may then be checked. All arguments must
  /// outlive this object.
  IdentityChecker(const Domains& domains, const Connections& connections, StateRecorder& recorder,
                  Hypervisor* hypervisor, Rings& rings, Observer& observer);

  /// Returns whether the live domain `info` is the known domain with that domid. Records a changed
  /// handle if it is, and logs the reason if it is not.
  /// REQUIRES: the domid is known.
  [[nodiscard]] bool confirm(const DomainInfo& info);
  /// Like confirm(), but logs nothing if the domid was reused.
  void refresh(const DomainInfo& info);
  /// Sets whether every VIRQ_DOM_EXC handled so far has been followed by a complete scan of Xen's
  /// domain list.
  void set_scan_up_to_date(bool up_to_date) noexcept { scan_up_to_date_ = up_to_date; }

 private:
  /// The result of comparing a live domain with the recorded one. Unlike confirm(),
  /// identify() neither records nor logs anything.
  enum class Identity : std::uint8_t { kSame, kUniqueIdChanged, kRingReplaced, kUnproven };
  [[nodiscard]] Identity identify(const Domain& domain, const DomainInfo& info);
  /// Records the domain's handle if it has changed, and its unique ID if none was recorded before.
  void record_identity(const Domain& domain, const DomainInfo& info);

  const Domains& domains_;
  const Connections& connections_;
  StateRecorder& recorder_;
  Hypervisor* hypervisor_;
  Rings& rings_;
  Observer& observer_;
  bool scan_up_to_date_ = false;
};

}  // namespace vxs::daemon
