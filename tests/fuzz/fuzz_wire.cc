// Fuzzes the frame decoder. The input is one byte that selects the fragment size, followed by the
// byte stream.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/wire.hh"
#include "tests/fuzz/check.hh"

namespace {

using vxs::fuzz::check;
using vxs::fuzz::points_into;
using namespace vxs::protocol;

struct Decoded {
  std::vector<std::string> frames;  // re-encoded header and payload of each frame
  DecodeStatus end = DecodeStatus::kNeedMore;
  std::string remainder;
  friend bool operator==(const Decoded&, const Decoded&) = default;
};

std::string reencode(const DecodeResult& frame) {
  const auto header = encode_header(frame.header);
  return std::string(header.data(), header.size()).append(frame.payload);
}

void check_result(const DecodeResult& result, std::string_view buffered) {
  switch (result.status) {
    case DecodeStatus::kFrame:
      check(result.consumed == kHeaderSize + result.header.len,
            "consumed must equal the frame length");
      check(result.consumed <= buffered.size(), "consumed must not exceed the buffer");
      check(result.payload.size() == result.header.len, "the payload length must match the header");
      check(result.payload.size() <= kMaxPayload, "the payload must not exceed the limit");
      check(points_into(result.payload, buffered), "the payload must point into the buffer");
      check(reencode(result) == buffered.substr(0, result.consumed), "the frame must round-trip");
      check(result.missing == 0, "a complete frame must have no missing bytes");
      break;
    case DecodeStatus::kNeedMore:
      check(result.missing > 0, "an incomplete frame must have missing bytes");
      check(buffered.size() + result.missing <= kHeaderSize + kMaxPayload,
            "an incomplete frame must not exceed the maximum size");
      check(result.consumed == 0 && result.payload.empty(),
            "an incomplete frame must not be consumed");
      break;
    case DecodeStatus::kTooLong:
      check(result.header.len > kMaxPayload, "kTooLong requires a length above the limit");
      check(result.consumed == 0 && result.payload.empty(),
            "an oversized frame must not be consumed");
      break;
  }
}

Decoded decode(std::string_view stream, std::size_t fragment_size) {
  Decoded decoded;
  std::size_t received = 0;
  std::size_t consumed_total = 0;
  do {
    received = std::min(stream.size(), received + fragment_size);
    while (true) {
      const std::string_view buffered = stream.substr(consumed_total, received - consumed_total);
      const DecodeResult result = decode_frame(buffered);
      check_result(result, buffered);
      decoded.end = result.status;
      if (result.status != DecodeStatus::kFrame) break;
      decoded.frames.push_back(reencode(result));
      consumed_total += result.consumed;
    }
  } while (received < stream.size() && decoded.end != DecodeStatus::kTooLong);
  decoded.remainder = stream.substr(consumed_total);
  return decoded;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view stream(reinterpret_cast<const char*>(data) + 1, size - 1);
  const Decoded unfragmented = decode(stream, stream.size() + 1);
  check(unfragmented == decode(stream, std::size_t{data[0]} + 1),
        "fragmentation must not affect the result");
  for (const std::string& frame : unfragmented.frames) {
    const DecodeResult result = decode_frame(frame);
    check(!message_name(result.header.type).empty(), "every type must have a name");
    std::string built;
    check(append_frame(built, static_cast<MessageType>(result.header.type), result.header.req_id,
                       result.header.tx_id, result.payload),
          "a decoded frame must be encodable");
    check(built == frame, "append_frame() must invert decode_frame()");
  }
  return 0;
}
