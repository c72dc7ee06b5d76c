#include "replication/etcd/cluster_check.hh"

#include <gmock/gmock.h>

#include <array>
#include <set>

namespace vxs::test {
namespace {

using replication::ClusterCheck;
using replication::EtcdIdentity;

bool allows_writes(ClusterCheck& check) {
  constexpr auto kAccess = ClusterCheck::Access::kWrite;
  return check.has_enough_replies(kAccess) && check.check(kAccess).has_value();
}

// Each endpoint is one of these servers. The last two are separate clusters with identical IDs.
TEST(ClusterCheck, HostsNeverWriteToDifferentClustersWhicheverEndpointsTheyReach) {
  const std::array<EtcdIdentity, 7> identities{
      {{1, 1}, {1, 2}, {1, 3}, {2, 1}, {2, 2}, {3, 1}, {3, 1}}};
  const std::array<int, 7> real_cluster{1, 1, 1, 2, 2, 3, 4};
  int writable_lists = 0;
  for (std::size_t list = 0; list < 7 * 7 * 7 * 7; ++list) {
    const std::array servers{list % 7, list / 7 % 7, list / 49 % 7, list / 343};
    for (const std::size_t size : {2U, 3U, 4U}) {
      std::set<int> written;
      for (unsigned reachable = 0; reachable < 1U << size; ++reachable) {
        ClusterCheck check{std::vector<std::string>(size)};
        for (std::size_t i = 0; i < size; ++i) {
          if ((reachable >> i & 1U) != 0) check.record(i, identities.at(servers.at(i)));
        }
        for (std::size_t i = 0; i < size && allows_writes(check); ++i) {
          if (check.is_usable(i)) written.insert(real_cluster.at(servers.at(i)));
        }
      }
      ASSERT_LE(written.size(), 1U) << list << " " << size;
      writable_lists += static_cast<int>(written.size());
    }
  }
  EXPECT_GT(writable_lists, 0);
}

TEST(ClusterCheck, StrayMinorityIsRefusedAtFirstButOnlyExcludedLater) {
  ClusterCheck running({"a", "b", "c"});
  running.record(0, {1, 1});
  running.record(1, {1, 2});
  ClusterCheck starting = running;
  ASSERT_TRUE(allows_writes(running));
  for (ClusterCheck* check : {&running, &starting}) check->record(2, {2, 1});
  EXPECT_FALSE(allows_writes(starting));
  EXPECT_TRUE(allows_writes(running));
  EXPECT_FALSE(running.is_usable(2));
  EXPECT_EQ(running.conflict(), "a is in cluster 1, but c is in cluster 2");
}

TEST(ClusterCheck, FollowsTheMajorityToARestoredCluster) {
  ClusterCheck check({"a", "b", "c"});
  for (std::size_t i = 0; i < 3; ++i) check.record(i, {1, i});
  ASSERT_TRUE(allows_writes(check));
  for (std::size_t i = 0; i < 2; ++i) check.record(i, {2, i});
  EXPECT_TRUE(allows_writes(check));
  EXPECT_TRUE(check.is_usable(0));
  EXPECT_FALSE(check.is_usable(2));
}

}  // namespace
}  // namespace vxs::test
