// The properties of the subcommands of `vxs pool` that both vxs and the replicator need.
#pragma once

#include <string_view>

namespace vxs::client {

/// `release` writes one value for each lock, with the field " uuid=UUID ". Each overwrites the
/// previous one, so only the history grows.
inline constexpr const char* kReleaseNode = "/tool/vxenstored/forced-release";

/// A query changes nothing, and runs despite an invalid configuration file. The replicator excludes
/// the options with which `copies` makes changes.
[[nodiscard]] constexpr bool is_pool_query(std::string_view name) noexcept {
  return name == "status" || name == "vms" || name == "watch" || name == "locks" ||
         name == "copies";
}

/// The commands of vxs-pool-setup(8).
[[nodiscard]] constexpr bool is_pool_setup(std::string_view name) noexcept {
  return name == "create" || name == "add" || name == "join" || name == "remove" ||
         name == "renew" || name == "replace-ca" || name == "backup" || name == "restore";
}

}  // namespace vxs::client
