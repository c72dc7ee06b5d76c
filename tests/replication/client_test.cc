// Tests the etcd client against real etcd servers.
#include "replication/etcd/client.hh"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <chrono>
#include <csignal>
#include <cstdlib>

#include "tests/replication/etcd_cluster.hh"
#include "tests/support/patience.hh"

namespace vxs::test {
namespace {

using replication::Committed;
using replication::Transaction;
using testing::HasSubstr;

using Outcome = Committed::Outcome;

Transaction put(const std::string& key, const std::string& value, std::int64_t guard) {
  return {.guard = key, .guard_revision = guard, .removed = {}, .puts = {{key, value}}};
}

TEST(EtcdClient, CommitsOnlyIfGuardIsUnchanged) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_patiently();
  const Committed first = etcd->commit(put("/a/k", "1", 0));
  ASSERT_EQ(first.outcome, Outcome::kDone) << first.error;
  EXPECT_EQ(etcd->commit(put("/a/k", "2", 0)).outcome, Outcome::kRefused);
  const auto page = etcd->read({.from = "/a/k"});
  ASSERT_TRUE(page.has_value()) << page.error();
  ASSERT_EQ(page->keys.size(), 1u);
  EXPECT_EQ(page->keys[0].value, "1");
  EXPECT_EQ(page->keys[0].revision, first.revision);
  EXPECT_EQ(etcd->commit(put("/a/k", "2", first.revision)).outcome, Outcome::kDone);
}

TEST(EtcdClient, PaginatesAtOneRevisionAndDeletesByPrefix) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_patiently();
  Transaction three{.guard = "/a/w", .guard_revision = 0, .removed = {}, .puts = {}};
  for (const char* key : {"/a/w", "/a/x", "/a/y", "/b"}) three.puts.push_back({key, "v"});
  ASSERT_EQ(etcd->commit(three).outcome, Outcome::kDone);
  auto page = etcd->read({.from = "/a/", .to = replication::end_of_prefix("/a/"), .limit = 2});
  ASSERT_TRUE(page && page->more && page->keys.size() == 2);
  const std::int64_t then = page->revision;

  const Transaction removal{.guard = "/none", .guard_revision = 0, .removed = {"/a/"}, .puts = {}};
  const Committed removed = etcd->commit(removal);
  ASSERT_EQ(removed.outcome, Outcome::kDone) << removed.error;
  const replication::Read rest{.from = page->keys[1].key + '\0',
                               .to = replication::end_of_prefix("/a/"),
                               .revision = then,
                               .keys_only = true};
  page = etcd->read(rest);
  ASSERT_TRUE(page && !page->more && page->keys.size() == 1);
  EXPECT_EQ(page->keys[0].key, "/a/y");
  EXPECT_EQ(page->keys[0].value, "");
  EXPECT_TRUE(etcd->read({.from = "/a/", .to = "/b"})->keys.empty());
  EXPECT_EQ(etcd->read({.from = "/b"})->keys.size(), 1u);

  ASSERT_TRUE(etcd->compact(removed.revision));
  page = etcd->read(rest);
  ASSERT_FALSE(page.has_value());
  EXPECT_THAT(page.error(), HasSubstr("compacted"));
}

TEST(EtcdClient, SurvivesKillAndRestartOfEachMember) {
  EtcdCluster cluster(3);
  const auto etcd = cluster.connect();
  tl::expected<replication::Page, std::string> page;
  const auto is_served = [&] { return (page = etcd->read({.from = "k"})).has_value(); };
  for (std::size_t member = 0; member < 3; ++member) {
    cluster.member(member).kill9();
    ASSERT_TRUE(support::eventually(is_served)) << member;
    const std::int64_t guard = page->keys.empty() ? 0 : page->keys[0].revision;
    EXPECT_TRUE(support::eventually(
        [&] { return etcd->commit(put("k", "v", guard)).outcome != Outcome::kUnknown; }));
    cluster.restart(member);
    EXPECT_TRUE(support::eventually(is_served));
  }
}

TEST(EtcdClient, TimesOutWhenMembersHang) {
  EtcdCluster cluster(3);
  const auto etcd = cluster.connect();
  ASSERT_TRUE(support::eventually([&] { return etcd->read({.from = "k"}).has_value(); }));
  const auto member = [&](std::size_t at) -> auto& { return cluster.member(at); };
  member(0).signal(SIGSTOP);
  member(1).signal(SIGSTOP);
  // SIGSTOP takes effect asynchronously.
  ASSERT_TRUE(support::eventually([&] { return !etcd->read({.from = "k"}).has_value(); }));
  const auto begin = std::chrono::steady_clock::now();
  const Committed lost = etcd->commit(put("k", "1", 0));
  EXPECT_EQ(lost.outcome, Outcome::kUnknown);
  EXPECT_THAT(lost.error, HasSubstr("etcd at 127.0.0.1:"));
  EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(10));
  member(0).signal(SIGCONT);
  member(1).signal(SIGCONT);
  EXPECT_TRUE(support::eventually([&] { return etcd->read({.from = "k"}).has_value(); }));
}

TEST(EtcdClient, RejectsInvalidAddresses) {
  const auto why = [](const std::string& address) {
    const auto client =
        replication::connect({.members = {address}, .ca = {}, .cert = {}, .key = {}});
    return client ? std::string() : client.error();
  };
  EXPECT_EQ(why("http://localhost:2379"), "");
  EXPECT_EQ(why("https://10.0.0.1"), "");
  EXPECT_THAT(why("10.0.0.1:2379"), HasSubstr("expected https:// or http://"));
  EXPECT_THAT(why("http://10.0.0.1:2379"), HasSubstr("use https"));
  EXPECT_THAT(why("https://a/b"), HasSubstr("https://HOST:PORT"));
  EXPECT_THAT(why("https://"), HasSubstr("https://HOST:PORT"));
}

TEST(EtcdClient, AuthenticatesWithMutualTls) {
  const support::TempDir dir;
  const std::string make = fmt::format(
      "cd {} && openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 2 -subj "
      "/CN=ca && openssl req -newkey rsa:2048 -nodes -keyout host.key -out host.csr -subj "
      "/CN=host-a "
      "&& printf 'subjectAltName=IP:127.0.0.1' >ext && openssl x509 -req -in host.csr -CA ca.pem "
      "-CAkey ca.key -CAcreateserial -days 2 -extfile ext -out host.pem",
      dir.path());
  ASSERT_EQ(std::system(("(" + make + ") >/dev/null 2>&1").c_str()), 0);
  const std::string ca = dir.path() + "/ca.pem", cert = dir.path() + "/host.pem",
                    key = dir.path() + "/host.key";
  EtcdCluster cluster(
      1, {"--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key});
  const auto known =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = cert, .key = key});
  ASSERT_TRUE(known.has_value()) << known.error();
  EXPECT_TRUE(support::eventually([&] { return (*known)->read({.from = "k"}).has_value(); }));
  const auto unknown =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = {}, .key = {}});
  ASSERT_TRUE(unknown.has_value());
  EXPECT_FALSE((*unknown)->read({.from = "k"}).has_value());
  const auto half =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = cert, .key = {}});
  ASSERT_FALSE(half.has_value());
  EXPECT_THAT(half.error(), HasSubstr("must be set together"));
}

}  // namespace
}  // namespace vxs::test
