#include "store/diagnosis/device_rules.hh"

#include <algorithm>
#include <array>
#include <vector>

#include "store/diagnosis/permission.hh"
#include "store/diagnosis/time_limits.hh"
#include "store/history/xen_path.hh"

namespace vxs::diagnosis {
namespace {

using protocol::Access;

std::string state_name(const std::string& state) {
  const std::string_view name = store::xenbus_state(state);
  return name.empty() ? '"' + state + "\" (invalid)" : std::string(name);
}

std::string dom(DomId domid) { return "dom" + std::to_string(domid); }

/// Who serves the back-ends of a class, for a person to look at.
std::string driver_of(std::string_view back_class) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kDrivers{{
      {"vif", "Check that xen-netback is loaded"},
      {"vbd", "Check that xen-blkback is loaded"},
      {"pci", "Check that xen-pciback is loaded"},
      {"vscsi", "Check that xen-scsiback is loaded"},
      {"vtpm", "Check that the vTPM domain is running"},
      {"vbd3", "Check that tapdisk is running"},
  }};
  const auto* const found =
      std::ranges::find(kDrivers, back_class, [](const auto& driver) { return driver.first; });
  return std::string(found == kDrivers.end() ? "Check that the device model is running"
                                             : found->second);
}

bool is_of_kernel(std::string_view back_class) {
  return back_class == "vif" || back_class == "vbd" || back_class == "pci" || back_class == "vscsi";
}

/// "vif-bridge" of "/etc/xen/scripts/vif-bridge".
std::string script_of(const DeviceRecord& device) {
  const std::string_view path = device.key("script");
  const std::string_view name = path.substr(path.rfind('/') + 1);
  return name.empty() ? "the hotplug script" : "hotplug script " + std::string(name);
}

class Rules {
 public:
  Rules(const DeviceRecord& device, const VmFacts& vm) : device_(device), vm_(vm) {
    end_us_ = device.ended ? std::min(device.ended->time_us, vm.end_us) : vm.end_us;
  }

  [[nodiscard]] Finding find() const {
    if (auto said = first_error()) return *std::move(said);
    for (const auto rule : {&Rules::half_made, &Rules::left_over, &Rules::back_end_absent,
                            &Rules::hotplug_pending, &Rules::not_permitted, &Rules::back_end_closed,
                            &Rules::front_end_stuck, &Rules::guest_ended}) {
      if (auto found = (this->*rule)()) return *std::move(found);
    }
    return somebody_silent();
  }

 private:
  [[nodiscard]] Finding event(Cause cause, const Mark& mark, std::string text) const {
    return {cause, device_.name(), std::move(text), mark.time_us, mark.time_us};
  }
  /// Nothing happened since `mark`, and whoever waited would have given up after `limit`.
  [[nodiscard]] Finding silence(Cause cause, const Mark& mark, std::int64_t limit,
                                std::string text) const {
    const std::int64_t patience = mark.time_us + limit;
    Finding finding{cause, device_.name(), std::move(text), std::min(patience, end_us_),
                    mark.time_us};
    if (end_us_ == vm_.life.until_us && patience > end_us_) finding.patience_us = patience;
    return finding;
  }

  // --- what somebody says is wrong -------------------------------------------------

  [[nodiscard]] std::optional<Finding> first_error() const {
    std::vector<Finding> errors;
    if (auto failed = script_error(device_)) errors.push_back(*std::move(failed));
    if (lacks_disk() && device_.key("hotplug-status") == "connected" && device_.hotplug) {
      errors.push_back(event(Cause::kNoImage, *device_.hotplug,
                             script_of(device_) + " found no disk. Check that " +
                                 std::string(device_.key("params")) + " exists"));
    }
    if (device_.back.error) {
      errors.push_back(event(Cause::kBackendError, *device_.back.error,
                             "the backend driver reported an error: " + device_.back.error_text));
    }
    if (device_.front.error) {
      errors.push_back(event(Cause::kFrontendError, *device_.front.error,
                             "the frontend driver reported an error: " + device_.front.error_text));
    }
    const auto first = std::ranges::min_element(errors, {}, &Finding::time_us);
    return first == errors.end() ? std::nullopt : std::optional(*first);
  }

  /// dom0's blkback opens the device that the script names in physical-device.
  [[nodiscard]] bool lacks_disk() const {
    return device_.back_class == "vbd" && device_.key("physical-device").empty();
  }

  // --- what did not happen, in the order of a start --------------------------------

  [[nodiscard]] std::optional<Finding> half_made() const {
    const bool has_front = !device_.front.state.empty();
    if (has_front && !device_.back.state.empty()) return std::nullopt;
    const std::string half = has_front ? "has no backend" : "is incomplete";
    if (device_.ended) {
      return event(Cause::kToolstackGaveUp, *device_.ended,
                   device_.ended->by.name + " removed the device before its setup was complete");
    }
    return event(Cause::kToolstackDied, device_.made,
                 device_.made.by.name + " probably exited or hung during setup: " + device_.name() +
                     ' ' + half);
  }

  [[nodiscard]] std::optional<Finding> left_over() const {
    const End& back = device_.back;
    const End& front = device_.front;
    const bool by_back = (back.is_left_over || back.has_replaced) && !back.was_ready;
    if (!by_back && !front.is_left_over) return std::nullopt;
    const std::string text = std::string("orphaned ") + (by_back ? "backend" : "frontend") +
                             " nodes of an earlier " + dom(vm_.life.domid) +
                             " still existed, so the driver did not reinitialise the device";
    return event(Cause::kLeftOver, device_.made, text);
  }

  [[nodiscard]] std::optional<Finding> back_end_absent() const {
    if (device_.back.was_ready || device_.back.state != "1") return std::nullopt;
    const std::string_view driver = device_.back_class;
    std::string text = "no backend driver claimed the device, so it stayed in Initialising. ";
    text += driver_of(driver);
    if (driver == "qdisk") text += " and that " + std::string(device_.key("params")) + " exists";
    return silence(Cause::kBackendAbsent, device_.back.entered,
                   is_of_kernel(driver) ? kBackendLimit : kDeviceModelLimit, std::move(text));
  }

  [[nodiscard]] std::optional<Finding> hotplug_pending() const {
    const bool has_script = !device_.key("script").empty();
    const bool is_awaited = device_.back_class == "vif"
                                ? has_script || device_.keys.contains("hotplug-status")
                                : lacks_disk() && has_script;
    if (!is_awaited || device_.hotplug || device_.back.state != "2") return std::nullopt;
    const Mark& since = device_.back.entered;
    // libxl runs the script, and kills it at the limit. Only udev's go on while the guest runs.
    const bool is_orphan = !device_.ended && !vm_.guest_wrote &&
                           vm_.toolstack_us <= since.time_us &&
                           vm_.end_us > since.time_us + kHotplugLimit + kGrace;
    if (is_orphan) {
      return event(Cause::kToolstackDied, since,
                   script_of(device_) + " never reported a status, and " + vm_.toolstack +
                       " did not clean up after its " + std::to_string(kHotplugLimit / kSecond) +
                       " s timeout. The toolstack probably exited or hung");
    }
    return silence(Cause::kHotplugHung, since, kHotplugLimit,
                   script_of(device_) + " hung: it reported neither success nor an error");
  }

  [[nodiscard]] std::optional<Finding> not_permitted() const {
    const auto may = [&](const std::vector<protocol::PermEntry>& permissions, Access access) {
      return may_access(vm_.life.domid, vm_.life.incarnation, permissions, access);
    };
    std::string what;
    const End* end = &device_.front;
    if (!may(device_.front.state_permissions, Access::kBoth)) {
      what = "write the frontend state";
    } else if (!may(device_.front.directory_permissions, Access::kBoth)) {
      what = "write to the frontend directory";
    } else if (!may(device_.back.state_permissions, Access::kRead)) {
      what = "read the backend state";
      end = &device_.back;
    } else {
      return std::nullopt;
    }
    const Mark& mark = end->permissions_changed ? *end->permissions_changed : device_.made;
    return event(
        Cause::kNoPermission, mark,
        "the guest cannot " + what + ": the permissions set by " + mark.by.name + " deny access");
  }

  [[nodiscard]] std::optional<Finding> back_end_closed() const {
    const bool is_closed = device_.back.state == "5" || device_.back.state == "6";
    const bool by_guest = is_closing(device_.front.state) &&
                          device_.front.entered.time_us <= device_.back.entered.time_us;
    if (!is_closed || by_guest) return std::nullopt;
    return event(Cause::kBackendError, device_.back.entered,
                 "the backend closed without reporting an error. Check the kernel log of the "
                 "backend domain");
  }

  [[nodiscard]] std::optional<Finding> guest_ended() const {
    const Life& life = vm_.life;
    if (!life.shut_down || life.shutdown == Shutdown::kNone) return std::nullopt;
    if (device_.ended && device_.ended->time_us < life.shut_down->time_us) return std::nullopt;
    const bool has_crashed = life.shutdown == Shutdown::kCrash;
    std::string how = has_crashed ? "the guest crashed" : "the guest shut down";
    if (life.shutdown_reason != "crash") how += " (" + life.shutdown_reason + ")";
    return event(has_crashed ? Cause::kGuestCrashed : Cause::kGuestStopped, *life.shut_down,
                 how + " before the frontend driver connected");
  }

  static bool is_closing(const std::string& state) { return state == "5" || state == "6"; }

  [[nodiscard]] std::optional<Finding> front_end_stuck() const {
    const std::string& state = device_.front.state;
    if (state == "1" || state == "2" || state == "3" || state == "4") return std::nullopt;
    // Some drivers pass through Closed before they begin.
    const auto& end = vm_.life.shut_down;
    if (end && end->time_us < device_.front.entered.time_us + kSecond) return std::nullopt;
    return event(Cause::kFrontendStuck, device_.front.entered,
                 "the frontend is stuck in state " + state_name(state) +
                     "; a driver can only start from Initialising");
  }

  [[nodiscard]] Finding somebody_silent() const {
    const std::string& front = device_.front.state;
    const bool guest_is_next = front == "1" || front == "2" || device_.back.state == "4";
    if (!guest_is_next) {
      return silence(Cause::kBackendSilent, device_.front.entered, kBackendLimit,
                     "the backend did not respond after the frontend entered " + state_name(front));
    }
    const Mark& since = front == "1" ? device_.back.entered : device_.front.entered;
    std::string text = front == "1" ? "the frontend driver never responded"
                                    : "the frontend driver stalled in " + state_name(front);
    if (!vm_.guest_wrote) {
      text += ". The guest has not written to Xenstore, so it may not have booted";
    } else if (vm_.is_hvm) {
      text += ". An HVM guest without PV drivers uses the emulated device instead";
    }
    return silence(Cause::kFrontendSilent, since, kGuestLimit, std::move(text));
  }

  const DeviceRecord& device_;
  const VmFacts& vm_;
  std::int64_t end_us_ = 0;
};

}  // namespace

std::optional<Finding> script_error(const DeviceRecord& device) {
  const std::string_view status = device.key("hotplug-status");
  const std::string reason(device.key("hotplug-error"));
  const bool has_failed = status != "connected" && !(status.empty() && reason.empty());
  if (!device.hotplug || !has_failed) return std::nullopt;
  const std::string text = script_of(device) + (reason.empty() ? " failed without an error message"
                                                               : " failed: " + reason);
  const std::int64_t when = device.hotplug->time_us;
  return Finding{Cause::kHotplugError, device.name(), text, when, when};
}

Finding why_not_connected(const DeviceRecord& device, const VmFacts& vm) {
  return Rules(device, vm).find();
}

bool is_optional(const DeviceRecord& device, const VmFacts& vm) {
  if (device.front.state != "1" || device.front.error || device.back.error) return false;
  const std::string& kind = device.device_class;
  // Linux does not wait for these, and its HVM guests leave CDs and PCI devices to the emulation.
  if (kind == "vkbd" || kind == "vfb" || kind == "console") return true;
  if (kind.starts_with("virtio")) return true;  // no handshake in Xenstore
  return vm.is_hvm && (device.is_cdrom || kind == "pci");
}

}  // namespace vxs::diagnosis
