#include "store/history/writer/watch_recorder.hh"

#include <algorithm>
#include <map>
#include <string>
#include <variant>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/writer/device_changes.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

/// A line is stored in the newest part and then in an earlier one. Compactions copy at most twice
/// as many bytes as are appended.
constexpr std::size_t kCopiesOfWatchLine = 4;

/// Returns the socket clients of `state` that the log names. One watch must confirm each of them.
Result<std::map<ConnectionId, WatchClient>> find_known_watchers(WatchLogWriter& log,
                                                                const SystemState& state) {
  std::map<std::pair<ConnectionId, std::uint64_t>, std::string_view> paths;
  for (const auto& [id, connection] : state.connections) {
    for (const Watch* watch : connection.watches) paths[{id, watch->number}] = watch->path();
  }
  std::map<ConnectionId, WatchClient> clients;
  VXS_TRY(log.read([&](const WatchEvent& event) {
    if (event.kind == WatchEvent::Kind::kClear) clients.clear();
    if (event.kind == WatchEvent::Kind::kClose) clients.erase(event.connection);
    if (!event.is_watch() || event.client.command.empty()) return;
    const auto path = paths.find({event.connection, event.number});
    if (path != paths.end() && path->second == event.path) clients[event.connection] = event.client;
  }));
  return clients;
}

}  // namespace

WatchClient WatchRecorder::describe(const Origin& origin) const {
  WatchClient client{.domid = origin.domid,
                     .incarnation = origin.incarnation,
                     .is_privileged = origin.domid == control_domid_ || !origin.command.empty(),
                     .host = escape_watch_field(origin.host),
                     .pid = origin.pid,
                     .command = protocol::escaped(origin.command)};
  if (const auto caller = tool_caller(origin.command, origin.started_by); !caller.empty()) {
    client.tool = escape_watch_field(origin.command);
    client.pid = parse_integer<std::int32_t>(process_field(caller, "pid")).value_or(0);
    const std::string command(process_field(caller, "command"));
    client.command = protocol::escaped(protocol::unescape(command).value_or(command));
  }
  return client;
}

void WatchRecorder::add(const StateRecord& record) {
  if (record.seq <= log_.written_seq()) return;  // A squashed commit can carry later events.
  WatchEvent event{.seq = record.seq, .time_us = record.time_us, .number = record.watch_number};
  const bool has_watcher = record.watcher.connection != 0;
  if (const auto* added = std::get_if<WatchAdded>(&record.change)) {
    event.kind = has_watcher ? WatchEvent::Kind::kWatch : WatchEvent::Kind::kLost;
    event.connection = added->connection;
    event.path = escape_watch_field(added->path);
    event.depth = added->depth;
    event.client = describe(record.watcher);
  } else if (const auto* removed = std::get_if<WatchRemoved>(&record.change)) {
    event.kind = has_watcher ? WatchEvent::Kind::kUnwatch : WatchEvent::Kind::kLost;
    event.connection = removed->connection;
    event.path = escape_watch_field(removed->path);
  } else if (const auto* reset = std::get_if<ConnectionReset>(&record.change)) {
    event.kind = WatchEvent::Kind::kClose;
    event.connection = reset->connection;
  } else if (const auto* target = std::get_if<DomainTarget>(&record.change)) {
    event.kind = WatchEvent::Kind::kTarget;
    event.client.domid = target->domid;
    event.guest = target->target;
  } else {
    return;
  }
  if (has_watcher) return add_request(record.watcher, std::move(event));
  log_.append(event);
}

// A backend registers watches whenever its frontend reconnects. A guest could thus fill the history
// through dom0, or exhaust the quota of a driver domain. The payer is therefore the same as for a
// change to the backend's state.
Payer WatchRecorder::find_payer(const Origin& origin, const WatchEvent& event) {
  const auto guest = watched_device_owner(event.path);
  Change change;
  change.path = event.path;
  if (!guest || *guest == origin.domid || !are_short({&change, 1})) {
    return quota_.author_as_payer(origin, {}, event.time_us);
  }
  const xen::Place device = xen::parse(event.path);
  const std::string path =
      xen::backend_path(origin.domid, device.device_class, *guest, device.device) + "/state";
  change.path = path;
  return quota_.find_payer(origin, {&change, 1}, event.time_us, has_value_);
}

void WatchRecorder::add_request(const Origin& origin, WatchEvent event) {
  const Payer payer = find_payer(origin, event);
  const ConnectionId connection = event.connection;
  // The reserve is left to the device states, which `vxs why` needs.
  if (payer.is_over_quota) {
    if (!omitted_.emplace(connection, payer.domid).second) return;
    event = {.seq = event.seq,
             .time_us = event.time_us,
             .kind = WatchEvent::Kind::kOmit,
             .connection = connection,
             .guest = payer.domid,
             .client = describe(origin)};
  } else if (event.kind == WatchEvent::Kind::kClose) {
    omitted_.erase(omitted_.lower_bound({connection, 0}),
                   omitted_.lower_bound({connection + 1, 0}));
  } else if (!omitted_.empty()) {
    omitted_.erase({connection, origin.domid});
    if (const auto guest = watched_device_owner(event.path)) omitted_.erase({connection, *guest});
  }
  std::size_t bytes = kCopiesOfWatchLine * log_.append(event);
  // The next commit writes the newest part again, but only once for consecutive events.
  const std::pair charge(payer.domid, log_.written_seq());
  if (std::exchange(last_charge_, charge) != charge) bytes += WatchLogWriter::kPartBytes;
  quota_.charge(payer, static_cast<double>(bytes));
}

void WatchRecorder::add_release(DomId domid, Seq seq, std::int64_t time_us) {
  std::erase_if(omitted_, [domid](const auto& omission) { return omission.second == domid; });
  log_.append({.seq = seq, .time_us = time_us, .kind = WatchEvent::Kind::kRelease, .guest = domid});
}

void WatchRecorder::add_reset(Seq seq, std::int64_t time_us) {
  omitted_.clear();
  log_.append({.seq = seq, .time_us = time_us, .kind = WatchEvent::Kind::kClear});
}

Result<void> WatchRecorder::add_snapshot(const WatchSnapshot& snapshot, Seq seq,
                                         std::int64_t time_us) {
  std::map<ConnectionId, WatchClient> clients;
  if (snapshot.state != nullptr && snapshot.keeps_connections) {
    clients = VXS_TRY(find_known_watchers(log_, *snapshot.state));
  }
  add_reset(seq, time_us);
  if (snapshot.state == nullptr) {
    log_.append({.seq = seq, .time_us = time_us, .kind = WatchEvent::Kind::kLost});
    return {};
  }
  for (const auto& [domid, domain] : snapshot.state->domains) {
    const WatchClient ring = describe({.domid = domid, .incarnation = domain.incarnation});
    if (domain.introduced) clients[domain.connection] = ring;
    if (domain.target == kDomIdInvalid) continue;
    log_.append({.seq = seq,
                 .time_us = time_us,
                 .kind = WatchEvent::Kind::kTarget,
                 .guest = domain.target,
                 .client = ring});
  }
  const WatchClient unknown = describe({.domid = store_domid_, .command = kUnknownWatcher});
  for (const auto& [id, connection] : snapshot.state->connections) {
    const WatchClient& client = clients.try_emplace(id, unknown).first->second;
    add_found(connection.watches,
              {.seq = seq, .time_us = time_us, .connection = id, .client = client});
  }
  return {};
}

void WatchRecorder::add_found(const WatchSet& watches, WatchEvent event) {
  const WatchClient& client = event.client;
  for (const Watch* watch : watches) {
    if (quota_.is_over_quota(client.domid, client.incarnation, event.time_us)) {
      return add_request(
          {.domid = client.domid, .incarnation = client.incarnation},
          {.seq = event.seq, .time_us = event.time_us, .connection = event.connection});
    }
    event.kind = WatchEvent::Kind::kFound;
    event.number = watch->number;
    event.path = escape_watch_field(watch->path());
    event.depth = watch->depth;
    quota_.charge(client.domid, static_cast<double>(kCopiesOfWatchLine * log_.append(event)));
  }
}

}  // namespace vxs::store
