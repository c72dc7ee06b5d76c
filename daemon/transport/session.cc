#include "daemon/transport/session.hh"

#include <algorithm>
#include <memory>
#include <utility>

#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Returns true until the reply to the last request has been added to the outbox.
bool waits(const Connection& connection) noexcept {
  return connection.waits_for() != Connection::Wait::kNothing;
}

}  // namespace

Session::Session(Sessions& sessions, SessionSlot& slot)
    : area_(sessions.area()),
      slot_(slot),
      outlives_process_(sessions.outlive_process()),
      poison_(sessions.poison_in(slot)),
      log_(slot.log(), sessions.hash_key()),
      begun_(slot.progress().in_begin) {}

Server::KeptSession Session::kept() noexcept {
  const auto progress = slot_.progress();
  return {.handled = progress.handled,
          .next_tx = slot_.next_tx(),
          .log = slot_.log().view(progress.log_begin, progress.log_end),
          .go_on = &log_};
}

void Session::attach(Connection& connection, std::int64_t now_us) {
  connection_ = &connection;
  // Log transactions only if another process can resume them: with a supervisor, or on a ring.
  if (outlives_process_ || connection.peer().ring) connection.log = &log_;
  connection.outbox.attach(slot_.output(), slot_.sent(), now_us, slot_.unfinished_send());
}

void Session::detach() {
  settled_ = false;
  Connection& connection = *std::exchange(connection_, nullptr);
  connection.outbox.detach();
  connection.log = nullptr;
}

bool Session::has_input() const noexcept { return slot_.in_end() != begun_; }

protocol::DecodeResult Session::next_frame() const noexcept {
  return protocol::decode_frame(slot_.input(begun_));
}

bool Session::has_request() const noexcept {
  return has_input() && next_frame().status != protocol::DecodeStatus::kNeedMore;
}

// A reply whose own record is durable may still be queued behind an event whose record is not.
bool Session::is_answered() const noexcept {
  if (settled_) return true;
  return !connection_->pending && !held_ && connection_->outbox.response_sendable();
}

std::size_t Session::half_sent() const noexcept {
  const Outbox& outbox = connection_->outbox;
  const std::uint64_t begin = outbox.frame_begin();
  if (slot_.sent() == begin) return 0;
  const auto frame = protocol::decode_own_frame(slot_.output().view(begin, outbox.end()));
  return begin + protocol::kHeaderSize + frame.header.len - slot_.sent();
}

bool Session::prepare(Server& server, const protocol::DecodeResult& frame) {
  if (frame.header.type != static_cast<std::uint32_t>(protocol::MessageType::kTransactionEnd)) {
    return true;
  }
  const std::uint64_t ordinal = connection_->ordinal + 1;
  if (ordinal == poison_) return true;
  area_.begin_request(slot_, ordinal);
  const bool prepared = server.prepare(*connection_, frame.header, frame.payload);
  area_.end_request();
  return prepared;
}

void Session::handle(Server& server, const protocol::DecodeResult& frame) {
  Connection& connection = *connection_;
  // The journal may have released the previous reply in this loop iteration, so first publish that
  // request as handled. Otherwise its reply could be sent while the slot still lists the request as
  // unhandled, and the client would receive a second reply after a crash.
  if (!settled_) publish(server);
  const std::uint64_t ordinal = connection.ordinal + 1;
  settled_ = false;
  begun_ += frame.consumed;
  area_.begin_request(slot_, ordinal);
  if (ordinal == poison_) {
    server.refuse_poison(connection, frame.header, frame.payload, area_.crash()->count);
  } else {
    VXS_CRASH_POINT("request-begun");
    server.handle(connection, frame.header, frame.payload);
    VXS_CRASH_POINT("request-carried-out");
  }
  area_.end_request();
  if (!attached()) return;
  held_ = waits(connection);
  connection.outbox.end_response();
  publish(server);
  VXS_CRASH_POINT("request-published");
}

void Session::answer_carried_out(Server& server,
                                 const std::map<ConnectionId, store::CarriedOut>& all) {
  const auto done = all.find(slot_.connection());
  if (done == all.end() || done->second.ordinal != slot_.progress().handled + 1) return;
  const auto frame = next_frame();
  if (frame.status != protocol::DecodeStatus::kFrame) return;
  server.answer_carried_out(*connection_, frame.header, frame.payload, done->second);
  begun_ += frame.consumed;
  connection_->outbox.end_response();
  settled_ = false;
}

void Session::publish(Server& server) {
  Connection& connection = *connection_;
  // Fast path, usual before send(): handle() has already published everything.
  if (settled_ && slot_.output().published_end() == connection.outbox.may_leave()) return;
  if (connection.outbox.has_deferred_reply() && !connection.pending) {
    connection.outbox.retry_reply();
  }
  if (held_ && !waits(connection)) {
    held_ = false;
    connection.outbox.end_response();
  }
  auto progress = slot_.progress();
  const bool answered = is_answered();
  if (answered) {
    progress.in_begin = begun_;
    progress.handled = connection.ordinal;
    if (connection.log != nullptr) {
      progress.log_end = slot_.log().end();
      progress.log_begin = log_.begin(progress.log_begin, !connection.branches.empty());
    }
    slot_.set_next_tx(connection.next_tx);
  }
  progress.out_begin = connection.outbox.frame_begin();
  progress.out_end = connection.outbox.may_leave();
  slot_.publish(progress);
  if (answered && connection.log != nullptr) log_.compact(server.head().perm_table());
  settled_ = answered;
}

tl::expected<std::size_t, int> Session::send(int fd) {
  auto count = slot_.send(fd);
  if (count) connection_->outbox.sent(*count);
  return count;
}

void Session::discard_output() {
  slot_.discard_sendable();
  connection_->outbox.discard(connection_->outbox.sendable().size());
}

void Session::output_sent() noexcept {
  if (slot_.output().holds_burst() && connection_->outbox.empty()) slot_.output().forget_dead();
}

void Session::begin_anew(Server& server) {
  begun_ = slot_.in_end();
  held_ = false;
  settled_ = false;
  publish(server);
}

}  // namespace vxs::daemon
