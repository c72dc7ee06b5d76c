// Server methods that resume preserved connections after a restart
// (docs/explanation/architecture.md, "Restart").
#include <fmt/format.h>

#include <cassert>
#include <set>
#include <utility>

#include "daemon/server/server.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::ErrorCode;
using protocol::Header;
using protocol::MessageType;

Connection& Server::resume_connection(Connection::Peer peer, const PreservedSession& session) {
  assert(find_connection(peer.id) == nullptr);
  reserve_connection_id(peer.id);
  Connection& connection = add_connection(std::move(peer));
  resume_session(connection, session);
  return connection;
}

void Server::resume_session(Connection& connection, const PreservedSession& session) {
  connection.ordinal = session.handled;
  connection.next_tx = session.next_tx;
  connection.log = session.log_writer;
  const auto parsed = transactions::read_branch_log(session.log, head_.perm_table());
  if (!parsed) {
    observer_.error(
        fmt::format("cannot restore the open transactions of {}: invalid log at offset {}: {}",
                    connection.describe(), parsed.error().offset, parsed.error().reason));
    return;
  }
  for (const auto& transaction : *parsed) {
    auto branch = transactions::Branch::resume(head_, connection.caller(), transaction.id,
                                               transaction.entries, connection.log->key(),
                                               connection.account.get());
    if (connection.account) {
      connection.account->add_transactions(1, static_cast<std::int64_t>(branch->log_bytes()));
    }
    add_branch(connection, std::move(branch));
  }
}

void Server::reply_to_executed(Connection& connection, const Header& header,
                               std::string_view payload, const store::ExecutedRequest& executed) {
  ++connection.ordinal;
  if (executed.tx_id != 0) drop_branch(connection, executed.tx_id);
  const auto type = static_cast<MessageType>(header.type);
  if (type == MessageType::kResetWatches) drop_branches(connection);
  delivery_.send_reply(connection, header,
                       executed.conflict ? reply_error(ErrorCode::kAgain) : reply_data());
  if (type != MessageType::kWatch) return;
  // Every new watch fires an initial event (B9).
  const auto strings = protocol::split_strings<3>(payload);
  if (strings.count < 2) return;
  const auto path = canonical_path(connection, strings.items[0], PathKinds::kOrdinaryOrSpecial);
  if (!path) return;
  const auto* watch = domains_.session(connection.id()).watches.find(*path, strings.items[1]);
  if (watch == nullptr) return;
  delivery_.send_event(connection, *watch, Watches::visible_path(*watch, watch->path), 0);
}

void Server::reject_poison_request(Connection& connection, const Header& header,
                                   std::string_view payload, unsigned crash_count) {
  ++connection.ordinal;
  // Keep a host ring open: all users of the host's kernel share it, and the kernel never
  // reconnects.
  const bool stays_open =
      connection.peer().ring && domains_.served_from_startup(connection.caller().domid);
  observer_.error(fmt::format(
      "rejecting request {} from {} with EIO{}: it crashed the daemon {} times in a row "
      "(type {}, length {})",
      connection.ordinal, connection.describe(), stays_open ? "" : " and closing the connection",
      crash_count, header.type, payload.size()));
  // After more than two crashes, do not save the request: saving it may be the cause of the crash.
  if (crash_count <= 2) observer_.poison_request(connection, header, payload);
  // The client considers its transaction ended regardless of the reply.
  if (static_cast<MessageType>(header.type) == MessageType::kTransactionEnd) {
    drop_branch(connection, header.tx_id);
  }
  delivery_.send_reply(connection, header, reply_error(ErrorCode::kIo));
  if (!stays_open) connection.close();
}

void Server::session_closed(Connection& connection) {
  if (domains_.session(connection.id()).watches.empty()) return;
  force_record_state(store::ConnectionReset{.connection = connection.id(), .ring_disabled = false});
}

void Server::close_lost_sessions() {
  std::set<ConnectionId> lost;
  for (const auto& [id, session] : domains_.state().connections) {
    if (!connections_.contains(id)) lost.insert(id);
  }
  for (const ConnectionId id : lost) {
    force_record_state(store::ConnectionReset{.connection = id, .ring_disabled = false});
  }
}

void Server::refire_events(const ReplayedEvents& replayed) {
  for (const auto& event : replayed.events()) {
    const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
      delivery_.send_event(watcher, watch, path, 0, delivery_.source_of(event.origin));
    };
    std::vector<transactions::FiredPath> fired;
    for (const auto& entry : event.paths)
      fired.push_back(entry.fired), fired.back().path = entry.path;
    watches_.fire(fired, event.before, event.after, emit);
    if (event.special.empty()) continue;
    watches_.fire_special(event.special, {}, event.after, emit);
    if (event.domid) watches_.fire_special(event.special, event.domid, event.after, emit);
  }
}

}  // namespace vxs::daemon
