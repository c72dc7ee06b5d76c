#include "tools/vxs/diagnosis/model/device_rules.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ranges>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/model/permission.hh"
#include "tools/vxs/diagnosis/model/refusals.hh"
#include "tools/vxs/diagnosis/model/silence.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::diagnosis {
namespace {

using tools::format_elapsed;

constexpr const char* kFrontendDriver = "the guest's frontend driver";
constexpr const char* kGuestLog = "the guest's console or kernel log";
constexpr const char* kScriptLog = "/var/log/xen/xen-hotplug.log";
constexpr const char* kDevdLog = "/var/log/xen/xldevd.log";

std::string_view frontend_driver(const DeviceRecord& device) {
  return xen::find_device_class(device.device_class).frontend_driver;
}

/// Linux's reports start with an error number: "12 mapping ring".
int error_number(std::string_view report) {
  return parse_integer<int>(consume_until(report, ' ')).value_or(0);
}

std::string with_error_name(const std::string& report) {
  constexpr std::array<std::pair<int, std::string_view>, 11> kNames{{{EPERM, "EPERM"},
                                                                     {ENOENT, "ENOENT"},
                                                                     {EIO, "EIO"},
                                                                     {E2BIG, "E2BIG"},
                                                                     {ENOMEM, "ENOMEM"},
                                                                     {EACCES, "EACCES"},
                                                                     {EBUSY, "EBUSY"},
                                                                     {ENODEV, "ENODEV"},
                                                                     {EINVAL, "EINVAL"},
                                                                     {ENOSPC, "ENOSPC"},
                                                                     {EROFS, "EROFS"}}};
  const auto* const found =
      std::ranges::find(kNames, error_number(report), [](const auto& name) { return name.first; });
  return found == kNames.end() ? report : fmt::format("{} ({})", report, found->second);
}

/// Whether the process that serves the device also started its removal. A log names only the
/// connection, and a boundary hides who served the device.
bool is_detached_by_backend(const DeviceRecord& device) {
  const Stamp& request = *device.detach_requested_at;
  if (request.is_inferred || !device.is_served_by_qemu()) return false;
  if (request.actor.domid == 0 && request.actor.name.find("qemu") != std::string::npos) return true;
  return request.actor != device.created_at.actor &&
         std::ranges::any_of(device.steps_before(request.seq), [&](const DeviceStep& step) {
           return step.component == Component::kBackend && is_active(step.state.backend) &&
                  !step.stamp.is_inferred && step.stamp.actor == request.actor;
         });
}

/// The rules for the steps of a device up to a cutoff.
class DeviceRules {
 public:
  /// REQUIRES: the device has a step before `cutoff`.
  DeviceRules(const Lifecycle& vm, const DeviceRecord& device, Cutoff cutoff)
      : vm_(vm),
        device_(device),
        cutoff_(std::move(cutoff)),
        steps_(device.steps_before(cutoff_.at.seq)),
        state_(steps_.back().state),
        wait_(device.wait_after(steps_)),
        name_(device.name()) {}

  [[nodiscard]] DeviceAssessment assess_connection() const {
    if (stopped_with_backend_domain()) return {Outcome::kConnected};
    if (auto finding = first_match({&DeviceRules::omitted_state, &DeviceRules::backend_domain_lost,
                                    &DeviceRules::script_error, &DeviceRules::out_of_service})) {
      return with(std::move(finding));
    }
    if (!wait_ || closed_for_shutdown()) return {Outcome::kConnected};
    auto refusal = refused_request();
    if (!refusal && is_unused()) return {Outcome::kNotNeeded};
    if (auto finding = permission_denied()) return with(std::move(finding));
    if (refusal) return with(std::move(refusal));
    if (auto finding = driver_error()) return with(explain(std::move(finding)));
    if (lacks_nodes()) return {Outcome::kUnknown};
    if (auto finding = first_match({&DeviceRules::image_missing, &DeviceRules::orphaned_nodes}))
      return with(std::move(finding));
    return with(explain(first_match({&DeviceRules::backend_closed, &DeviceRules::silence})));
  }

  [[nodiscard]] DeviceAssessment assess_detach() const {
    std::optional<Finding> finding;
    // Nothing can close a device whose backend domain is gone.
    if (wait_ && loss_of_backend_domain() == nullptr && !lacks_nodes())
      finding = explain(unplug_finding());
    return finding ? with(std::move(finding)) : DeviceAssessment{Outcome::kRemoved};
  }

  /// Finds the error of a script that ran after the device had been removed.
  [[nodiscard]] DeviceAssessment assess_late_script() const { return with(removal_script_error()); }

  /// Reports that the backend removed the device at the cutoff, although it was still online.
  [[nodiscard]] DeviceAssessment assess_removal_by_backend() const {
    DeviceAssessment result = with(error_finding(
        state_.was_connected ? Cause::kDisconnected : Cause::kBackendError, cutoff_.at,
        fmt::format("{} removed {} without a request, so QEMU probably exited{}", backend_name(),
                    name_, state_.was_connected ? "" : " or could not set it up"),
        silent_backend_hint()));
    if (wait_ && is_emulated() && is_unused()) result.finding->headline = "lost " + name_;
    result.finding->evidence.assign(device_.steps.begin(), device_.steps.end());
    return result;
  }

 private:
  using Rule = std::optional<Finding> (DeviceRules::*)() const;

  [[nodiscard]] std::optional<Finding> first_match(std::initializer_list<Rule> rules) const {
    for (const Rule rule : rules) {
      if (auto finding = (this->*rule)()) return finding;
    }
    return std::nullopt;
  }

  [[nodiscard]] bool is_open() const { return cutoff_.kind == Cutoff::Kind::kOpen; }

  [[nodiscard]] DeviceAssessment with(std::optional<Finding> finding) const {
    DeviceAssessment result{.wait = is_open() ? wait_ : std::nullopt};
    if (!finding) {
      if (is_open()) result.outcome = Outcome::kWaiting;
      if (!is_open() && state_.was_connected) result.outcome = Outcome::kConnected;
      return result;
    }
    if (finding->verdict == Verdict::kFailed && may_follow_expired_cause(*finding)) {
      finding->verdict = Verdict::kUnknown;
      finding->message += ". The original cause may be missing from the history";
    }
    constexpr std::array kOutcomes{Outcome::kConnected, Outcome::kWaiting, Outcome::kUnknown,
                                   Outcome::kFailed};
    result.outcome = kOutcomes[static_cast<std::size_t>(finding->verdict)];
    finding->device = name_;
    if (finding->headline.empty()) finding->headline = headline(finding->verdict);
    add_evidence(*finding);
    result.finding = std::move(finding);
    return result;
  }

  /// Drivers and scripts also give up after a refused request, which leaves no trace in the tree.
  [[nodiscard]] bool may_follow_expired_cause(const Finding& finding) const {
    if (state_.is_detaching && !finding.at.is_inferred) return false;
    if (!is_expired(vm_, device_.created_at) || state_.was_connected ||
        first_driver_error() != nullptr)
      return false;
    const DeviceStep* const closer = first_closing_step();
    if (closer == nullptr) return false;
    if (finding.cause == Cause::kHotplugError) return closer->stamp.is_inferred;
    return finding.is_silence || finding.cause == Cause::kBackendError;
  }

  [[nodiscard]] std::string headline(Verdict verdict) const {
    const auto pick = [&](std::string_view running, std::string_view failed, bool names_device) {
      const std::string object = names_device ? ' ' + name_ : "";
      if (verdict == Verdict::kInProgress) return fmt::format("is {}{}", running, object);
      return fmt::format("{}{}{}", verdict == Verdict::kUnknown ? "may have " : "", failed, object);
    };
    if (state_.is_detaching) return pick("detaching", "failed to detach", true);
    if (wait_ && wait_->phase == Phase::kReconfigure)
      return pick("reconfiguring", "failed to reconfigure", true);
    if (state_.was_connected) return pick("reconnecting", "lost", true);
    if (vm_.is_partial) return pick("connecting", "failed to connect", true);
    if (device_.is_hotplugged) return pick("attaching", "failed to attach", true);
    // libxl does not wait for a script in a driver domain.
    const bool has_started = vm_.guest_started_at || (device_.backend_domid != 0 &&
                                                      state_.backend != Xenbus::kInitialising);
    if (has_started && verdict != Verdict::kInProgress) return pick("", "failed to connect", true);
    return pick("starting", "failed to start", false);
  }

  void add_evidence(Finding& finding) const {
    finding.evidence.assign(steps_.begin(), steps_.end());
    if (!is_open() && finding.is_silence && cutoff_.kind != Cutoff::Kind::kUnknown) {
      if (cutoff_.kind == Cutoff::Kind::kGuestStopped) {
        finding.evidence.push_back({cutoff_.at, "guest", vm_.shutdown_word});
      } else if (cutoff_.at.seq == vm_.cutoff.at.seq) {  // It may start with another device.
        finding.evidence.push_back({cutoff_.at, "domain", "teardown"});
      } else {
        finding.evidence.push_back({cutoff_.at, "device", "removed"});
      }
    }
    const bool is_listed = std::ranges::any_of(
        steps_, [&](const Step& step) { return step.stamp.seq == finding.at.seq; });
    if (is_listed || finding.is_silence) return;
    const auto later = std::ranges::find_if(
        finding.evidence, [&](const Step& step) { return step.stamp.seq > finding.at.seq; });
    const bool is_loss = finding.cause == Cause::kBackendDomainLost;
    finding.evidence.insert(
        later, {finding.at, is_loss ? "domain" : "access", is_loss ? "lost" : "refused", true});
  }

  // Descriptions.

  [[nodiscard]] std::string in_backend_domain() const {
    return device_.backend_domid == 0 ? "" : " in " + vm_.label_of(device_.backend_domid);
  }
  [[nodiscard]] std::string script_name() const {
    const std::string name = device_.script.substr(device_.script.rfind('/') + 1);
    return (name.empty() ? "the hotplug script" : "hotplug script " + name) + in_backend_domain();
  }
  [[nodiscard]] std::string backend_name() const {
    return (device_.is_served_by_qemu() ? "QEMU's backend" : "the backend driver") +
           in_backend_domain();
  }
  [[nodiscard]] std::string backend_log() const {
    if (device_.is_served_by_qemu() && device_.backend_domid == 0) return device_model_log(vm_);
    if (device_.is_served_by_qemu())
      return fmt::format("/var/log/xen/qdisk-{}.log and {}{}", vm_.domid, kDevdLog,
                         in_backend_domain());
    if (device_.backend_class == "vbd3")
      return "the messages of tapback and tapdisk in the system log" + in_backend_domain();
    return "the kernel log (dmesg) of " + vm_.label_of(device_.backend_domid);
  }
  /// A QEMU that was killed logs nothing.
  [[nodiscard]] std::string silent_backend_hint() const {
    const bool may_run = device_.is_served_by_qemu() && !vm_.ended_at;
    return (may_run ? "Check that QEMU is running, and read " : "Read ") + backend_log();
  }
  /// The places to which the script writes its own messages.
  [[nodiscard]] std::string script_log() const {
    if (vm_.toolstack == Lifecycle::Toolstack::kXenopsd && device_.backend_domid == 0)
      return toolstack_log(vm_) + " and the system log (on XCP-ng, daemon.log and user.log)";
    return fmt::format("{} and the system log{}", kScriptLog, in_backend_domain());
  }
  /// Only its caller records that a script could not be executed, was killed or exited silently.
  [[nodiscard]] std::string silent_script_log() const {
    if (device_.backend_domid != 0) return fmt::format("{}, {}", kDevdLog, script_log());
    if (vm_.toolstack == Lifecycle::Toolstack::kXenopsd) return script_log();
    return fmt::format("{}. The script's own messages are in {}", toolstack_log(vm_), script_log());
  }

  // Explicit errors.

  [[nodiscard]] std::optional<Finding> omitted_state() const {
    if (state_.frontend != Xenbus::kOmitted && state_.backend != Xenbus::kOmitted &&
        !device_.lacks_frontend_steps(state_))
      return std::nullopt;
    Finding finding = incomplete_finding(
        steps_.back().stamp, fmt::format("the history omits the state of {}, because its writer "
                                         "exceeded the history quota or the value is redacted",
                                         name_));
    if (vm_.exists_now(vm_.domid)) {
      finding.hint = fmt::format(
          "Run 'xenstore-ls /local/domain/{}/device' to see the current state", vm_.domid);
    }
    return finding;
  }

  [[nodiscard]] const DomainLoss* loss_of_backend_domain() const {
    const auto found = vm_.lost_domains.find(device_.backend_domid);
    const bool is_lost = found != vm_.lost_domains.end() && found->second.at.seq < cutoff_.at.seq;
    return is_lost && device_.backend_domid != 0 ? &found->second : nullptr;
  }

  [[nodiscard]] std::optional<Finding> backend_domain_lost() const {
    const DomainLoss* const loss = loss_of_backend_domain();
    if (loss == nullptr || closed_for_shutdown()) return std::nullopt;
    const std::string domain = vm_.label_of(device_.backend_domid);
    Finding finding = error_finding(
        Cause::kBackendDomainLost, loss->at,
        fmt::format("driver domain {}, which serves {}, {}", domain, name_, describe_loss(*loss)),
        fmt::format(
            "{}{}",
            vm_.anchors.contains(device_.backend_domid)
                ? fmt::format("Run 'vxs why {}'", vm_.operand_of(device_.backend_domid))
                : "Read the toolstack's log of the driver domain",
            is_open() ? ". Once the driver domain is running, detach the device and attach it again"
                      : ""));
    if (loss->at.is_inferred) finding.headline = "lost " + name_;
    return finding;
  }

  /// Applies even if the device is connected: the backend may not wait for its script.
  [[nodiscard]] std::optional<Finding> script_error() const {
    const auto reports = steps_ | std::views::reverse;
    const auto last = std::ranges::find(reports, Component::kHotplugScript, &DeviceStep::component);
    if (last == reports.end() || !last->is_error) return std::nullopt;
    // A script also fails if a driver closes the device while it runs.
    if (!last->stamp.is_inferred &&
        (is_closing(last->state.frontend) || is_closing(last->state.backend)))
      return std::nullopt;
    // A gap or boundary does not show whether the error is older than the connection.
    if (vm_.has_times && last->stamp.is_inferred && state_.is_connected()) return std::nullopt;
    if (const auto* const refusal =
            find_refusal(vm_, {device_.backend_domid, device_.created_at, last->stamp, paths()});
        refusal != nullptr && !refusal->path.empty())
      return blame(*refusal);
    const bool has_message = last->text != "error";
    const char* const no_message =
        vm_.is_partial ? "; the input does not show its message" : " without an error message";
    return script_finding(
        *last, fmt::format("failed on {}{}", name_, has_message ? ": " + last->text : no_message),
        fmt::format("Check the configuration of {} against this error", name_));
  }

  /// Names the author of the report if it is the toolstack, which may never have run the script.
  [[nodiscard]] Finding script_finding(const DeviceStep& report, const std::string& failure,
                                       const std::string& check) const {
    const bool is_by_toolstack =
        !report.stamp.is_inferred && report.stamp.actor == vm_.created_at.actor &&
        (vm_.is_created_by_command() || vm_.toolstack != Lifecycle::Toolstack::kXl);
    return error_finding(
        Cause::kHotplugError, report.stamp,
        fmt::format("{}{} {}", is_by_toolstack ? toolstack_name(vm_) + " reported that " : "",
                    script_name(), failure),
        fmt::format("{}, and read {}", check,
                    is_by_toolstack ? silent_script_log() : script_log()));
  }

  /// Returns the steps since the device was last connected, starting with those just before it lost
  /// the connection. Drivers report an error first and then close.
  [[nodiscard]] std::span<const DeviceStep> steps_of_current_attempt() const {
    std::size_t first = steps_.size();
    while (first > 0 && !steps_[first - 1].state.is_connected()) --first;
    const std::int64_t lost_us = first < steps_.size() ? steps_[first].stamp.time_us : 0;
    while (first > 0 && steps_[first - 1].is_error &&
           lost_us - steps_[first - 1].stamp.time_us < kReactionTime) {
      --first;
    }
    return steps_.subspan(first);
  }

  /// A guest that leaves a device to the emulation reports ENODEV. An excerpt may hide its type.
  [[nodiscard]] bool is_declined(const DeviceStep& step) const {
    return step.component == Component::kFrontend && error_number(step.text) == ENODEV &&
           (vm_.is_hvm || vm_.is_partial || !is_essential());
  }

  [[nodiscard]] const DeviceStep* first_driver_error() const {
    for (const DeviceStep& step : steps_of_current_attempt()) {
      if (step.is_error && step.component != Component::kHotplugScript && !is_declined(step))
        return &step;
    }
    return nullptr;
  }

  [[nodiscard]] std::optional<Finding> driver_error() const {
    const DeviceStep* const error = first_driver_error();
    if (error == nullptr) return std::nullopt;
    const bool is_frontend = error->component == Component::kFrontend;
    return error_finding(is_frontend ? Cause::kFrontendError : Cause::kBackendError, error->stamp,
                         fmt::format("{} reported an error on {}: {}",
                                     is_frontend ? kFrontendDriver : backend_name(), name_,
                                     with_error_name(error->text)),
                         "Read " + (is_frontend ? kGuestLog : backend_log()));
  }

  /// Returns the directories of both ends, and those of their error reports.
  [[nodiscard]] std::vector<std::string> paths() const {
    const std::string frontend = xen::frontend_path(vm_.domid, device_.device_class, device_.id);
    const std::string backend =
        xen::backend_path(device_.backend_domid, device_.backend_class, vm_.domid, device_.id);
    return {frontend, backend, xen::error_path(frontend), xen::error_path(backend)};
  }

  [[nodiscard]] DomId domain_of(Component component) const {
    if (component == Component::kToolstack) return 0;
    return component == Component::kFrontend ? vm_.domid : device_.backend_domid;
  }

  /// Describes the end that gave up first, or else the end that must act next.
  [[nodiscard]] Stall stall() const {
    const DeviceStep* const error = first_driver_error();
    const DeviceStep* const last =
        error != nullptr || state_.is_detaching ? error : first_closing_step();
    Stall result{domain_of(wait_->component), wait_->since, cutoff_.at, paths()};
    if (last == nullptr || wait_->component == Component::kToolstack) {
      // A guest cannot act before it runs.
      if (result.domid == vm_.domid && vm_.guest_started_at &&
          vm_.guest_started_at->seq > result.since.seq)
        result.since = *vm_.guest_started_at;
      return result;
    }
    return {domain_of(last->component), shortly_before(last->stamp, device_.created_at), cutoff_.at,
            paths(), error == nullptr ? 0 : error_number(error->text)};
  }

  /// Finds the refusal behind a driver's error or silence.
  [[nodiscard]] std::optional<Finding> explain(std::optional<Finding> symptom) const {
    if (!symptom || symptom->cause == Cause::kGuestSilent) return symptom;
    return with_refusal(vm_, stall(), std::move(symptom));
  }

  /// Whether a refusal on one of the device's nodes had no lasting effect.
  [[nodiscard]] bool is_harmless(const RefusedRequest& refusal) const {
    if (is_routine(refusal)) return true;
    // Access to an end that does not exist is denied, and its domid may have been reused.
    const auto before = device_.steps_before(refusal.stamp.seq);
    const bool was_complete = !before.empty() && before.back().state.frontend != Xenbus::kAbsent &&
                              before.back().state.backend != Xenbus::kAbsent;
    if (!was_complete && (!vm_.is_partial || refusal.request == "READ")) return true;
    const DomId domid = refusal.stamp.actor.domid;
    if (stall().domid == domid) return false;
    // The driver has continued, and the other end has no complaint about a missing node.
    return first_driver_error() == nullptr && first_closing_step() == nullptr &&
           std::ranges::any_of(steps_.subspan(before.size()), [&](const DeviceStep& step) {
             return domain_of(step.component) == domid;
           });
  }

  /// Finds a refusal that proves a failure without waiting for a timeout.
  [[nodiscard]] std::optional<Finding> refused_request() const {
    if (vm_.refusals.empty()) return std::nullopt;
    const Stall stalled = stall();
    const std::int64_t since_us = steps_of_current_attempt().front().stamp.time_us - kReactionTime;
    for (const RefusedRequest& refusal : vm_.refusals) {
      const DomId domid = refusal.stamp.actor.domid;
      const auto is_hit = [&](const std::string& path) {
        return protocol::is_within(refusal.path, path);
      };
      if ((domid == vm_.domid || domid == device_.backend_domid) &&
          refusal.stamp.time_us >= since_us && refusal.stamp.seq >= device_.created_at.seq &&
          refusal.stamp.seq < cutoff_.at.seq && std::ranges::any_of(stalled.paths, is_hit) &&
          !is_harmless(refusal))
        return blame(refusal);
    }
    // A guest that cannot connect its disk crashes before any timeout.
    const bool is_fatal = vm_.has_crashed() && device_.device_class == "vbd" && !device_.is_cdrom &&
                          !state_.was_connected;
    const RefusedRequest* const refusal = is_fatal ? find_refusal(vm_, stalled) : nullptr;
    return refusal == nullptr ? std::nullopt : std::optional(blame(*refusal));
  }

  [[nodiscard]] Finding blame(const RefusedRequest& refusal) const {
    Finding finding = refusal_finding(vm_, refusal);
    finding.message = fmt::format("{} cannot connect because {}", name_, finding.message);
    return finding;
  }

  // States that prove a failure.

  /// Finds a device that does not work although both sides are Connected.
  [[nodiscard]] std::optional<Finding> out_of_service() const {
    if (!state_.is_connected() || (!state_.is_disabled && !state_.is_withdrawn))
      return std::nullopt;
    const auto flag = state_.is_disabled ? &DeviceState::is_disabled : &DeviceState::is_withdrawn;
    std::size_t first = steps_.size() - 1;
    while (first > 0 && steps_[first - 1].state.*flag) --first;
    const Stamp& at = steps_[first].stamp;
    // Either change can be the first step of a teardown.
    if (!is_open() && cutoff_.at.time_us - at.time_us < kReactionTime) return std::nullopt;
    if (!state_.is_disabled) {
      return error_finding(
          Cause::kDisconnected, at,
          fmt::format("the backend of {} was withdrawn: {} removed its hotplug-status", name_,
                      author_or(at, "a client")),
          "Read " + backend_log());
    }
    Finding finding = error_finding(Cause::kDisconnected, at,
                                    fmt::format("{} disabled it by setting its 'disconnect' node",
                                                author_or(at, "the toolstack")),
                                    "Check the locking mode of the VIF and its network, and the "
                                    "carrier of the host's interface");
    finding.headline = "has no link on " + name_;
    return finding;
  }

  [[nodiscard]] std::optional<Finding> image_missing() const {
    const bool lacks_disk = device_.backend_class == "vbd" && state_.script_succeeded &&
                            !state_.was_connected && !device_.state.has_disk && !vm_.is_partial;
    const auto report =
        std::ranges::find(steps_, Component::kHotplugScript, &DeviceStep::component);
    if (!lacks_disk || state_.backend == Xenbus::kConnected || report == steps_.end())
      return std::nullopt;
    return error_finding(Cause::kImageMissing, report->stamp,
                         fmt::format("{} reported success on {}, but provided no disk for {}",
                                     script_name(), name_, device_.params),
                         fmt::format("Check that {} exists{}, and read {}", device_.params,
                                     in_backend_domain(), script_log()));
  }

  [[nodiscard]] std::optional<Finding> orphaned_nodes() const {
    if (!device_.replaced_orphan || wait_->phase != Phase::kBackend) return std::nullopt;
    return judge(
        backend_name(),
        {Cause::kOrphanedNodes, kInitTimeout,
         fmt::format(
             "the backend of {} was left over from an earlier dom{}, and its driver did not "
             "reinitialise it",
             name_, vm_.domid),
         "Run 'vxs vms --orphans', remove the nodes that it lists, and start the VM again"});
  }

  [[nodiscard]] std::optional<Finding> permission_denied() const {
    using protocol::Access;
    struct Requirement {
      const NodePermissions& permissions;
      Access access;
      std::string_view operation;
      bool is_backend = false;
    };
    for (const auto& [permissions, access, operation, is_backend] :
         {Requirement{device_.frontend_state_permissions, Access::kBoth,
                      "write the frontend state"},
          Requirement{device_.frontend_permissions, Access::kBoth,
                      "write to the frontend directory"},
          Requirement{device_.backend_state_permissions, Access::kRead, "read the backend state"},
          Requirement{device_.frontend_state_permissions, Access::kRead, "read the frontend state",
                      true},
          Requirement{device_.backend_state_permissions, Access::kBoth, "write the backend state",
                      true}}) {
      const DomId domid = is_backend ? device_.backend_domid : vm_.domid;
      // A backend's domain may be privileged, so its permissions count only with a refusal.
      if (is_backend && !may_lack_refusal(vm_, {domid, device_.created_at, cutoff_.at, paths()}))
        continue;
      // Outside a transaction, the toolstack may not have set the permissions yet.
      if (wait_->phase == Phase::kCreation || permissions.set_at.seq >= cutoff_.at.seq ||
          may_access(domid, is_backend ? 0 : vm_.incarnation, permissions.entries, access)) {
        continue;
      }
      const std::string author = author_or(permissions.set_at, "");
      // A dump or a boundary has the permissions, but not the change that set them.
      const std::string directory =
          paths()[&permissions == &device_.backend_state_permissions ? 1 : 0];
      const std::string query =
          permissions.set_at.is_inferred
              ? fmt::format("ls -p --at {} {}", permissions.set_at.seq, directory)
              : "log --op perms --vm " + vm_.operand_of(vm_.domid);
      return error_finding(
          Cause::kPermissionDenied, permissions.set_at,
          fmt::format("{} cannot {} of {}: the permissions{} deny access",
                      is_backend ? backend_name() : "the guest", operation, name_,
                      author.empty() ? "" : " set by " + author),
          fmt::format("Run 'vxs {}', and correct the permissions with xenstore-chmod", query));
    }
    return std::nullopt;
  }

  /// Returns the step that started the current closing sequence, or null if neither side is
  /// closing.
  [[nodiscard]] const DeviceStep* first_closing_step() const {
    const DeviceStep* first = nullptr;
    for (const DeviceStep& step : steps_ | std::views::reverse) {
      if (!is_closing(step.state.frontend) && !is_closing(step.state.backend) &&
          step.state.frontend != Xenbus::kInvalid)
        break;
      first = &step;
    }
    return first;
  }

  [[nodiscard]] std::optional<Finding> backend_closed() const {
    const DeviceStep* step = first_closing_step();
    const std::optional<Stamp>& removal = device_.backend_removed_at;
    if (removal && removal->seq < cutoff_.at.seq && state_.backend == Xenbus::kAbsent) {
      return error_finding(
          Cause::kDisconnected, *removal,
          fmt::format("{} removed the backend of {}", author_or(*removal, "a client"), name_),
          fmt::format("Detach {} and attach it again", name_));
    }
    if (step == nullptr || step->component != Component::kBackend) return std::nullopt;
    return error_finding(
        state_.was_connected ? Cause::kDisconnected : Cause::kBackendError, step->stamp,
        fmt::format("{} closed {} without reporting an error", backend_name(), name_),
        "Read " + backend_log());
  }

  // States that are not failures.

  /// When a host shuts down, a driver domain may stop just before its clients.
  [[nodiscard]] bool stopped_with_backend_domain() const {
    const DomainLoss* const loss = loss_of_backend_domain();
    return loss != nullptr && loss->reason == ShutdownReason::kPoweroff && state_.was_connected &&
           cutoff_.kind == Cutoff::Kind::kGuestStopped && !vm_.has_crashed() &&
           cutoff_.at.time_us - loss->at.time_us < kTeardownTime && first_driver_error() == nullptr;
  }

  /// Linux closes its devices just before it shuts down.
  [[nodiscard]] bool closed_for_shutdown() const {
    const DeviceStep* const step = first_closing_step();
    if (!state_.was_connected || step == nullptr || step->component != Component::kFrontend ||
        first_driver_error() != nullptr)
      return false;
    const bool was_requested = !vm_.requests.empty() && vm_.requests.back().acknowledged_at &&
                               !vm_.requests.back().resumed_at &&
                               vm_.requests.back().requested_at.seq < step->stamp.seq;
    return was_requested ||
           (!is_open() && cutoff_.at.time_us - step->stamp.time_us < kReconnectTime);
  }

  /// Whether the toolstack adds the device without being asked to.
  [[nodiscard]] bool is_implicit() const {
    const std::string& kind = device_.device_class;
    if (vm_.name.ends_with("-dm")) return kind != "vbd" && kind != "vif" && kind != "pci";
    if (vm_.toolstack == Lifecycle::Toolstack::kXenopsd) return kind == "vkbd" || kind == "vfb";
    if (device_.backend_class != "vkbd" || device_.is_hotplugged) return false;
    // An HVM guest gets one keyboard, and so does each framebuffer. An excerpt may hide both.
    return vm_.is_partial || (vm_.is_hvm && device_.id == "0" && device_.backend_domid == 0) ||
           std::ranges::any_of(vm_.devices, [&](const DeviceRecord& other) {
             return other.device_class == "vfb" && other.id == device_.id;
           });
  }

  /// Whether the device is expected to connect, if the guest has any PV drivers.
  [[nodiscard]] bool is_essential() const {
    const std::string& kind = device_.device_class;
    if (device_.is_cdrom || kind == "pci") return !vm_.is_hvm;
    return xen::find_device_class(kind).has_handshake && !is_implicit();
  }

  /// Whether the guest has shown that it needs a device that is not essential.
  [[nodiscard]] bool was_in_use() const {
    const DeviceStep* const closer = first_closing_step();
    // Firmware connects a CD drive that the operating system then leaves to the emulation.
    if (device_.is_cdrom && (closer == nullptr || closer->component != Component::kBackend))
      return false;
    if (was_declined()) return false;
    // A dump does not show whether a closed device was connected before.
    return state_.was_connected || state_.frontend == Xenbus::kConnected ||
           (closer != nullptr && closer->stamp.is_inferred && !vm_.is_hvm);
  }

  [[nodiscard]] bool was_declined() const {
    return std::ranges::any_of(steps_of_current_attempt(), [&](const DeviceStep& step) {
      return step.is_error && is_declined(step);
    });
  }

  /// QEMU emulates the disks and network cards that an HVM guest has when it starts.
  [[nodiscard]] bool is_emulated() const {
    if (!vm_.is_hvm || device_.is_hotplugged) return false;
    return device_.device_class == "vbd" ||
           (device_.device_class == "vif" && device_.backend_type != "vif");
  }

  /// Firmware closes the devices that it used before it starts the operating system.
  [[nodiscard]] bool is_closed_by_firmware() const {
    const bool has_pv_drivers = std::ranges::any_of(vm_.devices, [&](const DeviceRecord& other) {
      const auto steps = other.steps_before(cutoff_.at.seq);
      return !steps.empty() && steps.back().state.is_connected();
    });
    return is_emulated() && !has_pv_drivers &&
           wait_->since.time_us - vm_.last_setup_step().time_us <= kBootTime;
  }

  [[nodiscard]] bool is_unused() const {
    if (first_driver_error() != nullptr) return false;
    if (device_.is_cdrom && device_.params.empty()) return true;
    if (!is_essential() && !was_in_use()) {
      // libxl waits for every kernel backend, whether the guest needs it or not.
      return cutoff_.kind != Cutoff::Kind::kAborted || device_.is_served_by_qemu() ||
             wait_->component == Component::kFrontend;
    }
    if (!is_emulated() || wait_->component != Component::kFrontend) return false;
    if (was_declined()) return true;
    if (state_.frontend != Xenbus::kInitialising && state_.frontend != Xenbus::kClosed)
      return false;
    const DeviceStep* const closer = first_closing_step();
    if (closer != nullptr && closer->component == Component::kBackend) return false;
    if (find_refusal(vm_, stall()) != nullptr) return false;
    if ((state_.was_connected || closer != nullptr) && !is_closed_by_firmware()) return false;
    if (vm_.is_start_unfinished()) return false;
    const Stamp boot = vm_.last_setup_step();
    if (!vm_.has_times || boot.is_inferred) return true;
    if (!is_open()) return cutoff_.kind != Cutoff::Kind::kAborted;
    return cutoff_.at.time_us - std::max(boot.time_us, wait_->since.time_us) >= kDriverLoadTime;
  }

  /// Whether the input shows only part of the device.
  [[nodiscard]] bool lacks_nodes() const {
    if (!vm_.is_partial) return false;
    return !device_.is_linked || (wait_ && wait_->phase == Phase::kCreation) ||
           (device_.created_at.is_inferred && state_.backend == Xenbus::kAbsent);
  }

  // Silences.

  [[nodiscard]] std::int64_t waited_us() const { return cutoff_.at.time_us - wait_->since.time_us; }

  [[nodiscard]] std::optional<Finding> judge(const std::string& actor, Silence silence) const {
    return judge_silence(vm_, *wait_, cutoff_, actor, name_, std::move(silence));
  }

  [[nodiscard]] std::optional<Finding> silence() const {
    switch (wait_->component) {
      case Component::kToolstack:
        return toolstack_silence();
      case Component::kHotplugScript:
        return script_silence();
      case Component::kBackend:
        return backend_silence();
      default:
        return frontend_silence();
    }
  }

  [[nodiscard]] std::optional<Finding> toolstack_silence() const {
    const std::string toolstack = author_or(device_.created_at, "the toolstack");
    return judge(
        toolstack,
        {Cause::kToolstackExited, kReactionTime,
         fmt::format("{} created only part of {}, so it probably exited or hung", toolstack, name_),
         "Read " + toolstack_log(vm_)});
  }

  [[nodiscard]] std::optional<Finding> backend_silence() const {
    if (state_.backend != Xenbus::kInitialising) {
      return judge(backend_name(),
                   {Cause::kBackendTimeout, kReactionTime,
                    fmt::format("{} did not {}; the frontend of {} has been waiting for {}",
                                backend_name(), wait_->action, name_, format_elapsed(waited_us())),
                    silent_backend_hint()});
    }
    // libxl starts QEMU after it has added the disks. The rules for the VM judge that stage.
    const bool awaits_qemu = device_.is_served_by_qemu() && device_.backend_domid == 0 &&
                             !vm_.device_model.running_at && !vm_.guest_started_at &&
                             !device_.is_hotplugged;
    if (awaits_qemu) return std::nullopt;
    const bool is_kernel_driver = !device_.is_served_by_qemu() && device_.backend_class != "vbd3";
    return judge(
        backend_name(),
        {Cause::kBackendMissing, is_kernel_driver ? kInitTimeout : kDeviceModelTimeout,
         fmt::format("no backend driver{} claimed {}, which stayed in Initialising",
                     in_backend_domain(), name_),
         fmt::format(
             "Check that {}{}{}", xen::find_device_class(device_.backend_class).backend_requirement,
             device_.backend_class == "qdisk" ? ' ' + device_.params : "", in_backend_domain())});
  }

  /// Returns the check that the script can run at all, and its logs.
  [[nodiscard]] std::string silent_script_hint() const {
    const std::string path = device_.script.empty() ? "the script" : device_.script;
    std::string check = path + " exists and is executable";
    if (device_.has_udev_script) {
      check = fmt::format("udev is running{} and has a rule that runs {} for {} backends",
                          in_backend_domain(), path, device_.backend_class);
    } else if (device_.backend_domid != 0) {
      check = fmt::format("'xl devd' (xendriverdomain.service) is running{} and that {} there",
                          in_backend_domain(), check);
    }
    return fmt::format("Check that {}, and read {}", check, silent_script_log());
  }

  /// A silence does not show whether the script failed, hung or was never run.
  [[nodiscard]] std::optional<Finding> script_silence() const {
    Silence result{Cause::kHotplugSilent, kHotplugScriptTimeout,
                   fmt::format("{} never reported on {}", script_name(), name_),
                   silent_script_hint()};
    // xenopsd only waits for a node, with a configurable timeout.
    const bool is_run_by_libxl = !device_.has_udev_script;
    const bool is_late =
        is_run_by_libxl && waited_us() >= kHotplugScriptTimeout - kTimeoutTolerance;
    if (is_run_by_libxl && device_.backend_domid != 0) {
      // libxl does not wait for this script, so the guest runs without the device. Some backends,
      // such as unikernels, run no script.
      if (state_.frontend == Xenbus::kInitialising) result.verdict = Verdict::kUnknown;
    } else if (cutoff_.kind == Cutoff::Kind::kAborted) {
      // The vif script notifies xenopsd, through /xapi, just before it writes hotplug-status.
      const std::optional<Stamp>& success = device_.script_succeeded_at;
      if (!is_run_by_libxl && success && success->time_us - cutoff_.at.time_us < kTimeoutTolerance)
        return std::nullopt;
      result.limit_us = 0;
      // A log may have only whole seconds.
      result.message +=
          fmt::format(", and {} gave up {}",
                      author_or(cutoff_.at, is_run_by_libxl ? "the toolstack" : "xenopsd"),
                      waited_us() == 0 ? "at once" : "after " + format_elapsed(waited_us()));
      if (is_late) {
        result.cause = Cause::kHotplugTimeout;
        result.message += ", so the script probably hung";
        result.hint = fmt::format(
            "Read {}. To see where the script stops, run 'ps axf' during another attempt",
            silent_script_log());
      }
    } else if (is_late && !vm_.guest_started_at && !device_.is_hotplugged &&
               vm_.last_setup_step().seq <= steps_.back().stamp.seq) {
      // libxl would have killed the script and destroyed the domain.
      result.cause = Cause::kToolstackExited;
      result.limit_us += 5 * kSecond;
      result.message += fmt::format(
          ", and {} did not clean up after its 40 s timeout, so it probably exited or hung",
          toolstack_name(vm_));
      result.hint = "Destroy the paused domain, and read " + silent_script_log();
    }
    return judge(script_name(), std::move(result));
  }

  /// GRUB reads its disks while their frontends are only Initialised, and ignores other devices.
  [[nodiscard]] bool is_in_boot_loader() const {
    if (vm_.is_hvm || vm_.has_guest_kernel) return false;
    bool has_open_disk = false;
    for (const DeviceRecord& device : vm_.devices) {
      const auto steps = device.steps_before(cutoff_.at.seq);
      if (steps.empty()) continue;
      const DeviceState& state = steps.back().state;
      if (state.was_connected) return false;
      if (device.device_class == "vbd" && state.frontend == Xenbus::kInitialised &&
          state.backend == Xenbus::kConnected)
        has_open_disk = true;
    }
    return has_open_disk;
  }

  [[nodiscard]] std::optional<Finding> boot_loader_silence() const {
    if (state_.frontend != Xenbus::kInitialised) return std::nullopt;
    auto finding = judge(
        "the guest's kernel",
        {Cause::kGuestSilent, kBootTime,
         fmt::format(
             "the frontend of {} stayed in Initialised for {}, as it does while GRUB uses the disk",
             name_, format_elapsed(waited_us())),
         "Check the guest's console for a boot menu or prompt", Verdict::kUnknown});
    if (finding)
      finding->headline = fmt::format("{} probably in its boot loader", is_open() ? "is" : "was");
    return finding;
  }

  [[nodiscard]] std::optional<Finding> frontend_silence() const {
    if (is_in_boot_loader()) return boot_loader_silence();
    if (wait_->phase == Phase::kReconfigure) {
      return judge(kFrontendDriver,
                   {Cause::kFrontendTimeout, kReconnectTime,
                    fmt::format("{} did not respond when a device was added to or removed from {}",
                                kFrontendDriver, name_),
                    fmt::format("Check that the guest is not paused, and read {}", kGuestLog)});
    }
    const DeviceStep* const closer = first_closing_step();
    if (closer != nullptr || state_.was_connected)
      return closed_frontend(state_.was_connected || closer->stamp.is_inferred);
    if (state_.frontend == Xenbus::kInitialising) return unclaimed_frontend();
    return judge(kFrontendDriver,
                 {Cause::kFrontendTimeout, kReconnectTime,
                  fmt::format("{} stalled while connecting {}", kFrontendDriver, name_),
                  fmt::format("Read {}", kGuestLog)});
  }

  [[nodiscard]] std::optional<Finding> closed_frontend(bool was_used) const {
    std::string message =
        was_used ? fmt::format("the guest disconnected {} and has not reconnected it", name_)
                 : fmt::format("the frontend of {} went to {} without ever connecting", name_,
                               first_closing_step()->text);
    const bool is_early = wait_->since.time_us - vm_.last_setup_step().time_us < kDriverLoadTime;
    if (was_used && is_early && !wait_->since.is_inferred && !device_.is_hotplugged &&
        device_.device_class == "vbd")
      message += ". If a boot loader closed it, the kernel did not start or lacks the driver";
    return judge(
        kFrontendDriver,
        {was_used ? Cause::kDisconnected : Cause::kFrontendStuck,
         is_closed_by_firmware() ? kBootTime : kReconnectTime, std::move(message),
         fmt::format("Read {}, and check that {} is loaded", kGuestLog, frontend_driver(device_))});
  }

  /// Returns how long the guest may take to claim the device, counted from `since_us`, and the
  /// verdict after that time.
  [[nodiscard]] std::pair<std::int64_t, Verdict> claim_limit(std::int64_t since_us) const {
    if (!vm_.guest_started_at) return {2 * kReactionTime, Verdict::kUnknown};
    if (device_.is_hotplugged) return {2 * kReactionTime, Verdict::kFailed};
    if (is_emulated()) return {kBootTime, Verdict::kUnknown};  // is_unused() applies earlier.
    // User space loads the drivers before it starts any agent.
    if (vm_.guest_agent_at) {
      const std::int64_t limit_us =
          vm_.guest_agent_at->time_us - since_us + (is_open() ? kReactionTime : 0);
      return {std::clamp<std::int64_t>(limit_us, 2 * kTimeoutTolerance, kDriverLoadTime),
              Verdict::kFailed};
    }
    const bool is_stopped = !is_open() && !vm_.has_crashed();
    return {is_stopped ? kReactionTime : kDriverLoadTime,
            cutoff_.at.time_us - since_us < kBootTime ? Verdict::kUnknown : Verdict::kFailed};
  }

  [[nodiscard]] std::optional<Finding> unclaimed_frontend() const {
    // Until the guest runs, the rules for the VM judge the wait.
    const std::optional<Stamp> boot = vm_.last_guest_step();
    if (!boot && !device_.is_hotplugged) return std::nullopt;
    Wait wait = *wait_;
    if (boot && boot->seq > wait.since.seq && boot->seq < cutoff_.at.seq) wait.since = *boot;
    const auto [limit_us, verdict] = claim_limit(wait.since.time_us);
    const char* const alternative =
        device_.is_hotplugged ? "is not paused" : "is not waiting at a boot prompt";
    return judge_silence(vm_, wait, cutoff_, kFrontendDriver, name_,
                         {Cause::kFrontendTimeout, limit_us,
                          fmt::format("{} never responded to {}{}", kFrontendDriver, name_,
                                      boot ? ", although the guest was running" : ""),
                          fmt::format("Check that the guest has {} and {}, and read {}",
                                      frontend_driver(device_), alternative, kGuestLog),
                          verdict});
  }

  // Removal, by a hot-unplug or with the VM.

  [[nodiscard]] const Stamp& detach_request() const { return *device_.detach_requested_at; }
  [[nodiscard]] bool is_teardown() const { return detach_request().seq >= vm_.cutoff.at.seq; }

  /// xenopsd waits longer than libxl, but a removal shows that it has stopped waiting.
  [[nodiscard]] std::int64_t close_timeout() const {
    constexpr std::int64_t kXenopsdTimeout = 5 * kMinute;  // The default of hotplug_timeout.
    const bool is_xenopsd = vm_.toolstack == Lifecycle::Toolstack::kXenopsd;
    return is_xenopsd && is_open() && !vm_.ended_at ? kXenopsdTimeout : kCloseTimeout;
  }

  /// Returns the last error that `component` reported during the removal, or null.
  [[nodiscard]] const DeviceStep* removal_error(Component component) const {
    for (const DeviceStep& step : steps_ | std::views::reverse) {
      if (step.stamp.seq < detach_request().seq) break;
      if (step.is_error && step.component == component) return &step;
    }
    return nullptr;
  }

  [[nodiscard]] std::optional<Finding> removal_script_error() const {
    const DeviceStep* const error = removal_error(Component::kHotplugScript);
    if (error == nullptr) return std::nullopt;
    // A script also fails if it has to undo an incomplete set-up.
    const bool was_set_up = state_.was_connected || state_.script_succeeded ||
                            (device_.created_at.is_inferred && !error->stamp.is_inferred);
    if (!was_set_up) return std::nullopt;
    return script_finding(*error,
                          fmt::format("failed while removing {}{}", name_,
                                      error->text == "error" ? "" : ": " + error->text),
                          fmt::format("Check whether the resources of {} are still in use", name_));
  }

  [[nodiscard]] std::optional<Finding> unplug_finding() const {
    if (auto finding = removal_script_error()) return finding;
    const std::string requester = author_or(detach_request(), "the toolstack");
    const bool is_held = wait_->component == Component::kFrontend || state_.is_connected();
    if (is_held && vm_.shut_down_at && vm_.shut_down_at->seq < cutoff_.at.seq) return std::nullopt;
    const std::string hint =
        fmt::format("Check that the guest is not paused, and stop using {} in it", name_);
    if (const DeviceStep* const error = is_held ? removal_error(Component::kFrontend) : nullptr) {
      return error_finding(
          Cause::kUnplugRefused, error->stamp,
          fmt::format("the guest refused to release {}: {}", name_, with_error_name(error->text)),
          hint);
    }
    if (state_.is_connected()) {
      return judge(requester, {Cause::kToolstackExited, kReactionTime,
                               fmt::format("{} set the backend of {} offline, but did not close it",
                                           requester, name_),
                               fmt::format("Detach {}, or set its 'online' node to 1", name_)});
    }
    if (wait_->component == Component::kToolstack) return closed_but_not_removed(requester);
    if (wait_->component == Component::kBackend) return backend_not_closed();
    const std::string waited = format_elapsed(waited_us());
    return judge(
        kFrontendDriver,
        {Cause::kUnplugTimeout, close_timeout(),
         is_open() ? fmt::format("the guest has not released {} for {}, so it is still attached",
                                 name_, waited)
                   : fmt::format("the guest did not release {} for {}", name_, waited),
         hint});
  }

  [[nodiscard]] std::optional<Finding> backend_not_closed() const {
    // The toolstack terminates QEMU before it removes the devices.
    if (is_teardown() && device_.is_served_by_qemu()) return std::nullopt;
    const DeviceStep* const error = removal_error(Component::kBackend);
    return judge(backend_name(),
                 {Cause::kUnplugTimeout, close_timeout(),
                  fmt::format("{} did not close {}{}", backend_name(), name_,
                              error == nullptr ? "" : ": " + with_error_name(error->text)),
                  silent_backend_hint()});
  }

  /// The script runs in this state, and does not report success.
  [[nodiscard]] std::optional<Finding> closed_but_not_removed(const std::string& requester) const {
    const bool is_xenopsd = vm_.toolstack == Lifecycle::Toolstack::kXenopsd;
    // xenopsd closes a suspended VM's disks at once, but removes them only after the migration.
    if (is_xenopsd && is_teardown() && vm_.shutdown_reason == ShutdownReason::kSuspend)
      return std::nullopt;
    const std::int64_t closing_us = wait_->since.time_us - detach_request().time_us;
    const auto hint = [&](const std::string& log) {
      return is_open() && !is_teardown()
                 ? fmt::format("Detach {} again to remove its nodes, and read {}", name_, log)
                 : "Read " + log;
    };
    if (closing_us > close_timeout() + kTimeoutTolerance && state_.frontend != Xenbus::kAbsent) {
      return judge(requester, {Cause::kUnplugTimeout, kReactionTime,
                               fmt::format("the guest took {} to release {}, so {} probably timed "
                                           "out, and left its nodes behind",
                                           format_elapsed(closing_us), name_, requester),
                               hint(toolstack_log(vm_))});
    }
    const bool has_script =
        (!device_.script.empty() || state_.script_succeeded) && !device_.is_served_by_qemu();
    // xenopsd's disk scripts report by removing their status. netback removes a vif's by itself.
    const bool has_reported =
        is_xenopsd && device_.device_class == "vbd" && device_.was_status_cleared;
    if (has_script && !has_reported && state_.backend == Xenbus::kClosed &&
        (device_.is_offline || is_teardown())) {
      // Only a removal by libxl, which has waited for the script, shows that it was running.
      const bool has_run = !is_open() && !is_xenopsd && device_.backend_domid == 0;
      return judge(script_name(),
                   {Cause::kHotplugTimeout, kHotplugScriptTimeout,
                    fmt::format("{} still existed {} after it had closed, so {} probably hung{}",
                                name_, format_elapsed(waited_us()), script_name(),
                                has_run ? "" : ", failed or was never run"),
                    hint(silent_script_log())});
    }
    if (is_teardown()) return std::nullopt;  // The toolstack may be waiting for another device.
    // In a driver domain, `xl devd` removes the backend.
    const std::string devd_log = device_.backend_domid == 0 || is_xenopsd
                                     ? ""
                                     : fmt::format(", and {}{}", kDevdLog, in_backend_domain());
    return judge(requester,
                 {Cause::kToolstackExited, kHotplugScriptTimeout + kReactionTime,
                  fmt::format("{} is closed, but {} did not remove it", name_, requester),
                  hint(toolstack_log(vm_) + devd_log)});
  }

  const Lifecycle& vm_;
  const DeviceRecord& device_;
  Cutoff cutoff_;
  std::span<const DeviceStep> steps_;
  DeviceState state_;
  std::optional<Wait> wait_;
  std::string name_;
};

/// Judges a device that was detached while the VM kept running.
DeviceAssessment assess_unplugged_device(const Lifecycle& vm, const DeviceRecord& device) {
  const Stamp& request = *device.detach_requested_at;
  DeviceAssessment result = DeviceRules(vm, device, vm.cutoff).assess_detach();
  if (device.steps_before(request.seq).empty()) return result;
  const bool is_unrequested = is_detached_by_backend(device) && !device.is_offline;
  // The toolstack terminates QEMU before it removes the devices.
  const bool starts_teardown = vm.cutoff.kind != Cutoff::Kind::kOpen && !vm.has_crashed() &&
                               vm.cutoff.at.time_us - request.time_us < kReactionTime;
  if (is_unrequested && starts_teardown) {
    result = DeviceRules(vm, device, {vm.cutoff.kind, request}).assess_connection();
    result.connection_finding = result.finding;
    return result;
  }
  // A toolstack may undo a hot-plug that failed, and QEMU removes a disk that it cannot open.
  const bool is_undone =
      !request.is_inferred && !device.connected_at &&
      (request.actor == device.created_at.actor || is_detached_by_backend(device));
  const Cutoff cutoff{is_undone ? Cutoff::Kind::kAborted : Cutoff::Kind::kRemoved, request};
  DeviceAssessment before = DeviceRules(vm, device, cutoff).assess_connection();
  result.connection_finding = before.finding;
  const bool is_recent = vm.cutoff.at.time_us - request.time_us < kRecentTime;
  if (is_undone && before.finding && is_recent) {
    result.outcome = before.outcome;
    result.finding = std::move(before.finding);
  }
  const bool is_explained = is_undone && result.outcome == Outcome::kFailed;
  if (!is_unrequested || is_explained || (device.is_cdrom && vm.is_hvm && !device.connected_at))
    return result;
  DeviceAssessment loss = DeviceRules(vm, device, cutoff).assess_removal_by_backend();
  result.connection_finding = loss.connection_finding = loss.finding;
  return is_undone && device.is_hotplugged && !is_recent ? result : loss;
}

}  // namespace

std::string_view name_of(Outcome outcome) noexcept {
  constexpr std::array<std::string_view, 7> kNames{
      "connected", "waiting", "failed", "not_reached", "removed", "not_needed", "unknown"};
  return kNames[static_cast<std::size_t>(outcome)];
}

DeviceAssessment assess_device(const Lifecycle& vm, const DeviceRecord& device) {
  if (device.steps_before(vm.cutoff.at.seq).empty()) return {};
  if (device.detach_requested_at && device.detach_requested_at->seq < vm.cutoff.at.seq)
    return assess_unplugged_device(vm, device);
  DeviceAssessment result = DeviceRules(vm, device, vm.cutoff).assess_connection();
  result.connection_finding = result.finding;
  return result;
}

std::optional<RemovalFailure> find_removal_failure(const Lifecycle& vm,
                                                   const DeviceRecord& device) {
  const std::optional<Stamp>& request = device.detach_requested_at;
  // A frontend also disappears with its domain or its domain path, which is not a request.
  if (!request || request->actor.is_daemon || (vm.removed_at && request->seq >= vm.removed_at->seq))
    return std::nullopt;
  const auto failure_at = [&](const Cutoff& cutoff) -> std::optional<Finding> {
    auto finding = DeviceRules(vm, device, cutoff).assess_detach().finding;
    if (!finding || finding->verdict != Verdict::kFailed) return std::nullopt;
    // A backend may wait for a frontend that no driver has claimed.
    if (finding->cause == Cause::kUnplugTimeout && !device.connected_at) return std::nullopt;
    if (vm.ended_at) finding->headline.insert(0, "has stopped, but ");
    return finding;
  };
  std::optional<RemovalFailure> result;
  for (std::size_t i = 1; i < device.steps.size(); ++i) {
    const DeviceState &before = device.steps[i - 1].state, &after = device.steps[i].state;
    const Stamp& at = device.steps[i].stamp;
    const bool removes_end =
        (after.frontend == Xenbus::kAbsent && before.frontend != after.frontend) ||
        (after.backend == Xenbus::kAbsent && before.backend != after.backend);
    if (!removes_end || at.seq <= request->seq || at.is_inferred) continue;
    auto finding = failure_at({Cutoff::Kind::kRemoved, at});
    if (!finding || (result && finding->is_silence)) continue;
    if (before.backend != Xenbus::kClosed && finding->cause != Cause::kHotplugError)
      finding->message += fmt::format("; {} removed it by force", author_or(at, "the toolstack"));
    // A second command that removes the device repairs the VM, unless it destroys the VM.
    const bool is_destruction = at.seq >= vm.cutoff.at.seq || at.actor == vm.cutoff.at.actor;
    const bool is_repair = !request->is_inferred && at.actor != request->actor &&
                           at.actor.domid == 0 && !is_destruction;
    result = RemovalFailure{*std::move(finding),
                            is_repair || vm.cutoff.at.time_us - at.time_us >= kRecentTime};
  }
  if (result) return result;
  const Cutoff now{
      Cutoff::Kind::kOpen,
      {vm.ended_by_host_reboot ? device.steps.back().stamp.time_us : vm.until_us, ~Seq{0}, {}}};
  const bool is_removed = device.state.is_removed();
  auto finding =
      is_removed ? DeviceRules(vm, device, now).assess_late_script().finding : failure_at(now);
  // A closed backend that outlives its domain is only an orphan.
  if (!finding || (vm.ended_at && finding->is_silence && device.state.backend != Xenbus::kClosing))
    return std::nullopt;
  return RemovalFailure{*std::move(finding), is_removed};
}

std::optional<Finding> find_resolved_failure(const Lifecycle& vm, const DeviceRecord& device) {
  const auto is_broken = [](const DeviceStep& step) {
    return is_closing(step.state.frontend) || is_closing(step.state.backend) ||
           step.state.is_disabled || step.state.is_withdrawn ||
           (step.is_error && step.component == Component::kHotplugScript);
  };
  bool has_recovered = false;
  const auto steps = device.steps_before(vm.cutoff.at.seq);
  for (const DeviceStep& step : steps | std::views::reverse) {
    if (step.stamp.is_inferred) break;
    if (!is_broken(step)) {
      has_recovered = has_recovered || step.state.is_connected();
    } else if (has_recovered) {
      const Cutoff cutoff{Cutoff::Kind::kOpen, {step.stamp.time_us, step.stamp.seq + 1, {}}};
      auto finding = DeviceRules(vm, device, cutoff).assess_connection().finding;
      if (finding && !finding->is_silence) return finding;
      break;
    }
  }
  return std::nullopt;
}

}  // namespace vxs::diagnosis
