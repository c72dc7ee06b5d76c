// The request and reply types used by request handlers.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "daemon/server/connection/connection.hh"
#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"
#include "transactions/branch.hh"

namespace vxs::daemon {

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

/// A CONTROL command's arguments, without the command's name.
using ControlArgs = std::span<const std::string_view>;
/// The result of a CONTROL command: the reply text (a NUL is appended when it is sent) or an error.
using ControlResult = Result<std::string, protocol::ErrorCode>;

}  // namespace vxs::daemon
