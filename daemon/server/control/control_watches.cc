#include "daemon/server/control/control_watches.hh"

#include <fmt/format.h>

#include "protocol/arguments.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

constexpr std::uint32_t kMaxWatchIndex = 4'000'000'000;
constexpr std::string_view kLongestMoreLine = "more 4000000000\n";
/// Paths and tokens are truncated to these lengths so that a line fits in a reply. This daemon
/// rejects longer paths, but a watch may have been inherited from a daemon that accepted them.
constexpr std::size_t kMaxPathBytes = protocol::kPrivilegedPathLimit;
constexpr std::size_t kMaxTokenBytes = 64;

std::string format_watch(const Connection& watcher, const store::Watch& watch, bool is_below) {
  const auto& counts = watcher.outbox.event_counts();
  const auto& peer = watcher.peer();
  return fmt::format("{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\n", watch.connection,
                     peer.caller.domid, peer.pid, counts.sent, counts.merged, counts.dropped,
                     watcher.outbox.unsent_events(), is_below ? "below" : "here",
                     std::string_view(watch.path).substr(0, kMaxPathBytes),
                     protocol::escaped(std::string_view(watch.token).substr(0, kMaxTokenBytes)),
                     protocol::escaped(peer.command), counts.coalesced);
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
  std::string reply;
  std::size_t number = 0;
  bool is_full = false;
  context.watches.visit(path, [&](const store::Watch& watch, bool is_below) {
    const auto watcher = context.connections.find(watch.connection);
    if (is_full || number++ < first || watcher == context.connections.end()) return;
    const std::string line = format_watch(*watcher->second, watch, is_below);
    is_full = reply.size() + line.size() + kLongestMoreLine.size() >= protocol::kMaxPayload;
    reply += is_full ? fmt::format("more {}\n", number - 1) : line;
  });
  return reply;
}

}  // namespace vxs::daemon
