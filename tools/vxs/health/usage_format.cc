#include "tools/vxs/health/usage_format.hh"

#include <fmt/format.h>

#include <string_view>

#include "daemon/config/quota.hh"
#include "protocol/escape.hh"
#include "store/base/byte_size.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/vm.hh"

namespace vxs::tools {

std::string domain_label(std::uint64_t domid, std::string_view name) {
  return store::reader::vm_label(protocol::escaped(name), static_cast<DomId>(domid));
}

std::string format_quota_exceeded(std::string_view label, const client::ResourceUsage& resource) {
  const auto time_us = static_cast<std::int64_t>(resource.last_exceeded_us / 1'000'000 * 1'000'000);
  return fmt::format("{} exceeded its '{}' quota ({}){} at {}", label, resource.name,
                     format_amount(resource, resource.limit),
                     resource.exceeded_count == 1
                         ? ""
                         : fmt::format(" {} times, most recently", resource.exceeded_count),
                     store::reader::format_local_time(time_us));
}

std::string format_amount(const client::ResourceUsage& resource, std::uint64_t amount) {
  using config::Quota;
  const auto quota = config::quota_from_name(resource.name);
  const bool is_size = quota == Quota::kMemory || quota == Quota::kSoftMemory ||
                       quota == Quota::kNodeSize || quota == Quota::kPathMax;
  return is_size ? format_size(amount) : std::to_string(amount);
}

}  // namespace vxs::tools
