// A request on its way through a handler, and what the handler answers.
#pragma once

#include <array>
#include <string_view>

#include <tl/expected.hpp>

#include "daemon/server/connection.hh"
#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "transactions/branch.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {

class Server;

struct Request {
  Connection& connection;
  const protocol::Header& header;
  std::string_view payload;
  transactions::Branch* branch = nullptr;  ///< the transaction of header.tx_id; nullptr outside

  [[nodiscard]] protocol::MessageType type() const noexcept {
    return static_cast<protocol::MessageType>(header.type);
  }
};

/// The answer to a request. `data` lives until the next request.
struct Reply {
  bool ok = false;
  protocol::Error error = protocol::Error::kInval;
  std::string_view data;
  bool sent = false;  ///< the handler queued the reply itself (WATCH: before its event, B0.8)
  /// True if the answer was taken from the head, so that it waits until all that the head contains
  /// is safe; false for one that depends on nothing unsafe (inside a transaction the base was safe
  /// when START was answered).
  bool from_head = false;
};

inline constexpr std::string_view kReplyOk{"OK\0", 3};

[[nodiscard]] inline Reply reply_error(protocol::Error error) {
  return Reply{.ok = false, .error = error, .data = {}};
}
[[nodiscard]] inline Reply reply_data(std::string_view data = kReplyOk) {
  return Reply{.ok = true, .data = data};
}

/// A request on the tree has a parser, which makes an operation of its payload. Any other has a
/// handler, which also acts through the Server. Both check in the order the conformance item says.
using Parsed = tl::expected<transactions::Operation, protocol::Error>;
using Parser = Parsed (*)(Server& server, const Request& request);
using Handler = Reply (*)(Server& server, const Request& request);

struct HandlerEntry {
  Parser parser = nullptr;
  Handler handler = nullptr;
  bool privileged = false;  ///< unprivileged callers get EACCES before anything is looked at (B0.3)
  bool transactional = true;  ///< looks up header.tx_id; false for WATCH and UNWATCH (B0.1)
};

/// By message type (handler_table.cc); a type without parser and handler answers ENOSYS.
extern const std::array<HandlerEntry, protocol::kMessageTypeEnd> kHandlers;

}  // namespace vxs::daemon
