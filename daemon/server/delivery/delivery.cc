#include "daemon/server/delivery/delivery.hh"

#include <fmt/format.h>

#include <algorithm>

namespace vxs::daemon {

using protocol::ErrorCode;
using protocol::Header;
using protocol::MessageType;

namespace {

/// Replies up to this size, which covers OK and all errors, are exempt from the memory quota (G6).
constexpr std::size_t kMaxExemptReplyBytes = 16;
constexpr std::string_view kNoMemory{"ENOMEM\0", 7};

}  // namespace

Delivery::Delivery(const Watches::Connections& connections, Watches& watches,
                   const Domains& domains, const transactions::Head& head, const RecordLog& log,
                   Clock& clock, Observer& observer, std::size_t max_event_bytes,
                   std::int64_t watch_event_timeout_us)
    : connections_(connections),
      watches_(watches),
      domains_(domains),
      head_(head),
      log_(log),
      clock_(clock),
      observer_(observer),
      backpressure_(
          connections, clock, observer, [this](Connection& connection) { mark_dirty(connection); },
          max_event_bytes, watch_event_timeout_us) {}

void Delivery::begin_request(Connection& client) {
  requester_ = &client;
  if (client.account) request_ref_ = std::make_shared<RequestInFlight>(client.account);
}

void Delivery::end_request() noexcept {
  requester_ = nullptr;
  request_ref_.reset();
}

// --- replies -----------------------------------------------------------------

void Delivery::respond(const Request& request, const Reply& reply) {
  if (reply.from_head) request.connection.pending_seq = log_.pending_seq();
  send_reply(request.connection, request.header, reply);
}

void Delivery::send_reply(Connection& connection, const Header& request, const Reply& reply) {
  const bool too_big = reply.ok && reply.data.size() > protocol::kMaxPayload &&
                       !(request.type == static_cast<std::uint32_t>(MessageType::kDirectory) &&
                         allows_large_directory_replies(connection));
  const bool ok = reply.ok && !too_big;
  std::string error;
  if (!ok) {
    error = protocol::error_name(too_big ? ErrorCode::k2big : reply.error);
    error.push_back('\0');
  }
  std::string_view payload = ok ? reply.data : std::string_view(error);
  std::uint32_t type = ok ? request.type : static_cast<std::uint32_t>(MessageType::kError);
  if (connection.account && payload.size() > kMaxExemptReplyBytes &&
      !connection.account->fits(config::Quota::kMemory, payload.size() + protocol::kHeaderSize)) {
    connection.account->record_exceeded(config::Quota::kMemory);
    payload = kNoMemory;
    type = static_cast<std::uint32_t>(MessageType::kError);
  }
  const Seq required = reply.from_head ? log_.pending_seq() : 0;
  connection.outbox.append_reply(Header{.type = type,
                                        .req_id = request.req_id,
                                        .tx_id = request.tx_id,
                                        .len = static_cast<std::uint32_t>(payload.size())},
                                 payload, required,
                                 requester_ == &connection ? request_ref_ : RequestRef{});
  mark_waiting(connection, required);
  mark_dirty(connection);
  // If the reply could not be stored for lack of memory, close the connection if it is a socket,
  // because its client can reconnect. A kernel cannot reconnect, so its ring waits for memory
  // instead.
  const bool reply_lost = connection.outbox.has_deferred_reply() && !connection.peer().ring;
  if (reply_lost || connection.outbox.overflowed()) close_on_overflow(connection);
}

void Delivery::complete(Connection& connection, const Header& request, const Reply& reply) {
  connection.set_wait_reason(Connection::Wait::kNone);
  respond({.connection = connection, .header = request, .payload = {}}, reply);
}

void Delivery::close_on_overflow(Connection& connection) {
  if (!connection.is_open()) return;
  const auto line =
      limiter_.filter(0, logging::RateLimiter::to_time_point(clock_.monotonic_us()),
                      fmt::format("closing {}: out of memory with {} bytes unsent",
                                  connection.describe(), connection.outbox.unsent_bytes()));
  if (line) observer_.warn(*line);
  connection.close();
}

// --- held and released output --------------------------------------------------

void Delivery::mark_waiting(Connection& connection, Seq required) {
  if (connection.waiting_for_journal || required == 0) return;
  connection.waiting_for_journal = true;
  waiting_.push_back(&connection);
}

void Delivery::release() {
  const Seq released = log_.released_seq();
  while (!blocked_events_.empty() && blocked_events_.front().blocking_seq <= released)
    blocked_events_.pop_front();
  std::erase_if(waiting_, [&](Connection* connection) {
    connection->outbox.release(released);
    if (connection->pending_seq <= released) connection->pending_seq = 0;
    mark_dirty(*connection);
    connection->waiting_for_journal =
        connection->outbox.waits_for_journal() || connection->pending_seq != 0;
    return !connection->waiting_for_journal;
  });
}

Seq Delivery::delivered_seq() const noexcept {
  Seq released = log_.released_seq();
  for (const auto& deferred : deferred_) released = std::min(released, deferred.seq - 1);
  for (const auto& blocked : blocked_events_) released = std::min(released, blocked.seq - 1);
  return released;
}

std::vector<Connection*>& Delivery::dirty_list(const Connection& connection) noexcept {
  return connection.peer().ring ? dirty_rings_ : dirty_;
}

void Delivery::mark_dirty(Connection& connection) {
  if (connection.dirty) return;
  connection.dirty = true;
  dirty_list(connection).push_back(&connection);
}

void Delivery::take_dirty(std::vector<Connection*>& out) {
  out.clear();
  out.swap(dirty_);
  for (Connection* connection : out) connection->dirty = false;
}

void Delivery::take_dirty_rings(std::vector<Connection*>& out) {
  out.clear();
  out.swap(dirty_rings_);
  for (Connection* connection : out) connection->dirty = false;
}

void Delivery::drop_output(Connection& connection) {
  connection.pending_seq = 0;
  connection.outbox.clear();
  if (connection.waiting_for_journal) {
    connection.waiting_for_journal = false;
    std::erase(waiting_, &connection);
  }
  mark_dirty(connection);
}

void Delivery::remove_connection(Connection& connection) {
  backpressure_.remove_connection(connection);
  std::erase(dirty_list(connection), &connection);
  std::erase(waiting_, &connection);
  if (requester_ == &connection) requester_ = nullptr;
}

}  // namespace vxs::daemon
