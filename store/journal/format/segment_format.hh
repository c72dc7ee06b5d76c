// Format of a segment file: header page and frames (see
// docs/internals/journal-format.md). A frame holds one record. The functions operate on memory
// only. All integers are little-endian.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/bytes.hh"
#include "store/journal/journal.hh"

namespace vxs::store {

// The published length of a segment is accessed in place, as an atomic integer.
static_assert(std::endian::native == std::endian::little, "the formats are little-endian");

/// The only segment format version that this build reads and writes.
inline constexpr std::uint32_t kJournalVersion = 4;
inline constexpr std::size_t kSegmentHeaderBytes = 4096;
inline constexpr std::size_t kIdentityBytes = 256;
inline constexpr std::size_t kOpeningOffset = 512;
inline constexpr std::size_t kOpeningBytes = 64;
inline constexpr std::size_t kPublishedOffset = 1024;
inline constexpr std::size_t kFrameHeaderBytes = 24;
/// Maximum size of a frame's payload.
inline constexpr std::size_t kMaxPayloadBytes = std::size_t{1} << 28;
/// Frame flag: a reader that does not recognise the record type may skip the record.
inline constexpr std::uint16_t kFrameMaySkip = 1;
inline constexpr std::size_t kBootIdBytes = 64;

/// The identity block of the header page (block A). Written when the file is created.
struct SegmentIdentity {
  /// Set by decode_identity(), even if unsupported. encode_identity() writes kJournalVersion.
  std::uint32_t version = kJournalVersion;
  std::uint64_t number = 0;
  std::uint64_t nonce = 0;
  std::uint64_t incarnation = 0;  ///< Number of the daemon start that created the segment.
  std::uint64_t bytes = 0;        ///< File size at creation.
  bool needs_quorum = false;      ///< JournalOptions::needs_quorum
  std::string boot_id;

  /// Returns the seed for the checksums of the opening block and the frames.
  [[nodiscard]] std::uint32_t seed() const noexcept;
};

/// The opening block of the header page (block B), which gives the segment's position in the log.
/// Written before the first frame.
struct SegmentOpening {
  Seq first_seq = 0;
  /// The last record before first_seq. Any later records in earlier segments are abandoned, and
  /// recovery ignores them.
  Seq continues_from = 0;
  /// The state is reset to empty here. Earlier records and checkpoints are used only for the
  /// history.
  bool starts_empty = false;
};

[[nodiscard]] std::string encode_identity(const SegmentIdentity& identity);
[[nodiscard]] std::string encode_opening(const SegmentOpening& opening, std::uint32_t seed);

enum class HeaderState : std::uint8_t { kGood, kZero, kBad, kUnsupportedVersion };
/// Both decoders take the whole header page, or as much of it as the file contains.
[[nodiscard]] HeaderState decode_identity(std::string_view page, SegmentIdentity& out);
[[nodiscard]] HeaderState decode_opening(std::string_view page, std::uint32_t seed,
                                         SegmentOpening& out);
/// Returns the published length of a segment, which is the file offset up to which its
/// frames are complete. `page` must be a copy of the header page, not the live mapping.
[[nodiscard]] std::uint64_t decode_published_length(std::string_view page) noexcept;

/// Returns the size of a frame with `payload` bytes of payload, padded to a multiple of 8.
[[nodiscard]] constexpr std::size_t frame_bytes(std::size_t payload) noexcept {
  return (kFrameHeaderBytes + payload + 7) & ~std::size_t{7};
}

struct Frame {
  Seq seq = 0;
  std::uint16_t type = 0;
  std::uint16_t flags = 0;
  std::string_view payload;
  std::size_t bytes = 0;  ///< Size of the whole frame, including header and padding.
};

/// Writes a frame header at `out` and zeroes the padding. The payload is at out +
/// kFrameHeaderBytes. Call seal_frame() afterwards to add the checksum.
void put_frame_header(char* out, Seq seq, std::uint16_t type, std::uint16_t flags,
                      std::size_t payload) noexcept;
/// Computes and stores the checksum of a frame whose header and payload are in place.
void seal_frame(char* frame, std::uint32_t seed) noexcept;
/// Returns the size of the frame at `frame` according to its header, without validating it.
[[nodiscard]] inline std::size_t stored_frame_bytes(const char* frame) noexcept {
  return frame_bytes(load_integer<std::uint32_t>(frame + 4, std::endian::little));
}

/// Returns the sequence number of the frame at `frame`, without validating the frame.
[[nodiscard]] inline Seq stored_frame_seq(const char* frame) noexcept {
  return load_integer<Seq>(frame + 8, std::endian::little);
}

/// Parses the frame at the start of `bytes`. Returns nullopt if it is incomplete or corrupt. The
/// returned payload points into `bytes`.
[[nodiscard]] std::optional<Frame> parse_frame(std::string_view bytes, std::uint32_t seed) noexcept;

[[nodiscard]] bool all_zero(std::string_view bytes) noexcept;

/// Format and parse file names such as "segment-0000000007" and "checkpoint-00000000000000000042".
[[nodiscard]] std::string segment_name(std::uint64_t number);
[[nodiscard]] std::string checkpoint_name(Seq seq);
[[nodiscard]] std::optional<std::uint64_t> parse_segment_name(std::string_view name) noexcept;
[[nodiscard]] std::optional<Seq> parse_checkpoint_name(std::string_view name) noexcept;

}  // namespace vxs::store
