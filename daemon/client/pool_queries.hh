// The subcommands of `vxs pool` that change nothing. vxs and the replicator run these despite an
// invalid configuration file.
#pragma once

#include <string_view>

namespace vxs::client {

[[nodiscard]] constexpr bool is_pool_query(std::string_view name) noexcept {
  return name == "status" || name == "vms" || name == "watch" || name == "locks";
}

}  // namespace vxs::client
