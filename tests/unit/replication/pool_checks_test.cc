// Tests the pool's checks on constructed snapshots, and the file that carries their results.
#include "replication/health/pool_checks.hh"

#include <gmock/gmock.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <set>

#include "store/base/version.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replication {
namespace pool_checks {
namespace {

using testing::HasSubstr;
constexpr std::int64_t kStart = 1'800'000'000, kDay = 86'400;

// A healthy pool of the hosts a, b and c, as seen from a. web1 runs on b, and a serves the HA
// store.
class PoolChecks : public testing::Test {
 protected:
  PoolChecks() {
    snapshot_.host = "a";
    snapshot_.time = kStart;
    for (const char* name : {"a", "b", "c"}) {
      pool_.members.push_back({name, "10.0.0.1:2390"});
      add_store(name).host = name;
      pool_.host_reports[name] = {};
      pool_.locks.reports.push_back({.host = name, .boot_id = name, .time = kStart});
      pool_.standbys["ha"].push_back({.host = name});
      etcd_.members.push_back({.member = {.name = name}, .quota_bytes = 1000});
    }
    add_store("ha").host = "a";
    store("ha").leader->state = LeaderKey::State::kServing;
    run_vm("b");
    lock("b");
  }

  LeaderKey& add_store(const std::string& name) {
    pool_.stores.emplace_back().name = name;
    LeaderKey& key = pool_.stores.back().leader.emplace();
    key.time = format_timestamp(kStart);
    return key;
  }
  PoolStore& store(const std::string& name) {
    return *std::ranges::find(pool_.stores, name, &PoolStore::name);
  }
  VmEntry& run_vm(const std::string& host, const std::string& name = "web1",
                  std::int64_t age = kDay) {
    return store(host).vms.emplace_back(
        VmEntry{"u", 1, format_timestamp(snapshot_.time - age), name, {"d"}});
  }
  Holder& lock(const std::string& host, Holder::State state = Holder::State::kRunning) {
    auto& holders = pool_.locks.table.try_emplace("d", Holders()).first->second;
    return holders->emplace_back(Holder{host, host, host, "u", kStart - kDay, "web1", state});
  }

  // Checks the pool once a second, and returns the kinds of problem in the last result.
  std::string after(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      ++snapshot_.time;
      send_heartbeats();
      snapshot_.contents = pool_;
      snapshot_.etcd = etcd_;
      if (is_cut_off_ || !is_readable_) snapshot_.contents = io_error("no reply", error_code_);
      if (is_cut_off_) snapshot_.etcd = io_error("no reply", error_code_);
      status_ = checker_.check(snapshot_, std::chrono::seconds(snapshot_.time - kStart));
    }
    std::string kinds;
    for (const auto& problem : status_.problems)
      kinds.append(kinds.empty() ? "" : " ").append(problem.kind.name);
    return kinds;
  }
  void send_heartbeats() {
    for (PoolStore& each : pool_.stores) {
      each.read_at = snapshot_.time;
      if (!each.leader || silent_.contains(each.name)) continue;
      ++each.leader->heartbeat;
      each.leader->time = format_timestamp(snapshot_.time + skew_[each.name]);
    }
    for (LockReport& report : pool_.locks.reports) {
      if (!silent_.contains("boot " + report.boot_id))
        report.revision = report.time = snapshot_.time + skew_[report.host];
    }
    for (MemberReport& report : pool_.standbys["ha"]) {
      if (!silent_.contains("standby " + report.host)) ++report.revision;
    }
  }
  [[nodiscard]] std::string message() const { return status_.problems.at(0).message; }
  [[nodiscard]] std::string advice() const { return status_.problems.at(0).advice; }

  PoolContents pool_;
  EtcdHealth etcd_;
  PoolSnapshot snapshot_;
  std::set<std::string> silent_;
  std::map<std::string, std::int64_t> skew_;
  bool is_cut_off_ = false, is_readable_ = true;
  int error_code_ = 0;
  PoolChecker checker_;
  client::PoolStatus status_;
};

TEST_F(PoolChecks, HealthyPoolPassesOnlyOnceItsHeartbeatsHaveBeenSeen) {
  EXPECT_EQ(after(1), "pool-check-failed");
  EXPECT_FALSE(checker_.is_settled());
  EXPECT_EQ(after(1), "");
  EXPECT_EQ(after(100), "");
  EXPECT_EQ(status_.summary(), "3 of 3 hosts up, 3 of 3 etcd members up, 1 disk lock");
}

TEST_F(PoolChecks, EachPeerLinkNeedsARecentSuccessfulProbe) {
  for (std::uint64_t from = 0; from < 3; ++from) {
    etcd_.members[from].member.id = from;
    etcd_.members[from].is_running = true;
    pool_.peer_reports[etcd_.members[from].member.name] = {
        kStart, {{{from, (from + 1) % 3}, true}, {{from, (from + 2) % 3}, true}}};
  }
  EXPECT_EQ(after(2), "");
  for (auto& [machine, report] : pool_.peer_reports) {
    for (auto& [link, is_open] : report.links) {
      is_open = false;
      EXPECT_EQ(after(1), "etcd-degraded");
      EXPECT_THAT(message(),
                  HasSubstr(machine + " cannot connect to the peer port of etcd member " +
                            etcd_.members[link.second].member.name));
      is_open = true;
    }
  }
  EXPECT_EQ(after(300), "etcd-peers-unchecked");
}

TEST_F(PoolChecks, TwoWritersAreReportedOnceAndThroughoutAnOutage) {
  run_vm("c");
  lock("c");
  EXPECT_EQ(after(2), "disk-two-writers");
  EXPECT_THAT(message(), HasSubstr("web1 on b and web1 on c"));
  is_cut_off_ = true;
  EXPECT_EQ(after(2), "disk-two-writers pool-check-failed pool-check-failed");
  EXPECT_EQ(status_.summary(), "hosts unknown, etcd members unknown, disk locks unknown");
}

TEST_F(PoolChecks, DuplicatesAreFoundWithoutLocksAndDespiteAWrongClock) {
  pool_.locks.table.clear();
  VmEntry& second = run_vm("c");
  skew_["c"] = -3600;
  EXPECT_EQ(after(2), "disk-two-writers pool-misconfigured");
  second.disks.clear();
  EXPECT_EQ(after(1), "duplicate-vm pool-misconfigured");
}

TEST_F(PoolChecks, VmThatBypassesALockIsCriticalAndItsNameIsEscaped) {
  run_vm("c", "\x1b[2J", 0);
  EXPECT_EQ(after(4), "disk-unlocked");
  EXPECT_EQ(message(), "\\x1b[2J (dom1) on c can write to disk d, which is locked by web1 on b.");
}

TEST_F(PoolChecks, OnlyADiskOfBlockPoolNeedsALock) {
  store("b").vms[0].pool_disks = {"d"};
  EXPECT_EQ(after(4), "");
  pool_.locks.table.clear();
  EXPECT_EQ(after(4), "disk-unlocked");
  store("b").vms[0].pool_disks.clear();
  EXPECT_EQ(after(1), "");
}

TEST_F(PoolChecks, OverrideIsReportedWithoutEtcd) {
  is_cut_off_ = true;
  snapshot_.own_locks->locks.emplace_back().state = LocalLock::State::kUnlocked;
  EXPECT_EQ(after(1), "disk-unlocked pool-check-failed pool-check-failed");
}

TEST_F(PoolChecks, OnlyALastingMismatchIsReported) {
  ASSERT_EQ(after(2), "");
  for (int reboot = 0; reboot < 3; ++reboot) {
    store("b").vms.clear();
    EXPECT_EQ(after(3), "");
    run_vm("b");
    EXPECT_EQ(after(1), "");
  }
  store("b").vms[0].disks.clear();
  EXPECT_EQ(after(4), "lock-mismatch");
  store("b").vms.clear();
  EXPECT_EQ(after(4), "lock-mismatch");
  EXPECT_THAT(message(), HasSubstr("not running there"));
}

TEST_F(PoolChecks, CancelledMigrationIsFoundFromTheLockOrTheVmList) {
  lock("c", Holder::State::kIncoming).since = kStart;
  EXPECT_EQ(after(10), "");
  EXPECT_EQ(after(1), "migration-unfinished");
  run_vm("c", "web1--incoming");
  EXPECT_EQ(after(1), "migration-unfinished");
  pool_.locks.table.clear();
  EXPECT_EQ(after(1), "migration-unfinished");
  EXPECT_THAT(message(), HasSubstr("(dom1) on c is the receiver"));
  store("c").vms[0].name = "web1--migratedaway";
  EXPECT_EQ(after(4), "migration-unfinished");
}

TEST_F(PoolChecks, SavedLockIsHarmlessUntilItsDiskIsUsed) {
  store("b").vms.clear();
  pool_.locks.table.clear();
  lock("b", Holder::State::kSaved);
  EXPECT_EQ(after(4), "lock-saved");
  run_vm("c");
  EXPECT_EQ(after(4), "disk-unlocked lock-saved");
  lock("c");
  EXPECT_EQ(after(1), "lock-mismatch");
}

TEST_F(PoolChecks, BlockedAndUnsynchronisedLocksAreReported) {
  pool_.locks.blocked = "restored";
  pool_.locks.reports[0].error = "disk full";
  silent_ = {"boot c"};
  EXPECT_EQ(after(40), "locks-blocked lock-mismatch lock-mismatch");
}

TEST_F(PoolChecks, DeadHostIsFoundEvenIfItsClockWasAhead) {
  skew_["b"] = 3600;
  EXPECT_EQ(after(2), "pool-misconfigured");
  silent_ = {"b"};
  EXPECT_EQ(after(3), "pool-host-down");
  EXPECT_THAT(message(), HasSubstr("1 VM, and holds 1 disk lock"));
  silent_.insert("c");
  store("a").leader->state = LeaderKey::State::kStopped;
  pool_.members.push_back({"new", "10.0.0.4:2390"});
  EXPECT_EQ(after(14), "pool-host-down pool-host-down pool-host-down pool-host-down");
  EXPECT_EQ(status_.hosts_up, 0U);
}

TEST_F(PoolChecks, HostThatIsNotAMemberIsReportedWithItsLocks) {
  pool_.members.erase(pool_.members.begin() + 1);
  EXPECT_EQ(after(2), "pool-misconfigured lock-mismatch");
}

TEST_F(PoolChecks, UnsupportedReleaseIsReportedEvenIfItsHostIsDown) {
  store("a").xenstore.version = kPreviousRelease;
  store("b").xenstore.version = "0.10.0+g0123456789ab";
  store("c").xenstore.version = "0.5.0+g0123456789ab";
  EXPECT_EQ(after(2), "pool-misconfigured");
  EXPECT_THAT(message(), HasSubstr("c has an unsupported release"));
  silent_ = {"c"};
  EXPECT_THAT(after(20),
              testing::AllOf(HasSubstr("pool-misconfigured"), HasSubstr("pool-host-down")));
}

TEST_F(PoolChecks, EarlierBootIsNotASecondMachine) {
  pool_.locks.reports.push_back({.host = "b", .boot_id = "other"});
  silent_ = {"boot other"};
  EXPECT_EQ(after(5), "");
  silent_.clear();
  EXPECT_EQ(after(1), "pool-misconfigured");
}

TEST_F(PoolChecks, HaStoreNeedsALeaderAndWorkingStandbys) {
  silent_ = {"standby a", "standby b"};
  EXPECT_EQ(after(4), "ha-degraded");
  EXPECT_EQ(message(), "Standby b of HA store 'ha' has stopped.");
  pool_.standbys["ha"][2].cannot_reach_leader = true;
  EXPECT_EQ(after(1), "ha-degraded ha-degraded ha-degraded");
  silent_ = {"ha"};
  EXPECT_EQ(after(3), "ha-degraded");
  EXPECT_THAT(message(), HasSubstr("No host serves"));
  pool_.stores.pop_back();
  EXPECT_EQ(after(1), "") << "the HA store is optional";
}

TEST_F(PoolChecks, EveryCertificateIsAnnouncedThirtyDaysAhead) {
  for (std::int64_t* expiry :
       {&snapshot_.own_report.certificate_expiry, &snapshot_.own_report.ca_expiry,
        &pool_.host_reports["c"].certificate_expiry,
        &etcd_.members[1].certificate_expiry.emplace()}) {
    *expiry = snapshot_.time + 30 * kDay + 3;
    EXPECT_EQ(after(2), "");
    EXPECT_EQ(after(1), "certificate-expiring");
    *expiry = kStart;
    EXPECT_EQ(after(1), "certificate-expiring");
    EXPECT_THAT(message(), HasSubstr("expired at 2027-"));
    *expiry = 0;
  }
}

TEST_F(PoolChecks, EveryEtcdMemberCounts) {
  etcd_.members[2].database_bytes = 700;
  EXPECT_EQ(after(2), "");
  etcd_.members[2].database_bytes = 701;
  EXPECT_EQ(after(1), "etcd-nearly-full");
  EXPECT_EQ(status_.etcd_database_bytes, 701U);
  etcd_.members[2].error = "no reply";
  EXPECT_EQ(after(1), "etcd-degraded");
  etcd_.members[2].member.is_learner = true;
  etcd_.alarms = {"CORRUPT"};
  etcd_.endpoint_conflict = "x";
  EXPECT_EQ(after(1), "etcd-alarm etcd-degraded etcd-degraded etcd-endpoint-conflict");
}

TEST_F(PoolChecks, LostQuorumIsOneProblemThatNamesTheRestore) {
  is_readable_ = false;
  error_code_ = ETIMEDOUT;
  etcd_.alarms_error = "no reply";
  for (const bool uses_own_etcd : {false, true}) {
    snapshot_.uses_own_etcd = uses_own_etcd;
    for (std::size_t voters = 1; voters <= 7; ++voters) {
      for (std::size_t survivors = 0; survivors <= voters / 2; ++survivors) {
        is_cut_off_ = survivors == 0;
        etcd_.members.assign(voters, {.member = {.name = "dead"}, .error = "no reply"});
        for (std::size_t i = 0; i < survivors; ++i)
          etcd_.members[i] = {.member = {i, "alive"}, .error = "no leader", .is_running = true};
        // Nothing has probed the links between several survivors.
        EXPECT_THAT(after(1),
                    testing::MatchesRegex("replication-no-quorum( etcd-peers-unchecked)*"));
        EXPECT_THAT(advice(), HasSubstr("'Restore the pool'"));
        EXPECT_THAT(advice(), testing::Not(testing::ContainsRegex("replace|remove")));
        EXPECT_NE(advice().find("'vxs pool restore'") != std::string::npos, uses_own_etcd);
      }
    }
  }
}

TEST_F(PoolChecks, OtherOutagesDoNotSuggestARestore) {
  etcd_.members[1].error = etcd_.members[2].error = "firewall";
  EXPECT_EQ(after(2), "etcd-degraded etcd-degraded");
  is_readable_ = false;
  error_code_ = EACCES;
  EXPECT_EQ(after(1), "pool-check-failed etcd-degraded etcd-degraded");
  error_code_ = ETIMEDOUT;
  snapshot_.own_report.certificate_expiry = kStart;
  EXPECT_EQ(after(1), "pool-check-failed certificate-expiring etcd-degraded etcd-degraded");
  snapshot_.own_report.certificate_expiry = 0;
  etcd_.members[1].error.clear();
  EXPECT_EQ(after(1), "pool-check-failed etcd-degraded");
}

TEST_F(PoolChecks, MissingEtcdMachineIsAnnouncedBeforeTheNextPowerCut) {
  const auto warns =
      testing::ContainsRegex("'vxs pool confirm' after the next power cut.*remove c'");
  etcd_.members[2].error = "no reply";
  EXPECT_EQ(after(2), "etcd-degraded");
  EXPECT_THAT(advice(), warns);
  snapshot_.uses_own_etcd = true;
  EXPECT_EQ(after(1), "etcd-degraded");
  EXPECT_THAT(advice(), testing::ContainsRegex("next power cut.*'etcdctl member remove 0'"));
  etcd_.members[2].is_running = true;
  EXPECT_EQ(after(1), "etcd-degraded");
  EXPECT_THAT(advice(), testing::Not(HasSubstr("remove")));
  etcd_.members[2].error.clear();

  // After a restore, c is first awaited, then released, and then removed.
  pool_.locks.outside_etcd = pool_.locks.awaited = {"c"};
  EXPECT_EQ(after(1), "");
  pool_.locks.awaited.clear();
  EXPECT_EQ(after(1), "etcd-degraded");
  EXPECT_THAT(advice(), warns);
  pool_.locks.outside_etcd.clear();
  EXPECT_EQ(after(1), "");
}

TEST_F(PoolChecks, MissingEvidenceIsAProblem) {
  for (std::string* error :
       {&etcd_.alarms_error, &etcd_.members[1].size_error, &store("b").error,
        &store("b").xenstore.unreachable_since, &pool_.host_reports["c"].certificate_error}) {
    *error = "the cause";
    EXPECT_EQ(after(4), "pool-check-failed");
    EXPECT_THAT(message(), HasSubstr("the cause"));
    error->clear();
  }
  pool_.host_reports["b"].lists_vms = false;
  pool_.host_reports.erase("c");
  pool_.locks.table["malformed"] = std::nullopt;
  snapshot_.own_locks = io_error("unreadable");
  EXPECT_EQ(after(4), "pool-check-failed pool-check-failed pool-check-failed pool-check-failed");
}

TEST_F(PoolChecks, ManyProblemsOfOneKindDoNotHideOthers) {
  for (int i = 0; i < 60; ++i) pool_.locks.table[std::to_string(i)] = std::nullopt;
  etcd_.alarms = {"NOSPACE"};
  EXPECT_THAT(after(2), testing::StartsWith("etcd-alarm"));
  EXPECT_THAT(status_.problems.back().message, HasSubstr("10 more problems"));
}

TEST(PoolStatusFile, MissingStaleOrInvalidFileIsAProblem) {
  namespace fs = std::filesystem;
  const support::TempDir dir;
  const std::string socket = dir.path() + "/socket", path = client::pool_status_path(socket);
  const auto read = [&] { return client::to_text(client::read_pool_status(socket, true).value()); };
  EXPECT_FALSE(client::read_pool_status(socket, false));
  EXPECT_THAT(read(), HasSubstr("is not running"));

  fs::create_directories(fs::path(path).parent_path());
  client::PoolStatus status;
  status.hosts = 3;
  status.add("etcd-alarm", "\xff", "advice");
  std::ofstream(path) << client::to_text(status);
  EXPECT_EQ(read(), client::to_text(status));
  for (const int hours : {-1, 1}) {
    fs::last_write_time(path, fs::file_time_type::clock::now() + std::chrono::hours(hours));
    EXPECT_THAT(read(), testing::ContainsRegex("etcd-alarm.*pool-check-failed"));
    EXPECT_THAT(read(), testing::Not(HasSubstr("pool_hosts")));
  }
  for (const char* text : {"", "{}", R"({"problems":[[]]})", R"({"problems":[["new","",""]]})"}) {
    std::ofstream(path) << text;
    EXPECT_THAT(read(), HasSubstr("pool-check-failed")) << text;
  }
}

}  // namespace
}  // namespace pool_checks
}  // namespace vxs::replication
