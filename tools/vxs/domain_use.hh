// What domains use of the store, and which limits stopped them: CONTROL vxs-quota as values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::tools {

struct Resource {
  std::string name;  ///< as in the configuration: "nodes"
  std::uint64_t now = 0;
  std::uint64_t limit = 0;  ///< 0: none
  std::uint64_t highest = 0;
  std::uint64_t refused = 0;     ///< how often the limit stopped the domain
  std::uint64_t refused_us = 0;  ///< when last
};

struct DomainUse {
  std::uint64_t domid = 0;
  bool limited = false;
  std::vector<std::string> paused;  ///< why its requests wait now
  std::vector<Resource> resources;
};

/// Of one domain, or of all, by number; a domid may come twice, if an earlier domain of that number
/// left nodes. Error: a sentence that says why there is no answer.
[[nodiscard]] tl::expected<std::vector<DomainUse>, std::string> ask_domain_uses(
    const std::string& socket, std::optional<DomId> domid);

/// Returns "web1 (dom7)", or "dom7" if `name` is empty. The name is escaped.
[[nodiscard]] std::string domain_label(std::uint64_t domid, std::string_view name);

/// Returns a sentence, without a full stop, that states how often and when the domain `label`
/// exceeded the quota on `resource`.
[[nodiscard]] std::string format_quota_exceeded(std::string_view label, const Resource& resource);

/// Formats an amount of `resource`: a size for the quotas in bytes, otherwise a count.
[[nodiscard]] std::string format_amount(const Resource& resource, std::uint64_t amount);

}  // namespace vxs::tools
