#include "daemon/update/slot_stream.hh"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <span>

#include "protocol/wire.hh"

namespace vxs::swap {

using daemon::SessionSlot;
using store::migration::LiveConnection;

namespace {

constexpr std::size_t kLengthOffset = 12;  // Offset of `len` in the message header (A5).

/// Returns a placeholder header for a frame whose total size is `frame_bytes`.
std::string placeholder_header(std::size_t frame_bytes) {
  const auto header = protocol::encode_header(
      {.type = static_cast<std::uint32_t>(protocol::MessageType::kDirectory),
       .req_id = 0,
       .tx_id = 0,
       .len = static_cast<std::uint32_t>(frame_bytes - protocol::kHeaderSize)});
  return {header.data(), header.size()};
}

}  // namespace

std::string synthesise_frame_prefix(std::string_view rest) {
  assert(!rest.empty() && rest.size() < protocol::kHeaderSize + protocol::kMaxPayload);
  const std::size_t max_frame_size = protocol::kHeaderSize + protocol::kMaxPayload;
  if (rest.size() <= protocol::kMaxPayload)
    return placeholder_header(protocol::kHeaderSize + rest.size());
  // `rest` is longer than any payload, so it includes part of the header, and the bytes of the
  // length field that it contains must match. The number of missing bytes is unknown, but any
  // consistent choice makes the frame end at the right position.
  for (std::size_t missing = max_frame_size - rest.size(); missing > 0; --missing) {
    std::string prefix = placeholder_header(rest.size() + missing);
    const std::size_t from = std::max(missing, kLengthOffset);
    if (prefix.compare(from, std::string::npos,
                       rest.substr(from - missing, protocol::kHeaderSize - from)) == 0) {
      prefix.resize(missing);
      return prefix;
    }
  }
  return placeholder_header(max_frame_size).substr(0, max_frame_size - rest.size());
}

bool fill_slot(const LiveConnection& from, TxId next_tx, SessionSlot& slot) {
  if (!from.input.empty()) {
    const std::span<char> buffer = slot.input_buffer();
    if (buffer.size() < from.input.size()) return false;
    std::memcpy(buffer.data(), from.input.data(), from.input.size());
    slot.add_input(from.input.size());
  }
  std::string prefix;
  if (from.partial != 0) {
    const auto rest = std::string_view(from.output).substr(0, from.partial);
    if (rest.size() >= protocol::kHeaderSize + protocol::kMaxPayload) return false;
    prefix = synthesise_frame_prefix(rest);
  }
  if (!slot.output().append(prefix) || !slot.output().append(from.output)) return false;
  auto progress = slot.progress();
  progress.out_end = slot.output().end();
  slot.publish(progress);
  slot.finish_send(prefix.size());
  slot.set_next_tx(next_tx);
  return true;
}

bool has_oversized_reply(const SessionSlot& slot) {
  const auto& output = slot.output();
  for (std::uint64_t offset = slot.progress().out_begin; offset < output.published_end();) {
    const auto frame = protocol::decode_outgoing_frame(output.view(offset, output.published_end()));
    if (frame.status != protocol::DecodeStatus::kFrame) break;
    offset += frame.consumed;
    if (offset > slot.sent() && frame.header.len > protocol::kMaxPayload) return true;
  }
  return false;
}

LiveConnection read_slot(const SessionSlot& slot) {
  const auto progress = slot.progress();
  LiveConnection live;
  live.id = slot.connection();
  live.input = slot.input(progress.in_begin);
  live.output = slot.sendable();
  const auto& output = slot.output();
  for (std::uint64_t offset = progress.out_begin; offset < slot.sent() && !live.output.empty();) {
    const auto frame = protocol::decode_outgoing_frame(output.view(offset, output.published_end()));
    // Not expected: only complete frames are written.
    if (frame.status != protocol::DecodeStatus::kFrame) break;
    offset += frame.consumed;
    if (offset > slot.sent()) live.partial = static_cast<std::uint16_t>(offset - slot.sent());
  }
  return live;
}

}  // namespace vxs::swap
