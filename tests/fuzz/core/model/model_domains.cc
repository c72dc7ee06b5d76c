// The domains' life cycle, and the privileged requests that drive it (conformance B14..B22, F).
#include <algorithm>

#include "tests/fuzz/core/model/model.hh"

namespace vxs::fuzz {
namespace {

Reply number_reply(std::uint32_t value) { return '=' + std::to_string(value) + '\0'; }

std::uint32_t last_number(const Request& request) {
  return static_cast<std::uint32_t>(std::stoul(request.arguments.back()));
}

}  // namespace

// --- privileged requests -----------------------------------------------------
// Toolstacks are trusted, so the steps give these requests the right number of arguments.

Reply Model::execute_privileged(const Request& request, const Reply& actual) {
  const auto& arguments = request.arguments;
  if (request.type == MessageType::kControl) {
    if (arguments[0] == "check") return kOk;
    if (arguments.size() != 4 || arguments[1] != "set") return actual;
    if (last_number(request) == 0) return "EINVAL";
    world_.global_quotas[*config::quota_from_name(arguments[2])] = last_number(request);
    on_quotas_changed();
    return kOk;
  }
  if (request.type == MessageType::kGetQuota || request.type == MessageType::kSetQuota)
    return arguments.empty() ? actual : execute_quota_request(request);
  return request.domid(0) ? execute_domain_request(*request.domid(0), request, actual) : "EINVAL";
}

Reply Model::execute_quota_request(const Request& request) {
  const std::optional<DomId> domid = request.domid(0);
  if (domid && !world_.domains.contains(*domid)) return "ENOENT";
  const auto quota = config::quota_from_name(request.arguments[domid ? 1 : 0]);
  if (!quota) return "EINVAL";
  if (request.type == MessageType::kGetQuota)
    return number_reply(domid ? world_.quota(*domid, *quota) : world_.global_quotas[*quota]);

  if (domid) {
    world_.domains.at(*domid).quotas[*quota] = last_number(request);
  } else if (const std::uint32_t old =
                 std::exchange(world_.global_quotas[*quota], last_number(request));
             old != last_number(request)) {
    for (auto& [id, domain] : world_.domains) {
      if (id != 0) domain.quotas.try_emplace(*quota, old);  // only new domains are affected
    }
  }
  on_quotas_changed();
  return kOk;
}

Reply Model::execute_domain_request(DomId domid, const Request& request, const Reply& actual) {
  const bool is_introduced = world_.is_introduced(domid);
  const bool is_visible = domid == 0 || (world_.conditions.boots.contains(domid) &&
                                         !world_.conditions.xen_fails_queries);
  switch (request.type) {
    case MessageType::kIsDomainIntroduced:
      return Reply(is_introduced || domid == kDomIdSelf ? "=T" : "=F") + '\0';
    case MessageType::kGetFeature:
      if (!world_.domains.contains(domid)) return "ENOENT";
      return number_reply(world_.domains.at(domid).features);
    case MessageType::kSetFeature:
      if (!is_visible) return "ENOENT";
      require(world_.is_running(domid), kLifetime, "dom{} is taken for its predecessor", domid);
      if (is_introduced) return "EBUSY";
      if (last_number(request) > 15) return "EINVAL";
      world_.domains.at(domid).features = last_number(request);
      return kOk;
    case MessageType::kIntroduce: {
      if (!is_visible) return "EINVAL";
      require(world_.is_running(domid), kLifetime, "dom{} is taken for its predecessor", domid);
      const bool may_fail =
          last_number(request) != kStorePort || world_.conditions.xen_fails_mappings;
      return may_fail && actual == "EINVAL" ? actual : kOk;
    }
    case MessageType::kSetTarget: {
      const std::optional<DomId> target = request.domid(1);
      if (!target) return "EINVAL";
      if (!is_introduced || !world_.is_introduced(*target)) return "ENOENT";
      if (actual != kOk && (world_.has_ended(domid) || world_.has_ended(*target))) return actual;
      if (domid == 0 || target == 0) return "EINVAL";
      require(!world_.domains.at(*target).is_known_dead, kLifetime,
              "dom{} receives the rights of a dead domain", domid);
      set_target(domid, *target);
      return kOk;
    }
    default:  // RELEASE and RESUME
      if (domid == 0) return "EINVAL";
      return is_introduced ? kOk : "ENOENT";
  }
}

void Model::set_target(DomId stub, DomId target) {
  Domain& domain = world_.domains.at(stub);
  if (domain.target != kDomIdInvalid && domain.target != target)
    sessions_.at(domain.connection).watcher.allowance.has_lost_target = true;
  domain.target = target;
  for (auto& [id, transaction] : sessions_.at(domain.connection).transactions)
    transaction.on_rights_changed();
}

void Model::on_quotas_changed() {
  for (auto& [id, session] : sessions_) {
    session.highest_memory_quota =
        std::max(session.highest_memory_quota, world_.memory_limit(session.sender.domid));
  }
  for (auto& [domid, domain] : world_.domains) {
    for (const auto& info : config::quota_infos()) {
      if (const std::uint32_t limit = world_.quota(domid, info.quota); limit != 0)
        domain.lowest_quotas[info.quota] = std::min(domain.lowest_quotas[info.quota], limit);
    }
  }
}

// --- the life cycle ----------------------------------------------------------

void Model::on_state_change(const store::StateRecord& record) {
  const store::StateChange& change = record.change;
  const bool completes_request = record.request.connection != 0;
  if (const auto* discovery = std::get_if<store::DomainDiscovered>(&change)) {
    on_discovery(*discovery);
  } else if (const auto* introduction = std::get_if<store::DomainIntroduced>(&change)) {
    on_introduction(*introduction);
  } else if (const auto* removal = std::get_if<store::DomainRemoved>(&change)) {
    on_removal(removal->domid);
  } else if (const auto* shutdown = std::get_if<store::DomainShutdown>(&change)) {
    if (shutdown->seen) fire_special("@releaseDomain", shutdown->domid, true);
  } else if (const auto* stub = std::get_if<store::DomainTarget>(&change);
             stub && !completes_request) {
    require(world_.has_ended(world_.domains.at(stub->domid).target), kLifetime,
            "dom{} loses a target that is running", stub->domid);
    set_target(stub->domid, kDomIdInvalid);
  } else if (const auto* quota = std::get_if<store::QuotaSet>(&change);
             quota && !completes_request) {
    const Quota which = *config::quota_from_name(quota->name);
    if (quota->configured) {
      world_.global_quotas[which] = configured_quotas_[which] = quota->value;
      on_quotas_changed();
    } else {  // A domain keeps its quota when the one for new domains changes.
      world_.domains.at(*quota->domid).quotas.try_emplace(which, world_.global_quotas[which]);
    }
  } else if (const auto* reset = std::get_if<store::ConnectionReset>(&change)) {
    const auto session = sessions_.find(reset->connection);
    if (session == sessions_.end() || reset->connection == record.request.connection) return;
    if (world_.domains.at(session->second.sender.domid).connection == reset->connection) {
      session->second = {.sender = session->second.sender};
    } else {  // a closed socket can still read its last events
      session->second.watcher.remove_all();
    }
  }
}

void Model::on_discovery(const store::DomainDiscovered& discovery) {
  const DomId domid = discovery.domid;
  if (world_.domains.contains(domid)) {  // it is adopted, or its handle has changed
    Domain& domain = world_.domains.at(domid);
    require(world_.is_running(domid) && domain.incarnation == discovery.incarnation, kLifetime,
            "dom{} is taken for its predecessor", domid);
    domain.is_forgotten = false;
    return;
  }
  const bool is_unique = incarnations_.emplace(domid, discovery.incarnation).second;
  require(domid == 0 || (is_unique && discovery.incarnation != 0), kLifetime,
          "dom{} has the identity of its predecessor", domid);
  require(world_.conditions.boots.contains(domid), kLifetime, "dom{} does not exist", domid);
  world_.domains[domid] = {.incarnation = discovery.incarnation,
                           .boot = world_.conditions.boots.at(domid)};
  on_quotas_changed();
}

void Model::on_introduction(const store::DomainIntroduced& introduction) {
  const DomId domid = introduction.domid;
  if (world_.is_introduced(domid)) return;
  require(!sessions_.contains(introduction.connection), kLifetime,
          "dom{} receives the connection of another client", domid);
  Domain& domain = world_.domains.at(domid);
  domain.connection = introduction.connection;
  sessions_[domain.connection].sender = {.domid = domid, .features = domain.features};
  // A RELEASE that has waited behind this INTRODUCE applies to the new domain.
  for (const auto& [id, session] : sessions_) {
    if (session.sender.domid == 0 && session.latest && !session.latest->reply &&
        session.latest->request.type == MessageType::kRelease &&
        session.latest->request.domid(0) == domid && domid != 0)
      domain.is_released = true;
  }
  if (domid != 0) fire_special("@introduceDomain", domid);
}

void Model::on_journal_lost() {
  sessions_.clear();
  world_.global_quotas = configured_quotas_;
  for (auto& [domid, domain] : world_.domains) {
    domain = {.incarnation = domain.incarnation, .boot = domain.boot, .is_forgotten = true};
  }
  on_quotas_changed();
}

void Model::on_started() {
  on_events_saved();
  std::erase_if(world_.domains, [](const auto& entry) { return entry.second.is_forgotten; });
}

void Model::on_domain_scan() {
  if (world_.conditions.xen_fails_queries) return;
  for (auto& [domid, domain] : world_.domains) {
    domain.is_known_dead = !world_.is_running(domid);
    require(domain.target == kDomIdInvalid || world_.is_running(domain.target), kLifetime,
            "dom{} keeps the rights of the destroyed dom{}", domid, domain.target);
  }
}

// The daemon decides how to divide a clean-up into batches. Each may only remove the nodes of a
// domain that has ended, give them to dom0, or remove the domain's permissions.
void Model::on_clean_up(const store::CommitRecord& record) {
  Commit removals;
  Commit transfers;
  for (const store::Change& change : record.changes) {
    Operation operation;
    operation.path = change.path;
    require(world_.head.nodes().contains(operation.path), kLifetime, "a clean-up creates {}",
            change.path);
    const Perms& old = world_.head.nodes().at(operation.path).perms;
    const bool is_kept = world_.conditions.keeps_orphans || depth_of(change.path) == 0;
    if (change.kind == store::ChangeKind::kRemove) {
      require(world_.has_ended(old[0].domid) && !is_kept, kLifetime, "a clean-up removes {}",
              change.path);
      operation.kind = OperationKind::kRm;
      removals.writes.push_back(operation);
      continue;
    }
    operation.kind = OperationKind::kSetPerms;
    operation.perms.assign(change.perms->entries().begin(), change.perms->entries().end());
    const auto explains_change = [&](const protocol::PermEntry& ended) {
      Perms expected = old;
      if (old[0].domid == ended.domid && is_kept) expected[0] = {.access = old[0].access};
      std::erase_if(expected, [&](const auto& entry) { return entry.domid == ended.domid; });
      return world_.has_ended(ended.domid) && expected == operation.perms;
    };
    require(std::ranges::any_of(old, explains_change), kLifetime,
            "a clean-up changes the permissions of {}", change.path);
    transfers.writes.push_back(operation);
  }
  commit(std::move(removals), false, true);
  (void)apply_commit(world_.head, transfers, false);  // fires nothing
  world_.commits.push_back(std::move(transfers));
}

void Model::on_removal(DomId domid) {
  require(world_.has_ended(domid), kLifetime, "dom{} is removed while it is running", domid);
  for (const auto& [path, node] : world_.head.nodes())
    require(node.perms[0].domid != domid, kLifetime, "{} outlives its owner, dom{}", path, domid);
  for (const auto& [stub, domain] : world_.domains) {
    if (domain.target == domid) set_target(stub, kDomIdInvalid);
  }
  const bool was_introduced = sessions_.erase(world_.domains.at(domid).connection) != 0;
  world_.domains.erase(domid);
  if (was_introduced) fire_special("@releaseDomain", domid);
}

void Model::fire_special(const std::string& name, DomId domid, bool is_shutdown) {
  const Perms& perms = world_.head.nodes().at(name).perms;
  // One plain event can stand for several shutdowns (D18).
  fire({{.path = name, .audience = {perms}, .may_merge = is_shutdown},
        {.path = fmt::format("{}/{}", name, domid), .audience = {perms}, .may_merge = false}});
}

}  // namespace vxs::fuzz
