#include "tools/vxs/diagnosis/model/device_record.hh"

#include <algorithm>
#include <array>
#include <ranges>

#include "store/history/format/placeholders.hh"
#include "store/xen/device.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"

namespace vxs::diagnosis {
namespace {

using store::ChangeKind;

/// A guest can change the state of its frontends arbitrarily often.
constexpr std::size_t kMaxDeviceSteps = 64;

Xenbus parse_xenbus(std::string_view value) {
  if (value.starts_with(store::kOmitted) || value == store::kRedacted) return Xenbus::kOmitted;
  return xen::xenbus_state(value).empty() ? Xenbus::kInvalid : static_cast<Xenbus>(value[0] - '0');
}

std::string describe_xenbus(Xenbus state, const std::string& value) {
  if (state == Xenbus::kOmitted) return "not recorded";
  if (state == Xenbus::kInvalid) return "invalid state \"" + value + '"';
  return std::string(xen::xenbus_state(value));
}

std::string_view subject_of(Component component) {
  switch (component) {
    case Component::kFrontend:
      return "frontend";
    case Component::kBackend:
      return "backend";
    case Component::kHotplugScript:
      return "hotplug";
    default:
      return "device";
  }
}

void add_step(DeviceRecord& device, Component component, const Stamp& stamp, std::string text,
              bool is_error = false) {
  if (device.steps.size() == kMaxDeviceSteps) {
    // The guest's steps must not displace the script's last report.
    const auto is_report = [](const DeviceStep& step) {
      return step.component == Component::kHotplugScript;
    };
    auto dropped = device.steps.begin() + kMaxDeviceSteps / 2;
    if (is_report(*dropped) && std::none_of(dropped + 1, device.steps.end(), is_report)) ++dropped;
    device.steps.erase(dropped);
  }
  device.steps.push_back(
      {{stamp, subject_of(component), std::move(text), is_error}, component, device.state});
}

void request_detach(DeviceRecord& device, const Stamp& stamp) {
  if (device.state.is_detaching) return;
  device.state.is_detaching = true;
  device.detach_requested_at = stamp;
  add_step(device, Component::kToolstack, stamp, "detach");
}

void cancel_detach(DeviceRecord& device, const Stamp& stamp) {
  if (!device.state.is_detaching || !device.state.is_connected()) return;
  device.state.is_detaching = false;
  device.detach_requested_at.reset();
  add_step(device, Component::kToolstack, stamp, "online");
}

void set_disabled(DeviceRecord& device, bool is_disabled, const Stamp& stamp) {
  if (device.state.is_disabled == is_disabled) return;
  device.state.is_disabled = is_disabled;
  add_step(device, Component::kToolstack, stamp, is_disabled ? "disabled" : "enabled");
}

/// Whether the backend is Closing because of an error in the current handshake.
bool has_backend_given_up(const DeviceRecord& device) {
  if (device.state.backend != Xenbus::kClosing || device.state.is_detaching) return false;
  for (const DeviceStep& step : device.steps | std::views::reverse) {
    if (step.state.frontend == Xenbus::kInitialising) break;
    if (step.component != Component::kBackend) continue;
    if (step.is_error) return true;
    if (step.state.backend != Xenbus::kClosing) break;
  }
  return false;
}

void set_state(DeviceRecord& device, Component side, const std::string& value, const Stamp& stamp) {
  Xenbus& current = side == Component::kFrontend ? device.state.frontend : device.state.backend;
  const Xenbus state = parse_xenbus(value);
  if (state == current) return;
  // Only a new handshake repairs a fatal error, but netback writes Connected even after one.
  const bool is_false_success = side == Component::kBackend && state == Xenbus::kConnected &&
                                !stamp.is_inferred && has_backend_given_up(device);
  if (!is_false_success) current = state;
  if (side == Component::kBackend) device.state.is_withdrawn = false;
  if (device.state.is_connected() && !device.connected_at) {
    device.state.was_connected = true;
    device.connected_at = stamp;
  }
  add_step(device, side, stamp, describe_xenbus(state, value));
}

/// Returns the script's error report, unless the script has reported success since.
DeviceStep* current_script_error(DeviceRecord& device) {
  const auto last = std::ranges::find(device.steps.rbegin(), device.steps.rend(),
                                      Component::kHotplugScript, &DeviceStep::component);
  return last != device.steps.rend() && last->is_error ? &*last : nullptr;
}

/// Scripts write `hotplug-error` and `hotplug-status` in either order. Only the first failure is
/// recorded: the script fails again when the toolstack runs it to undo its work.
void apply_script_report(DeviceRecord& device, std::string_view key, std::string value,
                         const Stamp& stamp) {
  if (value.empty()) return;
  if (device.state.is_detaching && (value == "connected" || value.starts_with(store::kOmitted)))
    return;
  if (value.starts_with(store::kOmitted)) {  // The script may have succeeded.
    if (key == "hotplug-status" && device.state.backend != Xenbus::kConnected)
      set_state(device, Component::kBackend, value, stamp);
    return;
  }
  std::ranges::replace(value, '\n', ' ');  // The block script wraps its messages.
  DeviceStep* const error = current_script_error(device);
  if (key == "hotplug-status" && value == "connected") {
    if (device.state.script_succeeded && !device.state.is_withdrawn && error == nullptr) return;
    device.state.is_withdrawn = false;
    device.state.script_succeeded = true;
    add_step(device, Component::kHotplugScript, stamp, value);
  } else if (error == nullptr) {
    add_step(device, Component::kHotplugScript, stamp, value, true);
  } else if (key == "hotplug-error" && (error->text == "error" || error->text == "busy")) {
    error->text = value;
  }
}

void apply_backend_value(DeviceRecord& device, std::string_view key, const std::string& value,
                         const Stamp& stamp) {
  if (key == "script") {
    device.script = value;
  } else if (key == "params") {
    device.params = value;
  } else if (key == "type") {
    device.backend_type = value;
  } else if (key == "online") {
    device.is_offline = value == "0";
    if (value == "0") request_detach(device, stamp);
    if (value == "1") cancel_detach(device, stamp);
  } else if (key == "error") {
    if (!value.empty()) add_step(device, Component::kBackend, stamp, value, true);
  } else if (key.starts_with("hotplug-")) {
    if (key == "hotplug-status" && value == "connected") device.script_succeeded_at = stamp;
    apply_script_report(device, key, value, stamp);
  } else if (key.starts_with("physical-device") && !value.empty() && !device.state.has_disk) {
    device.state.has_disk = true;
    if (device.state.backend == Xenbus::kInitWait && current_script_error(device) == nullptr)
      add_step(device, Component::kHotplugScript, stamp, "found disk");
  }
}

void apply_permissions(DeviceRecord& device, const NodeRole& role, const NodeChange& change,
                       const Stamp& stamp) {
  // The daemon removes a destroyed domain from all permissions, which explains no earlier failure.
  if (stamp.actor.is_daemon && !stamp.is_inferred) return;
  const NodePermissions permissions{change.permissions, stamp};
  const bool is_frontend = role.kind == NodeRole::Kind::kFrontend;
  if (role.key == "state") {
    (is_frontend ? device.frontend_state_permissions : device.backend_state_permissions) =
        permissions;
  } else if (is_frontend && role.key.empty()) {
    device.frontend_permissions = permissions;
  }
}

/// Whether the backend waits for a script. blkback only needs the `physical-device` node, which
/// some toolstacks write themselves. tapback stays in Initialising until the script has reported.
bool waits_for_script(const DeviceRecord& device, const DeviceState& state) {
  if (state.script_succeeded || state.was_connected) return false;
  if (state.backend == Xenbus::kInitialising) return device.backend_class == "vbd3";
  if ((device.script.empty() && !device.has_udev_script) || state.backend == Xenbus::kConnected)
    return false;
  return device.backend_class == "vif" || (device.backend_class == "vbd" && !state.has_disk);
}

Wait backend_must(Phase phase, std::string_view action) {
  return {phase, Component::kBackend, action};
}
Wait frontend_must(Phase phase, std::string_view action) {
  return {phase, Component::kFrontend, action};
}

Wait unplug_wait(const DeviceState& state) {
  // No driver reacts to `online` alone.
  if (state.is_connected())
    return {Phase::kUnplug, Component::kToolstack, "close the offline device"};
  // No other state that a guest writes releases a device that it has connected.
  const bool frontend_is_open =
      state.was_connected
          ? state.frontend != Xenbus::kClosed && state.frontend != Xenbus::kAbsent &&
                state.frontend != Xenbus::kOmitted
          : is_active(state.frontend) || state.frontend == Xenbus::kClosing;
  if (state.backend == Xenbus::kClosed || state.backend == Xenbus::kAbsent)
    return {Phase::kUnplug, Component::kToolstack, "remove the device"};
  return frontend_is_open ? frontend_must(Phase::kUnplug, "release the device")
                          : backend_must(Phase::kUnplug, "close the device");
}

/// Either side may start to close. The backend reopens only after the frontend has returned to
/// Initialising. The Windows drivers go through this cycle before every connection.
Wait closing_wait(const DeviceState& state, Phase phase) {
  if (state.frontend == Xenbus::kClosing && is_closing(state.backend))
    return frontend_must(phase, "close the device");
  if (is_closing(state.frontend) && state.backend != Xenbus::kClosed)
    return backend_must(phase, "follow the frontend and close the device");
  if (state.frontend == Xenbus::kInitialising) return backend_must(phase, "reopen the device");
  return frontend_must(phase,
                       is_closing(state.frontend) ? "reopen the device" : "close the device");
}

/// To add or remove a PCI device, the toolstack sets the bus's backend to Reconfiguring. pcifront
/// follows, pciback goes to Reconfigured, and then pcifront and pciback return to Connected.
Wait reconfigure_wait(const DeviceState& state) {
  const bool is_frontends_turn =
      (state.backend == Xenbus::kReconfiguring && state.frontend == Xenbus::kConnected) ||
      (state.backend == Xenbus::kReconfigured && state.frontend == Xenbus::kReconfiguring);
  return {Phase::kReconfigure, is_frontends_turn ? Component::kFrontend : Component::kBackend,
          "reconfigure the device"};
}

std::optional<Wait> next_wait(const DeviceRecord& device, const DeviceState& state) {
  if (state.is_removed()) return std::nullopt;
  if (state.is_detaching) return unplug_wait(state);
  if (state.is_connected()) return std::nullopt;
  if (state.frontend == Xenbus::kAbsent || state.backend == Xenbus::kAbsent)
    return Wait{Phase::kCreation, Component::kToolstack, "create the device"};
  const auto phase = [&](Phase first) { return state.was_connected ? Phase::kReconnect : first; };
  if (state.backend == Xenbus::kInitialising && !waits_for_script(device, state))
    return backend_must(phase(Phase::kBackend), "claim the device");
  if (is_closing(state.frontend) || is_closing(state.backend))
    return closing_wait(state, phase(Phase::kFrontend));
  if (waits_for_script(device, state))
    return Wait{Phase::kHotplugScript, Component::kHotplugScript, "set up the device"};
  if (state.frontend == Xenbus::kInitialising)
    return frontend_must(phase(Phase::kFrontend), "claim the device");
  if (state.frontend == Xenbus::kReconfiguring || state.backend == Xenbus::kReconfiguring ||
      state.backend == Xenbus::kReconfigured) {
    return reconfigure_wait(state);
  }
  const bool frontend_is_ready =
      state.frontend == Xenbus::kInitialised || state.frontend == Xenbus::kConnected;
  return frontend_is_ready && state.backend != Xenbus::kConnected
             ? backend_must(phase(Phase::kFrontend), "connect the device")
             : frontend_must(phase(Phase::kFrontend), "connect the device");
}

}  // namespace

void DeviceRecord::apply(const NodeRole& role, const NodeChange& change, const Stamp& stamp) {
  using Kind = NodeRole::Kind;
  const bool is_frontend = role.kind == Kind::kFrontend || role.kind == Kind::kFrontendError;
  const Component side = is_frontend ? Component::kFrontend : Component::kBackend;
  if (change.kind == ChangeKind::kSetPerms) {
    apply_permissions(*this, role, change, stamp);
  } else if (role.kind == Kind::kFrontendError || role.kind == Kind::kBackendError) {
    if (!change.value.empty()) add_step(*this, side, stamp, change.value, true);
  } else if (role.key == "state") {
    set_state(*this, side, change.value, stamp);
  } else if (role.key == "disconnect") {
    // The guest can write this node too.
    if (stamp.is_inferred || stamp.actor.domid != role.domid)
      set_disabled(*this, change.value == "1", stamp);
  } else if (role.key == "device-type") {
    // A guest must not be able to excuse a device, not even during a gap.
    const bool is_by_toolstack = stamp.is_inferred
                                     ? change.kind == ChangeKind::kCreate
                                     : stamp.actor.domid == 0 || stamp.actor.domid != role.domid;
    if (device_class == "vbd" && is_by_toolstack) is_cdrom = change.value == "cdrom";
  } else if (!is_frontend) {
    apply_backend_value(*this, role.key, change.value, stamp);
  }
}

void DeviceRecord::remove_endpoint(Component side, const Stamp& stamp) {
  Xenbus& current = side == Component::kFrontend ? state.frontend : state.backend;
  if (current == Xenbus::kAbsent) return;
  // xenopsd, and libxl when it uses force, detach a device by removing its frontend. A backend also
  // disappears with its driver domain, which is not a request to detach.
  if (side == Component::kFrontend) request_detach(*this, stamp);
  if (side == Component::kBackend) backend_removed_at = stamp;
  current = Xenbus::kAbsent;
  add_step(*this, side, stamp, "removed");
}

void DeviceRecord::invalidate_frontend(const Stamp& stamp) {
  if (state.frontend == Xenbus::kAbsent || state.frontend == Xenbus::kInvalid) return;
  state.frontend = Xenbus::kInvalid;
  add_step(*this, Component::kFrontend, stamp, "removed");
}

void DeviceRecord::remove_hotplug_status(const Stamp& stamp) {
  was_status_cleared = state.is_detaching;
  if (!state.is_connected() || state.is_detaching || is_cdrom || stamp.is_inferred) return;
  // Some versions of netback remove the node as soon as they have connected.
  if (stamp.time_us - steps.back().stamp.time_us < kReactionTime) return;
  state.is_withdrawn = true;
  add_step(*this, Component::kBackend, stamp, "withdrawn");
}

bool DeviceRecord::lacks_frontend_steps(const DeviceState& at) const {
  return (backend_class == "vif" || backend_class == "vbd") && !at.was_connected &&
         at.frontend == Xenbus::kInitialising && at.backend == Xenbus::kConnected;
}

std::optional<Wait> DeviceRecord::wait_after(std::span<const DeviceStep> history) const {
  auto wait = next_wait(*this, history.back().state);
  for (auto step = history.rbegin(); wait && step != history.rend(); ++step) {
    const auto earlier = next_wait(*this, step->state);
    if (!earlier || earlier->component != wait->component || earlier->action != wait->action) break;
    wait->since = step->stamp;
  }
  return wait;
}

std::span<const DeviceStep> DeviceRecord::steps_before(Seq seq) const {
  return {steps.begin(),
          std::ranges::find_if(steps, [&](const Step& step) { return step.stamp.seq >= seq; })};
}

std::string DeviceRecord::name() const { return xen::device_name(device_class, id); }

bool DeviceRecord::is_served_by_qemu() const {
  return xen::find_device_class(backend_class).is_qemu;
}

}  // namespace vxs::diagnosis
