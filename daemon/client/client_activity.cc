#include "daemon/client/client_activity.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {
namespace {

ClientActivity parse_activity_line(std::string_view line) {
  const auto next = [&line] { return consume_until(line, '\t'); };
  const auto read_number = [&]<typename Integer>(Integer& field) {
    field = parse_integer<Integer>(next()).value_or(0);
  };
  ClientActivity client;
  read_number(client.domid);
  read_number(client.incarnation);
  client.command = protocol::unescape(next()).value_or("unknown");
  read_number(client.requests);
  read_number(client.errors);
  read_number(client.refusals);
  std::string_view rate = next();
  client.requests_per_second = consume_decimal(rate).value_or(0);
  client.most_read_path = protocol::unescape(next()).value_or("");
  return client;
}

}  // namespace

std::string to_text(const ClientActivity& client) {
  return fmt::format("{}\t{}\t{}\t{}\t{}\t{}\t{:.1f}\t{}\n", client.domid, client.incarnation,
                     protocol::escaped(client.command), client.requests, client.errors,
                     client.refusals, client.requests_per_second,
                     protocol::escaped(client.most_read_path));
}

Page<ClientActivity> parse_client_activity(std::string_view text) {
  Page<ClientActivity> page;
  for (const std::string_view line : split_lines(text)) {
    if (const auto next = parse_more_line(line)) {
      page.next = next;
    } else {
      page.entries.push_back(parse_activity_line(line));
    }
  }
  return page;
}

}  // namespace vxs::client
