#include "daemon/transport/ring.hh"

#include <algorithm>
#include <array>
#include <span>
#include <string_view>
#include <utility>

#include "store/base/crash_point.hh"

namespace vxs::daemon {
namespace {

using protocol::DecodeResult;
using protocol::DecodeStatus;
using protocol::RingDirection;
using protocol::RingReader;
using protocol::RingWriter;

/// Maximum number of writes per turn, so that a fast reader cannot monopolise the event loop.
constexpr int kMaxWritesPerTurn = 4;

/// Returns the size of the first frame. The outbox holds only complete frames, unless a crashing
/// daemon corrupted it, so the result is capped at the number of bytes available.
std::size_t frame_size(std::string_view frames) {
  const auto decoded = protocol::decode_frame(frames);
  return std::min(protocol::kHeaderSize + decoded.header.len, frames.size());
}

}  // namespace

Ring::Ring(DomId domid, std::unique_ptr<RingPage> page)
    : domid_(domid), page_(std::move(page)), view_(page_->bytes()) {}

// req_cons in the page lags behind the slot's copy only inside consume(). The slot records this
// interval, so that restore_indices() can repair the page after a crash.
RingInput Ring::receive(DecodeResult& frame) {
  auto reader = RingReader::load(view_, RingDirection::kRequests);
  if (!reader) return RingInput::kBadIndex;
  last_available_ = reader->available();
  frame = session->next_frame();
  // This loop runs at most twice: once for the header and once for the payload.
  while (frame.status == DecodeStatus::kNeedMore && reader->available() > 0) {
    DecodeResult expected = frame;
    if (!session->has_input()) {
      if (reader->available() < protocol::kHeaderSize) return RingInput::kNeedMore;
      std::array<char, protocol::kHeaderSize> header;
      reader->peek(header);
      expected = protocol::decode_frame({header.data(), header.size()});
      if (expected.status == DecodeStatus::kTooLong) return RingInput::kTooLong;
      expected.missing += protocol::kHeaderSize;
      const bool fits = expected.missing <= protocol::kRingSize;
      if (fits && expected.missing > reader->available()) return RingInput::kNeedMore;
    }
    if (!consume(*reader, std::min<std::size_t>(expected.missing, reader->available()))) {
      return RingInput::kNeedMore;
    }
    // Decode the private copy, because the guest may have changed the header since it was peeked.
    frame = session->next_frame();
  }
  if (frame.status == DecodeStatus::kTooLong) return RingInput::kTooLong;
  if (frame.status == DecodeStatus::kNeedMore) return RingInput::kNeedMore;
  last_available_ = 0;
  return RingInput::kMessage;
}

bool Ring::consume(RingReader& reader, std::size_t count) {
  SessionSlot& slot = session->slot();
  const std::span<char> buffer = slot.input_buffer(count);
  if (buffer.size() < count) return false;
  // A restarting guest may zero the entire page, as hvmloader does.
  if (reader.cons() != slot.req_cons()) slot.set_ring_indices(reader.cons(), slot.rsp_prod());
  reader.read(buffer);
  slot.begin_consume(count);
  VXS_CRASH_POINT("ring-receive-begun");
  reader.publish();
  VXS_CRASH_POINT("ring-received");
  slot.finish_consume();
  needs_notify = true;
  last_available_ = 0;
  return true;
}

bool Ring::restore_indices() {
  SessionSlot& slot = session->slot();
  const std::uint32_t cons = view_.load(protocol::kRingReqCons);
  const std::uint32_t consuming = slot.unfinished_consume();
  if (consuming != 0 && cons == slot.req_cons() - consuming) {
    view_.store(protocol::kRingReqCons, slot.req_cons());
  } else if (cons != slot.req_cons()) {
    slot.set_ring_indices(cons, slot.rsp_prod());
  }
  slot.finish_consume();

  const std::uint32_t prod = view_.load(protocol::kRingRspProd);
  if (const std::size_t sending = slot.unfinished_send(); sending != 0) {
    const std::uint32_t bytes_written = prod - slot.rsp_prod();
    if (bytes_written > sending) return false;
    slot.finish_send(bytes_written);
  } else if (prod != slot.rsp_prod()) {
    slot.set_ring_indices(slot.req_cons(), prod);
  }
  return true;
}

bool Ring::has_input() const noexcept {
  if (session->has_input()) {
    const auto frame = session->next_frame();
    if (frame.status != DecodeStatus::kNeedMore) return true;
  }
  const auto reader = RingReader::load(view_, RingDirection::kRequests);
  return !reader || reader->available() != last_available_;
}

std::size_t Ring::writable_size(std::string_view bytes, std::size_t capacity) {
  std::size_t count = std::min({frame_remaining_, capacity, bytes.size()});
  frame_remaining_ -= count;
  while (frame_remaining_ == 0 && count < bytes.size()) {
    const std::size_t size = frame_size(bytes.substr(count));
    if (size <= capacity - count) {
      count += size;
    } else if (size > protocol::kRingSize && count < capacity) {
      frame_remaining_ = size - (capacity - count);
      count = capacity;
    } else {
      break;
    }
  }
  return count;
}

RingOutput Ring::send(Outbox& outbox) {
  needs_space_ = false;
  SessionSlot& slot = session->slot();
  for (int attempt = 0; attempt < kMaxWritesPerTurn; ++attempt) {
    const std::string_view bytes = outbox.sendable();
    if (bytes.empty()) return RingOutput::kDone;
    auto writer = RingWriter::load(view_, RingDirection::kReplies);
    if (!writer) return RingOutput::kBadIndex;
    const std::size_t count = writable_size(bytes, writer->free_space());
    if (count == 0) {
      needs_space_ = writer->free_space() > 0;
      return RingOutput::kFull;
    }
    if (writer->prod() != slot.rsp_prod()) slot.set_ring_indices(slot.req_cons(), writer->prod());
    slot.begin_send(count);
    VXS_CRASH_POINT("ring-send-begun");
    writer->write(bytes.substr(0, count));
    VXS_CRASH_POINT("ring-copied");
    writer->publish();
    VXS_CRASH_POINT("ring-sent");
    slot.finish_send(count);
    outbox.sent(count);
    needs_notify = true;
  }
  return outbox.sendable().empty() ? RingOutput::kDone : RingOutput::kMore;
}

void Ring::reset_streams() {
  session->slot().finish_consume();
  session->slot().set_ring_indices(0, 0);
  view_.zero_indices();
  frame_remaining_ = 0;
  last_available_ = 0;
  needs_space_ = false;
}

}  // namespace vxs::daemon
