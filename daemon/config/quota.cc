#include "daemon/config/quota.hh"

namespace vxs::config {
namespace {

constexpr std::array<QuotaInfo, kQuotaCount> kInfos{{
    {Quota::kNodes, "nodes", "", 8192, "nodes owned per domain", false},
    {Quota::kWatches, "watches", "", 512, "watches per domain", false},
    {Quota::kOutstanding, "outstanding", "", 20,
     "requests per domain whose reply or watch events are undelivered", false},
    {Quota::kMemory, "memory", "", 8388608, "bytes of accounted memory per domain", false},
    {Quota::kTransactions, "transactions", "transaction", 64, "open transactions per domain",
     false},
    {Quota::kTransactionNodes, "transaction-nodes", "", 1024, "nodes accessed per transaction",
     false},
    {Quota::kNodePermissions, "node-permissions", "permissions", 5, "permission entries per node",
     false},
    {Quota::kPathMax, "path-max", "path-length", 2048, "length of a relative path in bytes", false},
    {Quota::kNodeSize, "node-size", "", 2048, "size of a node in bytes", false},
    {Quota::kTransactionRequests, "transaction-requests", "", 4096, "requests per transaction",
     false},
    {Quota::kSoftMemory, "soft-memory", "", 6291456,
     "bytes of memory above which a warning is logged", true},
}};

constexpr bool in_enum_order() {
  for (std::size_t i = 0; i < kQuotaCount; ++i) {
    if (static_cast<std::size_t>(kInfos[i].quota) != i) return false;
  }
  return true;
}
static_assert(in_enum_order());

constexpr std::string_view kSoftPrefix = "soft-";

}  // namespace

std::span<const QuotaInfo, kQuotaCount> quota_infos() noexcept { return kInfos; }

const QuotaInfo& quota_info(Quota quota) noexcept {
  return kInfos[static_cast<std::size_t>(quota)];
}

std::optional<Quota> quota_from_name(std::string_view name) noexcept {
  for (const QuotaInfo& info : kInfos) {
    if (name == info.name || (!info.alias.empty() && name == info.alias)) return info.quota;
  }
  return std::nullopt;
}

std::optional<Quota> soft_quota_from_name(std::string_view name) noexcept {
  for (const QuotaInfo& info : kInfos) {
    if (info.soft && name == info.name.substr(kSoftPrefix.size())) return info.quota;
  }
  return std::nullopt;
}

QuotaSettings::QuotaSettings() noexcept : values{} {
  for (const QuotaInfo& info : kInfos) {
    values[static_cast<std::size_t>(info.quota)] = info.default_value;
  }
}

}  // namespace vxs::config
