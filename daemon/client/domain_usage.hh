// The per-domain resource usage that the daemon reports to `vxs quota` and `vxs status`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/page.hh"
#include "protocol/ids.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a page of DomainUsage, in domid order. Its optional argument
/// is the first domid to list.
inline constexpr const char* kQuotaCommand = "vxs-quota";

struct ResourceUsage {
  std::string name;  ///< The quota's name in the configuration, such as "nodes".
  std::uint64_t used = 0;
  std::uint64_t limit = 0;  ///< 0 means unlimited.
  std::uint64_t peak = 0;
  std::uint64_t exceeded_count = 0;    ///< Number of times that the domain exceeded the quota.
  std::uint64_t last_exceeded_us = 0;  ///< When it last did so, in microseconds since 1970.
  friend bool operator==(const ResourceUsage&, const ResourceUsage&) = default;
};

/// The usage of one instance of a domain. A domid has several if earlier ones left orphaned nodes.
struct DomainUsage {
  /// The parts of the `memory` resource, in bytes.
  struct Memory {
    std::int64_t nodes = 0;
    std::int64_t transactions = 0;
    std::int64_t watches = 0;
    std::int64_t queue = 0;
    friend bool operator==(const Memory&, const Memory&) = default;
  };

  DomId domid = 0;
  bool has_quotas = false;                      ///< Quotas apply: the domain is a connected guest.
  std::vector<std::string> throttle_reasons{};  ///< Single words. Empty unless it is throttled.
  std::int64_t credits = 0;                     ///< Remaining write credits.
  Memory memory{};
  std::vector<ResourceUsage> resources{};
  friend bool operator==(const DomainUsage&, const DomainUsage&) = default;
};

/// Returns several lines of the form "key value…".
[[nodiscard]] std::string to_text(const DomainUsage& domain);

/// Returns a line that stands for `count` further instances of the preceding domid.
[[nodiscard]] std::string omitted_instances_line(std::uint64_t count);

/// Skips unrecognised lines. Malformed numbers become 0.
[[nodiscard]] Page<DomainUsage> parse_domain_usage(std::string_view text);

}  // namespace vxs::client
