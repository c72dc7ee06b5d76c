#include "daemon/server/control/control_vxs_quota.hh"

#include <algorithm>
#include <functional>
#include <limits>
#include <map>
#include <vector>

#include "daemon/client/lists.hh"
#include "protocol/arguments.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

client::DomainUsage domain_usage(const Account& account) {
  const auto& memory = account.memory();
  client::DomainUsage domain{.domid = account.owner().domid,
                             .has_quotas = account.has_limits(),
                             .throttle_reasons = throttle_reason_names(account.throttle_reasons()),
                             .credits = account.credits(),
                             .memory = {.nodes = memory.nodes,
                                        .transactions = memory.transactions,
                                        .watches = memory.watches,
                                        .queue = memory.queue}};
  for (const auto& info : config::quota_infos()) {
    const auto& usage = account.usage(info.quota);
    domain.resources.push_back(
        {.name = std::string(info.name),
         .used = usage.used,
         .limit = account.limit(info.quota),
         .peak = usage.peak,
         .exceeded_count = usage.exceeded,
         .last_exceeded_us = static_cast<std::uint64_t>(usage.last_exceeded_us)});
  }
  return domain;
}

/// Returns the number of bytes that each reply reserves for the line that points to the next page.
std::size_t quota_trailer_bytes() {
  return client::more_line(std::numeric_limits<DomId>::max()).size();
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
  const std::size_t reserved =
      client::omitted_instances_line(std::numeric_limits<std::uint64_t>::max()).size() +
      quota_trailer_bytes();
  std::string text;
  for (std::size_t i = 0; i < instances.size(); ++i) {
    const std::string entry = client::to_text(domain_usage(*instances[i]));
    if (text.size() + entry.size() + reserved >= protocol::kMaxPayload) {
      return text + client::omitted_instances_line(instances.size() - i);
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
  domids.reserve(last_us.size());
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
    if (reply.size() + text.size() + quota_trailer_bytes() >= protocol::kMaxPayload) {
      return reply + client::more_line(domid);
    }
    reply += text;
  }
  return reply;
}

}  // namespace vxs::daemon
