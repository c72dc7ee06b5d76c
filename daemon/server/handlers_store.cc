#include "daemon/server/handlers.hh"
#include "daemon/server/server.hh"
#include "protocol/arguments.hh"
#include "protocol/permissions.hh"

namespace vxs::daemon {
namespace {

using protocol::Error;
using transactions::Operation;
using transactions::OperationKind;

/// Parses a request whose payload is a single path.
Parsed parse_path(Server& server, const Request& request, OperationKind kind,
                  Names names = Names::kOrdinary, std::size_t names_room = 0) {
  const auto argument = protocol::one_argument(request.payload);
  if (!argument) return tl::unexpected(argument.error());
  const auto path = server.canonical_path(request.connection, *argument, names);
  if (!path) return tl::unexpected(path.error());
  return Operation{
      .kind = kind, .path = *path, .value = {}, .perms = {}, .offset = 0, .names_room = names_room};
}

/// Binds each permission entry to the current instance of its domain (B8.4). An entry for an
/// unknown domain never matches, and an unknown owner is rejected.
tl::expected<void, Error> bind_incarnations(Server& server, const Connection& connection,
                                            std::vector<protocol::PermEntry>& entries) {
  // A toolstack may just have reused a domid, so check with Xen when the caller is privileged.
  const auto check =
      connection.caller().privileged ? Lifecycle::Check::kYes : Lifecycle::Check::kNo;
  bool first = true;
  for (auto& entry : entries) {
    const bool any = entry.domid == kDomIdAny && connection.has_feature(kFeatureDomIdAny);
    if (any) {
      if (first) return tl::unexpected(Error::kInval);
      entry.incarnation = 0;
    } else if (const auto life = server.lifecycle().life_of(entry.domid, check)) {
      entry.incarnation = *life;
    } else {
      if (life.error() != Error::kNoent || first) return tl::unexpected(life.error());
      entry.incarnation = kIncarnationStale;
    }
    first = false;
  }
  return {};
}

}  // namespace

Parsed parse_read(Server& server, const Request& request) {
  return parse_path(server, request, OperationKind::kRead);
}
Parsed parse_mkdir(Server& server, const Request& request) {
  return parse_path(server, request, OperationKind::kMkdir);
}
Parsed parse_rm(Server& server, const Request& request) {
  return parse_path(server, request, OperationKind::kRm);
}
Parsed parse_directory(Server& server, const Request& request) {
  const bool whole = server.delivery().sends_long_directories(request.connection);
  return parse_path(server, request, OperationKind::kDirectory, Names::kOrdinary,
                    whole ? transactions::kWholeDirectory : 0);
}
Parsed parse_get_perms(Server& server, const Request& request) {
  return parse_path(server, request, OperationKind::kGetPerms, Names::kSpecialToo);
}

Parsed parse_write(Server& server, const Request& request) {
  const auto parts = protocol::split_first(request.payload);
  if (!parts) return tl::unexpected(parts.error());
  const auto path = server.canonical_path(request.connection, parts->first, Names::kOrdinary);
  if (!path) return tl::unexpected(path.error());
  return Operation{.kind = OperationKind::kWrite, .path = *path, .value = parts->rest, .perms = {}};
}

Parsed parse_directory_part(Server& server, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count != 2) return tl::unexpected(Error::kInval);
  const auto path = server.canonical_path(request.connection, strings.at[0], Names::kOrdinary);
  if (!path) return tl::unexpected(path.error());
  return Operation{.kind = OperationKind::kDirectoryPart,
                   .path = *path,
                   .value = {},
                   .perms = {},
                   .offset = protocol::parse_part_offset(strings.at[1])};
}

Parsed parse_set_perms(Server& server, const Request& request) {
  if (protocol::count_strings(request.payload) < 2) return tl::unexpected(Error::kInval);
  if (Account* account = request.connection.account.get()) {  // B8.2
    const std::size_t entries = protocol::count_strings(request.payload) - 1;
    if (!account->allows(config::Quota::kNodePermissions, entries)) {
      account->hit(config::Quota::kNodePermissions);
      return tl::unexpected(Error::kNospc);
    }
    account->saw(config::Quota::kNodePermissions, entries);
  }
  const auto parts = protocol::split_first(request.payload);
  if (!parts) return tl::unexpected(parts.error());
  auto entries = protocol::parse_perm_entries(parts->rest);
  if (!entries) return tl::unexpected(entries.error());
  const auto bound = bind_incarnations(server, request.connection, *entries);
  if (!bound) return tl::unexpected(bound.error());
  const auto path = server.canonical_path(request.connection, parts->first, Names::kSpecialToo);
  if (!path) return tl::unexpected(path.error());
  return Operation{.kind = OperationKind::kSetPerms,
                   .path = *path,
                   .value = {},
                   .perms = server.head().perm_table().intern(*entries)};
}

}  // namespace vxs::daemon
