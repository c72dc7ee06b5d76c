#include "daemon/server/control/control_quota.hh"

#include <fmt/format.h>

#include "daemon/server/server.hh"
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

std::string list_limits(Server& server, bool soft) {
  std::string text = soft ? "Soft quota settings:\n" : "Quota settings:\n";
  const config::QuotaSettings globals = server.domains().global_quotas();
  for (const auto& info : config::quota_infos()) {
    if (info.soft != soft) continue;
    text += fmt::format("{:<17}: {:8} {}\n", unprefixed_name(info), globals[info.quota],
                        info.description);
  }
  return text;
}

ControlResult set_limit(Server& server, ControlArgs args, bool soft) {
  if (args.size() != 3) return tl::unexpected(ErrorCode::kInval);
  const auto quota =
      soft ? config::soft_quota_from_name(args[1]) : config::quota_from_name(args[1]);
  if (!quota || config::quota_info(*quota).soft != soft) return tl::unexpected(ErrorCode::kInval);
  const auto value = protocol::parse_decimal(args[2], config::kQuotaValueMax);
  if (!value || *value == 0) return tl::unexpected(ErrorCode::kInval);
  VXS_TRY(server.lifecycle().set_quota({}, *quota, static_cast<std::uint32_t>(*value)));
  return "OK";
}

/// Lists the domain's current usage of each resource, with the peak in parentheses.
ControlResult list_domain_usage(Server& server, std::string_view text) {
  const auto domid = VXS_TRY(protocol::parse_domid(text, protocol::EmptyDomId::kReject));
  const auto domain =
      VXS_TRY(server.lifecycle().ensure_known(domid, Lifecycle::VerifyIdentity::kNo));
  const Account* account = server.accounts().find({domid, domain->incarnation});
  std::string reply = fmt::format("Domain {}:\n", domid);
  for (const auto& info : config::quota_infos()) {
    if (info.soft) continue;
    const auto usage = account != nullptr ? account->usage(info.quota) : Account::Usage{};
    reply += fmt::format("{:<17}: {:8} (max {:8})\n", info.name, usage.used, usage.peak);
  }
  return reply;
}

ControlResult list_peaks(Server& server, ControlArgs args) {
  if (args.size() > 2 || (args.size() == 2 && args[1] != "-r")) {
    return tl::unexpected(ErrorCode::kInval);
  }
  std::string text = "Max. seen accounting values:\n";
  for (const auto& info : config::quota_infos()) {
    if (info.soft) continue;
    text += fmt::format("{:<17}: {:8}\n", info.name, server.accounts().peak(info.quota));
  }
  if (args.size() == 2) server.accounts().reset_peaks();
  return text;
}

}  // namespace

ControlResult control_quota(Server& server, ControlArgs args) {
  if (args.empty()) return list_limits(server, false);
  if (args[0] == "set") return set_limit(server, args, false);
  if (args[0] == "max") return list_peaks(server, args);
  if (args.size() == 1) return list_domain_usage(server, args[0]);
  return tl::unexpected(ErrorCode::kInval);
}

ControlResult control_quota_soft(Server& server, ControlArgs args) {
  if (args.empty()) return list_limits(server, true);
  if (args[0] == "set") return set_limit(server, args, true);
  return tl::unexpected(ErrorCode::kInval);
}

}  // namespace vxs::daemon
