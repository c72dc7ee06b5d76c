#include "daemon/server/lifecycle/quota_setter.hh"

#include <string>
#include <vector>

namespace vxs::daemon {

using protocol::ErrorCode;

QuotaSetter::QuotaSetter(Domains& domains, StateRecorder& recorder, Accounts& accounts)
    : domains_(domains), recorder_(recorder), accounts_(accounts) {}

void QuotaSetter::apply_quotas(DomId domid) {
  const Domain& domain = *domains_.find(domid);
  accounts_.set_limits({domid, domain.incarnation}, domains_.quotas_of(domain));
}

Result<void, ErrorCode> QuotaSetter::set_quota(std::optional<DomId> domid, config::Quota quota,
                                               std::uint32_t value) {
  VXS_TRY(recorder_.record(
      store::QuotaSet{.domid = domid, .name = config::quota_info(quota).name, .value = value},
      Completes::kRequest));
  for (const DomId affected : domid ? std::vector{*domid} : domains_.ids()) apply_quotas(affected);
  return {};
}

Result<void, ErrorCode> QuotaSetter::set_quota_for_new_domains(config::Quota quota,
                                                               std::uint32_t value) {
  const std::string name(config::quota_info(quota).name);
  const std::uint32_t current = domains_.global_quotas()[quota];
  for (const DomId domid : domains_.ids()) {
    if (value == current || domains_.is_permanent(domid) ||
        domains_.find(domid)->quotas.contains(name)) {
      continue;
    }
    VXS_TRY(recorder_.record(store::QuotaSet{.domid = domid, .name = name, .value = current},
                             Completes::kStep));
  }
  return set_quota({}, quota, value);
}

Result<void, ErrorCode> QuotaSetter::configure_quota(config::Quota quota, std::uint32_t value) {
  VXS_TRY(recorder_.record(
      store::QuotaSet{
          .domid = {}, .name = config::quota_info(quota).name, .value = value, .configured = true},
      Completes::kRequest));
  domains_.configure(quota, value);
  for (const DomId domid : domains_.ids()) apply_quotas(domid);
  return {};
}

}  // namespace vxs::daemon
