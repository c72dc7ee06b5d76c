// Measures how quickly a new leader starts serving a large HA store, using a real three-member etcd
// cluster.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <csignal>
#include <optional>

#include "replication/pool/leader_key.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/server.hh"
#include "tests/support/eventually.hh"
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

std::uint64_t domain_count() { return support::run_size<std::uint64_t>(500); }

// Bootstraps an HA store that contains `count` domains with 60 nodes each.
void bootstrap_store(const EtcdCluster& etcd, std::uint64_t count) {
  const support::TempDir directory("/dev/shm");
  const bench::Command command =
      bench::vxenstored_command(directory.path(), bench::default_build());
  bench::Process daemon(command);
  const std::string socket = directory.path() + "/run/socket";
  bench::Client client = bench::connect_when_ready(daemon, socket, command.log);
  bench::write_domains(client, count);
  daemon.stop(SIGTERM, static_cast<int>(support::kDefaultTimeout.count()));
  const CompletedProcess result = run_program(replicate_command(
      etcd.addresses(), "a",
      {"pool", "bootstrap", "ha", "--journal-dir", directory.path() + "/journal"}));
  ASSERT_EQ(result.exit_code, 0) << result.err;
}

std::optional<replication::LeaderKey> current_leader_key(replication::Etcd& etcd) {
  const auto page = etcd.read({.from = replication::leader_key_name("ha")});
  if (!page || page->keys.empty()) return std::nullopt;
  return replication::parse_leader_key(page->keys[0].value);
}

bool can_read(const HaHost& host, const std::string& path) {
  try {
    support::WireClient client(host.socket());
    return !client.call(support::kRead, support::zstrings({path})).is_error();
  } catch (const support::WireError&) {
    return false;
  }
}

// Returns the time in milliseconds from `host` acquiring the leader key, with a term greater than
// `term`, to its first successful reply. Returns -1 on timeout.
std::int64_t time_to_serve(replication::Etcd& etcd, const HaHost& host, std::uint64_t term) {
  const bool acquired = eventually([&] {
    const auto key = current_leader_key(etcd);
    return key && key->term > term;
  });
  const std::int64_t begin = steady_ns();
  const std::string last_path = bench::domain_leaves(domain_count()).back();
  if (!acquired || !eventually([&] { return can_read(host, last_path); })) return -1;
  return (steady_ns() - begin) / 1'000'000;
}

TEST(LargeStore, ServesAfterAcquiringLeaderKey) {
  EtcdCluster etcd(3);
  ASSERT_NO_FATAL_FAILURE(bootstrap_store(etcd, domain_count()));
  const auto client = etcd.connect_with_retries();
  std::uint64_t term = current_leader_key(*client)->term;
  std::vector<std::int64_t> times;
  const char* const names[]{"a", "b", "c", "a", "b"};
  std::unique_ptr<HaHost> leader;
  for (const char* name : names) {
    auto next = std::make_unique<HaHost>(etcd, name);
    if (leader) leader->kill_all();
    times.push_back(time_to_serve(*client, *next, term));
    ASSERT_GE(times.back(), 0) << next->log();
    fmt::print("{}", next->log());
    term = current_leader_key(*client)->term;
    leader = std::move(next);
  }
  std::sort(times.begin(), times.end());
  fmt::print("{} nodes: serving {} ms after acquiring the leader key (median; {} to {})\n",
             domain_count() * bench::kNodesPerDomain, times[times.size() / 2], times.front(),
             times.back());
}

}  // namespace
}  // namespace vxs::test
