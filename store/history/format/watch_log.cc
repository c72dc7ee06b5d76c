#include "store/history/format/watch_log.hh"

#include <algorithm>
#include <array>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/git_path.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

/// In the order of WatchEvent::Kind.
constexpr auto kWatchVerbs = std::to_array<std::string_view>(
    {"watch", "found", "target", "omit", "lost", "unwatch", "close", "release", "clear"});

/// Returns false if the value is invalid. Ignores unknown keys.
bool set_watch_field(WatchEvent& event, std::string_view key, std::string_view value) {
  const auto set = [value]<typename Integer>(Integer& field) {
    const auto number = parse_integer<Integer>(value);
    field = number.value_or(0);
    return number.has_value();
  };
  if (key == "connection") return set(event.connection);
  if (key == "number") return set(event.number);
  if (key == "depth") return set(event.depth.emplace());
  if (key == "guest") return set(event.guest);
  if (key == "domain") return set(event.client.domid);
  if (key == "incarnation") return set(event.client.incarnation);
  if (key == "pid") return set(event.client.pid);
  if (key == "privileged") event.client.is_privileged = true;
  if (key == "host") event.client.host = value;
  if (key == "tool") event.client.tool = value;
  return true;
}

Seq watch_line_seq(std::string_view line) { return consume_integer<Seq>(line).value_or(0); }

}  // namespace

std::string watch_log_part_path(std::uint64_t number) {
  const std::string name = std::to_string(number);
  return std::string(kWatchLogDirectory) + '/' + bucket_name(name) + '/' + name;
}

std::optional<WatchLogHeader> WatchLogHeader::parse(std::string_view text) noexcept {
  if (!consume_prefix(text, "# ")) return std::nullopt;
  const auto field = [line = consume_until(text, '\n')](std::string_view key) {
    return parse_integer<std::uint64_t>(process_field(line, key));
  };
  const auto start = field("start"), previous = field("previous");
  const auto parts = field("parts"), room = field("room");
  if (!start || !previous || !parts || !room) return std::nullopt;
  return WatchLogHeader{*start, *previous, *parts, *room};
}

std::string WatchLogHeader::format() const {
  return "# start=" + std::to_string(start) + " previous=" + std::to_string(previous) +
         " parts=" + std::to_string(parts) + " room=" + std::to_string(room) + '\n';
}

WatchEvent WatchEvent::parse(std::string_view line) {
  const auto seq = parse_integer<Seq>(consume_until(line, ' '));
  const auto time_us = parse_seconds(consume_until(line, ' '));
  const auto* verb = std::ranges::find(kWatchVerbs, consume_until(line, ' '));
  WatchEvent event{.seq = seq.value_or(0), .time_us = time_us.value_or(0)};
  if (line.starts_with('/') || line.starts_with('@')) event.path = consume_until(line, ' ');
  bool is_valid = seq && time_us && verb != kWatchVerbs.end();
  while (is_valid && !line.empty() && !consume_prefix(line, "command=")) {
    std::string_view value = consume_until(line, ' ');
    const std::string_view key = consume_until(value, '=');
    is_valid = set_watch_field(event, key, value);
  }
  event.client.command = line;
  event.kind = is_valid ? static_cast<Kind>(verb - kWatchVerbs.begin()) : Kind::kLost;
  if (event.is_watch() && event.path.empty()) event.kind = Kind::kLost;
  return event;
}

void WatchEvent::append_to(std::string& out) const {
  const auto add_text = [&](std::string_view prefix, std::string_view text) {
    if (!text.empty()) out.append(prefix).append(text);
  };
  const auto add_number = [&](std::string_view prefix, auto value) {
    if (value != 0) add_text(prefix, std::to_string(value));
  };
  out.append(std::to_string(seq)) += ' ';
  append_seconds(out, time_us);
  add_text(" ", kWatchVerbs.at(static_cast<std::size_t>(kind)));
  add_text(" ", path);
  if (depth) add_text(" depth=", std::to_string(*depth));
  add_number(" connection=", connection);
  add_number(" number=", number);
  add_number(" guest=", guest);
  add_number(" domain=", client.domid);
  add_number(" incarnation=", client.incarnation);
  if (client.is_privileged) out += " privileged";
  add_text(" host=", client.host);
  add_text(" tool=", client.tool);
  add_number(" pid=", client.pid);
  add_text(" command=", client.command);
  out += '\n';
}

std::string escape_watch_field(std::string_view text) {
  std::string field = protocol::escaped(text);
  for (std::size_t i = field.find(' '); i != std::string::npos; i = field.find(' ', i)) {
    field.replace(i, 1, "\\x20");
  }
  return field;
}

void for_each_watch_line(std::string_view text,
                         const std::function<void(std::string_view)>& visit) {
  while (!text.empty()) {
    const std::string_view line = consume_until(text, '\n');
    if (!line.starts_with('#')) visit(line);
  }
}

std::string select_watch_lines(std::string_view text, Seq after, Seq up_to) {
  std::string selected;
  for_each_watch_line(text, [&](std::string_view line) {
    const Seq seq = watch_line_seq(line);
    if (after < seq && seq <= up_to) selected.append(line) += '\n';
  });
  return selected;
}

Seq last_watch_seq(std::string_view text) {
  if (text.ends_with('\n')) text.remove_suffix(1);
  return watch_line_seq(text.substr(text.rfind('\n') + 1));
}

std::optional<DomId> watched_device_owner(std::string_view path) noexcept {
  const xen::Place node = xen::parse(path);
  return node.is_in_device_end() ? node.domid : std::nullopt;
}

bool WatchReplay::apply(const WatchEvent& event, std::size_t id) {
  const WatchClient& client = event.client;
  if ((event.is_watch() || event.kind == WatchEvent::Kind::kOmit) && client.command.empty()) {
    rings_[client.domid] = event.connection;
  }
  switch (event.kind) {
    case WatchEvent::Kind::kWatch:
    case WatchEvent::Kind::kFound:
      return put(watches_, {event.connection, event.number},
                 {id, watched_device_owner(event.path)});
    case WatchEvent::Kind::kTarget:
      return put(targets_, {client.domid, 0}, {id});
    case WatchEvent::Kind::kOmit:
      end_all(watches_, event.connection,
              event.guest == client.domid ? std::nullopt : std::optional(event.guest));
      return omissions_.try_emplace({event.connection, event.guest}, Entry{id}).second;
    case WatchEvent::Kind::kLost:
      return omissions_.try_emplace({0, 0}, Entry{id}).second;
    case WatchEvent::Kind::kUnwatch:
      end(watches_, {event.connection, event.number});
      break;
    case WatchEvent::Kind::kClose:
      close(event.connection);
      break;
    case WatchEvent::Kind::kRelease:
      release(event.guest);
      break;
    case WatchEvent::Kind::kClear:
      for (Entries* entries : {&watches_, &omissions_, &targets_}) {
        for (const auto& [key, entry] : std::exchange(*entries, {})) on_end_(entry.id);
      }
      rings_.clear();
      break;
  }
  return false;
}

bool WatchReplay::put(Entries& entries, const Key& key, const Entry& entry) {
  end(entries, key);
  return entries.emplace(key, entry).second;
}

void WatchReplay::end(Entries& entries, const Key& key) {
  if (const auto node = entries.extract(key)) on_end_(node.mapped().id);
}

void WatchReplay::end_all(Entries& entries, std::uint64_t first,
                          std::optional<DomId> device_owner) {
  auto next = entries.lower_bound({first, 0});
  while (next != entries.end() && next->first.first == first) {
    const auto [key, entry] = *next++;
    if (!device_owner || entry.device_owner == device_owner) end(entries, key);
  }
}

void WatchReplay::close(ConnectionId connection) {
  end_all(watches_, connection);
  end_all(omissions_, connection);
}

void WatchReplay::release(DomId guest) {
  if (const auto ring = rings_.extract(guest)) close(ring.mapped());
  end_all(targets_, guest);
  for (auto next = omissions_.lower_bound({1, 0}); next != omissions_.end();) {
    const Key key = (next++)->first;
    if (key.second == guest) end(omissions_, key);
  }
}

}  // namespace vxs::store
