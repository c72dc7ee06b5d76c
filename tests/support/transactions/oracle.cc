#include "tests/support/transactions/oracle.hh"

#include <algorithm>

namespace vxs::transactions::test {
namespace {

constexpr int kMayRead = 1;
constexpr int kMayWrite = 2;
constexpr int kOwner = 4;

/// An independent implementation of conformance rule C9, written from the specification.
int rights(const Caller& caller, const std::vector<protocol::PermEntry>& perms) {
  if (caller.privileged) return kMayRead | kMayWrite | kOwner;
  const auto matches = [](const protocol::PermEntry& entry, DomId id, Incarnation incarnation) {
    return entry.domid == id && entry.incarnation == incarnation;
  };
  const auto matches_caller = [&](const protocol::PermEntry& entry) {
    return matches(entry, caller.domid, caller.incarnation) ||
           (caller.target != kDomIdInvalid &&
            matches(entry, caller.target, caller.target_incarnation));
  };
  if (matches_caller(perms[0])) return kMayRead | kMayWrite | kOwner;
  for (std::size_t i = 1; i < perms.size(); ++i) {
    if (matches_caller(perms[i]) ||
        (perms[i].domid == kDomIdAny && perms[i].incarnation != kIncarnationStale))
      return static_cast<int>(perms[i].access);
  }
  return static_cast<int>(perms[0].access);
}

}  // namespace

std::string parent_of(const std::string& path) {
  if (path.front() == '@') return "/";
  const auto slash = path.rfind('/');
  return slash == 0 ? "/" : path.substr(0, slash);
}

bool may_read(const Caller& caller, const std::vector<protocol::PermEntry>& perms) {
  return (rights(caller, perms) & kMayRead) != 0;
}

OracleTree::OracleTree(std::vector<protocol::PermEntry> root,
                       std::vector<protocol::PermEntry> introduce,
                       std::vector<protocol::PermEntry> release) {
  nodes_["/"].perms = std::move(root);
  nodes_["@introduceDomain"].perms = std::move(introduce);
  nodes_["@releaseDomain"].perms = std::move(release);
}

std::string OracleTree::existing_ancestor(std::string path) const {
  while (!nodes_.contains(path)) path = parent_of(path);
  return path;
}

OracleReply OracleTree::access_error(const Caller& caller, const std::string& path,
                                     int required) const {
  if (nodes_.contains(path)) return "EACCES";
  const int granted = rights(caller, nodes_.at(existing_ancestor(path)).perms);
  return (granted & required) != 0 ? "ENOENT" : "EACCES";
}

void OracleTree::create(const Caller& caller, const std::string& path) {
  const std::string ancestor = existing_ancestor(path);
  std::vector<protocol::PermEntry> perms = nodes_.at(ancestor).perms;
  if (!caller.privileged) {
    perms[0].domid = caller.domid;
    perms[0].incarnation = caller.incarnation;
  }
  for (std::string missing = path; missing != ancestor; missing = parent_of(missing)) {
    nodes_[missing].perms = perms;
    nodes_[parent_of(missing)].children.push_back(missing.substr(missing.rfind('/') + 1));
  }
}

void OracleTree::remove(const std::string& path) {
  std::erase(nodes_[parent_of(path)].children, path.substr(path.rfind('/') + 1));
  nodes_.erase(path);
  nodes_.erase(nodes_.lower_bound(path + '/'), nodes_.lower_bound(path + '0'));  // '0' follows '/'
}

OracleReply OracleTree::read(const Caller& caller, const OracleRequest& request) const {
  const auto found = nodes_.find(request.path);
  if (found == nodes_.end() || (rights(caller, found->second.perms) & kMayRead) == 0) {
    return access_error(caller, request.path, kMayRead);
  }
  const OracleNode& node = found->second;
  if (request.kind == OperationKind::kRead) return "=" + node.value;
  if (request.kind == OperationKind::kGetPerms) {
    std::string text = "=";
    for (const auto& entry : node.perms) {
      text += "nrwb"[static_cast<int>(entry.access)];
      text += std::to_string(entry.domid);
      text += '\0';
    }
    return text;
  }
  std::string names;
  for (const auto& child : node.children) names += child + '\0';
  if (request.kind == OperationKind::kDirectory) return "=" + names;
  names.erase(0, static_cast<std::size_t>(std::min<std::uint64_t>(request.offset, names.size())));
  return "=" + names + '\0';  // test directories always fit in one part
}

OracleReply OracleTree::reply(const Caller& caller, const OracleRequest& request) const {
  if (request.kind < OperationKind::kWrite) return read(caller, request);
  const std::string ancestor = existing_ancestor(request.path);
  const auto& perms = nodes_.at(ancestor).perms;
  if (request.kind == OperationKind::kSetPerms) {
    if (ancestor != request.path || (rights(caller, perms) & kOwner) == 0) {
      return access_error(caller, request.path, kMayWrite | kOwner);
    }
    const bool keeps_owner = perms[0].domid == request.perms[0].domid &&
                             perms[0].incarnation == request.perms[0].incarnation;
    return keeps_owner || caller.privileged ? kOracleOk : "EPERM";
  }
  if ((rights(caller, perms) & kMayWrite) == 0) return "EACCES";
  if (request.kind != OperationKind::kRm) return kOracleOk;
  if (request.path == "/") return "EINVAL";
  return nodes_.contains(parent_of(request.path)) ? kOracleOk : "ENOENT";
}

bool OracleTree::apply(const Caller& caller, const OracleRequest& request) {
  const bool exists = nodes_.contains(request.path);
  switch (request.kind) {
    case OperationKind::kWrite:
      create(caller, request.path);
      nodes_.at(request.path).value = request.value;
      return true;
    case OperationKind::kMkdir:
      create(caller, request.path);
      return !exists;
    case OperationKind::kRm:
      if (exists) remove(request.path);
      return exists;
    case OperationKind::kSetPerms:
      nodes_.at(request.path).perms = request.perms;
      return true;
    default:
      return false;
  }
}

OracleReply OracleTree::run(const Caller& caller, const OracleRequest& request, bool& wrote) {
  OracleReply result = reply(caller, request);
  if (result == kOracleOk && apply(caller, request)) wrote = true;
  return result;
}

OracleReply to_oracle_reply(OperationKind kind, const OperationReply& reply) {
  if (!reply.ok) return std::string(protocol::error_name(reply.error));
  const bool part = kind == OperationKind::kDirectoryPart;
  return "=" + std::string(reply.data.substr(part ? reply.generation_length : 0));
}

bool same_content(const store::Tree& tree, const OracleTree& oracle) {
  std::size_t seen = 0;
  bool same = true;
  const auto compare = [&](const std::string& path, const store::Node& node) {
    const auto found = oracle.nodes().find(path);
    if (found == oracle.nodes().end()) return false;
    const OracleNode& expected = found->second;
    std::vector<std::string> children;
    for (store::NodeCursor child(node); child; child.next()) children.emplace_back(child->name());
    const auto entries = node.perms()->entries();
    return node.value() == expected.value && children == expected.children &&
           std::equal(entries.begin(), entries.end(), expected.perms.begin(), expected.perms.end());
  };
  tree.walk([&](std::string_view path, const store::Node& node) {
    ++seen;
    same = same && compare(std::string(path), node);
    return same;
  });
  for (const std::string special : {"@introduceDomain", "@releaseDomain"}) {
    ++seen;
    same = same && compare(special, *tree.find(special));
  }
  return same && seen == oracle.nodes().size();
}

}  // namespace vxs::transactions::test
