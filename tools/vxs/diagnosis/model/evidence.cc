#include "tools/vxs/diagnosis/model/evidence.hh"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "tools/vxs/diagnosis/model/silence.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"

namespace vxs::diagnosis {
namespace {

/// Returns a finding that ranks after all others with the same verdict.
Finding missing_evidence(const Lifecycle& vm, std::string message) {
  Finding finding = incomplete_finding({vm.until_us, ~Seq{0}, {}, true}, std::move(message));
  finding.hint = kCompleteInputHint;
  return finding;
}

void make_doubtful(Finding& finding) {
  if (finding.verdict != Verdict::kUnknown) {
    finding.headline =
        finding.verdict == Verdict::kFailed ? "may have failed" : "cannot be diagnosed";
    finding.message.insert(0, "the input is partial, but suggests that ");
  }
  finding.verdict = Verdict::kUnknown;
  finding.hint =
      fmt::format("{}{}{}", finding.hint, finding.hint.empty() ? "" : ". ", kCompleteInputHint);
  if (finding.cause == Cause::kWaiting) finding.cause = Cause::kHistoryIncomplete;
}

/// Whether the input shows the state of one end only, and that end is Connected.
bool may_be_connected(const DeviceState& state) {
  return std::min(state.frontend, state.backend) == Xenbus::kAbsent &&
         std::max(state.frontend, state.backend) == Xenbus::kConnected;
}

/// Whether the user may have repaired the VM by detaching a device after its `failure`.
bool may_be_repaired(const Lifecycle& vm, const DeviceRecord& device, const Stamp& failure) {
  if (const auto& detach = device.detach_requested_at) {
    return failure.seq < detach->seq && detach->seq < vm.cutoff.at.seq &&
           detach->actor != device.created_at.actor;
  }
  // A filter that hides the creation of the device would also hide its removal.
  return vm.is_filtered && !device.is_linked && vm.cutoff.at.time_us - failure.time_us > kSecond;
}

/// Whether a failure holds whatever the missing input contains. `device` is null for the VM.
bool is_proven(const Lifecycle& vm, const DeviceRecord* device, const Finding& finding) {
  if (finding.verdict != Verdict::kFailed) return false;
  if (device != nullptr && may_be_repaired(vm, *device, finding.at)) return false;
  // Any guest can write an error node that names another VM's device.
  if (finding.cause == Cause::kBackendError && device != nullptr && device->backend_domid != 0 &&
      !device->is_linked && device->state.backend == Xenbus::kAbsent)
    return false;
  switch (finding.cause) {
    case Cause::kHotplugError:
    case Cause::kQuotaExceeded:
    case Cause::kUnplugRefused:
      return true;
    case Cause::kBackendError:
    case Cause::kFrontendError:  // An error node remains after a successful retry.
      return device != nullptr && std::ranges::any_of(device->steps, &Step::is_error) &&
             !may_be_connected(device->state);
    case Cause::kBackendDomainLost:
    case Cause::kPermissionDenied:
    case Cause::kShutdownIgnored:
    case Cause::kShutdownStalled:
    case Cause::kBackendMissing:
    case Cause::kHotplugSilent:
    case Cause::kHotplugTimeout:
    case Cause::kUnplugTimeout:  // These depend only on what followed a recorded change.
      return !vm.is_filtered;
    default:
      return false;
  }
}

/// Reports the last known state of each end.
Finding unproven_device(const Lifecycle& vm, const DeviceRecord& device) {
  const auto describe = [&](Component side) -> std::string_view {
    const auto last = std::ranges::find_if(
        device.steps.rbegin(), device.steps.rend(),
        [&](const DeviceStep& step) { return step.component == side && !step.is_error; });
    return last == device.steps.rend() ? "not shown" : std::string_view(last->text);
  };
  Finding finding = missing_evidence(
      vm, fmt::format("the input is partial. For {}, the frontend is {} and the backend{} is {}",
                      device.name(), describe(Component::kFrontend),
                      device.backend_domid == 0 ? "" : " in " + vm.label_of(device.backend_domid),
                      describe(Component::kBackend)));
  if (device.state.is_connected()) {
    finding.message += ", but later changes may be missing";
  } else if (!may_be_connected(device.state) && !device.state.is_removed()) {
    finding.at = device.steps.back().stamp;
  }
  finding.device = device.name();
  finding.evidence.assign(device.steps.begin(), device.steps.end());
  return finding;
}

void limit_device(const Lifecycle& vm, const DeviceRecord& device, DeviceAssessment& assessment) {
  std::optional<Finding>& finding = assessment.finding;
  const bool has_worked = device.connected_at && assessment.outcome == Outcome::kConnected;
  if (finding ? is_proven(vm, &device, *finding) : has_worked && !vm.is_filtered) return;
  if (finding) {
    make_doubtful(*finding);
  } else {
    finding = unproven_device(vm, device);
  }
  const auto error = std::ranges::find_if(device.steps, &Step::is_error);
  if (error != device.steps.end()) {
    if (finding->message.find(error->text) == std::string::npos)  // Do not quote it twice.
      finding->message += ". It has reported an error: " + error->text;
    finding->is_silence = false;
  }
  assessment.outcome = Outcome::kUnknown;
  assessment.connection_finding = finding;
}

}  // namespace

void limit_to_evidence(const Lifecycle& vm, VmAssessment& assessment,
                       std::span<DeviceAssessment> devices) {
  if (!vm.is_partial) return;
  for (Finding& finding : assessment.findings) {
    if (!is_proven(vm, nullptr, finding)) make_doubtful(finding);
  }
  assessment.start_finding =
      missing_evidence(vm, "the input shows no failure, but it covers only part of this VM");
  bool has_finding = !assessment.findings.empty();
  for (std::size_t i = 0; i < devices.size(); ++i) {
    if (vm.is_current(vm.devices[i])) limit_device(vm, vm.devices[i], devices[i]);
    has_finding = has_finding || devices[i].finding;
  }
  if (!has_finding) assessment.findings.push_back(*assessment.start_finding);
}

}  // namespace vxs::diagnosis
