#include "daemon/config/quota_minimums.hh"

#include <fmt/format.h>

#include <array>
#include <cstdint>
#include <utility>

#include "daemon/config/file.hh"
#include "daemon/config/values.hh"

namespace vxs::config {
namespace {

/// tests/integration/recordings/quota_test.py compares these with the recordings.
constexpr auto kQuotaMinimums = std::to_array<std::pair<Quota, std::uint32_t>>({
    {Quota::kNodes, 23},
    {Quota::kWatches, 7},
    {Quota::kMemory, 32U << 10U},
    {Quota::kTransactionNodes, 5},
    {Quota::kPathMax, 35},
    {Quota::kNodeSize, 64},
    {Quota::kTransactionRequests, 4},
});

/// Returns "FILE:LINE: ", or "" unless `files` set the quota to `limit`.
std::string locate_quota(const ConfigFiles& files, const QuotaInfo& info, std::uint32_t limit) {
  const std::string key = fmt::format("quota.{}", info.name);
  for (const Assignment& each : list_assignments(files).value_or(std::vector<Assignment>())) {
    if (each.key == key && each.overridden_at.empty() && each.values.size() == 1 &&
        parse_quota(info.quota, each.values.front()) == limit)
      return each.location + ": ";
  }
  return "";
}

}  // namespace

std::vector<UnusableQuota> find_unusable_quotas(const QuotaSettings& quotas,
                                                const ConfigFiles& files) {
  std::vector<UnusableQuota> found;
  for (const auto& [quota, minimum] : kQuotaMinimums) {
    const std::uint32_t limit = quotas[quota];
    if (limit == 0 || limit >= minimum) continue;
    const QuotaInfo& info = quota_info(quota);
    const std::string location = locate_quota(files, info, limit);
    found.push_back(
        {quota, !location.empty(),
         fmt::format("{}invalid quota '{} = {}': expected 0 for no limit, or at least {}, which a "
                     "Linux guest with one disk needs{}",
                     location, info.name, limit, minimum,
                     quota == Quota::kMemory && limit < 1024
                         ? " (a size needs a unit, as in \"16MiB\")"
                         : "")});
  }
  return found;
}

}  // namespace vxs::config
