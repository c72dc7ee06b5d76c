#include "daemon/server/handlers/handlers.hh"
#include "protocol/arguments.hh"
#include "protocol/permissions.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;
using transactions::Operation;
using transactions::OperationKind;

/// Parses a request whose payload is a single path.
ParseResult parse_path(HandlerContext& context, const Request& request, OperationKind kind,
                       PathKinds kinds = PathKinds::kOrdinary, std::size_t names_capacity = 0) {
  const auto argument = VXS_TRY(protocol::one_argument(request.payload));
  const auto path = VXS_TRY(context.canonical_path(request.connection, argument, kinds));
  return Operation{.kind = kind,
                   .path = path,
                   .value = {},
                   .perms = {},
                   .offset = 0,
                   .names_capacity = names_capacity};
}

/// Binds each permission entry to the current instance of its domain (B8.4). An entry for an
/// unknown domain never matches, and an unknown owner is rejected.
Result<void, ErrorCode> bind_incarnations(HandlerContext& context, const Connection& connection,
                                          std::vector<protocol::PermEntry>& entries) {
  // A toolstack may just have reused a domid, so check with Xen when the caller is privileged.
  const auto verify = connection.caller().privileged ? Lifecycle::VerifyIdentity::kYes
                                                     : Lifecycle::VerifyIdentity::kNo;
  bool is_owner_entry = true;
  for (auto& entry : entries) {
    const bool is_domid_any = entry.domid == kDomIdAny && connection.has_feature(kFeatureDomIdAny);
    if (is_domid_any) {
      if (is_owner_entry) return tl::unexpected(ErrorCode::kInval);
      entry.incarnation = 0;
    } else if (const auto incarnation = context.lifecycle.incarnation_of(entry.domid, verify)) {
      entry.incarnation = *incarnation;
    } else {
      if (incarnation.error() != ErrorCode::kNoent || is_owner_entry)
        return tl::unexpected(incarnation.error());
      entry.incarnation = kIncarnationStale;
    }
    is_owner_entry = false;
  }
  return {};
}

}  // namespace

ParseResult parse_read(HandlerContext& context, const Request& request) {
  return parse_path(context, request, OperationKind::kRead);
}
ParseResult parse_mkdir(HandlerContext& context, const Request& request) {
  return parse_path(context, request, OperationKind::kMkdir);
}
ParseResult parse_rm(HandlerContext& context, const Request& request) {
  return parse_path(context, request, OperationKind::kRm);
}
ParseResult parse_directory(HandlerContext& context, const Request& request) {
  const bool allow_large = context.delivery.allows_large_directory_replies(request.connection);
  return parse_path(context, request, OperationKind::kDirectory, PathKinds::kOrdinary,
                    allow_large ? transactions::kLargeDirectory : 0);
}
ParseResult parse_get_perms(HandlerContext& context, const Request& request) {
  return parse_path(context, request, OperationKind::kGetPerms, PathKinds::kOrdinaryOrSpecial);
}

ParseResult parse_write(HandlerContext& context, const Request& request) {
  const auto parts = VXS_TRY(protocol::split_first(request.payload));
  const auto path =
      VXS_TRY(context.canonical_path(request.connection, parts.first, PathKinds::kOrdinary));
  return Operation{.kind = OperationKind::kWrite, .path = path, .value = parts.rest, .perms = {}};
}

ParseResult parse_directory_part(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count != 2) return tl::unexpected(ErrorCode::kInval);
  const auto path =
      VXS_TRY(context.canonical_path(request.connection, strings.items[0], PathKinds::kOrdinary));
  return Operation{.kind = OperationKind::kDirectoryPart,
                   .path = path,
                   .value = {},
                   .perms = {},
                   .offset = protocol::parse_part_offset(strings.items[1])};
}

ParseResult parse_set_perms(HandlerContext& context, const Request& request) {
  if (protocol::count_strings(request.payload) < 2) return tl::unexpected(ErrorCode::kInval);
  if (Account* account = request.connection.account.get()) {  // B8.2
    const std::size_t entries = protocol::count_strings(request.payload) - 1;
    if (!account->allows(config::Quota::kNodePermissions, entries)) {
      account->record_exceeded(config::Quota::kNodePermissions);
      return tl::unexpected(ErrorCode::kNospc);
    }
    account->record_peak(config::Quota::kNodePermissions, entries);
  }
  const auto parts = VXS_TRY(protocol::split_first(request.payload));
  auto entries = VXS_TRY(protocol::parse_perm_entries(parts.rest));
  VXS_TRY(bind_incarnations(context, request.connection, entries));
  const auto path = VXS_TRY(
      context.canonical_path(request.connection, parts.first, PathKinds::kOrdinaryOrSpecial));
  return Operation{.kind = OperationKind::kSetPerms,
                   .path = path,
                   .value = {},
                   .perms = context.head.perm_table().intern(entries)};
}

}  // namespace vxs::daemon
