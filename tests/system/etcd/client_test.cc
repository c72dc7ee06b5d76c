// Tests the etcd client against real etcd servers.
#include "replication/grpc/client.hh"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <future>

#include "replication/grpc/certificate.hh"
#include "replication/grpc/member_metrics.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using replication::CommitResult;
using replication::Transaction;
using testing::HasSubstr;

using Outcome = CommitResult::Outcome;

Transaction put(const std::string& key, const std::string& value, std::int64_t guard) {
  return {.guards = {{key, guard}}, .puts = {{key, value}}};
}

TEST(EtcdClient, CommitsOnlyIfAllGuardsHold) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_with_retries();
  const CommitResult first = etcd->commit(put("/a/k", "1", 0));
  ASSERT_EQ(first.outcome, Outcome::kCommitted) << first.error;
  EXPECT_EQ(etcd->commit(put("/a/k", "2", 0)).outcome, Outcome::kGuardFailed);
  const auto page = etcd->read({.from = "/a/k"});
  ASSERT_TRUE(page.has_value()) << page.error().text();
  ASSERT_EQ(page->keys.size(), 1u);
  EXPECT_EQ(page->keys[0].value, "1");
  EXPECT_EQ(page->keys[0].revision, first.revision);
  EXPECT_EQ(etcd->commit(put("/a/k", "2", first.revision)).outcome, Outcome::kCommitted);

  const std::int64_t revision = etcd->commit(put("/a", "v", 0)).revision;
  const auto remove_if = [&](const replication::Guard& guard) {
    return etcd->commit({.guards = {{"/absent"}, guard}, .deleted_keys = {"/a"}}).outcome;
  };
  EXPECT_EQ(remove_if({"/a", revision - 1, "v"}), Outcome::kGuardFailed);
  EXPECT_EQ(remove_if({"/a", revision, "other"}), Outcome::kGuardFailed);
  EXPECT_EQ(remove_if({"/a", revision, "v"}), Outcome::kCommitted);
  EXPECT_THAT(etcd->read({.from = "/a", .to = "/b"})->keys,
              testing::ElementsAre(testing::Field(&replication::KeyValue::key, "/a/k")));
}

TEST(EtcdClient, PaginatesAtOneRevisionAndDeletesByPrefix) {
  EtcdCluster cluster(1);
  const auto etcd = cluster.connect_with_retries();
  Transaction initial{.guards = {{"/a/w", 0}}, .puts = {}};
  for (const char* key : {"/a/w", "/a/x", "/a/y", "/b"}) initial.puts.push_back({key, "v"});
  ASSERT_EQ(etcd->commit(initial).outcome, Outcome::kCommitted);
  auto page = etcd->read({.from = "/a/", .to = replication::end_of_prefix("/a/"), .limit = 2});
  ASSERT_TRUE(page && page->more && page->keys.size() == 2);
  const std::int64_t snapshot_revision = page->revision;

  const Transaction removal{.deleted_prefixes = {"/a/"}, .puts = {}};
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

  cluster.compact(removed.revision);
  page = etcd->read(next_page);
  ASSERT_FALSE(page.has_value());
  EXPECT_THAT(page.error().text(), HasSubstr("compacted"));
}

const std::vector<std::string> kShortElection{"--election-timeout", "250", "--heartbeat-interval",
                                              "50"};

bool becomes_readable(replication::Etcd& etcd) {
  return support::eventually([&] { return etcd.read({.from = "k"}).has_value(); });
}

// Repeats health() until its result satisfies `condition`.
template <typename Condition>
bool reports_health(replication::Etcd& etcd, Condition condition) {
  return support::eventually([&] {
    const auto health = etcd.health();
    return health && condition(*health);
  });
}

auto count_failed(const replication::EtcdHealth& health) {
  return std::ranges::count_if(health.members,
                               [](const auto& each) { return !each.error.empty(); });
}

TEST(EtcdClient, OutlivesItsOnlySeedAndReportsEachLoss) {
  EtcdCluster cluster(3, kShortElection);
  const support::TempDir dir;
  replication::ClientOptions options;
  options.members = {cluster.addresses()[0]};
  options.endpoint_cache = "/dev/null/endpoints";
  EXPECT_TRUE(reports_health(**replication::connect(options), [](const auto& health) {
    return count_failed(health) == 0 && health.cache_error.starts_with("cannot save");
  }));
  options.endpoint_cache = dir.path() + "/state/endpoints";
  const auto etcd = *replication::connect(options);
  ASSERT_TRUE(becomes_readable(*etcd));
  cluster.member(0).kill9();
  EXPECT_TRUE(becomes_readable(*etcd));
  EXPECT_TRUE(becomes_readable(**replication::connect(options)));
  EXPECT_TRUE(reports_health(*etcd, [](const auto& health) {
    return health.members.size() == 3 && count_failed(health) == 1 && health.alarms_error.empty();
  }));
  cluster.member(1).kill9();
  EXPECT_TRUE(reports_health(*etcd, [](const auto& health) {
    return count_failed(health) == 3 && !health.alarms_error.empty();
  }));
}

TEST(EtcdClient, DoesNotRestoreTheCacheThatAJoinHasDeleted) {
  EtcdCluster cluster(2, kShortElection);
  const support::TempDir dir;
  replication::ClientOptions options;
  options.members = cluster.addresses();
  options.endpoint_cache = dir.path() + "/endpoints";
  const auto etcd = *replication::connect(options);
  const auto rediscover = [&etcd] {
    return reports_health(*etcd, [](const auto& health) { return count_failed(health) == 0; }) &&
           becomes_readable(*etcd);
  };
  ASSERT_TRUE(rediscover());
  ASSERT_TRUE(std::filesystem::remove(options.endpoint_cache));
  ASSERT_TRUE(rediscover());
  EXPECT_FALSE(std::filesystem::exists(options.endpoint_cache));
}

TEST(EtcdClient, NeverUsesMemberThatWasForcedIntoNewCluster) {
  EtcdCluster cluster(3, kShortElection);
  const auto etcd = cluster.connect();
  ASSERT_TRUE(reports_health(*etcd, [](const auto& health) { return count_failed(health) == 0; }));
  cluster.member(0).kill9();
  // The other members exit if they reach this one, because it reports that they have been removed.
  cluster.restart(0, {"--force-new-cluster", "--listen-peer-urls",
                      fmt::format("http://127.0.0.1:{}", free_port())});
  ASSERT_TRUE(
      reports_health(*etcd, [](const auto& health) { return !health.endpoint_conflict.empty(); }));
  EXPECT_TRUE(support::eventually([&] { return etcd->commit(put("k", "v", 0)).error.empty(); }));
  for (const std::size_t member : {1U, 2U}) cluster.member(member).kill9();
  const auto fresh = cluster.connect();
  for (replication::Etcd* client : {etcd.get(), fresh.get()}) {
    EXPECT_TRUE(support::eventually([&] {
      return client->commit(put("k", "v", 0)).error.find("only member") != std::string::npos;
    }));
  }
  replication::ClientOptions alone;
  alone.members = {cluster.addresses()[0]};
  alone.call_timeout = std::chrono::seconds(10);
  const auto forced = *replication::connect(alone);
  EXPECT_THAT(forced->read({.from = "k"}).value().keys, testing::IsEmpty());
  EXPECT_THAT(forced->membership().value().members, testing::SizeIs(1));
}

TEST(EtcdClient, SurvivesKillAndRestartOfEachMember) {
  EtcdCluster cluster(3, kShortElection);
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
  EtcdCluster cluster(3, kShortElection);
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
    return client ? std::string() : client.error().text();
  };
  EXPECT_EQ(connect_error("http://localhost:2379"), "");
  EXPECT_EQ(connect_error("https://10.0.0.1"), "");
  EXPECT_THAT(connect_error("10.0.0.1:2379"), HasSubstr("expected https:// or http://"));
  EXPECT_THAT(connect_error("http://10.0.0.1:2379"), HasSubstr("use https"));
  EXPECT_THAT(connect_error("https://a/b"), HasSubstr("https://HOST:PORT"));
  EXPECT_THAT(connect_error("https://"), HasSubstr("https://HOST:PORT"));
}

// An etcd with mutual TLS, on which the user "host" may access only keys that start with "k".
class EtcdClientWithRoles : public testing::Test {
 protected:
  void SetUp() override {
    support::require_package("openssl", "command -v openssl");
    shell("openssl req -x509 $key -keyout ca.key -out ca.pem -subj /CN=ca");
    issue("root", 3);
    issue("host", 2);
    cluster_.emplace(
        1, std::vector<std::string>{"--client-cert-auth", "--trusted-ca-file", file("ca.pem"),
                                    "--cert-file", file("root.pem"), "--key-file", file("root.key"),
                                    "--quota-backend-bytes", "1048576"});
    options_ = {.members = cluster_->addresses(),
                .ca = file("ca.pem"),
                .cert = file("host.pem"),
                .key = file("host.key"),
                .call_timeout = std::chrono::seconds(10)};
    ASSERT_TRUE(becomes_readable(**replication::connect(options_)));
    shell(fmt::format(
        "e() {{ etcdctl --endpoints {} --cacert ca.pem --cert root.pem --key root.key \"$@\"; }};"
        "for u in root host; do e user add $u --no-password; e role add $u; "
        "e user grant-role $u $u; done; e role grant-permission host readwrite k l; e auth enable",
        options_.members[0]));
  }

  std::string file(const std::string& name) const { return dir_.path() + '/' + name; }
  void shell(const std::string& script) const {
    const auto result = run_program(
        {"sh", "-ec", "cd $0; key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';" + script,
         dir_.path()});
    ASSERT_EQ(result.exit_code, 0) << result.err;
  }
  void issue(const std::string& name, int days) const {
    shell(fmt::format(
        "openssl req $key -keyout {0}.key -subj /CN={0} -addext subjectAltName=IP:127.0.0.1 | "
        "openssl x509 -req -copy_extensions copy -CA ca.pem -CAkey ca.key -days {1} -out {0}.pem",
        name, days));
  }
  std::string read_error(const std::string& key = "k") const {
    const auto page = replication::connect(options_).and_then(
        [&](const auto& etcd) { return etcd->read({.from = key}); });
    return page ? "" : page.error().text();
  }

  Result<replication::EtcdMemberHealth> read_metrics(const std::string& url) const {
    return std::async(std::launch::async, replication::read_member_metrics,
                      *replication::parse_etcd_url(url, false), options_, options_.call_timeout)
        .get();
  }

  support::TempDir dir_;
  std::optional<EtcdCluster> cluster_;
  replication::ClientOptions options_;
};

TEST_F(EtcdClientWithRoles, ReportsSizeQuotaExpiryAndAlarmsWithoutRootRole) {
  const auto etcd = *replication::connect(options_);
  const auto health = etcd->health();
  ASSERT_TRUE(health) << health.error().text();
  const replication::EtcdMemberHealth& member = health->members.at(0);
  EXPECT_EQ(member.member.name, "m0");
  EXPECT_EQ(member.error + member.size_error + health->alarms_error, "");
  EXPECT_EQ(member.quota_bytes, 1048576U);
  EXPECT_EQ(member.certificate_expiry, replication::certificate_expiry(file("root.pem")).value());
  EXPECT_NEAR(std::difftime(member.certificate_expiry.value(), std::time(nullptr)), 3 * 86400, 600);
  EXPECT_THAT(health->alarms, testing::IsEmpty());

  ASSERT_TRUE(support::eventually([&] {
    const auto result = etcd->commit({.puts = {{"k", std::string(1 << 17, 'x')}}});
    return result.error.find("alarm disarm") != std::string::npos && result.error_code == ENOSPC;
  }));
  EXPECT_TRUE(reports_health(*etcd, [](const auto& full) {
    return full.alarms == std::vector<std::string>{"NOSPACE"} &&
           full.members[0].database_bytes > 800'000;
  }));
}

TEST_F(EtcdClientWithRoles, MetricsIgnoreProxyVariables) {
  const std::string url = options_.members[0];
  // As a proxy, etcd's own TLS port rejects every request.
  const std::string proxy = "http" + url.substr(url.find(':'));
  for (const char* name : {"no_proxy", "NO_PROXY"}) ::unsetenv(name);
  for (const char* name : {"https_proxy", "all_proxy"}) ::setenv(name, proxy.c_str(), 1);
  const auto health = read_metrics(url);
  for (const char* name : {"https_proxy", "all_proxy"}) ::unsetenv(name);
  ASSERT_TRUE(health) << health.error().text();
  EXPECT_EQ(health->quota_bytes, 1048576U);
}

TEST_F(EtcdClientWithRoles, MetricsRequireValidCertificateForTheAddress) {
  const std::string url = options_.members[0];
  EXPECT_FALSE(read_metrics("https://localhost" + url.substr(url.rfind(':'))));
  issue("root", -1);
  const auto expired = read_metrics(url);
  ASSERT_TRUE(expired) << expired.error().text();
  EXPECT_EQ(expired->error, "certificate has expired");
  issue("root", 3);
  ASSERT_TRUE(read_metrics(url));
  shell("openssl req -x509 $key -keyout other.key -out other.pem -subj /CN=other");
  options_.ca = file("other.pem");
  EXPECT_FALSE(read_metrics(url));
}

TEST_F(EtcdClientWithRoles, ExplainsBadCredentialsAndUsesRenewedOnes) {
  EXPECT_THAT(read_error("/other"), HasSubstr("permission denied for /other"));
  issue("host", 0);
  ASSERT_TRUE(support::eventually(
      [&] { return read_error().find("host.pem expired at") != std::string::npos; }));
  const auto etcd = *replication::connect(options_);
  EXPECT_FALSE(etcd->read({.from = "k"}));
  issue("host", 2);
  EXPECT_TRUE(becomes_readable(*etcd));

  options_.key = file("root.key");
  EXPECT_THAT(read_error(), HasSubstr("expected the unencrypted key of"));
  options_.key.clear();
  EXPECT_THAT(read_error(), HasSubstr("must be set together"));
  options_.cert.clear();
  EXPECT_THAT(read_error(), HasSubstr("cannot connect"));
}

}  // namespace
}  // namespace vxs::test
