// Judges a component that has not acted, and words the findings that all rules share. A silence is
// weak evidence: it counts as a failure only once it has outlasted its limit in a complete history.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::diagnosis {

/// What a wait means if it lasts too long.
struct Silence {
  Cause cause = Cause::kWaiting;
  std::int64_t limit_us = 0;
  std::string message, hint;
  /// kUnknown if a healthy VM can be silent in the same way.
  Verdict verdict = Verdict::kFailed;
};

/// Returns a finding if `wait` outlasted its limit before `cutoff`, or is still open. `actor` names
/// the component, as in "hotplug script block". `device` is empty if the VM as a whole is waiting.
[[nodiscard]] std::optional<Finding> judge_silence(const Lifecycle& vm, const Wait& wait,
                                                   const Cutoff& cutoff, const std::string& actor,
                                                   const std::string& device, Silence silence);

/// Returns the last gap that overlaps the period from `since` to `cutoff`, or null.
[[nodiscard]] const Gap* gap_between(const Lifecycle& vm, const Stamp& since, const Cutoff& cutoff);

/// Returns true if the change has expired, so that only its result is known.
[[nodiscard]] bool is_expired(const Lifecycle& vm, const Stamp& stamp);

/// Returns a finding for an explicit error.
[[nodiscard]] Finding error_finding(Cause cause, const Stamp& at, std::string message,
                                    std::string hint);
/// Returns a finding with the verdict kUnknown, for evidence that the history lacks.
[[nodiscard]] Finding incomplete_finding(const Stamp& at, std::string message);

/// Returns the author of a change, or `fallback` if it is unknown or has no meaningful name.
[[nodiscard]] std::string author_or(const Stamp& stamp, std::string_view fallback);
/// Returns "xl[812]" or, if the process is unknown, "xenopsd" or "the toolstack".
[[nodiscard]] std::string toolstack_name(const Lifecycle& vm);
/// Returns the place in which the toolstack explains its failures, to follow "Read".
[[nodiscard]] std::string toolstack_log(const Lifecycle& vm);
/// Like toolstack_log(), for the process that waits for the domain to stop.
[[nodiscard]] std::string monitor_log(const Lifecycle& vm);
/// Returns the place in which QEMU reports its errors, to follow "Read".
[[nodiscard]] std::string device_model_log(const Lifecycle& vm);
/// Returns "crashed", "shut down" or "was destroyed".
[[nodiscard]] std::string_view describe_loss(const DomainLoss& loss);

}  // namespace vxs::diagnosis
