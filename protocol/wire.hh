// Message types and framing of the Xenstore wire protocol (conformance A5..A9, B0.5). The functions
// operate on buffers and perform no I/O.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::protocol {

/// The message types from Xen's xs_wire.h. The `type` field of a received header may hold any other
/// value.
enum class MessageType : std::uint32_t {
  kControl = 0,
  kDirectory = 1,
  kRead = 2,
  kGetPerms = 3,
  kWatch = 4,
  kUnwatch = 5,
  kTransactionStart = 6,
  kTransactionEnd = 7,
  kIntroduce = 8,
  kRelease = 9,
  kGetDomainPath = 10,
  kWrite = 11,
  kMkdir = 12,
  kRm = 13,
  kSetPerms = 14,
  kWatchEvent = 15,
  kError = 16,
  kIsDomainIntroduced = 17,
  kResume = 18,
  kSetTarget = 19,
  // 20 was RESTRICT, which no current server implements (B0.1).
  kResetWatches = 21,
  kDirectoryPart = 22,
  kGetFeature = 23,
  kSetFeature = 24,
  kGetQuota = 25,
  kSetQuota = 26,
};

/// One more than the highest defined message type.
inline constexpr std::uint32_t kMessageTypeEnd = 27;

/// The maximum payload size in bytes, in either direction (A6, B0.6).
inline constexpr std::size_t kMaxPayload = 4096;
/// The maximum payload size of a DIRECTORY reply on a socket if --large-directory-replies is
/// enabled. This is enough for the UUIDs of 28,000 domains.
inline constexpr std::size_t kMaxLargeDirectoryReply = 1024 * 1024;
/// The size of an encoded header in bytes.
inline constexpr std::size_t kHeaderSize = 16;

/// Returns the name used in traces and the history, such as "TRANSACTION_START" (I10), or "UNKNOWN"
/// for an undefined type.
[[nodiscard]] std::string_view message_name(MessageType type) noexcept;
[[nodiscard]] std::string_view message_name(std::uint32_t type) noexcept;

/// A frame header as it appears on the wire: four native-endian 32-bit words (A5). `type` is a
/// plain integer because a client may send any value.
struct Header {
  std::uint32_t type = 0;
  std::uint32_t req_id = 0;
  std::uint32_t tx_id = 0;
  /// The payload length in bytes.
  std::uint32_t len = 0;

  friend bool operator==(const Header&, const Header&) = default;
};

[[nodiscard]] std::array<char, kHeaderSize> encode_header(const Header& header) noexcept;

/// Appends a complete frame to `out`. `payload` must not point into `out`. If the payload exceeds
/// kMaxPayload, appends nothing and returns false; the caller then replies with E2BIG (B0.6) or
/// drops the watch event (B9).
[[nodiscard]] bool append_frame(std::string& out, MessageType type, std::uint32_t req_id,
                                std::uint32_t tx_id, std::string_view payload);

/// The outcome of decode_frame().
enum class DecodeStatus : std::uint8_t {
  /// The buffer does not hold a complete frame yet.
  kNeedMore,
  /// The buffer starts with a complete frame.
  kFrame,
  /// The header declares a payload over kMaxPayload (A6). This is unrecoverable: the daemon closes
  /// a socket without replying, or disables a ring (A7).
  kTooLong,
};

struct DecodeResult {
  DecodeStatus status = DecodeStatus::kNeedMore;
  /// The decoded header. All zeros if the buffer is shorter than kHeaderSize.
  Header header;
  /// For kFrame, a view of the payload in the buffer. Otherwise empty.
  std::string_view payload;
  /// For kFrame, the size of the header plus the payload, which the caller removes from the buffer.
  /// Otherwise 0.
  std::size_t consumed = 0;
  /// For kNeedMore, the minimum number of additional bytes needed to make progress (at least 1).
  /// Otherwise 0.
  std::size_t missing = 0;
};

/// Decodes the first frame in `buffered`, which may hold a partial frame or several frames. The
/// function is stateless: after kNeedMore, append the new bytes and call it again (A10). It does
/// not allocate.
[[nodiscard]] DecodeResult decode_frame(std::string_view buffered) noexcept;
/// Like decode_frame(), but for frames that the daemon generated, whose payload may be as large as
/// kMaxLargeDirectoryReply.
[[nodiscard]] DecodeResult decode_outgoing_frame(std::string_view buffered) noexcept;

}  // namespace vxs::protocol
