#include "tools/vxs/diagnosis/model/diagnosis.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "store/base/plural.hh"
#include "tools/vxs/diagnosis/model/disabled_rings.hh"
#include "tools/vxs/diagnosis/model/evidence.hh"
#include "tools/vxs/diagnosis/model/permission.hh"
#include "tools/vxs/diagnosis/model/refusals.hh"
#include "tools/vxs/diagnosis/model/silence.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"
#include "tools/vxs/diagnosis/model/vm_rules.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::diagnosis {
namespace {

bool is_crash(const Finding& finding) {
  return finding.cause == Cause::kGuestCrashed || finding.cause == Cause::kCrashLoop;
}

bool is_refusal(const Finding& finding) {
  return finding.cause == Cause::kQuotaExceeded || finding.cause == Cause::kPermissionDenied;
}

/// Puts the root cause first: failures before doubts and waits, explicit errors before silences,
/// and earlier findings before later ones. A crash comes first, unless the loss of a disk explains
/// it.
void rank_findings(const Lifecycle& vm, std::vector<Finding>& findings) {
  const auto device_of = [&](const Finding& finding) -> const DeviceRecord* {
    const auto found = std::ranges::find(vm.devices.rbegin(), vm.devices.rend(), finding.device,
                                         &DeviceRecord::name);
    return found == vm.devices.rend() ? nullptr : &*found;
  };
  const auto explains_crash = [&](const Finding& finding) {
    const DeviceRecord* const device = device_of(finding);
    const bool is_vital = device == nullptr ? finding.cause == Cause::kDeviceModelFailed
                                            : device->device_class == "vbd" &&
                                                  (device->connected_at || !device->is_hotplugged);
    return is_vital && vm.cutoff.at.time_us - finding.at.time_us < 2 * kBootTime;
  };
  // A device that was never in use cannot have caused a later failure.
  Seq last_failure = 0;
  for (const Finding& finding : findings) {
    if (finding.verdict == Verdict::kFailed) last_failure = std::max(last_failure, finding.at.seq);
  }
  const auto is_earlier_hotplug = [&](const Finding& finding) {
    const DeviceRecord* const device = device_of(finding);
    return device != nullptr && device->is_hotplugged && !device->connected_at &&
           finding.at.seq < last_failure;
  };
  const auto rank = [&](const Finding& finding) {
    const int crash_rank = is_crash(finding) ? 1 : (explains_crash(finding) ? 0 : 2);
    const bool is_teardown =
        !finding.device.empty() && !finding.at.is_inferred && finding.at.seq >= vm.cutoff.at.seq;
    // A duplicate explains no other failure.
    const bool is_duplicate =
        finding.cause == Cause::kDuplicateMac || finding.cause == Cause::kDuplicateUuid;
    return std::tuple(-static_cast<int>(finding.verdict), is_duplicate, is_teardown,
                      vm.has_crashed() ? crash_rank : 0, is_earlier_hotplug(finding),
                      is_crash(finding), finding.is_silence, finding.at.seq);
  };
  std::ranges::stable_sort(findings, {}, rank);
}

/// A toolstack that gives up because of one device interrupts the others.
void drop_consequences(const Lifecycle& vm, std::vector<DeviceAssessment>& devices) {
  const auto is_guess = [](const DeviceAssessment& device) {
    return device.finding && device.finding->cause == Cause::kHotplugSilent;
  };
  const bool has_better_cause = std::ranges::any_of(devices, [&](const DeviceAssessment& device) {
    return device.outcome == Outcome::kFailed && !is_guess(device);
  });
  if (vm.cutoff.kind != Cutoff::Kind::kAborted || !has_better_cause) return;
  for (DeviceAssessment& device : devices) {
    if (is_guess(device)) device = {};
  }
}

/// Removing a device that failed during the start repairs the VM only if the guest runs afterwards.
void keep_failed_start(const Lifecycle& vm, const DeviceRecord& device,
                       DeviceAssessment& assessment) {
  const std::optional<Finding>& finding = assessment.connection_finding;
  if (!finding || finding->verdict != Verdict::kFailed || finding->cause == Cause::kDisconnected ||
      !device.detach_requested_at || device.is_hotplugged || device.connected_at)
    return;
  const bool is_open = vm.cutoff.kind == Cutoff::Kind::kOpen;
  const bool has_lasted =
      vm.cutoff.at.time_us - device.detach_requested_at->time_us > kTeardownTime;
  // An HVM guest without PV drivers never shows that it has started.
  if (vm.guest_started_at ? is_open || has_lasted : vm.is_hvm && has_lasted) return;
  assessment.outcome = Outcome::kFailed;
  assessment.finding = finding;
}

/// A failed removal explains no other failure, so this runs after the rules for the VM.
void add_removal_failure(const Lifecycle& vm, const DeviceRecord& device,
                         DeviceAssessment& assessment) {
  auto failure = find_removal_failure(vm, device);
  if (!failure) return;
  const std::optional<Finding>& earlier = assessment.finding;
  if (failure->is_past || !vm.is_current(device) ||
      (earlier && earlier->at.seq < device.detach_requested_at->seq)) {
    assessment.past_removal_failure = std::move(failure->finding);
  } else {
    assessment.outcome = Outcome::kFailed;
    assessment.finding = std::move(failure->finding);
  }
}

void add_shared_disk(const Lifecycle& vm, const DeviceRecord& device,
                     DeviceAssessment& assessment) {
  const auto shared = std::ranges::find(vm.shared_disks, device.name(), &SharedDisk::device);
  if (shared == vm.shared_disks.end() || !vm.is_current(device)) return;
  const std::string message =
      fmt::format("{} ({}) is also attached for writing to {}, as {}", shared->device,
                  device.params, shared->other_label, shared->other_device);
  if (assessment.outcome == Outcome::kFailed) {
    assessment.finding->message += ". " + message;
    return;
  }
  assessment.outcome = Outcome::kFailed;
  assessment.finding = Finding{.cause = Cause::kDiskShared,
                               .device = shared->device,
                               .headline = "shares a writable disk",
                               .message = message,
                               .hint =
                                   "Unless the guests use a cluster file system, stop one of them "
                                   "or detach the disk now, and then check its file system",
                               .at = device.created_at};
}

void add_duplicates(Diagnosis& diagnosis) {
  const Lifecycle& vm = diagnosis.vm;
  for (const Duplicate& duplicate : vm.duplicates) {
    const bool is_uuid = duplicate.device.empty();
    Finding finding{
        .cause = is_uuid ? Cause::kDuplicateUuid : Cause::kDuplicateMac,
        .device = duplicate.device,
        .headline = is_uuid ? "shares its UUID" : "shares a MAC address",
        .message = fmt::format("{} also has {}", duplicate.other_label, duplicate.identity),
        .hint = fmt::format("Change or remove '{}' in the configuration of the copy, and restart "
                            "that VM",
                            is_uuid ? "uuid" : "mac"),
        .at = vm.created_at};
    if (!is_uuid) {
      const auto device = std::ranges::find(diagnosis.devices, duplicate.device,
                                            [](const Device& each) { return each.record.name(); });
      if (device == diagnosis.devices.end() || device->outcome == Outcome::kFailed) continue;
      std::erase_if(diagnosis.findings,
                    [&](const Finding& each) { return each.device == duplicate.device; });
      device->outcome = Outcome::kFailed;
      finding.at = device->record.created_at;
    }
    diagnosis.findings.push_back(std::move(finding));
  }
}

/// Whether a read that failed or returned an unexpected value could have the same symptoms.
bool may_follow_read(const Lifecycle& vm, const Finding& finding) {
  switch (finding.cause) {
    case Cause::kConsoleMissing:
    case Cause::kBackendMissing:
    case Cause::kBackendError:
    case Cause::kBackendTimeout:
    case Cause::kHotplugSilent:
    case Cause::kHotplugTimeout:
    case Cause::kGuestSilent:
    case Cause::kGuestShutdown:
    case Cause::kFrontendError:
    case Cause::kFrontendStuck:
    case Cause::kFrontendTimeout:
    case Cause::kShutdownIgnored:
      return true;
    case Cause::kToolstackAborted:
    case Cause::kDeviceModelFailed:
      return finding.is_silence;
    case Cause::kDisconnected:  // Only if a driver closed the device.
      return std::ranges::any_of(vm.devices, [&](const DeviceRecord& device) {
        return device.name() == finding.device &&
               std::ranges::any_of(device.steps, [&](const DeviceStep& step) {
                 return step.stamp.seq == finding.at.seq &&
                        (is_closing(step.state.frontend) || is_closing(step.state.backend));
               });
      });
    case Cause::kGuestCrashed:
    case Cause::kCrashLoop:  // Small guests exit if a node is missing.
      return !vm.guest_started_at ||
             std::ranges::any_of(vm.devices, [](const DeviceRecord& device) {
               return !device.connected_at && !device.is_hotplugged && !device.is_cdrom &&
                      (device.device_class == "vbd" || device.device_class == "vif");
             });
    default:
      return false;
  }
}

void complete_hint(const Lifecycle& vm, Finding& finding) {
  if (finding.hint.empty()) finding.hint = "Read " + toolstack_log(vm);
  if (!may_follow_read(vm, finding)) return;
  // A log or dump usually comes from a daemon that cannot write a packet trace.
  finding.hint +=
      vm.has_shutdown_events
          ? ". The history omits reads; to see them, start a packet trace with 'xenstore-control "
            "logfile /var/log/xen/store.pcapng' and repeat the failure (see vxenstored-trace(5))"
          : ". This diagnosis does not cover reads; oxenstored logs them if oxenstored.conf sets "
            "access-log-read-ops, and C xenstored after 'xenstore-control logfile "
            "/var/log/xen/trace.log'";
}

/// A stub domain closes its devices when the guest unplugs the emulated ones.
bool is_closed_by_frontend(const Finding& finding) {
  return finding.cause == Cause::kDisconnected && finding.is_silence;
}

/// The advice for a guest's crash does not apply to a stub domain.
void refer_to_stub_log(const Lifecycle& guest, Finding& finding) {
  const std::string log = device_model_log(guest);
  finding.hint =
      is_crash(finding) ? "Read " + log : finding.hint + ". The stub domain's output is in " + log;
}

/// Adds a finding of the stub domain to those of its guest.
void inherit(Diagnosis& diagnosis, Finding finding) {
  const Lifecycle& vm = diagnosis.vm;
  // The guest's own rules cover the creation of its stub domain, and the loss of a running one.
  if (finding.device.empty() && (!is_crash(finding) || vm.device_model.running_at)) return;
  if (is_closed_by_frontend(finding) || finding.cause == Cause::kWaiting ||
      finding.at.seq >= vm.cutoff.at.seq)
    return;
  finding.headline = fmt::format("depends on stub domain {}, which {}",
                                 vm.label_of(vm.device_model.domid), finding.headline);
  refer_to_stub_log(vm, finding);
  if (finding.cause != Cause::kHistoryIncomplete && !is_refusal(finding))
    finding.cause = Cause::kDeviceModelFailed;
  finding.device.clear();
  diagnosis.findings.push_back(std::move(finding));
}

void note_previous_run(Diagnosis& diagnosis) {
  const Lifecycle& vm = diagnosis.vm;
  if (!vm.previous_run) return;
  const EarlierRun& run = *vm.previous_run;
  diagnosis.notes.push_back(
      fmt::format("the previous instance, dom{}, ended {}{} before this start: {}{}", run.domid,
                  run.stopped_at.is_inferred ? "at least " : "",
                  tools::format_elapsed(vm.created_at.time_us - run.stopped_at.time_us), run.ending,
                  vm.seems_restored ? ". This start is probably a restore" : ""));
}

Device describe_device(const Lifecycle& vm, const DeviceRecord& record,
                       const DeviceAssessment& assessment) {
  Device device{.record = record,
                .outcome = assessment.outcome,
                .wait = assessment.wait,
                .connect_duration_us = {}};
  const auto last_wait = record.wait_after(record.steps);
  device.phase = last_wait ? last_wait->phase : Phase::kConnected;
  if (record.state.is_removed() || vm.ended_at) device.phase = Phase::kRemoved;
  if (device.wait && device.wait->component == Component::kFrontend && !vm.guest_started_at &&
      !record.is_hotplugged) {
    device.wait = {Phase::kGuestBoot, Component::kGuest, "boot", device.wait->since};
    device.phase = Phase::kGuestBoot;
  }
  if (record.connected_at && !record.connected_at->is_inferred && !record.created_at.is_inferred &&
      record.is_linked) {
    // xenopsd adds a migrating VM's network devices before it transfers the memory.
    const Stamp& start = vm.built_at && vm.built_at->seq > record.created_at.seq &&
                                 vm.built_at->seq < record.connected_at->seq
                             ? *vm.built_at
                             : record.created_at;
    // Zero means that the source has only whole seconds.
    if (record.connected_at->time_us > start.time_us)
      device.connect_duration_us = record.connected_at->time_us - start.time_us;
  }
  return device;
}

/// `assessments` has an element for each attachment.
void add_earlier_failures(Diagnosis& diagnosis, std::span<const DeviceAssessment> assessments) {
  const Lifecycle& vm = diagnosis.vm;
  std::map<std::string, Finding> failures;
  for (std::size_t i = 0; i < assessments.size(); ++i) {
    const DeviceAssessment& assessment = assessments[i];
    auto failure = assessment.outcome == Outcome::kRemoved && assessment.connection_finding
                       ? assessment.connection_finding
                       : find_resolved_failure(vm, vm.devices[i]);
    if (assessment.past_removal_failure && (!failure || vm.devices[i].connected_at))
      failure = assessment.past_removal_failure;
    if (failure && failure->verdict == Verdict::kFailed)
      failures[vm.devices[i].name()] = *std::move(failure);
  }
  for (Device& device : diagnosis.devices) {
    const auto found = failures.find(device.record.name());
    if (found == failures.end()) continue;
    Finding& failure = device.earlier_failure.emplace(found->second);
    complete_hint(vm, failure);
    diagnosis.notes.push_back(fmt::format("{} failed earlier (#{}): {}", failure.device,
                                          failure.at.seq, failure.message));
  }
}

/// Notes the last error of each driver of a connected device. Not every error closes the device,
/// and error nodes outlive a reconnection, so a snapshot does not show whether one still applies.
void note_driver_errors(Diagnosis& diagnosis) {
  for (const Device& device : diagnosis.devices) {
    if (device.outcome != Outcome::kConnected) continue;
    std::map<std::string_view, const DeviceStep*> last;
    for (const DeviceStep& step : device.record.steps_before(diagnosis.vm.cutoff.at.seq)) {
      if (step.is_error && step.component == Component::kBackend) last["backend"] = &step;
      if (step.is_error && step.component == Component::kFrontend) last["frontend"] = &step;
    }
    for (const auto& [side, step] : last) {
      if (device.earlier_failure && step->stamp.seq <= device.earlier_failure->at.seq) continue;
      const std::string age =
          step->stamp.is_inferred ? "of unknown age" : fmt::format("(#{})", step->stamp.seq);
      diagnosis.notes.push_back(fmt::format("the {} of {} reported an error {}: {}", side,
                                            device.record.name(), age, step->text));
    }
  }
}

void find_phase(Diagnosis& diagnosis) {
  const Lifecycle& vm = diagnosis.vm;
  // A VM that is starting waits for the device that is furthest behind.
  const Device* slowest = nullptr;
  for (const Device& device : diagnosis.devices) {
    if (device.wait && (slowest == nullptr || device.wait->phase < slowest->wait->phase))
      slowest = &device;
  }
  const bool is_own_wait = diagnosis.wait.has_value();
  if (!is_own_wait && slowest != nullptr) diagnosis.wait = slowest->wait;
  if (vm.has_crashed()) {
    diagnosis.phase = Phase::kCrashed;
  } else if (vm.ended_at) {
    diagnosis.phase = Phase::kStopped;
  } else if (vm.migrated_out_at) {
    diagnosis.phase = Phase::kMigration;
  } else if (is_own_wait || (slowest != nullptr && !slowest->record.is_hotplugged &&
                             slowest->wait->phase <= Phase::kFrontend)) {
    diagnosis.phase = diagnosis.wait->phase;
  }
}

/// Notes the last refusal of each request type, so that those of every start hide no others.
void note_stub_refusals(Diagnosis& diagnosis) {
  const Lifecycle& vm = diagnosis.vm;
  const DomId stub = vm.device_model.domid;
  // Another domain may have the domid later.
  const auto loss = vm.lost_domains.find(stub);
  const Seq end = loss == vm.lost_domains.end() ? vm.cutoff.at.seq : loss->second.at.seq;
  std::map<std::string, const RefusedRequest*> last;
  for (const RefusedRequest& refusal : vm.refusals) {
    if (refusal.stamp.actor.domid == stub && refusal.stamp.seq < end)
      last[refusal.request] = &refusal;
  }
  for (const auto& [request, refusal] : last) {
    diagnosis.notes.push_back(refusal_finding(vm, *refusal).message +
                              (refusal->error == "EPERM" ? ", which is normal for QEMU" : ""));
  }
}

void add_notes(Diagnosis& diagnosis) {
  const Lifecycle& vm = diagnosis.vm;
  // Guests routinely try to read nodes that they may not read.
  std::map<std::string, std::pair<std::uint64_t, const RefusedRequest*>> refusals;
  for (const RefusedRequest& refusal : vm.refusals) {
    const bool is_probe =
        refusal.quota.empty() && (refusal.request == "READ" || refusal.request == "DIRECTORY");
    if (refusal.stamp.actor.domid != vm.domid || is_probe) continue;
    auto& [count, last] = refusals[refusal.quota];
    count += refusal.count;
    last = &refusal;
  }
  for (const auto& [quota, entry] : refusals) {
    const Finding finding = refusal_finding(vm, *entry.second);
    if (std::ranges::count(diagnosis.findings, finding.cause, &Finding::cause) == 0)
      diagnosis.notes.push_back(fmt::format("{}; {} of this kind recorded", finding.message,
                                            plural(entry.first, "refusal")));
  }
  if (vm.omitted_refusals != 0 && diagnosis.verdict() >= Verdict::kUnknown) {
    diagnosis.notes.push_back(
        fmt::format("the history omitted at least {} of this VM or of a domain that serves it",
                    plural(vm.omitted_refusals, "refused request")));
  }
  const auto has = [&](Outcome outcome, std::string_view device_class) {
    return std::ranges::any_of(diagnosis.devices, [&](const Device& device) {
      return device.outcome == outcome && device.record.device_class == device_class;
    });
  };
  if (has(Outcome::kConnected, "vbd") && has(Outcome::kNotNeeded, "vif"))
    diagnosis.notes.emplace_back(
        "the guest has a PV driver for its disk but not for its network card; if it has unplugged "
        "the emulated card, it has no network");
  if (vm.is_hvm && !vm.guest_started_at && !vm.ended_at && diagnosis.findings.empty())
    diagnosis.notes.emplace_back(
        "an HVM guest that is paused or has not booted looks the same as one without PV drivers");
  if (vm.domid != 0 && vm.built_at && !vm.ended_at &&
      !may_access(vm.domid, vm.incarnation, vm.shutdown_permissions.entries,
                  protocol::Access::kBoth))
    diagnosis.notes.emplace_back(
        "the guest cannot write control/shutdown, so it cannot acknowledge a request to shut down "
        "or suspend");
  if (!diagnosis.findings.empty() && !vm.ended_at && vm.anchors.contains(vm.domid) &&
      !vm.exists_now(vm.domid))
    diagnosis.notes.emplace_back(
        "this domain has ended since, so its domid, name and log files may now belong to another "
        "VM");
  if (vm.action_requested_at && vm.action_requested_at->seq < vm.cutoff.at.seq)
    diagnosis.notes.push_back(
        fmt::format("action-request was written (#{}), so xenopsd is to stop the VM; it writes "
                    "that node when QEMU exits",
                    vm.action_requested_at->seq));
  if (vm.has_expired_start)
    diagnosis.notes.push_back(
        fmt::format("older history is missing, so the changes of this VM up to #{} are unknown",
                    vm.created_at.seq));
  if (std::ranges::any_of(vm.gaps, &Gap::has_expired))
    diagnosis.notes.emplace_back("part of the history of this VM is missing, which leaves a gap");
  if (!std::ranges::all_of(vm.gaps, &Gap::has_expired))
    diagnosis.notes.emplace_back(
        "the history of this VM has a gap, so some of its changes may be missing");
}

std::string describe_shutdown(const Lifecycle& vm) {
  if (vm.is_crash_inferred) return "probably crashed";
  switch (vm.shutdown_reason.value_or(ShutdownReason::kNotReported)) {
    case ShutdownReason::kCrash:
      return "crashed";
    case ShutdownReason::kWatchdog:
      return "crashed (watchdog)";
    case ShutdownReason::kPoweroff:
    case ShutdownReason::kNotReported:
      return "shut down";
    case ShutdownReason::kReboot:
      return "rebooted";
    case ShutdownReason::kSuspend:
      return "suspended";
    case ShutdownReason::kSoftReset:
      return "soft reset";
    case ShutdownReason::kUnknown:
      break;
  }
  return fmt::format("shut down ({})", vm.shutdown_word);
}

std::string describe_devices(const Diagnosis& diagnosis) {
  const auto count = [&](Outcome outcome) {
    return static_cast<std::size_t>(
        std::ranges::count(diagnosis.devices, outcome, &Device::outcome));
  };
  const Lifecycle& vm = diagnosis.vm;
  if (diagnosis.is_restricted && count(Outcome::kNotReached) == 0) {
    const std::string subject =
        diagnosis.devices.size() == 1 ? diagnosis.devices.front().record.name() : "these devices";
    if (std::ranges::any_of(diagnosis.devices, [](const Device& device) {
          return device.earlier_failure.has_value();
        }))
      return subject + (count(Outcome::kRemoved) != 0 || vm.ended_at
                            ? " had an earlier failure"
                            : " recovered from an earlier failure");
    return subject + (count(Outcome::kConnected) == diagnosis.devices.size() ? " connected"
                                                                             : " did not fail");
  }
  if (count(Outcome::kNotReached) != 0)
    return vm.guest_started_at ? "its devices had not all connected" : "the guest had not started";
  if (count(Outcome::kConnected) != 0) {
    return fmt::format("all {}devices {}connected",
                       count(Outcome::kNotNeeded) == 0 ? "" : "required ",
                       vm.ended_at ? "had " : "");
  }
  if (count(Outcome::kNotNeeded) != 0 && vm.is_hvm)
    return vm.guest_started_at ? "it uses only emulated devices" : "no sign of PV drivers";
  return count(Outcome::kNotNeeded) == 0 ? "no devices" : "no devices in use";
}

}  // namespace

void Diagnosis::restrict_to(const std::set<std::string>& device_names) {
  is_restricted = true;
  std::erase_if(devices,
                [&](const Device& device) { return !device_names.contains(device.record.name()); });
  // Any finding may explain why a device has not connected.
  const bool is_held_up = std::ranges::any_of(devices, [](const Device& device) {
    return device.outcome == Outcome::kNotReached || device.outcome == Outcome::kWaiting;
  });
  std::erase_if(findings, [&](const Finding& finding) {
    return !is_held_up && finding.cause != Cause::kRingDisabled &&
           !device_names.contains(finding.device);
  });
  // Detaching a failed device repairs the VM, but not the device.
  for (const Device& device : devices) {
    const std::optional<Finding>& failure = device.earlier_failure;
    if (failure && device.outcome == Outcome::kRemoved && !device.record.connected_at)
      findings.push_back(*failure);
  }
  std::ranges::stable_sort(findings, std::greater(), &Finding::verdict);
  std::erase_if(operations, [&](const Operation& operation) {
    return !operation.device.empty() && !device_names.contains(operation.device);
  });
}

void Diagnosis::add_unrecorded_rings(const std::set<DomId>& cut_off) {
  for (const DomId domid : cut_off) {
    if (vm.ended_at || !vm.exists_now(domid) || cut_off_domains.contains(domid)) continue;
    if (domid == vm.domid) {
      add_unrecorded_outage(vm, findings);
    } else {
      notes.push_back("the daemon has disabled the ring of " + vm.label_of(domid));
    }
  }
}

void Diagnosis::excuse_stub_domain(const Diagnosis* guest) {
  const bool has_guest_failed = guest == nullptr || guest->verdict() >= Verdict::kUnknown;
  for (Finding& finding : std::exchange(findings, {})) {
    const auto device = std::ranges::find(devices, finding.device,
                                          [](const Device& each) { return each.record.name(); });
    const bool has_just_closed = finding.cause == Cause::kWaiting && device != devices.end() &&
                                 device->wait && device->wait->phase == Phase::kReconnect &&
                                 device->wait->component == Component::kFrontend;
    if (!has_just_closed && !is_closed_by_frontend(finding)) {
      if (has_guest_failed || finding.verdict != Verdict::kFailed) {
        if (guest != nullptr) refer_to_stub_log(guest->vm, finding);
        findings.push_back(std::move(finding));
        continue;
      }
      notes.push_back(fmt::format("this stub domain {}, which did not affect its guest: {}",
                                  finding.headline, finding.message));
    }
    std::erase_if(operations, [&](const Operation& operation) {
      return operation.device == finding.device && operation.verdict != Verdict::kHealthy;
    });
    if (device == devices.end()) continue;
    device->outcome = Outcome::kNotNeeded;
    device->wait.reset();
  }
  if (findings.empty()) wait.reset();
}

Verdict Diagnosis::verdict() const {
  return findings.empty() ? Verdict::kHealthy : findings.front().verdict;
}

const Finding* Diagnosis::cause() const {
  return findings.empty() || findings.front().cause == Cause::kWaiting ? nullptr : findings.data();
}

VmState Diagnosis::state() const {
  if (vm.migrated_out_at) return VmState::kMigratedOut;
  if (vm.awaits_migration) return vm.ended_at ? VmState::kMigrationFailed : VmState::kMigratingIn;
  if (vm.shut_down_at) return VmState::kShutDown;
  if (vm.ended_by_host_reboot) return VmState::kEndedByHostReboot;
  if (vm.ended_at) return vm.has_shutdown_events ? VmState::kDestroyed : VmState::kStopped;
  if (vm.is_filtered || (vm.is_partial && !vm.guest_started_at)) return VmState::kUnknown;
  const bool is_in_progress = verdict() == Verdict::kInProgress;
  if (phase <= Phase::kFrontend) {
    if (is_in_progress) return VmState::kStarting;
    if (!vm.guest_started_at) return VmState::kNotStarted;
  }
  return phase == Phase::kShutdown && is_in_progress ? VmState::kShuttingDown : VmState::kRunning;
}

std::string Diagnosis::describe_state() const {
  const std::string remains = vm.ended_at ? "" : " (not destroyed)";
  switch (state()) {
    case VmState::kUnknown:
      return "unknown";
    case VmState::kNotStarted:
      return "not started";
    case VmState::kStarting:
      return "starting";
    case VmState::kMigratingIn:
      return "migrating in";
    case VmState::kMigrationFailed:
      return "incoming migration failed";
    case VmState::kShuttingDown:
      return "shutting down";
    case VmState::kMigratedOut:
      return "migrated out" + remains;
    case VmState::kShutDown:
      return describe_shutdown(vm) + remains;
    case VmState::kDestroyed: {
      const std::string remover =
          vm.removed_at && !vm.has_outlived_nodes ? author_or(*vm.removed_at, "") : "";
      return remover.empty() ? "destroyed"
                             : "destroyed by " + remover.substr(0, remover.rfind('['));
    }
    case VmState::kStopped:
      return "stopped";
    case VmState::kEndedByHostReboot:
      return "ended by a host reboot";
    case VmState::kRunning:
      break;
  }
  if (vm.seems_restored) return "running (probably restored)";
  return vm.migrated_in_at ? "running (migrated in)" : "running";
}

std::string Diagnosis::summary() const {
  if (!findings.empty()) return findings.front().headline + ": " + findings.front().message;
  const VmState current = state();
  const bool is_passive =
      current == VmState::kDestroyed || current == VmState::kEndedByHostReboot ||
      (current == VmState::kShutDown && vm.shutdown_reason == ShutdownReason::kSuspend);
  const std::string_view verb = !vm.ended_at ? "is " : (is_passive ? "was " : "");
  return fmt::format("{}{}; {}", verb, describe_state(), describe_devices(*this));
}

EarlierRun Diagnosis::as_earlier_run() const {
  // A log does not record the reason for a shutdown.
  const bool is_suspended =
      vm.shutdown_reason == ShutdownReason::kSuspend ||
      (!vm.has_shutdown_events && !vm.requests.empty() && vm.requests.back().command == "suspend" &&
       vm.requests.back().acknowledged_at);
  EarlierRun run{.domid = vm.domid,
                 .start_seq = vm.created_at.seq,
                 .start_us = vm.created_at.time_us,
                 .stopped_at = vm.cutoff.at,
                 .shutdown_reason = vm.has_crashed() ? ShutdownReason::kCrash : vm.shutdown_reason,
                 .ending = describe_state(),
                 .is_short = vm.is_short_run(),
                 .is_saved = is_suspended && !vm.migrated_out_at};
  if (vm.has_crashed()) return run;
  if (vm.shut_down_at && !is_suspended && !vm.is_partial)
    run.ending += vm.has_stopped_on_request() ? " on request" : " without a request in Xenstore";
  if (verdict() == Verdict::kFailed) run.ending += "; it " + findings.front().headline;
  return run;
}

Diagnosis diagnose(const InstanceHistory& history, std::span<const Finding> stub_findings) {
  Diagnosis diagnosis;
  diagnosis.vm = replay(history);
  const Lifecycle& vm = diagnosis.vm;
  std::vector<DeviceAssessment> devices;
  devices.reserve(vm.devices.size());
  for (const DeviceRecord& device : vm.devices) {
    DeviceAssessment& assessment = devices.emplace_back(assess_device(vm, device));
    keep_failed_start(vm, device, assessment);
    if (!vm.is_current(device))
      assessment = {.outcome = Outcome::kRemoved,
                    .connection_finding = assessment.connection_finding};
  }
  drop_consequences(vm, devices);
  VmAssessment assessment = assess_vm(vm, devices);
  for (std::size_t i = 0; i < devices.size(); ++i)
    add_removal_failure(vm, vm.devices[i], devices[i]);
  for (std::size_t i = 0; i < devices.size(); ++i) add_shared_disk(vm, vm.devices[i], devices[i]);
  limit_to_evidence(vm, assessment, devices);
  diagnosis.operations = find_operations(vm, assessment, devices);
  diagnosis.wait = assessment.wait;
  diagnosis.findings = std::move(assessment.findings);
  for (std::size_t i = 0; i < devices.size(); ++i) {
    if (vm.is_current(vm.devices[i]))
      diagnosis.devices.push_back(describe_device(vm, vm.devices[i], devices[i]));
    if (devices[i].finding) diagnosis.findings.push_back(*std::move(devices[i].finding));
  }
  for (Finding& finding : diagnosis.findings) complete_hint(vm, finding);
  for (const Finding& finding : stub_findings) inherit(diagnosis, finding);
  diagnosis.cut_off_domains = add_disabled_rings(history, vm, diagnosis.findings, diagnosis.notes);
  add_duplicates(diagnosis);
  rank_findings(vm, diagnosis.findings);
  find_phase(diagnosis);
  add_earlier_failures(diagnosis, devices);
  note_driver_errors(diagnosis);
  note_previous_run(diagnosis);
  note_stub_refusals(diagnosis);
  add_notes(diagnosis);
  return diagnosis;
}

}  // namespace vxs::diagnosis
