// Tests the disk locks' commands, and races under faults, against real etcd and without an HA
// store. tests/unit/replication/host_locks_test.cc covers the protocol in detail.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <deque>
#include <filesystem>
#include <fstream>
#include <future>
#include <random>
#include <thread>

#include "replication/locks/host_locks.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/long_run.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"
#include "tests/system/etcd/tcp_proxy.hh"

namespace vxs::test {
namespace disk_locks {
namespace {

using namespace std::chrono_literals;
using replication::LocalLock;
using support::eventually;
using testing::ContainsRegex;
using testing::HasSubstr;

const std::string kUuid = "8d3f2a10-0000-4000-8000-000000000001";
const std::vector<std::string> kFastElections{"--election-timeout", "500", "--heartbeat-interval",
                                              "50"};

// A member of the pool that has a disk named web1, and uses the first member of etcd.
struct LockHost {
  LockHost(EtcdCluster& etcd, const std::string& name, const std::string& interval = "100ms") {
    etcd.add_member(name);
    std::filesystem::create_directory(dir.path() + "/disks");
    std::ofstream(dir.path() + "/disks/web1") << "";
    std::ofstream(dir.path() + "/toml")
        << fmt::format("[replication]\nname = '{}'\nlock-dir = '{}'\ninterval = '{}'\n", name,
                       dir.path(), interval);
    command = {"/usr/bin/env",          "XENSTORED_PATH=" + dir.path() + "/socket",
               "vxenstored-replicate",  "--config",
               dir.path() + "/toml",    "--etcd",
               etcd.addresses().front()};
  }

  [[nodiscard]] CompletedProcess run(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), command.begin(), command.end());
    return run_program(arguments);
  }
  [[nodiscard]] CompletedProcess attach(std::vector<std::string> options = {}) const {
    options.insert(options.begin(), {"lock", "attach", dir.path() + "/disks/web1", "--device",
                                     "vbd/1", "--domid", "1", "--uuid", kUuid, "--vm=web1\x1b"});
    return run(options);
  }
  [[nodiscard]] support::ChildProcess start_service() const {
    std::vector<std::string> arguments = command;
    arguments.emplace_back("agent");
    return start_program(arguments, dir.path() + "/log");
  }

  support::TempDir dir{"/dev/shm"};
  std::vector<std::string> command;
};

TEST(DiskLock, CommandsRefuseASecondHostWhileAVmIsRunningOrSaved) {
  EtcdCluster etcd(1, kFastElections);
  const LockHost a(etcd, "a"), b(etcd, "b");
  EXPECT_THAT(b.run({"lock", "ready"}).err, HasSubstr("waiting for the locks of a\nhint: "));
  EXPECT_EQ(a.attach().out, "disk=name-web1\n");
  EXPECT_EQ(b.run({"lock", "ready"}).exit_code, 0);
  const CompletedProcess refused = b.attach();
  EXPECT_EQ(refused.exit_code, 1);
  EXPECT_THAT(refused.err, ContainsRegex("in use by web1.x1b on a since .*[0-9]{2}:[0-9]{2}\n"));
  EXPECT_EQ(b.run({"lock", "detach", "vbd/1"}).exit_code, 0);
  EXPECT_THAT(b.run({"pool", "locks"}).out,
              ContainsRegex("DISK\nweb1.x1b +a +running [0-9: -]+name-web1\n$"));

  // The save is recorded although no etcd client can be created.
  EXPECT_EQ(a.run({"--etcd=invalid", "lock", "detach", "--saved", "vbd/1"}).exit_code, 3);
  EXPECT_EQ(a.run({"lock", "sync"}).exit_code, 0);
  EXPECT_THAT(b.attach().err, HasSubstr(" pool release a --disk name-web1"));
  EXPECT_THAT(b.run({"pool", "release", "a", "--disk", "name-web1"}).err, HasSubstr("now invalid"));
  EXPECT_THAT(a.attach({"--restore"}).err, HasSubstr("may have changed"));
  EXPECT_EQ(b.attach().exit_code, 0);
}

// Regression test: the command failed if another process on the host sent a heartbeat meanwhile.
TEST(DiskLock, ConcurrentReadinessChecksSucceed) {
  EtcdCluster etcd(1, kFastElections);
  const LockHost a(etcd, "a");
  ASSERT_EQ(a.run({"lock", "sync"}).exit_code, 0);
  for (int round = 0; round < 15; ++round) {
    std::array<std::future<CompletedProcess>, 4> checks;
    for (auto& check : checks)
      check = std::async(std::launch::async, [&a] { return a.run({"lock", "ready"}); });
    for (auto& check : checks) {
      const CompletedProcess result = check.get();
      ASSERT_EQ(result.exit_code, 0) << result.err;
    }
  }
}

TEST(DiskLock, ServiceUpdatesTheLocksAndItsHeartbeatsPreventARelease) {
  EtcdCluster etcd(1, kFastElections);
  const LockHost a(etcd, "a", "1s");
  EXPECT_THAT(a.attach({"--etcd=invalid", "--override"}).err, HasSubstr("without a lock"));
  const support::ChildProcess service = a.start_service();
  const auto client = etcd.connect_with_retries();
  ASSERT_TRUE(eventually([&] { return !replication::read_lock_table(*client).value().empty(); }));
  const LockHost b(etcd, "b");
  EXPECT_THAT(b.run({"pool", "release", "a", "--already-fenced"}).err,
              HasSubstr("a is sending heartbeats"));
  EXPECT_EQ(b.attach().exit_code, 1);
}

TEST(DiskLock, ReleaseRequiresASuccessfulFenceOfAMember) {
  EtcdCluster etcd(1, kFastElections);
  const LockHost b(etcd, "b");
  ASSERT_EQ(b.run({"lock", "sync"}).exit_code, 0);
  etcd.add_member("a");
  const auto client = etcd.connect_with_retries();
  const support::TempDir dir;
  // The short interval shortens the wait for heartbeats.
  replication::HostLocks a(*client, {"a", "boot", "", dir.path(), dir.path()}, 4ms);
  ASSERT_TRUE(a.attach({.disk = "d1", .device = "1", .uuid = kUuid, .vm = "v"}, 1min));
  ASSERT_TRUE(a.attach({.disk = "d2", .device = "2", .uuid = kUuid, .vm = "v"}, 1min));
  const auto release = [&b](std::vector<std::string> options) {
    options.insert(options.begin(), {"pool", "release", "a"});
    return b.run(options);
  };
  const std::string log = dir.path() + "/fenced", fence = "--fence=echo {host} >>" + log;
  EXPECT_THAT(release({}).err, HasSubstr("no fence command"));
  EXPECT_THAT(release({"--fence=exit 7"}).err, HasSubstr("status 7"));
  EXPECT_THAT(release({"--fence=sleep 100", "--fence-timeout=100ms"}).err, HasSubstr("timed out"));
  EXPECT_EQ(release({fence, "--disk=d1"}).out, "Released d1\n");
  ASSERT_TRUE(replication::commit_or_fail(*client, {.deleted_keys = {"/vxs/pool/member/a"}}));
  EXPECT_THAT(release({fence}).err, HasSubstr("not a member"));
  EXPECT_EQ(release({fence, "--already-fenced"}).out, "Released d2\n");
  EXPECT_THAT(release({fence}).err, HasSubstr("a holds no locks"));
  EXPECT_EQ(support::contents(log), "a\n");
}

TEST(DiskLock, ForcedClusterGrantsNothingUntilTheOtherHostHasReported) {
  EtcdCluster etcd(3, kFastElections);
  LockHost a(etcd, "a");
  const LockHost b(etcd, "b");
  ASSERT_EQ(a.run({"lock", "sync"}).exit_code + b.run({"lock", "sync"}).exit_code, 0);
  etcd.member(0).signal(SIGTERM);
  ASSERT_TRUE(etcd.member(0).wait(support::kDefaultTimeout));
  a.command.back() = etcd.addresses()[1];
  ASSERT_EQ(a.attach().exit_code, 0);
  etcd.member(1).kill9();
  etcd.member(2).kill9();

  etcd.restart(0, {"--force-new-cluster"});
  ASSERT_EQ(b.run({"lock", "sync"}).err, "");
  EXPECT_THAT(b.attach({"--timeout=1ms"}).err,
              HasSubstr("new cluster: waiting for the locks of a\nhint: "));
  a.command.back() = etcd.addresses()[0];
  EXPECT_EQ(a.run({"lock", "sync"}).err, "");
  EXPECT_THAT(b.attach().err, HasSubstr("in use by"));
}

TEST(DiskLock, LockStaysIfTheWritesInFlightCannotBeChecked) {
  EtcdCluster etcd(1, kFastElections);
  const LockHost a(etcd, "a");
  ASSERT_EQ(a.attach().exit_code, 0);
  for (const auto& file : std::filesystem::recursive_directory_iterator(a.dir.path())) {
    if (file.path().filename() == "target-name-web1") std::filesystem::remove(file);
  }
  const CompletedProcess refused = a.run({"lock", "detach", "vbd/1"});
  EXPECT_EQ(refused.exit_code, 1);
  EXPECT_THAT(refused.err, HasSubstr("--path"));
  EXPECT_EQ(a.run({"lock", "detach", "--path=/dev/nul", "vbd/1"}).exit_code, 1);
  EXPECT_THAT(a.run({"pool", "locks"}).out, HasSubstr("draining"));
  EXPECT_EQ(a.run({"lock", "detach", "--path=/dev/null", "vbd/1"}).exit_code, 0);
  EXPECT_THAT(a.run({"pool", "locks"}).out, testing::Not(HasSubstr("web1")));
}

// A host whose connections to etcd can be paused, which delays the commits that are in flight.
struct Racer {
  Racer(EtcdCluster& etcd, std::size_t index) {
    const std::string name = fmt::format("host{}", index);
    etcd.add_member(name);
    replication::ClientOptions options;
    for (std::size_t i = 0; i < 3; ++i) {
      options.members.push_back(links.emplace_back(etcd.addresses()[(index + i) % 3]).address());
    }
    client = replication::connect(options).value();
    locks = std::make_unique<replication::HostLocks>(
        *client, replication::Machine{name, "boot", "", dir.path(), dir.path()}, 10ms);
  }

  support::TempDir dir{"/dev/shm"};
  std::deque<TcpProxy> links;
  std::unique_ptr<replication::Etcd> client;
  std::unique_ptr<replication::HostLocks> locks;
};

// Three hosts that repeatedly try to take the same disk at the same time. A winner keeps the disk
// until a rival has been refused in a later round, so a lock that a fault loses is detected.
class Racers {
 public:
  explicit Racers(EtcdCluster& etcd) : hosts{{etcd, 0}, {etcd, 1}, {etcd, 2}} {}

  void run_round() {
    std::vector<std::future<Result<LocalLock::State>>> results(std::size(hosts));
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (&hosts[i] == writer_) continue;
      results[i] = std::async(std::launch::async, [this, i, timeout = pick_timeout()] {
        return hosts[i].locks->attach(
            {.disk = "d", .device = "vbd", .domid = 1, .uuid = kUuid, .vm = "web1"}, timeout);
      });
    }
    const Racer* const previous = writer_;
    bool was_refused = false;
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (!results[i].valid()) continue;
      if (const auto state = results[i].get()) {
        if (std::exchange(writer_, &hosts[i]) != nullptr) ++double_wins;
        ++wins;
      } else if (state.error().kind == Error::Kind::kRejected) {
        was_refused = true;
        ++refusals;
      } else {
        ++timeouts;
      }
    }
    ++rounds;
    if (previous != nullptr && was_refused) {
      (void)std::exchange(writer_, nullptr)->locks->detach({"vbd"}, pick_timeout());
    } else if (writer_ == previous) {
      for (const Racer& host : hosts) (void)host.locks->sync(0ms);
    }
  }

  Racer hosts[3];
  std::atomic<std::size_t> rounds = 0, wins = 0, double_wins = 0, refusals = 0, timeouts = 0;

 private:
  // Without a retry, a commit is abandoned in flight. The long timeout outlasts an election.
  std::chrono::milliseconds pick_timeout() { return random_() % 3 == 0 ? 0ms : 1000ms; }

  std::mt19937 random_{support::run_seed(1)};
  Racer* writer_ = nullptr;
};

// Waits until `counter` has grown by `count`. Returns false if it stalls.
bool advances(const std::atomic<std::size_t>& counter, std::size_t count) {
  for (const std::size_t end = counter + count; counter < end;) {
    if (!eventually([&, before = counter.load()] { return counter > before; })) return false;
  }
  return true;
}

// Injects a fault and repairs it. Returns false if the races have stalled in between.
bool survives_fault(EtcdCluster& etcd, Racers& racers, std::size_t number) {
  enum Fault { kKillLeader, kHangLeader, kPartitionHost, kKillAll, kLoseAllLocks, kCount };
  const auto fault = static_cast<Fault>(number % kCount);
  const std::size_t leader = etcd.leader();
  const auto is_killed = [&](std::size_t i) {
    return fault == kKillAll || (fault == kKillLeader && i == leader);
  };
  std::deque<TcpProxy>& links = racers.hosts[number % 3].links;
  for (std::size_t i = 0; i < 3; ++i) {
    if (is_killed(i)) etcd.member(i).kill9();
    if (fault == kPartitionHost) links[i].pause();
  }
  if (fault == kHangLeader) etcd.member(leader).signal(SIGSTOP);
  if (fault == kLoseAllLocks) {
    EXPECT_TRUE(replication::commit_or_fail(*etcd.connect_with_retries(),
                                            {.deleted_prefixes = {"/vxs/lock/"}}));
  }
  const bool may_block = fault == kPartitionHost || fault == kKillAll;
  const bool has_advanced = advances(may_block ? racers.rounds : racers.wins, 2);
  if (fault == kHangLeader) etcd.member(leader).signal(SIGCONT);
  for (std::size_t i = 0; i < 3; ++i) {
    if (is_killed(i)) etcd.restart(i);
    links[i].resume();
  }
  return has_advanced;
}

TEST(DiskLockRace, NeverHasTwoWinnersUnderFaults) {
  const auto races = support::run_size<std::size_t>(50);
  const auto races_per_fault = std::clamp<std::size_t>(races / 5, 1, 40);
  EtcdCluster etcd(3, kFastElections);
  Racers racers(etcd);
  std::jthread rounds([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) racers.run_round();
  });
  std::size_t faults = 0;
  for (; faults * races_per_fault < races; ++faults) {
    ASSERT_TRUE(advances(racers.wins, races_per_fault)) << "before fault " << faults;
    ASSERT_TRUE(survives_fault(etcd, racers, faults)) << "fault " << faults;
  }
  rounds.request_stop();
  rounds.join();
  fmt::print("{} races won, {} refusals, {} timeouts, {} faults\n", racers.wins.load(),
             racers.refusals.load(), racers.timeouts.load(), faults);
  EXPECT_EQ(racers.double_wins, 0U);

  // No abandoned request leaves a lock behind for good.
  EXPECT_TRUE(eventually([&] {
    for (const Racer& host : racers.hosts) {
      (void)host.locks->detach({"vbd"}, 1s);
      (void)host.locks->sync(1s);
    }
    const auto table = replication::read_lock_table(*racers.hosts[0].client);
    return table && table->empty();
  }));
}

}  // namespace
}  // namespace disk_locks
}  // namespace vxs::test
