#include "tools/vxs/diagnosis/rules/diagnosis.hh"

#include <algorithm>
#include <array>
#include <tuple>

#include "tools/vxs/diagnosis/rules/device_record.hh"
#include "tools/vxs/diagnosis/rules/device_rules.hh"
#include "tools/vxs/diagnosis/rules/timeouts.hh"

namespace vxs::diagnosis {
namespace {

std::string domain_path_of(const InstanceHistory& instance) {
  return "/local/domain/" + std::to_string(instance.domid);
}

/// State of the whole VM, shared by several rules.
struct Vm {
  VmFacts facts;
  bool has_console = false;
  bool is_removed = false;            ///< The domain path was removed and not recreated.
  std::optional<Stamp> removed_at{};  ///< The last removal of the domain path.
  /// When a shutdown was requested. If no request was recorded, the earliest time at which the
  /// shutdown may have started.
  std::optional<std::int64_t> shutdown_start_us{};
};

void apply_change(Vm& vm, const NodeChange& change, const std::string& domain_path) {
  VmFacts& facts = vm.facts;
  const Stamp& stamp = change.stamp;
  if (stamp.actor.domid == facts.instance.domid) facts.guest_wrote = true;
  if (facts.toolstack.empty()) facts.toolstack = stamp.actor.name;
  if (stamp.actor.name == facts.toolstack) facts.toolstack_last_change_us = stamp.time_us;
  if (change.path == domain_path) {
    vm.is_removed = !change.value;
    if (vm.is_removed) vm.removed_at = stamp;
  }
  if (!change.path.starts_with(domain_path + '/')) {
    if (change.path.ends_with("/type") && change.path.starts_with("/libxl/")) {
      facts.is_hvm = facts.is_hvm || change.value == "hvm";
    }
    return;
  }
  const std::string_view relative_path =
      std::string_view(change.path).substr(domain_path.size() + 1);
  if (relative_path.starts_with("console/")) vm.has_console = true;
  if (relative_path.starts_with("hvmloader")) facts.is_hvm = true;
  if (relative_path == "control/shutdown" && change.value && !change.value->empty() &&
      !vm.shutdown_start_us) {
    vm.shutdown_start_us = stamp.time_us;
  }
}

Vm collect_vm_state(const InstanceHistory& instance) {
  Vm vm{.facts = {.instance = instance, .toolstack = {}, .end_us = instance.until_us}};
  const std::string domain_path = domain_path_of(instance);
  for (const NodeChange& change : instance.changes) apply_change(vm, change, domain_path);
  for (const auto& event : {instance.shut_down_at, instance.released_at}) {
    if (!event) continue;
    vm.facts.end_us = std::min(vm.facts.end_us, event->time_us);
    vm.shutdown_start_us = std::min(vm.shutdown_start_us.value_or(event->time_us),
                                    event->time_us - kMaxShutdownDuration);
  }
  if (vm.is_removed && vm.removed_at) {
    vm.facts.end_us = std::min(vm.facts.end_us, vm.removed_at->time_us);
    if (!vm.shutdown_start_us) vm.shutdown_start_us = vm.removed_at->time_us - kMaxShutdownDuration;
  }
  return vm;
}

Finding vm_finding(Cause cause, std::int64_t time_us, std::string text) {
  return {cause, "", std::move(text), time_us, time_us};
}

/// Detects a toolstack that stopped before it started the guest or added any device.
std::optional<Finding> toolstack_failure(const Vm& vm, bool has_devices) {
  const VmFacts& facts = vm.facts;
  const InstanceHistory& instance = facts.instance;
  if (instance.domid == 0 || facts.guest_wrote || facts.toolstack.empty()) return std::nullopt;
  if (instance.awaits_migration) {
    if (!vm.is_removed) return std::nullopt;
    return vm_finding(Cause::kToolstackAborted, vm.removed_at->time_us,
                      vm.removed_at->actor.name +
                          " destroyed the domain before the incoming migration completed. Check "
                          "the toolstack's log on both hosts for the reason");
  }
  const bool is_introduced = instance.introduced_at || (has_devices && !instance.has_domain_events);
  if (is_introduced && (has_devices || vm.has_console)) return std::nullopt;
  const std::string stage = is_introduced ? "before adding devices" : "before starting the guest";
  if (vm.is_removed) {
    return vm_finding(Cause::kToolstackAborted, vm.removed_at->time_us,
                      vm.removed_at->actor.name + " destroyed the domain " + stage +
                          ". Check the toolstack's output or log for the reason");
  }
  return vm_finding(Cause::kToolstackExited, facts.toolstack_last_change_us,
                    facts.toolstack + " probably exited or hung " + stage +
                        "; the domain's nodes were not cleaned up");
}

/// Detects a device that was disconnected while the VM kept running.
std::optional<Finding> find_disconnection(const DeviceRecord& device, const Vm& vm) {
  if (!device.disconnected_at ||
      (device.removed_at && device.removed_at->time_us <= device.disconnected_at->time_us)) {
    return std::nullopt;
  }
  const Stamp& disconnected = *device.disconnected_at;
  if (vm.shutdown_start_us && *vm.shutdown_start_us <= disconnected.time_us) return std::nullopt;
  std::string text = disconnected.actor.name + " closed the device while the VM was running";
  for (const Endpoint* const endpoint : {&device.backend, &device.frontend}) {
    if (endpoint->error_at) text += ": " + endpoint->error_text;
  }
  return Finding{Cause::kDisconnected, device.name(), text, disconnected.time_us,
                 disconnected.time_us};
}

/// Attributes a timeout to the toolstack if the domain was destroyed but the device's nodes were
/// never removed. In that case the toolstack had already exited or hung.
void blame_exited_toolstack(Finding& finding, const DeviceRecord& device, const Vm& vm) {
  const InstanceHistory& instance = vm.facts.instance;
  const bool is_timeout =
      finding.cause == Cause::kFrontendTimeout || finding.cause == Cause::kHotplugTimeout;
  if (!is_timeout || !instance.released_at || device.removed_at ||
      instance.until_us < instance.released_at->time_us + kGracePeriod) {
    return;
  }
  finding.cause = Cause::kToolstackExited;
  finding.text = vm.facts.toolstack + " probably exited or hung: the domain was destroyed, but " +
                 device.name() + " was not removed";
}

Device diagnose_device(const DeviceRecord& record, const Vm& vm, std::vector<Finding>& findings) {
  Device device;
  device.device_class = record.device_class;
  device.id = record.id;
  device.steps = record.steps;
  if (record.connected_at) {
    device.connect_duration_us = record.connected_at->time_us - record.created_at.time_us;
    device.outcome = Device::Outcome::kConnected;
    const bool was_running =
        !vm.shutdown_start_us ||
        (record.removed_at && record.removed_at->time_us < *vm.shutdown_start_us);
    if (record.removed_at && was_running) device.outcome = Device::Outcome::kRemoved;
    auto failure = find_disconnection(record, vm);
    if (!failure && !record.removed_at) failure = script_error(record);
    if (failure) {
      device.outcome = Device::Outcome::kFailed;
      findings.push_back(*std::move(failure));
    }
  } else if (is_optional(record, vm.facts)) {
    device.outcome = Device::Outcome::kNotNeeded;
  } else {
    Finding finding = diagnose_unconnected(record, vm.facts);
    // xenopsd adds the network devices before it receives the guest.
    if (finding.cause == Cause::kFrontendTimeout && vm.facts.instance.awaits_migration)
      return device;
    blame_exited_toolstack(finding, record, vm);
    findings.push_back(std::move(finding));
  }
  return device;
}

}  // namespace

std::string_view cause_name(Cause cause) noexcept {
  constexpr std::array<std::string_view, 16> kNames{
      "orphaned_nodes",    "toolstack_aborted", "toolstack_exited", "backend_missing",
      "backend_error",     "hotplug_error",     "image_missing",    "hotplug_timeout",
      "permission_denied", "frontend_stuck",    "frontend_error",   "guest_crashed",
      "guest_shutdown",    "frontend_timeout",  "backend_timeout",  "disconnected"};
  return kNames[static_cast<std::size_t>(cause)];
}

Diagnosis diagnose(const InstanceHistory& instance) {
  Vm vm = collect_vm_state(instance);
  const DeviceTable table(instance);
  const auto is_used = [](const DeviceRecord& device) { return device.frontend.was_ready; };
  if (std::ranges::any_of(table.devices(), is_used)) vm.facts.guest_wrote = true;
  Diagnosis diagnosis;
  std::vector<Finding> findings;
  for (const DeviceRecord& record : table.devices()) {
    diagnosis.devices.push_back(diagnose_device(record, vm, findings));
  }
  if (auto failure = toolstack_failure(vm, !diagnosis.devices.empty())) {
    findings.push_back(*std::move(failure));
  }
  const auto first = std::ranges::min_element(findings, {}, [](const Finding& finding) {
    return std::tuple(finding.time_us, finding.cause, finding.since_us);
  });
  if (first != findings.end()) diagnosis.cause = *first;
  return diagnosis;
}

}  // namespace vxs::diagnosis
