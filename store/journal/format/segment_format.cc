#include "store/journal/format/segment_format.hh"

#include <algorithm>
#include <bit>
#include <cstring>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kSegmentMagic = "VXSJRNL\n";
constexpr std::uint32_t kOpeningMagic = 0x4F535856;  // "VXSO"
constexpr std::uint32_t kNeedsQuorum = 1;
constexpr std::uint32_t kStartsEmpty = 1;

// Field offsets in the identity block.
constexpr std::size_t kVersionOffset = 8;
constexpr std::size_t kHeaderBytesOffset = 12;
constexpr std::size_t kNumberOffset = 16;
constexpr std::size_t kNonceOffset = 24;
constexpr std::size_t kIncarnationOffset = 32;
constexpr std::size_t kBytesOffset = 40;
constexpr std::size_t kFlagsOffset = 48;
constexpr std::size_t kBootIdOffset = 64;
constexpr std::size_t kIdentityCrcOffset = kIdentityBytes - 4;

std::string padded_name(std::string_view prefix, std::uint64_t number, std::size_t width) {
  const std::string digits = std::to_string(number);
  std::string name(prefix);
  if (digits.size() < width) name.append(width - digits.size(), '0');
  return name + digits;
}

std::optional<std::uint64_t> parse_padded(std::string_view name, std::string_view prefix,
                                          std::size_t width) noexcept {
  if (!consume_prefix(name, prefix) || name.size() < width) return std::nullopt;
  return parse_integer<std::uint64_t>(name);
}

}  // namespace

std::uint32_t SegmentIdentity::seed() const noexcept {
  char key[16];
  store_integer(key, nonce, std::endian::little);
  store_integer(key + 8, incarnation, std::endian::little);
  return crc32c(0, key, sizeof key);
}

std::string encode_identity(const SegmentIdentity& identity) {
  std::string out(kIdentityBytes, '\0');
  char* p = out.data();
  std::memcpy(p, kSegmentMagic.data(), kSegmentMagic.size());
  store_integer(p + kVersionOffset, kJournalVersion, std::endian::little);
  store_integer(p + kHeaderBytesOffset, static_cast<std::uint32_t>(kSegmentHeaderBytes),
                std::endian::little);
  store_integer(p + kNumberOffset, identity.number, std::endian::little);
  store_integer(p + kNonceOffset, identity.nonce, std::endian::little);
  store_integer(p + kIncarnationOffset, identity.incarnation, std::endian::little);
  store_integer(p + kBytesOffset, identity.bytes, std::endian::little);
  store_integer(p + kFlagsOffset, identity.needs_quorum ? kNeedsQuorum : 0U, std::endian::little);
  identity.boot_id.copy(p + kBootIdOffset, kBootIdBytes);
  store_integer(p + kIdentityCrcOffset, crc32c(0, p, kIdentityCrcOffset), std::endian::little);
  return out;
}

HeaderState decode_identity(std::string_view page, SegmentIdentity& out) {
  if (page.size() < kIdentityBytes) {
    return all_zero(page) ? HeaderState::kZero : HeaderState::kBad;
  }
  const char* p = page.data();
  if (all_zero(page.substr(0, kIdentityBytes))) return HeaderState::kZero;
  if (page.substr(0, kSegmentMagic.size()) != kSegmentMagic ||
      load_integer<std::uint32_t>(p + kIdentityCrcOffset, std::endian::little) !=
          crc32c(0, p, kIdentityCrcOffset)) {
    return HeaderState::kBad;
  }
  out.version = load_integer<std::uint32_t>(p + kVersionOffset, std::endian::little);
  if (out.version != kJournalVersion) return HeaderState::kUnsupportedVersion;
  if (load_integer<std::uint32_t>(p + kHeaderBytesOffset, std::endian::little) !=
      kSegmentHeaderBytes) {
    return HeaderState::kBad;
  }
  out.number = load_integer<std::uint64_t>(p + kNumberOffset, std::endian::little);
  out.nonce = load_integer<std::uint64_t>(p + kNonceOffset, std::endian::little);
  out.incarnation = load_integer<std::uint64_t>(p + kIncarnationOffset, std::endian::little);
  out.bytes = load_integer<std::uint64_t>(p + kBytesOffset, std::endian::little);
  out.needs_quorum =
      (load_integer<std::uint32_t>(p + kFlagsOffset, std::endian::little) & kNeedsQuorum) != 0;
  const std::string_view boot = page.substr(kBootIdOffset, kBootIdBytes);
  out.boot_id = boot.substr(0, boot.find('\0'));
  return HeaderState::kGood;
}

std::string encode_opening(const SegmentOpening& opening, std::uint32_t seed) {
  std::string out(kOpeningBytes, '\0');
  char* p = out.data();
  store_integer(p + 4, kOpeningMagic, std::endian::little);
  store_integer(p + 8, opening.first_seq, std::endian::little);
  store_integer(p + 16, opening.continues_from, std::endian::little);
  store_integer(p + 24, opening.starts_empty ? kStartsEmpty : 0U, std::endian::little);
  store_integer(p, crc32c(seed, p + 4, kOpeningBytes - 4), std::endian::little);
  return out;
}

HeaderState decode_opening(std::string_view page, std::uint32_t seed, SegmentOpening& out) {
  if (page.size() < kOpeningOffset + kOpeningBytes) return HeaderState::kZero;
  const std::string_view block = page.substr(kOpeningOffset, kOpeningBytes);
  if (all_zero(block)) return HeaderState::kZero;
  const char* p = block.data();
  if (load_integer<std::uint32_t>(p + 4, std::endian::little) != kOpeningMagic ||
      load_integer<std::uint32_t>(p, std::endian::little) !=
          crc32c(seed, p + 4, kOpeningBytes - 4)) {
    return HeaderState::kBad;
  }
  out.first_seq = load_integer<std::uint64_t>(p + 8, std::endian::little);
  out.continues_from = load_integer<std::uint64_t>(p + 16, std::endian::little);
  out.starts_empty = (load_integer<std::uint32_t>(p + 24, std::endian::little) & kStartsEmpty) != 0;
  return HeaderState::kGood;
}

std::uint64_t decode_published_length(std::string_view page) noexcept {
  return page.size() < kPublishedOffset + 8
             ? 0
             : load_integer<std::uint64_t>(page.data() + kPublishedOffset, std::endian::little);
}

void put_frame_header(char* out, Seq seq, std::uint16_t type, std::uint16_t flags,
                      std::size_t payload) noexcept {
  store_integer(out + 4, static_cast<std::uint32_t>(payload), std::endian::little);
  store_integer(out + 8, seq, std::endian::little);
  store_integer(out + 16, type, std::endian::little);
  store_integer(out + 18, flags, std::endian::little);
  store_integer(out + 20, std::uint32_t{0}, std::endian::little);
  const std::size_t end = kFrameHeaderBytes + payload;
  std::memset(out + end, 0, frame_bytes(payload) - end);
}

void seal_frame(char* frame, std::uint32_t seed) noexcept {
  const std::size_t covered =
      kFrameHeaderBytes - 4 + load_integer<std::uint32_t>(frame + 4, std::endian::little);
  store_integer(frame, crc32c(seed, frame + 4, covered), std::endian::little);
}

std::optional<Frame> parse_frame(std::string_view bytes, std::uint32_t seed) noexcept {
  if (bytes.size() < kFrameHeaderBytes) return std::nullopt;
  const char* p = bytes.data();
  const std::size_t payload = load_integer<std::uint32_t>(p + 4, std::endian::little);
  Frame frame;
  frame.seq = load_integer<std::uint64_t>(p + 8, std::endian::little);
  if (payload > kMaxPayloadBytes || frame.seq == 0) return std::nullopt;
  frame.bytes = frame_bytes(payload);
  if (frame.bytes > bytes.size()) return std::nullopt;
  if (load_integer<std::uint32_t>(p, std::endian::little) !=
      crc32c(seed, p + 4, kFrameHeaderBytes - 4 + payload)) {
    return std::nullopt;
  }
  frame.type = load_integer<std::uint16_t>(p + 16, std::endian::little);
  frame.flags = load_integer<std::uint16_t>(p + 18, std::endian::little);
  frame.payload = bytes.substr(kFrameHeaderBytes, payload);
  return frame;
}

bool all_zero(std::string_view bytes) noexcept {
  if (bytes.empty()) return true;
  return bytes.front() == '\0' &&
         std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0;
}

std::string segment_name(std::uint64_t number) { return padded_name("segment-", number, 10); }
std::string checkpoint_name(Seq seq) { return padded_name("checkpoint-", seq, 20); }

std::optional<std::uint64_t> parse_segment_name(std::string_view name) noexcept {
  return parse_padded(name, "segment-", 10);
}
std::optional<Seq> parse_checkpoint_name(std::string_view name) noexcept {
  return parse_padded(name, "checkpoint-", 20);
}

}  // namespace vxs::store
