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

using Stays = std::vector<const Stay*>;

/// The longest time between the two ends of a handover, including the error of the clocks.
constexpr std::int64_t kMaxHandoverUs = 60 * kSecondUs;
/// A measured offset includes the latency of a fetch, so synchronised clocks are more accurate.
constexpr std::int64_t kMaxOffsetErrorUs = 5 * kSecondUs;

bool arrives(const Stay* stay) { return stay->vm().migrated_in_at.has_value(); }
bool departs(const Stay* stay) { return stay->vm().migrated_out_at.has_value(); }

std::int64_t on_local_clock(const Stay* stay, const diagnosis::Stamp& stamp) {
  const std::int64_t offset_us = stay->copy ? stay->copy->clock_offset_us() : 0;
  return stamp.time_us - (std::abs(offset_us) > kMaxOffsetErrorUs ? offset_us : 0);
}

std::int64_t stay_start_us(const Stay* stay) {
  return on_local_clock(stay, stay->vm().migrated_in_at.value_or(stay->vm().created_at));
}

/// Whether each departure can be paired with an arrival.
bool is_balanced(const Stays& stays) {
  return std::ranges::count_if(stays, arrives) == std::ranges::count_if(stays, departs);
}

/// In a migration within one host, both domains exist at the same time.
bool may_come_from(const Stay* arrival, const Stay* source) {
  return source != nullptr &&
         (source->host != arrival->host || arrival->first_seq < source->vm().migrated_out_at->seq);
}

/// Orders the domains of one VM. Only the present offset of a clock is known, so times decide
/// last: after each host's own order, and after the rule that an arrival follows a departure.
Stays order_stays(Stays left) {
  const bool uses_migrations = is_balanced(left);
  Stays ordered;
  for (const Stay* source = nullptr; !left.empty();) {
    const auto is_origin = [](const Stay* stay) { return departs(stay) && !arrives(stay); };
    const bool must_travel_on =
        std::ranges::count_if(left, arrives) > 1 && std::ranges::none_of(left, is_origin);
    const auto next = std::ranges::min_element(left, {}, [&](const Stay* stay) {
      const bool skips_domain = std::ranges::any_of(left, [&](const Stay* other) {
        return other->host == stay->host && other->first_seq < stay->first_seq;
      });
      const bool breaks_chain =
          arrives(stay) ? !may_come_from(stay, source) || (must_travel_on && !departs(stay))
                        : (source != nullptr && departs(stay)) ||
                              (stay->vm().awaits_migration && ordered.empty());
      return std::tuple(skips_domain, uses_migrations && breaks_chain, stay_start_us(stay));
    });
    if (arrives(*next) || departs(*next)) source = departs(*next) ? *next : nullptr;
    ordered.push_back(*next);
    left.erase(next);
  }
  return ordered;
}

/// Returns the domain in which a VM was last started. A migration that is in progress or has failed
/// counts only if the source has given the VM up.
const Stay* last_stay(const Stays& ordered) {
  const auto last = std::find_if(ordered.rbegin(), ordered.rend(),
                                 [](const Stay* stay) { return !stay->vm().awaits_migration; });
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
const Stay* select_subject(const std::map<std::string, Stays>& vms) {
  Stays candidates;
  for (const auto& [uuid, ordered] : vms) candidates.push_back(last_stay(ordered));
  const Stay* newest = std::ranges::max(candidates, {}, stay_start_us);
  for (const Stay* stay : candidates) {  // The host's clock may have been set back.
    if (stay->host == newest->host && stay->first_seq > newest->first_seq) newest = stay;
  }
  for (const auto& [uuid, ordered] : vms)
    std::ranges::copy_if(ordered, std::back_inserter(candidates), &Stay::holds_vm);
  return std::ranges::max(candidates, {}, [&](const Stay* stay) {
    const bool has_failed = stay == newest && !stay->vm().guest_started_at &&
                            stay->diagnosis.verdict() == diagnosis::Verdict::kFailed;
    return std::tuple(!stay->copy && stay->holds_vm(), !stay->copy && has_failed,
                      stay->holds_vm() && !stay->is_stale(), stay == newest, stay_start_us(stay));
  });
}

ItineraryEvent event_at(const Stay* stay, std::string_view kind, const diagnosis::Stamp& stamp,
                        std::string message) {
  return {stay, kind, stamp.is_inferred ? std::nullopt : std::optional(on_local_clock(stay, stamp)),
          std::move(message)};
}

/// Returns what happened to a domain after its start, apart from its departure.
std::vector<ItineraryEvent> events_during(const Stay* stay) {
  const diagnosis::Lifecycle& vm = stay->vm();
  std::multimap<Seq, ItineraryEvent> sorted;
  const auto add = [&](std::string_view kind, const diagnosis::Stamp& at, const std::string& what,
                       const std::string& cause = "") {
    sorted.emplace(at.seq, event_at(stay, kind, at,
                                    fmt::format("{} on {}{}{}", what, stay->host,
                                                cause.empty() ? "" : ": ", cause)));
  };
  for (const diagnosis::Finding& finding : stay->diagnosis.findings)
    add("finding", finding.at, finding.headline, finding.message);
  for (const diagnosis::Device& device : stay->diagnosis.devices) {
    const auto& detach = device.record.detach_requested_at;
    if (device.outcome == diagnosis::Outcome::kRemoved && detach && !vm.is_after_stop(*detach))
      add("detach", *detach, device.record.name() + " was detached");
  }
  if (vm.ended_at && !departs(stay) && !vm.awaits_migration)
    add("end", *vm.ended_at, stay->diagnosis.describe_state());
  std::vector<ItineraryEvent> events;
  events.reserve(sorted.size() + 1);
  for (auto& [seq, event] : sorted) events.push_back(std::move(event));
  if (!vm.ended_at && !departs(stay) && stay->is_stale()) {
    const HistoryCopy& copy = *stay->copy;
    events.push_back({stay, "silence",
                      copy.age_us ? std::optional(copy.record.current_us) : std::nullopt,
                      copy.describe_silence() + "; the VM may still be running there"});
  }
  return events;
}

std::vector<ItineraryEvent> list_events(const Stays& ordered) {
  std::vector<ItineraryEvent> events;
  const Stay* source = nullptr;  // of a migration whose arrival has not been listed
  const auto list_departure = [&] {
    if (source == nullptr) return;
    events.push_back(event_at(source, "departure", *source->vm().migrated_out_at,
                              "migrated away from " + source->host));
    source = nullptr;
  };
  for (const Stay* stay : ordered) {
    const diagnosis::Lifecycle& vm = stay->vm();
    const std::string place = fmt::format("{} as dom{}", stay->host, vm.domid);
    const std::int64_t transit_us =
        source == nullptr
            ? 0
            : stay_start_us(stay) - on_local_clock(source, *source->vm().migrated_out_at);
    if (arrives(stay)) {
      if (!may_come_from(stay, source) || std::abs(transit_us) > kMaxHandoverUs) list_departure();
      events.push_back(
          event_at(stay, "migration", *vm.migrated_in_at,
                   fmt::format("migrated {}to {}",
                               source == nullptr ? "" : "from " + source->host + ' ', place)));
      source = nullptr;
    } else if (!vm.awaits_migration) {
      if (transit_us > 0 || departs(stay)) list_departure();
      events.push_back(event_at(stay, "start", vm.created_at,
                                (vm.created_at.is_inferred ? "was on " : "started on ") + place));
    }
    for (ItineraryEvent& event : events_during(stay)) {
      // A migration that did not complete belongs among the events of its source.
      const auto previous = std::find_if(events.rbegin(), events.rend(), [&](const auto& other) {
        return !vm.awaits_migration || !event.time_us || other.time_us <= event.time_us ||
               other.kind == "start" || other.kind == "migration";
      });
      events.insert(previous.base(), std::move(event));
    }
    if (departs(stay)) source = stay;
  }
  list_departure();
  return events;
}

/// Without a UUID, nothing links a domain to those of another host.
std::string vm_key(const Stay& stay) { return stay.vm().uuid.empty() ? stay.host : stay.vm().uuid; }

}  // namespace

Itinerary build_itinerary(const std::vector<Stay>& stays) {
  std::map<std::string, Stays> vms;
  for (const Stay& stay : stays) vms[vm_key(stay)].push_back(&stay);
  for (auto& [uuid, ordered] : vms) ordered = order_stays(std::move(ordered));
  const Stay* const subject = select_subject(vms);
  Itinerary itinerary{subject, list_events(vms.extract(vm_key(*subject)).mapped())};
  // xl gives a VM a new UUID at each start by default, so list only one for each other host.
  std::map<std::string, const Stay*> namesakes;
  for (const auto& [uuid, ordered] : vms) {
    const Stay* const stay = last_stay(ordered);
    if (stay->host == subject->host) continue;
    const Stay*& listed = namesakes.try_emplace(stay->host, stay).first->second;
    if (std::pair(stay->holds_vm(), stay->first_seq) >
        std::pair(listed->holds_vm(), listed->first_seq))
      listed = stay;
  }
  for (const auto& [host, stay] : namesakes) {
    const std::string& uuid = stay->vm().uuid;
    itinerary.events.push_back(
        event_at(stay, "namesake", stay->vm().created_at,
                 fmt::format("{} on {} has the same name but {}; last known state: {}",
                             instance_label(stay->vm()), host,
                             uuid.empty() ? "no UUID" : "another UUID, " + uuid,
                             stay->diagnosis.describe_state())));
  }
  return itinerary;
}

}  // namespace vxs::tools
