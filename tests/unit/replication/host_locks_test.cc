// Tests the locking protocol of three hosts against an in-memory etcd.
#include "replication/locks/host_locks.hh"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <random>

#include "replication/locks/confirmation.hh"
#include "replication/locks/release.hh"
#include "replication/pool/members.hh"
#include "tests/support/eventually.hh"
#include "tests/support/long_run.hh"
#include "tests/support/replication/fake_etcd.hh"
#include "tests/support/store/fault_sweep.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replication::host_locks_test {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using test::FakeEtcd;
using testing::AllOf;
using testing::ContainsRegex;
using testing::EndsWith;
using testing::HasSubstr;
using testing::Not;

Attachment web1(std::uint32_t domid = 1, const std::string& disk = "web1") {
  return {.disk = disk,
          .device = fmt::format("vbd/{}", domid),
          .domid = domid,
          .uuid = disk == "web1" ? "u1" : disk,
          .vm = disk};
}
// The VM web1 on a host where its disk has another identity.
Attachment misnamed(Attachment attachment = web1(), const std::string& disk = "alias") {
  attachment.disk = disk;
  return attachment;
}
Attachment with(bool Attachment::*flag, Attachment attachment = web1()) {
  attachment.*flag = true;
  return attachment;
}
const Attachment kReceive = with(&Attachment::is_receiver),
                 kRestore = with(&Attachment::is_restore),
                 kOverride = with(&Attachment::override_unavailable);

// One host's unreliable connection.
struct Link final : Etcd {
  explicit Link(FakeEtcd& target) : etcd(target) {}

  Result<Page> read(const ReadRequest& query) override {
    return is_cut ? io_error("unavailable") : etcd.read(query);
  }
  CommitResult commit(const Transaction& transaction) override {
    if (is_cut) return {.error = "unavailable"};
    return next_commit ? std::exchange(next_commit, {})(transaction) : etcd.commit(transaction);
  }
  Result<EtcdMembership> membership() override { return etcd.membership(); }
  Result<EtcdHealth> health() override { return etcd.health(); }
  std::vector<EtcdReply> probe(const std::vector<EtcdMember>& servers) override {
    return replies.value_or(etcd.probe(servers));
  }

  void lose_next_reply() {
    next_commit = [this](const Transaction& transaction) {
      (void)etcd.commit(transaction);
      return CommitResult{.error = "unavailable"};
    };
  }
  void delay_next_commit() {
    next_commit = [this](const Transaction& transaction) {
      delayed = transaction;
      return CommitResult{.error = "unavailable"};
    };
  }

  FakeEtcd& etcd;
  bool is_cut = false;
  std::optional<std::vector<EtcdReply>> replies;  // by default, those of all members
  std::function<CommitResult(const Transaction&)> next_commit;
  Transaction delayed;
};

// The functions that return a string return "" on success, and otherwise the error.
struct Node {
  Node(FakeEtcd& etcd, const std::string& name)
      : link(etcd), machine{name, "", name, dir.path() + "/run", dir.path() + "/state"} {
    (void)etcd.commit({.puts = {{member_key_name(name), ""}}});
    reboot();
  }

  void reboot() {
    std::filesystem::remove_all(machine.run_dir);
    machine.boot_id = random_lock_id();
    locks = std::make_unique<HostLocks>(link, machine, 1ms);
  }
  std::string attach(const Attachment& attachment = web1(),
                     std::chrono::milliseconds timeout = 0ms) const {
    const auto state = locks->attach(attachment, timeout);
    return state ? "" : state.error().text();
  }
  bool detach(std::uint32_t domid = 1, std::chrono::milliseconds keep = 0ms) const {
    return locks->detach({.device = web1(domid).device, .keep = keep}, 0ms).has_value();
  }
  bool save(std::uint32_t domid = 1) const {
    return locks->detach({.device = web1(domid).device, .is_saved = true}, 0ms).has_value();
  }
  std::string sync() const {
    const auto result = locks->sync(0ms);
    if (!result) return result.error().text();
    return result->problems.empty() ? "" : result->problems.front();
  }
  // Syncs until the host has reached a verdict on all other boots.
  void settle() const {
    EXPECT_TRUE(eventually([this] { return !locks->sync(0ms).value().is_watching; }));
  }
  std::string release(ReleaseRequest request) {
    request.timeout = 0ms;
    const auto result = release_hosts(link, machine, {request});
    return result ? "" : result.error().text();
  }
  std::string confirm() {
    const auto result = confirm_by_hand(link, machine);
    return result ? "" : result.error().text();
  }
  std::string adopt() {
    const auto result = adopt_by_hand(link, machine);
    return result ? "" : result.error().text();
  }
  // Returns a request to release this host, during which it sends heartbeats.
  [[nodiscard]] ReleaseRequest while_alive(const std::string& disk = "") const {
    return {
        .host = machine.host, .disk = disk, .other_heartbeats = [this]() -> Result<std::int64_t> {
          sync();
          return 0;
        }};
  }

  support::TempDir dir{"/dev/shm"};
  Link link;
  Machine machine;
  std::unique_ptr<HostLocks> locks;
};

class PoolLock : public testing::Test {
 protected:
  PoolLock() { sync_all(); }

  void sync_all() const {
    for (const Node* node : {&a, &b, &c}) EXPECT_EQ(node->sync(), "");
  }
  // Returns the holders of all disks, such as "ab(incoming)".
  std::string holders() {
    std::string text;
    const LockTable table = read_lock_table(etcd).value();
    for (const auto& [disk, entries] : table) {
      for (const Holder& holder : entries.value_or(Holders{})) {
        text += holder.host;
        if (holder.state != Holder::State::kRunning)
          text += fmt::format("({})", holder_state_name(holder.state));
      }
    }
    return text;
  }
  // Boots b from a copy of a's system disk.
  void clone_a(const std::string& hardware_id) {
    std::filesystem::remove_all(b.machine.state_dir);
    std::filesystem::copy(a.machine.state_dir, b.machine.state_dir);
    b.machine.host = "a";
    b.machine.hardware_id = hardware_id;
    b.reboot();
  }
  // Checks that b gets no lock until all hosts have reported, and then not the one that a has.
  void expect_recovery() {
    EXPECT_THAT(b.attach(), HasSubstr("waiting for the locks of a, c."));
    EXPECT_EQ(a.sync(), "");
    EXPECT_THAT(read_pool_locks(etcd)->blocked.value_or(""), HasSubstr("locks of c."));
    EXPECT_EQ(c.sync(), "");
    EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
    EXPECT_EQ(b.attach(web1(2, "other")), "");
  }
  // These change the keys as `vxs pool remove` with `add`, and `vxs pool restore` do.
  void remove_and_add(const std::string& host) {
    (void)etcd.commit({.deleted_prefixes = {lock_reports_request(host).from},
                       .puts = {{member_key_name(host), ""}}});
  }
  void restore(const FakeEtcd& source) {
    etcd.restore(source, true);
    EXPECT_TRUE(adopt_restored_cluster(etcd, b.machine));
    join_all();
  }
  void join_all() {
    for (const Node* node : {&a, &b, &c})
      EXPECT_TRUE(join_cluster(node->machine, etcd.membership()->cluster));
  }
  static void reboot_without_e3(Node& node) {
    node.reboot();
    node.link.replies = {{"", 1, 1}, {"", 2, 1}};
  }
  // Returns a backup from before a's lock and the latest heartbeats.
  FakeEtcd backup_and_lock() {
    FakeEtcd backup = etcd;
    EXPECT_EQ(a.attach(), "");
    sync_all();
    return backup;
  }

  FakeEtcd etcd;
  Node a{etcd, "a"}, b{etcd, "b"}, c{etcd, "c"};
};

TEST_F(PoolLock, MigrationHandsTheLockOver) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_EQ(b.attach(kReceive), "");
  EXPECT_THAT(c.attach(kReceive), EndsWith("(the receiver of an unfinished migration)"));
  EXPECT_THAT(c.attach(), EndsWith("(the receiver of an unfinished migration)"));
  Attachment stub_domain = web1();
  stub_domain.device = "vbd/2";
  EXPECT_EQ(b.attach(stub_domain), "");
  sync_all();
  EXPECT_EQ(holders(), "ab(incoming)");

  // Until its release is retried, the sender is listed, but cannot start the VM again.
  a.link.is_cut = true;
  EXPECT_FALSE(a.detach());
  a.link.is_cut = false;
  EXPECT_THAT(a.attach(), HasSubstr("in use by web1 on b"));
  EXPECT_EQ(a.sync(), "");
  EXPECT_TRUE(b.detach(1));
  EXPECT_EQ(holders(), "b");
  EXPECT_TRUE(b.detach(2));
  EXPECT_EQ(holders(), "");
}

TEST_F(PoolLock, VmMigratesBackBeforeItsFirstSenderWasReleased) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_EQ(b.attach(kReceive), "");
  a.link.delay_next_commit();
  EXPECT_FALSE(a.detach());
  EXPECT_EQ(a.attach(kReceive), "");
  EXPECT_EQ(holders(), "ba(incoming)");
}

TEST_F(PoolLock, RebootingGuestKeepsItsLockEvenWithoutEtcd) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_TRUE(a.detach(1, 1h));
  EXPECT_EQ(a.sync(), "");
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));

  a.link.is_cut = true;
  Attachment other = web1(0);
  other.uuid = "other";
  EXPECT_EQ(a.attach(other), "") << "pygrub";
  EXPECT_TRUE(a.detach(0));
  other.domid = 5;
  EXPECT_EQ(a.attach(other), "unavailable");
  EXPECT_EQ(a.attach(web1(2)), "");

  // The guest crashes and is not restarted.
  a.link.is_cut = false;
  EXPECT_TRUE(a.detach(2, 1ms));
  EXPECT_TRUE(eventually([&] { return a.sync().empty() && holders().empty(); }));
}

TEST_F(PoolLock, OnlyAHostRebootReleasesAnAttachedDisk) {
  ASSERT_EQ(a.attach(), "");
  std::filesystem::remove_all(a.machine.run_dir);
  a.settle();
  EXPECT_EQ(holders(), "a") << "the VM may still be running";
  a.reboot();
  EXPECT_THAT(a.attach(), HasSubstr("previous boot"));
  a.settle();
  EXPECT_EQ(holders(), "");
  EXPECT_EQ(read_pool_locks(etcd)->reports.size(), 3U);
}

TEST_F(PoolLock, CloneDoesNotReleaseTheLocksOfASilentOriginal) {
  ASSERT_EQ(a.attach(), "");
  clone_a("other hardware");
  b.settle();
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(PoolLock, HeartbeatRevealsACloneWithTheSameHardwareId) {
  ASSERT_EQ(a.attach(), "");
  clone_a(a.machine.hardware_id);
  EXPECT_NE(b.attach(), "");
  a.sync();
  EXPECT_THAT(b.sync(), HasSubstr("another machine is also named a"));
  b.settle();
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(PoolLock, OverrideExposesBothWritersAndProtectsTheSurvivor) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_THAT(b.attach(kOverride), HasSubstr("in use by web1 on a"));
  b.link.is_cut = true;
  EXPECT_EQ(b.attach(), "unavailable");
  EXPECT_EQ(b.locks->attach(kOverride, 0ms).value(), LocalLock::State::kUnlocked);
  b.link.is_cut = false;
  EXPECT_THAT(b.sync(), HasSubstr("disk web1 has several writers"));
  EXPECT_EQ(holders(), "ab");
  EXPECT_TRUE(a.save());
  EXPECT_THAT(a.attach(kRestore), HasSubstr("in use by web1 on b"));
  sync_all();
  EXPECT_EQ(holders(), "b");
}

TEST_F(PoolLock, OverrideRespectsAListedHolderWhileNewLocksAreBlocked) {
  ASSERT_EQ(a.attach(), "");
  etcd.keys().erase(kGenerationKey);
  EXPECT_THAT(b.attach(kOverride), HasSubstr("in use by web1 on a"));
  EXPECT_EQ(b.attach(with(&Attachment::override_unavailable, web1(2, "other"))), "");
  ASSERT_TRUE(a.save());
  EXPECT_THAT(b.attach(kOverride), HasSubstr("saved on a"));
  EXPECT_EQ(a.attach(with(&Attachment::is_restore, kOverride)), "");
}

TEST_F(PoolLock, OverrideAdmitsTheReceiverOfAMigrationWhileNewLocksAreBlocked) {
  ASSERT_EQ(a.attach(), "");
  etcd.keys().erase(kGenerationKey);
  EXPECT_NE(b.attach(kReceive), "");
  EXPECT_EQ(b.attach(with(&Attachment::is_receiver, kOverride)), "");
}

TEST_F(PoolLock, RetryRecognisesACommitWhoseReplyWasLost) {
  a.link.lose_next_reply();
  EXPECT_EQ(a.attach(web1(), 1min), "");
  EXPECT_EQ(holders(), "a");
}

TEST_F(PoolLock, DelayedCommitsDoNoLastingHarm) {
  a.link.delay_next_commit();
  EXPECT_EQ(a.attach(), "unavailable");
  a.sync();
  (void)etcd.commit(a.link.delayed);
  EXPECT_TRUE(eventually([&] { return a.sync().empty() && holders().empty(); }));

  ASSERT_EQ(a.attach(), "");
  a.link.delay_next_commit();
  EXPECT_FALSE(a.detach());
  ASSERT_EQ(a.attach(), "");
  (void)etcd.commit(a.link.delayed);
  EXPECT_EQ(holders(), "a");
}

TEST_F(PoolLock, MalformedLockAffectsOnlyItsDisk) {
  // These keys need more than one page.
  for (int i = 0; i < 1001; ++i)
    (void)etcd.commit({.puts = {{kLockPrefix + std::to_string(i), "garbage"}}});
  EXPECT_THAT(a.attach(with(&Attachment::override_unavailable, web1(1, "7"))),
              HasSubstr("malformed"));
  EXPECT_EQ(a.attach(), "");
  EXPECT_EQ(a.sync(), "");
  EXPECT_EQ(holders(), "a");
}

TEST_F(PoolLock, OnlyMembersTakeLocks) {
  etcd.keys().erase(member_key_name("a"));
  EXPECT_EQ(a.attach(kOverride), not_a_member("a"));
}

TEST_F(PoolLock, SaveWithoutEtcdSurvivesARebootAndAdmitsOneRestore) {
  ASSERT_EQ(a.attach(), "");
  a.link.is_cut = true;
  EXPECT_FALSE(a.save());
  a.link.is_cut = false;
  a.reboot();
  a.settle();
  Attachment other_vm = kRestore;
  other_vm.uuid = "u2";
  for (const std::string& error :
       {b.attach(), b.attach(kReceive), b.attach(kRestore), a.attach(), a.attach(other_vm)}) {
    EXPECT_THAT(error, HasSubstr("reserved for web1, which is saved on a"));
  }
  EXPECT_EQ(a.attach(kRestore), "");
  EXPECT_EQ(holders(), "a");
  EXPECT_TRUE(a.detach());
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, SaveSurvivesAnUnwritableStateDirectory) {
  ASSERT_EQ(a.attach(), "");
  std::filesystem::create_directory(a.machine.state_dir + "/saved.tmp");
  EXPECT_TRUE(a.save());
  EXPECT_THAT(a.sync(), HasSubstr("cannot write"));
  a.reboot();
  a.settle();
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, DamagedOrUnreadableRecordBlocksLocksUntilItIsDeleted) {
  for (const char* const name : {"/saved", "/last-seen", "/releases"}) {
    const std::string path = a.machine.state_dir + name;
    std::ofstream(path) << "garbage\n";
    EXPECT_THAT(a.attach(), HasSubstr(path + ": the file is malformed. hint: delete it"));
    EXPECT_THAT(a.sync(), HasSubstr(path));
    std::filesystem::remove(path);
    std::filesystem::create_symlink(path, path);  // Even root cannot read this.
    EXPECT_THAT(a.attach(), HasSubstr("hint: make the file readable"));
    std::filesystem::remove(path);
    EXPECT_EQ(a.sync(), "");
    EXPECT_EQ(a.attach(), "");
    EXPECT_TRUE(a.detach());
  }
}

TEST_F(PoolLock, SaveSurvivesADamagedRecord) {
  ASSERT_EQ(a.attach(), "");
  for (const char* const name : {"/saved", "/last-seen", "/releases"}) {
    const std::string path = a.machine.state_dir + name;
    std::ofstream(path) << "garbage\n";
    EXPECT_FALSE(a.save());
    EXPECT_THAT(a.sync(), HasSubstr(path));
    std::filesystem::remove(path);
    EXPECT_EQ(a.sync(), "");
    EXPECT_TRUE(update_local_locks(a.machine).value().locks.at(0).is_saved());
    EXPECT_EQ(a.attach(kRestore), "");
  }
}

TEST_F(PoolLock, DiscardedOrUnwrittenObservationIsNotDamage) {
  ASSERT_TRUE(update_local_locks(a.machine, [](LocalLocks& local) { local.last_seen = {}; }));
  EXPECT_EQ(a.sync(), "");
  std::filesystem::resize_file(a.machine.state_dir + "/last-seen", 0);
  EXPECT_EQ(a.sync(), "");
}

TEST_F(PoolLock, InterruptedRestoreLeavesTheLockSaved) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  for (const auto fault : {&Link::delay_next_commit, &Link::lose_next_reply}) {
    (a.link.*fault)();
    EXPECT_EQ(a.attach(kRestore), "unavailable");
    EXPECT_EQ(a.sync(), "");
    EXPECT_EQ(holders(), "a(saved)");
  }
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, ReleasedImageStaysInvalidInANewGeneration) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  EXPECT_EQ(b.release(a.while_alive("web1")), "");
  etcd.keys().erase(kGenerationKey);
  sync_all();
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
  a.link.is_cut = true;
  EXPECT_THAT(a.attach(with(&Attachment::is_restore, kOverride)), HasSubstr("no record"));
}

TEST_F(PoolLock, ReleaseNeitherFencesNorRobsALiveHost) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_THAT(b.release(a.while_alive()), HasSubstr("sending heartbeats"));
  EXPECT_THAT(b.release(a.while_alive("web1")), HasSubstr("sending heartbeats"));
  EXPECT_THAT(a.release({.host = "a", .disk = "web1"}), HasSubstr("it is this host"));
  ReleaseRequest request = a.while_alive();
  request.fence = []() -> Result<void> { return rejected("fenced"); };
  EXPECT_THAT(b.release(request), HasSubstr("sending heartbeats"));

  const auto come_back = [this]() -> Result<void> {
    a.sync();
    return {};
  };
  EXPECT_THAT(b.release({.host = "a", .fence = come_back}), HasSubstr("resumed its heartbeats"));
  std::ofstream(a.machine.run_dir + "/attached") << "garbage";
  EXPECT_THAT(b.release(request), HasSubstr("sending heartbeats"));
  etcd.set_full(true);
  EXPECT_THAT(b.release(request), HasSubstr("space exceeded"));
  EXPECT_EQ(holders(), "a");
}

TEST_F(PoolLock, SilenceInAClusterThatWasRestoredMeanwhileFencesNoHost) {
  ASSERT_EQ(a.attach(), "");
  bool is_fenced = false;
  const auto fence = [&]() -> Result<void> {
    is_fenced = true;
    return {};
  };
  const auto replace_cluster = [this]() -> Result<std::int64_t> {
    etcd.restore(FakeEtcd(etcd), true);
    return 0;
  };
  EXPECT_NE(b.release({.host = "a", .fence = fence, .other_heartbeats = replace_cluster}), "");
  EXPECT_FALSE(is_fenced);
  EXPECT_EQ(holders(), "a");
}

TEST_F(PoolLock, ReleaseSparesOtherDisksAndALockThatWasRetakenAfterTheFence) {
  ASSERT_EQ(a.attach() + a.attach(web1(2, "web")), "");
  EXPECT_EQ(b.release({.host = "a", .disk = "web"}), "");
  const auto reboot_and_restart = [&]() -> Result<void> {
    EXPECT_EQ(holders(), "a");
    a.reboot();
    EXPECT_EQ(a.attach(web1(), 1min), "");
    return {};
  };
  EXPECT_EQ(b.release({.host = "a", .fence = reboot_and_restart}), "");
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
}

TEST_F(PoolLock, ReinstalledHostReleasesItsOldLocksOnlyOnRequest) {
  ASSERT_EQ(a.attach(), "");
  std::filesystem::remove_all(a.machine.state_dir);
  a.reboot();
  a.settle();
  EXPECT_EQ(holders(), "a");
  EXPECT_EQ(a.release(a.while_alive("web1")), "");
  EXPECT_EQ(holders(), "");
}

TEST_F(PoolLock, RebootedHostDetectsARestoreWhoseRevisionHasCaughtUp) {
  etcd.restore(backup_and_lock(), false);
  for (int i = 0; i < 100; ++i) (void)etcd.commit({.puts = {{"other", ""}}});
  b.reboot();
  expect_recovery();
}

TEST_F(PoolLock, HostWithoutAnObservationDetectsANewClusterId) {
  etcd.restore(backup_and_lock(), true);
  std::filesystem::remove_all(b.machine.state_dir);
  join_all();
  expect_recovery();
}

TEST_F(PoolLock, ForcedClusterIsDetectedEvenAfterItHasGrown) {
  const FakeEtcd isolated = etcd;
  ASSERT_EQ(a.attach(), "");
  etcd = isolated;
  etcd.members() = {{2}, {4}, {5}};
  expect_recovery();
}

TEST_F(PoolLock, DeletingTheGenerationBlocksNewLocks) {
  const FakeEtcd backup = etcd;
  ASSERT_EQ(a.attach(), "");
  etcd = backup;
  etcd.keys().erase(kGenerationKey);
  expect_recovery();
}

TEST_F(PoolLock, ClusterThatIsForcedDuringARequestGrantsNothing) {
  b.link.next_commit = [this](const Transaction& transaction) {
    etcd.members().resize(1);
    return etcd.commit(transaction);
  };
  EXPECT_THAT(b.attach(), HasSubstr("restored during the request"));
}

TEST_F(PoolLock, ReplacingEtcdMembersOneAtATimeBlocksNothing) {
  for (std::uint32_t i = 0; i < 3; ++i) {
    etcd.members()[i].id += 10;
    EXPECT_EQ(a.attach(web1(i + 1)), "");
  }
}

TEST_F(PoolLock, RecoveryWaitsForAHostThatJoinedAfterTheBackup) {
  const FakeEtcd backup = etcd;
  const Node d(etcd, "d");
  sync_all();
  etcd = backup;
  sync_all();
  EXPECT_THAT(a.attach(), HasSubstr("waiting for the locks of d."));
}

TEST_F(PoolLock, RecoveryReinstatesSavedLocksAndEndsWithoutADeadHost) {
  const FakeEtcd backup = backup_and_lock();
  ASSERT_TRUE(a.save());
  etcd = backup;
  EXPECT_EQ(a.sync() + b.sync(), "");
  EXPECT_EQ(b.release({.host = "c"}), "");
  EXPECT_EQ(c.sync(), "") << "the late host must not start another generation";
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, LateCommitOfAFailedRestoreKeepsTheDiskReserved) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  a.link.delay_next_commit();
  ASSERT_EQ(a.attach(kRestore), "unavailable");
  a.sync();
  ASSERT_EQ(etcd.commit(a.link.delayed).outcome, CommitResult::Outcome::kCommitted);
  EXPECT_THAT(a.attach(), HasSubstr("which is saved on a"));
  EXPECT_EQ(a.attach(kRestore), "");
}

// Such a heartbeat cannot be told from that of a second machine with a copy of this one's disk.
TEST_F(PoolLock, LateHeartbeatOfAnEarlierBootKeepsItsLocksUntilTheyAreReleased) {
  ASSERT_EQ(a.attach(), "");
  a.link.delay_next_commit();
  ASSERT_EQ(a.sync(), "unavailable");
  a.reboot();
  a.sync();
  (void)etcd.commit(a.link.delayed);
  EXPECT_THAT(a.sync(), HasSubstr("another machine is also named a"));
  a.settle();
  EXPECT_THAT(b.attach(), HasSubstr("in use by web1 on a"));
  EXPECT_EQ(b.release(a.while_alive("web1")), "");
  EXPECT_EQ(b.attach(), "");
}

TEST_F(PoolLock, RejoinIsNoRestoreAndReportsOnlyTheDisksInUse) {
  ASSERT_EQ(a.attach() + a.attach(web1(2, "running")), "");
  ASSERT_TRUE(a.save());
  const std::string generation = etcd.keys().at(kGenerationKey).value;
  // A release that the pool does not list.
  (void)etcd.commit({.deleted_prefixes = {kLockPrefix}});
  remove_and_add("a");
  EXPECT_EQ(a.sync(), "");
  EXPECT_EQ(etcd.keys().at(kGenerationKey).value, generation);
  EXPECT_EQ(holders(), "a");
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, RejoinDuringARestoreReinstatesNothingAfterAnUnlistedRelease) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  (void)etcd.commit({.deleted_prefixes = {kLockPrefix}});
  remove_and_add("a");
  restore(FakeEtcd(etcd));
  sync_all();
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, ReleaseOutlastsEveryEarlierBackupInAnyOrderOfReports) {
  for (std::size_t round = 0; round < 6; ++round) {
    std::vector backups{etcd};
    ASSERT_EQ(a.attach(), "");
    backups.push_back(etcd);
    ASSERT_TRUE(a.save());
    backups.push_back(etcd);
    ASSERT_EQ(b.release({.host = "a", .disk = "web1"}), "");
    ASSERT_EQ(c.attach(), "");
    ASSERT_TRUE(c.detach());
    std::filesystem::remove_all((round < 3 ? b : c).machine.state_dir);
    restore(backups[round % 3]);
    if (round % 2 == 0) a.sync();
    for (const Node* node : {&b, &c, &b}) EXPECT_EQ(node->sync(), "");
    EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed")) << round;
    sync_all();
  }
  // None of these releases applies to a later image.
  const FakeEtcd backup = backup_and_lock();
  ASSERT_TRUE(a.save());
  restore(backup);
  sync_all();
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, HostThatWasDeclaredDeadReinstatesNothingAfterASecondRestore) {
  const FakeEtcd backup = backup_and_lock();
  ASSERT_TRUE(a.save());
  restore(backup);
  ASSERT_EQ(c.sync(), "");
  ASSERT_EQ(b.release({.host = "a"}), "");
  restore(backup);
  sync_all();
  sync_all();
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, BackupDoesNotBringBackAUsedImage) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  const FakeEtcd backup = etcd;
  ASSERT_EQ(a.attach(kRestore), "");
  a.reboot();
  restore(backup);
  sync_all();
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, PoolThatBootsWithoutAnEtcdMachineWaitsForOneCommand) {
  ASSERT_EQ(c.attach(web1(2, "other")), "");
  for (Node* node : {&a, &b}) reboot_without_e3(*node);
  // Neither the earlier heartbeats nor those of a waiting host confirm.
  for (Node* node : {&a, &b, &a}) EXPECT_THAT(node->sync(), HasSubstr("no reply from etcd on e3"));
  EXPECT_THAT(a.attach(), HasSubstr("'vxs pool confirm'"));
  EXPECT_THAT(a.release({.host = "c"}), HasSubstr("not confirmed"));
  ConfirmedEtcd store(a.link, a.machine);
  EXPECT_FALSE(store.read(members_request()));
  EXPECT_EQ(a.attach(with(&Attachment::override_unavailable, web1(3, "urgent"))), "");
  EXPECT_EQ(b.confirm(), "");
  EXPECT_EQ(b.sync(), "");
  EXPECT_EQ(a.attach(), "");
  EXPECT_TRUE(store.read(members_request()));
}

TEST_F(PoolLock, ReplyFromAnotherClusterPreventsAConfirmationByHand) {
  // The second reply is from a member that was forced into a new cluster.
  for (const std::uint64_t cluster : {2U, 1U}) {
    reboot_without_e3(a);
    a.link.replies->push_back({"", 3, cluster, true});
    EXPECT_THAT(a.confirm(), HasSubstr("another cluster replies on e3"));
    EXPECT_THAT(a.attach(), HasSubstr("not confirmed"));
  }
}

TEST_F(PoolLock, EmptyListOfVotersConfirmsNothing) {
  a.reboot();
  etcd.members().clear();
  EXPECT_THAT(a.attach(), HasSubstr("no voting members"));
}

TEST_F(PoolLock, HeartbeatConfirmsOnlyIfItIsMarkedAsConfirmed) {
  reboot_without_e3(a);
  for (const std::string field : {"", "confirmed=0 ", "confirmed=1 "}) {
    EXPECT_THAT(a.attach(), HasSubstr("not confirmed"));
    (void)etcd.commit({.puts = {{LockReport{"b", b.machine.boot_id}.key(),
                                 "sequence=9 interval-ms=1 time=0 " + field + "error="}}});
  }
  EXPECT_EQ(a.attach(), "");
}

TEST_F(PoolLock, HostWithoutARecordOfItsClusterUsesOnlyTheOneThatItLastSaw) {
  ASSERT_TRUE(std::filesystem::remove(a.machine.state_dir + "/cluster"));
  a.reboot();
  etcd.restore(FakeEtcd(etcd), true);
  EXPECT_THAT(a.attach(), HasSubstr("has not joined"));
}

TEST_F(PoolLock, OnlyAHostThatWasRegisteredByHandAdoptsARestoredCluster) {
  ConfirmedEtcd store(a.link, a.machine);
  ASSERT_EQ(store.commit({.puts = {{member_key_name("c"), "etcd=no"}}}).error, "");
  etcd.restore(FakeEtcd(etcd), true);
  EXPECT_THAT(store.commit({}).error, HasSubstr("cluster changed"));
  b.reboot();
  for (Node* node : {&a, &b}) {
    EXPECT_THAT(node->attach(), HasSubstr("has not joined"));
    EXPECT_THAT(node->confirm(), HasSubstr("'vxs pool confirm --restored' here"));
    EXPECT_THAT(node->attach(), HasSubstr("has not joined"));
    EXPECT_EQ(node->adopt(), "");
    EXPECT_EQ(node->sync(), "");
  }
  EXPECT_THAT(c.confirm(), HasSubstr("'vxs pool join' here"));
  EXPECT_THAT(c.adopt(), HasSubstr("'vxs pool join' here"));
  EXPECT_THAT(b.release(c.while_alive()), HasSubstr("sending heartbeats"));
  EXPECT_THAT(store.commit({}).error, HasSubstr("waiting for the locks of c."));
  EXPECT_THAT(a.attach(), AllOf(HasSubstr("'vxs pool join' for c"), Not(HasSubstr("--restored"))));
  join_all();
  sync_all();
  EXPECT_EQ(store.commit({}).error, "");
}

TEST_F(PoolLock, AdoptionNeverAdmitsAHostToTheClusterFromBeforeTheRestore) {
  const FakeEtcd old = etcd;
  etcd.restore(old, true);
  ASSERT_EQ(b.adopt() + c.adopt(), "");
  ASSERT_EQ(b.sync() + c.sync(), "");
  EXPECT_THAT(b.attach(), HasSubstr("on a, and run 'vxs pool confirm --restored' there"));
  ASSERT_EQ(b.release({.host = "a"}), "");
  ASSERT_EQ(b.attach(), "");
  ASSERT_EQ(c.sync(), "");

  // Two old servers return. a has never left their cluster, and c has.
  etcd = old;
  for (Node* node : {&a, &c}) reboot_without_e3(*node);
  EXPECT_THAT(a.adopt(), HasSubstr("has already joined"));
  EXPECT_THAT(a.attach(), HasSubstr("not confirmed"));
  EXPECT_THAT(c.adopt(), HasSubstr("is older than"));
  EXPECT_THAT(c.attach(), HasSubstr("has not joined"));
  EXPECT_EQ(holders(), "");

  // This is the advice for an abandoned restore.
  etcd.keys().erase(kGenerationKey);
  EXPECT_EQ(c.adopt(), "");
  EXPECT_THAT(c.attach(), HasSubstr("waiting for the locks of a, b."));
}

TEST_F(PoolLock, HostDoesNotReturnToTheOldClusterEvenBeforeItHasReported) {
  const FakeEtcd old = etcd;
  etcd.restore(old, true);
  ASSERT_EQ(a.adopt(), "");
  etcd = old;
  EXPECT_THAT(a.adopt(), HasSubstr("is older than"));
}

TEST_F(PoolLock, WaitingHostNamesOnlyTheCommandsOfItsKindOfPool) {
  (void)etcd.commit({.puts = {{member_key_name("c"), "etcd=no"}}});
  const auto expect_advice = [this](const char* cause) {
    EXPECT_THAT(a.attach(), AllOf(HasSubstr(cause), HasSubstr("confirm --restored"),
                                  Not(ContainsRegex("pool (add|join)|vxenstored-etcd"))));
    EXPECT_THAT(c.attach(),
                AllOf(HasSubstr(cause), HasSubstr("pool join"), Not(HasSubstr("--restored"))));
  };
  for (Node* node : {&a, &c}) reboot_without_e3(*node);
  expect_advice("no reply from etcd");
  for (Node* node : {&a, &c}) node->link.replies->push_back({"", 3, 2, true});
  expect_advice("another cluster replies");
  etcd.restore(FakeEtcd(etcd), true);
  expect_advice("has not joined");
}

TEST_F(PoolLock, EtcdMachineStaysRegisteredUntilItIsRemovedOrVotes) {
  (void)etcd.commit({.puts = {{member_key_name("c"), "address=10.0.0.3 etcd=yes"}}});
  EXPECT_EQ(read_pool_locks(etcd)->outside_etcd, std::set<std::string>{"c"});
  etcd.members().push_back({4, "c"});
  EXPECT_TRUE(read_pool_locks(etcd)->outside_etcd.empty());
}

TEST_F(PoolLock, RestoredPoolReleasesAllMissingMachinesTogetherAndWithoutAFence) {
  (void)etcd.commit({.puts = {{PoolMachine{.name = "w", .is_witness = true}.key(), ""}}});
  restore(FakeEtcd(etcd));
  EXPECT_EQ(a.sync() + b.sync(), "");
  EXPECT_THAT(a.release({.host = "c"}), HasSubstr("'vxs pool release c w --already-fenced'"));
  const auto on_witness =
      release_hosts(etcd, {"w", "1", "w", a.dir.path(), a.dir.path()}, {{.host = "c"}});
  ASSERT_FALSE(on_witness);
  EXPECT_THAT(on_witness.error().hint, HasSubstr("on one of the pool's hosts"));
  const auto reset = [] { return Result<void>(); };
  EXPECT_FALSE(release_hosts(etcd, a.machine, {{.host = "c", .fence = reset}, {.host = "w"}}));
  EXPECT_EQ(c.sync(), "");
  EXPECT_THAT(a.attach(), HasSubstr("waiting for the locks of w."));
  etcd.members().push_back({4, "w"});
  EXPECT_EQ(a.attach(), "");
}

TEST_F(PoolLock, OrdinaryReleaseLeavesSavedLocks) {
  ASSERT_EQ(a.attach() + a.attach(web1(2, "running")), "");
  ASSERT_TRUE(a.save());
  std::string kept;
  const auto on_kept = [&kept](const std::string& disk, const Holder&) { kept += disk; };
  for (int i = 0; i < 2; ++i) EXPECT_EQ(b.release({.host = "a", .on_kept = on_kept}), "");
  EXPECT_EQ(kept, "web1web1");
  EXPECT_EQ(holders(), "a(saved)");
  EXPECT_THAT(b.attach(), HasSubstr("saved on a"));
  a.reboot();
  a.settle();
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, RestoreOfEtcdEndsTheSavedLocksOfAReleasedHost) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  const FakeEtcd backup = etcd;
  ASSERT_EQ(b.release({.host = "a"}), "");
  restore(backup);
  for (const Node* node : {&b, &c, &a}) EXPECT_EQ(node->sync(), "");
  EXPECT_THAT(a.attach(kRestore), HasSubstr("may have changed"));
}

TEST_F(PoolLock, ReleaseThatEndsARestoresWaitIncludesSavedLocks) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  restore(FakeEtcd(etcd));
  ASSERT_EQ(b.sync() + c.sync(), "");
  ASSERT_EQ(b.release({.host = "a"}), "");
  EXPECT_EQ(holders(), "");
}

TEST_F(PoolLock, DrainingDeviceKeepsItsLockFromEveryOtherHost) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_EQ(a.locks->begin_drain("vbd/1").value(), "web1");
  EXPECT_EQ(a.sync(), "");
  for (const std::string& error : {b.attach(), b.attach(kReceive), b.attach(kOverride)})
    EXPECT_THAT(error, ContainsRegex("in flight.*storage paths of a.*lock detach vbd/1"));
  EXPECT_THAT(a.attach(with(&Attachment::is_restore, web1(2))), HasSubstr("in flight"));
  EXPECT_TRUE(a.locks->detach({.device = "vbd/1", .has_drained = true}, 0ms));
  EXPECT_EQ(b.attach(), "");
}

TEST_F(PoolLock, OnlyTheLastDeviceOfADiskDrains) {
  ASSERT_EQ(a.attach() + a.attach(with(&Attachment::is_receiver, web1(2))), "");
  EXPECT_EQ(a.locks->begin_drain("vbd/1").value(), std::nullopt);
  EXPECT_EQ(a.locks->begin_drain("vbd/2").value(), "web1");
  EXPECT_EQ(a.locks->begin_drain("unknown").value(), std::nullopt);
}

TEST_F(PoolLock, LateDrainNeitherSavesNorUnlocksADiskThatIsInUseAgain) {
  ASSERT_EQ(a.attach(), "");
  // The same device is plugged in again, and then a new domain starts.
  for (const std::uint32_t domid : {1U, 2U}) {
    ASSERT_TRUE(a.locks->begin_drain("vbd/1").value());
    EXPECT_TRUE(a.locks->is_draining("vbd/1"));
    ASSERT_EQ(a.attach(web1(domid)), "");
    EXPECT_FALSE(a.locks->is_draining("vbd/1"));
    EXPECT_TRUE(a.locks->detach({.device = "vbd/1", .is_saved = true, .has_drained = true}, 0ms));
    EXPECT_EQ(a.sync(), "");
    EXPECT_EQ(holders(), "a");
  }
}

TEST_F(PoolLock, VmIsRefusedByUuidOrNameWhateverItsDisk) {
  Attachment renamed = misnamed(), new_uuid = misnamed();
  renamed.vm = "other";
  new_uuid.uuid = "u2";
  ASSERT_EQ(a.attach(), "");
  EXPECT_THAT(b.attach(renamed), ContainsRegex("same UUID.*web1 is in use by web1 on a"));
  EXPECT_THAT(b.attach(new_uuid), ContainsRegex("same name.*allow-duplicates"));
  EXPECT_THAT(b.attach(misnamed(kOverride)), HasSubstr("same UUID"));
  ASSERT_TRUE(a.save());
  EXPECT_THAT(b.attach(misnamed()), HasSubstr("'vxs pool release a --disk web1'"));
  EXPECT_EQ(holders(), "a(saved)");
  renamed.may_share_name = new_uuid.may_share_name = [](const Holder&) { return true; };
  EXPECT_THAT(b.attach(renamed), HasSubstr("same UUID"));
  EXPECT_EQ(b.attach(new_uuid), "");
}

TEST_F(PoolLock, OverrideRespectsADuplicateWhileNewLocksAreBlocked) {
  ASSERT_EQ(a.attach(), "");
  etcd.keys().erase(kGenerationKey);
  EXPECT_THAT(b.attach(misnamed(kOverride)), HasSubstr("same UUID"));
}

TEST_F(PoolLock, ExactlyOneOfTwoSimultaneousStartsSucceeds) {
  for (std::string Attachment::*const field : {&Attachment::vm, &Attachment::uuid}) {
    Attachment rival = misnamed();
    rival.*field = "other";
    // The commit of a arrives between that of b and its next read.
    a.link.next_commit = [&](const Transaction& first) {
      CommitResult result;
      b.link.next_commit = [&](const Transaction& second) {
        CommitResult own = etcd.commit(second);
        result = etcd.commit(first);
        return own;
      };
      EXPECT_EQ(b.attach(rival), "");
      return result;
    };
    EXPECT_THAT(a.attach(web1(), 1min), HasSubstr("has locked another disk"));
    EXPECT_EQ(holders(), "b");
    ASSERT_TRUE(b.detach());
    sync_all();
  }
}

TEST_F(PoolLock, LockThatAnOlderHostTakesDuringARestoreStopsItAndKeepsTheImage) {
  ASSERT_EQ(a.attach(), "");
  ASSERT_TRUE(a.save());
  const std::string key = std::string(kLockPrefix) + "alias";
  a.link.next_commit = [&](const Transaction& transaction) {
    (void)etcd.commit({.puts = {{key, "host=b boot=1 id=1 uuid=u1 since=1 state=running vm=x"}}});
    return etcd.commit(transaction);
  };
  EXPECT_THAT(a.attach(kRestore), HasSubstr("same UUID"));
  etcd.keys().erase(key);
  EXPECT_EQ(a.sync(), "");
  EXPECT_EQ(a.attach(kRestore), "");
}

TEST_F(PoolLock, BootLoadersZeroUuidsAndTruncatedNamesAreNotDuplicates) {
  Attachment anonymous = web1();
  anonymous.uuid = "00000000-0000-0000-0000-000000000000";
  anonymous.vm = std::string(kMaxVmNameBytes, 'x');
  for (const Attachment& attachment : {web1(0), anonymous}) {
    EXPECT_EQ(a.attach(attachment), "");
    EXPECT_EQ(b.attach(misnamed(attachment)), "");
  }
}

TEST_F(PoolLock, BothEndsOfAMigrationAttachDisksAndReboot) {
  ASSERT_EQ(a.attach(), "");
  EXPECT_EQ(b.attach(misnamed(kReceive)), "");
  Attachment second = misnamed(web1(), "second");
  second.device = "vbd/1/2";
  EXPECT_EQ(a.attach(second), "");
  EXPECT_TRUE(b.detach(1, 1h));
  EXPECT_EQ(b.attach(misnamed(web1(2), "third")), "");
  EXPECT_THAT(a.attach(misnamed(web1(3), "fourth")), HasSubstr("same UUID"));
}

// Host a has a simulated disk, and a saved VM that no fault may affect.
struct FaultyPool {
  explicit FaultyPool(const store::test::FaultPoint& point)
      : fault(point),
        disk(std::make_shared<store::test::FaultEnv>(
            store::test::FaultEnv::mirroring(*posix, a.dir.path(), fault.nth))) {
    EXPECT_TRUE(disk->make_directories(a.machine.state_dir));
    disk->note_directory_sync(a.dir.path());
    a.machine.env = disk;
    a.reboot();
  }
  void start() {
    for (const Node* node : {&a, &b}) EXPECT_EQ(node->sync(), "");
    EXPECT_EQ(a.attach(web1(9, "bystander")), "");
    EXPECT_TRUE(a.save(9));
  }
  // Runs `operation`, after which host a reboots. If it has power, it first gets one sync.
  bool interrupt(const std::function<void()>& operation) {
    const bool was_triggered = fault.interrupt(*disk, operation);
    a.link.is_cut = false;
    if (!fault.is_power_cut()) {
      a.sync();
      disk->power_cut(/*keep_some=*/false);
    }
    a.reboot();
    is_durable = !was_triggered || !fault.is_power_cut();
    return was_triggered;
  }
  void expect_saved(const Attachment& vm) const {
    EXPECT_THAT(b.attach(vm), HasSubstr("which is saved on a"));
    EXPECT_EQ(a.attach(with(&Attachment::is_restore, vm)), "");
  }
  void expect_working() const {
    a.settle();
    for (const Node* node : {&a, &b, &a}) EXPECT_EQ(node->sync(), "");
    expect_saved(web1(9, "bystander"));
  }

  const store::test::FaultPoint fault;
  FakeEtcd etcd;
  Node a{etcd, "a"}, b{etcd, "b"};
  std::unique_ptr<Env> posix = make_posix_env();
  std::shared_ptr<store::test::FaultEnv> disk;
  bool is_durable = false;  // whether the host had the chance to write the operation's result
};

TEST(LockFileFaults, FirstContactWithThePool) {
  store::test::for_each_fault(
      [](const auto& fault) {
        FaultyPool pool(fault);
        const bool was_triggered = pool.interrupt([&] { pool.a.sync(); });
        pool.a.settle();
        pool.start();
        pool.expect_working();
        return was_triggered;
      },
      support::quick_or_full(4U, 1U));
}

TEST(LockFileFaults, SaveOfAVm) {
  for (const bool is_cut : {false, true}) {
    store::test::for_each_fault([is_cut](const auto& fault) {
      FaultyPool pool(fault);
      pool.start();
      EXPECT_EQ(pool.a.attach(), "");
      pool.a.link.is_cut = is_cut;
      bool is_in_etcd = false;
      const bool was_triggered = pool.interrupt([&] { is_in_etcd = pool.a.save(); });
      pool.expect_working();
      if (is_in_etcd || pool.is_durable) pool.expect_saved(web1());
      return was_triggered;
    });
  }
}

TEST(LockFileFaults, ImageIsRestoredOnlyOnce) {
  store::test::for_each_fault([](const auto& fault) {
    FaultyPool pool(fault);
    pool.start();
    EXPECT_EQ(pool.a.attach(), "");
    EXPECT_TRUE(pool.a.save());
    bool has_run = false;
    const bool was_triggered = pool.interrupt([&] { has_run = pool.a.attach(kRestore).empty(); });
    pool.expect_working();
    EXPECT_TRUE(has_run || was_triggered);
    EXPECT_THAT(pool.a.attach(kRestore), HasSubstr(has_run ? "may have changed" : ""));
    return was_triggered;
  });
}

TEST(LockFileFaults, ReleasedImageStaysInvalidAfterARestoreOfEtcd) {
  store::test::for_each_fault([](const auto& fault) {
    FaultyPool pool(fault);
    pool.start();
    EXPECT_EQ(pool.a.attach(), "");
    EXPECT_TRUE(pool.a.save());
    const FakeEtcd backup = pool.etcd;
    EXPECT_EQ(pool.b.release({.host = "a", .disk = "web1"}), "");
    const bool was_triggered = pool.interrupt([&] { pool.a.sync(); });
    pool.etcd.restore(backup, true);
    EXPECT_TRUE(adopt_restored_cluster(pool.etcd, pool.b.machine));
    EXPECT_TRUE(join_cluster(pool.a.machine, pool.etcd.membership()->cluster));
    for (const Node* node : {&pool.b, &pool.a, &pool.b}) node->sync();
    pool.expect_working();
    EXPECT_THAT(pool.a.attach(kRestore), HasSubstr("may have changed"));
    return was_triggered;
  });
}

TEST(LockFileFaults, HostThatHasJoinedARestoredClusterNeverReturnsToTheOldOne) {
  store::test::for_each_fault([](const auto& fault) {
    FaultyPool pool(fault);
    pool.start();
    FakeEtcd old = pool.etcd;
    const std::uint64_t old_cluster = old.membership()->cluster;
    pool.etcd.restore(old, true);
    const std::uint64_t cluster = pool.etcd.membership()->cluster;
    EXPECT_TRUE(adopt_restored_cluster(pool.etcd, pool.b.machine));
    bool has_joined = false;
    const bool was_triggered =
        pool.interrupt([&] { has_joined = join_cluster(pool.a.machine, cluster).has_value(); });
    EXPECT_TRUE(has_joined || was_triggered);
    EXPECT_FALSE(has_joined && check_confirmed(old, pool.a.machine, old_cluster));
    EXPECT_TRUE(has_joined || join_cluster(pool.a.machine, cluster));
    for (const Node* node : {&pool.b, &pool.a, &pool.b}) node->sync();
    pool.expect_working();
    return was_triggered;
  });
}

TEST(ReleaseList, KeepsOnlyTheLatestReleases) {
  ReleaseList list;
  for (std::uint64_t i = 0; i <= kMaxListedReleases; ++i)
    list = merge_releases(list, {{i, "e", "a", "d"}});
  EXPECT_EQ(list.begin()->number, 1U);
  EXPECT_EQ(parse_releases("garbage\n" + format_releases(list)), list);
}

TEST(ReleaseList, OneHostDoesNotDisplaceAnother) {
  ReleaseList list{{0, "e", "dead", "*"}};
  for (std::uint64_t i = 1; i < 2 * kMaxListedReleases; ++i) {
    const ReleaseList before = list;
    list = merge_releases(before, {{i, "e", i % 3 == 0 ? "a" : "b", "d"}});
    ASSERT_EQ(merge_releases(list, before), list) << "the hosts would never agree";
  }
  EXPECT_EQ(list.size(), kMaxListedReleases);
  EXPECT_EQ(list.begin()->host, "dead");
}

// Runs random operations and faults, and compares each grant with the real state of the disk.
class PoolLockModel : public PoolLock {
 protected:
  void start(Node& node, bool is_restore) {
    if (writer == &node) return;
    const Attachment vm = is_restore ? kRestore : web1();
    if (!node.attach(misnames_disk ? misnamed(vm, node.machine.host) : vm).empty()) return;
    EXPECT_EQ(writer, nullptr) << "two writers";
    // A restore of etcd may end a saved lock, but never brings one back.
    if (is_restore || !restores_etcd) {
      EXPECT_EQ(saved_on, is_restore ? &node : nullptr);
    }
    writer = &node;
    saved_on = nullptr;
    ++grants;
  }

  // Releases a host that writes nothing, and sometimes removes it and adds it again.
  void release(Node& node) {
    Node& dead = &node == &a ? b : a;
    if (writer == &dead || node.link.next_commit) return;
    dead.link.delayed = {};
    if (!node.release({.host = dead.machine.host}).empty()) return;
    // A host is removed only once it holds no locks.
    if (grants % 2 != 0) return;
    (void)node.release({.host = dead.machine.host, .disk = "web1"});
    if (saved_on == &dead) saved_on = nullptr;
    remove_and_add(dead.machine.host);
  }

  void step(Node& node, std::uint64_t choice) {
    if (choice < 12) return start(node, choice < 5);
    if (choice < 17 && writer == &node) {
      writer = nullptr;
      if (choice < 14) saved_on = &node;
      (void)(choice < 14 ? node.save() : node.detach());
    }
    if (choice == 17) node.link.lose_next_reply();
    if (choice == 18) node.link.delay_next_commit();
    if (choice == 19) (void)etcd.commit(std::exchange(node.link.delayed, {}));
    if (choice == 20) {
      node.reboot();
      if (writer == &node) writer = nullptr;
      // A heartbeat that outlives its boot needs an operator; see the previous test.
      std::erase_if(node.link.delayed.puts,
                    [](const auto& put) { return put.key.starts_with("/vxs/host/"); });
    }
    if (choice == 21) backup = etcd;
    if (choice == 22 && restores_etcd) {
      etcd = backup;
      etcd.keys().erase(kGenerationKey);
      for (Node* const other : {&a, &b, &c}) other->link.delayed = {};
    }
    if (choice == 23 && restores_etcd) release(node);
    if (choice == 24 && misnames_disk) {
      // Another host starts the VM between this host's checks and its commit.
      node.link.next_commit = [this, &node](const Transaction& transaction) {
        start(&node == &a ? b : a, false);
        return etcd.commit(transaction);
      };
      start(node, false);
      node.link.next_commit = {};
    }
    if (choice > 22) node.sync();
  }

  void run() {
    std::mt19937 random(support::run_seed(1));
    const std::vector nodes{&a, &b, &c};
    for (std::size_t steps = 0; grants < support::run_size<std::size_t>(20) && !HasFailure();
         ++steps) {
      ASSERT_LT(steps, 5000 * (grants + 1)) << "no progress: " << holders();
      Node& node = *nodes[random() % nodes.size()];
      step(node, random() % 36);
    }
  }

  bool restores_etcd = false;
  bool misnames_disk = false;  // the disk has another identity on each host
  FakeEtcd backup = etcd;
  Node *writer = nullptr, *saved_on = nullptr;
  std::size_t grants = 0;
};

TEST_F(PoolLockModel, SavedDiskGoesOnlyToItsRestore) { run(); }

TEST_F(PoolLockModel, MisnamedDiskHasOneWriter) {
  misnames_disk = true;
  run();
}

TEST_F(PoolLockModel, RestoresOfEtcdNeverGiveTwoWritersOrAStaleImage) {
  restores_etcd = true;
  run();
}

}  // namespace
}  // namespace vxs::replication::host_locks_test
