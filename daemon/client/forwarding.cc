#include "daemon/client/forwarding.hh"

#include <algorithm>

#include "protocol/control_arguments.hh"
#include "store/base/numbers.hh"

namespace vxs::client {

std::string format_forward_request(const ForwardedClient& client) {
  std::string payload;
  for (const std::string& text :
       {std::string(kForwardCommand), client.host, std::to_string(client.pid),
        std::to_string(client.uid), client.command, client.started_by}) {
    payload.append(text).push_back('\0');
  }
  return payload;
}

std::optional<ForwardedClient> parse_forward_request(std::string_view payload) {
  constexpr std::size_t kMaxHostBytes = 64, kMaxCommandBytes = 15, kMaxStartedByBytes = 512;
  const auto request = protocol::ControlArguments::parse(payload);
  if (!request || request->command() != kForwardCommand || request->arguments().size() != 5) {
    return std::nullopt;
  }
  const auto args = request->arguments();
  const auto pid = parse_integer<std::int32_t>(args[1]);
  const auto uid = parse_integer<std::uint32_t>(args[2]);
  const auto is_graphic = [](char c) { return c > ' ' && c < 0x7F; };
  if (args[0].empty() || args[0].size() > kMaxHostBytes ||
      !std::ranges::all_of(args[0], is_graphic) || !pid || !uid) {
    return std::nullopt;
  }
  return ForwardedClient{
      .host = std::string(args[0]),
      .pid = *pid,
      .uid = *uid,
      .command = std::string(args[3].empty() ? "unknown" : args[3].substr(0, kMaxCommandBytes)),
      .started_by = std::string(args[4].substr(0, kMaxStartedByBytes))};
}

}  // namespace vxs::client
