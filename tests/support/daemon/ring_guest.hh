// The guest side of a ring page at any address: writes requests, and reads replies and watch
// events. It has no event channel, so the caller must send notifications. The page must outlive the
// object.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ring_page.hh"
#include "protocol/wire.hh"

namespace vxs::support {

class RingGuest {
 public:
  struct Frame {
    protocol::Header header;
    std::string payload;
  };

  explicit RingGuest(protocol::RingPageView page) : page_(page) {}

  [[nodiscard]] protocol::RingPageView page() const noexcept { return page_; }

  [[nodiscard]] static std::string frame(std::uint32_t type, std::string_view payload,
                                         std::uint32_t tx_id = 0, std::uint32_t req_id = 0) {
    const auto header =
        protocol::encode_header({.type = type,
                                 .req_id = req_id,
                                 .tx_id = tx_id,
                                 .len = static_cast<std::uint32_t>(payload.size())});
    return std::string(header.data(), header.size()).append(payload);
  }

  // Writes up to `limit` bytes, as space in the ring allows. Returns the number of bytes written.
  std::size_t write_to_ring(std::string_view bytes, std::size_t limit = protocol::kRingSize) {
    auto writer = protocol::RingWriter::load(page_, protocol::RingDirection::kRequests);
    if (!writer) return 0;
    const std::size_t count = std::min<std::size_t>({bytes.size(), limit, writer->free_space()});
    writer->write(bytes.substr(0, count));
    writer->publish();
    return count;
  }

  // Moves up to `limit` bytes from the response ring to an internal buffer. Returns false if there
  // were none.
  bool read_from_ring(std::size_t limit = protocol::kRingSize) {
    auto reader = protocol::RingReader::load(page_, protocol::RingDirection::kReplies);
    if (!reader) return false;
    const std::size_t before = buffer_.size();
    const std::size_t count = std::min<std::size_t>(limit, reader->available());
    buffer_.resize(before + count);
    reader->read(std::span<char>(buffer_).subspan(before));
    reader->publish();
    return count > 0;
  }

  // Removes and returns the next complete frame in the buffer, if there is one.
  std::optional<Frame> next_frame() {
    const auto decoded = protocol::decode_frame(buffer_);
    if (decoded.status != protocol::DecodeStatus::kFrame) return std::nullopt;
    Frame frame{.header = decoded.header, .payload = std::string(decoded.payload)};
    buffer_.erase(0, decoded.consumed);
    return frame;
  }

  // Returns the number of buffered bytes that next_frame() has not yet returned.
  [[nodiscard]] std::size_t buffered_bytes() const noexcept { return buffer_.size(); }
  // Discards the buffered bytes, as a guest does when it reconnects.
  void clear_buffer() { buffer_.clear(); }

 private:
  protocol::RingPageView page_;
  std::string buffer_;
};

}  // namespace vxs::support
