#include "daemon/server/watches/replayed_events.hh"

#include <utility>
#include <variant>

namespace vxs::daemon {

void ReplayedEvents::add(const store::ReplayedRecord& replayed) {
  Event event{.seq = 0, .before = replayed.before, .after = replayed.after, .paths = {}};
  if (const auto* commit = std::get_if<store::CommitRecord>(&replayed.record)) {
    event.seq = commit->seq;
    event.origin = {.domid = commit->origin.domid, .connection = commit->origin.connection};
    std::vector<transactions::FiredPath> fired;
    transactions::fired_by_record(replayed.before, *commit, fired);
    for (const auto& entry : fired) event.paths.push_back({std::string(entry.path), entry});
  } else if (const auto* record = std::get_if<store::StateRecord>(&replayed.record)) {
    event.seq = record->seq;
    if (const auto* introduced = std::get_if<store::DomainIntroduced>(&record->change)) {
      if (replayed.was_introduced || introduced->domid == control_domid_) return;
      event.special = "@introduceDomain";
      event.domid = introduced->domid;
    } else if (const auto* removed = std::get_if<store::DomainRemoved>(&record->change)) {
      if (!replayed.was_introduced) return;
      event.special = "@releaseDomain";
      event.domid = removed->domid;
    } else if (const auto* shutdown_change = std::get_if<store::DomainShutdown>(&record->change)) {
      if (!shutdown_change->seen) return;
      event.special = "@releaseDomain";
      event.domid = shutdown_change->domid;
    }
  }
  if (event.paths.empty() && event.special.empty()) return;
  events_.push_back(std::move(event));
}

}  // namespace vxs::daemon
