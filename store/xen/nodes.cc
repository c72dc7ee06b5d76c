#include "store/xen/nodes.hh"

#include <algorithm>
#include <array>

#include "protocol/path_glob.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::xen {

bool is_command_node(std::string_view path) noexcept {
  constexpr auto kCommands = std::to_array<std::string_view>({
      "/local/domain/*/control/*/**",  // shutdown, sysrq and the requests to guest agents
      "/local/domain/*/memory/target",
      "/local/domain/*/cpu/*/availability",
      "/local/domain/*/action-request",  // xenopsd
      "/local/domain/*/data/set_clipboard",
      "/local/domain/*/data/host/*/**",  // OpenStack's guest agent
      "/local/domain/*/device-model/*/command",
      "/local/domain/*/device-model/*/parameter",
      "/local/domain/*/device-model/*/logdirty/cmd",
  });
  const auto matches = [path](std::string_view glob) {
    return protocol::path_glob_matches(glob, path);
  };
  return std::ranges::any_of(kCommands, matches) && !matches("/local/domain/*/control/*feature-*");
}

bool is_hotplug_failure(std::string_view path, std::string_view value) noexcept {
  const Place place = parse(path);
  if (place.side != Side::kBackend) return false;
  if (place.key == "hotplug-status") return value == "error" || value == "busy";
  return place.key == "hotplug-error";
}

bool differs_between_starts(std::string_view path) noexcept {
  static constexpr auto kGlobs = std::to_array<std::string_view>({
      // Shared pages and event channels.
      "/**/*ring-ref*",
      "/**/page-ref*",
      "/**/*-ref",
      "/**/*-gref",
      "/**/*event-channel*",
      "/**/*evtchn*",
      "/**/port",
      // Processes, and their users, terminals and sockets.
      "/**/*-pid",
      "/**/pid",
      "/**/device-model-kill-uid",
      "/**/tty",
      "/**/vnc-port",
      "/**/tc-port",
      // The backend domain's devices.
      "/**/physical-device",
      "/**/physical-device-path",
      "/**/node",
      "/**/diskseq",
      "/**/vif-ifindex",
      // Generated identifiers.
      "/**/domid",
      "/**/dmid",
      "/**/uuid",
      "/**/mac",
      "/**/unique-id",
      "/**/generation-id",
      "/**/generation-id-address",
      "/**/reservation-id",
      // Times and measurements.
      "/**/start_time",
      "/**/create-time",
      "/**/memory/meminfo",
      "/**/memory/swapinfo",
      "/**/memory/memory-offset",
  });
  return std::ranges::any_of(
      kGlobs, [path](std::string_view glob) { return protocol::path_glob_matches(glob, path); });
}

bool holds_domid(std::string_view path) noexcept {
  return path.ends_with("/backend-id") || path.ends_with("/frontend-id") ||
         path.ends_with("domid") || protocol::path_glob_matches("/local/domain/*/target", path);
}

bool is_provisioning_node(std::string_view path) noexcept {
  static constexpr auto kSubtrees = std::to_array<std::string_view>({
      "data/host",             // requests to OpenStack's guest agent
      "control/batcmd",        // scripts for XenServer's Windows agent, and their output
      "control/oracle-vmapi",  // the messages of Oracle VM's guest agent
  });
  // XAPI's xenstore-data, which Xen Orchestra, CloudStack and OpenStack use, and any copy of it.
  if (path.ends_with("/vm-data") || path.find("/vm-data/") != std::string_view::npos) return true;
  return consume_domain_path(path) && std::ranges::any_of(kSubtrees, [path](auto subtree) {
           return path.starts_with(subtree) &&
                  (path.size() == subtree.size() || path[subtree.size()] == '/');
         });
}

bool may_hold_disk_target(std::string_view path) noexcept {
  static constexpr std::array<std::string_view, 8> kGlobs{
      "/**/*params",                 // including xenopsd's qemu-params
      "/**/pdev_path",               // libxl's name for the target
      "/**/hotplug-error",           // hotplug scripts quote the target
      "/local/domain/*/backend/**",  // sm-data, physical-device-path, keys of third-party scripts
      "/local/domain/*/error/**",    // driver errors
      "/libxl/**",                   // libxl's copy of each backend
      "/vm/**",                      // a stub domain's image/dmargs and image/dm-argv
      "/xapi/**"};                   // xenopsd's private copies
  return std::ranges::any_of(
      kGlobs, [path](std::string_view glob) { return protocol::path_glob_matches(glob, path); });
}

}  // namespace vxs::xen
