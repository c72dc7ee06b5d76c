#include "daemon/server/handlers/handlers.hh"
#include "protocol/arguments.hh"
#include "protocol/path.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

/// The watch count is checked before the memory quota (B9).
Result<void, ErrorCode> check_watch_quotas(const Connection& connection, std::size_t bytes) {
  if (!connection.account) return {};
  Account& account = *connection.account;
  if (!account.fits(config::Quota::kWatches, 1)) {
    account.record_exceeded(config::Quota::kWatches);
    return tl::unexpected(ErrorCode::kNospc);
  }
  if (!account.fits(config::Quota::kMemory, bytes)) {
    account.record_exceeded(config::Quota::kMemory);
    return tl::unexpected(ErrorCode::kNomem);
  }
  return {};
}

const store::Watch* find_watch(const HandlerContext& context, const Connection& connection,
                               std::string_view path, std::string_view token) {
  return context.domains.session(connection.id()).watches.find(path, token);
}

/// Records `change` and returns a reply that is held until the record is durable.
Reply record_and_reply(HandlerContext& context, const store::StateChange& change) {
  const auto recorded = context.recorder.record(change, Completes::kRequest);
  if (!recorded) return reply_error(recorded.error());
  Reply reply = reply_data();
  reply.from_head = true;
  return reply;
}

}  // namespace

Reply handle_watch(HandlerContext& context, const Request& request) {
  Connection& connection = request.connection;
  const auto strings = protocol::split_strings<3>(request.payload);
  const std::size_t max_args = connection.has_feature(kFeatureWatchDepth) ? 3 : 2;
  if (strings.count < 2 || strings.count > max_args) return reply_error(ErrorCode::kInval);
  const auto [raw, token, depth_text] = strings.items;
  std::optional<std::uint32_t> depth;
  if (strings.count == 3) {
    const auto parsed = protocol::parse_watch_depth(depth_text);
    if (!parsed) return reply_error(parsed.error());
    depth = *parsed;
  }
  const auto path = context.canonical_path(connection, raw, PathKinds::kOrdinaryOrSpecial);
  if (!path) return reply_error(path.error());
  // Watches that differ only in depth are duplicates.
  if (find_watch(context, connection, *path, token) != nullptr)
    return reply_error(ErrorCode::kExist);
  if (const auto fits = check_watch_quotas(connection, path->size() + token.size()); !fits) {
    return reply_error(fits.error());
  }
  Reply reply = record_and_reply(
      context, store::WatchAdded{.connection = connection.id(),
                                 .path = *path,
                                 .token = token,
                                 .depth = depth,
                                 .relative = raw.front() != '/' && raw.front() != '@'});
  if (!reply.ok) return reply;
  const store::Watch& watch = *find_watch(context, connection, *path, token);
  context.delivery.respond(request, reply);
  // The initial event uses the path as the client specified it, and is sent without a permission
  // check (B9).
  context.delivery.send_event(connection, watch, Watches::visible_path(watch, watch.path()),
                              context.journal.last_seq());
  reply.sent = true;
  return reply;
}

Reply handle_unwatch(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count != 2) return reply_error(ErrorCode::kInval);
  const auto path =
      context.canonical_path(request.connection, strings.items[0], PathKinds::kOrdinaryOrSpecial);
  if (!path) return reply_error(path.error());
  const std::string_view token = strings.items[1];
  if (find_watch(context, request.connection, *path, token) == nullptr) {
    return reply_error(ErrorCode::kNoent);
  }
  return record_and_reply(
      context,
      store::WatchRemoved{.connection = request.connection.id(), .path = *path, .token = token});
}

Reply handle_reset_watches(HandlerContext& context, const Request& request) {
  const Reply reply = record_and_reply(
      context,
      store::ConnectionReset{.connection = request.connection.id(), .ring_disabled = false});
  if (reply.ok) context.transactions.abandon_all(request.connection);
  return reply;
}

}  // namespace vxs::daemon
