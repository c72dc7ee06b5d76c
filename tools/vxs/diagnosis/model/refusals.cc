#include "tools/vxs/diagnosis/model/refusals.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <ranges>

#include "protocol/path.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/model/silence.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"

namespace vxs::diagnosis {
namespace {

/// These quotas refuse every request until usage falls. The others limit a single request or
/// transaction.
bool is_exhaustion(const RefusedRequest& refusal) {
  const std::string& quota = refusal.quota;
  return quota == "nodes" || quota == "watches" || quota == "transactions" || quota == "memory" ||
         quota == "unknown";
}

bool is_candidate(const RefusedRequest& refusal, const Stall& stall) {
  return refusal.stamp.actor.domid == stall.domid && refusal.stamp.seq < stall.until.seq;
}

bool is_earlier(const RefusedRequest& refusal, const Stall& stall) {
  return refusal.stamp.seq < stall.since.seq || refusal.stamp.time_us < stall.since.time_us;
}

/// A much later refusal does not explain why a driver had not acted until then.
bool is_timely(const RefusedRequest& refusal, const Stall& stall) {
  return refusal.stamp.time_us - stall.since.time_us < kBootTime;
}

bool is_in_paths(const RefusedRequest& refusal, const Stall& stall) {
  return std::ranges::any_of(stall.paths, [&](const std::string& path) {
    return protocol::is_within(refusal.path, path);
  });
}

bool is_above_paths(const RefusedRequest& refusal, const Stall& stall) {
  return !refusal.path.empty() && std::ranges::any_of(stall.paths, [&](const std::string& path) {
    return protocol::is_within(path, refusal.path);
  });
}

/// Whether the driver's report, if any, can be the result of this quota.
bool fits_report(const RefusedRequest& refusal, const Stall& stall) {
  const int number = stall.error_number;
  // Linux turns an error that it does not know, such as oxenstored's EQUOTA, into EINVAL.
  return number == 0 || number == ENOSPC || number == E2BIG ||
         (number == EINVAL && refusal.error == "EQUOTA") ||
         (number == ENOMEM && refusal.quota == "memory");
}

/// Returns the last sign that a quota was exhausted during `stall`, whichever request it hit.
const RefusedRequest* find_exhaustion(const Lifecycle& vm, const Stall& stall) {
  const bool is_unrecorded = may_lack_refusal(vm, stall) || stall.error_number != 0;
  for (const RefusedRequest& refusal : vm.refusals | std::views::reverse) {
    if (!is_candidate(refusal, stall) || !is_exhaustion(refusal) || !fits_report(refusal, stall))
      continue;
    const bool is_recent = stall.since.time_us - refusal.stamp.time_us < kRecentTime;
    // Drivers register a watch only once, and miss all later changes without it.
    const bool lacks_watch = refusal.request == "WATCH" &&
                             (is_above_paths(refusal, stall) || is_in_paths(refusal, stall));
    if (lacks_watch ||
        (is_earlier(refusal, stall) ? is_unrecorded && is_recent : is_timely(refusal, stall)))
      return &refusal;
  }
  return nullptr;
}

std::string describe_domain(const Lifecycle& vm, DomId domid) {
  if (domid == vm.domid) return "the guest";
  return (domid == vm.device_model.domid ? "stub domain " : "driver domain ") + vm.label_of(domid);
}

std::string list_refusals(const Lifecycle& vm, DomId domid) {
  return fmt::format("'vxs log --op refused --by {}'", vm.operand_of(domid));
}

/// Starts with a query of the history, which still works after the domain has gone.
std::string quota_advice(const Lifecycle& vm, const RefusedRequest& refusal) {
  const DomId domid = refusal.stamp.actor.domid;
  const std::string operand = vm.operand_of(domid);
  std::string query = list_refusals(vm, domid) + " to list the refused requests";
  if (refusal.quota == "watches") {
    query = fmt::format("'vxs watches --by {} --at {}' to list its watches", operand,
                        refusal.stamp.seq);
  } else if (refusal.quota == "nodes" && !vm.is_partial) {
    query = fmt::format("'vxs ls {}: --at {}' to list its nodes", operand, refusal.stamp.seq);
  }
  // A log comes from another daemon, which `vxs quota` cannot query.
  if (vm.exists_now(domid) && vm.has_shutdown_events)
    query += fmt::format(", and 'vxs quota {}' for its current usage", operand);
  return fmt::format("Run {}. Then reduce the usage or raise the quota", query);
}

}  // namespace

Stamp shortly_before(const Stamp& at, const Stamp& start) {
  return {at.time_us - kReactionTime, start.seq, {}};
}

bool is_routine(const RefusedRequest& refusal) {
  if (!refusal.quota.empty()) return false;
  if (store::is_read_request(refusal.request)) {
    // No driver can work without these nodes.
    const std::string_view node =
        std::string_view(refusal.path).substr(refusal.path.rfind('/') + 1);
    return refusal.request != "READ" ||
           (node != "state" && node != "backend" && node != "backend-id" && node != "frontend" &&
            node != "frontend-id");
  }
  if (refusal.request == "SET_PERMS") return true;
  const DomId domid = refusal.stamp.actor.domid;
  // A driver writes below `error` only after it has failed.
  return refusal.request == "RM" || !protocol::is_within(refusal.path, xen::domain_path(domid)) ||
         protocol::is_within(refusal.path, xen::domain_path(domid, "error"));
}

Finding refusal_finding(const Lifecycle& vm, const RefusedRequest& refusal) {
  const std::string domain = describe_domain(vm, refusal.stamp.actor.domid);
  const std::string request = refusal.request + (refusal.path.empty() ? "" : " " + refusal.path);
  if (refusal.quota.empty()) {
    return error_finding(
        Cause::kPermissionDenied, refusal.stamp,
        fmt::format("{} was denied {} ({})", domain, request, refusal.error),
        fmt::format("Run 'vxs log --op perms --vm {}' to see who set the permissions",
                    vm.operand_of(vm.domid)));
  }
  const std::string quota =
      refusal.quota == "unknown" ? "a quota" : fmt::format("its '{}' quota", refusal.quota);
  return error_finding(Cause::kQuotaExceeded, refusal.stamp,
                       fmt::format("{} exceeded {}{}, so {} failed with {}", domain, quota,
                                   refusal.limit == 0 ? "" : fmt::format(" of {}", refusal.limit),
                                   request, refusal.error),
                       quota_advice(vm, refusal));
}

const RefusedRequest* find_refusal(const Lifecycle& vm, const Stall& stall) {
  for (const RefusedRequest& refusal : vm.refusals) {
    if (!is_candidate(refusal, stall) || is_earlier(refusal, stall)) continue;
    if (is_in_paths(refusal, stall) && (!is_routine(refusal) || stall.error_number == EACCES))
      return &refusal;
    if (refusal.path.empty() && !refusal.quota.empty() && fits_report(refusal, stall) &&
        is_timely(refusal, stall))
      return &refusal;
  }
  return nullptr;
}

bool may_lack_refusal(const Lifecycle& vm, const Stall& stall) {
  // An omission also announces those of the following period.
  return std::ranges::any_of(vm.omissions, [&](const RefusedRequest& omission) {
    return is_candidate(omission, stall) &&
           stall.since.time_us - omission.stamp.time_us < store::OmittedRefusals::kPeriodUs &&
           (is_above_paths(omission, stall) || is_in_paths(omission, stall));
  });
}

std::optional<Finding> with_refusal(const Lifecycle& vm, const Stall& stall,
                                    std::optional<Finding> symptom) {
  if (!symptom || symptom->cause == Cause::kHistoryIncomplete) return symptom;
  const RefusedRequest* const proof = find_refusal(vm, stall);
  // In an excerpt, the symptom itself may be the result of the cut.
  if (proof == nullptr && vm.is_partial) return symptom;
  const RefusedRequest* const refusal = proof != nullptr ? proof : find_exhaustion(vm, stall);
  if (refusal == nullptr) {
    if (may_lack_refusal(vm, stall)) {
      symptom->hint +=
          fmt::format(". The history omits some refused requests of {}; {} lists the others",
                      describe_domain(vm, stall.domid), list_refusals(vm, stall.domid));
    }
    return symptom;
  }
  Finding finding = refusal_finding(vm, *refusal);
  if (symptom->cause == Cause::kWaiting) {
    symptom->message += "; " + finding.message;
    symptom->hint = std::move(finding.hint);
    return symptom;
  }
  finding.message +=
      fmt::format(". {} a result, {}", proof != nullptr ? "As" : "Probably as", symptom->message);
  if (proof == nullptr) {
    // Another guest can make a driver domain exceed a quota, so this must not change the verdict.
    finding.verdict = symptom->verdict;
  }
  finding.hint += ". " + symptom->hint;
  return finding;
}

}  // namespace vxs::diagnosis
