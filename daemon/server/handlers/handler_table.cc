#include <array>

#include "daemon/server/handlers/handlers.hh"

namespace vxs::daemon {

using protocol::ErrorCode;
using protocol::MessageType;

namespace {

/// Indexed by message type. Types with neither a parser nor a handler fail with ENOSYS.
constexpr std::array<HandlerEntry, protocol::kMessageTypeEnd> kHandlers = [] {
  std::array<HandlerEntry, protocol::kMessageTypeEnd> table{};
  const auto set = [&table](MessageType type, HandlerEntry entry) {
    table[static_cast<std::size_t>(type)] = entry;
  };
  set(MessageType::kControl, {.handler = handle_control, .privileged = true});
  set(MessageType::kDirectory, {.parser = parse_directory});
  set(MessageType::kRead, {.parser = parse_read});
  set(MessageType::kGetPerms, {.parser = parse_get_perms});
  set(MessageType::kWatch, {.handler = handle_watch, .transactional = false});
  set(MessageType::kUnwatch, {.handler = handle_unwatch, .transactional = false});
  set(MessageType::kTransactionStart, {.handler = handle_transaction_start});
  set(MessageType::kTransactionEnd, {.handler = handle_transaction_end});
  set(MessageType::kIntroduce, {.handler = handle_introduce, .privileged = true});
  set(MessageType::kRelease, {.handler = handle_release, .privileged = true});
  set(MessageType::kGetDomainPath, {.handler = handle_get_domain_path});
  set(MessageType::kWrite, {.parser = parse_write});
  set(MessageType::kMkdir, {.parser = parse_mkdir});
  set(MessageType::kRm, {.parser = parse_rm});
  set(MessageType::kSetPerms, {.parser = parse_set_perms});
  set(MessageType::kIsDomainIntroduced,
      {.handler = handle_is_domain_introduced, .privileged = true});
  set(MessageType::kResume, {.handler = handle_resume, .privileged = true});
  set(MessageType::kSetTarget, {.handler = handle_set_target, .privileged = true});
  set(MessageType::kResetWatches, {.handler = handle_reset_watches});
  set(MessageType::kDirectoryPart, {.parser = parse_directory_part});
  // Unprivileged callers may query their own features (B19), so the handler checks the privilege.
  set(MessageType::kGetFeature, {.handler = handle_get_feature});
  set(MessageType::kSetFeature, {.handler = handle_set_feature, .privileged = true});
  set(MessageType::kGetQuota, {.handler = handle_get_quota, .privileged = true});
  set(MessageType::kSetQuota, {.handler = handle_set_quota, .privileged = true});
  return table;
}();

}  // namespace

Result<HandlerEntry, ErrorCode> find_handler(Request& request) {
  const protocol::Header& header = request.header;
  const HandlerEntry entry =
      header.type < kHandlers.size() ? kHandlers[header.type] : HandlerEntry{};
  if (entry.parser == nullptr && entry.handler == nullptr) return tl::unexpected(ErrorCode::kNosys);
  if (entry.privileged && !request.connection.caller().privileged) {
    return tl::unexpected(ErrorCode::kAcces);
  }
  if (header.tx_id != 0 && entry.transactional) {
    const auto found = request.connection.branches.find(header.tx_id);
    if (found == request.connection.branches.end()) return tl::unexpected(ErrorCode::kNoent);
    request.branch = found->second.get();
  }
  return entry;
}

}  // namespace vxs::daemon
