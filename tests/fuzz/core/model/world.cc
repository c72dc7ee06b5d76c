#include "tests/fuzz/core/model/world.hh"

#include <algorithm>

namespace vxs::fuzz {

std::int64_t depth_of(std::string_view path) {
  std::int64_t depth = 0;
  for (auto slash = path.find('/'); slash < path.size() - 1; slash = path.find('/', slash + 1))
    ++depth;
  return depth;
}

bool is_in_subtree(std::string_view path, std::string_view root) {
  return path.starts_with(root) &&
         (root == "/" || path.size() == root.size() || path[root.size()] == '/');
}

World::World(const Conditions& outside)
    : conditions(outside),
      head({{.domid = 0}}, {{.domid = 0}},
           {{.domid = 0}, {.domid = kDomIdAny, .access = protocol::Access::kRead}}) {}

// --- domains -----------------------------------------------------------------

bool World::is_dead(const protocol::PermEntry& entry) const {
  if (entry.incarnation == 0 || entry.incarnation == kIncarnationStale) return false;
  return !domains.contains(entry.domid) || domains.at(entry.domid).incarnation != entry.incarnation;
}

bool World::is_running(DomId domid) const {
  return domid == 0 || (domains.contains(domid) && conditions.boots.contains(domid) &&
                        conditions.boots.at(domid) == domains.at(domid).boot);
}

bool World::is_introduced(DomId domid) const {
  return domains.contains(domid) && domains.at(domid).connection != 0;
}

bool World::has_ended(DomId domid) const {
  return domains.contains(domid) &&
         (!is_running(domid) || domains.at(domid).is_released || domains.at(domid).is_forgotten);
}

Caller World::caller(DomId domid) const {
  if (domid == 0) return {};
  const Domain& domain = domains.at(domid);
  const bool has_target = domain.target != kDomIdInvalid;
  return {.domid = domid,
          .incarnation = domain.incarnation,
          .privileged = false,
          .target = domain.target,
          .target_incarnation = has_target ? domains.at(domain.target).incarnation : 0};
}

// --- replies -----------------------------------------------------------------

Reply World::reply(const Tree& tree, const Caller& caller, const Operation& operation) const {
  Reply result = tree.reply(caller, operation);
  if (!result.starts_with('=')) return result;
  if (operation.kind == OperationKind::kGetPerms) {
    result = "=";
    for (const auto& entry : tree.nodes().at(operation.path).perms) {
      if (result != "=" && is_dead(entry)) continue;
      result += "nrwb"[static_cast<int>(entry.access)] + std::to_string(entry.domid) + '\0';
    }
  }
  if (operation.kind == OperationKind::kDirectoryPart) {
    // The names that fit, and an empty one after the last.
    if (result.size() - 2 <= operation.names_capacity) return result;
    return result.substr(0, result.rfind('\0', operation.names_capacity) + 1);
  }
  return result.size() - 1 > protocol::kMaxPayload ? "E2BIG" : result;
}

// --- quotas ------------------------------------------------------------------

std::uint32_t World::quota(DomId domid, Quota which) const {
  const auto& own = domains.at(domid).quotas;
  return own.contains(which) ? own.at(which) : global_quotas[which];
}

bool World::may_lack_memory(DomId domid) const {
  return domid != 0 && 4 * traffic > domains.at(domid).lowest_quotas[Quota::kMemory];
}

bool World::any_may_lack_memory() const {
  return std::ranges::any_of(domains, [this](const auto& d) { return may_lack_memory(d.first); });
}

Usage World::usage(const Tree& tree, DomId domid) const {
  const Incarnation incarnation = domains.at(domid).incarnation;
  Usage total;
  for (const auto& [path, node] : tree.nodes()) {
    const auto& owner = node.perms.front();
    if (owner.domid != domid || owner.incarnation != incarnation || path[0] == '@') continue;
    ++total.nodes;
    total.bytes += std::ssize(path) + 16 + 8 * std::ssize(node.perms) + std::ssize(node.value);
  }
  return total;
}

bool World::exceeds_node_quotas(const Tree& tree, DomId domid, const Operation& operation,
                                std::int64_t owned) const {
  const OperationKind kind = operation.kind;
  if (kind < OperationKind::kWrite || kind == OperationKind::kRm || operation.path[0] == '@')
    return false;
  const std::string ancestor = tree.existing_ancestor(operation.path);
  const std::int64_t created = depth_of(operation.path) - depth_of(ancestor);
  if (kind == OperationKind::kMkdir && created == 0) return false;
  if (created > 0 && exceeds(domid, Quota::kNodes, owned + created)) return true;

  const auto& node = tree.nodes().at(ancestor);
  if (kind == OperationKind::kSetPerms)
    return exceeds(domid, Quota::kNodeSize, 16 + 8 * operation.perms.size() + node.value.size());
  const auto entries = 1 + std::count_if(node.perms.begin() + 1, node.perms.end(),
                                         [this](const auto& entry) { return !is_dead(entry); });
  return exceeds(domid, Quota::kNodeSize, 16 + 8 * entries + std::ssize(operation.value));
}

}  // namespace vxs::fuzz
