// The request and reply types used by request handlers, and the handler table.
#pragma once

#include <array>
#include <string_view>

#include "daemon/server/connection/connection.hh"
#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"
#include "transactions/branch.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {

class Server;

struct Request {
  Connection& connection;
  const protocol::Header& header;
  std::string_view payload;
  transactions::Branch* branch = nullptr;  ///< the transaction header.tx_id, or nullptr if none

  [[nodiscard]] protocol::MessageType type() const noexcept {
    return static_cast<protocol::MessageType>(header.type);
  }
};

/// The reply to a request. `data` is valid until the next request.
struct Reply {
  bool ok = false;
  protocol::ErrorCode error = protocol::ErrorCode::kInval;
  std::string_view data;
  bool sent = false;  ///< the handler queues the reply itself (e.g. WATCH, before its event, B0.8)
  /// True if the reply is based on the head (the current version of the tree), and must therefore
  /// be held until all records in the head are durable. False if it depends only on durable data.
  /// This includes requests within a transaction, whose base was durable by the time the
  /// TRANSACTION_START reply was sent.
  bool from_head = false;
};

inline constexpr std::string_view kReplyOk{"OK\0", 3};

[[nodiscard]] inline Reply reply_error(protocol::ErrorCode error) {
  return Reply{.ok = false, .error = error, .data = {}};
}
[[nodiscard]] inline Reply reply_data(std::string_view data = kReplyOk) {
  return Reply{.ok = true, .data = data};
}

/// Requests that operate on the tree have a parser, which converts the payload to an Operation. All
/// other requests have a handler, which both parses and executes them through the Server. Both
/// validate the request in the order given by its conformance item.
using ParseResult = Result<transactions::Operation, protocol::ErrorCode>;
using Parser = ParseResult (*)(Server& server, const Request& request);
using Handler = Reply (*)(Server& server, const Request& request);

struct HandlerEntry {
  Parser parser = nullptr;
  Handler handler = nullptr;
  bool privileged = false;    ///< unprivileged callers get EACCES before any other check (B0.3)
  bool transactional = true;  ///< header.tx_id is looked up; false for WATCH and UNWATCH (B0.1)
};

/// Indexed by message type, and defined in handler_table.cc. Types with neither a parser nor a
/// handler fail with ENOSYS.
extern const std::array<HandlerEntry, protocol::kMessageTypeEnd> kHandlers;

}  // namespace vxs::daemon
