#include "store/diagnosis/diagnosis.hh"

#include <algorithm>
#include <array>
#include <tuple>

#include "store/diagnosis/device_record.hh"
#include "store/diagnosis/device_rules.hh"
#include "store/diagnosis/time_limits.hh"

namespace vxs::diagnosis {
namespace {

std::string home_of(const Life& life) { return "/local/domain/" + std::to_string(life.domid); }

/// What several rules ask of the VM.
struct Vm {
  VmFacts facts;
  bool has_console = false;
  bool is_removed = false;                ///< somebody removed its home
  std::optional<Mark> removed{};          ///< when
  std::optional<std::int64_t> stop_us{};  ///< somebody asked it to shut down, or it did so
};

void note(Vm& vm, const NodeChange& change, const std::string& home) {
  VmFacts& facts = vm.facts;
  const Mark& mark = change.mark;
  if (mark.by.domid == facts.life.domid) facts.guest_wrote = true;
  if (facts.toolstack.empty()) facts.toolstack = mark.by.name;
  if (mark.by.name == facts.toolstack) facts.toolstack_us = mark.time_us;
  if (change.path == home) {
    vm.is_removed = !change.value;
    if (vm.is_removed) vm.removed = mark;
  }
  if (!change.path.starts_with(home + '/')) {
    if (change.path.ends_with("/type") && change.path.starts_with("/libxl/")) {
      facts.is_hvm = facts.is_hvm || change.value == "hvm";
    }
    return;
  }
  const std::string_view rest = std::string_view(change.path).substr(home.size() + 1);
  if (rest.starts_with("console/")) vm.has_console = true;
  if (rest.starts_with("hvmloader")) facts.is_hvm = true;
  if (rest == "control/shutdown" && change.value && !change.value->empty() && !vm.stop_us) {
    vm.stop_us = mark.time_us;
  }
}

Vm look_at(const Life& life) {
  Vm vm{.facts = {.life = life, .toolstack = {}, .end_us = life.until_us}};
  const std::string home = home_of(life);
  for (const NodeChange& change : life.changes) note(vm, change, home);
  for (const auto& end : {life.shut_down, life.released}) {
    if (!end) continue;
    vm.facts.end_us = std::min(vm.facts.end_us, end->time_us);
    vm.stop_us = std::min(vm.stop_us.value_or(end->time_us), end->time_us - kShutdownTakes);
  }
  if (vm.is_removed && vm.removed) {
    vm.facts.end_us = std::min(vm.facts.end_us, vm.removed->time_us);
    if (!vm.stop_us) vm.stop_us = vm.removed->time_us - kShutdownTakes;
  }
  return vm;
}

Finding of_vm(Cause cause, std::int64_t time_us, std::string text) {
  return {cause, "", std::move(text), time_us, time_us};
}

/// A toolstack that did not get as far as devices.
std::optional<Finding> toolstack_failure(const Vm& vm, bool has_devices) {
  const VmFacts& facts = vm.facts;
  const Life& life = facts.life;
  if (life.domid == 0 || facts.guest_wrote || facts.toolstack.empty()) return std::nullopt;
  const bool is_introduced = life.introduced || (has_devices && !life.has_records);
  if (is_introduced && (has_devices || vm.has_console)) return std::nullopt;
  const std::string stage = is_introduced ? "before adding devices" : "before starting the guest";
  if (vm.is_removed) {
    return of_vm(Cause::kToolstackGaveUp, vm.removed->time_us,
                 vm.removed->by.name + " destroyed the domain " + stage +
                     ". Check the toolstack's output or log for the reason");
  }
  return of_vm(Cause::kToolstackDied, facts.toolstack_us,
               facts.toolstack + " probably exited or hung " + stage +
                   "; the domain's nodes were not cleaned up");
}

/// A connected device that the VM has no more, though it runs on.
std::optional<Finding> loss_of(const DeviceRecord& device, const Vm& vm) {
  if (!device.lost || (device.ended && device.ended->time_us <= device.lost->time_us)) {
    return std::nullopt;
  }
  const Mark& lost = *device.lost;
  if (vm.stop_us && *vm.stop_us <= lost.time_us) return std::nullopt;
  std::string text = lost.by.name + " closed the device while the VM was running";
  for (const End* const end : {&device.back, &device.front}) {
    if (end->error) text += ": " + end->error_text;
  }
  return Finding{Cause::kDisconnected, device.name(), text, lost.time_us, lost.time_us};
}

/// Nobody removed the nodes of a VM that is gone: who made it was gone before.
void blame_dead_toolstack(Finding& finding, const DeviceRecord& device, const Vm& vm) {
  const Life& life = vm.facts.life;
  const bool is_silence =
      finding.cause == Cause::kFrontendSilent || finding.cause == Cause::kHotplugHung;
  if (!is_silence || !life.released || device.ended ||
      life.until_us < life.released->time_us + kGrace) {
    return;
  }
  finding.cause = Cause::kToolstackDied;
  finding.text = vm.facts.toolstack + " probably exited or hung: the domain was destroyed, but " +
                 device.name() + " was not removed";
}

Device judge(const DeviceRecord& record, const Vm& vm, std::vector<Finding>& findings) {
  Device device;
  device.device_class = record.device_class;
  device.id = record.id;
  device.steps = record.steps;
  if (record.connected) {
    device.connected_us = record.connected->time_us - record.made.time_us;
    device.outcome = Device::Outcome::kConnected;
    const bool lives_on = !vm.stop_us || (record.ended && record.ended->time_us < *vm.stop_us);
    if (record.ended && lives_on) device.outcome = Device::Outcome::kRemoved;
    auto loss = loss_of(record, vm);
    if (!loss && !record.ended) loss = script_error(record);
    if (loss) {
      device.outcome = Device::Outcome::kFailed;
      findings.push_back(*std::move(loss));
    }
  } else if (is_optional(record, vm.facts)) {
    device.outcome = Device::Outcome::kNotNeeded;
  } else {
    Finding finding = why_not_connected(record, vm.facts);
    blame_dead_toolstack(finding, record, vm);
    findings.push_back(std::move(finding));
  }
  return device;
}

}  // namespace

std::string_view cause_name(Cause cause) noexcept {
  constexpr std::array<std::string_view, 16> kNames{
      "left-over",     "toolstack-gave-up", "toolstack-died", "backend-absent",
      "backend-error", "hotplug-error",     "no-image",       "hotplug-hung",
      "no-permission", "frontend-stuck",    "frontend-error", "guest-crashed",
      "guest-stopped", "frontend-silent",   "backend-silent", "disconnected"};
  return kNames[static_cast<std::size_t>(cause)];
}

Diagnosis diagnose(const Life& life) {
  Vm vm = look_at(life);
  const DeviceTable table(life);
  const auto is_used = [](const DeviceRecord& device) { return device.front.was_ready; };
  if (std::ranges::any_of(table.devices(), is_used)) vm.facts.guest_wrote = true;
  Diagnosis diagnosis;
  std::vector<Finding> findings;
  for (const DeviceRecord& record : table.devices()) {
    diagnosis.devices.push_back(judge(record, vm, findings));
  }
  if (auto failure = toolstack_failure(vm, !diagnosis.devices.empty())) {
    findings.push_back(*std::move(failure));
  }
  const auto first = std::ranges::min_element(findings, {}, [](const Finding& each) {
    return std::tuple(each.time_us, each.cause, each.since_us);
  });
  if (first != findings.end()) diagnosis.cause = *first;
  return diagnosis;
}

}  // namespace vxs::diagnosis
