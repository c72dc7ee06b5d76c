#include "replication/ha/proxy/proxy_session.hh"

#include <algorithm>
#include <limits>

#include "protocol/arguments.hh"
#include "store/base/numbers.hh"
#include "store/xen/paths.hh"

namespace vxs::replication {
namespace {

using protocol::DecodeStatus;
using protocol::ErrorCode;
using protocol::MessageType;

/// After a failover, a client receives the events of about this period again.
constexpr ProxySession::Time kPositionInterval = std::chrono::seconds(1);
/// See set_overdraft(). A write adds its payload and about kWriteOverheadBytes to etcd.
constexpr std::int64_t kBytesPerOverdraft = 64 << 10, kWriteOverheadBytes = 1 << 10;
constexpr std::size_t kMaxBufferedBytes = std::size_t{256} << 10;
/// No daemon issues this ID, so it rejects the request as the client would expect.
constexpr TxId kUnknownTransaction = std::numeric_limits<TxId>::max();
/// Some clients parse transaction IDs as signed integers.
constexpr TxId kMaxTransactionId = std::numeric_limits<std::int32_t>::max();

constexpr protocol::Header header_of(MessageType type, TxId tx_id = 0) {
  return {.type = static_cast<std::uint32_t>(type), .tx_id = tx_id};
}

std::string terminated(std::string_view text) { return std::string(text) + '\0'; }

std::string_view first_string(std::string_view payload) {
  return payload.substr(0, payload.find('\0'));
}

void append_message(std::string& out, protocol::Header header, std::string_view payload) {
  header.len = static_cast<std::uint32_t>(payload.size());
  const auto encoded = protocol::encode_header(header);
  out.append(encoded.data(), encoded.size()).append(payload);
}

/// Returns the absolute path and the token of a WATCH or UNWATCH request, or of an event.
std::pair<std::string, std::string> watch_key(std::string_view payload) {
  const auto [path, token] = protocol::split_strings<2>(payload).items;
  const bool is_relative = !path.starts_with('/') && !path.starts_with('@');
  return {is_relative ? xen::domain_path(0, path) : std::string(path), std::string(token)};
}

bool writes_node(MessageType type) {
  return type == MessageType::kWrite || type == MessageType::kMkdir || type == MessageType::kRm ||
         type == MessageType::kSetPerms;
}

}  // namespace

ProxySession::ProxySession(const client::ForwardedClient& origin, Time timeout, Time now)
    : forward_request_(client::format_forward_request(origin)),
      timeout_(timeout),
      unavailable_since_(now) {}

// --- Connections ------------------------------------------------------------

void ProxySession::connect() {
  using Purpose = Exchange::Purpose;
  constexpr protocol::Header kControl = header_of(MessageType::kControl);
  is_connected_ = true;
  drops_events_ = !watches_.empty();
  queued_.push_back({Purpose::kForward, {kControl, forward_request_}});
  if (watches_.empty()) return;
  for (const auto& [key, watch] : watches_) {
    queued_.push_back(
        {Purpose::kRestoreWatch, {header_of(MessageType::kWatch), watch.registration}});
  }
  queued_.push_back({Purpose::kBarrier, {kControl, terminated(client::kPositionCommand)}});
  queued_.push_back(
      {Purpose::kReplay,
       {kControl, terminated(client::kReplayCommand) + terminated(std::to_string(position_))}});
}

void ProxySession::close(Time now) {
  read_daemon_input(now);
  disconnect(now);
}

void ProxySession::disconnect(Time now) {
  if (in_flight_ && in_flight_->purpose == Exchange::Purpose::kRequest &&
      may_change_store(*request_)) {
    if (request_->type() == MessageType::kTransactionEnd) {
      transactions_.erase(request_->header.tx_id);
    }
    fail(ErrorCode::kIo);
  }
  is_connected_ = false;
  if (!unavailable_since_) unavailable_since_ = now;
  in_flight_.reset();
  queued_.clear();
  daemon = {};
  for (auto& [id, transaction] : transactions_) transaction.daemon_id = 0;
}

bool ProxySession::may_change_store(const Message& request) const {
  const auto transaction = transactions_.find(request.header.tx_id);
  const bool is_in_transaction = transaction != transactions_.end();
  if (writes_node(request.type())) return !is_in_transaction;
  switch (request.type()) {
    case MessageType::kTransactionEnd:
      return is_in_transaction && transaction->second.has_writes &&
             first_string(request.payload) != "F";
    case MessageType::kDirectory:
    case MessageType::kDirectoryPart:
    case MessageType::kRead:
    case MessageType::kGetPerms:
    case MessageType::kGetDomainPath:
    case MessageType::kIsDomainIntroduced:
    case MessageType::kGetFeature:
    case MessageType::kGetQuota:
    // The effects of these end with the connection.
    case MessageType::kWatch:
    case MessageType::kUnwatch:
    case MessageType::kResetWatches:
    case MessageType::kTransactionStart:
      return false;
    default:
      return true;
  }
}

// --- Progress ---------------------------------------------------------------

void ProxySession::advance(Time now) {
  read_daemon_input(now);
  // The reply may be waiting behind events that the client has not read.
  if (!wants_daemon_input()) in_flight_deadline_ = now + timeout_;
  if (in_flight_ && now >= in_flight_deadline_) disconnect(now);
  while ((request_ || take_request(now)) && answer_locally(now)) continue;
  if (is_connected_ && !in_flight_) send_next(now);
}

ProxySession::Time ProxySession::deadline() const noexcept {
  Time next = Time::max();
  if (in_flight_) next = in_flight_deadline_;
  if (!in_flight_ && is_connected_ && !watches_.empty()) next = next_position_at_;
  if (!in_flight_ && is_connected_ && request_) next = std::min(next, request_send_at_);
  const bool is_sent = in_flight_ && in_flight_->purpose == Exchange::Purpose::kRequest;
  return request_ && !is_sent && wants_daemon_input() ? std::min(next, request_deadline_) : next;
}

bool ProxySession::wants_client_input() const noexcept {
  return client.input.size() < protocol::kHeaderSize + protocol::kMaxPayload;
}

bool ProxySession::wants_daemon_input() const noexcept {
  return client.output.size() < kMaxBufferedBytes;
}

bool ProxySession::is_idle() const noexcept {
  return !request_ && protocol::decode_frame(client.input).status != DecodeStatus::kFrame;
}

bool ProxySession::is_broken() const noexcept {
  return !request_ && protocol::decode_frame(client.input).status == DecodeStatus::kTooLong;
}

// --- Requests ---------------------------------------------------------------

bool ProxySession::take_request(Time now) {
  const auto frame = protocol::decode_frame(client.input);
  if (frame.status != DecodeStatus::kFrame || !wants_daemon_input()) return false;
  request_ = {frame.header, std::string(frame.payload)};
  client.input.erase(0, frame.consumed);
  const Time delay = throttle_delay(*request_);
  request_send_at_ = now + delay;
  // During a long outage, each request fails immediately.
  request_deadline_ = unavailable_since_.value_or(now) + timeout_ + delay;
  return true;
}

ProxySession::Time ProxySession::throttle_delay(const Message& request) const {
  // The tools query the daemon with CONTROL, and have timeouts of their own.
  if (request.type() == MessageType::kControl) return {};
  if (!writes_node(request.type()) && !may_change_store(request)) return {};
  const auto bytes = static_cast<std::int64_t>(request.payload.size()) + kWriteOverheadBytes;
  return overdraft_ * bytes / kBytesPerOverdraft;
}

bool ProxySession::answer_locally(Time now) {
  if (in_flight_ && in_flight_->purpose == Exchange::Purpose::kRequest) return false;
  const auto transaction = transactions_.find(request_->header.tx_id);
  const bool is_in_transaction = transaction != transactions_.end();
  if (!is_in_transaction || transaction->second.daemon_id != 0) {
    if (!wants_daemon_input()) request_deadline_ = std::max(now, request_send_at_) + timeout_;
    if (now < request_deadline_) return false;
  }
  if (!is_in_transaction) {
    fail(ErrorCode::kBusy);
    return true;
  }
  // After a timeout, the transaction must not commit without this request.
  if (const TxId id = std::exchange(transaction->second.daemon_id, 0); id != 0) {
    queued_.push_back({Exchange::Purpose::kAbort,
                       {header_of(MessageType::kTransactionEnd, id), terminated("F")}});
  }
  answer_in_lost_transaction();
  return true;
}

void ProxySession::answer_in_lost_transaction() {
  const MessageType type = request_->type();
  // Most clients repeat a transaction only if its commit fails. These replies reveal nothing about
  // the store, so they can let the client get that far.
  if (type == MessageType::kWrite || type == MessageType::kMkdir) {
    return answer(request_->header.type, terminated("OK"));
  }
  if (type == MessageType::kTransactionEnd) transactions_.erase(request_->header.tx_id);
  fail(ErrorCode::kAgain);
}

void ProxySession::send_next(Time now) {
  if (!queued_.empty()) {
    in_flight_ = std::move(queued_.front());
    queued_.pop_front();
  } else if (!watches_.empty() && now >= next_position_at_) {
    in_flight_ = {Exchange::Purpose::kPosition,
                  {header_of(MessageType::kControl), terminated(client::kPositionCommand)}};
  } else if (request_ && now >= request_send_at_) {
    in_flight_ = exchange_for_request();
  } else {
    return;
  }
  const bool is_request = in_flight_->purpose == Exchange::Purpose::kRequest;
  // A request that was delayed by a failover still gets half the time for its reply.
  in_flight_deadline_ =
      is_request ? std::max(request_deadline_, now + timeout_ / 2) : now + timeout_;
  append_message(daemon.output, in_flight_->message.header, in_flight_->message.payload);
}

ProxySession::Exchange ProxySession::exchange_for_request() {
  Message message = *request_;
  if (message.header.tx_id != 0) {
    const auto transaction = transactions_.find(message.header.tx_id);
    message.header.tx_id =
        transaction == transactions_.end() ? kUnknownTransaction : transaction->second.daemon_id;
  }
  return {Exchange::Purpose::kRequest, std::move(message)};
}

void ProxySession::answer(std::uint32_t type, std::string_view payload) {
  protocol::Header header = std::exchange(request_, std::nullopt)->header;
  header.type = type;
  append_message(client.output, header, payload);
}

void ProxySession::fail(ErrorCode error) {
  answer(header_of(MessageType::kError).type, terminated(protocol::error_name(error)));
}

// --- Replies and events -----------------------------------------------------

void ProxySession::read_daemon_input(Time now) {
  const std::string input = std::exchange(daemon.input, {});
  for (std::string_view rest = input; is_connected_;) {
    const auto frame = protocol::decode_outgoing_frame(rest);
    if (frame.status == DecodeStatus::kNeedMore) {
      daemon.input = rest;
      return;
    }
    const bool is_event = frame.header.type == header_of(MessageType::kWatchEvent).type;
    if (frame.status == DecodeStatus::kTooLong || (!is_event && !in_flight_))
      return disconnect(now);
    rest.remove_prefix(frame.consumed);
    if (!is_event) {
      on_reply(*std::exchange(in_flight_, std::nullopt), {frame.header, std::string(frame.payload)},
               now);
    } else if (first_string(frame.payload) == client::kShutdownEvent) {
      in_flight_.reset();  // It was not executed, so even a write can be repeated.
      disconnect(now);
    } else if (!drops_events_) {
      on_event(frame.payload);
    }
  }
}

void ProxySession::on_event(std::string_view payload) {
  if (const auto watch = watches_.find(watch_key(payload)); watch != watches_.end()) {
    watch->second.has_fired = true;
  }
  append_message(client.output, header_of(MessageType::kWatchEvent), payload);
}

void ProxySession::on_reply(const Exchange& exchange, const Message& reply, Time now) {
  using Purpose = Exchange::Purpose;
  const bool ok = reply.type() != MessageType::kError;
  const auto position = parse_integer<Seq>(first_string(reply.payload));
  switch (exchange.purpose) {
    case Purpose::kForward:
      if (!position) return disconnect(now);
      if (!watches_.empty()) return;
      position_ = *position;
      unavailable_since_.reset();
      return;
    case Purpose::kRestoreWatch:
      if (!ok) disconnect(now);
      return;
    case Purpose::kBarrier:
      drops_events_ = false;
      return;
    case Purpose::kReplay:
      return on_replayed(ok);
    case Purpose::kPosition:
      position_ = position.value_or(position_);
      next_position_at_ = now + kPositionInterval;
      return;
    case Purpose::kAbort:
      return;
    case Purpose::kRequest:
      return on_request_done(reply);
  }
}

void ProxySession::on_replayed(bool is_complete) {
  unavailable_since_.reset();
  next_position_at_ = {};
  replay_failed_ = replay_failed_ || !is_complete;
  for (const auto& [key, watch] : watches_) {
    if (is_complete && watch.has_fired) continue;
    on_event(terminated(first_string(watch.registration)) + terminated(key.second));
  }
}

void ProxySession::on_request_done(Message reply) {
  const Message& request = *request_;
  const auto transaction = transactions_.find(request.header.tx_id);
  if (request.type() == MessageType::kTransactionEnd) {
    // An invalid argument leaves the transaction open.
    if (first_string(reply.payload) != protocol::error_name(ErrorCode::kInval)) {
      transactions_.erase(request.header.tx_id);
    }
  } else if (writes_node(reply.type()) && transaction != transactions_.end()) {
    transaction->second.has_writes = true;
  } else if (reply.type() == MessageType::kTransactionStart) {
    // The client gets its own ID, because the next daemon may reuse this one.
    const TxId daemon_id = parse_integer<TxId>(first_string(reply.payload)).value_or(0);
    TxId id = 0;
    do {
      id = std::exchange(next_transaction_, next_transaction_ % kMaxTransactionId + 1);
    } while (!transactions_.try_emplace(id, Transaction{.daemon_id = daemon_id}).second);
    reply.payload = terminated(std::to_string(id));
  } else if (reply.type() == MessageType::kWatch) {
    watches_.try_emplace(watch_key(request.payload), Watch{.registration = request.payload});
  } else if (reply.type() == MessageType::kUnwatch) {
    watches_.erase(watch_key(request.payload));
  } else if (reply.type() == MessageType::kResetWatches) {
    watches_.clear();
    transactions_.clear();
  }
  answer(reply.header.type, reply.payload);
}

}  // namespace vxs::replication
