// The list of node names and values that `vxs report` keeps. It replaces everything else with
// placeholders, so each node that `vxs why` interprets needs a row. A rule that only compares
// values, or tests whether they are empty, needs no more than kWithheld.
//
// The names are those of Xen's public/io headers, hvm_xs_strings.h and xenstore-paths.pandoc, and
// of libxl, xenopsd and its guest agent. A value that could be an address or identify a resource,
// such as a grant reference, an event channel, a PCI address or a disk's size, must stay withheld.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace vxs::xen {

/// The part of a value that may be published.
enum class PublicForm : std::uint8_t {
  kWithheld,
  kWord,      ///< The value, if it is one of PublicNodes::words.
  kWordList,  ///< Likewise, for several words with commas between them.
  kCount,     ///< A number up to 255.
  kSize,      ///< Zero or a power of two, up to 16 MiB.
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
///     NAME#   NAME, which may be empty, and an index up to 255; kept
///
/// The order of precedence is a literal name, NAME#, DOMID, and the other wildcards.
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
/// The frontend of a display, camera or sound card, and its connectors or streams.
inline constexpr std::string_view kPublicStreams =
    "/local/domain/DOMID/device/CLASS/ID /local/domain/DOMID/device/CLASS/ID/# "
    "/local/domain/DOMID/device/CLASS/ID/#/#";

inline constexpr auto kPublicNodes = std::to_array<PublicNodes>({
    // Devices.
    {kPublicDevices, "state state-# vscsi-devs/dev-#/state", PublicForm::kWord,
     "0 1 2 3 4 5 6 7 8"},
    {kPublicDevices,
     "auto-delete be-alloc bootable direct-io-safe discard-enable discard-secure disconnect "
     "feature-abs-pointer feature-barrier feature-ctrl-ring feature-disable-keyboard "
     "feature-disable-pointer feature-discard feature-dynamic-multicast-control "
     "feature-flush-cache feature-gso-tcpv4 feature-gso-tcpv4-prefix feature-gso-tcpv6 "
     "feature-gso-tcpv6-prefix feature-ipv6-csum-offload feature-large-sector-size "
     "feature-multi-touch feature-multicast-control feature-no-csum-offload feature-persistent "
     "feature-protocol-v2 feature-raw-pointer feature-resize feature-rx-copy feature-rx-flip "
     "feature-rx-notify feature-sg feature-smart-poll feature-split-event-channels feature-update "
     "feature-xdp-headroom function-calls grant_usage online opengl removable request-abs-pointer "
     "request-multi-touch request-multicast-control request-raw-pointer request-rx-copy "
     "request-update sdl trusted vnc vncunused",
     PublicForm::kWord, "0 1"},
    {kPublicDevices,
     "handle info max-buffers max-open-files max-page-order max-ring-page-order max-ring-pages "
     "max-rings multi-queue-max-queues multi-queue-num-queues multi-touch-num-contacts num-ports "
     "num-ring-pages num-rings num_devs ring-page-order root_num static-ip-setting/enabled "
     "static-ip-setting/enabled6 static-ip-setting/error-code usb-ver version",
     PublicForm::kCount},
    {kPublicDevices,
     "discard-alignment discard-granularity feature-max-indirect-segments feature-sg-grant limit "
     "physical-sector-size sector-size xdp-headroom",
     PublicForm::kSize},
    {kPublicDevices, "mtu MTU", PublicForm::kWord,
     "0 576 1280 1400 1420 1450 1492 1500 1504 1600 9000 9216 65521 65535"},
    {kPublicDevices, "sectors", PublicForm::kWord, "0"},
    {kPublicDevices, "versions", PublicForm::kWordList, "1 2 3"},
    {kPublicDevices, "opts-#", PublicForm::kWordList,
     "msitranslate=0 msitranslate=1 permissive=0 permissive=1 power_mgmt=0 power_mgmt=1 "
     "rdm_policy=invalid rdm_policy=relaxed rdm_policy=strict"},
    {kPublicDevices, "backend-id frontend-id", PublicForm::kDomid},
    {kPublicDevices, "backend frontend", PublicForm::kLink},
    {kPublicDevices, "domain", PublicForm::kVmName},
    {kPublicDevices, "params", PublicForm::kImage},
    {kPublicDevices, "script", PublicForm::kScript},
    {kPublicDevices, "error hotplug-error static-ip-setting/error-msg", PublicForm::kMessage},
    {kPublicDevices, "hotplug-status hotplug", PublicForm::kWord, "connected error busy online"},
    {kPublicDevices, "device-type", PublicForm::kWord, "disk cdrom floppy"},
    {kPublicDevices, "mode", PublicForm::kWord, "r w r! w! !"},
    {kPublicDevices, "protocol", PublicForm::kWord, "x86_32-abi x86_64-abi arm-abi vt100"},
    {kPublicDevices, "shutdown-request", PublicForm::kWord, "normal force"},
    {kPublicDevices, "type backend-kind sm-data/backend-kind", PublicForm::kWord,
     "vif vif_ioemu phy file tap qdisk vbd vbd3 ioemu xenconsoled pv qusb"},
    {kPublicDevices, "connection output", PublicForm::kWord, "pty socket"},
    {kPublicDevices, "locking-mode", PublicForm::kWord, "locked unlocked disabled"},
    {kPublicDevices, "security_model", PublicForm::kWord, "none"},
    {kPublicDevices, "specification transport", PublicForm::kWord, "xen virtio mmio"},
    {kPublicDevices,
     "base bridge bridge-MAC conn-ring-ref controls ctrl-ring-ref dev dev-# display dp-id "
     "event-channel event-channel-# event-channel-ctrl event-channel-rx event-channel-tx formats "
     "gatewaydev height ip irq key-# kthread-pid mac magic max-files max-space multi-touch-height "
     "multi-touch-width name name-# node page-gref page-ref path pci-op-ref physical-device "
     "physical-device-path port/# queue-#/event-channel queue-#/event-channel-rx "
     "queue-#/event-channel-tx queue-#/ring-ref queue-#/ring-ref# queue-#/rx-ring-ref "
     "queue-#/tx-ring-ref rate ring-ref ring-ref# root-# rx-ring-ref setup-pvs-proxy-rules "
     "setup-vif-rules shutdown-done static-ip-setting/mac tag tapdisk-pid tc-port tty tx-ring-ref "
     "unique-id urb-ring-ref uuid vbd-id vbd3-id vdev-# vdevfn-# vdi vdi-id vif vif-id "
     "vif-ifindex vifname virtual-device vlan vnc-listen vnc-pass vnc-port vncdisplay vnclisten "
     "vncpasswd vscsi-devs/dev-#/p-dev vscsi-devs/dev-#/p-devname vscsi-devs/dev-#/v-dev width "
     "xauthority xenopsd-backend"},
    {kPublicStreams, "channels-max channels-min", PublicForm::kCount},
    {kPublicStreams, "buffer-size", PublicForm::kSize},
    {kPublicStreams, "sample-rates", PublicForm::kWordList,
     "8000 11025 16000 22050 32000 44100 48000 96000 192000"},
    {kPublicStreams,
     "event-channel evt-event-channel evt-ring-ref long-name name req-event-channel req-ring-ref "
     "resolution ring-ref sample-formats short-name unique-id"},
    {kPublicDevices, "#/#/type", PublicForm::kWord, "p c"},
    {kPublicDomain, "error/device/CLASS/ID/error error/backend/CLASS/DOMID/ID/error",
     PublicForm::kMessage},
    // Domains.
    {kPublicDomain, "name", PublicForm::kVmName},
    {kPublicDomain, "vm", PublicForm::kLink},
    {kPublicDomain, "domid target image/device-model-domid", PublicForm::kDomid},
    {kPublicDomain, "control/shutdown action-request", PublicForm::kWord,
     "poweroff halt reboot suspend crash s3 s4"},
    {"/local/domain/DOMID/control",
     "feature-balloon feature-laptop-slate-mode feature-poweroff feature-reboot feature-s3 "
     "feature-s4 feature-shutdown feature-static-ip-setting feature-suspend feature-vcpu-hotplug "
     "has-vendor-device platform-feature-multiprocessor-suspend platform-feature-xs_reset_watches",
     PublicForm::kWord, "0 1"},
    {kPublicDomain,
     "attr/PVAddons/Installed feature/hotplug/CLASS hvmloader/allow-memory-relocate "
     "hvmloader/pci/xen-platform-pci-bar-uc hvmloader/smbios/default_battery libxl/disable_udev",
     PublicForm::kWord, "0 1"},
    {"/local/domain/DOMID/platform",
     "acpi acpi_laptop_slate acpi_s3 acpi_s4 apic hpet nx pae secureboot viridian",
     PublicForm::kWord, "0 1 true false"},
    {kPublicDomain,
     "attr/PVAddons/MajorVersion attr/PVAddons/MinorVersion attr/PVAddons/MicroVersion "
     "platform/cores-per-socket platform/tpm_version platform/vcpu/current platform/vcpu/number",
     PublicForm::kCount},
    {kPublicDomain, "control/laptop-slate-mode", PublicForm::kWord, "laptop slate"},
    {kPublicDomain, "control/sysrq", PublicForm::kWord, "b c e i l m o p s t u w"},
    {kPublicDomain, "hvmloader/bios", PublicForm::kWord, "rombios seabios ovmf OVMF"},
    {kPublicDomain, "platform/device-model", PublicForm::kWord, "qemu_xen qemu_xen_traditional"},
    {kPublicDomain, "cpu/ID/availability", PublicForm::kWord, "online offline"},
    {kPublicDomain,
     "device-model/DOMID/state device-model/DOMID/command device-model/DOMID/qmp-proxy-state",
     PublicForm::kWord, "running paused save continue"},
    {kPublicDomain, "domain-type", PublicForm::kWord, "pv pvh hvm PV PVH HVM pv-in-pvh"},
    {kPublicDomain,
     "data/updated data/vchan/DOMID/ANY/event-channel data/vchan/DOMID/ANY/ring-ref "
     "device-model/DOMID/backends/CLASS device-model/DOMID/qmp-vchan/event-channel "
     "device-model/DOMID/qmp-vchan/ring-ref device/suspend/event-channel drivers/# "
     "image/device-model-pid image/qmp-proxy-pid libxl/DOMID/qdisk-backend-pid messages "
     "platform/generation-id platform/mmio_hole_size platform/timeoffset qemu-pid qemu-pid-signal "
     "rrd serial/ID/limit serial/ID/tty store/port store/ring-ref unique-domain-id vm-data "
     "xenserver/attr"},
    {"/local/domain/DOMID/attr/vif/ID /local/domain/DOMID/attr/eth#",
     "ip ipv4/#/prefix ipv6/#/addr ipv6/#/prefix mac/# name"},
    {"/local/domain/DOMID/bios-strings",
     "baseboard-asset-tag baseboard-location-in-chassis baseboard-manufacturer "
     "baseboard-product-name baseboard-serial-number baseboard-version battery-device-name "
     "battery-manufacturer bios-vendor bios-version enclosure-asset-tag enclosure-manufacturer "
     "enclosure-serial-number oem-# system-manufacturer system-product-name system-serial-number "
     "system-version"},
    {"/local/domain/DOMID/data",
     "meminfo_free meminfo_total os_distro os_majorver os_minorver os_name os_uname pvs_target "
     "service ts"},
    {"/local/domain/DOMID/hvmloader",
     "acpi/address acpi/length generation-id-address smbios/address smbios/length"},
    {"/local/domain/DOMID/memory",
     "dynamic-max dynamic-min initial-reservation initial-target memory-offset reservation-id "
     "static-max target uncooperative videoram"},
    // Toolstacks.
    {"/libxl/DOMID", "type", PublicForm::kWord, "pv pvh hvm PV PVH HVM"},
    {"/libxl/DOMID", "dm-version", PublicForm::kWord, "qemu_xen qemu_xen_traditional"},
    {"/vm/ANY", "name", PublicForm::kVmName},
    {"/vm/ANY", "domains/DOMID", PublicForm::kLink},
    {"/vm/ANY", "image/ostype", PublicForm::kWord, "hvm linux"},
    {"/vm/ANY",
     "uuid final-uuid origin-uuid devices/CLASS/ID domains/DOMID/create-time image/cmdline "
     "image/dm-argv image/kernel image/ramdisk memory pool_name rtc/timeoffset start_time"},
    {"/",
     "libxl/DOMID/remus/netbuf/ID/ifb squeezed/state/xenopsd/ANY/in-transfer "
     "xapi/ANY/private/vdis"},
    {"/xenops/tasks/DOMID /xenops/tasks/DOMID/CLASS/ID", "cancel shutdown"},
    {"/local", "logconsole/DOMID pool/#/name"},
    {"/tool", "xenstored/domid", PublicForm::kDomid},
});

/// The programs and hotplug scripts whose names are kept. The kernel truncates names to 15 bytes.
inline constexpr std::string_view kPublicPrograms =
    "bash block block-drbd block-dummy block-enbd block-iscsi block-nbd block-tap dash init "
    "libvirtd python python3 qemu-dm qemu-system-i38 qemu-system-x86 sh squeezed sshd sudo systemd "
    "systemd-udevd tapback tapdisk unknown vchan-socket-pr vif vif-bridge vif-nat vif-openvswitch "
    "vif-real vif-route virtxend vscsi vxenstored vxs xapi xcp-rrdd xen-init-dom0 "
    "xen-qemu-system xenconsoled xenguest xenopsd xenopsd-xc xenstore xenstore-chmod "
    "xenstore-exists xenstore-list xenstore-ls xenstore-read xenstore-rm xenstore-watch "
    "xenstore-write xl";
/// Readers recognise other programs by these prefixes, so their placeholders keep them.
inline constexpr std::string_view kPublicProgramPrefixes =
    "libvirtd qemu virtxend xenopsd xenstore";

}  // namespace vxs::xen
