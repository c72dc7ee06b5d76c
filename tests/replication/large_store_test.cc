// Measures how quickly a new leader starts serving a large HA store, using a real three-member etcd
// cluster. The threshold is enforced only if VXS_BARS is set.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <optional>

#include "replication/writer/writer_key.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/server.hh"
#include "tests/replication/etcd_cluster.hh"
#include "tests/replication/load.hh"
#include "tests/replication/replicate.hh"
#include "tests/replication/shared_host.hh"
#include "tests/support/patience.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::eventually;

std::uint64_t domains() {
  const char* const wanted = std::getenv("VXS_DOMAINS");
  return wanted == nullptr ? 500 : std::strtoull(wanted, nullptr, 10);
}

// Bootstraps an HA store that contains `count` domains with 60 nodes each.
void publish_domains(const EtcdCluster& etcd, std::uint64_t count) {
  const bench::ScratchDirectory directory;
  const bench::Command command =
      bench::vxenstored_command(directory.path(), bench::default_server_paths());
  bench::Process daemon(command);
  const std::string socket = directory.path() / "run" / "socket";
  bench::wait_until_ready(daemon, socket, command.log,
                          static_cast<int>(support::kPatience.count()));
  bench::Connection connection(socket);
  bench::write_domains(connection, count);
  daemon.stop(SIGTERM, static_cast<int>(support::kPatience.count()));
  const Ended put = run_program(
      replicate(etcd.addresses(), "a",
                {"fleet", "bootstrap", "ha", "--journal-dir", directory.path() / "journal"}));
  ASSERT_EQ(put.exit_code, 0) << put.err;
}

std::optional<replication::WriterKey> writer(replication::Etcd& etcd) {
  const auto page = etcd.read({.from = replication::writer_key_name("ha")});
  if (!page || page->keys.empty()) return std::nullopt;
  return replication::parse_writer_key(page->keys[0].value);
}

bool answers(const SharedHost& host, const std::string& path) {
  try {
    support::WireClient client(host.socket());
    return !client.call(support::kRead, support::zstrings({path})).is_error();
  } catch (const support::WireError&) {
    return false;
  }
}

// Returns the time in milliseconds from `host` acquiring the leader key, with a term greater than
// `term`, to its first successful reply. Returns -1 on timeout.
std::int64_t time_to_serve(replication::Etcd& etcd, const SharedHost& host, std::uint64_t epoch) {
  const bool is_taken = eventually([&] {
    const auto key = writer(etcd);
    return key && key->epoch > epoch;
  });
  const std::int64_t begin = steady_ns();
  const std::string last = bench::domain_leaves(domains()).back();
  if (!is_taken || !eventually([&] { return answers(host, last); })) return -1;
  return (steady_ns() - begin) / 1'000'000;
}

TEST(LargeStore, ServesSoonAfterAcquiringLeaderKey) {
  EtcdCluster etcd(3);
  ASSERT_NO_FATAL_FAILURE(publish_domains(etcd, domains()));
  const auto client = etcd.connect_patiently();
  std::uint64_t epoch = writer(*client)->epoch;
  std::vector<std::int64_t> times;
  const char* const names[]{"a", "b", "c", "d", "e"};
  std::unique_ptr<SharedHost> serving;
  for (const char* name : names) {
    auto next = std::make_unique<SharedHost>(etcd, name);
    if (serving) serving->kill_all();
    times.push_back(time_to_serve(*client, *next, epoch));
    ASSERT_GE(times.back(), 0) << next->log();
    fmt::print("{}", next->log());
    epoch = writer(*client)->epoch;
    serving = std::move(next);
  }
  std::sort(times.begin(), times.end());
  fmt::print("{} nodes: serving {} ms after acquiring the leader key (median; {} to {})\n",
             domains() * bench::kNodesPerDomain, times[times.size() / 2], times.front(),
             times.back());
  if (std::getenv("VXS_THRESHOLDS") != nullptr) {
    EXPECT_LE(times[times.size() / 2], 1500);
  }
}

}  // namespace
}  // namespace vxs::test
