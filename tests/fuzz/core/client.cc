#include "tests/fuzz/core/client.hh"

#include <sys/socket.h>

#include <array>
#include <utility>

namespace vxs::fuzz {

void Client::send_frame(protocol::Header header, const std::string& payload) {
  if (id_ == 0 || is_resetting_) return;
  header.req_id = ++last_request_;
  const auto bytes = protocol::encode_header(header);
  unsent_.append(bytes.data(), bytes.size()).append(payload);
  awaited_.push_back({header, payload});
}

void Client::send(MessageType type, const std::string& payload, TxId transaction) {
  if (payload.size() > protocol::kMaxPayload) return;
  send_frame({.type = static_cast<std::uint32_t>(type),
              .tx_id = transaction,
              .len = static_cast<std::uint32_t>(payload.size())},
             payload);
}

void Client::send_oversized(std::uint32_t length) {
  has_sent_oversized_ = true;
  send_frame({.type = static_cast<std::uint32_t>(MessageType::kWrite), .len = length},
             std::string(std::min(length, 5000U), '\0'));
}

void Client::hang_up(int how) {
  unsent_.erase(0, write_some());
  has_hung_up_ = true;
  if (has_sent_oversized_) {
    awaited_.pop_back();
    return;
  }
  ::shutdown(socket_.get(), how);
  if (how == SHUT_RDWR) read_limit = 0;
}

void Client::check_closed() const {
  // After an oversized message, the daemon does not wait for a full socket to drain (A7).
  const bool may_miss_replies =
      read_limit == 0 ||
      (has_sent_oversized_ && std::cmp_greater_equal(read_after_hang_up_, kSocketBufferBytes));
  require(may_miss_replies ? started_ == awaited_.size() : awaited_.empty(), kService,
          "socket {} is not served to its end", id_);
  require(read_limit == 0 || has_seen_end_, kService, "socket {} is not closed", id_);
}

void Client::request_reset() {
  is_resetting_ = true;
  ring_->set_connection(protocol::kRingReconnect);
}

bool Client::is_waiting() const {
  if (is_resetting_) return ring_->connection() == protocol::kRingReconnect;
  return !is_damaged_ && !awaited_.empty();
}

// --- the streams -------------------------------------------------------------

std::size_t Client::write_some() {
  const std::string_view bytes = std::string_view(unsent_).substr(0, write_limit);
  if (bytes.empty()) return 0;
  if (ring_) return support::RingGuest(*ring_).write_to_ring(bytes);
  const ssize_t count = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  return count < 0 ? 0 : static_cast<std::size_t>(count);
}

std::size_t Client::read_some() {
  std::array<char, 8192> buffer;
  std::size_t count = std::min(read_limit, buffer.size());
  const std::size_t wanted = count;
  if (ring_) {
    auto reader = protocol::RingReader::load(*ring_, protocol::RingDirection::kReplies);
    require(reader || is_damaged_, kService, "connection {}: invalid reply indices", id_);
    if (!reader) return 0;
    count = std::min<std::size_t>(count, reader->available());
    reader->read({buffer.data(), count});
    reader->publish();
  } else if (count != 0) {
    const ssize_t result = ::recv(socket_.get(), buffer.data(), count, 0);
    has_seen_end_ = result == 0;
    require(result > 0 || (result < 0 ? errno == EAGAIN : has_hung_up_), kService,
            "socket {} is closed", id_);
    count = result < 0 ? 0 : static_cast<std::size_t>(result);
    if (has_hung_up_) read_after_hang_up_ += count;
  }
  has_read_everything_ = count < wanted;
  if (!is_damaged_) received_.append(buffer.data(), count);
  return count;
}

bool Client::exchange(Model& model) {
  if (is_resetting_) return false;
  const std::size_t written = write_some();
  unsent_.erase(0, written);
  if (read_some() == 0) return written != 0;
  while (true) {
    const auto frame = protocol::decode_frame(received_);
    require(received_.size() < protocol::kHeaderSize || frame.header.len <= 4096, kService,
            "connection {} receives an oversized message", id_);
    if (frame.status != protocol::DecodeStatus::kFrame) return true;
    receive(frame.header, frame.payload, model);
    received_.erase(0, frame.consumed);
  }
}

void Client::receive(const protocol::Header& header, std::string_view payload, Model& model) {
  const auto type = static_cast<MessageType>(header.type);
  if (type == MessageType::kWatchEvent) {
    trace("  connection {} receives the event {}", id_, payload);
    const auto strings = Request(header, payload).arguments;
    require(strings.size() == 2 && payload.back() == 0 && header.req_id == 0 && header.tx_id == 0,
            kService, "connection {} receives a malformed event", id_);
    return model.on_event(id_, strings[0], strings[1]);
  }
  const bool is_error = type == MessageType::kError;
  const Reply reply = to_reply(!is_error, payload);
  require(started_ != 0, kService, "connection {} receives a surplus reply: {}", id_, reply);
  const Awaited& first = awaited_.front();
  require(first.reply == reply && header.req_id == first.header.req_id &&
              header.tx_id == first.header.tx_id && (is_error || header.type == first.header.type),
          kService, "connection {} receives the wrong reply: {}", id_, reply);
  if (type == MessageType::kTransactionStart)
    transactions.push_back(static_cast<TxId>(std::stoul(reply.substr(1))));
  awaited_.pop_front();
  --started_;
  if (inherited_ != 0) --inherited_;
}

// --- the daemon's side -------------------------------------------------------

void Client::on_request(const protocol::Header& header, std::string_view payload) {
  if (is_damaged_) return;
  const bool is_repeated = inherited_ != 0 && inherited_ == started_ &&
                           awaited_[started_ - 1].header.req_id == header.req_id;
  if (!is_repeated) ++started_;
  require(started_ <= awaited_.size() && awaited_[started_ - 1].header == header &&
              awaited_[started_ - 1].payload == payload,
          kService, "connection {} has not sent this as its next request: {}", id_, payload);
}

void Client::on_reply(const Reply& reply) {
  if (is_damaged_) return;
  require(started_ != 0, kService, "connection {} is answered twice", id_);
  awaited_[started_ - 1].reply = reply;
}

std::size_t Client::outstanding() const {
  std::size_t count = 0;
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < started_ && awaited_[i].reply && !is_damaged_; ++i) {
    bytes += protocol::kHeaderSize + awaited_[i].reply->size() - 1;
    if (i >= inherited_ && bytes > received_.size() + protocol::kRingSize) ++count;
  }
  return count;
}

}  // namespace vxs::fuzz
