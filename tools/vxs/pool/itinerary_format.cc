#include "tools/vxs/pool/itinerary_format.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "store/base/plural.hh"
#include "store/base/time_text.hh"
#include "tools/vxs/diagnosis/explanation.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

bool has_left_host(const Itinerary& itinerary) {
  return std::ranges::any_of(itinerary.events, [](const ItineraryEvent& event) {
    return event.kind == "departure" || (event.hosted->copy && event.kind != "namesake");
  });
}

/// Returns the limits of the answer. Of the fresh copies, names only those that have the VM.
std::vector<std::string> itinerary_notes(const Itinerary& itinerary, const VmSearch& search) {
  std::vector<std::string> notes;
  std::vector<std::int64_t> other_ages;
  for (const auto& [host, copy] : search.copies) {
    if (std::ranges::count(search.instances, host, &HostedInstance::host) != 0 ||
        (!copy.is_earlier() && (copy.is_stale() || !copy.record.is_complete))) {
      notes.push_back(copy.describe());
    } else if (!copy.is_stale() && !search.unseen.contains(host)) {
      other_ages.push_back(copy.age_us.value_or(0));
    }
  }
  if ((itinerary.subject == nullptr || itinerary.subject->vm().migrated_out_at) &&
      !other_ages.empty()) {
    notes.push_back(fmt::format("searched {}, as of at most {} ago",
                                plural(other_ages.size(), "other host"),
                                format_elapsed(std::ranges::max(other_ages))));
  }
  std::map<std::string, std::vector<std::string>> by_cause;
  for (const auto& [host, cause] : search.unseen) by_cause[cause].push_back(host);
  for (const auto& [cause, hosts] : by_cause)
    notes.push_back(fmt::format("could not search {}: {}", fmt::join(hosts, ", "), cause));
  if (has_left_host(itinerary) && !search.truncated.empty()) {
    notes.push_back(
        fmt::format("earlier domains on {} are not listed", fmt::join(search.truncated, ", ")));
  }
  notes.insert(notes.end(), search.notes.begin(), search.notes.end());
  return notes;
}

Json itinerary_json(const Itinerary& itinerary, const VmSearch& search,
                    const std::vector<std::string>& notes) {
  Json json{{"host", itinerary.subject == nullptr ? Json() : Json(itinerary.subject->host)}};
  for (const char* const key : {"events", "unseen_hosts", "notes"}) json[key] = Json::array();
  for (const auto& [hosted, kind, time_us, message] : itinerary.events) {
    Json event{{"kind", kind},
               {"time", time_us ? Json(reader::format_utc_time(*time_us)) : Json()},
               {"host", hosted->host},
               {"instance", hosted->vm().operand_of(hosted->vm().domid)}};
    add_bytes(event, "message", message);
    json["events"].push_back(std::move(event));
  }
  for (const auto& [host, cause] : search.unseen) json["unseen_hosts"].push_back(host);
  for (const std::string& note : notes) add_bytes(json["notes"].emplace_back(), "message", note);
  return json;
}

}  // namespace

void write_itinerary(const Context& context, const Itinerary& itinerary, const VmSearch& search) {
  Output& out = context.out;
  std::vector<std::string> notes = itinerary_notes(itinerary, search);
  for (std::string& note : notes) note = with_source(context.common, note);
  if (context.json()) {
    out.write(json_line("itinerary", itinerary_json(itinerary, search, notes)));
    for (const auto& [host, copy] : search.copies) out.write(copy.json_note());
    return;
  }
  if (const HostedInstance* const subject = itinerary.subject;
      subject != nullptr && subject->copy) {
    CommonOptions remote = context.common;
    remote.host = subject->host;
    notes.insert(notes.begin(),
                 with_source(remote, fmt::format("to list its changes, run 'vxs log {}'",
                                                 subject->vm().operand_of(subject->vm().domid))));
  }
  const bool lists_events = has_left_host(itinerary);
  if (lists_events) out.write(Colour::kBold, "\nAcross the pool:\n");
  for (const auto& [hosted, kind, time_us, message] : itinerary.events) {
    if (kind == "namesake") {
      notes.insert(notes.begin(), message);
    } else if (lists_events) {
      const std::string time =
          time_us ? reader::format_local_time(*time_us / kSecondUs * kSecondUs) : "(time unknown)";
      write_wrapped(out, Colour::kNone, fmt::format("{:<19}  {}", time, message), 2);
    }
  }
  if (!notes.empty() && itinerary.subject != nullptr) out.write("\n");
  for (const std::string& note : notes) write_wrapped(out, Colour::kYellow, "Note: " + note);
}

}  // namespace vxs::tools
