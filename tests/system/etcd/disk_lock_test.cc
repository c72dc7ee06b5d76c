// Tests the pool-wide disk locks: their rules and commands against one daemon, and races against an
// HA store under faults. tests/system/host/scenarios/disk-lock.sh tests the hotplug script.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <future>
#include <random>
#include <thread>

#include "replication/leader/leader_key.hh"
#include "replication/locks/boot_log.hh"
#include "replication/locks/host_locks.hh"
#include "store/base/descriptor.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/long_run.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/ha_host.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace disk_locks {
namespace {

using namespace std::chrono_literals;
using replication::Attachment;
using replication::HostLocks;
using replication::LocalLock;
using support::eventually;
using testing::ContainsRegex;
using testing::HasSubstr;

constexpr std::chrono::milliseconds kPatient = support::kDefaultTimeout;
const std::string kUuid = "8d3f2a10-0000-4000-8000-000000000001";

Attachment web1(std::uint32_t domid = 1) {
  return {.disk = "name-web1",
          .device = fmt::format("vbd/{}/51712", domid),
          .domid = domid,
          .uuid = kUuid,
          .vm = "web1"};
}

// A host with its own run directory, whose socket is a link that the test can redirect.
struct LockHost {
  explicit LockHost(std::string host_name) : name(std::move(host_name)) { boot(name + "-boot1"); }

  void connect(const std::string& socket) const {
    std::filesystem::remove(dir.path() + "/socket");
    std::filesystem::create_symlink(socket, dir.path() + "/socket");
  }
  void cut_off() const { connect("/missing"); }
  [[nodiscard]] HostLocks locks() const {
    return {name, boot_id, replication::recorded_boots(dir.path()), dir.path()};
  }
  void boot(const std::string& id) {
    boot_id = id;
    EXPECT_TRUE(replication::record_boot(dir.path(), id));
  }

  // Returns "" on success, and otherwise the error.
  std::string attach(const Attachment& attachment = web1(),
                     std::chrono::milliseconds timeout = kPatient) const {
    const auto state = locks().attach(attachment, timeout);
    return state ? "" : state.error().message;
  }
  bool detach(std::uint32_t domid = 1, std::chrono::milliseconds keep = 0ms,
              std::chrono::milliseconds timeout = kPatient) const {
    return locks().detach(web1(domid).device, keep, timeout).has_value();
  }
  // Returns "" on success, and otherwise the first error.
  std::string sync() const {
    const auto errors = locks().sync(kPatient);
    if (!errors) return errors.error().message;
    return errors->empty() ? "" : errors->front().message;
  }
  // Returns the hosts of all holders of all disks, such as "ab".
  [[nodiscard]] std::string holders() const {
    std::string hosts;
    const replication::LockTable table = locks().store(kPatient).list().value();
    for (const auto& [disk, entries] : table) {
      for (const auto& holder : entries.value()) hosts += holder.host;
    }
    return hosts;
  }

  std::string name, boot_id;
  support::TempDir dir{"/dev/shm"};
};

class DiskLock : public testing::Test {
 protected:
  DiskLock() {
    for (const LockHost* host : {&a, &b, &c}) host->connect(store.socket_path());
  }

  // Writes the host's configuration, gives it a disk named web1, and runs `vxs lock` there.
  static CompletedProcess vxs_lock(const LockHost& host, std::vector<std::string> arguments,
                                   const std::string& fence = "",
                                   std::chrono::milliseconds fence_timeout = kPatient) {
    const std::string dir = host.dir.path();
    std::filesystem::create_directory(dir + "/disks");
    std::ofstream(dir + "/disks/web1") << "";
    std::ofstream(dir + "/toml") << fmt::format(
        "[replication]\nname = '{}'\n[ha-store]\nmembers = ['a', 'b']\nrun-dir = '{}'\n"
        "fence-timeout = '{}ms'\n{}",
        host.name, dir, fence_timeout.count(), fence.empty() ? "" : "fence = '" + fence + "'\n");
    arguments.insert(arguments.begin(), {"vxs", "--config", dir + "/toml", "lock"});
    return run_program(arguments);
  }

  support::VxenstoredProcess store{{.parent_dir = "/dev/shm"}};
  LockHost a{"a"}, b{"b"}, c{"c"};
};

TEST_F(DiskLock, CommandsRefuseASecondHostUntilDetach) {
  const auto attach = [](const LockHost& host) {
    return vxs_lock(host, {"attach", "--device", "vbd/1/51712", "--domid", "1", "--uuid", kUuid,
                           "--vm=web1\x1b", "--", host.dir.path() + "/disks/web1"});
  };
  EXPECT_EQ(attach(a).exit_code, 0);
  EXPECT_EQ(attach(a).exit_code, 0);
  const CompletedProcess refused = attach(b);
  EXPECT_EQ(refused.exit_code, 1);
  EXPECT_THAT(refused.err, ContainsRegex("in use by web1.x1b on a since .*[0-9]{2}:[0-9]{2}\n"));
  EXPECT_THAT(vxs_lock(b, {}).out, ContainsRegex("DISK\nweb1.x1b +a +[0-9: -]+name-web1\n$"));
  EXPECT_EQ(vxs_lock(b, {"detach", "vbd/1/51712"}).exit_code, 0);
  EXPECT_EQ(a.holders(), "a") << "the detach after a refusal must not release the winner's lock";
  EXPECT_EQ(vxs_lock(a, {"detach", "vbd/1/51712"}).exit_code, 0);
  EXPECT_EQ(attach(b).exit_code, 0);
}

TEST_F(DiskLock, MigrationHandsTheLockOver) {
  Attachment receiver = web1();
  receiver.is_receiver = true;
  ASSERT_EQ(a.attach(), "");
  ASSERT_EQ(b.attach(receiver), "");
  EXPECT_THAT(c.attach(receiver), HasSubstr("in use by"));
  Attachment stub_domain = web1();
  stub_domain.device = "vbd/2/51712";
  EXPECT_EQ(b.attach(stub_domain), "");
  EXPECT_EQ(a.holders(), "ab");

  // Until its release is retried, the sender is listed, but cannot start the VM again.
  a.cut_off();
  EXPECT_FALSE(a.detach(1, 0ms, 10ms));
  a.connect(store.socket_path());
  EXPECT_THAT(a.attach(), HasSubstr("in use by web1 on b"));
  EXPECT_EQ(a.sync(), "");
  EXPECT_TRUE(b.detach(1));
  EXPECT_EQ(a.holders(), "b");
  EXPECT_TRUE(b.detach(2));
  EXPECT_EQ(a.holders(), "");
}

TEST_F(DiskLock, RebootingGuestKeepsItsLockEvenWithoutTheStore) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_TRUE(a.detach(1, 1h));
  EXPECT_EQ(a.sync(), "");
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));

  a.cut_off();
  Attachment other = web1(0);
  other.uuid = "other";
  EXPECT_EQ(a.attach(other, 10ms), "") << "pygrub";
  EXPECT_TRUE(a.detach(0));
  other.domid = 5;
  EXPECT_THAT(a.attach(other, 10ms), HasSubstr("unavailable"));
  EXPECT_EQ(a.attach(web1(2), 10ms), "");

  // The guest crashes and is not restarted.
  a.connect(store.socket_path());
  EXPECT_TRUE(a.detach(2, 1ms));
  EXPECT_TRUE(eventually([&] { return a.sync().empty() && a.holders().empty(); }));
}

TEST_F(DiskLock, OnlyAHostRebootReleasesAnAttachedDisk) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_EQ(a.sync() + b.sync(), "");
  std::filesystem::remove_all(a.dir.path() + "/disk-locks");
  EXPECT_EQ(a.sync(), "");
  EXPECT_EQ(a.holders(), "a") << "the VM may still be running";
  a.boot("boot2");
  EXPECT_EQ(a.sync(), "");
  EXPECT_EQ(a.holders(), "");
}

TEST_F(DiskLock, AnotherMachineWithTheSameNameCannotTakeALock) {
  ASSERT_EQ(a.attach(), "");
  b.name = "a";
  EXPECT_EQ(b.sync(), "");
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(DiskLock, HostReadsOnlyItsOwnLocks) {
  a.name = "a.example.org";
  ASSERT_EQ(a.attach(), "");
  const auto count = [this](const std::string& host) {
    return c.locks().store(kPatient).list(host).value().size();
  };
  EXPECT_EQ(count(a.name), 1U);
  EXPECT_EQ(count("b"), 0U);
  EXPECT_TRUE(a.detach());
  EXPECT_EQ(count(a.name), 0U);
}

TEST_F(DiskLock, HungStoreRefusesNewLocksUnlessOverridden) {
  Attachment forced = web1();
  forced.override_unavailable = true;
  store.stop_daemon();
  EXPECT_THAT(a.attach(web1(), 50ms), HasSubstr("is unavailable (no reply)"));
  EXPECT_EQ(a.locks().attach(forced, 50ms).value(), LocalLock::State::kUnlocked);
  EXPECT_EQ(b.attach(forced, 50ms), "");
  store.resume_daemon();
  EXPECT_EQ(a.sync(), "");
  EXPECT_THAT(b.sync(), HasSubstr("cannot lock attached disk name-web1: in use by web1 on a"));
  EXPECT_THAT(c.attach(forced), HasSubstr("in use by web1 on a"));
}

// Forwards one connection at a time to a daemon, but withholds the first commit and disconnects its
// client. The test decides when that commit reaches the daemon.
class CommitTrap {
 public:
  CommitTrap(const LockHost& host, std::string daemon) : daemon_(std::move(daemon)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    (dir_.path() + "/socket").copy(address.sun_path, sizeof address.sun_path - 1);
    EXPECT_EQ(bind(listener_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(listen(listener_.get(), 1), 0);
    host.connect(address.sun_path);
  }
  // Serves one client up to its commit. Calls `before_disconnect` while the client is waiting.
  void catch_commit(const std::function<void()>& before_disconnect) {
    support::WireClient client(
        Descriptor(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)));
    upstream_.emplace(daemon_);
    for (;;) {
      request_ = client.receive().value();
      if (request_.type == support::kTransactionEnd) break;
      client.send_bytes(forward());
    }
    before_disconnect();
  }
  // Sends the last request to the daemon, and returns the frame of the reply.
  std::string forward() {
    upstream_->send(request_);
    return encode(upstream_->reply(kPatient));
  }

 private:
  std::string daemon_;
  support::Frame request_;
  support::TempDir dir_;
  Descriptor listener_{socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::optional<support::WireClient> upstream_;
};

TEST_F(DiskLock, RetryRecognisesACommitWhoseReplyWasLost) {
  CommitTrap trap(a, store.socket_path());
  auto attached = std::async(std::launch::async, [&] { return a.attach(); });
  trap.catch_commit([&] {
    EXPECT_THAT(trap.forward(), HasSubstr("OK"));
    a.connect(store.socket_path());
  });
  EXPECT_EQ(attached.get(), "");
  EXPECT_EQ(b.holders(), "a");
}

TEST_F(DiskLock, DelayedReleaseDoesNotRemoveANewerLock) {
  ASSERT_EQ(a.attach(), "");
  CommitTrap trap(a, store.socket_path());
  auto detached = std::async(std::launch::async, [&] { return a.detach(); });
  trap.catch_commit([&] { a.connect(store.socket_path()); });
  EXPECT_TRUE(detached.get());
  ASSERT_EQ(a.attach(), "");
  EXPECT_THAT(trap.forward(), HasSubstr("EAGAIN"));
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(DiskLock, ReleaseRequiresASuccessfulFenceOfAMember) {
  Attachment second = web1();
  second.disk = "name-second";
  ASSERT_EQ(a.attach() + c.attach(second), "");
  const std::string log = b.dir.path() + "/fenced", fence = "echo {host} >>" + log;
  EXPECT_THAT(vxs_lock(b, {"release", "a"}).err, HasSubstr("no fence command"));
  EXPECT_THAT(vxs_lock(b, {"release", "a"}, "exit 7").err, HasSubstr("status 7"));
  EXPECT_THAT(vxs_lock(b, {"release", "a"}, "sleep 100", 100ms).err, HasSubstr("timed out"));
  EXPECT_THAT(vxs_lock(b, {"release", "c"}, fence).err, HasSubstr("not a member"));
  EXPECT_THAT(vxs_lock(a, {"release", "a"}, fence).err, HasSubstr("it is this host"));
  EXPECT_THAT(vxs_lock(a, {"release", "b"}, fence).err, HasSubstr("b holds no locks"));
  EXPECT_EQ(b.holders(), "ca");
  EXPECT_EQ(vxs_lock(b, {"release", "a"}, fence).out, "Released name-web1\n");
  EXPECT_EQ(b.holders(), "c");
  EXPECT_EQ(vxs_lock(b, {"release", "c", "--already-fenced"}, fence).exit_code, 0);
  EXPECT_EQ(b.holders(), "");
  EXPECT_EQ(support::contents(log), "a\n");
}

TEST_F(DiskLock, ReleaseSparesALockThatWasRetakenAfterTheFence) {
  ASSERT_EQ(a.attach(), "");
  const auto reboot_and_restart = [&]() -> Result<void> {
    EXPECT_EQ(b.holders(), "a") << "released before the fence";
    a.boot("boot2");
    EXPECT_EQ(a.attach(), "");
    return {};
  };
  EXPECT_TRUE(release_host(b.locks(), "a", reboot_and_restart, kPatient));
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(DiskLock, MalformedLockAffectsOnlyItsDisk) {
  support::WireClient client(store.socket_path());
  client.call(support::kWrite, support::zstrings({"/disk-locks/name-web1"}) + "garbage");
  Attachment attachment = web1();
  attachment.override_unavailable = true;
  EXPECT_THAT(a.attach(attachment), HasSubstr("malformed"));
  // These names need several directory replies.
  for (int i = 0; i < 100; ++i) {
    attachment.disk = fmt::format("name-{:0100}", i);
    ASSERT_EQ(a.attach(attachment), "");
  }
  const CompletedProcess listed = vxs_lock(b, {"list"});
  EXPECT_EQ(std::ranges::count(listed.out, '\n'), 101);
  EXPECT_THAT(listed.err, HasSubstr("/disk-locks/name-web1 is malformed"));
}

// Three hosts that repeatedly try to take the same disk at the same time. A winner keeps the disk
// until a rival has been refused in a later round, so a lock that a failover loses is detected.
class Racers {
 public:
  explicit Racers(std::vector<std::string> sockets) : sockets_(std::move(sockets)) {}

  void run_round() {
    std::vector<std::future<Result<LocalLock::State>>> results(std::size(hosts));
    for (std::size_t i = 0; i < results.size(); ++i) {
      hosts[i].connect(pick_socket());
      if (&hosts[i] == writer_) continue;
      results[i] = std::async(std::launch::async, [this, i, timeout = pick_timeout()] {
        return hosts[i].locks().attach(web1(), timeout);
      });
    }
    LockHost* const previous = writer_;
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
    if (previous != nullptr && was_refused) {
      std::exchange(writer_, nullptr)->detach(1, 0ms, pick_timeout());
    } else if (writer_ == nullptr) {
      for (const LockHost& host : hosts) (void)host.locks().sync(pick_timeout());
    }
  }

  LockHost hosts[3]{LockHost("x"), LockHost("y"), LockHost("z")};
  std::atomic<std::size_t> wins = 0, double_wins = 0, refusals = 0, timeouts = 0;

 private:
  // Returns a random member's socket, preferring one that accepts connections.
  std::string pick_socket() {
    std::ranges::shuffle(sockets_, random_);
    for (const std::string& socket : sockets_) {
      try {
        const support::WireClient probe(socket);
        return socket;
      } catch (const support::WireError&) {
        continue;
      }
    }
    return sockets_.front();
  }
  // A short timeout abandons a commit in flight, and a long one outlasts a failover.
  std::chrono::milliseconds pick_timeout() {
    constexpr std::chrono::milliseconds kTimeouts[]{3ms, 100ms, 100ms, 300ms, 300ms, 1500ms};
    return kTimeouts[random_() % std::size(kTimeouts)];
  }

  std::vector<std::string> sockets_;
  std::mt19937 random_{support::run_seed(1)};
  LockHost* writer_ = nullptr;
};

TEST(DiskLockRace, NeverHasTwoWinnersUnderFaults) {
  const auto races = support::run_size<std::size_t>(1000);
  constexpr std::size_t kRacesPerFault = 100;
  EtcdCluster etcd(3, {"--election-timeout", "500", "--heartbeat-interval", "50"});
  HaHost members[]{{etcd, "a"}, {etcd, "b"}, {etcd, "c"}};
  const auto client = etcd.connect();
  HaHost* leader = nullptr;
  const auto find_leader = [&] {
    const auto page = client->read({.from = replication::leader_key_name("ha")});
    if (!page || page->keys.empty()) return false;
    const auto key = replication::parse_leader_key(page->keys[0].value);
    if (!key || key->state != replication::LeaderKey::State::kServing) return false;
    leader = std::ranges::find(members, key->host, &HaHost::name);
    return true;
  };

  Racers racers({members[0].socket(), members[1].socket(), members[2].socket()});
  std::jthread rounds([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) racers.run_round();
  });
  const auto run_races = [&](std::size_t count) {
    for (const std::size_t end = racers.wins + count; racers.wins < end;) {
      if (!eventually([&, before = racers.wins.load()] { return racers.wins > before; })) {
        return false;
      }
    }
    return true;
  };
  std::size_t faults = 0;
  for (; racers.wins < races; ++faults) {
    ASSERT_TRUE(run_races(kRacesPerFault)) << "after fault " << faults;
    ASSERT_TRUE(eventually(find_leader));
    enum Fault { kKill, kHang, kPartition, kEtcdLeader, kReplicatorHang, kCount };
    const auto fault = static_cast<Fault>(faults % kCount);
    const std::size_t etcd_leader = fault == kEtcdLeader ? etcd.leader() : 0;
    if (fault == kKill) leader->kill_all();
    if (fault == kHang) leader->signal_all(SIGSTOP);
    if (fault == kPartition) leader->partition();
    if (fault == kEtcdLeader) etcd.member(etcd_leader).kill9();
    if (fault == kReplicatorHang) leader->replicator().signal(SIGSTOP);
    const bool recovered = run_races(2);
    leader->signal_all(SIGCONT);
    leader->heal_partition();
    ASSERT_TRUE(recovered) << "fault " << fault << '\n' << leader->log();
    if (fault == kKill) leader->start();
    if (fault == kEtcdLeader) etcd.restart(etcd_leader);
  }
  rounds.request_stop();
  rounds.join();
  fmt::print("{} races won, {} refusals, {} timeouts, {} faults\n", racers.wins.load(),
             racers.refusals.load(), racers.timeouts.load(), faults);
  EXPECT_EQ(racers.double_wins, 0U);

  // No abandoned request leaves a lock behind for good.
  EXPECT_TRUE(eventually([&] {
    if (!find_leader()) return false;
    for (const LockHost& host : racers.hosts) {
      host.connect(leader->socket());
      host.detach(1, 0ms, 1s);
      (void)host.locks().sync(1s);
    }
    const auto table = racers.hosts[0].locks().store(1s).list();
    return table && table->empty();
  }));
}

}  // namespace
}  // namespace disk_locks
}  // namespace vxs::test
