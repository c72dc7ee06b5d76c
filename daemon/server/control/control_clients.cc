#include "daemon/server/control/control_clients.hh"

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/client/lists.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {
namespace {

/// A reply that lists entries from a requested position.
class PositionedPage {
 public:
  /// Returns nullopt if the arguments are invalid.
  static std::optional<PositionedPage> create(ControlArgs args) {
    if (args.empty()) return PositionedPage(0);
    const auto first = protocol::parse_decimal(args[0], kMaxPosition);
    if (!first || args.size() > 1) return std::nullopt;
    return PositionedPage(*first);
  }

  /// Calls `make_entry` unless the entry is on an earlier page. Returns false once the page is
  /// full.
  bool add(const auto& make_entry) {
    if (position_++ < first_) return true;
    const std::string line = client::to_text(make_entry());
    const bool fits = text_.size() + line.size() + reserved_ < protocol::kMaxPayload;
    text_ += fits ? line : client::more_line(position_ - 1);
    return fits;
  }
  [[nodiscard]] const std::string& text() const noexcept { return text_; }

 private:
  static constexpr std::uint32_t kMaxPosition = 1'000'000;
  explicit PositionedPage(std::size_t first)
      : first_(first), reserved_(client::more_line(kMaxPosition).size()) {}

  std::size_t first_, reserved_, position_ = 0;
  std::string text_;
};

}  // namespace

ControlResult control_vxs_clients(const ControlContext& context, ControlArgs args) {
  auto page = PositionedPage::create(args);
  if (!page) return tl::unexpected(protocol::ErrorCode::kInval);
  const std::int64_t now = context.clock.monotonic_us();
  const auto add = [&](const transactions::Owner& domain, const std::string& command,
                       const ClientCounters& counters) {
    return page->add([&] {
      return client::ClientActivity{.domid = domain.domid,
                                    .incarnation = domain.incarnation,
                                    .command = command,
                                    .requests = counters.requests,
                                    .errors = counters.errors,
                                    .refusals = counters.refusals,
                                    .requests_per_second = context.counters.rate(counters, now),
                                    .most_read_path = std::string(counters.most_read_path()),
                                    .callers = context.counters.callers(counters, now)};
    });
  };
  for (const auto& [id, connection] : context.connections) {
    if (!connection->peer().ring || !connection->counters) continue;
    const transactions::Caller& caller = connection->caller();
    if (!add({caller.domid, caller.incarnation}, {}, *connection->counters)) return page->text();
  }
  for (const auto& [command, counters] : context.counters.commands()) {
    if (!add({context.domains.store_domid(), 0}, command, *counters)) break;
  }
  return page->text();
}

ControlResult control_vxs_sockets(const ControlContext& context, ControlArgs args) {
  auto page = PositionedPage::create(args);
  if (!page) return tl::unexpected(protocol::ErrorCode::kInval);
  std::map<std::pair<std::int32_t, std::string_view>, std::uint64_t> counts;
  for (const auto& [id, connection] : context.connections) {
    const Peer& peer = connection->peer();
    if (!peer.ring) ++counts[{peer.pid, peer.command}];
  }
  for (const auto& count : counts) {
    const auto make_entry = [&count] {
      return client::SocketHolder{count.first.first, std::string(count.first.second), count.second};
    };
    if (!page->add(make_entry)) break;
  }
  return page->text();
}

}  // namespace vxs::daemon
