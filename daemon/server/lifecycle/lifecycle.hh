// Keeps the known domains in step with Xen (conformance F1, F7..F10). It discovers a domain when a
// request first names it, and detects shutdowns, destruction and reused domids. IntroducedDomains
// and DomainRemover act on these findings.
//
// Throughout this directory, a change is written to the journal before it takes effect, except
// through StateRecorder::force_record(). Any method that returns a wire protocol error can
// therefore fail with kNospc or kIo, in which case the rejected record is not applied.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/server/lifecycle/domain_remover.hh"
#include "daemon/server/lifecycle/identity_checker.hh"
#include "daemon/server/lifecycle/introduced_domains.hh"

namespace vxs::daemon {

struct LifecycleOptions {
  /// -K: give a dead domain's nodes to the control domain instead of removing them.
  bool keep_orphans = false;
  /// The event channel port of the control domain's ring, if the control domain is not the store
  /// domain. A port in the ring page takes precedence (A23). 0 if unknown.
  Port control_port = 0;
};

/// Main thread only.
class Lifecycle {
 public:
  /// `hypervisor` is nullptr when running without Xen. Every non-reserved domid is then assumed to
  /// exist, with incarnation 0 (docs/explanation/architecture.md, "Domains and rings"). All
  /// arguments must outlive this object.
  Lifecycle(const Domains& domains, const store::Journal& journal, StateRecorder& recorder,
            IdentityChecker& identity, IntroducedDomains& introduced, DomainRemover& remover,
            Hypervisor* hypervisor, Clock& clock, Observer& observer, CrashLedger& crashes);

  [[nodiscard]] bool has_xen() const noexcept { return hypervisor_ != nullptr; }

  // --- requests ----------------------------------------------------------------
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

  // --- Xen's domain list -------------------------------------------------------
  /// Compares the known domains with their state in Xen, and handles shutdowns and destroyed
  /// domains (F7..F10). `domain_list` must be sorted by domid.
  void scan(std::span<const DomainInfo> domain_list);
  /// Fetches the domain list from Xen and calls scan().
  void rescan();
  /// Whether rescan() must be repeated because of a journal or Xen error.
  [[nodiscard]] bool needs_rescan() const noexcept {
    return rescan_needed_ || introduced_.needs_rescan();
  }
  /// Records the domain handles (UUIDs) that have changed. Xen does not signal such a change, and
  /// after a full restart the recorded handle is all that identifies a domain.
  void refresh_handles();
  /// Calls refresh_handles() at most once every two seconds. Call this from an existing timer.
  void refresh_handles_if_due();

 private:
  [[nodiscard]] Result<const Domain*, protocol::ErrorCode> add_domain(const DomainInfo& info);
  /// Warnings that a client can trigger without limit, for example by naming arbitrary domains in
  /// permission lists. Each kind is logged at most once every ten seconds, across all domains.
  enum class Warning : std::uint8_t { kQueryFailed, kListFailed, kNoXen };
  void warn(Warning kind, std::string_view message);

  const Domains& domains_;
  const store::Journal& journal_;
  StateRecorder& recorder_;
  IdentityChecker& identity_;
  IntroducedDomains& introduced_;
  DomainRemover& remover_;
  Hypervisor* hypervisor_;
  Clock& clock_;
  Observer& observer_;
  CrashLedger& crashes_;
  logging::RateLimiter limiter_;  ///< used by warn()
  bool rescan_needed_ = false;    ///< the last query of the domain list failed
  std::int64_t next_handle_check_us_ = 0;
};

}  // namespace vxs::daemon
