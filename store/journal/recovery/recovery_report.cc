// The parts of Recovery that fill in the RecoveryReport from replayed records.
#include <algorithm>

#include "store/journal/recovery/recovery.hh"

namespace vxs::store {

void Recovery::update_report(const Record& record) {
  const Origin* origin = nullptr;
  if (const auto* start = std::get_if<StartRecord>(&record)) {
    report_.start_count = std::max(report_.start_count, start->incarnation);
    report_.history = start->history;
  } else if (const auto* conflict = std::get_if<ConflictRecord>(&record)) {
    origin = &conflict->origin;
  } else if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    origin = &commit->origin;
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    update_report(*state);
  }
  if (origin != nullptr) {
    report_.last_connection = std::max(report_.last_connection, origin->connection);
  }
}

void Recovery::update_report(const StateRecord& record) {
  ConnectionId connection = 0;
  if (const auto* watch = std::get_if<WatchAdded>(&record.change)) connection = watch->connection;
  if (const auto* reset = std::get_if<ConnectionReset>(&record.change)) {
    connection = reset->connection;
  }
  if (const auto* introduced = std::get_if<DomainIntroduced>(&record.change)) {
    connection = introduced->connection;
  }
  connection = std::max(connection, record.request.connection);
  report_.last_connection = std::max(report_.last_connection, connection);
}

void Recovery::record_executed_request(const Record& record) {
  RequestId request;
  ExecutedRequest executed{.seq = record_seq(record)};
  if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    request = {commit->origin.connection, commit->origin.ordinal};
    executed.tx_id = commit->tx_id;
  } else if (const auto* conflict = std::get_if<ConflictRecord>(&record)) {
    request = {conflict->origin.connection, conflict->origin.ordinal};
    executed.tx_id = conflict->tx_id;
    executed.conflict = true;
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    request = state->request;
  }
  if (request.connection == 0 || request.ordinal == 0) return;
  executed.ordinal = request.ordinal;
  ExecutedRequest& newest = report_.executed_requests[request.connection];
  if (executed.ordinal >= newest.ordinal) newest = executed;
}

/// Returns true if `record` is a DomainIntroduced or DomainRemoved for a domain that is currently
/// introduced.
bool Recovery::is_domain_introduced(const Record& record) const {
  const auto* state = std::get_if<StateRecord>(&record);
  if (state == nullptr) return false;
  std::optional<DomId> domid;
  if (const auto* gone = std::get_if<DomainRemoved>(&state->change)) domid = gone->domid;
  if (const auto* introduced = std::get_if<DomainIntroduced>(&state->change))
    domid = introduced->domid;
  if (!domid) return false;
  const auto found = report_.system.domains.find(*domid);
  return found != report_.system.domains.end() && found->second.introduced;
}

}  // namespace vxs::store
