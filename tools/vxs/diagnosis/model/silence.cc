#include "tools/vxs/diagnosis/model/silence.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <ranges>

#include "store/history/format/history_source.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::diagnosis {
namespace {

constexpr const char* kLibvirtLog = "/var/log/libvirt/libxl/libxl-driver.log";

/// xl and libvirt write the same nodes, so only the creator's name distinguishes them.
std::string or_libvirt_log(const Lifecycle& vm, const std::string& xl_log) {
  return vm.is_created_by_command() ? xl_log : xl_log + " or, with libvirt, " + kLibvirtLog;
}

/// A log keeps the name with which the domain was created, also after a rename or a migration.
std::string name_in_logs(const Lifecycle& vm) {
  return vm.first_name.empty() ? "NAME" : shell_word(vm.first_name);
}

}  // namespace

const Gap* gap_between(const Lifecycle& vm, const Stamp& since, const Cutoff& cutoff) {
  for (const Gap& gap : vm.gaps | std::views::reverse) {
    if (gap.until.seq >= since.seq && gap.until.seq <= cutoff.at.seq) return &gap;
  }
  return nullptr;
}

bool is_expired(const Lifecycle& vm, const Stamp& stamp) {
  if (!stamp.is_inferred) return false;
  return (vm.has_expired_start && stamp.seq == vm.created_at.seq) ||
         std::ranges::any_of(vm.gaps, [&](const Gap& gap) {
           return gap.has_expired && gap.until.seq == stamp.seq;
         });
}

std::optional<Finding> judge_silence(const Lifecycle& vm, const Wait& wait, const Cutoff& cutoff,
                                     const std::string& actor, const std::string& device,
                                     Silence silence) {
  if (cutoff.kind == Cutoff::Kind::kUnknown) return std::nullopt;
  Finding finding{.cause = silence.cause,
                  .verdict = silence.verdict,
                  .message = std::move(silence.message),
                  .hint = std::move(silence.hint),
                  .at = wait.since,
                  .is_silence = true};
  const std::string subject = device.empty() ? "it" : device;
  if (!vm.has_times) {
    finding.verdict = Verdict::kUnknown;
    finding.message = fmt::format("{} is waiting for {} to {}; a dump does not show for how long",
                                  subject, actor, wait.action);
    return finding;
  }
  const std::int64_t waited_us = cutoff.at.time_us - wait.since.time_us;
  const bool is_overdue = waited_us >= silence.limit_us - kTimeoutTolerance;
  // The duration of such a wait is unknown, and a refusal that explains it may have expired.
  if (is_expired(vm, wait.since)) {
    if (!is_overdue && cutoff.kind == Cutoff::Kind::kGuestStopped) return std::nullopt;
    Finding unknown = incomplete_finding(
        wait.since,
        fmt::format("{} {} waiting for {} to {}, but the history that led to this is missing",
                    subject, cutoff.kind == Cutoff::Kind::kOpen ? "is" : "was", actor,
                    wait.action));
    unknown.hint = std::move(finding.hint);
    return unknown;
  }
  if (is_overdue && gap_between(vm, wait.since, cutoff) != nullptr) {
    finding.verdict = Verdict::kUnknown;
    finding.message = fmt::format(
        "{} was waiting for {} to {}, but the history has a gap that may hide the cause", subject,
        actor, wait.action);
  }
  if (is_overdue) return finding;
  if (cutoff.kind != Cutoff::Kind::kOpen) return std::nullopt;
  finding.cause = Cause::kWaiting;
  finding.verdict = Verdict::kInProgress;
  if (!finding.hint.empty()) {
    finding.hint.front() = static_cast<char>(std::tolower(finding.hint.front()));
    finding.hint.insert(0, "If it does not continue, ");
  }
  finding.message = fmt::format("{} has been waiting {}{} for {} to {}", subject,
                                wait.since.is_inferred ? "at least " : "",
                                tools::format_elapsed(waited_us), actor, wait.action);
  return finding;
}

Finding error_finding(Cause cause, const Stamp& at, std::string message, std::string hint) {
  return {.cause = cause, .message = std::move(message), .hint = std::move(hint), .at = at};
}

Finding incomplete_finding(const Stamp& at, std::string message) {
  return {.cause = Cause::kHistoryIncomplete,
          .verdict = Verdict::kUnknown,
          .headline = "cannot be diagnosed",
          .message = std::move(message),
          .at = at,
          .is_silence = true};
}

std::string author_or(const Stamp& stamp, std::string_view fallback) {
  const bool is_known =
      !stamp.is_inferred && !stamp.actor.name.starts_with(store::kAnonymousCommandPrefix);
  return is_known ? stamp.actor.name : std::string(fallback);
}

std::string toolstack_name(const Lifecycle& vm) {
  return author_or(vm.created_at,
                   vm.toolstack == Lifecycle::Toolstack::kXenopsd ? "xenopsd" : "the toolstack");
}

std::string monitor_log(const Lifecycle& vm) {
  const std::string name = name_in_logs(vm);
  switch (vm.toolstack) {
    case Lifecycle::Toolstack::kLibvirt:
      // libvirt opens the VM's own log only after a successful start.
      return kLibvirtLog + (vm.guest_started_at ? " and " + name + ".log next to it" : "");
    case Lifecycle::Toolstack::kXenopsd:
      return "/var/log/xensource.log";
    case Lifecycle::Toolstack::kXl:
      break;
  }
  return or_libvirt_log(vm, fmt::format("/var/log/xen/xl-{}.log", name));
}

std::string toolstack_log(const Lifecycle& vm) {
  // Only xl's background process writes a log, and a failed `xl create` does not start one.
  if (vm.toolstack != Lifecycle::Toolstack::kXl) return monitor_log(vm);
  const std::string output = "xl's output (repeat the command with 'xl -vvv')";
  const bool may_be_restart =
      vm.previous_run && vm.previous_run->shutdown_reason && !vm.guest_started_at &&
      vm.created_at.time_us - vm.previous_run->stopped_at.time_us < kTeardownTime;
  if (may_be_restart) return output + " or, after an automatic restart, " + monitor_log(vm);
  return or_libvirt_log(vm, output);
}

std::string device_model_log(const Lifecycle& vm) {
  if (vm.toolstack == Lifecycle::Toolstack::kXenopsd) return "/var/log/daemon.log";
  if (vm.domid == 0) return "the system log of xen-qemu-dom0-disk-backend.service";
  // libxl also connects the console of a stub domain to this file.
  return fmt::format("/var/log/xen/qemu-dm-{}.log", name_in_logs(vm));
}

std::string_view describe_loss(const DomainLoss& loss) {
  if (loss.at.is_inferred) return "has no nodes, so it probably no longer exists";
  if (loss.is_alive) return "lost its nodes, but was not destroyed";
  if (!loss.reason) return "was destroyed";
  if (loss.reason == ShutdownReason::kSuspend) return "is suspended";
  return store::is_crash(*loss.reason) ? "crashed" : "shut down";
}

}  // namespace vxs::diagnosis
