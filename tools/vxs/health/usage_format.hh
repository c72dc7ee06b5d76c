// Formats a domain's resource usage and quota violations.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/client/lists.hh"

namespace vxs::tools {

/// Returns "web1 (dom7)", or "dom7" if `name` is empty. The name is escaped.
[[nodiscard]] std::string domain_label(std::uint64_t domid, std::string_view name);

/// Returns a sentence, without a full stop, that states how often and when the domain `label`
/// exceeded the quota on `resource`.
[[nodiscard]] std::string format_quota_exceeded(std::string_view label,
                                                const client::ResourceUsage& resource);

/// Formats an amount of `resource`: a size for the quotas in bytes, otherwise a count.
[[nodiscard]] std::string format_amount(const client::ResourceUsage& resource,
                                        std::uint64_t amount);

}  // namespace vxs::tools
