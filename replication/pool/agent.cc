#include "replication/pool/agent.hh"

#include <fmt/format.h>

#include <cassert>
#include <utility>

namespace vxs::replication {

Agent::Agent(ReplicatorOptions replicator)
    : Replicator(std::move(replicator)), phase_(KeyPoller(options())) {}

void Agent::queue_changes(Batch changes) {
  assert(!has_queued_changes());
  std::get<Publishing>(phase_).queued = std::move(changes);
}

bool Agent::has_queued_changes() const noexcept {
  const auto* const publishing = std::get_if<Publishing>(&phase_);
  return publishing != nullptr && !publishing->queued.empty();
}

Action Agent::step(Time now) {
  if (const auto* const poller = std::get_if<KeyPoller>(&phase_))
    return is_exiting_ ? Exit{} : poller->next(now);
  auto& publishing = std::get<Publishing>(phase_);
  publishing.is_sending_queued = has_queued_changes();
  if (is_exiting_ && !has_queued_changes()) return send(next_key(LeaderKey::State::kStopped));
  if (!has_queued_changes() && now < next_heartbeat()) return Wait{next_heartbeat()};
  return send(next_key(LeaderKey::State::kUp), publishing.queued);
}

void Agent::on_read(Time sent_at, Time now, const Result<Page>& page) {
  auto& poller = std::get<KeyPoller>(phase_);
  if (!page) return poller.record_failure();
  const auto updated = poller.update(sent_at, now, *page, /*expects_agent=*/true);
  if (!updated) return interrupt(Fail{updated.error().text()});
  try_to_acquire(poller);
}

void Agent::try_to_acquire(const KeyPoller& poller) {
  observe(poller.state());
  if (!poller.may_take_over(poller.is_term_of(key()))) {
    if (!poller.has_changed()) return;
    return interrupt(Fail{
        fmt::format("the name '{}' is in use by another agent (id {}): either two hosts have the "
                    "same name, or another vxenstored-replicate is running on this host",
                    options().store, latest_seen().id)});
  }
  // An early release may have left a journal, with its secrets, under this host's name.
  send(next_term_key(LeaderKey::State::kUp),
       {.deleted_prefixes = {journal_prefix(options().store)}, .puts = {}});
  phase_ = Acquiring{};
}

void Agent::on_committed(const Committed& /*committed*/) {
  const auto* const publishing = std::get_if<Publishing>(&phase_);
  if (publishing == nullptr || publishing->is_sending_queued) phase_ = Publishing{};
  if (is_released(key().state)) interrupt(Exit{});
}

void Agent::on_guard_failed(const std::string& reason) {
  if (is_active()) interrupt(StepDown{reason});
  phase_ = KeyPoller(options());
}

}  // namespace vxs::replication
