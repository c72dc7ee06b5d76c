#include "daemon/server/control/control_quota.hh"

#include <fmt/format.h>

#include "protocol/arguments.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

/// Returns the quota's name in CONTROL, where soft quotas have a separate command and no prefix.
std::string_view unprefixed_name(const config::QuotaInfo& info) {
  constexpr std::string_view kSoft = "soft-";
  return info.name.starts_with(kSoft) ? info.name.substr(kSoft.size()) : info.name;
}

std::string list_limits(const ControlContext& context, bool soft) {
  std::string text = soft ? "Soft quota settings:\n" : "Quota settings:\n";
  const config::QuotaSettings globals = context.domains.global_quotas();
  for (const auto& info : config::quota_infos()) {
    if (info.soft != soft) continue;
    text += fmt::format("{:<17}: {:8} {}\n", unprefixed_name(info), globals[info.quota],
                        info.description);
  }
  return text;
}

ControlResult set_limit(const ControlContext& context, ControlArgs args, bool soft) {
  if (args.size() != 3) return tl::unexpected(ErrorCode::kInval);
  const auto quota =
      soft ? config::soft_quota_from_name(args[1]) : config::quota_from_name(args[1]);
  if (!quota || config::quota_info(*quota).soft != soft) return tl::unexpected(ErrorCode::kInval);
  const auto value = protocol::parse_decimal(args[2], config::kQuotaValueMax);
  if (!value || *value == 0) return tl::unexpected(ErrorCode::kInval);
  VXS_TRY(context.quotas.set_quota({}, *quota, static_cast<std::uint32_t>(*value)));
  return "OK";
}

/// Lists the domain's current usage of each resource, with the peak in parentheses.
ControlResult list_domain_usage(const ControlContext& context, std::string_view text) {
  const auto domid = VXS_TRY(protocol::parse_domid(text, protocol::EmptyDomId::kReject));
  const auto domain =
      VXS_TRY(context.lifecycle.ensure_known(domid, Lifecycle::VerifyIdentity::kNo));
  const Account* account = context.accounts.find({domid, domain->incarnation});
  std::string reply = fmt::format("Domain {}:\n", domid);
  for (const auto& info : config::quota_infos()) {
    if (info.soft) continue;
    const auto usage = account != nullptr ? account->usage(info.quota) : Account::Usage{};
    reply += fmt::format("{:<17}: {:8} (max {:8})\n", info.name, usage.used, usage.peak);
  }
  return reply;
}

ControlResult list_peaks(const ControlContext& context, ControlArgs args) {
  if (args.size() > 2 || (args.size() == 2 && args[1] != "-r")) {
    return tl::unexpected(ErrorCode::kInval);
  }
  std::string text = "Max. seen accounting values:\n";
  for (const auto& info : config::quota_infos()) {
    if (info.soft) continue;
    text += fmt::format("{:<17}: {:8}\n", info.name, context.accounts.peak(info.quota));
  }
  if (args.size() == 2) context.accounts.reset_peaks();
  return text;
}

}  // namespace

ControlResult control_quota(const ControlContext& context, ControlArgs args) {
  if (args.empty()) return list_limits(context, false);
  if (args[0] == "set") return set_limit(context, args, false);
  if (args[0] == "max") return list_peaks(context, args);
  if (args.size() == 1) return list_domain_usage(context, args[0]);
  return tl::unexpected(ErrorCode::kInval);
}

ControlResult control_quota_soft(const ControlContext& context, ControlArgs args) {
  if (args.empty()) return list_limits(context, true);
  if (args[0] == "set") return set_limit(context, args, true);
  return tl::unexpected(ErrorCode::kInval);
}

}  // namespace vxs::daemon
