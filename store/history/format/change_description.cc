#include "store/history/format/change_description.hh"

#include <algorithm>
#include <utility>

#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

bool is_by_guest(const MessageParts& parts) noexcept {
  return !parts.by_daemon && parts.origin.domid != 0 && parts.origin.command.empty();
}

/// Returns the directory of the device to which `path` belongs.
std::string_view device_directory(std::string_view path, const xen::Place& parsed) noexcept {
  return parsed.key.empty() ? path : path.substr(0, path.size() - parsed.key.size() - 1);
}

}  // namespace

std::string_view new_value(const FormattedChange& change) noexcept {
  return after_arrow(change.value);
}

std::optional<DomId> affected_vm(std::string_view path, const MessageParts& parts) noexcept {
  const xen::Place parsed = xen::parse(path);
  if (!parts.is_unconfirmed || !parsed.is_hosted_by_vm()) return parsed.domid;
  return parsed.host_domid != 0 ? std::optional(parsed.host_domid) : std::nullopt;
}

bool is_attached_backend(std::string_view path, const HasValue& has_value) {
  const xen::Place parsed = xen::parse(path);
  if (parsed.side != xen::Side::kBackend) return false;
  const std::string_view directory = device_directory(path, parsed);
  return has_value(
             xen::frontend_path(*parsed.domid, parsed.device_class, parsed.device) + "/backend",
             directory) ||
         has_value(
             xen::libxl_device_path(*parsed.domid, parsed.device_class, parsed.device) + "/backend",
             directory);
}

bool has_unconfirmed_backend(const MessageParts& parts, const HasValue& has_value) {
  if (!is_by_guest(parts)) return false;
  std::string_view confirmed;
  for (const FormattedChange& change : parts.changes) {
    const xen::Place path = xen::parse(change.path);
    if (change.implicit) continue;
    if (path.side == xen::Side::kBackend && path.host_domid != 0) {
      const std::string_view directory = device_directory(change.path, path);
      if (directory != confirmed && !is_attached_backend(directory, has_value)) return true;
      confirmed = directory;
    } else if (path.is_hosted_by_vm()) {
      return true;
    }
  }
  return false;
}

ChangeDescription describe_changes(std::span<const FormattedChange> changes,
                                   const MessageParts& parts) {
  ChangeDescription description;
  std::optional<XenOperation> operation;
  if (!is_by_guest(parts)) operation = match_toolstack_operation(changes, parts.origin.domid);
  if (!operation && !parts.is_unconfirmed) operation = match_driver_operation(changes);
  if (operation) {
    description.kind = ChangeDescription::Kind::kOperation;
    description.domid = operation->domid;
    description.operation = *std::move(operation);
    return description;
  }
  const auto is_explicit = [](const FormattedChange& change) { return !change.implicit; };
  const auto first = std::ranges::find_if(changes, is_explicit);
  if (first == changes.end()) return description;
  if (std::find_if(first + 1, changes.end(), is_explicit) != changes.end()) {
    description.kind = ChangeDescription::Kind::kNodes;
    return description;
  }
  description.kind = ChangeDescription::Kind::kNode;
  description.node = &*first;
  if (parts.is_unconfirmed) return description;
  const xen::Place path = xen::parse(first->path);
  const bool sets_value = first->kind == ChangeKind::kCreate || first->kind == ChangeKind::kWrite;
  if (!sets_value || !path.is_in_device_end() || path.key.empty() || first->value.empty())
    return description;
  description.kind = ChangeDescription::Kind::kDevice;
  description.domid = path.domid;
  description.device = escaped_device_name(path.device_class, path.device);
  description.is_frontend = path.side == xen::Side::kFrontend;
  description.host_domid = path.host_domid;
  description.key = path.key;
  description.value = new_value(*first);
  return description;
}

}  // namespace vxs::store
