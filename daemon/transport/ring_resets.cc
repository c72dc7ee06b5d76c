#include "daemon/transport/ring_resets.hh"

#include <variant>

namespace vxs::daemon {

void RingResets::add(const store::ReplayedRecord& replayed) {
  const auto* record = std::get_if<store::StateRecord>(&replayed.record);
  if (record == nullptr) return;
  if (const auto* reset = std::get_if<store::ConnectionReset>(&record->change)) {
    // A reset requested by the connection itself is RESET_WATCHES, which does not affect the ring.
    const bool watches_only = record->request.connection == reset->connection;
    if (!reset->ring_disabled && !watches_only) latest_[reset->connection] = record->seq;
  } else if (const auto* introduced = std::get_if<store::DomainIntroduced>(&record->change)) {
    if (!replayed.was_introduced) latest_[introduced->connection] = record->seq;
  }
}

Seq RingResets::take(ConnectionId connection) {
  const auto found = latest_.extract(connection);
  return found.empty() ? Seq{0} : found.mapped();
}

}  // namespace vxs::daemon
