#include "daemon/logging/packet_format.hh"

#include <algorithm>
#include <bit>
#include <concepts>

#include "store/base/bytes.hh"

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
template <std::unsigned_integral Integer>
void append_native(std::string& out, Integer value) {
  append_integer(out, value, std::endian::native);
}

void pad(std::string& out) { out.resize((out.size() + 3) / 4 * 4); }

void append_option(std::string& out, std::uint16_t code, std::string_view value) {
  append_native(out, code);
  append_native(out, static_cast<std::uint16_t>(value.size()));
  out += value;
  pad(out);
}

std::string block(std::uint32_t type, std::string_view content) {
  const auto length = static_cast<std::uint32_t>(content.size() + kBlockOverhead);
  std::string out;
  out.reserve(length);
  append_native(out, type);
  append_native(out, length);
  out += content;
  append_native(out, length);
  return out;
}

}  // namespace

std::string section_block() {
  std::string content;
  append_native(content, std::uint32_t{0x1A2B3C4D});  // byte-order magic
  append_native(content, std::uint16_t{1});           // version 1.0
  append_native(content, std::uint16_t{0});
  append_native(content, ~std::uint64_t{0});  // section length: unspecified
  return block(kSection, content);
}

std::string interface_block(std::string_view name) {
  std::string content;
  append_native(content, kXenstoreLinkType);
  append_native(content, std::uint16_t{0});
  append_native(content, static_cast<std::uint32_t>(kMaxPacketBytes));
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
  append_native(content, packet.interface);
  append_native(content, static_cast<std::uint32_t>(time >> 32U));
  append_native(content, static_cast<std::uint32_t>(time));
  append_native(content, static_cast<std::uint32_t>(bytes.size()));
  append_native(content, static_cast<std::uint32_t>(original_size));
  content += bytes;
  pad(content);
  std::string flags;
  append_native(flags, std::uint32_t{packet.inbound ? 1U : 2U});
  append_option(content, kPacketFlags, flags);
  append_option(content, kEndOfOptions, {});
  return block(kPacket, content);
}

bool ends_with_block(std::string_view tail) noexcept {
  if (tail.size() < kBlockOverhead) return false;
  const std::size_t length =
      load_integer<std::uint32_t>(tail.data() + tail.size() - 4, std::endian::native);
  if (length < kBlockOverhead || length > tail.size()) return false;
  const std::size_t begin = tail.size() - length;
  const std::uint32_t type = load_integer<std::uint32_t>(tail.data() + begin, std::endian::native);
  return load_integer<std::uint32_t>(tail.data() + begin + 4, std::endian::native) == length &&
         (type == kSection || type == kInterface || type == kPacket);
}

}  // namespace vxs::logging
