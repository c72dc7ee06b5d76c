#include "daemon/server/execution/admission.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::Header;
using protocol::MessageType;

namespace {

/// The maximum wait for journal space. It exceeds the time that a checkpoint and the history writer
/// need to free space on a busy machine.
constexpr std::int64_t kSpaceTimeoutUs = 60'000'000;

/// Returns the path that the request modifies, or nullopt if it is not a write or is malformed.
std::optional<std::string_view> written_path(const Header& header, std::string_view payload) {
  switch (static_cast<MessageType>(header.type)) {
    case MessageType::kWrite:
    case MessageType::kMkdir:
    case MessageType::kRm:
    case MessageType::kSetPerms: {
      const auto parts = protocol::split_first(payload);
      return parts ? std::optional(parts->first) : std::nullopt;
    }
    default:
      return std::nullopt;
  }
}

/// Returns the topmost node that a write to `path` changes. If the write creates missing ancestors,
/// that is the first of them. See Tree::Lookup for `ancestor_length`.
std::string_view topmost_changed(std::string_view path, std::size_t ancestor_length) {
  return path.substr(0, path.find('/', ancestor_length + 1));
}

/// Returns an upper bound on the size of the request's journal record, or 0 if it needs no
/// record. No request waits for the optional parts that TransactionRecorder adds.
std::uint64_t max_record_size(const Connection& connection, const Header& header,
                              std::string_view payload) {
  switch (static_cast<MessageType>(header.type)) {
    case MessageType::kWrite:
    case MessageType::kMkdir:
    case MessageType::kRm:
    case MessageType::kSetPerms:
      return header.tx_id != 0 ? 0 : payload.size() + 200;
    case MessageType::kWatch:
    case MessageType::kUnwatch:
    case MessageType::kResetWatches:
      return payload.size() + 200;  // these take effect immediately, even within a transaction
    case MessageType::kTransactionEnd: {
      const auto found = connection.branches.find(header.tx_id);
      if (found == connection.branches.end() || !payload.starts_with('T')) return 0;
      // A doomed transaction's conflict record has the changes from before it was doomed.
      const transactions::Branch& branch = *found->second;
      return branch.has_changes() || branch.doomed() ? branch.log_bytes() : 0;
    }
    default:
      return 0;
  }
}

}  // namespace

// --- new requests ----------------------------------------------------------------

void Admission::hold(Connection& connection, Connection::HeldRequest request) {
  (void)take(connection);  // the request may already be held for another reason
  connection.set_wait_reason(Connection::Wait::kAdmission);
  connection.held = std::move(request);
  held_.push_back(&connection);
}

bool Admission::hold_transaction_start(Connection& connection, const Header& header,
                                       std::string_view payload) {
  if (static_cast<MessageType>(header.type) != MessageType::kTransactionStart ||
      !connection.branches.empty()) {
    return false;
  }
  hold(connection, {.header = header,
                    .payload = std::string(payload),
                    .until_us = 0,
                    .is_transaction_start = true});
  return true;
}

std::optional<std::int64_t> Admission::guarded_until(const Connection& connection,
                                                     const Header& header,
                                                     std::string_view payload) {
  const std::int64_t now = clock_.monotonic_us();
  std::optional<std::int64_t> until;
  const auto check_path = [&](std::string_view written, std::size_t ancestor_length) {
    const std::string_view path = topmost_changed(written, ancestor_length);
    if (const auto wait = guards_.blocked_until(connection.id(), path, now))
      until = std::max(until.value_or(0), *wait);
  };
  if (static_cast<MessageType>(header.type) == MessageType::kTransactionEnd) {
    const auto found = connection.branches.find(header.tx_id);
    if (found == connection.branches.end() || !payload.starts_with('T')) return until;
    for (const auto& logged : found->second->log()) {
      const auto kind = logged.operation.kind;
      if (kind >= transactions::OperationKind::kWrite)
        check_path(logged.operation.path, logged.ancestor_length);
    }
    return until;
  }
  const auto raw = header.tx_id == 0 ? written_path(header, payload) : std::nullopt;
  if (!raw) return until;
  const auto path =
      connection.canonical_path(*raw, PathKinds::kOrdinaryOrSpecial, 0, path_scratch_);
  if (path) check_path(*path, head_.tree().lookup(*path).ancestor_length);
  return until;
}

bool Admission::hold_for_guards(Connection& connection, const Header& header,
                                std::string_view payload) {
  if (guards_.empty()) return false;
  const auto until = guarded_until(connection, header, payload);
  if (!until) return false;
  ++delayed_writes_;
  if (observer_.wants(logging::TraceSwitch::kWrl)) {
    observer_.rate_limited(
        connection.caller().domid,
        fmt::format("delayed by up to {} ms: {} affects nodes that caused toolstack "
                    "transactions to conflict",
                    (*until - clock_.monotonic_us() + 999) / 1000,
                    protocol::message_name(header.type)));
  }
  hold(connection, {.header = header, .payload = std::string(payload), .until_us = *until});
  return true;
}

Admission::Verdict Admission::check_journal_space(Connection& connection, const Header& header,
                                                  std::string_view payload) {
  // Until journal space is reported as low, any small record is certain to fit.
  const bool may_be_large = header.type == static_cast<std::uint32_t>(MessageType::kTransactionEnd);
  if (!may_be_large && !accounts_.journal_space_low()) return Verdict::kExecute;
  const std::uint64_t bytes = max_record_size(connection, header, payload);
  if (bytes == 0) return Verdict::kExecute;
  const auto space = accounts_.check_space(*connection.account, bytes, journal_.bytes());
  if (space == Accounts::Space::kFits) return Verdict::kExecute;
  if (space == Accounts::Space::kNever) return Verdict::kNoSpace;
  hold(connection, {.header = header,
                    .payload = std::string(payload),
                    .until_us = clock_.monotonic_us() + kSpaceTimeoutUs,
                    .record_bytes = bytes});
  return Verdict::kWait;
}

void Admission::hold_for_cleanup(Connection& connection, const Header& header,
                                 std::string_view payload, DomId domid) {
  hold(connection, {.header = header,
                    .payload = std::string(payload),
                    .cleanup = domid,
                    .is_cleanup_running = true});
}

// --- held requests ---------------------------------------------------------------

bool Admission::awaits_cleanup(std::optional<DomId> domid) const noexcept {
  return std::ranges::any_of(held_, [domid](const Connection* connection) {
    return connection->held.is_cleanup_running && (!domid || connection->held.cleanup == domid);
  });
}

bool Admission::end_cleanup(DomId domid) noexcept {
  bool was_awaited = false;
  for (Connection* connection : held_) {
    if (connection->held.cleanup != domid) continue;
    connection->held.is_cleanup_running = false;
    was_awaited = true;
  }
  return was_awaited;
}

bool Admission::has_journal_space(const Connection& connection) {
  return accounts_.check_space(*connection.account, connection.held.record_bytes,
                               journal_.bytes()) == Accounts::Space::kFits;
}

bool Admission::has_space_waiters() const noexcept {
  return std::any_of(held_.begin(), held_.end(), [](const Connection* connection) {
    return connection->held.record_bytes != 0;
  });
}

std::vector<ConnectionId> Admission::due_connections(std::int64_t now_us) {
  admitted_space_waiter_ = false;
  std::vector<ConnectionId> ids;
  for (const Connection* connection : held_) {
    const Connection::HeldRequest& held = connection->held;
    const bool is_due = held.is_transaction_start ? !transaction_starts_held_
                        : held.cleanup            ? !held.is_cleanup_running
                        : held.until_us <= now_us ? true
                        : held.record_bytes != 0  ? has_journal_space(*connection)
                                                  : guards_.empty();
    if (is_due) ids.push_back(connection->id());
  }
  return ids;
}

Admission::Verdict Admission::admit_held(Connection& connection, std::int64_t now_us) {
  // An earlier request in this loop iteration may have reset the ring, which drops the held
  // request.
  if (connection.wait_reason() != Connection::Wait::kAdmission) return Verdict::kWait;
  if (connection.held.is_transaction_start || connection.held.cleanup) return Verdict::kExecute;
  if (connection.held.record_bytes == 0) {
    // Do not check the guards again: the request has already waited for its full delay.
    return check_journal_space(connection, connection.held.header, connection.held.payload);
  }
  // Admit only one per loop iteration, because these requests can be expensive.
  if (admitted_space_waiter_) return Verdict::kWait;
  const bool fits = has_journal_space(connection);
  if (!fits && connection.held.until_us > now_us) return Verdict::kWait;
  admitted_space_waiter_ = true;
  return fits ? Verdict::kExecute : Verdict::kNoSpace;
}

Connection::HeldRequest Admission::take(Connection& connection) {
  if (connection.wait_reason() != Connection::Wait::kAdmission) return {};
  connection.set_wait_reason(Connection::Wait::kNone);
  std::erase(held_, &connection);
  return std::exchange(connection.held, {});
}

std::optional<std::int64_t> Admission::next_deadline_us() const noexcept {
  if (admitted_space_waiter_ && has_held_requests()) return 0;  // immediately
  std::optional<std::int64_t> next;
  for (const Connection* connection : held_) {
    if (connection->held.is_transaction_start || connection->held.is_cleanup_running)
      continue;  // has no deadline
    next = std::min(next.value_or(connection->held.until_us), connection->held.until_us);
  }
  return next;
}

}  // namespace vxs::daemon
