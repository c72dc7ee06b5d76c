// Helpers that send one request over a ring or a socket and return the reply.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

#include "tests/support/frame_client.hh"

namespace vxs::abuse {

/// The reply to a successful request that returns no data (docs/internals/conformance.md, B0.5).
inline const std::string kOk("OK\0", 3);

/// Sends a request and returns the reply's payload. An error is returned as its name prefixed with
/// '!', such as "!ENOENT". Throws WireError if no reply arrives.
std::string call(support::FrameClient& client, std::uint32_t type, std::string_view payload,
                 std::uint32_t tx = 0);
/// As above, with a payload of NUL-terminated strings.
std::string call(support::FrameClient& client, std::uint32_t type,
                 std::initializer_list<std::string_view> strings, std::uint32_t tx = 0);

std::string read(support::FrameClient& client, std::string_view path, std::uint32_t tx = 0);
std::string write(support::FrameClient& client, std::string_view path, std::string_view value,
                  std::uint32_t tx = 0);
std::string mkdir(support::FrameClient& client, std::string_view path, std::uint32_t tx = 0);
std::string rm(support::FrameClient& client, std::string_view path, std::uint32_t tx = 0);
/// `entries` is a space-separated list, such as "n0 r5".
std::string set_perms(support::FrameClient& client, std::string_view path, std::string_view entries,
                      std::uint32_t tx = 0);
std::string watch(support::FrameClient& client, std::string_view path, std::string_view token);
/// Starts a transaction and returns its ID, or 0 on failure.
std::uint32_t start_tx(support::FrameClient& client);
std::string commit(support::FrameClient& client, std::uint32_t tx);
/// Sends CONTROL with a command and its arguments. Strips trailing NULs and newlines from the
/// reply.
std::string control(support::FrameClient& client, std::initializer_list<std::string_view> args);
/// Returns the numeric value of `key` in the reply to CONTROL vxs-status, or -1 if it is missing.
long status(support::FrameClient& client, const std::string& key);

}  // namespace vxs::abuse
