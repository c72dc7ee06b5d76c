// Sends and receives packets, each with at most one descriptor, on a SOCK_SEQPACKET Unix socket.
// send_packet() also suits a connected SOCK_DGRAM socket. Neither function blocks.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs {

/// Sends `bytes`, which must not be empty, and a copy of `fd` unless it is negative. The error is
/// an errno value. It is EAGAIN whenever a later attempt may succeed, also if memory is short or
/// too many descriptors are in flight.
[[nodiscard]] Result<void, int> send_packet(int socket, std::string_view bytes, int fd = -1);

/// Receives a packet, truncated to the size of `buffer`, and returns its size. Returns 0 if the
/// peer has closed its end and all its packets have been read. `fd` receives the attached
/// descriptor, which is close-on-exec. It is empty if there is none, or if this process has run out
/// of descriptors. The error is an errno value; EAGAIN means that no packet is available.
[[nodiscard]] Result<std::size_t, int> receive_packet(int socket, std::span<char> buffer,
                                                      Descriptor& fd);

}  // namespace vxs
