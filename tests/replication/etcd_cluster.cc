#include "tests/replication/etcd_cluster.hh"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <stdexcept>

#include "tests/replication/replicate.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/patience.hh"

namespace vxs::test {
namespace {

constexpr int kFirstPort = 20000, kLastPort = 32000;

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

class PatientClient final : public replication::Etcd {
 public:
  explicit PatientClient(std::unique_ptr<Etcd> client) : client_(std::move(client)) {}

  tl::expected<replication::Page, std::string> read(const replication::Read& wanted) override {
    tl::expected<replication::Page, std::string> page;
    support::eventually([&] {
      page = client_->read(wanted);
      return page || !is_late(page.error());
    });
    return page;
  }

  replication::Committed commit(const replication::Transaction& transaction) override {
    using Outcome = replication::Committed::Outcome;
    replication::Committed committed;
    int tries = 0;
    support::eventually([&] {
      ++tries;
      committed = client_->commit(transaction);
      return !is_late(committed.error);
    });
    if (tries == 1 || committed.outcome != Outcome::kRefused) return committed;
    // An attempt that timed out may have committed. If so, the guard key has the value that it
    // wrote.
    const auto guard = read({.from = transaction.guard});
    if (!guard || guard->keys.empty()) return committed;
    const replication::KeyValue& found = guard->keys.front();
    const bool is_done = std::ranges::any_of(transaction.puts, [&](const auto& put) {
      return put.key == found.key && put.value == found.value;
    });
    if (is_done) committed = {.outcome = Outcome::kDone, .revision = found.revision};
    return committed;
  }

  tl::expected<void, std::string> compact(std::int64_t revision) override {
    tl::expected<void, std::string> done;
    int tries = 0;
    support::eventually([&] {
      ++tries;
      done = client_->compact(revision);
      return done || !is_late(done.error());
    });
    // An attempt that timed out may have succeeded.
    if (tries > 1 && !done && done.error().find("compacted") != std::string::npos) return {};
    return done;
  }

 private:
  std::unique_ptr<Etcd> client_;
};

}  // namespace

int free_port() {
  // Derive the first port from the pid, so that concurrent tests use different ranges.
  static int next = kFirstPort + getpid() * 37 % (kLastPort - kFirstPort);
  do {
    next = next >= kLastPort ? kFirstPort : next + 1;
  } while (!is_free(next));
  return next;
}

EtcdCluster::EtcdCluster(int members, std::vector<std::string> arguments) : dir_("/dev/shm") {
  support::require_program("/usr/bin/etcd", "apt install etcd-server");
  const bool tls =
      std::find(arguments.begin(), arguments.end(), "--client-cert-auth") != arguments.end();
  std::string all;
  std::vector<std::string> peers;
  for (int i = 0; i < members; ++i) {
    addresses_.push_back(fmt::format("{}://127.0.0.1:{}", tls ? "https" : "http", free_port()));
    peers.push_back(fmt::format("http://127.0.0.1:{}", free_port()));
    all += fmt::format("{}m{}={}", i == 0 ? "" : ",", i, peers.back());
  }
  for (std::size_t i = 0; i < peers.size(); ++i) {
    const std::string name = fmt::format("m{}", i);
    support::Command command;
    command.argv = {"/usr/bin/etcd",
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
                    all,
                    "--log-level",
                    "error"};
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

void EtcdCluster::restart(std::size_t member) {
  processes_.at(member) = std::make_unique<support::ChildProcess>(commands_.at(member));
}

std::size_t EtcdCluster::leader() const {
  std::size_t found = addresses_.size();
  support::eventually([&] {
    const std::string all = etcdctl({"endpoint", "status"});
    for (std::size_t i = 0; i < addresses_.size(); ++i) {
      // Example line: "http://127.0.0.1:20001, 8e9e05c52164694d, 3.4.23, 20 kB, true, ..."
      const std::size_t line = all.find(addresses_[i] + ",");
      if (line == std::string::npos) continue;
      const std::string_view words = std::string_view(all).substr(line);
      if (words.substr(0, words.find('\n')).find("B, true, ") != std::string::npos) found = i;
    }
    return found < addresses_.size();
  });
  return found < addresses_.size() ? found : throw std::runtime_error("etcd has no leader");
}

void EtcdCluster::fill() const {
  const auto client = connect();
  // On a loaded machine, writing a larger value would exceed the client's timeout.
  const std::string much(1 << 18, 'x');
  const bool is_full = support::eventually(
      [&] {
        const auto done = client->commit(
            {.guard = "/none", .guard_revision = 0, .removed = {}, .puts = {{"/filler", much}}});
        return done.error.find("space exceeded") != std::string::npos;
      },
      3 * support::kPatience);
  if (!is_full) throw std::runtime_error("cannot fill the etcd database");
}

void EtcdCluster::make_room() const {
  const auto client = connect();
  const std::uint64_t full = largest_database();
  // Members apply a compaction at different times. A member that is defragmented before it has
  // compacted soon fills up again, so repeat until every database has shrunk.
  const bool has_room = support::eventually([&] {
    const auto page = client->read({.from = "ready"});
    if (!page) return false;
    (void)client->compact(page->revision);
    (void)etcdctl({"defrag"});  // defragments all members
    (void)etcdctl({"alarm", "disarm"});
    const auto done = client->commit(
        {.guard = "/none", .guard_revision = 0, .removed = {}, .puts = {{"/filler", ""}}});
    return done.outcome == replication::Committed::Outcome::kDone &&
           largest_database() <= full / 2 && etcdctl({"alarm", "list"}).empty();
  });
  if (!has_room) throw std::runtime_error("cannot reclaim space in the etcd database");
}

std::uint64_t EtcdCluster::largest_database() const {
  const std::string status = etcdctl({"endpoint", "status", "--write-out", "json"});
  constexpr std::string_view kSize = "\"dbSize\":";
  std::uint64_t largest = 0;
  std::size_t members = 0;
  for (std::size_t at = 0; (at = status.find(kSize, at)) != std::string::npos; ++members) {
    at += kSize.size();
    largest = std::max<std::uint64_t>(largest, std::strtoull(status.c_str() + at, nullptr, 10));
  }
  return members == addresses_.size() ? largest : UINT64_MAX;
}

std::string EtcdCluster::etcdctl(std::vector<std::string> words) const {
  std::string all;
  for (const std::string& each : addresses_) all += (all.empty() ? "" : ",") + each;
  support::require_program("/usr/bin/etcdctl", "apt install etcd-client");
  words.insert(words.begin(), {"env", "ETCDCTL_API=3", "ETCDCTL_ENDPOINTS=" + all, "etcdctl"});
  return run_program(words).out;
}

std::unique_ptr<replication::Etcd> EtcdCluster::connect() const {
  auto client = replication::connect({.members = addresses_, .ca = {}, .cert = {}, .key = {}});
  if (!client) throw std::runtime_error(client.error());
  return *std::move(client);
}

std::unique_ptr<replication::Etcd> EtcdCluster::connect_patiently() const {
  return std::make_unique<PatientClient>(connect());
}

}  // namespace vxs::test
