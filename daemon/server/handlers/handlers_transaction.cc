#include "daemon/server/handlers/handlers.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

Reply handle_transaction_start(HandlerContext& context, const Request& request) {
  if (request.branch != nullptr) return reply_error(ErrorCode::kBusy);
  return context.transactions.start(request.connection);
}

Reply handle_transaction_end(HandlerContext& context, const Request& request) {
  const auto argument = protocol::one_argument(request.payload);
  if (!argument) return reply_error(argument.error());
  if (*argument != "T" && *argument != "F") return reply_error(ErrorCode::kInval);
  if (request.branch == nullptr) return reply_error(ErrorCode::kNoent);
  return context.transactions.end(request, *argument == "T");
}

}  // namespace vxs::daemon
