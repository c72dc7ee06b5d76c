#include "tests/system/etcd/etcd_cluster.hh"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <stdexcept>

#include "replication/pool/members.hh"
#include "store/base/unix_socket.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/shared_memory.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

constexpr int kFirstPort = 20000, kLastPort = 32000, kPortBlock = 100;

// Returns the first port of a block that no other test process uses. The reservation is an abstract
// socket, which lasts until this process exits.
int reserve_port_block() {
  for (int first = kFirstPort; first < kLastPort; first += kPortBlock) {
    auto reservation = bind_unix('\0' + fmt::format("vxs-test-ports-{}", first), SOCK_DGRAM);
    if (!reservation) continue;
    (void)reservation->release();
    return first;
  }
  throw std::runtime_error("all test ports are reserved");
}

bool is_free(int port) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const bool free = bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
  close(fd);
  return free;
}

class RetryingClient final : public replication::Etcd {
 public:
  explicit RetryingClient(std::unique_ptr<Etcd> client) : client_(std::move(client)) {}

  Result<replication::Page> read(const replication::ReadRequest& query) override {
    Result<replication::Page> page;
    support::eventually([&] {
      page = client_->read(query);
      return page || !is_etcd_timeout(page.error().message);
    });
    return page;
  }

  replication::CommitResult commit(const replication::Transaction& transaction) override {
    using Outcome = replication::CommitResult::Outcome;
    replication::CommitResult result;
    int attempts = 0;
    support::eventually([&] {
      ++attempts;
      result = client_->commit(transaction);
      return !is_etcd_timeout(result.error);
    });
    if (attempts == 1 || result.outcome != Outcome::kGuardFailed) return result;
    // An attempt that timed out may have committed. If so, the guard key has the value that it
    // wrote.
    const auto guard = read({.from = transaction.guards.front().key});
    if (!guard || guard->keys.empty()) return result;
    const replication::KeyValue& found = guard->keys.front();
    const bool was_committed = std::ranges::any_of(transaction.puts, [&](const auto& put) {
      return put.key == found.key && put.value == found.value;
    });
    if (was_committed) result = {.outcome = Outcome::kCommitted, .revision = found.revision};
    return result;
  }

  Result<replication::EtcdMembership> membership() override { return client_->membership(); }
  std::vector<replication::EtcdReply> probe(
      const std::vector<replication::EtcdMember>& servers) override {
    return client_->probe(servers);
  }
  Result<replication::EtcdHealth> health() override { return client_->health(); }

 private:
  std::unique_ptr<Etcd> client_;
};

}  // namespace

int free_port() {
  static int next = 0, end = 0;
  for (;;) {
    if (next == end) {
      next = reserve_port_block();
      end = next + kPortBlock;
    }
    if (const int port = next++; is_free(port)) return port;
  }
}

EtcdCluster::EtcdCluster(int members, std::vector<std::string> arguments)
    : dir_(support::scratch_parent()) {
  support::require_package("etcd-server", "command -v etcd");
  const bool tls =
      std::find(arguments.begin(), arguments.end(), "--client-cert-auth") != arguments.end();
  std::string initial_cluster;
  std::vector<std::string> peers;
  for (int i = 0; i < members; ++i) {
    addresses_.push_back(fmt::format("{}://127.0.0.1:{}", tls ? "https" : "http", free_port()));
    peers.push_back(fmt::format("http://127.0.0.1:{}", free_port()));
    initial_cluster += fmt::format("{}m{}={}", i == 0 ? "" : ",", i, peers.back());
  }
  for (std::size_t i = 0; i < peers.size(); ++i) {
    const std::string name = fmt::format("m{}", i);
    support::Command command;
    command.argv = {"/usr/bin/env",
                    "etcd",
                    "--name",
                    name,
                    "--data-dir",
                    dir_.path() + "/" + name,
                    "--listen-client-urls",
                    addresses_[i],
                    "--advertise-client-urls",
                    addresses_[i],
                    "--listen-peer-urls",
                    peers[i],
                    "--initial-advertise-peer-urls",
                    peers[i],
                    "--initial-cluster",
                    initial_cluster,
                    "--log-level",
                    "error"};
    // A single member waits for up to one election timeout at its first start.
    if (members == 1) {
      command.argv.insert(command.argv.end(),
                          {"--heartbeat-interval", "20", "--election-timeout", "100"});
    }
    command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
    command.output = dir_.path() + "/" + name + ".log";
    commands_.push_back(command);
    processes_.push_back(std::make_unique<support::ChildProcess>(command));
  }
  if (tls) return;
  const auto client = connect();
  if (!support::eventually([&] { return client->read({.from = "ready"}).has_value(); })) {
    throw std::runtime_error("etcd is not responding:\n" + output(0));
  }
}

std::string EtcdCluster::output(std::size_t member) const {
  return support::contents(commands_.at(member).output);
}

void EtcdCluster::restart(std::size_t member, const std::vector<std::string>& arguments) {
  support::Command command = commands_.at(member);
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  processes_.at(member) = std::make_unique<support::ChildProcess>(command);
}

std::string EtcdCluster::add_member(const std::string& name, std::string address) const {
  if (address.empty()) address = fmt::format("127.0.0.1:{}", free_port());
  const replication::Transaction put{
      .puts = {{replication::member_key_name(name), "address=" + address}}};
  const auto client = connect();
  if (!support::eventually([&] { return client->commit(put).error.empty(); })) {
    throw std::runtime_error("cannot add the member " + name);
  }
  return address;
}

void EtcdCluster::compact(std::int64_t revision) const {
  (void)etcdctl({"compact", "--physical", std::to_string(revision)});
}

std::size_t EtcdCluster::leader() const {
  std::size_t found = addresses_.size();
  support::eventually([&] {
    const std::string status = etcdctl({"endpoint", "status"});
    for (std::size_t i = 0; i < addresses_.size(); ++i) {
      // Example line: "http://127.0.0.1:20001, 8e9e05c52164694d, 3.4.23, 20 kB, true, ..."
      const std::size_t line = status.find(addresses_[i] + ",");
      if (line == std::string::npos) continue;
      const std::string_view remainder = std::string_view(status).substr(line);
      if (remainder.substr(0, remainder.find('\n')).find("B, true, ") != std::string::npos)
        found = i;
    }
    return found < addresses_.size();
  });
  return found < addresses_.size() ? found : throw std::runtime_error("etcd has no leader");
}

void EtcdCluster::fill() const {
  const auto client = connect();
  // Fill etcd with values of 256 KiB. On a loaded machine, writing a larger value would exceed the
  // client's timeout.
  const std::string filler(1 << 18, 'x');
  const auto is_refused = [&](const std::string& value) {
    const auto result = client->commit({.puts = {{"/filler", value}}});
    return result.error.find("space exceeded") != std::string::npos;
  };
  // A member may raise the alarm after it has refused a large value. Small ones fit until then.
  const bool is_full = support::eventually([&] { return is_refused(filler) && is_refused("x"); },
                                           3 * support::kDefaultTimeout);
  if (!is_full) throw std::runtime_error("cannot fill the etcd database");
}

void EtcdCluster::reclaim_space() const {
  const auto client = connect();
  const std::uint64_t full_size = max_database_size();
  // Members apply a compaction at different times. A member that is defragmented before it has
  // compacted soon fills up again, so repeat until every database has shrunk.
  const bool has_space = support::eventually([&] {
    const auto page = client->read({.from = "ready"});
    if (!page) return false;
    compact(page->revision);
    (void)etcdctl({"defrag"});  // defragments all members
    (void)etcdctl({"alarm", "disarm"});
    const auto result = client->commit({.puts = {{"/filler", ""}}});
    return result.outcome == replication::CommitResult::Outcome::kCommitted &&
           max_database_size() <= full_size / 2 && etcdctl({"alarm", "list"}).empty();
  });
  if (!has_space) throw std::runtime_error("cannot reclaim space in the etcd database");
}

std::uint64_t EtcdCluster::max_database_size() const {
  const std::string status = etcdctl({"endpoint", "status", "--write-out", "json"});
  constexpr std::string_view kSizeField = "\"dbSize\":";
  std::uint64_t largest = 0;
  std::size_t members = 0;
  for (std::size_t pos = 0; (pos = status.find(kSizeField, pos)) != std::string::npos; ++members) {
    pos += kSizeField.size();
    largest = std::max<std::uint64_t>(largest, std::strtoull(status.c_str() + pos, nullptr, 10));
  }
  return members == addresses_.size() ? largest : UINT64_MAX;
}

std::string EtcdCluster::etcdctl(std::vector<std::string> arguments) const {
  std::string endpoints;
  for (const std::string& address : addresses_)
    endpoints += (endpoints.empty() ? "" : ",") + address;
  support::require_package("etcd-client", "command -v etcdctl");
  arguments.insert(arguments.begin(),
                   {"env", "ETCDCTL_API=3", "ETCDCTL_ENDPOINTS=" + endpoints, "etcdctl"});
  return run_program(arguments).out;
}

std::unique_ptr<replication::Etcd> EtcdCluster::connect() const {
  auto client = replication::connect({.members = addresses_, .ca = {}, .cert = {}, .key = {}});
  if (!client) throw std::runtime_error(client.error().message);
  return *std::move(client);
}

std::unique_ptr<replication::Etcd> EtcdCluster::connect_with_retries() const {
  return std::make_unique<RetryingClient>(connect());
}

}  // namespace vxs::test
