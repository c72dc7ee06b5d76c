#include "daemon/host/logging/packet_format.hh"

#include <algorithm>
#include <cstring>
#include <type_traits>

namespace vxs::logging {
namespace {

// Block types and option codes.
constexpr std::uint32_t kSection = 0x0A0D0D0A;
constexpr std::uint32_t kInterface = 1;
constexpr std::uint32_t kPacket = 6;
constexpr std::uint16_t kEndOfOptions = 0;
constexpr std::uint16_t kInterfaceName = 2;
constexpr std::uint16_t kPacketFlags = 2;

/// The type and length fields precede the block body, and the length is repeated after it.
constexpr std::size_t kBlockOverhead = 12;

/// Appends an integer in host byte order, which readers detect from the section's byte-order magic.
template <typename Number>
void append_integer(std::string& out, Number value) {
  static_assert(std::is_integral_v<Number>);
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

void pad(std::string& out) { out.resize((out.size() + 3) / 4 * 4); }

void append_option(std::string& out, std::uint16_t code, std::string_view value) {
  append_integer(out, code);
  append_integer(out, static_cast<std::uint16_t>(value.size()));
  out += value;
  pad(out);
}

std::string block(std::uint32_t type, std::string_view content) {
  const auto length = static_cast<std::uint32_t>(content.size() + kBlockOverhead);
  std::string out;
  out.reserve(length);
  append_integer(out, type);
  append_integer(out, length);
  out += content;
  append_integer(out, length);
  return out;
}

std::uint32_t read_u32(std::string_view bytes, std::size_t offset) noexcept {
  std::uint32_t value = 0;
  std::memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

}  // namespace

std::string section_block() {
  std::string content;
  append_integer(content, std::uint32_t{0x1A2B3C4D});  // byte-order magic
  append_integer(content, std::uint16_t{1});           // version 1.0
  append_integer(content, std::uint16_t{0});
  append_integer(content, std::int64_t{-1});  // section length: unspecified
  return block(kSection, content);
}

std::string interface_block(std::string_view name) {
  std::string content;
  append_integer(content, kXenstoreLinkType);
  append_integer(content, std::uint16_t{0});
  append_integer(content, static_cast<std::uint32_t>(kMaxPacketBytes));
  append_option(content, kInterfaceName, name);
  append_option(content, kEndOfOptions, {});
  return block(kInterface, content);
}

std::string packet_block(const Packet& packet) {
  std::string bytes;
  bytes.reserve(packet.client.size() + 1 + protocol::kHeaderSize + packet.payload.size());
  bytes.append(packet.client).push_back('\0');
  const auto header = protocol::encode_header(packet.header);
  bytes.append(header.data(), header.size()).append(packet.payload);
  const std::size_t original_size = bytes.size();
  bytes.resize(std::min(original_size, kMaxPacketBytes));

  const auto time = static_cast<std::uint64_t>(packet.time_us);
  std::string content;
  content.reserve(bytes.size() + 64);
  append_integer(content, packet.interface);
  append_integer(content, static_cast<std::uint32_t>(time >> 32U));
  append_integer(content, static_cast<std::uint32_t>(time));
  append_integer(content, static_cast<std::uint32_t>(bytes.size()));
  append_integer(content, static_cast<std::uint32_t>(original_size));
  content += bytes;
  pad(content);
  std::string flags;
  append_integer(flags, std::uint32_t{packet.inbound ? 1U : 2U});
  append_option(content, kPacketFlags, flags);
  append_option(content, kEndOfOptions, {});
  return block(kPacket, content);
}

bool ends_with_block(std::string_view tail) noexcept {
  if (tail.size() < kBlockOverhead) return false;
  const std::size_t length = read_u32(tail, tail.size() - 4);
  if (length < kBlockOverhead || length > tail.size()) return false;
  const std::size_t begin = tail.size() - length;
  const std::uint32_t type = read_u32(tail, begin);
  return read_u32(tail, begin + 4) == length &&
         (type == kSection || type == kInterface || type == kPacket);
}

}  // namespace vxs::logging
