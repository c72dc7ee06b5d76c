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
constexpr std::size_t kAroundContent = 12;

/// Appends an integer in host byte order, which readers detect from the section's byte-order magic.
template <typename Number>
void add(std::string& out, Number value) {
  static_assert(std::is_integral_v<Number>);
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

void pad(std::string& out) { out.resize((out.size() + 3) / 4 * 4); }

void add_option(std::string& out, std::uint16_t code, std::string_view value) {
  add(out, code);
  add(out, static_cast<std::uint16_t>(value.size()));
  out += value;
  pad(out);
}

std::string block(std::uint32_t type, std::string_view content) {
  const auto length = static_cast<std::uint32_t>(content.size() + kAroundContent);
  std::string out;
  out.reserve(length);
  add(out, type);
  add(out, length);
  out += content;
  add(out, length);
  return out;
}

std::uint32_t number_at(std::string_view bytes, std::size_t at) noexcept {
  std::uint32_t value = 0;
  std::memcpy(&value, bytes.data() + at, sizeof value);
  return value;
}

}  // namespace

std::string section_block() {
  std::string content;
  add(content, std::uint32_t{0x1A2B3C4D});  // byte-order magic
  add(content, std::uint16_t{1});           // version 1.0
  add(content, std::uint16_t{0});
  add(content, std::int64_t{-1});  // section length: unspecified
  return block(kSection, content);
}

std::string interface_block(std::string_view name) {
  std::string content;
  add(content, kXenstoreLink);
  add(content, std::uint16_t{0});
  add(content, static_cast<std::uint32_t>(kLongestPacket));
  add_option(content, kInterfaceName, name);
  add_option(content, kEndOfOptions, {});
  return block(kInterface, content);
}

std::string packet_block(const Packet& packet) {
  std::string bytes;
  bytes.reserve(packet.client.size() + 1 + protocol::kHeaderSize + packet.payload.size());
  bytes.append(packet.client).push_back('\0');
  const auto header = protocol::encode_header(packet.header);
  bytes.append(header.data(), header.size()).append(packet.payload);
  const std::size_t whole = bytes.size();
  bytes.resize(std::min(whole, kLongestPacket));

  const auto time = static_cast<std::uint64_t>(packet.time_us);
  std::string content;
  content.reserve(bytes.size() + 64);
  add(content, packet.interface);
  add(content, static_cast<std::uint32_t>(time >> 32U));
  add(content, static_cast<std::uint32_t>(time));
  add(content, static_cast<std::uint32_t>(bytes.size()));
  add(content, static_cast<std::uint32_t>(whole));
  content += bytes;
  pad(content);
  std::string flags;
  add(flags, std::uint32_t{packet.inbound ? 1U : 2U});
  add_option(content, kPacketFlags, flags);
  add_option(content, kEndOfOptions, {});
  return block(kPacket, content);
}

bool ends_with_block(std::string_view end) noexcept {
  if (end.size() < kAroundContent) return false;
  const std::size_t length = number_at(end, end.size() - 4);
  if (length < kAroundContent || length > end.size()) return false;
  const std::size_t begin = end.size() - length;
  const std::uint32_t type = number_at(end, begin);
  return number_at(end, begin + 4) == length &&
         (type == kSection || type == kInterface || type == kPacket);
}

}  // namespace vxs::logging
