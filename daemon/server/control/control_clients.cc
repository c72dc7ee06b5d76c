#include "daemon/server/control/control_clients.hh"

#include "daemon/client/lists.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {

ControlResult control_vxs_clients(const ControlContext& context, ControlArgs args) {
  constexpr std::uint32_t kMaxPosition = 1'000'000;
  std::size_t first = 0;
  if (!args.empty()) {
    const auto number = protocol::parse_decimal(args[0], kMaxPosition);
    if (!number || args.size() > 1) return tl::unexpected(protocol::ErrorCode::kInval);
    first = *number;
  }
  const std::int64_t now = context.clock.monotonic_us();
  const std::size_t reserved = client::more_line(kMaxPosition).size();
  std::string reply;
  std::size_t position = 0;
  // Returns false once the page is full.
  const auto add = [&](const transactions::Owner& domain, const std::string& command,
                       const ClientCounters& counters) {
    if (position++ < first) return true;
    const std::string line = client::to_text(
        client::ClientActivity{.domid = domain.domid,
                               .incarnation = domain.incarnation,
                               .command = command,
                               .requests = counters.requests,
                               .errors = counters.errors,
                               .refusals = counters.refusals,
                               .requests_per_second = context.counters.rate(counters, now),
                               .most_read_path = std::string(counters.most_read_path())});
    const bool fits = reply.size() + line.size() + reserved < protocol::kMaxPayload;
    reply += fits ? line : client::more_line(position - 1);
    return fits;
  };
  for (const auto& [id, connection] : context.connections) {
    if (!connection->peer().ring || !connection->counters) continue;
    const transactions::Caller& caller = connection->caller();
    if (!add({caller.domid, caller.incarnation}, {}, *connection->counters)) return reply;
  }
  for (const auto& [command, counters] : context.counters.commands()) {
    if (!add({context.domains.store_domid(), 0}, command, *counters)) break;
  }
  return reply;
}

}  // namespace vxs::daemon
