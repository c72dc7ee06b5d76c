#include "tools/vxs/pool/itinerary.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <tuple>

#include "store/base/time_text.hh"
#include "tools/vxs/diagnosis/instance_format.hh"

namespace vxs::tools {
namespace {

using HostedInstances = std::vector<const HostedInstance*>;

/// The longest time between the two ends of a handover, including the error of the clocks.
constexpr std::int64_t kMaxHandoverUs = 60 * kSecondUs;
/// A measured offset includes the latency of a fetch, so synchronised clocks are more accurate.
constexpr std::int64_t kMaxOffsetErrorUs = 5 * kSecondUs;

bool arrives(const HostedInstance* hosted) { return hosted->vm().migrated_in_at.has_value(); }
bool departs(const HostedInstance* hosted) { return hosted->vm().migrated_out_at.has_value(); }

std::int64_t on_local_clock(const HostedInstance* hosted, const diagnosis::Stamp& stamp) {
  const std::int64_t offset_us = hosted->copy ? hosted->copy->clock_offset_us() : 0;
  return stamp.time_us - (std::abs(offset_us) > kMaxOffsetErrorUs ? offset_us : 0);
}

std::int64_t instance_start_us(const HostedInstance* hosted) {
  return on_local_clock(hosted, hosted->vm().migrated_in_at.value_or(hosted->vm().created_at));
}

/// Whether each departure can be paired with an arrival.
bool is_balanced(const HostedInstances& instances) {
  return std::ranges::count_if(instances, arrives) == std::ranges::count_if(instances, departs);
}

/// In a migration within one host, both domains exist at the same time.
bool may_come_from(const HostedInstance* arrival, const HostedInstance* source) {
  return source != nullptr &&
         (source->host != arrival->host || arrival->first_seq < source->vm().migrated_out_at->seq);
}

/// Orders the domains of one VM. Only the present offset of a clock is known, so times decide
/// last: after each host's own order, and after the rule that an arrival follows a departure.
HostedInstances order_instances(HostedInstances left) {
  const bool uses_migrations = is_balanced(left);
  HostedInstances ordered;
  for (const HostedInstance* source = nullptr; !left.empty();) {
    const auto is_origin = [](const HostedInstance* hosted) {
      return departs(hosted) && !arrives(hosted);
    };
    const bool must_travel_on =
        std::ranges::count_if(left, arrives) > 1 && std::ranges::none_of(left, is_origin);
    const auto next = std::ranges::min_element(left, {}, [&](const HostedInstance* hosted) {
      const bool skips_domain = std::ranges::any_of(left, [&](const HostedInstance* other) {
        return other->host == hosted->host && other->first_seq < hosted->first_seq;
      });
      const bool breaks_chain =
          arrives(hosted) ? !may_come_from(hosted, source) || (must_travel_on && !departs(hosted))
                          : (source != nullptr && departs(hosted)) ||
                                (hosted->vm().awaits_migration && ordered.empty());
      return std::tuple(skips_domain, uses_migrations && breaks_chain, instance_start_us(hosted));
    });
    if (arrives(*next) || departs(*next)) source = departs(*next) ? *next : nullptr;
    ordered.push_back(*next);
    left.erase(next);
  }
  return ordered;
}

/// Returns the domain in which a VM was last started. A migration that is in progress or has failed
/// counts only if the source has given the VM up.
const HostedInstance* last_instance(const HostedInstances& ordered) {
  const auto last =
      std::find_if(ordered.rbegin(), ordered.rend(),
                   [](const HostedInstance* hosted) { return !hosted->vm().awaits_migration; });
  if (last == ordered.rend()) return ordered.back();
  const diagnosis::Lifecycle& target = ordered.back()->vm();
  const bool was_handed_over =
      departs(*last) &&
      (!target.ended_at || on_local_clock(ordered.back(), *target.ended_at) >=
                               on_local_clock(*last, *(*last)->vm().migrated_out_at));
  return was_handed_over ? ordered.back() : *last;
}

/// Prefers a VM on this host, then a start that has just failed here, then a VM that is known to
/// exist elsewhere, and then the most recent one.
const HostedInstance* select_subject(const std::map<std::string, HostedInstances>& vms) {
  HostedInstances candidates;
  for (const auto& [uuid, ordered] : vms) candidates.push_back(last_instance(ordered));
  const HostedInstance* newest = std::ranges::max(candidates, {}, instance_start_us);
  for (const HostedInstance* hosted : candidates) {  // The host's clock may have been set back.
    if (hosted->host == newest->host && hosted->first_seq > newest->first_seq) newest = hosted;
  }
  for (const auto& [uuid, ordered] : vms)
    std::ranges::copy_if(ordered, std::back_inserter(candidates), &HostedInstance::holds_vm);
  return std::ranges::max(candidates, {}, [&](const HostedInstance* hosted) {
    const bool has_failed = hosted == newest && !hosted->vm().guest_started_at &&
                            hosted->diagnosis.verdict() == diagnosis::Verdict::kFailed;
    return std::tuple(!hosted->copy && hosted->holds_vm(), !hosted->copy && has_failed,
                      hosted->holds_vm() && !hosted->is_stale(), hosted == newest,
                      instance_start_us(hosted));
  });
}

ItineraryEvent event_at(const HostedInstance* hosted, std::string_view kind,
                        const diagnosis::Stamp& stamp, std::string message) {
  return {hosted, kind,
          stamp.is_inferred ? std::nullopt : std::optional(on_local_clock(hosted, stamp)),
          std::move(message)};
}

/// Returns what happened to a domain after its start, apart from its departure.
std::vector<ItineraryEvent> events_during(const HostedInstance* hosted) {
  const diagnosis::Lifecycle& vm = hosted->vm();
  std::multimap<Seq, ItineraryEvent> sorted;
  const auto add = [&](std::string_view kind, const diagnosis::Stamp& at, const std::string& what,
                       const std::string& cause = "") {
    sorted.emplace(at.seq, event_at(hosted, kind, at,
                                    fmt::format("{} on {}{}{}", what, hosted->host,
                                                cause.empty() ? "" : ": ", cause)));
  };
  for (const diagnosis::Finding& finding : hosted->diagnosis.findings)
    add("finding", finding.at, finding.headline, finding.message);
  for (const diagnosis::Device& device : hosted->diagnosis.devices) {
    const auto& detach = device.record.detach_requested_at;
    if (device.outcome == diagnosis::Outcome::kRemoved && detach && !vm.is_after_stop(*detach))
      add("detach", *detach, device.record.name() + " was detached");
  }
  if (vm.ended_at && !departs(hosted) && !vm.awaits_migration)
    add("end", *vm.ended_at, hosted->diagnosis.describe_state());
  std::vector<ItineraryEvent> events;
  events.reserve(sorted.size() + 1);
  for (auto& [seq, event] : sorted) events.push_back(std::move(event));
  if (!vm.ended_at && !departs(hosted) && hosted->is_stale()) {
    const HistoryCopy& copy = *hosted->copy;
    events.push_back({hosted, "silence",
                      copy.age_us ? std::optional(copy.record.current_us) : std::nullopt,
                      "the copy of " + copy.host + " ends; the VM may still be running there"});
  }
  return events;
}

std::vector<ItineraryEvent> list_events(const HostedInstances& ordered) {
  std::vector<ItineraryEvent> events;
  const HostedInstance* source = nullptr;  // of a migration whose arrival has not been listed
  const auto list_departure = [&] {
    if (source == nullptr) return;
    events.push_back(event_at(source, "departure", *source->vm().migrated_out_at,
                              "migrated away from " + source->host));
    source = nullptr;
  };
  for (const HostedInstance* hosted : ordered) {
    const diagnosis::Lifecycle& vm = hosted->vm();
    const std::string place = fmt::format("{} as dom{}", hosted->host, vm.domid);
    const std::int64_t transit_us =
        source == nullptr
            ? 0
            : instance_start_us(hosted) - on_local_clock(source, *source->vm().migrated_out_at);
    if (arrives(hosted)) {
      if (!may_come_from(hosted, source) || std::abs(transit_us) > kMaxHandoverUs) list_departure();
      events.push_back(
          event_at(hosted, "migration", *vm.migrated_in_at,
                   fmt::format("migrated {}to {}",
                               source == nullptr ? "" : "from " + source->host + ' ', place)));
      source = nullptr;
    } else if (!vm.awaits_migration) {
      if (transit_us > 0 || departs(hosted)) list_departure();
      events.push_back(event_at(hosted, "start", vm.created_at,
                                (vm.created_at.is_inferred ? "was on " : "started on ") + place));
    }
    for (ItineraryEvent& event : events_during(hosted)) {
      // A migration that did not complete belongs among the events of its source.
      const auto previous = std::find_if(events.rbegin(), events.rend(), [&](const auto& other) {
        return !vm.awaits_migration || !event.time_us || other.time_us <= event.time_us ||
               other.kind == "start" || other.kind == "migration";
      });
      events.insert(previous.base(), std::move(event));
    }
    if (departs(hosted)) source = hosted;
  }
  list_departure();
  return events;
}

/// Without a UUID, nothing links a domain to those of another host.
std::string vm_key(const HostedInstance& hosted) {
  return hosted.vm().uuid.empty() ? hosted.host : hosted.vm().uuid;
}

}  // namespace

Itinerary build_itinerary(const std::vector<HostedInstance>& instances) {
  std::map<std::string, HostedInstances> vms;
  for (const HostedInstance& hosted : instances) vms[vm_key(hosted)].push_back(&hosted);
  for (auto& [uuid, ordered] : vms) ordered = order_instances(std::move(ordered));
  const HostedInstance* const subject = select_subject(vms);
  Itinerary itinerary{subject, list_events(vms.extract(vm_key(*subject)).mapped())};
  // xl gives a VM a new UUID at each start by default, so list only one for each other host.
  std::map<std::string, const HostedInstance*> namesakes;
  for (const auto& [uuid, ordered] : vms) {
    const HostedInstance* const hosted = last_instance(ordered);
    if (hosted->host == subject->host) continue;
    const HostedInstance*& listed = namesakes.try_emplace(hosted->host, hosted).first->second;
    if (std::pair(hosted->holds_vm(), hosted->first_seq) >
        std::pair(listed->holds_vm(), listed->first_seq))
      listed = hosted;
  }
  for (const auto& [host, hosted] : namesakes) {
    const std::string& uuid = hosted->vm().uuid;
    itinerary.events.push_back(
        event_at(hosted, "namesake", hosted->vm().created_at,
                 fmt::format("{} on {} has the same name but {}; last known state: {}",
                             instance_label(hosted->vm()), host,
                             uuid.empty() ? "no UUID" : "another UUID, " + uuid,
                             hosted->diagnosis.describe_state())));
  }
  return itinerary;
}

}  // namespace vxs::tools
