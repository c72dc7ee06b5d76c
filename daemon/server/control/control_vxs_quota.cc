#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <vector>

#include "daemon/server/control/control_quota.hh"
#include "protocol/arguments.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

// The longest possible trailer lines, for which each reply reserves space.
constexpr std::string_view kLongestQuotaMoreLine = "more 65535\n";
constexpr std::string_view kLongestOmittedLine = "omitted 18446744073709551615\n";

std::string format_throttle_reasons(std::uint8_t reasons) {
  std::string text;
  const auto add = [&](ThrottleReason reason, std::string_view name) {
    if ((reasons & reason) != 0) text += fmt::format(" {}", name);
  };
  add(kThrottleOutstanding, "outstanding");
  add(kThrottleMemory, "memory");
  add(kThrottleCredits, "credits");
  add(kThrottleJournal, "journal");
  return text;
}

std::string describe_account(const Account& account) {
  const auto& memory = account.memory();
  std::string text =
      fmt::format("domid {}\nlimited {}\nthrottled{}\ncredits {}\nmemory-parts {} {} {} {}\n",
                  account.owner().domid, account.has_limits() ? 1 : 0,
                  format_throttle_reasons(account.throttle_reasons()), account.credits(),
                  memory.nodes, memory.transactions, memory.watches, memory.queue);
  for (const auto& info : config::quota_infos()) {
    const auto& usage = account.usage(info.quota);
    text += fmt::format("{} {} {} {} {} {}\n", info.name, usage.used, account.limit(info.quota),
                        usage.peak, usage.exceeded, usage.last_exceeded_us);
  }
  return text;
}

/// Describes all instances of the domid at `it` and advances `it` past them. Pages are addressed by
/// domid, so one domid cannot span two pages. The instance that has a ring comes first, followed by
/// those with orphaned nodes, newest first. Instances that do not fit in one page are only counted.
std::string describe_instances(const Accounts::Map& accounts, Accounts::Map::const_iterator& it) {
  const DomId domid = it->first.domid;
  std::vector<const Account*> instances;
  for (; it != accounts.end() && it->first.domid == domid; ++it) {
    instances.insert(instances.begin(), it->second.get());
  }
  std::stable_partition(instances.begin(), instances.end(),
                        [](const Account* account) { return account->has_limits(); });
  std::string text;
  for (std::size_t i = 0; i < instances.size(); ++i) {
    const std::string entry = describe_account(*instances[i]);
    if (text.size() + entry.size() + kLongestOmittedLine.size() + kLongestQuotaMoreLine.size() >=
        protocol::kMaxPayload) {
      return text + fmt::format("omitted {}\n", instances.size() - i);
    }
    text += entry;
  }
  return text;
}

}  // namespace

std::vector<DomId> quota_exceeded_domains(const Accounts& accounts) {
  std::map<DomId, std::int64_t> last_us;
  for (const auto& [owner, account] : accounts.all()) {
    for (const auto& info : config::quota_infos()) {
      const auto& usage = account->usage(info.quota);
      if (usage.exceeded == 0 || info.soft || info.quota == config::Quota::kOutstanding) continue;
      last_us[owner.domid] = std::max<std::int64_t>(last_us[owner.domid], usage.last_exceeded_us);
    }
  }
  std::vector<DomId> domids;
  for (const auto& [domid, when] : last_us) domids.push_back(domid);
  std::ranges::stable_sort(domids, std::greater(), [&](DomId domid) { return last_us[domid]; });
  return domids;
}

ControlResult control_vxs_quota(const ControlContext& context, ControlArgs args) {
  if (args.size() > 1) return tl::unexpected(ErrorCode::kInval);
  DomId first = 0;
  if (args.size() == 1) {
    const auto domid = VXS_TRY(protocol::parse_domid(args[0], protocol::EmptyDomId::kReject));
    first = domid;
  }
  std::string reply;
  const auto& accounts = context.accounts.all();
  for (auto it = accounts.lower_bound({first, 0}); it != accounts.end();) {
    const DomId domid = it->first.domid;
    const std::string text = describe_instances(accounts, it);
    if (reply.size() + text.size() + kLongestQuotaMoreLine.size() >= protocol::kMaxPayload) {
      return reply + fmt::format("more {}\n", domid);
    }
    reply += text;
  }
  return reply;
}

}  // namespace vxs::daemon
