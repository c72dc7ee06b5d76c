// Encodes the blocks of a pcapng capture file (draft-ietf-opsawg-pcapng) for Wireshark. These
// functions perform no I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/wire.hh"

namespace vxs::logging {

/// The link type of the capture: LINKTYPE_USER12, because there is no registered type for Xenstore.
/// A packet consists of the client name, a NUL, and a Xenstore message including its header. The
/// name is repeated in every packet because a dissector does not always have access to the
/// interface. The dissector is tools/wireshark/xenstore.lua.
inline constexpr std::uint16_t kXenstoreLinkType = 159;

/// Wireshark rejects a file that contains a longer packet. Only large directory replies exceed this
/// size, and they are truncated.
inline constexpr std::size_t kMaxPacketBytes = 262'144;
/// Upper bound on the size of any block, in bytes.
inline constexpr std::size_t kMaxBlockBytes = kMaxPacketBytes + 64;

/// Returns a Section Header Block. It starts a file, or a new section with its own set of
/// interfaces.
[[nodiscard]] std::string section_block();

/// Returns an Interface Description Block. Each client is one interface, and interfaces are
/// numbered from 0 within a section. `name` must be printable ASCII and shorter than 64 KiB.
[[nodiscard]] std::string interface_block(std::string_view name);

struct Packet {
  std::uint32_t interface;
  std::string_view client;  ///< the interface name
  bool inbound;             ///< true if the daemon received the message
  std::int64_t time_us;     ///< since the Unix epoch
  const protocol::Header& header;
  std::string_view payload;
};
/// Returns an Enhanced Packet Block.
[[nodiscard]] std::string packet_block(const Packet& packet);

/// Returns true if a file ends with a complete block. `tail` holds the last kMaxBlockBytes bytes of
/// the file, or the whole file if it is shorter. Readers cannot parse anything that follows a
/// partial block.
[[nodiscard]] bool ends_with_block(std::string_view tail) noexcept;

}  // namespace vxs::logging
