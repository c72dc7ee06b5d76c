#include "tools/vxs/diagnosis/model/operations.hh"

#include <algorithm>
#include <array>
#include <optional>

namespace vxs::diagnosis {
namespace {

/// Collects the spans of one operation.
class OperationBuilder {
 public:
  OperationBuilder(Operation::Kind kind, std::string device = {})
      : operation_{.kind = kind, .device = std::move(device)} {}

  /// Adds a wait that ended at `end`, or else was still open at `cutoff`. In that case `finding`,
  /// if any, is its result.
  void add(const Wait& wait, const std::optional<Stamp>& end, const Cutoff& cutoff,
           const std::optional<Finding>& finding = {}, const DeviceRecord* device = nullptr) {
    const bool is_done = end && end->seq <= cutoff.at.seq;
    Stamp until = is_done ? *end : cutoff.at;
    Span::State state = Span::State::kDone;
    if (!is_done) {
      state = cutoff.kind == Cutoff::Kind::kOpen ? Span::State::kWaiting : Span::State::kAbandoned;
      if (finding && finding->verdict == Verdict::kFailed) state = Span::State::kFailed;
      if (finding && !finding->is_silence && finding->at.seq >= wait.since.seq) until = finding->at;
      if (finding) operation_.verdict = std::max(operation_.verdict, finding->verdict);
    }
    if (wait.since.is_inferred || until.is_inferred || until.seq < wait.since.seq) return;
    if (is_done && until.seq == wait.since.seq) return;
    operation_.spans.push_back(
        {.component = wait.component,
         .device = device == nullptr ? "" : device->name(),
         .device_class = device == nullptr ? "" : device->device_class,
         .action = wait.action,
         .start_us = wait.since.time_us,
         .duration_us = std::max<std::int64_t>(until.time_us - wait.since.time_us, 0),
         .seq = until.seq == ~Seq{0} ? wait.since.seq : until.seq,
         .state = state});
    if (state != Span::State::kFailed || !finding) return;
    operation_.spans.back().failure = finding->message;
    operation_.spans.back().failure_seq = finding->at.seq;
  }

  void set_verdict(Verdict verdict) { operation_.verdict = std::max(operation_.verdict, verdict); }

  void move_to(std::vector<Operation>& operations) {
    if (operation_.spans.empty()) return;
    std::ranges::stable_sort(operation_.spans, {}, &Span::start_us);
    operations.push_back(std::move(operation_));
  }

 private:
  Operation operation_;
};

class OperationFinder {
 public:
  explicit OperationFinder(const Lifecycle& vm)
      : vm_(vm), now_{Cutoff::Kind::kOpen, {vm.until_us, ~Seq{0}, {}}} {
    if (vm.ended_at) now_ = {Cutoff::Kind::kRemoved, *vm.ended_at};
  }

  void add_start(const VmAssessment& assessment) {
    const std::optional<Finding>& finding = assessment.start_finding;
    const DeviceModel& model = vm_.device_model;
    start_.add({Phase::kCreation, Component::kToolstack, "build the domain", vm_.created_at},
               vm_.built_at ? vm_.built_at : vm_.guest_started_at, vm_.cutoff, finding);
    if (model.started_at) {
      start_.add({Phase::kDeviceModel, Component::kDeviceModel, "start", *model.started_at},
                 model.running_at ? model.running_at : vm_.guest_started_at, vm_.cutoff, finding);
    }
    if (finding) start_.set_verdict(finding->verdict);
    if (!vm_.built_at || (model.started_at && !model.running_at)) return;
    if (vm_.start_marked_at) {
      start_.add({Phase::kCreation, Component::kToolstack, "complete the start", *vm_.built_at},
                 vm_.start_completed_at, vm_.cutoff, finding);
      if (!vm_.start_completed_at) return;
    }
    const Stamp ready = vm_.last_setup_step();
    const auto crash = std::ranges::find_if(assessment.findings, [&](const Finding& candidate) {
      return vm_.has_crashed() && candidate.at.seq == vm_.shut_down_at->seq;
    });
    const bool is_booting = assessment.wait && assessment.wait->phase == Phase::kGuestBoot;
    if (vm_.guest_started_at || is_booting || vm_.cutoff.kind == Cutoff::Kind::kGuestStopped) {
      start_.add({Phase::kGuestBoot, Component::kGuest, "boot", ready}, vm_.guest_started_at,
                 vm_.cutoff, crash == assessment.findings.end() ? finding : *crash);
    } else if (finding) {
      start_.add({Phase::kCreation, Component::kToolstack, "continue the start", ready}, {},
                 vm_.cutoff, finding);
    }
  }

  void add_device(const DeviceRecord& device, const DeviceAssessment& assessment) {
    const std::optional<Stamp>& detach = device.detach_requested_at;
    const bool is_unplugged = detach && detach->seq < vm_.cutoff.at.seq;
    const Cutoff cutoff = is_unplugged ? Cutoff{Cutoff::Kind::kRemoved, *detach} : vm_.cutoff;
    // Each period in which the device is not connected is one operation.
    std::optional<OperationBuilder> own;
    if (device.is_hotplugged) own.emplace(Operation::Kind::kAttach, device.name());
    const std::size_t end = device.steps_before(cutoff.at.seq).size();
    for (std::size_t first = 0; first < end;) {
      std::size_t last = first;
      while (last + 1 < end && !device.steps[last].state.is_connected()) ++last;
      const bool is_final = !device.steps[last].state.is_connected();
      const bool is_harmless = is_final && !assessment.connection_finding &&
                               (first > 0 || assessment.outcome == Outcome::kNotNeeded);
      if (first > 0 && !own) own.emplace(Operation::Kind::kReconnect, device.name());
      add_waits(own ? *own : start_, device, first, last + 1,
                is_harmless ? std::nullopt : std::optional(cutoff), assessment.connection_finding);
      if (own && !(is_harmless && first > 0)) own->move_to(operations_);
      own.reset();
      for (first = last + 1; first < end && device.steps[first].state.is_connected();) ++first;
    }
    if (!detach) return;
    const bool concerns_removal =
        is_unplugged || (assessment.finding && assessment.finding->at.seq >= detach->seq);
    OperationBuilder unplug(Operation::Kind::kDetach, device.name());
    add_waits(is_unplugged ? unplug : stop_, device, device.steps_before(detach->seq).size(),
              device.steps.size(), now_, concerns_removal ? assessment.finding : std::nullopt);
    unplug.move_to(operations_);
  }

  void add_requests() {
    for (const ControlRequest& request : vm_.requests) {
      const bool is_last = &request == &vm_.requests.back();
      const bool is_suspend = request.command == "suspend";
      const bool ends_vm = is_last && !request.withdrawn_at && !request.resumed_at && !is_suspend;
      if (!is_last && !request.withdrawn_at && !request.resumed_at) continue;  // Superseded.
      OperationBuilder own(is_suspend ? Operation::Kind::kSuspend : Operation::Kind::kStop);
      OperationBuilder& operation = ends_vm ? stop_ : own;
      const Cutoff cutoff =
          request.withdrawn_at ? Cutoff{Cutoff::Kind::kAborted, *request.withdrawn_at} : vm_.cutoff;
      const std::optional<Finding> finding = judge_request(vm_, request);
      const Phase phase = is_suspend ? Phase::kSuspend : Phase::kShutdown;
      operation.add({phase, Component::kGuest, "acknowledge the request", request.requested_at},
                    request.acknowledged_at ? request.acknowledged_at : request.shut_down_at,
                    cutoff, finding);
      if (request.acknowledged_at && (request.shut_down_at || finding)) {
        operation.add({phase, Component::kGuest, is_suspend ? "suspend" : "shut down",
                       *request.acknowledged_at},
                      request.shut_down_at, cutoff, finding);
      }
      if (is_suspend && request.shut_down_at) {
        operation.add(
            {Phase::kSuspended, Component::kToolstack, "save the domain", *request.shut_down_at},
            request.resumed_at ? request.resumed_at : vm_.teardown_at, now_);
      }
      own.move_to(operations_);
    }
  }

  std::vector<Operation> finish() && {
    const bool is_saved = vm_.shut_down_at && vm_.shutdown_reason == ShutdownReason::kSuspend;
    if (vm_.cutoff.kind != Cutoff::Kind::kOpen && (vm_.teardown_at || !is_saved)) {
      // If the teardown left no step of its own, it began when the guest stopped.
      const bool has_teardown_step =
          vm_.teardown_at && (!vm_.ended_at || vm_.teardown_at->seq < vm_.ended_at->seq);
      stop_.add({Phase::kShutdown, Component::kToolstack, "destroy the domain",
                 has_teardown_step || is_saved ? *vm_.teardown_at : vm_.cutoff.at},
                vm_.ended_at, now_);
    }
    if (!vm_.ended_at) stop_.set_verdict(Verdict::kInProgress);
    start_.move_to(operations_);
    stop_.move_to(operations_);
    std::ranges::stable_sort(operations_, {}, &Operation::start_us);
    return std::move(operations_);
  }

 private:
  /// Adds the waits that start with the steps from `first` up to, but excluding, `end`. The wait
  /// after the last of them lasts until `cutoff`, and is left out if there is no cutoff.
  void add_waits(OperationBuilder& operation, const DeviceRecord& device, std::size_t first,
                 std::size_t end, const std::optional<Cutoff>& cutoff,
                 const std::optional<Finding>& finding) const {
    const std::span<const DeviceStep> steps(device.steps);
    const bool has_error = finding && !finding->is_silence && !steps[end - 1].state.is_connected();
    std::optional<Wait> open;
    for (std::size_t i = first; i < end; ++i) {
      if (has_error && open && steps[i].stamp.seq >= finding->at.seq) break;
      const std::optional<Wait> next = device.wait_after(steps.first(i + 1));
      if (open && next && open->component == next->component && open->action == next->action)
        continue;
      if (open) operation.add(after_boot(*open), steps[i].stamp, now_, {}, &device);
      open = next;
    }
    const bool awaits_guest =
        open && open->component == Component::kFrontend && !vm_.guest_started_at;
    if (open && cutoff && (finding || !awaits_guest))
      operation.add(after_boot(*open), {}, *cutoff, finding, &device);
    if (finding && !steps[end - 1].state.is_connected()) operation.set_verdict(finding->verdict);
  }

  /// A frontend cannot act before the guest runs.
  [[nodiscard]] Wait after_boot(Wait wait) const {
    if (wait.component == Component::kFrontend && vm_.guest_started_at &&
        vm_.guest_started_at->seq > wait.since.seq)
      wait.since = *vm_.guest_started_at;
    return wait;
  }

  const Lifecycle& vm_;
  Cutoff now_;  ///< The end of the domain or of the history.
  OperationBuilder start_{Operation::Kind::kStart}, stop_{Operation::Kind::kStop};
  std::vector<Operation> operations_;
};

}  // namespace

std::int64_t Operation::end_us() const {
  std::int64_t end = 0;
  for (const Span& span : spans) end = std::max(end, span.start_us + span.duration_us);
  return end;
}

std::string_view name_of(Span::State state) noexcept {
  constexpr std::array<std::string_view, 4> kNames{"done", "failed", "waiting", "abandoned"};
  return kNames[static_cast<std::size_t>(state)];
}

std::string_view name_of(Operation::Kind kind) noexcept {
  constexpr std::array<std::string_view, 6> kNames{"start",  "stop",      "attach",
                                                   "detach", "reconnect", "suspend"};
  return kNames[static_cast<std::size_t>(kind)];
}

std::vector<Operation> find_operations(const Lifecycle& vm, const VmAssessment& assessment,
                                       std::span<const DeviceAssessment> devices) {
  OperationFinder finder(vm);
  finder.add_start(assessment);
  for (std::size_t i = 0; i < devices.size(); ++i) finder.add_device(vm.devices[i], devices[i]);
  finder.add_requests();
  return std::move(finder).finish();
}

}  // namespace vxs::diagnosis
