#include "tools/vxs/diagnosis/rules/device_rules.hh"

#include <algorithm>
#include <array>
#include <vector>

#include "store/history/format/xen_path.hh"
#include "tools/vxs/diagnosis/rules/permission.hh"
#include "tools/vxs/diagnosis/rules/timeouts.hh"

namespace vxs::diagnosis {
namespace {

using protocol::Access;

std::string state_name(const std::string& state) {
  const std::string_view name = store::xenbus_state(state);
  return name.empty() ? '"' + state + "\" (invalid)" : std::string(name);
}

std::string dom(DomId domid) { return "dom" + std::to_string(domid); }

/// Returns a hint that names the driver or process that serves backends of this class.
std::string driver_hint(std::string_view backend_class) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kDrivers{{
      {"vif", "Check that xen-netback is loaded"},
      {"vbd", "Check that xen-blkback is loaded"},
      {"pci", "Check that xen-pciback is loaded"},
      {"vscsi", "Check that xen-scsiback is loaded"},
      {"vtpm", "Check that the vTPM domain is running"},
      {"vbd3", "Check that tapdisk is running"},
  }};
  const auto* const found =
      std::ranges::find(kDrivers, backend_class, [](const auto& driver) { return driver.first; });
  return std::string(found == kDrivers.end() ? "Check that the device model is running"
                                             : found->second);
}

bool is_kernel_backend(std::string_view backend_class) {
  return backend_class == "vif" || backend_class == "vbd" || backend_class == "pci" ||
         backend_class == "vscsi";
}

/// Names the script for a message: "hotplug script vif-bridge" for "/etc/xen/scripts/vif-bridge".
std::string describe_script(const DeviceRecord& device) {
  const std::string_view path = device.backend_value("script");
  const std::string_view name = path.substr(path.rfind('/') + 1);
  return name.empty() ? "the hotplug script" : "hotplug script " + std::string(name);
}

class Rules {
 public:
  Rules(const DeviceRecord& device, const VmFacts& vm) : device_(device), vm_(vm) {
    end_us_ = device.removed_at ? std::min(device.removed_at->time_us, vm.end_us) : vm.end_us;
  }

  [[nodiscard]] Finding first_match() const {
    if (auto reported = first_error()) return *std::move(reported);
    for (const auto rule :
         {&Rules::incomplete_setup, &Rules::orphaned_nodes, &Rules::backend_missing,
          &Rules::hotplug_pending, &Rules::permission_denied, &Rules::backend_closed,
          &Rules::frontend_stuck, &Rules::guest_shut_down}) {
      if (auto found = (this->*rule)()) return *std::move(found);
    }
    return handshake_timeout();
  }

 private:
  [[nodiscard]] Finding event_finding(Cause cause, const Stamp& stamp, std::string text) const {
    return {cause, device_.name(), std::move(text), stamp.time_us, stamp.time_us};
  }
  /// Returns a finding for a device that made no progress after `stamp`. The waiting side times out
  /// after `limit` microseconds.
  [[nodiscard]] Finding timeout_finding(Cause cause, const Stamp& stamp, std::int64_t limit,
                                        std::string text) const {
    const std::int64_t deadline = stamp.time_us + limit;
    Finding finding{cause, device_.name(), std::move(text), std::min(deadline, end_us_),
                    stamp.time_us};
    if (end_us_ == vm_.instance.until_us && deadline > end_us_) finding.deadline_us = deadline;
    return finding;
  }

  // Explicitly reported errors.

  [[nodiscard]] std::optional<Finding> first_error() const {
    std::vector<Finding> errors;
    if (auto failed = script_error(device_)) errors.push_back(*std::move(failed));
    if (lacks_disk() && device_.backend_value("hotplug-status") == "connected" &&
        device_.hotplug_reported_at) {
      errors.push_back(event_finding(Cause::kImageMissing, *device_.hotplug_reported_at,
                                     describe_script(device_) + " found no disk. Check that " +
                                         std::string(device_.backend_value("params")) + " exists"));
    }
    if (device_.backend.error_at) {
      errors.push_back(
          event_finding(Cause::kBackendError, *device_.backend.error_at,
                        "the backend driver reported an error: " + device_.backend.error_text));
    }
    if (device_.frontend.error_at) {
      errors.push_back(
          event_finding(Cause::kFrontendError, *device_.frontend.error_at,
                        "the frontend driver reported an error: " + device_.frontend.error_text));
    }
    const auto first = std::ranges::min_element(errors, {}, &Finding::time_us);
    return first == errors.end() ? std::nullopt : std::optional(*first);
  }

  /// Returns true for a blkback device with no physical-device node. The hotplug script writes that
  /// node to tell blkback which block device to open.
  [[nodiscard]] bool lacks_disk() const {
    return device_.backend_class == "vbd" && device_.backend_value("physical-device").empty();
  }

  // Missing handshake steps, in start-up order.

  [[nodiscard]] std::optional<Finding> incomplete_setup() const {
    const bool has_frontend = !device_.frontend.state.empty();
    if (has_frontend && !device_.backend.state.empty()) return std::nullopt;
    const std::string problem = has_frontend ? "has no backend" : "is incomplete";
    if (device_.removed_at) {
      return event_finding(
          Cause::kToolstackAborted, *device_.removed_at,
          device_.removed_at->actor.name + " removed the device before its setup was complete");
    }
    return event_finding(Cause::kToolstackExited, device_.created_at,
                         device_.created_at.actor.name + " probably exited or hung during setup: " +
                             device_.name() + ' ' + problem);
  }

  [[nodiscard]] std::optional<Finding> orphaned_nodes() const {
    const Endpoint& back = device_.backend;
    const Endpoint& front = device_.frontend;
    const bool is_backend_orphaned = (back.is_orphaned || back.replaced_orphan) && !back.was_ready;
    if (!is_backend_orphaned && !front.is_orphaned) return std::nullopt;
    const std::string text = std::string("orphaned ") +
                             (is_backend_orphaned ? "backend" : "frontend") +
                             " nodes of an earlier " + dom(vm_.instance.domid) +
                             " still existed, so the driver did not reinitialise the device";
    return event_finding(Cause::kOrphanedNodes, device_.created_at, text);
  }

  [[nodiscard]] std::optional<Finding> backend_missing() const {
    if (device_.backend.was_ready || device_.backend.state != "1") return std::nullopt;
    const std::string_view driver = device_.backend_class;
    std::string text = "no backend driver claimed the device, so it stayed in Initialising. ";
    text += driver_hint(driver);
    if (driver == "qdisk")
      text += " and that " + std::string(device_.backend_value("params")) + " exists";
    return timeout_finding(Cause::kBackendMissing, device_.backend.state_entered_at,
                           is_kernel_backend(driver) ? kBackendInitTimeout : kDeviceModelTimeout,
                           std::move(text));
  }

  [[nodiscard]] std::optional<Finding> hotplug_pending() const {
    const bool has_script = !device_.backend_value("script").empty();
    const bool needs_hotplug = device_.backend_class == "vif"
                                   ? has_script || device_.backend_nodes.contains("hotplug-status")
                                   : lacks_disk() && has_script;
    if (!needs_hotplug || device_.hotplug_reported_at || device_.backend.state != "2")
      return std::nullopt;
    const Stamp& since = device_.backend.state_entered_at;
    // libxl runs the script and kills it on timeout, so if libxl did nothing it must have exited or
    // hung. Only scripts started by udev can still be running while the guest runs.
    const bool is_abandoned = !device_.removed_at && !vm_.guest_wrote &&
                              vm_.toolstack_last_change_us <= since.time_us &&
                              vm_.end_us > since.time_us + kHotplugScriptTimeout + kGracePeriod;
    if (is_abandoned) {
      return event_finding(Cause::kToolstackExited, since,
                           describe_script(device_) + " never reported a status, and " +
                               vm_.toolstack + " did not clean up after its " +
                               std::to_string(kHotplugScriptTimeout / kSecond) +
                               " s timeout. The toolstack probably exited or hung");
    }
    return timeout_finding(
        Cause::kHotplugTimeout, since, kHotplugScriptTimeout,
        describe_script(device_) + " hung: it reported neither success nor an error");
  }

  [[nodiscard]] std::optional<Finding> permission_denied() const {
    const auto allows = [&](const std::vector<protocol::PermEntry>& permissions, Access access) {
      return may_access(vm_.instance.domid, vm_.instance.incarnation, permissions, access);
    };
    std::string operation;
    const Endpoint* endpoint = &device_.frontend;
    if (!allows(device_.frontend.state_permissions, Access::kBoth)) {
      operation = "write the frontend state";
    } else if (!allows(device_.frontend.directory_permissions, Access::kBoth)) {
      operation = "write to the frontend directory";
    } else if (!allows(device_.backend.state_permissions, Access::kRead)) {
      operation = "read the backend state";
      endpoint = &device_.backend;
    } else {
      return std::nullopt;
    }
    const Stamp& stamp =
        endpoint->permissions_changed_at ? *endpoint->permissions_changed_at : device_.created_at;
    return event_finding(Cause::kPermissionDenied, stamp,
                         "the guest cannot " + operation + ": the permissions set by " +
                             stamp.actor.name + " deny access");
  }

  [[nodiscard]] std::optional<Finding> backend_closed() const {
    const bool is_closed = device_.backend.state == "5" || device_.backend.state == "6";
    const bool by_guest =
        is_closing(device_.frontend.state) &&
        device_.frontend.state_entered_at.time_us <= device_.backend.state_entered_at.time_us;
    if (!is_closed || by_guest) return std::nullopt;
    return event_finding(
        Cause::kBackendError, device_.backend.state_entered_at,
        "the backend closed without reporting an error. Check the kernel log of the "
        "backend domain");
  }

  [[nodiscard]] std::optional<Finding> guest_shut_down() const {
    const InstanceHistory& instance = vm_.instance;
    if (!instance.shut_down_at || instance.shutdown_kind == Shutdown::kNone) return std::nullopt;
    if (device_.removed_at && device_.removed_at->time_us < instance.shut_down_at->time_us)
      return std::nullopt;
    const bool has_crashed = instance.shutdown_kind == Shutdown::kCrash;
    std::string description = has_crashed ? "the guest crashed" : "the guest shut down";
    if (instance.shutdown_reason != "crash") description += " (" + instance.shutdown_reason + ")";
    return event_finding(has_crashed ? Cause::kGuestCrashed : Cause::kGuestShutdown,
                         *instance.shut_down_at,
                         description + " before the frontend driver connected");
  }

  static bool is_closing(const std::string& state) { return state == "5" || state == "6"; }

  [[nodiscard]] std::optional<Finding> frontend_stuck() const {
    const std::string& state = device_.frontend.state;
    if (state == "1" || state == "2" || state == "3" || state == "4") return std::nullopt;
    // Some drivers pass through Closed before they initialise, so do not blame the frontend if the
    // guest shut down within a second.
    const auto& shutdown = vm_.instance.shut_down_at;
    if (shutdown && shutdown->time_us < device_.frontend.state_entered_at.time_us + kSecond)
      return std::nullopt;
    return event_finding(Cause::kFrontendStuck, device_.frontend.state_entered_at,
                         "the frontend is stuck in state " + state_name(state) +
                             "; a driver can only start from Initialising");
  }

  [[nodiscard]] Finding handshake_timeout() const {
    const std::string& front = device_.frontend.state;
    const bool waits_for_guest = front == "1" || front == "2" || device_.backend.state == "4";
    if (!waits_for_guest) {
      return timeout_finding(
          Cause::kBackendTimeout, device_.frontend.state_entered_at, kBackendInitTimeout,
          "the backend did not respond after the frontend entered " + state_name(front));
    }
    const Stamp& since =
        front == "1" ? device_.backend.state_entered_at : device_.frontend.state_entered_at;
    std::string text = front == "1" ? "the frontend driver never responded"
                                    : "the frontend driver stalled in " + state_name(front);
    if (!vm_.guest_wrote) {
      text += ". The guest has not written to Xenstore, so it may not have booted";
    } else if (vm_.is_hvm) {
      text += ". An HVM guest without PV drivers uses the emulated device instead";
    }
    return timeout_finding(Cause::kFrontendTimeout, since, kGuestDeviceTimeout, std::move(text));
  }

  const DeviceRecord& device_;
  const VmFacts& vm_;
  std::int64_t end_us_ = 0;
};

}  // namespace

std::optional<Finding> script_error(const DeviceRecord& device) {
  const std::string_view status = device.backend_value("hotplug-status");
  const std::string reason(device.backend_value("hotplug-error"));
  const bool has_failed = status != "connected" && !(status.empty() && reason.empty());
  if (!device.hotplug_reported_at || !has_failed) return std::nullopt;
  const std::string text =
      describe_script(device) +
      (reason.empty() ? " failed without an error message" : " failed: " + reason);
  const std::int64_t time_us = device.hotplug_reported_at->time_us;
  return Finding{Cause::kHotplugError, device.name(), text, time_us, time_us};
}

Finding diagnose_unconnected(const DeviceRecord& device, const VmFacts& vm) {
  return Rules(device, vm).first_match();
}

bool is_optional(const DeviceRecord& device, const VmFacts& vm) {
  if (device.frontend.state != "1" || device.frontend.error_at || device.backend.error_at)
    return false;
  const std::string& kind = device.device_class;
  // Linux does not wait for these devices, and Linux HVM guests use emulated CD-ROM and PCI
  // devices.
  if (kind == "vkbd" || kind == "vfb" || kind == "console") return true;
  if (kind.starts_with("virtio")) return true;  // Virtio has no Xenstore handshake.
  return vm.is_hvm && (device.is_cdrom || kind == "pci");
}

}  // namespace vxs::diagnosis
