#include "replication/etcd/discovery.hh"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr const char* kTwoClustersHint =
    "after a restore, run 'systemctl disable --now vxenstored-etcd' on each member of the old "
    "cluster, and then repeat 'vxs pool add NAME ADDRESS' and 'vxs pool join' for it. With your "
    "own etcd, stop the obsolete cluster, or correct 'etcd' in [replication]";

std::vector<std::uint64_t> voting_member_ids(const EtcdMembership& membership) {
  std::vector<std::uint64_t> ids;
  for (const EtcdMember& member : membership.members) {
    if (!member.is_learner) ids.push_back(member.id);
  }
  return ids;
}

std::string describe_views(const ClusterView& a, const ClusterView& b) {
  if (a.membership.cluster != b.membership.cluster) {
    return fmt::format("{} is in cluster {:x}, but {} is in cluster {:x}", a.url.target,
                       a.membership.cluster, b.url.target, b.membership.cluster);
  }
  return fmt::format("{} and {} list different members ({} and {})", a.url.target, b.url.target,
                     a.membership.members.size(), b.membership.members.size());
}

}  // namespace

bool is_same_cluster(const EtcdMembership& a, const EtcdMembership& b) {
  return a.cluster == b.cluster && voting_member_ids(a) == voting_member_ids(b);
}

bool are_separate(const EtcdMembership& a, const EtcdMembership& b) {
  if (is_same_cluster(a, b)) return false;
  const auto is_shared = [voters = voting_member_ids(b)](std::uint64_t id) {
    return std::ranges::count(voters, id) > 0;
  };
  return a.cluster != b.cluster || std::ranges::count_if(voting_member_ids(a), is_shared) <= 1;
}

Result<ClusterView> choose_cluster(std::span<const ClusterView> views, std::size_t seeds,
                                   std::uint64_t previous_cluster) {
  std::vector<ClusterView> candidates;
  for (const ClusterView& view : views) {
    if (seeds == 1 || view.membership.members.size() > 1) candidates.push_back(view);
  }
  if (candidates.empty()) {
    return rejected(
        fmt::format("cannot use etcd: the endpoints are not one cluster; {} is the only member of "
                    "its cluster, but {} endpoints are configured",
                    views.front().url.target, seeds),
        "repeat 'vxs pool add NAME ADDRESS' there and 'vxs pool join' here. With your own etcd, if "
        "the other members are gone for good, list only this one in 'etcd' in [replication]");
  }
  const auto is_other = [&](const ClusterView& view) {
    return view.membership.cluster != previous_cluster;
  };
  if (!std::ranges::all_of(candidates, is_other)) std::erase_if(candidates, is_other);
  for (const ClusterView& view : candidates) {
    if (view.membership.cluster == candidates.front().membership.cluster) continue;
    return rejected(fmt::format("cannot use etcd: the endpoints are not one cluster; {}",
                                describe_views(candidates.front(), view)),
                    kTwoClustersHint);
  }
  return *std::ranges::max_element(candidates, {}, [&](const ClusterView& view) {
    std::set<std::uint64_t> supporters;
    for (const ClusterView& other : candidates) {
      if (is_same_cluster(view.membership, other.membership)) supporters.insert(other.member);
    }
    return std::pair(supporters.size(), view.membership.members.size());
  });
}

std::string describe_conflict(std::span<const ClusterView> views) {
  for (const ClusterView& view : views) {
    if (!is_same_cluster(views.front().membership, view.membership)) {
      return describe_views(views.front(), view);
    }
  }
  return {};
}

std::vector<EtcdUrl> usable_urls(const EtcdMember& member, const EtcdUrl& known, bool insecure) {
  std::vector<EtcdUrl> urls;
  for (const std::string& text : member.urls) {
    const auto url = parse_etcd_url(text, insecure);
    if (url && url->tls == known.tls && (is_loopback(known.target) || !is_loopback(url->target))) {
      urls.push_back(*url);
    }
  }
  return urls;
}

std::vector<EtcdUrl> discover_urls(const ClusterView& view, bool insecure) {
  std::vector<EtcdUrl> urls;
  for (const EtcdMember& member : view.membership.members) {
    for (EtcdUrl& url : usable_urls(member, view.url, insecure)) urls.push_back(std::move(url));
  }
  if (std::ranges::count(urls, view.url) == 0) urls.clear();
  return urls;
}

std::string format_endpoint_cache(std::span<const EtcdUrl> seeds,
                                  std::span<const EtcdUrl> discovered) {
  std::string text = "# Discovered from";
  for (const EtcdUrl& url : seeds) text += ' ' + format_etcd_url(url);
  for (const EtcdUrl& url : discovered) text += '\n' + format_etcd_url(url);
  return text + '\n';
}

std::vector<EtcdUrl> parse_endpoint_cache(std::string_view text, std::span<const EtcdUrl> seeds,
                                          bool insecure) {
  std::vector<EtcdUrl> urls;
  if (!consume_prefix(text, format_endpoint_cache(seeds, {}))) return urls;
  for (const std::string_view line : split_lines(text)) {
    if (const auto url = parse_etcd_url(line, insecure)) urls.push_back(*url);
  }
  return urls;
}

}  // namespace vxs::replication
