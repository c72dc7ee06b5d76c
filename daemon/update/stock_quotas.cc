#include "daemon/update/stock_quotas.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "transactions/node_usage.hh"

namespace vxs::swap {
namespace {

using config::Quota;

constexpr DomId kEveryDomain = kDomIdInvalid;

/// Raises `limit` to `needed`, where 0 means unlimited. Returns whether it changed.
bool raise_limit(std::uint32_t& limit, std::uint64_t needed) {
  if (limit == 0 || (needed != 0 && needed <= limit)) return false;
  limit = static_cast<std::uint32_t>(std::min<std::uint64_t>(needed, config::kQuotaValueMax));
  return true;
}

/// A domain's usage as C xenstored counts it.
struct StockUsage {
  std::uint64_t name_bytes = 0;         ///< the children's names in the nodes that it owns
  std::uint64_t largest_directory = 0;  ///< among the directories that it can write
};

std::map<DomId, StockUsage> measure_stock_usage(const store::Tree& tree) {
  std::map<DomId, StockUsage> usage;
  tree.walk_nodes([&](const store::Node& node, std::size_t, std::size_t) {
    const std::uint64_t name_bytes = node.child_names_bytes();
    if (name_bytes == 0) return true;
    const auto add_writer = [&](DomId domid) {
      std::uint64_t& largest = usage[domid].largest_directory;
      largest = std::max<std::uint64_t>(largest, transactions::node_size(node) + name_bytes);
    };
    const auto entries = node.perms()->entries();
    usage[entries.front().domid].name_bytes += name_bytes;
    add_writer(entries.front().domid);
    // The first entry holds the access of all other domains.
    if (entries.front().access >= protocol::Access::kWrite) add_writer(kEveryDomain);
    for (const protocol::PermEntry& entry : entries.subspan(1)) {
      if (entry.access >= protocol::Access::kWrite) add_writer(entry.domid);
    }
    return true;
  });
  return usage;
}

}  // namespace

StockQuotas stock_quotas(const store::Tree& tree, const daemon::Domains& domains,
                         const daemon::Accounts& accounts) {
  StockQuotas result{.global = domains.global_quotas(), .system = domains.state(), .warnings = {}};
  std::map<Quota, DomId> raised_for;
  auto usage = measure_stock_usage(tree);
  for (const auto& [owner, account] : accounts.all()) {
    if (!account->has_limits()) continue;
    const DomId domid = owner.domid;
    config::QuotaSettings needed = domains.quotas_of(*domains.find(domid));
    const auto make_room = [&](Quota quota, std::uint64_t used) {
      if (used != 0) raise_limit(needed[quota], 2 * used);
    };
    make_room(Quota::kNodeSize, usage[domid].largest_directory);
    make_room(Quota::kNodeSize, usage[kEveryDomain].largest_directory);
    make_room(Quota::kMemory, account->usage(Quota::kMemory).used + usage[domid].name_bytes);
    for (const auto& info : config::quota_infos()) {
      if (info.quota == Quota::kTransactionRequests) continue;  // C xenstored has no such limit
      if (raise_limit(result.global[info.quota], needed[info.quota]))
        raised_for[info.quota] = domid;
    }
    for (auto& [name, value] : result.system.domains.at(domid).quotas) {
      if (const auto quota = config::quota_from_name(name)) value = needed[*quota];
    }
  }
  for (auto& [name, value] : result.system.global_quotas) {
    if (const auto quota = config::quota_from_name(name)) value = result.global[*quota];
  }
  for (const auto& [quota, domid] : raised_for) {
    const std::uint32_t value = result.global[quota];
    result.warnings.push_back(fmt::format(
        "raising the {} quota of all guests to {}, which dom{} needs under C xenstored",
        config::quota_info(quota).name, value == 0 ? "unlimited" : std::to_string(value), domid));
  }
  return result;
}

}  // namespace vxs::swap
