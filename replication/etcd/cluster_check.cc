#include "replication/etcd/cluster_check.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace vxs::replication {

ClusterCheck::ClusterCheck(std::vector<std::string> names)
    : names_(std::move(names)), identities_(names_.size()) {}

void ClusterCheck::record(std::size_t endpoint, EtcdIdentity identity) {
  identities_.at(endpoint) = identity;
}

void ClusterCheck::record_failure(std::size_t endpoint) {
  if (was_consistent_ && !is_usable(endpoint)) identities_.at(endpoint).reset();
}

bool ClusterCheck::has_enough_replies(Access access) const {
  const auto replies = static_cast<std::size_t>(
      std::ranges::count_if(identities_, [](const auto& id) { return id.has_value(); }));
  return replies > (access == Access::kWrite ? identities_.size() / 2 : 0);
}

Result<void> ClusterCheck::check(Access access) {
  if (confirmed_cluster() && (was_consistent_ || conflict().empty())) {
    was_consistent_ = true;
    return {};
  }
  // A repeated member may be one server with two addresses, which is safe to read from.
  const std::string reason = access == Access::kWrite ? conflict() : different_clusters();
  if (reason.empty()) return {};
  return rejected(
      fmt::format("cannot use etcd: the endpoints are not one cluster; {}. List each member of one "
                  "cluster once, and compare 'etcdctl member list' on all endpoints",
                  reason));
}

bool ClusterCheck::is_usable(std::size_t endpoint) const {
  const auto& identity = identities_.at(endpoint);
  return identity && identity->cluster == confirmed_cluster().value_or(identity->cluster);
}

std::string ClusterCheck::conflict() const {
  const std::string reason = different_clusters();
  return reason.empty() ? repeated_member() : reason;
}

std::optional<std::uint64_t> ClusterCheck::confirmed_cluster() const {
  std::map<std::uint64_t, std::set<std::uint64_t>> members;
  for (const auto& identity : identities_) {
    if (!identity) continue;
    members[identity->cluster].insert(identity->member);
    if (members[identity->cluster].size() > identities_.size() / 2) return identity->cluster;
  }
  return std::nullopt;
}

std::string ClusterCheck::different_clusters() const {
  for (std::size_t i = 0; i < identities_.size(); ++i) {
    for (std::size_t j = 0; j < i; ++j) {
      const auto &first = identities_[j], &second = identities_[i];
      if (!first || !second || first->cluster == second->cluster) continue;
      return fmt::format("{} is in cluster {:x}, but {} is in cluster {:x}", names_[j],
                         first->cluster, names_[i], second->cluster);
    }
  }
  return {};
}

std::string ClusterCheck::repeated_member() const {
  for (std::size_t i = 0; i < identities_.size(); ++i) {
    const auto& identity = identities_[i];
    for (std::size_t j = 0; identity && j < i; ++j) {
      if (identities_[j] != identity) continue;
      return fmt::format(
          "{} and {} both have the member ID {:x}, so they are either the same server or separate "
          "one-member clusters",
          names_[j], names_[i], identity->member);
    }
  }
  return {};
}

}  // namespace vxs::replication
