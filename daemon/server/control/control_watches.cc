#include "daemon/server/control/control_watches.hh"

#include "daemon/client/lists.hh"

#include "protocol/arguments.hh"
#include "protocol/path.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

constexpr std::uint32_t kMaxWatchIndex = 4'000'000'000;
/// Paths and tokens are truncated to these lengths so that a line fits in a reply. This daemon
/// rejects longer paths, but a watch may have been inherited from a daemon that accepted them.
constexpr std::size_t kMaxPathBytes = protocol::kPrivilegedPathLimit;
constexpr std::size_t kMaxTokenBytes = 64;

client::Watcher describe_watch(const Connection& watcher, const store::Watch& watch,
                               bool is_below) {
  const auto& counts = watcher.outbox.event_counts();
  const auto& peer = watcher.peer();
  return {.connection = watch.connection,
          .domid = peer.caller.domid,
          .pid = peer.pid,
          .command = peer.command,
          .events = {.sent = counts.sent,
                     .merged = counts.merged,
                     .coalesced = counts.coalesced,
                     .dropped = counts.dropped,
                     .unread = watcher.outbox.unsent_events()},
          .is_descendant = is_below,
          .path = std::string(watch.path().substr(0, kMaxPathBytes)),
          .token = std::string(watch.token().substr(0, kMaxTokenBytes))};
}

}  // namespace

ControlResult control_vxs_watches(const ControlContext& context, ControlArgs args) {
  if (args.empty() || args.size() > 2) return tl::unexpected(ErrorCode::kInval);
  std::string scratch;
  const auto path = VXS_TRY(protocol::canonicalize_path(
      args[0], {.is_privileged = true, .allow_special = true}, scratch));
  std::size_t first = 0;
  if (args.size() == 2) {
    const auto number = protocol::parse_decimal(args[1], kMaxWatchIndex);
    if (!number) return tl::unexpected(ErrorCode::kInval);
    first = *number;
  }
  const std::size_t reserved = client::more_line(kMaxWatchIndex).size();
  std::string reply;
  std::size_t number = 0;
  bool is_full = false;
  context.watches.visit(path, [&](const store::Watch& watch, bool is_below) {
    const auto watcher = context.connections.find(watch.connection);
    if (is_full || number++ < first || watcher == context.connections.end()) return;
    const std::string line = client::to_text(describe_watch(*watcher->second, watch, is_below));
    is_full = reply.size() + line.size() + reserved >= protocol::kMaxPayload;
    reply += is_full ? client::more_line(number - 1) : line;
  });
  return reply;
}

}  // namespace vxs::daemon
