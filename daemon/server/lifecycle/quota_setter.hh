// Changes quotas at run time: records the new value, then applies it to the domains' accounts.
#pragma once

#include <cstdint>
#include <optional>

#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/quotas/accounts.hh"

namespace vxs::daemon {

/// Main thread only. Every method fails like StateRecorder::record().
class QuotaSetter {
 public:
  /// All references must outlive this object.
  QuotaSetter(Domains& domains, StateRecorder& recorder, Accounts& accounts);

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

 private:
  /// Copies the domain's quotas from the recorded state to its account.
  void apply_quotas(DomId domid);

  Domains& domains_;
  StateRecorder& recorder_;
  Accounts& accounts_;
};

}  // namespace vxs::daemon
