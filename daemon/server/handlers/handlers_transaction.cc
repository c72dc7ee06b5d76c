#include "daemon/server/handlers/handlers.hh"
#include "daemon/server/server.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

Reply handle_transaction_start(Server& server, const Request& request) {
  if (request.branch != nullptr) return reply_error(ErrorCode::kBusy);
  return server.start_transaction(request.connection);
}

Reply handle_transaction_end(Server& server, const Request& request) {
  const auto argument = protocol::one_argument(request.payload);
  if (!argument) return reply_error(argument.error());
  if (*argument != "T" && *argument != "F") return reply_error(ErrorCode::kInval);
  if (request.branch == nullptr) return reply_error(ErrorCode::kNoent);
  return server.end_transaction(request, *argument == "T");
}

}  // namespace vxs::daemon
