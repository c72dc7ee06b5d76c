// What quotas and fairness make of a guest's requests (conformance G, D15, E13).
#include <fmt/format.h>

#include <algorithm>

#include "daemon/server/server.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::Header;
using protocol::MessageType;

namespace {

/// What each directory on the way to a change costs the history (trees touched and bytes).
constexpr std::uint64_t kTreeBytes = 32;

/// E13: transactions of guests are protected for so long.
constexpr std::int64_t kProtectedUs = 50'000;

/// The path a write names; nothing for what writes nothing, or is no request.
std::optional<std::string_view> named_path(const Header& header, std::string_view payload) {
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

}  // namespace

void Server::open_account(Connection& connection) {
  // G1, A4: neither do sockets nor the domain they act as.
  if (!connection.peer().ring || connection.caller().privileged ||
      connection.caller().domid == domains_.store_domid()) {
    return;
  }
  const Domain* domain = domains_.find(connection.caller().domid);
  if (domain == nullptr) return;
  connection.account = accounts_.open({connection.caller().domid, connection.caller().incarnation},
                                      domains_.quotas_of(*domain));
  connection.outbox.charge_to(connection.account);
}

transactions::Answer Server::execute(const Request& request,
                                     const transactions::Operation& operation) {
  transactions::Branch& branch = *request.branch;
  const auto& account = request.connection.account;
  const std::size_t before = branch.log_bytes();
  const auto answer = branch.execute(head_.perm_table(), operation, scratch_, account.get());
  if (account) account->add_transactions(0, static_cast<std::int64_t>(branch.log_bytes() - before));
  if (request.connection.log != nullptr && branch.last_entry() != nullptr) {
    request.connection.log->add(*branch.last_entry());
  }
  return answer;
}

void Server::charge(Account& payer, const store::Record& record, std::uint64_t bytes) {
  std::span<const store::Change> changes;
  if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
    changes = commit->changes;
  } else if (const auto* conflict = std::get_if<store::ConflictRecord>(&record)) {
    changes = conflict->changes;
  }
  for (const auto& change : changes) {
    bytes += kTreeBytes;
    if (change.implicit) continue;  // its directories are those of the node below it
    const auto depth = std::count(change.path.begin(), change.path.end(), '/');
    bytes += kTreeBytes * static_cast<std::uint64_t>(depth);
  }
  accounts_.owe_history(store::record_seq(record), bytes);
  payer.wrote(bytes, journal().bytes());
}

// --- who made whom fail ----------------------------------------------------------

void Server::lost(Connection& connection, const transactions::Branch& branch,
                  const transactions::Conflict& conflict) {
  if (connection.caller().privileged) {
    ++connection.losses;
    if (connection.losses >= Guards::kLosses) {
      connection.read_set = std::make_shared<const ReadSet>(branch.log());
    }
  }
  Account* blocker = accounts_.open_of(conflict.blocking_domid);
  if (blocker == nullptr || conflict.blocking_domid == connection.caller().domid) return;
  // A guest that reads what others own must not be able to make them pay for writing it: it would
  // gain by losing.
  const std::int64_t now = clock_.monotonic_us();
  if (!connection.caller().privileged) {
    // E13: who holds a transaction open for long must expect to lose it.
    if (now - branch.started_us() > kProtectedUs) return;
    const auto found = head_.tree().lookup(conflict.path);
    if (transactions::owner_of(*found.ancestor->perms()) == blocker->owner()) return;
  }
  blocker->lose_credit(now, conflict.blocking_seq);
  rings_.owes(blocker->owner().domid, blocker->credits_back());
}

// --- writes that wait ------------------------------------------------------------

std::optional<std::int64_t> Server::has_to_wait(Connection& connection, const Header& header,
                                                std::string_view payload) {
  const std::int64_t now = clock_.monotonic_us();
  std::optional<std::int64_t> until;
  const auto ask = [&](std::string_view path) {
    if (const auto wait = guards_.wait_for(connection.id(), path, now))
      until = std::max(until.value_or(0), *wait);
  };
  if (static_cast<MessageType>(header.type) == MessageType::kTransactionEnd) {
    const auto found = connection.branches.find(header.tx_id);
    if (found == connection.branches.end() || !payload.starts_with('T')) return until;
    for (const auto& logged : found->second->log()) {
      const auto kind = logged.operation.kind;
      if (kind >= transactions::OperationKind::kWrite) ask(logged.operation.path);
    }
    return until;
  }
  const auto raw = header.tx_id == 0 ? named_path(header, payload) : std::nullopt;
  if (!raw) return until;
  if (const auto path = canonical_path(connection, *raw, Names::kSpecialToo)) ask(*path);
  return until;
}

bool Server::hold_start(Connection& connection, const Header& header, std::string_view payload) {
  if (static_cast<MessageType>(header.type) != MessageType::kTransactionStart ||
      !connection.branches.empty()) {
    return false;
  }
  connection.held = Connection::Held{
      .header = header, .payload = std::string(payload), .until_us = 0, .start = true};
  held_.push_back(&connection);
  return true;
}

bool Server::hold(Connection& connection, const Header& header, std::string_view payload) {
  if (guards_.empty()) return false;
  const auto until = has_to_wait(connection, header, payload);
  if (!until) return false;
  ++counters_.delayed_writes;
  if (observer_.wants(logging::TraceSwitch::kWrl)) {
    observer_.limited(
        connection.caller().domid,
        fmt::format("waits up to {} ms with {}: what it changes made transactions of the toolstack "
                    "fail",
                    (*until - clock_.monotonic_us() + 999) / 1000,
                    protocol::message_name(header.type)));
  }
  connection.held =
      Connection::Held{.header = header, .payload = std::string(payload), .until_us = *until};
  held_.push_back(&connection);
  return true;
}

std::vector<std::pair<const Connection*, std::int64_t>> Server::open_transactions() const {
  std::vector<std::pair<const Connection*, std::int64_t>> open;
  for (const auto& [id, connection] : connections_) {
    if (connection->branches.empty()) continue;
    std::int64_t since = clock_.monotonic_us();
    for (const auto& [tx, branch] : connection->branches) {
      since = std::min(since, branch->started_us());
    }
    open.emplace_back(connection.get(), since);
  }
  return open;
}

void Server::forget_held(Connection& connection) {
  if (!connection.held) return;
  connection.held.reset();
  std::erase(held_, &connection);
}

void Server::release_held() {
  room_is_due_ = false;
  const std::int64_t now = clock_.monotonic_us();
  std::vector<ConnectionId> due;
  for (const Connection* connection : held_) {
    const Connection::Held& held = *connection->held;
    const bool is_due = held.start               ? !starts_held_
                        : held.until_us <= now   ? true
                        : held.record_bytes != 0 ? has_room(*connection)
                                                 : guards_.empty();
    if (is_due) due.push_back(connection->id());
  }
  for (const ConnectionId id : due) {
    // By number: carrying out one may end another's connection (J22).
    Connection* connection = find_connection(id);
    if (connection == nullptr || !connection->held) continue;
    const bool needs_room = connection->held->record_bytes != 0;
    // One in a pass, because it may be heavy work.
    if (needs_room && room_is_due_) continue;
    const bool lacks_room = needs_room && !has_room(*connection);
    if (lacks_room && connection->held->until_us > now) continue;
    if (needs_room) {
      room_is_due_ = true;
      if (!prepare(*connection, connection->held->header, connection->held->payload)) continue;
    }
    const Connection::Held held = std::move(*connection->held);
    forget_held(*connection);
    // It waited long enough, whatever is guarded by now.
    if (connection->account == nullptr) {
      dispatch(*connection, held.header, held.payload);
      continue;
    }
    cause_ = std::make_shared<RequestInFlight>(connection->account);
    causer_ = connection;
    no_room_ = lacks_room;
    dispatch(*connection, held.header, held.payload);
    no_room_ = false;
    causer_ = nullptr;
    cause_.reset();
  }
}

// --- time ------------------------------------------------------------------------

void Server::apply_pauses() {
  if (!accounts_.has_pauses_to_apply()) return;
  accounts_.apply_pauses([this](DomId domid, bool paused) { rings_.pause(domid, paused); });
}

std::optional<std::int64_t> Server::next_wake_us() const noexcept {
  if (room_is_due_) return 0;  // at once
  auto next = accounts_.next_us();
  for (const Connection* connection : held_) {
    if (connection->held->start) continue;  // waits for no clock
    next = std::min(next.value_or(connection->held->until_us), connection->held->until_us);
  }
  return next;
}

void Server::wake() { accounts_.advance(journal().bytes()); }

}  // namespace vxs::daemon
