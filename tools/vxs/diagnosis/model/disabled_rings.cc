#include "tools/vxs/diagnosis/model/disabled_rings.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <vector>

#include "protocol/path.hh"
#include "store/xen/paths.hh"

namespace vxs::diagnosis {
namespace {

/// The latest period in which a domain's ring was disabled.
struct RingOutage {
  Stamp since;
  std::string description;
  bool has_ended = false;
  bool is_uncertain = false;  ///< The history may lack a later ring event.
};

/// Whether `refusal` can stand for a repetition of `outage` that the daemon's limiter omitted.
bool may_omit_outage(const store::Refusal& refusal, const Stamp& stamp, const RingOutage& outage) {
  using store::RefusalLimiter;
  return refusal.is_omission() &&
         protocol::is_within(xen::domain_path(stamp.actor.domid), refusal.path) &&
         stamp.time_us - outage.since.time_us < RefusalLimiter::kBurst * RefusalLimiter::kPeriodUs;
}

std::map<DomId, RingOutage> find_ring_outages(const InstanceHistory& history, const Stamp& until) {
  std::map<DomId, RingOutage> outages;
  for (const Record& record : history.records) {
    const Stamp& stamp = record.stamp;
    if (stamp.seq >= until.seq) break;
    if (record.gap_since_us) {
      for (auto& [domid, outage] : outages) outage.is_uncertain |= !outage.has_ended;
    }
    const auto refusal = store::parse_refusal(record.domain_event).value_or(store::Refusal());
    if (refusal.is_ring_event() && refusal.error != store::kRingReconnected) {
      outages[stamp.actor.domid] = {stamp, store::describe_ring_event(refusal)};
      continue;
    }
    const auto found = outages.find(stamp.actor.domid);
    if (found == outages.end()) continue;
    RingOutage& outage = found->second;
    if (store::DomainEvent::parse(record.domain_event).op == store::Op::kReleased) {
      outages.erase(found);
    } else if (refusal.is_ring_event() || record.domain_event.empty()) {
      // A change by the domain proves a reconnection, even if that was not recorded.
      outage.has_ended = true;
      outage.is_uncertain = false;
    } else if (outage.has_ended && may_omit_outage(refusal, stamp, outage)) {
      outage.is_uncertain = true;
    }
  }
  return outages;
}

/// Whether `finding` is a missing response from `domid`, which is the guest or a driver domain.
bool awaits_domain(const Lifecycle& vm, const Finding& finding, DomId domid) {
  switch (finding.cause) {
    case Cause::kFrontendTimeout:
    case Cause::kUnplugTimeout:
    case Cause::kShutdownIgnored:
    case Cause::kShutdownStalled:
      return domid == vm.domid;
    case Cause::kBackendMissing:
    case Cause::kBackendTimeout:
    case Cause::kHotplugSilent:
    case Cause::kHotplugTimeout:
      return std::ranges::any_of(vm.devices, [&](const DeviceRecord& device) {
        return device.name() == finding.device && device.backend_domid == domid;
      });
    default:
      return false;
  }
}

std::string ring_owner(const Lifecycle& vm, DomId domid) {
  return domid == vm.domid ? "the guest" : vm.label_of(domid);
}

std::string outage_hint(const Lifecycle& vm, DomId domid) {
  std::string hint = "Read the daemon's log with 'journalctl -t xenstored'";
  if (vm.exists_now(domid))
    hint += fmt::format(
        ". Restart {} from inside or by force, because it receives no shutdown requests",
        ring_owner(vm, domid));
  return hint;
}

Finding outage_finding(const Lifecycle& vm, const RingOutage& outage) {
  Stamp stamp = outage.since;
  stamp.actor = {.domid = 0, .name = "vxenstored", .is_daemon = true};
  Finding finding{.cause = Cause::kRingDisabled,
                  .headline = vm.ended_at ? "was cut off from Xenstore" : "cannot use Xenstore",
                  .message = outage.description,
                  .hint = outage_hint(vm, vm.domid),
                  .at = outage.since,
                  .evidence = {{stamp, "ring", "disabled", true}}};
  if (outage.is_uncertain) {
    finding.verdict = Verdict::kUnknown;
    finding.headline = "may have been cut off from Xenstore";
    finding.message += ", and the history may lack later changes of the ring's state";
    finding.hint = "Check the daemon's status on its host, which lists the guests that are cut off";
  }
  return finding;
}

}  // namespace

std::set<DomId> add_disabled_rings(const InstanceHistory& history, const Lifecycle& vm,
                                   std::vector<Finding>& findings,
                                   std::vector<std::string>& notes) {
  std::set<DomId> cut_off;
  for (const auto& [domid, outage] : find_ring_outages(history, vm.cutoff.at)) {
    const std::string fact = fmt::format("{} had its {} (#{})", ring_owner(vm, domid),
                                         outage.description, outage.since.seq);
    if (!outage.has_ended && !outage.is_uncertain) {
      cut_off.insert(domid);
      for (Finding& finding : findings) {
        if (!awaits_domain(vm, finding, domid)) continue;
        finding.message += "; " + fact;
        finding.hint = outage_hint(vm, domid);
      }
    }
    if (domid == vm.domid && (!outage.has_ended || outage.is_uncertain)) {
      findings.push_back(outage_finding(vm, outage));
    } else {
      notes.push_back(fact + (outage.has_ended ? ", and then reconnected" : ""));
    }
  }
  return cut_off;
}

void add_unrecorded_outage(const Lifecycle& vm, std::vector<Finding>& findings) {
  // This replaces an uncertain finding, and outranks everything but an explicit error.
  std::erase_if(findings, [](const Finding& each) { return each.cause == Cause::kRingDisabled; });
  const auto position = std::ranges::find_if(findings, [](const Finding& each) {
    return each.verdict != Verdict::kFailed || each.is_silence;
  });
  findings.insert(position, {.cause = Cause::kRingDisabled,
                             .headline = "cannot use Xenstore",
                             .message = "ring disabled by the daemon at an unknown time",
                             .hint = outage_hint(vm, vm.domid),
                             .at = {.time_us = vm.until_us, .actor = {}, .is_inferred = true}});
}

}  // namespace vxs::diagnosis
