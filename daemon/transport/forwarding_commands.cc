#include "daemon/transport/forwarding_commands.hh"

#include <string>
#include <variant>

#include "daemon/client/forwarding.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/journal/writer/local_source.hh"

namespace vxs::daemon {
namespace {

/// Bounds the time for which a replay delays other clients to about 0.1 s.
constexpr Seq kMaxReplayedRecords = 100'000;

/// The old tree is not available, so a removal also fires the watches on descendants that did not
/// exist.
void replay_commit(Server& server, Connection& watcher, const store::CommitRecord& commit) {
  for (const store::Change& change : commit.changes) {
    if (change.implicit || protocol::is_special(change.path)) continue;
    server.watches().visit(change.path, [&](const store::Watch& watch, bool is_below) {
      if (watch.connection != watcher.id()) return;
      if (is_below && change.kind != store::ChangeKind::kRemove) return;
      const std::string_view path = is_below ? watch.path() : change.path;
      server.delivery().send_event(watcher, watch, Watches::visible_path(watch, path), 0);
    });
  }
}

ControlResult replay_events(Server& server, Env& env, Connection& watcher, ControlArgs args) {
  const auto position = args.size() == 1 ? parse_integer<Seq>(args[0]) : std::nullopt;
  if (!position) return tl::unexpected(protocol::ErrorCode::kInval);
  const Seq end = server.log().released_seq();
  if (*position > end || end - *position > kMaxReplayedRecords) {
    return tl::unexpected(protocol::ErrorCode::kNoent);
  }
  store::PermTable perms;
  store::LocalSegmentSource source(env, server.journal());
  store::JournalTail tail(source, perms, *position + 1);
  const auto visit = [&](const store::Record& record) {
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
      replay_commit(server, watcher, *commit);
    }
  };
  while (tail.position() <= end) {
    if (tail.next(visit) != store::JournalTail::Next::kRecord) {
      return tl::unexpected(protocol::ErrorCode::kNoent);
    }
  }
  return "OK";
}

}  // namespace

void add_forwarding_commands(Server& server, Env& env) {
  const auto position = [&server](ControlArgs /*args*/) -> ControlResult {
    return std::to_string(server.log().released_seq());
  };
  Control& control = server.control();
  control.add(client::kPositionCommand, {.parameters = "", .run = position});
  // SocketServer has already taken the client's identity from a valid request.
  control.add(client::kForwardCommand,
              {.parameters = "<host> <pid> <uid> <command> <started-by>",
               .run = {},
               .run_with_connection = [position](Connection& requester, const protocol::Header&,
                                                 ControlArgs args) -> ControlResult {
                 if (requester.ordinal == 1 && requester.peer().is_forwarded()) {
                   return position(args);
                 }
                 return tl::unexpected(protocol::ErrorCode::kInval);
               }});
  control.add(client::kReplayCommand,
              {.parameters = "<position>",
               .run = {},
               .run_with_connection = [&server, &env](Connection& requester,
                                                      const protocol::Header&, ControlArgs args) {
                 return replay_events(server, env, requester, args);
               }});
}

}  // namespace vxs::daemon
