// The list of node names and values that `vxs report` keeps. It replaces everything else with
// placeholders, so each node that `vxs why` interprets needs a row. A rule that only compares
// values, or tests whether they are empty, needs no more than kWithheld.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace vxs::xen {

/// The part of a value that may be published.
enum class PublicForm : std::uint8_t {
  kWithheld,
  kWord,  ///< The value, if it is one of PublicNodes::words.
  kDomid,
  kLink,     ///< The public names in a Xenstore path.
  kVmName,   ///< The suffixes that libxl adds.
  kScript,   ///< The file name of one of Xen's hotplug scripts.
  kImage,    ///< The format before a disk's path.
  kMessage,  ///< A leading error number.
};

/// All three strings are lists, separated by spaces. Paths may have these wildcards:
///
///     DOMID   a domain ID, which is kept
///     CLASS   any name; kept if it is in kDeviceClasses
///     ID      any name; kept if it is a usual device or CPU number
///     ANY     any name; never kept
///
/// A literal name takes precedence over DOMID, and DOMID over the other wildcards.
struct PublicNodes {
  std::string_view directories, keys;
  PublicForm form = PublicForm::kWithheld;
  std::string_view words{};
};

inline constexpr std::string_view kPublicDomain = "/local/domain/DOMID";
inline constexpr std::string_view kPublicDevices =
    "/local/domain/DOMID/device/CLASS/ID /local/domain/DOMID/backend/CLASS/DOMID/ID "
    "/local/domain/DOMID/console /libxl/DOMID/device/CLASS/ID /xenops/domain/DOMID/device/CLASS/ID "
    "/xapi/ANY/private/CLASS/ID /xapi/ANY/hotplug/DOMID/CLASS/ID /xapi/DOMID/private/CLASS/ID "
    "/xapi/DOMID/hotplug/CLASS/ID /local/domain/DOMID/xenserver/device/CLASS/ID";

inline constexpr auto kPublicNodes = std::to_array<PublicNodes>({
    // Devices.
    {kPublicDevices, "state", PublicForm::kWord, "0 1 2 3 4 5 6 7 8"},
    {kPublicDevices,
     "online disconnect removable bootable trusted discard-enable discard-secure request-rx-copy "
     "feature-abs-pointer feature-barrier feature-ctrl-ring feature-discard "
     "feature-dynamic-multicast-control feature-flush-cache feature-gso-tcpv4 feature-gso-tcpv6 "
     "feature-ipv6-csum-offload feature-multicast-control feature-no-csum-offload "
     "feature-persistent feature-raw-pointer feature-rx-copy feature-rx-flip feature-rx-notify "
     "feature-sg feature-split-event-channels feature-xdp-headroom",
     PublicForm::kWord, "0 1"},
    {kPublicDevices, "backend frontend", PublicForm::kLink},
    {kPublicDevices, "domain", PublicForm::kVmName},
    {kPublicDevices, "params", PublicForm::kImage},
    {kPublicDevices, "script", PublicForm::kScript},
    {kPublicDevices, "error hotplug-error", PublicForm::kMessage},
    {kPublicDevices, "hotplug-status hotplug", PublicForm::kWord, "connected error busy online"},
    {kPublicDevices, "device-type", PublicForm::kWord, "disk cdrom"},
    {kPublicDevices, "mode", PublicForm::kWord, "r w r! w! !"},
    {kPublicDevices, "protocol", PublicForm::kWord, "x86_32-abi x86_64-abi arm-abi vt100"},
    {kPublicDevices, "shutdown-request", PublicForm::kWord, "normal force"},
    {kPublicDevices, "type backend-kind", PublicForm::kWord,
     "vif vif_ioemu phy file tap qdisk vbd vbd3 ioemu xenconsoled"},
    {kPublicDevices,
     "backend-id bridge dev discard-alignment discard-granularity event-channel event-channel-rx "
     "event-channel-tx feature-max-indirect-segments frontend-id handle info ip kthread-pid limit "
     "locking-mode mac max-ring-page-order mtu multi-queue-max-queues multi-queue-num-queues node "
     "output physical-device physical-device-path physical-sector-size port ring-page-order "
     "ring-ref rx-ring-ref sector-size sectors shutdown-done sm-data specification tty tx-ring-ref "
     "rate request-multicast-control tapdisk-pid vdi vif vifname virtual-device xdp-headroom"},
    {kPublicDomain, "error/device/CLASS/ID/error error/backend/CLASS/DOMID/ID/error",
     PublicForm::kMessage},
    // Domains.
    {kPublicDomain, "name", PublicForm::kVmName},
    {kPublicDomain, "vm", PublicForm::kLink},
    {kPublicDomain, "domid target image/device-model-domid", PublicForm::kDomid},
    {kPublicDomain, "control/shutdown action-request", PublicForm::kWord,
     "poweroff halt reboot suspend crash s3 s4"},
    {kPublicDomain,
     "control/feature-balloon control/feature-poweroff control/feature-reboot control/feature-s3 "
     "control/feature-s4 control/feature-suspend control/platform-feature-multiprocessor-suspend "
     "control/platform-feature-xs_reset_watches",
     PublicForm::kWord, "0 1"},
    {kPublicDomain, "cpu/ID/availability", PublicForm::kWord, "online offline"},
    {kPublicDomain, "device-model/DOMID/state device-model/DOMID/command", PublicForm::kWord,
     "running paused save continue"},
    {kPublicDomain, "domain-type", PublicForm::kWord, "pv pvh hvm PV PVH HVM pv-in-pvh"},
    {kPublicDomain,
     "attr control/sysrq data/updated data/vchan/DOMID device/suspend/event-channel "
     "device-model/DOMID/backends/CLASS drivers feature hvmloader/bios image/device-model-pid "
     "memory/dynamic-max memory/dynamic-min memory/static-max memory/target memory/videoram "
     "platform serial/ID/tty store/port store/ring-ref vm-data xenserver"},
    // Toolstacks.
    {"/libxl/DOMID", "type", PublicForm::kWord, "pv pvh hvm PV PVH HVM"},
    {"/libxl/DOMID", "dm-version", PublicForm::kWord, "qemu_xen qemu_xen_traditional"},
    {"/vm/ANY", "name", PublicForm::kVmName},
    {"/vm/ANY", "domains/DOMID", PublicForm::kLink},
    {"/vm/ANY",
     "uuid final-uuid origin-uuid domains/DOMID/create-time image/cmdline image/kernel "
     "image/ostype image/ramdisk memory pool_name rtc/timeoffset start_time"},
    {"/xenops/tasks/DOMID /xenops/tasks/DOMID/CLASS/ID", "cancel shutdown"},
    {"/local", "logconsole/DOMID"},
    {"/tool", "xenstored/domid", PublicForm::kDomid},
});

/// The programs and hotplug scripts whose names are kept. The kernel truncates names to 15 bytes.
inline constexpr std::string_view kPublicPrograms =
    "bash block block-drbd block-dummy block-enbd block-iscsi block-nbd block-tap dash init "
    "libvirtd python python3 qemu-dm qemu-system-i38 qemu-system-x86 sh squeezed sshd sudo systemd "
    "systemd-udevd tapback tapdisk unknown vif vif-bridge vif-nat vif-openvswitch vif-real "
    "vif-route virtxend vscsi vxenstored vxs xapi xcp-rrdd xen-init-dom0 xenconsoled xenguest "
    "xenopsd xenopsd-xc xenstore xenstore-chmod xenstore-exists xenstore-list xenstore-ls "
    "xenstore-read xenstore-rm xenstore-watch xenstore-write xl";
/// Readers recognise other programs by these prefixes, so their placeholders keep them.
inline constexpr std::string_view kPublicProgramPrefixes =
    "libvirtd qemu virtxend xenopsd xenstore";

}  // namespace vxs::xen
