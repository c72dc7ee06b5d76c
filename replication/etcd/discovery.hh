// Decides which etcd cluster to use, and at which URLs, from the member lists that the endpoints
// report. It does no I/O.
//
// The configured endpoints are only *seeds*: the other members are discovered, so that no host's
// configuration changes with etcd's membership. Cluster IDs do not tell clusters apart, because a
// member keeps its IDs after --force-new-cluster, and all servers with the default settings have
// the same IDs. The member lists are therefore compared as well.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/pool_values.hh"
#include "replication/etcd/etcd.hh"
#include "store/base/result.hh"

namespace vxs::replication {

using config::EtcdUrl;
using config::format_etcd_url;
using config::is_loopback;
using config::parse_etcd_url;

/// One endpoint's description of its cluster.
struct ClusterView {
  EtcdUrl url;
  std::uint64_t member = 0;  ///< ID of the member that replied
  EtcdMembership membership;
};

/// Returns whether the cluster IDs and the voting members are equal.
[[nodiscard]] bool is_same_cluster(const EtcdMembership& a, const EtcdMembership& b);
/// Returns whether these are two clusters, rather than one before and after a change of members.
/// --force-new-cluster keeps the cluster's ID, but only one of its members.
[[nodiscard]] bool are_separate(const EtcdMembership& a, const EtcdMembership& b);

/// Returns the view that most members share, and of those the one with the most members. Ignores
/// one-member clusters if there are several seeds, and other cluster IDs while `previous_cluster`
/// (0 for none) replies. Fails with kRejected unless exactly one cluster ID remains.
/// REQUIRES: `views` is not empty.
[[nodiscard]] Result<ClusterView> choose_cluster(std::span<const ClusterView> views,
                                                 std::size_t seeds, std::uint64_t previous_cluster);
/// Describes two views that contradict each other, or returns "" if there are none.
[[nodiscard]] std::string describe_conflict(std::span<const ClusterView> views);

/// Returns the URLs of `member` that suit a client that reaches the cluster at `known`: those with
/// the same scheme, and not the loopback addresses of another host.
[[nodiscard]] std::vector<EtcdUrl> usable_urls(const EtcdMember& member, const EtcdUrl& known,
                                               bool insecure);
/// Returns the usable URLs of all members. Returns none if `view.url` is not among them, because
/// the administrator has then chosen another route, such as a proxy.
[[nodiscard]] std::vector<EtcdUrl> discover_urls(const ClusterView& view, bool insecure);

/// The endpoint cache has a line with the seeds, followed by a line for each discovered URL.
[[nodiscard]] std::string format_endpoint_cache(std::span<const EtcdUrl> seeds,
                                                std::span<const EtcdUrl> discovered);
/// Returns the valid URLs, or none if the cache was written for other seeds.
[[nodiscard]] std::vector<EtcdUrl> parse_endpoint_cache(std::string_view text,
                                                        std::span<const EtcdUrl> seeds,
                                                        bool insecure);

}  // namespace vxs::replication
