#include "transactions/operation.hh"

#include <charconv>

#include "protocol/wire.hh"

namespace vxs::transactions {
namespace {

using protocol::ErrorCode;
using store::Change;
using store::ChangeKind;
using store::Tree;

OperationReply failure(ErrorCode error) {
  return OperationReply{.ok = false, .error = error, .data = {}};
}
OperationReply success(std::string_view data = kOkReply) {
  return OperationReply{.ok = true, .data = data};
}

/// Returns the error for a missing node or insufficient rights (C14).
OperationReply access_error(const Tree::Lookup& found, const Caller& caller, Rights required) {
  const bool has_ancestor_access = (rights_of(caller, *found.ancestor->perms()) & required) != 0;
  if (found.node == nullptr && has_ancestor_access) return failure(ErrorCode::kNoent);
  return failure(ErrorCode::kAcces);
}

bool has_rights(const Caller& caller, const store::Node& node, Rights required) {
  return (rights_of(caller, *node.perms()) & required) == required;
}

OperationReply read(const store::Node& node) { return success(node.value()); }

OperationReply directory(const store::Node& node, const Operation& operation,
                         std::string& scratch) {
  const std::size_t max_size =
      operation.names_capacity == kLargeDirectory ? protocol::kMaxLargeDirectoryReply : kMaxReply;
  if (node.child_names_bytes() > max_size) return failure(ErrorCode::k2big);
  scratch.clear();
  node.append_child_names(scratch, 0, max_size);
  return success(scratch);
}

OperationReply directory_part(const store::Node& node, const Operation& operation,
                              std::string& scratch) {
  char digits[20];
  const auto end = std::to_chars(digits, digits + sizeof digits, node.generation()).ptr;
  scratch.assign(digits, static_cast<std::size_t>(end - digits));
  scratch.push_back('\0');
  const std::size_t generation_length = scratch.size();
  // Reserve one byte for the end-of-list marker (B6).
  const std::size_t capacity =
      operation.names_capacity != 0 ? operation.names_capacity : kMaxReply - generation_length - 1;
  const bool at_end = operation.offset >= node.child_names_bytes() ||
                      node.append_child_names(scratch, operation.offset, capacity);
  if (at_end) scratch.push_back('\0');
  OperationReply reply = success(scratch);
  reply.generation_length = generation_length;
  return reply;
}

OperationReply get_perms(const store::Node& node, std::string& scratch) {
  scratch.clear();
  protocol::append_perm_entries(node.perms()->visible_entries(), scratch);
  if (scratch.size() > kMaxReply) return failure(ErrorCode::k2big);
  return success(scratch);
}

/// Returns the permissions for a new node (C10): those of the nearest existing ancestor, except
/// that an unprivileged creator becomes the owner.
store::PermRef inherited_perms(const store::Node& ancestor, store::PermTable& table,
                               const Caller& caller) {
  if (caller.privileged) return ancestor.perms();
  const auto entries = ancestor.perms()->entries();
  if (entries.front().domid == caller.domid && entries.front().incarnation == caller.incarnation) {
    return ancestor.perms();
  }
  std::vector<protocol::PermEntry> list(entries.begin(), entries.end());
  list.front().domid = caller.domid;
  list.front().incarnation = caller.incarnation;
  return table.intern(list);
}

void create(const Tree::Lookup& found, store::PermTable& table, const Caller& caller,
            std::string_view path, std::string_view value, std::vector<Change>& changes) {
  const store::PermRef perms = inherited_perms(*found.ancestor, table, caller);
  // If the ancestor is "/", its only character is also the first separator.
  std::size_t end = found.ancestor_length == 1 ? 0 : found.ancestor_length;
  while (end < path.size()) {
    end = path.find('/', end + 1);
    if (end == std::string_view::npos) end = path.size();
    const bool last = end == path.size();
    changes.push_back(Change{.kind = ChangeKind::kCreate,
                             .implicit = !last,
                             .path = path.substr(0, end),
                             .value = last ? value : std::string_view{},
                             .perms = perms});
  }
}

OperationReply write(const Tree::Lookup& found, store::PermTable& table, const Caller& caller,
                     const Operation& operation, std::vector<Change>& changes) {
  if (!has_rights(caller, *found.ancestor, kRightWrite)) return failure(ErrorCode::kAcces);
  if (found.node != nullptr) {
    if (operation.kind == OperationKind::kWrite) {
      changes.push_back(Change{.kind = ChangeKind::kWrite,
                               .implicit = false,
                               .path = operation.path,
                               .value = operation.value,
                               .perms = {}});
    }
    return success();
  }
  const bool has_value = operation.kind == OperationKind::kWrite;
  create(found, table, caller, operation.path, has_value ? operation.value : std::string_view{},
         changes);
  return success();
}

OperationReply remove(const Tree::Lookup& found, const Caller& caller, std::string_view path,
                      std::vector<Change>& changes) {
  if (!has_rights(caller, *found.ancestor, kRightWrite)) return failure(ErrorCode::kAcces);
  if (found.node == nullptr) {
    // The parent exists if and only if only the last component is missing (B4).
    const std::size_t parent = path.rfind('/');
    const bool parent_exists = found.ancestor_length >= (parent == 0 ? 1 : parent);
    return parent_exists ? success() : failure(ErrorCode::kNoent);
  }
  if (path == "/") return failure(ErrorCode::kInval);
  changes.push_back(Change{
      .kind = ChangeKind::kRemove, .implicit = false, .path = path, .value = {}, .perms = {}});
  return success();
}

OperationReply set_perms(const Tree::Lookup& found, const Caller& caller,
                         const Operation& operation, std::vector<Change>& changes) {
  if (found.node == nullptr || !has_rights(caller, *found.node, kRightWrite | kRightOwner)) {
    return access_error(found, caller, kRightWrite | kRightOwner);
  }
  const auto& old_owner = found.node->perms()->entries().front();
  const auto& new_owner = operation.perms->entries().front();
  if (!caller.privileged &&
      (old_owner.domid != new_owner.domid || old_owner.incarnation != new_owner.incarnation)) {
    return failure(ErrorCode::kPerm);
  }
  changes.push_back(Change{.kind = ChangeKind::kSetPerms,
                           .implicit = false,
                           .path = operation.path,
                           .value = {},
                           .perms = operation.perms});
  return success();
}

}  // namespace

protocol::MessageType message_type(OperationKind kind) noexcept {
  switch (kind) {
    case OperationKind::kRead:
      return protocol::MessageType::kRead;
    case OperationKind::kDirectory:
      return protocol::MessageType::kDirectory;
    case OperationKind::kDirectoryPart:
      return protocol::MessageType::kDirectoryPart;
    case OperationKind::kGetPerms:
      return protocol::MessageType::kGetPerms;
    case OperationKind::kWrite:
      return protocol::MessageType::kWrite;
    case OperationKind::kMkdir:
      return protocol::MessageType::kMkdir;
    case OperationKind::kRm:
      return protocol::MessageType::kRm;
    case OperationKind::kSetPerms:
      return protocol::MessageType::kSetPerms;
  }
  return protocol::MessageType::kError;
}

std::string_view operation_name(OperationKind kind) noexcept {
  return protocol::message_name(message_type(kind));
}

OperationReply evaluate(const Tree& tree, store::PermTable& table, const Caller& caller,
                        const Operation& operation, std::vector<Change>& changes,
                        std::string& scratch) {
  return evaluate(tree.lookup(operation.path), table, caller, operation, changes, scratch);
}

OperationReply evaluate(const Tree::Lookup& found, store::PermTable& table, const Caller& caller,
                        const Operation& operation, std::vector<Change>& changes,
                        std::string& scratch) {
  switch (operation.kind) {
    case OperationKind::kWrite:
    case OperationKind::kMkdir:
      return write(found, table, caller, operation, changes);
    case OperationKind::kRm:
      return remove(found, caller, operation.path, changes);
    case OperationKind::kSetPerms:
      return set_perms(found, caller, operation, changes);
    default:
      break;
  }
  if (found.node == nullptr || !has_rights(caller, *found.node, kRightRead)) {
    return access_error(found, caller, kRightRead);
  }
  switch (operation.kind) {
    case OperationKind::kRead:
      return read(*found.node);
    case OperationKind::kDirectory:
      return directory(*found.node, operation, scratch);
    case OperationKind::kDirectoryPart:
      return directory_part(*found.node, operation, scratch);
    default:
      return get_perms(*found.node, scratch);
  }
}

}  // namespace vxs::transactions
