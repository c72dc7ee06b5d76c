// Tests the HA store with real daemons and a real etcd of up to three members. Crashes, hangs and
// network partitions must never lose an acknowledged write or cause a stale read.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>

#include "daemon/config/pool_settings.hh"
#include "replication/ha/leader.hh"
#include "replication/pool/leader_key.hh"
#include "tests/support/aged_store.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/long_run.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/ha_host.hh"
#include "tests/system/etcd/load_generator.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using support::eventually;
using support::zstrings;
using testing::HasSubstr;

// A small quota, so that the database fills up quickly.
const std::vector<std::string> kSmallQuota{"--quota-backend-bytes", "8388608"};
// Without frequent snapshots, each restart of etcd replays all the values that have ever filled it.
const std::vector<std::string> kQuicklyFilled{"--quota-backend-bytes", "16777216",
                                              "--snapshot-count", "1000"};
// HaHost shortens it unless it is given.
const std::vector<std::string> kDefaultTtl{
    "--ttl", fmt::format("{}ms", config::HaStoreSettings().ttl.count())};

// Returns an empty string if the host is not serving.
std::string read(const HaHost& host, const std::string& path) {
  try {
    support::WireClient client(host.socket());
    return client.call(support::kRead, zstrings({path})).payload;
  } catch (const support::WireError&) {
    return {};
  }
}
bool write(const HaHost& host, const std::string& path, const std::string& value) {
  try {
    support::WireClient client(host.socket());
    return !client.call(support::kWrite, zstrings({path}) + value).is_error();
  } catch (const support::WireError&) {
    return false;
  }
}

// Makes the aged store the HA store, and starts the host "a" with its history.
std::unique_ptr<HaHost> start_aged_host(const EtcdCluster& etcd) {
  support::AgedVxenstored daemon({.parent_dir = "/dev/shm"});
  EXPECT_EQ(daemon.terminate(), 0);
  return std::make_unique<HaHost>(etcd, "a", kDefaultTtl, [&](const HaHost& host) {
    const CompletedProcess result = run_program(replicate_command(
        etcd.addresses(), "a", {"pool", "bootstrap", "ha", "--journal-dir", daemon.journal_dir()}));
    EXPECT_EQ(result.exit_code, 0) << result.err;
    std::filesystem::rename(daemon.history_dir(), host.state_dir() + "/history.git");
  });
}

bool has_aged_history(const HaHost& host) {
  return run_program(
             {"vxs", "-R", host.state_dir() + "/history.git", "read", "/aged/day", "--at", "aged"})
             .out == "35\n";
}

TEST(HaStore, GracefulFailoverPreservesAllWrites) {
  EtcdCluster etcd(1);
  const auto aged = start_aged_host(etcd);
  HaHost& a = *aged;
  ASSERT_TRUE(eventually([&] { return write(a, "/ha/web1", "config"); })) << a.log();
  HaHost b(etcd, "b");
  const std::int64_t begin = steady_ns();
  a.replicator().signal(SIGTERM);
  ASSERT_TRUE(eventually([&] { return read(b, "/ha/web1") == "config"; })) << a.log() << b.log();
  fmt::print("failover took {} ms\n", (steady_ns() - begin) / 1'000'000);
  EXPECT_EQ(a.replicator().wait(support::kDefaultTimeout), 0) << a.log();
  // Fail back to the first host, whose directory contains an outdated journal.
  ASSERT_TRUE(write(b, "/ha/web1", "new"));
  a.start();
  b.replicator().signal(SIGTERM);
  ASSERT_TRUE(eventually([&] { return read(a, "/ha/web1") == "new"; })) << a.log() << b.log();
}

// Rewrites 64 large nodes in each transaction until `end`. Returns the bytes that it has committed.
std::uint64_t flood(const HaHost& host, const std::string& directory, std::int64_t end_ns) {
  support::WireClient client(host.socket());
  const auto call = [&](auto type, const std::string& payload, std::uint32_t transaction) {
    const auto reply = client.call(type, payload, transaction);
    EXPECT_FALSE(reply.is_error()) << reply.payload << host.log();
    return reply.payload;
  };
  std::uint64_t committed = 0;
  for (int round = 0; !testing::Test::HasFailure(); ++round) {
    const std::string value = fmt::format("{:4000}", round);
    const auto id =
        static_cast<std::uint32_t>(std::stoul(call(support::kTransactionStart, zstrings({""}), 0)));
    for (int node = 0; node < 64; ++node) {
      if (steady_ns() >= end_ns) return committed;
      call(support::kWrite, zstrings({fmt::format("{}/{}", directory, node)}) + value, id);
    }
    call(support::kTransactionEnd, zstrings({"T"}), id);
    committed += 64 * value.size();
  }
  return committed;
}

TEST(HaStore, FloodIsThrottledOnEveryMemberAndNoRequestFails) {
  EtcdCluster etcd(1);
  const std::vector<std::string> no_failover{"--ttl", "5s"};
  HaHost a(etcd, "a", no_failover);
  ASSERT_TRUE(eventually([&] { return write(a, "/a/0", "") && write(a, "/b/0", ""); })) << a.log();
  HaHost b(etcd, "b", no_failover);
  ASSERT_TRUE(eventually([&] { return write(b, "/small", "1"); })) << b.log();
  const auto is_throttled = [](const HaHost& host) {
    return host.log().find("throttling writes") != std::string::npos;
  };
  // Exceed the burst in one transaction. With the checkpoint, the overdraft is about 100 s.
  const std::uint64_t bytes = replication::kHaBurstBytes + 20 * replication::kHaBytesPerSecond;
  const std::int64_t begin = steady_ns();
  support::WireClient client(a.socket());
  const auto id = static_cast<std::uint32_t>(
      std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload));
  const std::string value(4000, 'x');
  for (std::uint64_t node = 0; node < bytes / value.size(); ++node) {
    const std::string path = zstrings({fmt::format("/large/{}", node)});
    ASSERT_FALSE(client.call(support::kWrite, path + value, id).is_error());
  }
  ASSERT_FALSE(client.call(support::kTransactionEnd, zstrings({"T"}), id).is_error()) << a.log();
  ASSERT_TRUE(eventually([&] { return is_throttled(a) && is_throttled(b); })) << a.log() << b.log();

  const std::int64_t end = steady_ns() + 3'000'000'000;
  auto remote = std::async(std::launch::async, [&] { return flood(b, "/b", end); });
  const std::uint64_t flooded = flood(a, "/a", end) + remote.get();
  const auto seconds = static_cast<std::uint64_t>((steady_ns() - begin) / 1'000'000'000);
  EXPECT_LE(flooded, (seconds > 60 ? seconds : 0) * replication::kHaBytesPerSecond);
  EXPECT_TRUE(write(b, "/small", "2"));
  a.replicator().signal(SIGTERM);
  EXPECT_EQ(a.replicator().wait(support::kDefaultTimeout), 0) << a.log();
  EXPECT_TRUE(eventually([&] { return read(b, "/small") == "2"; })) << b.log();
}

TEST(HaStore, RecoversOnSameHostAfterDaemonOrReplicatorCrash) {
  EtcdCluster etcd(1);
  const auto aged = start_aged_host(etcd);
  HaHost& a = *aged;
  ASSERT_TRUE(eventually([&] { return write(a, "/a", "1"); })) << a.log();
  {
    support::WireClient client(a.socket());
    const pid_t daemon = a.daemon_pid();
    kill(daemon, SIGKILL);
    EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "1") << a.log();
    EXPECT_NE(a.daemon_pid(), daemon);
  }
  a.replicator().kill9();  // this also terminates the daemon
  a.start();
  ASSERT_TRUE(eventually([&] { return read(a, "/a") == "1"; })) << a.log();
  EXPECT_TRUE(write(a, "/a", "2"));
}

TEST(HaStore, StopsServingAndSuggestsRecoveryIfEtcdIsWiped) {
  EtcdCluster etcd(1);
  etcd.add_member("b");  // never reports, so it may have newer data
  HaHost a(etcd, "a");
  ASSERT_TRUE(eventually([&] { return write(a, "/a", "1"); })) << a.log();
  ASSERT_EQ(
      etcd.connect_with_retries()->commit({.deleted_prefixes = {"/vxs/"}, .puts = {}}).outcome,
      replication::CommitResult::Outcome::kCommitted);
  EXPECT_TRUE(eventually([&] {
    return a.log().find("--accept-loss --from a'") != std::string::npos;
  })) << a.log();
  EXPECT_EQ(a.daemon_pid(), 0);
}

TEST(HaStore, CorruptJournalIsNeitherServedNorModified) {
  EtcdCluster etcd(1);
  HaHost a(etcd, "a");
  ASSERT_TRUE(eventually([&] { return write(a, "/a", std::string(3000, 'x')); })) << a.log();
  ASSERT_TRUE(write(a, "/a", "1"));
  a.kill_all();
  const auto client = etcd.connect_with_retries();
  const replication::ReadRequest journal{
      .from = replication::journal_prefix("ha"),
      .to = replication::end_of_prefix(replication::journal_prefix("ha"))};
  auto damaged = client->read(journal)->keys;
  // Corrupt the middle of the large value, whose record is not the last one in the journal.
  for (auto& chunk : damaged) {
    const std::size_t pos = chunk.value.find(std::string(1000, 'x'));
    if (pos != std::string::npos) chunk.value[pos + 500] = 'y';
    ASSERT_EQ(client->commit({.puts = {{chunk.key, chunk.value}}}).outcome,
              replication::CommitResult::Outcome::kCommitted);
  }
  HaHost b(etcd, "b");
  ASSERT_TRUE(
      eventually([&] { return b.log().find("resigned as the leader") != std::string::npos; }));
  EXPECT_THAT(b.log(), HasSubstr("vxenstored keeps exiting"));
  EXPECT_NE(read(b, "/a"), "1");
  // Compare the journals, ignoring each segment's published length, which is in its first chunk.
  const auto contents = [](std::vector<replication::KeyValue> chunks) {
    std::map<std::string, std::string> result;
    for (auto& chunk : chunks) {
      if (chunk.key.ends_with("/0000000000")) chunk.value.replace(1024, 8, 8, '\0');
      result[chunk.key] = chunk.value;
    }
    return result;
  };
  EXPECT_TRUE(contents(client->read(journal)->keys) == contents(damaged)) << b.log();
}

// Runs `vxs status --all` for the host.
CompletedProcess status(const HaHost& host) {
  return run_program({"env", "XENSTORED_PATH=" + host.socket(), "vxs", "--state-dir",
                      host.state_dir(), "status", "--all"});
}

TEST(HaStore, HoldsRepliesAndLogsRemedyWhileEtcdIsFull) {
  EtcdCluster etcd(1, kSmallQuota);
  HaHost a(etcd, "a");
  ASSERT_TRUE(eventually([&] { return write(a, "/a", "1"); })) << a.log();
  CompletedProcess healthy;
  ASSERT_TRUE(eventually([&] {
    healthy = status(a);
    return testing::Matches(testing::ContainsRegex("lag-records: +0\n"))(healthy.out);
  })) << healthy.out;
  EXPECT_EQ(healthy.exit_code, 0) << healthy.out << healthy.err;
  EXPECT_THAT(healthy.out, testing::ContainsRegex("role: +leader\n +etcd: +ok\n +leader: +a\n"));

  etcd.fill();
  support::WireClient client(a.socket());
  client.send(
      {.type = support::kWrite, .req_id = 7, .tx_id = 0, .payload = zstrings({"/a"}) + "2"});
  ASSERT_TRUE(eventually([&] { return a.log().find("etcdctl alarm disarm") != std::string::npos; }))
      << a.log();
  // The status shows the error of the most recent call, which may be a timeout, so retry.
  CompletedProcess unhealthy;
  eventually([&] {
    unhealthy = status(a);
    return testing::Matches(testing::ContainsRegex("etcd: +no quorum[^\n]*space exceeded"))(
        unhealthy.out);
  });
  EXPECT_EQ(unhealthy.exit_code, 1) << unhealthy.out << unhealthy.err;
  EXPECT_THAT(unhealthy.out,
              testing::ContainsRegex("etcd: +no quorum for [0-9]+ s: .*space exceeded"));
  EXPECT_THROW((void)client.reply(std::chrono::milliseconds(1)), support::WireError);

  etcd.reclaim_space();
  ASSERT_TRUE(eventually([&] { return read(a, "/a") == "2"; })) << a.log();
  const std::string log = a.log();
  EXPECT_EQ(log.find("alarm disarm"), log.rfind("alarm disarm")) << log;
}

struct HaCluster {
  HaCluster() {
    hosts.push_back(start_aged_host(etcd));
    EXPECT_TRUE(eventually([&] { return write(*hosts[0], "/started", ""); })) << logs();
    for (const char* name : {"b", "c"})
      hosts.push_back(std::make_unique<HaHost>(etcd, name, kDefaultTtl));
    expect_aged_histories();
  }
  void expect_aged_histories() const {
    for (const auto& host : hosts)
      EXPECT_TRUE(eventually([&] { return has_aged_history(*host); })) << host->name() << logs();
  }
  // Returns the host that is serving according to the leader key, or nullptr.
  HaHost* current_leader() {
    const auto page = client->read({.from = replication::leader_key_name("ha")});
    if (!page || page->keys.empty()) return nullptr;
    const auto key = replication::parse_leader_key(page->keys[0].value);
    for (const auto& host : hosts) {
      if (key && key->host == host->name() &&
          key->state == replication::LeaderKey::State::kServing) {
        return host.get();
      }
    }
    return nullptr;
  }

  std::string logs() const {
    std::string combined;
    for (const auto& host : hosts) combined += "---- " + host->name() + "\n" + host->log();
    return combined;
  }

  EtcdCluster etcd{3, kQuicklyFilled};
  std::unique_ptr<replication::Etcd> client = etcd.connect();
  std::vector<std::unique_ptr<HaHost>> hosts;
};

struct Fault {
  const char* name;
  bool kills_host = false, kills_etcd_leader = false;
  bool fills_etcd = false;
  void (*inject)(HaHost&) = [](HaHost&) {};
};
const Fault kFaults[]{
    {.name = "leader killed", .kills_host = true},
    {.name = "leader hangs", .inject = [](HaHost& host) { host.signal_all(SIGSTOP); }},
    {.name = "leader partitioned", .inject = [](HaHost& host) { host.partition(); }},
    {.name = "etcd's leader killed", .kills_etcd_leader = true},
    {.name = "replicator hangs", .inject = [](HaHost& host) { host.replicator().signal(SIGSTOP); }},
    {.name = "leader and etcd's leader killed", .kills_host = true, .kills_etcd_leader = true},
    {.name = "etcd full", .fills_etcd = true},
};

// Fills etcd, checks that no new write is acknowledged while it is full, and then reclaims the
// space.
void fill_etcd_temporarily(const EtcdCluster& etcd, const LoadGenerator& load) {
  etcd.fill();
  const std::int64_t begin = steady_ns();
  // Delay: the window in which no write may be acknowledged.
  std::this_thread::sleep_for(std::chrono::milliseconds(700));
  EXPECT_LT(load.last_acked_write_start(), begin)
      << "a write was acknowledged although etcd was full";
  etcd.reclaim_space();
}

TEST(HaStore, StaysLinearizableUnderFaults) {
  const std::size_t fault_count = support::run_size(std::size(kFaults));
  HaCluster cluster;
  std::vector<std::string> sockets;
  sockets.reserve(std::size(cluster.hosts));
  for (const auto& host : cluster.hosts) sockets.push_back(host->socket());
  LoadGenerator load(sockets, 6);
  ASSERT_TRUE(eventually([&] { return load.last_acked_write_start() > 0; }))
      << cluster.hosts[0]->log();

  std::map<std::string, std::vector<std::int64_t>> outage_ms;
  for (std::size_t i = 0; i < fault_count; ++i) {
    const Fault& fault = kFaults[i % std::size(kFaults)];
    HaHost* victim = nullptr;
    ASSERT_TRUE(eventually([&] { return (victim = cluster.current_leader()) != nullptr; }));
    const std::size_t etcd_leader = fault.kills_etcd_leader ? cluster.etcd.leader() : 0;
    fault.inject(*victim);
    if (fault.fills_etcd) fill_etcd_temporarily(cluster.etcd, load);
    if (fault.kills_etcd_leader) cluster.etcd.member(etcd_leader).kill9();
    if (fault.kills_host) victim->kill_all();
    const std::int64_t begin = steady_ns();
    const bool recovered = eventually([&] { return load.last_acked_write_start() > begin; });
    outage_ms[fault.name].push_back((steady_ns() - begin) / 1'000'000);
    victim->signal_all(SIGCONT);
    victim->heal_partition();
    ASSERT_TRUE(recovered) << fault.name << '\n' << cluster.logs();
    if (fault.kills_host) victim->start();
    if (fault.kills_etcd_leader) cluster.etcd.restart(etcd_leader);
    ASSERT_TRUE(load.wait_for_writes_on_each_host(10)) << fault.name << '\n' << cluster.logs();
  }
  const auto history = load.stop();
  EXPECT_EQ(find_violation(history), "") << cluster.logs();
  cluster.expect_aged_histories();
  fmt::print("{} operations\n", history.size());
  for (auto& [name, times] : outage_ms) {
    std::sort(times.begin(), times.end());
    fmt::print("{}: recovered after {} ms (median), {} ms (maximum of {})\n", name,
               times[times.size() / 2], times.back(), times.size());
  }
}

}  // namespace
}  // namespace vxs::test
