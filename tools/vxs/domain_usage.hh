// Per-domain resource usage and quota violations, parsed from the reply to CONTROL vxs-quota.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::tools {

struct ResourceUsage {
  std::string name;  ///< The quota's name in the configuration, such as "nodes".
  std::uint64_t used = 0;
  std::uint64_t limit = 0;  ///< 0 means unlimited.
  std::uint64_t peak = 0;
  std::uint64_t exceeded_count = 0;    ///< Number of times that the domain exceeded the quota.
  std::uint64_t last_exceeded_us = 0;  ///< When it last did so, in microseconds since 1970.
};

struct DomainUsage {
  std::uint64_t domid = 0;
  bool has_quotas = false;                    ///< Quotas apply: the domain is a connected guest.
  std::vector<std::string> throttle_reasons;  ///< Empty unless the domain is throttled.
  std::vector<ResourceUsage> resources;
};

/// Returns the usage of `domid`, or of all domains in domid order. A domid can appear more than
/// once if an earlier instance left orphaned nodes. On failure, returns a message for the user.
[[nodiscard]] Result<std::vector<DomainUsage>, std::string> query_domain_usage(
    const std::string& socket, std::optional<DomId> domid);

/// Returns "web1 (dom7)", or "dom7" if `name` is empty. The name is escaped.
[[nodiscard]] std::string domain_label(std::uint64_t domid, std::string_view name);

/// Returns a sentence, without a full stop, that states how often and when the domain `label`
/// exceeded the quota on `resource`.
[[nodiscard]] std::string format_quota_exceeded(std::string_view label,
                                                const ResourceUsage& resource);

/// Formats an amount of `resource`: a size for the quotas in bytes, otherwise a count.
[[nodiscard]] std::string format_amount(const ResourceUsage& resource, std::uint64_t amount);

}  // namespace vxs::tools
