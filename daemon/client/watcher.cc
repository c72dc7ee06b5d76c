#include "daemon/client/watcher.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {
namespace {

Watcher parse_watcher(std::string_view line) {
  const auto next = [&line] { return consume_until(line, '\t'); };
  const auto read_number = [&]<typename Integer>(Integer& field) {
    field = parse_integer<Integer>(next()).value_or(0);
  };
  const auto read_escaped = [&](std::string& field) {
    const std::string_view text = next();
    field = protocol::unescape(text).value_or(std::string(text));
  };
  Watcher watcher;
  read_number(watcher.connection);
  read_number(watcher.domid);
  read_number(watcher.pid);
  read_number(watcher.events.sent);
  read_number(watcher.events.merged);
  read_number(watcher.events.dropped);
  read_number(watcher.events.unread);
  watcher.is_descendant = next() == "below";
  watcher.path = next();
  read_escaped(watcher.token);
  read_escaped(watcher.command);
  read_number(watcher.events.coalesced);
  return watcher;
}

}  // namespace

std::string to_text(const Watcher& watcher) {
  const Watcher::Events& events = watcher.events;
  return fmt::format("{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\n", watcher.connection,
                     watcher.domid, watcher.pid, events.sent, events.merged, events.dropped,
                     events.unread, watcher.is_descendant ? "below" : "here", watcher.path,
                     protocol::escaped(watcher.token), protocol::escaped(watcher.command),
                     events.coalesced);
}

Page<Watcher> parse_watchers(std::string_view text) {
  Page<Watcher> page;
  for (const std::string_view line : split_lines(text)) {
    if (const auto next = parse_more_line(line)) {
      page.next = next;
    } else {
      page.entries.push_back(parse_watcher(line));
    }
  }
  return page;
}

}  // namespace vxs::client
