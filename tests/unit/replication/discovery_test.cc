// Tests the choice of an etcd cluster and the discovery of its endpoints.
#include "replication/etcd/discovery.hh"

#include <gmock/gmock.h>

namespace vxs::replication::discovery_test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

EtcdUrl url(std::uint64_t member) { return {"e" + std::to_string(member) + ":2379", true}; }

ClusterView view(std::uint64_t member, const std::vector<std::uint64_t>& members,
                 std::uint64_t cluster = 7) {
  ClusterView result{url(member), member, {.cluster = cluster}};
  for (const std::uint64_t id : members) {
    result.membership.members.push_back({.id = id, .urls = {"https://" + url(id).target}});
  }
  return result;
}

// Returns the target of the chosen view, or the error.
std::string choose(const std::vector<ClusterView>& views, std::size_t seeds,
                   std::uint64_t previous = 0) {
  const auto chosen = choose_cluster(views, seeds, previous);
  return chosen ? chosen->url.target : chosen.error().text();
}

TEST(EtcdDiscovery, OneMemberClusterNeedsToBeTheOnlySeed) {
  EXPECT_EQ(choose({view(1, {1})}, 1), "e1:2379");
  EXPECT_THAT(choose({view(1, {1})}, 3, 7), HasSubstr("only member of its cluster"));
  // Servers with the default settings have identical IDs.
  EXPECT_THAT(choose({view(1, {1}), view(1, {1})}, 2), HasSubstr("not one cluster"));
}

TEST(EtcdDiscovery, ForcedMemberLosesToAnyOriginalMember) {
  const std::vector views{view(1, {1}), view(2, {1, 2, 3})};
  EXPECT_EQ(choose(views, 1, 7), "e2:2379");
  EXPECT_EQ(describe_conflict(views), "e1:2379 and e2:2379 list different members (1 and 3)");
}

TEST(EtcdDiscovery, RemovedMemberIsOutvoted) {
  const auto removed = view(3, {1, 2, 3});
  EXPECT_EQ(choose({removed, removed, view(1, {1, 2}), view(2, {1, 2})}, 3), "e1:2379");
}

TEST(EtcdDiscovery, TwoClustersAreRefusedUnlessOneIsInUse) {
  const std::vector views{view(1, {1, 2}, 7), view(3, {3, 4}, 8)};
  EXPECT_THAT(choose(views, 2), HasSubstr("e1:2379 is in cluster 7, but e3:2379 is in cluster 8"));
  EXPECT_EQ(choose(views, 2, 8), "e3:2379");
  EXPECT_EQ(choose({views[0]}, 2, 8), "e1:2379") << "a restore changes the ID";
}

TEST(EtcdDiscovery, RestoredOrForcedMemberIsASecondClusterButALaggingOneIsNot) {
  const ClusterView old = view(1, {1, 2, 3});
  for (const ClusterView& other : {view(2, {2}, 8), view(2, {2}), view(2, {2, 4, 5})}) {
    EXPECT_TRUE(are_separate(other.membership, old.membership));
  }
  EXPECT_FALSE(are_separate(view(2, {1, 2}).membership, old.membership));
}

TEST(EtcdDiscovery, NewLearnerIsNoConflict) {
  std::vector views{view(1, {1, 2}), view(2, {1, 2, 3})};
  views[1].membership.members[2].is_learner = true;
  EXPECT_EQ(describe_conflict(views), "");
}

TEST(EtcdDiscovery, SkipsUnsuitableUrlsAndDoesNotBypassProxy) {
  ClusterView seen = view(1, {1, 2, 3});
  seen.membership.members[1].urls = {"http://e2", "https://localhost:2379", "unix://a",
                                     "https://a\nb"};
  EXPECT_THAT(discover_urls(seen, true), ElementsAre(url(1), url(3)));
  seen.url.target = "proxy:2379";
  EXPECT_THAT(discover_urls(seen, true), IsEmpty());
}

TEST(EtcdDiscovery, CacheAppliesOnlyToItsSeeds) {
  const std::vector seeds{url(1), url(2)};
  const std::string text = format_endpoint_cache(seeds, std::vector{url(3)}) + "http://e4\nhtt";
  EXPECT_THAT(parse_endpoint_cache(text, seeds, false), ElementsAre(url(3)));
  EXPECT_THAT(parse_endpoint_cache(text, std::vector{url(1)}, false), IsEmpty());
}

TEST(EtcdDiscovery, HostNameIsNotTakenForLoopbackAddress) {
  EXPECT_TRUE(parse_etcd_url("http://127.0.0.2", false));
  EXPECT_FALSE(parse_etcd_url("http://127.example.org", false));
}

}  // namespace
}  // namespace vxs::replication::discovery_test
