// Tests the etcd client against real etcd servers.
#include "replication/grpc/client.hh"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <chrono>
#include <csignal>
#include <cstdlib>

#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/system/etcd/etcd_cluster.hh"

namespace vxs::test {
namespace {

using replication::CommitResult;
using replication::Transaction;
using testing::HasSubstr;

using Outcome = CommitResult::Outcome;

Transaction put(const std::string& key, const std::string& value, std::int64_t guard) {
  return {.guard = key, .guard_revision = guard, .deleted_prefixes = {}, .puts = {{key, value}}};
}

TEST(EtcdClient, CommitsOnlyIfGuardIsUnchanged) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_with_retries();
  const CommitResult first = etcd->commit(put("/a/k", "1", 0));
  ASSERT_EQ(first.outcome, Outcome::kCommitted) << first.error;
  EXPECT_EQ(etcd->commit(put("/a/k", "2", 0)).outcome, Outcome::kGuardFailed);
  const auto page = etcd->read({.from = "/a/k"});
  ASSERT_TRUE(page.has_value()) << page.error().message;
  ASSERT_EQ(page->keys.size(), 1u);
  EXPECT_EQ(page->keys[0].value, "1");
  EXPECT_EQ(page->keys[0].revision, first.revision);
  EXPECT_EQ(etcd->commit(put("/a/k", "2", first.revision)).outcome, Outcome::kCommitted);
}

TEST(EtcdClient, PaginatesAtOneRevisionAndDeletesByPrefix) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_with_retries();
  Transaction initial{.guard = "/a/w", .guard_revision = 0, .deleted_prefixes = {}, .puts = {}};
  for (const char* key : {"/a/w", "/a/x", "/a/y", "/b"}) initial.puts.push_back({key, "v"});
  ASSERT_EQ(etcd->commit(initial).outcome, Outcome::kCommitted);
  auto page = etcd->read({.from = "/a/", .to = replication::end_of_prefix("/a/"), .limit = 2});
  ASSERT_TRUE(page && page->more && page->keys.size() == 2);
  const std::int64_t snapshot_revision = page->revision;

  const Transaction removal{
      .guard = "/none", .guard_revision = 0, .deleted_prefixes = {"/a/"}, .puts = {}};
  const CommitResult removed = etcd->commit(removal);
  ASSERT_EQ(removed.outcome, Outcome::kCommitted) << removed.error;
  const replication::ReadRequest next_page{.from = page->keys[1].key + '\0',
                                           .to = replication::end_of_prefix("/a/"),
                                           .revision = snapshot_revision,
                                           .keys_only = true};
  page = etcd->read(next_page);
  ASSERT_TRUE(page && !page->more && page->keys.size() == 1);
  EXPECT_EQ(page->keys[0].key, "/a/y");
  EXPECT_EQ(page->keys[0].value, "");
  EXPECT_TRUE(etcd->read({.from = "/a/", .to = "/b"})->keys.empty());
  EXPECT_EQ(etcd->read({.from = "/b"})->keys.size(), 1u);

  ASSERT_TRUE(etcd->compact(removed.revision));
  page = etcd->read(next_page);
  ASSERT_FALSE(page.has_value());
  EXPECT_THAT(page.error().message, HasSubstr("compacted"));
}

TEST(EtcdClient, SurvivesKillAndRestartOfEachMember) {
  EtcdCluster cluster(3);
  const auto etcd = cluster.connect();
  Result<replication::Page> page;
  const auto can_read = [&] { return (page = etcd->read({.from = "k"})).has_value(); };
  for (std::size_t member = 0; member < 3; ++member) {
    cluster.member(member).kill9();
    ASSERT_TRUE(support::eventually(can_read)) << member;
    const std::int64_t guard = page->keys.empty() ? 0 : page->keys[0].revision;
    EXPECT_TRUE(support::eventually(
        [&] { return etcd->commit(put("k", "v", guard)).outcome != Outcome::kUnknown; }));
    cluster.restart(member);
    EXPECT_TRUE(support::eventually(can_read));
  }
}

TEST(EtcdClient, TimesOutWhenMembersHang) {
  EtcdCluster cluster(3);
  const auto etcd = cluster.connect();
  ASSERT_TRUE(support::eventually([&] { return etcd->read({.from = "k"}).has_value(); }));
  const auto member = [&](std::size_t index) -> auto& { return cluster.member(index); };
  member(0).signal(SIGSTOP);
  member(1).signal(SIGSTOP);
  // SIGSTOP takes effect asynchronously.
  ASSERT_TRUE(support::eventually([&] { return !etcd->read({.from = "k"}).has_value(); }));
  const auto begin = std::chrono::steady_clock::now();
  const CommitResult result = etcd->commit(put("k", "1", 0));
  EXPECT_EQ(result.outcome, Outcome::kUnknown);
  EXPECT_THAT(result.error, HasSubstr("etcd at 127.0.0.1:"));
  EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(10));
  member(0).signal(SIGCONT);
  member(1).signal(SIGCONT);
  EXPECT_TRUE(support::eventually([&] { return etcd->read({.from = "k"}).has_value(); }));
}

TEST(EtcdClient, RejectsInvalidAddresses) {
  const auto connect_error = [](const std::string& address) {
    const auto client =
        replication::connect({.members = {address}, .ca = {}, .cert = {}, .key = {}});
    return client ? std::string() : client.error().message;
  };
  EXPECT_EQ(connect_error("http://localhost:2379"), "");
  EXPECT_EQ(connect_error("https://10.0.0.1"), "");
  EXPECT_THAT(connect_error("10.0.0.1:2379"), HasSubstr("expected https:// or http://"));
  EXPECT_THAT(connect_error("http://10.0.0.1:2379"), HasSubstr("use https"));
  EXPECT_THAT(connect_error("https://a/b"), HasSubstr("https://HOST:PORT"));
  EXPECT_THAT(connect_error("https://"), HasSubstr("https://HOST:PORT"));
}

TEST(EtcdClient, AuthenticatesWithMutualTls) {
  support::require_package("openssl", "command -v openssl");
  const support::TempDir dir;
  const std::string script = fmt::format(
      "cd {} && openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 2 -subj "
      "/CN=ca && openssl req -newkey rsa:2048 -nodes -keyout host.key -out host.csr -subj "
      "/CN=host-a "
      "&& printf 'subjectAltName=IP:127.0.0.1' >ext && openssl x509 -req -in host.csr -CA ca.pem "
      "-CAkey ca.key -CAcreateserial -days 2 -extfile ext -out host.pem",
      dir.path());
  ASSERT_EQ(std::system(("(" + script + ") >/dev/null 2>&1").c_str()), 0);
  const std::string ca = dir.path() + "/ca.pem", cert = dir.path() + "/host.pem",
                    key = dir.path() + "/host.key";
  EtcdCluster cluster(
      1, {"--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key});
  const auto with_cert =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = cert, .key = key});
  ASSERT_TRUE(with_cert.has_value()) << with_cert.error().message;
  EXPECT_TRUE(support::eventually([&] { return (*with_cert)->read({.from = "k"}).has_value(); }));
  const auto without_cert =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = {}, .key = {}});
  ASSERT_TRUE(without_cert.has_value());
  EXPECT_FALSE((*without_cert)->read({.from = "k"}).has_value());
  const auto without_key =
      replication::connect({.members = cluster.addresses(), .ca = ca, .cert = cert, .key = {}});
  ASSERT_FALSE(without_key.has_value());
  EXPECT_THAT(without_key.error().message, HasSubstr("must be set together"));
}

}  // namespace
}  // namespace vxs::test
