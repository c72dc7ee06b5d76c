#include "tests/crash/session/peer.hh"

#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>

namespace vxs::daemon::test {
namespace {

/// The maximum number of outstanding requests.
constexpr std::uint64_t kWindow = 400;

}  // namespace

bool Peer::pump(std::mt19937_64& random, bool send_requests) {
  write(random, send_requests);
  if (reads_to_skip_ > 0 && send_requests) {
    --reads_to_skip_;
    return true;
  }
  if (random() % 2000 == 0) reads_to_skip_ = 3000;
  return read(random);
}

void Peer::write(std::mt19937_64& random, bool send_requests) {
  while (send_requests && outgoing_.size() < 6000 && request_count_ < reply_count_ + kWindow &&
         random() % 8 != 0) {
    outgoing_ += make_frame(FrameKind::kRequest, id_, ++request_count_);
  }
  if (outgoing_.empty()) return;
  const std::size_t chunk_size =
      random() % 2 == 0 ? outgoing_.size() : 1 + random() % outgoing_.size();
  const ssize_t count = ::send(fd_.get(), outgoing_.data(), chunk_size, MSG_NOSIGNAL);
  if (count > 0) outgoing_.erase(0, static_cast<std::size_t>(count));
}

bool Peer::read(std::mt19937_64& random) {
  char buffer[16384];
  const std::size_t chunk_size = random() % 4 == 0 ? 1 + random() % 100 : sizeof buffer;
  const ssize_t count = ::recv(fd_.get(), buffer, chunk_size, 0);
  if (count == 0) error_ = fmt::format("connection {} was closed", id_);
  if (count > 0) incoming_.append(buffer, static_cast<std::size_t>(count));
  std::size_t consumed = 0;
  while (error_.empty()) {
    const auto frame = first_frame(std::string_view(incoming_).substr(consumed));
    if (!frame) break;
    if (!accept_frame(*frame)) {
      error_ = fmt::format("connection {}: unexpected frame {} of kind {:x} after reply {}", id_,
                           frame->number, static_cast<unsigned>(frame->kind), reply_count_);
    }
    consumed += frame->size;
  }
  incoming_.erase(0, consumed);
  return error_.empty();
}

bool Peer::accept_frame(const Frame& frame) {
  if (!is_valid(frame, id_)) return false;
  if (frame.kind == FrameKind::kEvent) {
    if (frame.number != expected_event_) return false;
    expected_event_ = 0;
    return true;
  }
  if (frame.kind != FrameKind::kReply || frame.number != reply_count_ + 1) return false;
  if (expected_event_ != 0 && !may_drop_events(id_)) return false;  // an event was lost
  reply_count_ = frame.number;
  expected_event_ = has_event(reply_count_) ? reply_count_ : 0;
  return true;
}

}  // namespace vxs::daemon::test
