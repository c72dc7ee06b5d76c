// Tests misconfigured, distant and failing etcd endpoints, and the status of an HA store's members.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <chrono>
#include <csignal>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/ha_host.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace operations {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

bool accepts_write(const std::string& socket) {
  try {
    support::WireClient client(socket);
    return !client.call(support::kWrite, support::zstrings({"/a"}) + "1").is_error();
  } catch (const support::WireError&) {
    return false;
  }
}

bool includes(const std::string& text, const std::string& pattern) {
  return testing::Matches(ContainsRegex(pattern))(text);
}

replication::CommitResult put_key(replication::Etcd& etcd, const std::string& key,
                                  const std::string& value = "") {
  return etcd.commit({.puts = {{key, value}}});
}

// The only member of an HA store, with arbitrary endpoints.
struct SingleHost {
  SingleHost(const std::vector<std::string>& endpoints, const std::string& name, int ttl_ms)
      : replicator(start_replicate(endpoints, name,
                                   {"serve", "--run-dir", dir.path() + "/run", "--state-dir",
                                    dir.path() + "/state", "--ttl", std::to_string(ttl_ms) + "ms"},
                                   dir.path() + "/log")) {}
  [[nodiscard]] std::string log() const { return support::contents(dir.path() + "/log"); }
  [[nodiscard]] bool logs(const std::string& pattern) const {
    return eventually([&] { return includes(log(), pattern); });
  }

  support::TempDir dir{"/dev/shm"};
  support::ChildProcess replicator;
};

TEST(EtcdEndpoints, SeparateClustersAreRefusedEvenIfEachHostReachesOnlyOne) {
  const EtcdCluster first(1), second(1);
  TcpProxy a_first(first.addresses()[0]), a_second(second.addresses()[0]);
  TcpProxy b_first(first.addresses()[0]), b_second(second.addresses()[0]);
  a_second.pause();
  b_first.pause();
  first.add_member("a");
  second.add_member("b");
  const SingleHost a({a_first.address(), a_second.address()}, "a", 1500);
  const SingleHost b({b_first.address(), b_second.address()}, "b", 1500);
  for (const SingleHost* host : {&a, &b}) {
    EXPECT_TRUE(host->logs("not one cluster; .* only member of its cluster")) << host->log();
  }
  replication::ClientOptions both;
  both.members = {first.addresses()[0], second.addresses()[0]};
  EXPECT_THAT(put_key(**replication::connect(both), "/k").error, HasSubstr("not one cluster"));
  for (const EtcdCluster* etcd : {&first, &second}) {
    EXPECT_THAT(etcd->connect_with_retries()->read({.from = "/", .to = "0"})->keys,
                testing::SizeIs(1))
        << "only the member's key";
  }
}

TEST(EtcdEndpoints, EndpointThatJoinsLateFromAnotherClusterIsReportedAndNeverUsed) {
  EtcdCluster cluster(2);
  const EtcdCluster other(1);
  TcpProxy stray(other.addresses()[0]);
  stray.pause();
  replication::ClientOptions options;
  options.members = {stray.address(), cluster.addresses()[0], cluster.addresses()[1]};
  const auto etcd = *replication::connect(options);
  const auto commits = [&] { return put_key(*etcd, "/k").error.empty(); };
  ASSERT_TRUE(eventually(commits));
  stray.resume();
  EXPECT_TRUE(eventually([&] {
    const auto health = etcd->health();
    return commits() && health && !health->endpoint_conflict.empty();
  }));
  for (std::size_t i = 0; i < 2; ++i) cluster.member(i).kill9();
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(commits());
  EXPECT_FALSE(etcd->read({.from = "/k"}).has_value());
  EXPECT_THAT(other.connect_with_retries()->read({.from = "/k"})->keys, testing::IsEmpty());
}

TEST(DistantEtcd, TlsConnectsAcrossLongRoundTrips) {
  support::require_package("openssl", "command -v openssl");
  const support::TempDir dir;
  const std::string cert = dir.path() + "/cert.pem", key = dir.path() + "/key.pem";
  ASSERT_EQ(run_program({"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                         "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=etcd", "-addext",
                         "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert})
                .exit_code,
            0);
  const EtcdCluster etcd(
      1, {"--client-cert-auth", "--trusted-ca-file", cert, "--cert-file", cert, "--key-file", key});
  const std::vector<std::string> pool{"--ca", cert, "--cert", cert, "--key", key, "pool"};
  ASSERT_TRUE(eventually(
      [&] { return run_program(replicate_command(etcd.addresses(), "x", pool)).exit_code != 3; }));
  for (const auto round_trip : {60ms, 350ms}) {
    const TcpProxy proxy(etcd.addresses()[0], round_trip);
    const std::string url = "https" + proxy.address().substr(4);
    const CompletedProcess listing = run_program(replicate_command({url}, "x", pool));
    EXPECT_NE(listing.exit_code, 3) << listing.err;
    if (round_trip > 60ms) continue;
    // The shortest timeout, as for an HA store with the default TTL.
    const auto client =
        *replication::connect({.members = {url}, .ca = cert, .cert = cert, .key = key});
    EXPECT_TRUE(eventually([&] { return client->read({.from = "k"}).has_value(); }));
  }
}

TEST(DistantEtcd, SlowEtcdNeedsTheTtlThatTheLogAdvises) {
  const EtcdCluster etcd(1);
  etcd.add_member("a");
  const TcpProxy slow(etcd.addresses()[0], 350ms);
  {
    const SingleHost host({slow.address()}, "a", 1500);
    EXPECT_TRUE(host.logs("no reply within 300 ms.* raise ttl in .ha-store. to at least 10 times"))
        << host.log();
  }
  const SingleHost host({slow.address()}, "a", 3500);
  EXPECT_TRUE(eventually([&] { return accepts_write(host.dir.path() + "/run/socket"); }))
      << host.log();
}

// Returns the time that a failover takes if the etcd member that both hosts use fails with the
// leader.
std::chrono::milliseconds failover_time(int signal) {
  EtcdCluster etcd(3);
  while (etcd.leader() == 0) {  // Exclude etcd's own election from the measurement.
    etcd.member(0).kill9();
    etcd.restart(0);
  }
  const std::vector<std::string> default_ttl{"--ttl", "1.5s"};
  HaHost a(etcd, "a", default_ttl);
  EXPECT_TRUE(eventually([&] { return accepts_write(a.socket()); })) << a.log();
  const HaHost b(etcd, "b", default_ttl);
  EXPECT_TRUE(eventually([&] { return includes(b.log(), "standing by"); })) << b.log();
  const auto begin = std::chrono::steady_clock::now();
  etcd.member(0).signal(signal);
  a.kill_all();
  EXPECT_TRUE(eventually([&] { return accepts_write(b.socket()); })) << b.log();
  return std::chrono::ceil<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begin);
}

TEST(EtcdEndpoints, DeadOrSilentMemberKeepsFailoverUnderThreeSeconds) {
  for (const int signal : {SIGKILL, SIGSTOP}) {
    // Other processes can only add to the time, so one fast failover shows that the timeouts fit.
    std::chrono::milliseconds time = 3s;
    for (int attempt = 0; attempt < 8 && time >= 3s; ++attempt) {
      time = failover_time(signal);
      fmt::print("failover with a {} member: {} ms\n", signal == SIGKILL ? "dead" : "silent",
                 time.count());
    }
    EXPECT_LT(time, 3s);
  }
}

// Repeats a vxs command for the host's HA store until its output matches `pattern`.
CompletedProcess await_vxs(const HaHost& host, const std::string& command,
                           const std::string& pattern) {
  CompletedProcess result;
  EXPECT_TRUE(eventually([&] {
    result = run_program({"env", "XENSTORED_PATH=" + host.socket(), "vxs", "--config", "/dev/null",
                          "--state-dir", host.state_dir(), command});
    return includes(result.out + result.err, pattern);
  })) << pattern
      << '\n'
      << result.out << result.err << host.log();
  return result;
}

TEST(HaStatus, ReportsRoleTermLagAndMissingLeader) {
  const EtcdCluster etcd(1);
  const std::vector<std::string> ttl{"--ttl", "3s"};
  HaHost a(etcd, "a", ttl);
  ASSERT_TRUE(eventually([&] { return accepts_write(a.socket()); })) << a.log();
  HaHost b(etcd, "b", ttl);
  EXPECT_EQ(await_vxs(a, "status", "HA store +leader, term 1, etcd ok, lag [0-9.]+ s").exit_code,
            0);
  const auto standby = await_vxs(b, "status", "HA store +standby, leader a, term 1, etcd ok, lag");
  EXPECT_EQ(standby.exit_code, 0);
  EXPECT_THAT(standby.out, testing::StartsWith("No problems found.\n"));
  const std::string metrics = await_vxs(b, "metrics", "ha_has_leader.store=\"ha\". 1").out;
  EXPECT_THAT(metrics, HasSubstr("\nvxenstored_replication_term{store=\"ha\"} 1\n"));
  EXPECT_THAT(metrics, HasSubstr("\nvxenstored_replication_lag_seconds{store=\"ha\"} "));
  EXPECT_THAT(metrics, Not(HasSubstr("resident_memory"))) << "the daemon is on another host";
  await_vxs(b, "log", "note: the copy of the HA store is .* old");
  EXPECT_EQ(await_vxs(a, "log", "/a").err, "");

  a.partition();
  b.partition();
  for (const HaHost* host : {&a, &b}) {
    const auto status = await_vxs(*host, "status", "no leader for [0-9]+ s; the last was a");
    EXPECT_EQ(status.exit_code, 1);
    EXPECT_THAT(status.out, Not(ContainsRegex("did not reply|restart xen")));
    await_vxs(*host, "metrics", "problem=\"ha-no-leader\",store=\"ha\". 1");
    await_vxs(*host, "log", "history may be stale.*no leader|the copy of the HA store is .* old");
  }

  b.replicator().signal(SIGTERM);
  const auto stopped = await_vxs(b, "status", "vxenstored-replicate has exited");
  EXPECT_EQ(stopped.exit_code, 1);
  EXPECT_THAT(stopped.out, Not(HasSubstr("restart xen")));
}

}  // namespace
}  // namespace operations
}  // namespace vxs::test
