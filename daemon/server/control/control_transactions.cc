#include "daemon/server/control/control_transactions.hh"

#include <algorithm>

#include "daemon/client/lists.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {
namespace {

client::OpenTransaction describe_transaction(const Peer& peer, const transactions::Branch& branch,
                                             std::int64_t now_us) {
  constexpr std::size_t kListedPathBytes = 200;
  const transactions::BranchStart& start = branch.start();
  const std::string_view path = branch.log().empty() ? "" : branch.log().back().operation.path;
  return {.connection = peer.id,
          .id = branch.id(),
          .domid = peer.caller.domid,
          .pid = peer.pid,
          .command = peer.command,
          .started_us = start.wall_us,
          .age_us = start.wall_us != 0 ? std::max<std::int64_t>(now_us - start.wall_us, 0) : 0,
          .start_seq = start.seq,
          .requests = branch.log().size(),
          .writes = branch.write_count(),
          .attempt = branch.retry().attempt,
          .has_conflict = branch.doomed(),
          .last_path = std::string(path.substr(0, kListedPathBytes)),
          .host = peer.host};
}

}  // namespace

ControlResult control_vxs_transactions(const ControlContext& context, ControlArgs args) {
  constexpr std::uint32_t kMaxPosition = 1'000'000'000;
  const auto first = protocol::parse_decimal(args.empty() ? "0" : args[0], kMaxPosition);
  if (!first || args.size() > 1) return tl::unexpected(protocol::ErrorCode::kInval);
  const std::int64_t now = context.clock.wall_us();
  const std::size_t reserved = client::more_line(kMaxPosition).size();
  std::string reply;
  std::size_t position = 0;
  for (const auto& [id, connection] : context.connections) {
    for (const auto& [tx, branch] : connection->branches) {
      if (position++ < *first) continue;
      const std::string line =
          client::to_text(describe_transaction(connection->peer(), *branch, now));
      if (reply.size() + line.size() + reserved >= protocol::kMaxPayload)
        return reply + client::more_line(position - 1);
      reply += line;
    }
  }
  return reply;
}

}  // namespace vxs::daemon
