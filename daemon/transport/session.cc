#include "daemon/transport/session.hh"

#include <algorithm>
#include <memory>
#include <utility>

#include "store/base/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Returns true until the reply to the last request has been added to the outbox.
bool is_waiting(const Connection& connection) noexcept {
  return connection.wait_reason() != Connection::Wait::kNone;
}

}  // namespace

Session::Session(Sessions& sessions, SessionSlot& slot)
    : area_(sessions.area()),
      slot_(slot),
      reply_waits_(sessions.reply_waits()),
      poison_ordinal_(sessions.poison_ordinal(slot)),
      log_(slot.log(), sessions.hash_key()),
      input_position_(slot.progress().in_begin) {}

Server::PreservedSession Session::preserved_state() noexcept {
  const auto progress = slot_.progress();
  return {.handled = progress.handled, .next_tx = slot_.next_tx(), .log = &log_};
}

void Session::attach(Connection& connection, std::int64_t now_us) {
  connection_ = &connection;
  connection.log = &log_;
  connection.outbox.attach(slot_.output(), slot_.sent(), now_us, slot_.unfinished_send());
}

void Session::detach() {
  handled_published_ = false;
  waits_since_us_.reset();
  Connection& connection = *std::exchange(connection_, nullptr);
  connection.outbox.detach();
  connection.log = nullptr;
}

bool Session::has_input() const noexcept { return slot_.in_end() != input_position_; }

protocol::DecodeResult Session::next_frame() const noexcept {
  return protocol::decode_frame(slot_.input(input_position_));
}

bool Session::has_request() const noexcept {
  return has_input() && next_frame().status != protocol::DecodeStatus::kNeedMore;
}

bool Session::has_poison_request() const noexcept {
  return connection_->ordinal + 1 == poison_ordinal_ &&
         next_frame().status == protocol::DecodeStatus::kFrame;
}

// A reply whose own record is durable may still be queued behind an event whose record is not.
bool Session::is_reply_released() const noexcept {
  if (handled_published_) return true;
  return !connection_->pending_seq && !reply_pending_ && connection_->outbox.response_sendable();
}

std::size_t Session::partial_message_remaining() const noexcept {
  const Outbox& outbox = connection_->outbox;
  const std::uint64_t begin = outbox.frame_begin();
  if (slot_.sent() == begin) return 0;
  const auto frame = protocol::decode_outgoing_frame(slot_.output().view(begin, outbox.end()));
  return begin + protocol::kHeaderSize + frame.header.len - slot_.sent();
}

bool Session::prepare(Server& server, const protocol::DecodeResult& frame) {
  if (!Transactions::needs_preparation(*connection_, frame.header)) return true;
  const std::uint64_t ordinal = connection_->ordinal + 1;
  if (ordinal == poison_ordinal_) return true;
  area_.begin_request(slot_, ordinal);
  const bool prepared = server.crashes().run(
      connection_->responsible_domain(), Work::kRequest,
      [&] { return server.prepare(*connection_, frame.header, frame.payload); });
  area_.end_request();
  return prepared;
}

void Session::handle(Server& server, const protocol::DecodeResult& frame) {
  Connection& connection = *connection_;
  // The journal may have released the previous reply in this loop iteration, so first publish that
  // request as handled. Otherwise its reply could be sent while the slot still lists the request as
  // unhandled, and the client would receive a second reply after a crash.
  if (!handled_published_) publish(server);
  const std::uint64_t ordinal = connection.ordinal + 1;
  handled_published_ = false;
  input_position_ += frame.consumed;
  const std::int64_t sampled_us = reply_waits_.takes_sample() ? server.clock().monotonic_us() : -1;
  area_.begin_request(slot_, ordinal);
  server.crashes().run(connection.responsible_domain(), Work::kRequest, [&] {
    if (ordinal == poison_ordinal_) {
      server.reject_poison_request(connection, frame.header, frame.payload, area_.crash()->count);
    } else {
      VXS_CRASH_POINT("request-begun");
      server.handle(connection, frame.header, frame.payload);
      VXS_CRASH_POINT("request-executed");
    }
  });
  area_.end_request();
  if (!attached()) return;
  reply_pending_ = is_waiting(connection);
  connection.outbox.end_response();
  publish(server);
  if (!handled_published_) [[unlikely]] {
    waits_since_us_ = server.clock().monotonic_us();
  } else if (sampled_us >= 0) [[unlikely]] {
    reply_waits_.add(server.clock().monotonic_us() - sampled_us, ReplyWaits::kSampleWeight);
  }
  VXS_CRASH_POINT("request-published");
}

void Session::reply_to_executed(Server& server,
                                const std::map<ConnectionId, store::ExecutedRequest>& executed) {
  const auto found = executed.find(slot_.connection());
  if (found == executed.end() || found->second.ordinal != slot_.progress().handled + 1) return;
  const auto frame = next_frame();
  if (frame.status != protocol::DecodeStatus::kFrame) return;
  server.reply_to_executed(*connection_, frame.header, frame.payload, found->second);
  input_position_ += frame.consumed;
  connection_->outbox.end_response();
  handled_published_ = false;
}

void Session::publish(Server& server) {
  Connection& connection = *connection_;
  // Fast path for the call before send(): handle() has usually published everything already.
  if (handled_published_ && slot_.output().published_end() == connection.outbox.sendable_end())
    return;
  if (connection.outbox.has_deferred_reply() && !connection.pending_seq) {
    connection.outbox.retry_reply();
  }
  if (reply_pending_ && !is_waiting(connection)) {
    reply_pending_ = false;
    connection.outbox.end_response();
  }
  auto progress = slot_.progress();
  const bool released = is_reply_released();
  if (released) {
    progress.in_begin = input_position_;
    progress.handled = connection.ordinal;
    if (connection.log != nullptr) {
      progress.log_end = slot_.log().end();
      progress.log_begin = log_.begin(progress.log_begin, connection.has_transactions());
    }
    slot_.set_next_tx(connection.next_tx);
    if (waits_since_us_) [[unlikely]] {
      reply_waits_.add(server.clock().monotonic_us() - *waits_since_us_, 1);
      waits_since_us_.reset();
    }
  }
  progress.out_begin = connection.outbox.frame_begin();
  progress.out_end = connection.outbox.sendable_end();
  slot_.publish(progress);
  if (released && connection.log != nullptr && !connection.branch_loader) log_.compact();
  handled_published_ = released;
}

Result<std::size_t, int> Session::send(int fd) {
  auto count = slot_.send(fd);
  if (count) connection_->outbox.sent(*count);
  return count;
}

void Session::discard_output() {
  slot_.discard_sendable();
  connection_->outbox.discard(connection_->outbox.sendable().size());
}

void Session::output_sent() noexcept {
  if (slot_.output().uses_region() && connection_->outbox.empty())
    slot_.output().reclaim_if_drained();
}

void Session::reset_state(Server& server) {
  input_position_ = slot_.in_end();
  // The next request gets the ordinal of the discarded one.
  poison_ordinal_ = 0;
  if (area_.crash() && area_.crash()->slot == slot_.index()) area_.acquit_request();
  reply_pending_ = false;
  handled_published_ = false;
  publish(server);
}

}  // namespace vxs::daemon
