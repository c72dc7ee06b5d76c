#pragma once
// The subset of the Xenstore wire protocol that the load generator needs (A5 and chapter B of
// docs/internals/conformance.md). It is deliberately independent of protocol/, so that a bug there
// cannot affect both the daemon and the benchmark.

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

namespace vxs::bench {

enum class MessageType : std::uint32_t {
  kControl = 0,
  kDirectory = 1,
  kRead = 2,
  kWatch = 4,
  kTransactionStart = 6,
  kTransactionEnd = 7,
  kIntroduce = 8,
  kRelease = 9,
  kWrite = 11,
  kMkdir = 12,
  kRm = 13,
  kSetPerms = 14,
  kWatchEvent = 15,
  kError = 16,
};

// The message header: four 32-bit fields in native byte order.
struct Header {
  std::uint32_t type = 0;
  std::uint32_t request_id = 0;
  std::uint32_t transaction = 0;
  std::uint32_t length = 0;
};
inline constexpr std::size_t kHeaderSize = sizeof(Header);
inline constexpr std::uint32_t kMaxPayload = 4096;

// A reply or watch event. `body` points into the connection's input buffer and is valid until the
// next call on that connection.
struct Reply {
  MessageType type = MessageType::kError;
  std::uint32_t transaction = 0;
  std::string_view body;

  // Returns true if this is an ERROR reply with the given name, such as "EAGAIN".
  [[nodiscard]] bool is_error(std::string_view name) const;
};

// Appends a request to `out`. The parts are concatenated verbatim, so the caller must include any
// NUL terminators.
void append_request(std::string& out, MessageType type, std::uint32_t transaction,
                    std::initializer_list<std::string_view> parts);

// Appends `header` and `body` to `out`. The echo server uses this for its replies.
void append_message(std::string& out, const Header& header, std::string_view body);

// Returns `path` with a terminating NUL.
[[nodiscard]] std::string path_body(std::string_view path);
// Returns the body of a WRITE: the path, a NUL and the value. A WATCH has the same format, with a
// NUL-terminated token as the value.
[[nodiscard]] std::string write_body(std::string_view path, std::string_view value);
// Returns the body of a SET_PERMS: the path and the permission entries, each NUL-terminated.
[[nodiscard]] std::string perms_body(std::string_view path, std::span<const std::string> entries);

}  // namespace vxs::bench
