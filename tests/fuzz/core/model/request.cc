#include "tests/fuzz/core/model/request.hh"

#include <charconv>
#include <cstring>
#include <span>

namespace vxs::fuzz {
namespace {

constexpr std::uint32_t kWatchDepthFeature = 4;
constexpr std::uint32_t kDomIdAnyFeature = 8;

tl::unexpected<Reply> error_reply(const char* name) { return tl::unexpected<Reply>(name); }

std::optional<DomId> to_domid(std::string_view text, int base) {
  DomId domid = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), domid, base);
  return error == std::errc() && end == text.end() ? std::optional(domid) : std::nullopt;
}

Result<std::string, Reply> parse_path(const World& world, DomId domid, std::string path,
                                      bool allows_special) {
  constexpr const char* kAllowed =
      "/-_@0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  if (path.empty() || std::strspn(path.c_str(), kAllowed) != path.size() ||
      path.find("//") != std::string::npos || (path != "/" && path.ends_with('/')) ||
      (path[0] == '@' && !allows_special)) {
    return error_reply("EINVAL");
  }
  if (path[0] != '/' && path[0] != '@') path = fmt::format("/local/domain/{}/{}", domid, path);

  // A domain's own path does not count towards a guest's limit.
  int prefix = 0;
  (void)std::sscanf(path.c_str(), "/local/domain/%*5[0-9]/%n", &prefix);
  const std::int64_t quota = domid == 0 ? 0 : world.quota(domid, Quota::kPathMax);
  const std::int64_t limit = domid == 0 ? 3072 : prefix + (quota == 0 ? 2048 : quota);
  if (std::ssize(path) > limit) return error_reply("EINVAL");
  return path;
}

/// Returns the incarnation that a new permission entry for `domid` refers to.
Incarnation incarnation_for(const World& world, Sender sender, DomId domid) {
  if (domid == 0 || (domid == kDomIdAny && (sender.features & kDomIdAnyFeature) != 0)) return 0;
  // A guest may name a domain whose end the daemon has not noticed. A toolstack names the new one.
  if (sender.domid != 0 && world.domains.contains(domid))
    return world.domains.at(domid).incarnation;
  if (world.conditions.xen_fails_queries || !world.conditions.boots.contains(domid))
    return kIncarnationStale;
  require(world.is_running(domid), kLifetime, "a permission does not refer to the new dom{}",
          domid);
  return world.domains.at(domid).incarnation;
}

Result<Perms, Reply> parse_perms(const World& world, Sender sender,
                                 std::span<const std::string> entries) {
  if (world.exceeds(sender.domid, Quota::kNodePermissions, entries.size()))
    return error_reply("ENOSPC");
  Perms perms;
  for (const std::string& entry : entries) {
    const std::size_t access = std::string_view("nrwb").find(entry[0]);
    if (access == std::string_view::npos) return error_reply("EINVAL");
    const bool has_zero_prefix = entry.size() > 2 && entry[1] == '0';
    const auto domid =
        has_zero_prefix ? to_domid(entry.substr(3), 16) : to_domid(entry.substr(1), 10);
    if (!domid || (has_zero_prefix && entry[2] != 'x' && entry[2] != 'X'))
      return error_reply("EINVAL");
    perms.push_back({.domid = *domid, .access = static_cast<protocol::Access>(access)});
  }
  if (perms.empty() || perms[0].domid == kDomIdAny) return error_reply("EINVAL");
  for (auto& entry : perms) {
    entry.incarnation = incarnation_for(world, sender, entry.domid);
    if (perms[0].incarnation == kIncarnationStale) return error_reply("ENOENT");
  }
  return perms;
}

}  // namespace

Request::Request(const protocol::Header& header, std::string_view bytes)
    : type(static_cast<MessageType>(header.type)), transaction(header.tx_id), payload(bytes) {
  for (std::size_t end = 0; (end = bytes.find('\0')) != bytes.npos; bytes.remove_prefix(end + 1))
    arguments.emplace_back(bytes.substr(0, end));
}

std::optional<DomId> Request::domid(std::size_t index) const {
  return index < arguments.size() ? to_domid(arguments[index], 10) : std::nullopt;
}

std::optional<OperationKind> Request::operation_kind() const {
  static const std::map<MessageType, OperationKind> kinds = {
      {MessageType::kRead, OperationKind::kRead},
      {MessageType::kDirectory, OperationKind::kDirectory},
      {MessageType::kDirectoryPart, OperationKind::kDirectoryPart},
      {MessageType::kGetPerms, OperationKind::kGetPerms},
      {MessageType::kWrite, OperationKind::kWrite},
      {MessageType::kMkdir, OperationKind::kMkdir},
      {MessageType::kRm, OperationKind::kRm},
      {MessageType::kSetPerms, OperationKind::kSetPerms}};
  return kinds.contains(type) ? std::optional(kinds.at(type)) : std::nullopt;
}

Result<Operation, Reply> parse_operation(const World& world, Sender sender,
                                         const Request& request) {
  const auto& arguments = request.arguments;
  if (arguments.empty()) return error_reply("EINVAL");
  Operation operation;
  operation.kind = *request.operation_kind();
  if (operation.kind == OperationKind::kWrite) {
    operation.value = request.payload.substr(arguments[0].size() + 1);
  } else if (operation.kind == OperationKind::kSetPerms) {
    operation.perms = VXS_TRY(parse_perms(world, sender, std::span(arguments).subspan(1)));
  } else if (operation.kind == OperationKind::kDirectoryPart) {
    if (arguments.size() != 2) return error_reply("EINVAL");
    operation.offset = static_cast<std::uint64_t>(std::strtoll(arguments[1].c_str(), nullptr, 10));
  } else if (!request.has_one_argument()) {
    return error_reply("EINVAL");
  }
  const bool allows_special =
      operation.kind == OperationKind::kGetPerms || operation.kind == OperationKind::kSetPerms;
  operation.path = VXS_TRY(parse_path(world, sender.domid, arguments[0], allows_special));
  return operation;
}

Result<Watch, Reply> parse_watch(const World& world, Sender sender, const Request& request) {
  const auto& arguments = request.arguments;
  Watch watch;
  if (arguments.size() == 3 && request.type == MessageType::kWatch &&
      (sender.features & kWatchDepthFeature) != 0) {
    watch.depth = std::strtoll(arguments[2].c_str(), nullptr, 10);
    if (watch.depth < 0) return error_reply("EINVAL");
  } else if (arguments.size() != 2) {
    return error_reply("EINVAL");
  }
  watch.path = VXS_TRY(parse_path(world, sender.domid, arguments[0], true));
  watch.token = arguments[1];
  watch.prefix = watch.path.size() - arguments[0].size();
  return watch;
}

}  // namespace vxs::fuzz
