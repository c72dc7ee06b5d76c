// Server methods that resume preserved connections after a restart (docs/explanation/architecture.md,
// "Restart").
#include <fmt/format.h>

#include <cassert>
#include <set>
#include <utility>

#include "daemon/server/server.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::Error;
using protocol::Header;
using protocol::MessageType;

Connection& Server::resume_connection(Connection::Peer peer, const KeptSession& kept) {
  assert(find_connection(peer.id) == nullptr);
  note_connection_id(peer.id);
  Connection& connection = add_connection(std::move(peer));
  resume_session(connection, kept);
  return connection;
}

void Server::resume_session(Connection& connection, const KeptSession& kept) {
  connection.ordinal = kept.handled;
  connection.next_tx = kept.next_tx;
  connection.log = kept.go_on;
  const auto open = transactions::read_branch_log(kept.log, head_.perm_table());
  if (!open) {
    observer_.error(
        fmt::format("cannot restore the open transactions of {}: invalid log at offset {}: {}",
                    connection.describe(), open.error().offset, open.error().what));
    return;
  }
  for (const auto& one : *open) {
    auto branch = transactions::Branch::resume(head_, connection.caller(), one.id, one.entries,
                                               connection.log->key(), connection.account.get());
    if (connection.account) {
      connection.account->add_transactions(1, static_cast<std::int64_t>(branch->log_bytes()));
    }
    add_branch(connection, std::move(branch));
  }
}

void Server::answer_carried_out(Connection& connection, const Header& header,
                                std::string_view payload, const store::CarriedOut& done) {
  ++connection.ordinal;
  if (done.tx_id != 0) drop_branch(connection, done.tx_id);
  const auto type = static_cast<MessageType>(header.type);
  if (type == MessageType::kResetWatches) drop_branches(connection);
  delivery_.send_reply(connection, header,
                       done.conflict ? reply_error(Error::kAgain) : reply_data());
  if (type != MessageType::kWatch) return;
  // Every new watch fires an initial event (B9).
  const auto strings = protocol::split_strings<3>(payload);
  if (strings.count < 2) return;
  const auto path = canonical_path(connection, strings.at[0], Names::kSpecialToo);
  if (!path) return;
  const auto* watch = domains_.session(connection.id()).watches.find(*path, strings.at[1]);
  if (watch == nullptr) return;
  delivery_.send_event(connection, *watch, Watches::visible_path(*watch, watch->path), 0);
}

void Server::refuse_poison(Connection& connection, const Header& header, std::string_view payload,
                           unsigned deaths) {
  ++connection.ordinal;
  // All users of a host kernel share its ring, and the kernel never reconnects.
  const bool stays_open =
      connection.peer().ring && domains_.served_always(connection.caller().domid);
  observer_.error(fmt::format(
      "rejecting request {} from {} with EIO{}: it crashed the daemon {} times in a row "
      "(type {}, length {})",
      connection.ordinal, connection.describe(), stays_open ? "" : " and closing the connection",
      deaths, header.type, payload.size()));
  // After more than two crashes, do not save the request: saving it may be the cause of the crash.
  if (deaths <= 2) observer_.poison(connection, header, payload);
  // The client considers its transaction ended regardless of the reply.
  if (static_cast<MessageType>(header.type) == MessageType::kTransactionEnd) {
    drop_branch(connection, header.tx_id);
  }
  delivery_.send_reply(connection, header, reply_error(Error::kIo));
  if (!stays_open) connection.close();
}

void Server::session_closed(Connection& connection) {
  if (domains_.session(connection.id()).watches.empty()) return;
  record_fact(store::ConnectionReset{.connection = connection.id(), .frozen = false});
}

void Server::forget_lost_sessions() {
  std::set<ConnectionId> lost;
  for (const auto& [id, session] : domains_.state().connections) {
    if (!connections_.contains(id)) lost.insert(id);
  }
  for (const ConnectionId id : lost) {
    record_fact(store::ConnectionReset{.connection = id, .frozen = false});
  }
}

void Server::fire_again(const ReplayedEvents& replayed) {
  for (const auto& event : replayed.events()) {
    const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
      delivery_.send_event(watcher, watch, path, 0, delivery_.source_of(event.origin));
    };
    std::vector<transactions::Fired> fired;
    for (const auto& one : event.paths) fired.push_back(one.fired), fired.back().path = one.path;
    watches_.fire(fired, event.before, event.after, emit);
    if (event.special.empty()) continue;
    watches_.fire_special(event.special, {}, event.after, emit);
    if (event.domid) watches_.fire_special(event.special, event.domid, event.after, emit);
  }
}

}  // namespace vxs::daemon
