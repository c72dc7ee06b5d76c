// Tests how the leadership of an HA store changes, with real daemons and a real etcd: new members,
// leaders that cannot serve, transfers, and the backup and restore of etcd.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <map>
#include <thread>

#include "replication/ha/ha_keys.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/ha_host.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using replication::LeaderKey;
using support::eventually;
using testing::HasSubstr;

class Leadership : public testing::Test {
 protected:
  void start_etcd(int members = 1, std::vector<std::string> arguments = {}) {
    etcd_.emplace(members, std::move(arguments));
  }
  HaHost& add(const std::string& name, const std::function<void(const HaHost&)>& prepare = {}) {
    return *(hosts_[name] = std::make_unique<HaHost>(*etcd_, name, arguments_, prepare));
  }
  // Starts a as the leader of a store in which /x is 1, and the other hosts as standbys.
  void start_hosts(const std::vector<std::string>& standbys) {
    add("a");
    ASSERT_TRUE(write("1")) << logs();
    for (const std::string& name : standbys) add(name);
    for (const std::string& name : standbys) ASSERT_TRUE(logs_eventually(name, "is the leader"));
  }

  // Returns a default key if etcd is unavailable.
  LeaderKey key() {
    if (!client_) client_ = etcd_->connect();
    const auto page = client_->read({.from = replication::leader_key_name("ha")});
    if (!page || page->keys.empty()) return {};
    return replication::parse_leader_key(page->keys[0].value).value_or(LeaderKey());
  }
  bool reaches(LeaderKey::State state) {
    return eventually([&] { return key().state == state; });
  }
  // Repeats a request on the current leader until it succeeds, and returns the reply.
  std::optional<std::string> call(decltype(support::kRead) type, const std::string& payload) {
    std::optional<std::string> result;
    eventually([&] {
      const LeaderKey current = key();
      if (current.state != LeaderKey::State::kServing) return false;
      try {
        support::WireClient client(hosts_.at(current.host)->socket());
        const auto reply = client.call(type, payload);
        if (!reply.is_error()) result = reply.payload;
      } catch (const support::WireError&) {
      }
      return result.has_value();
    });
    return result;
  }
  bool write(const std::string& value) {
    return call(support::kWrite, support::zstrings({"/x"}) + value).has_value();
  }
  std::string read() { return call(support::kRead, support::zstrings({"/x"})).value_or("none"); }
  static bool is_served(const HaHost& host) {
    return eventually([&] {
      try {
        support::WireClient client(host.socket());
        return client.call(support::kRead, support::zstrings({"/x"})).payload == "1";
      } catch (const support::WireError&) {
        return false;
      }
    });
  }
  CompletedProcess pool(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "pool");
    return run_pool(replicate_command(etcd_->addresses(), "operator", arguments));
  }
  CompletedProcess pool_on(const std::string& host, std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(),
                     {"--lock-dir", hosts_.at(host)->state_dir() + "/locks", "pool"});
    return run_pool(replicate_command(etcd_->addresses(), host, arguments));
  }
  // Makes the hosts use the restored cluster.
  void adopt(const std::vector<std::string>& names) {
    for (const std::string& name : names)
      EXPECT_EQ(pool_on(name, {"confirm", "--restored"}).err, "");
  }
  bool logs_eventually(const std::string& host, const std::string& text) {
    return eventually([&] { return hosts_.at(host)->log().find(text) != std::string::npos; });
  }
  std::string logs() const {
    std::string text;
    for (const auto& [name, host] : hosts_) text += "---- " + name + "\n" + host->log();
    return text;
  }
  void TearDown() override {
    if (HasFailure()) fmt::print("{}", logs());
  }

  void snapshot(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(),
                     {"etcdctl", "--endpoints", etcd_->addresses()[0], "snapshot"});
    arguments.push_back(dir_.path() + "/backup.db");
    const CompletedProcess result = run_program(arguments);
    ASSERT_EQ(result.exit_code, 0) << result.err;
  }
  void take_backup() { snapshot({"save"}); }
  void restore_backup(const std::string& token = "restore-1") {
    const std::size_t members = etcd_->addresses().size();
    for (std::size_t i = 0; i < members; ++i) etcd_->member(i).kill9();
    for (std::size_t i = 0; i < members; ++i) {
      std::filesystem::remove_all(etcd_->option(i, "--data-dir"));
      std::vector<std::string> arguments{"restore", "--initial-cluster-token", token};
      for (const char* name :
           {"--data-dir", "--name", "--initial-cluster", "--initial-advertise-peer-urls"}) {
        arguments.insert(arguments.end(), {name, etcd_->option(i, name)});
      }
      snapshot(arguments);
    }
    for (std::size_t i = 0; i < members; ++i) etcd_->restart(i);
    client_.reset();
  }
  static void power_off(HaHost& host) {
    host.kill_all();
    std::error_code ignored;
    eventually([&] { return std::filesystem::remove_all(host.run_dir(), ignored), !ignored; });
  }

  support::TempDir dir_;
  std::optional<EtcdCluster> etcd_;
  std::unique_ptr<replication::Etcd> client_;
  std::vector<std::string> arguments_;
  std::map<std::string, std::unique_ptr<HaHost>> hosts_;
};

TEST_F(Leadership, NewMemberServesHostsThatWereNotReconfigured) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b"}));
  EXPECT_TRUE(is_served(add("d")));
  const CompletedProcess result = pool({"transfer", "d"});
  ASSERT_EQ(result.exit_code, 0) << result.err;
  for (const auto& [name, host] : hosts_) EXPECT_TRUE(is_served(*host)) << name;
}

TEST_F(Leadership, UnreachableLeaderResignsEvenWithoutClients) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b"}));
  const std::string leader = key().host, standby = leader == "a" ? "b" : "a";
  etcd_->add_member(leader, "127.0.0.1:1");
  ASSERT_TRUE(logs_eventually(standby, "cannot connect to leader " + leader + " at 127.0.0.1:1"));
  ASSERT_TRUE(logs_eventually(leader, "most standbys cannot connect"));
  for (const auto& [name, host] : hosts_) EXPECT_TRUE(is_served(*host)) << name;
  EXPECT_EQ(key().host, standby);
}

TEST_F(Leadership, HungDaemonOrSupervisorCausesFailover) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b"}));
  for (const bool stops_supervisor : {false, true}) {
    ASSERT_EQ(read(), "1");
    const LeaderKey before = key();
    HaHost& leader = *hosts_.at(before.host);
    const pid_t daemon = leader.daemon_pid();
    ASSERT_GT(daemon, 0);
    const std::string status = support::contents(fmt::format("/proc/{}/status", daemon));
    kill(stops_supervisor ? std::stoi(status.substr(status.find("PPid:") + 5)) : daemon, SIGSTOP);
    const auto begin = std::chrono::steady_clock::now();
    ASSERT_TRUE(eventually([&] { return key().term > before.term; }));
    EXPECT_EQ(read(), "1");
    fmt::print("failover took {} ms\n",
               (std::chrono::steady_clock::now() - begin) / std::chrono::milliseconds(1));
    EXPECT_THAT(leader.log(), HasSubstr(stops_supervisor ? "the supervisor has not responded"
                                                         : "vxenstored has not responded"));
    // The old daemon must never resume.
    EXPECT_TRUE(eventually(
        [&] { return support::contents(fmt::format("/proc/{}/cmdline", daemon)).empty(); }));
  }
}

TEST_F(Leadership, FailoverCompletesWhileEtcdIsBeingCompacted) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({}));
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(write(std::string(4000, 'x')));
  ASSERT_TRUE(write("2"));
  hosts_["a"]->replicator().signal(SIGTERM);
  ASSERT_TRUE(reaches(LeaderKey::State::kResigned));
  const std::jthread compactor([this, client = etcd_->connect()](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const auto put = client->commit({.puts = {{"/other", ""}}});
      if (put.revision > 0) etcd_->compact(put.revision);
    }
  });
  add("b");
  EXPECT_EQ(read(), "2");
}

// A directory in place of the lease socket makes the start fail in the same way as a failed fork.
void block_daemon_start(const HaHost& host) {
  std::filesystem::create_directories(host.run_dir() + "/lease");
}

TEST_F(Leadership, BriefFailureToStartDaemonIsRetriedInSameTerm) {
  start_etcd();
  arguments_ = {"--ttl", "30s"};
  const HaHost& a = add("a", block_daemon_start);
  ASSERT_TRUE(reaches(LeaderKey::State::kServing));
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(a.run_dir() + "/notify"); }));
  support::wait_until_asleep(hosts_.at("a")->replicator().pid());  // The first start has failed.
  std::filesystem::remove(a.run_dir() + "/lease");
  EXPECT_TRUE(write("1"));
  EXPECT_EQ(key().term, 1u);
}

TEST_F(Leadership, FailedHostKeepsRunningAndServesOnceRepaired) {
  start_etcd();
  const HaHost& a = add("a", block_daemon_start);
  ASSERT_TRUE(logs_eventually("a", "cannot serve: cannot start vxenstored"));
  ASSERT_TRUE(logs_eventually("a", "resigned as the leader"));
  std::filesystem::remove(a.run_dir() + "/lease");
  EXPECT_TRUE(write("1"));
}

TEST_F(Leadership, TransferMovesLeadership) {
  start_etcd();
  arguments_ = {"--ttl", "2s"};
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b", "c"}));
  for (const std::string target : {"c", "a", ""}) {
    ASSERT_TRUE(write("to " + target));
    const std::string previous = key().host;
    const CompletedProcess result =
        target.empty() ? pool({"transfer"}) : pool({"transfer", target});
    ASSERT_EQ(result.exit_code, 0) << result.err;
    EXPECT_THAT(result.out, HasSubstr(fmt::format("from {} to {}", previous, target)));
    EXPECT_NE(key().host, previous);
    EXPECT_EQ(read(), "to " + target);
    // Only a clean shutdown removes the pid file.
    EXPECT_FALSE(std::filesystem::exists(hosts_[previous]->run_dir() + "/pid"));
  }
  EXPECT_THAT(pool({"transfer", key().host}).out, HasSubstr("is already the leader"));
}

TEST_F(Leadership, TransferFailsIfNoStandbyIsRunning) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b"}));
  ASSERT_EQ(read(), "1");
  const LeaderKey before = key();
  hosts_[before.host == "a" ? "b" : "a"]->kill_all();
  const CompletedProcess result = pool({"transfer"});
  EXPECT_EQ(result.exit_code, 1);
  EXPECT_THAT(result.err, HasSubstr("no other member is running; " + before.host + " remains"));
  EXPECT_EQ(key().term, before.term);
  EXPECT_THAT(pool({"transfer", "--store", "other"}).err, HasSubstr("'other' not found"));
}

TEST_F(Leadership, RestoreLosesNoWrite) {
  start_etcd(3);
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b", "c"}));
  ASSERT_EQ(read(), "1");
  HaHost& away = *hosts_.at(key().host == "c" ? "b" : "c");
  power_off(away);
  ASSERT_NO_FATAL_FAILURE(take_backup());
  ASSERT_TRUE(write("after the backup"));
  ASSERT_NO_FATAL_FAILURE(restore_backup());
  ASSERT_TRUE(logs_eventually("a", "'vxs pool confirm --restored'"));
  adopt({"a", "b", "c"});
  CompletedProcess advice;
  ASSERT_TRUE(eventually([&] {
    advice = pool({"recover"});
    return advice.err.find("waiting for a report from " + away.name() + ", which") !=
           std::string::npos;
  })) << advice.err;
  EXPECT_EQ(advice.exit_code, 1);
  EXPECT_THAT(advice.err, testing::ContainsRegex("So far, [abc] has the newest data"));
  away.start();
  EXPECT_EQ(read(), "after the backup");
  EXPECT_EQ(pool({"recover"}).exit_code, 0);
}

TEST_F(Leadership, RestoreAfterRebootServesBackupOnlyIfLossIsAccepted) {
  start_etcd();
  etcd_->add_member("c");
  ASSERT_NO_FATAL_FAILURE(start_hosts({}));
  ASSERT_NO_FATAL_FAILURE(take_backup());
  ASSERT_TRUE(write("after the backup"));
  power_off(*hosts_["a"]);
  ASSERT_NO_FATAL_FAILURE(restore_backup());
  add("b");  // has never seen the store
  ASSERT_TRUE(logs_eventually("b", "waiting for a report from a, c"));
  hosts_["a"]->start();
  add("c");
  adopt({"a"});
  // These have only ever joined the restored cluster, and have no agent to report their locks.
  for (const char* name : {"b", "c"}) {
    EXPECT_THAT(pool_on(name, {"confirm", "--restored"}).err, HasSubstr("has already joined"));
    EXPECT_EQ(pool_on(name, {"confirm"}).out,
              fmt::format("The etcd cluster is confirmed on {}\n", name));
  }
  ASSERT_TRUE(logs_eventually("b", "all members have reported"));
  EXPECT_EQ(pool({"recover", "--accept-loss"}).exit_code, 2);
  EXPECT_THAT(pool({"recover", "--accept-loss", "--from", "a"}).err,
              HasSubstr("not reported a journal"));
  EXPECT_THAT(pool({"recover"}).err, HasSubstr("--accept-loss --from-etcd'"));
  const CompletedProcess result = pool({"recover", "--accept-loss", "--from-etcd"});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_EQ(read(), "1");
}

TEST_F(Leadership, AcceptedLossReachesWatchersAndTheFormerLeadersHistory) {
  start_etcd();
  arguments_ = {"--ttl", "2s"};
  ASSERT_NO_FATAL_FAILURE(start_hosts({"b"}));
  const auto history_has = [this](const std::string& subject) {
    return eventually([&] {
      const std::string repository = hosts_["a"]->state_dir() + "/history.git";
      return run_program({"git", "--git-dir", repository, "log", "--format=%s"})
                 .out.find(subject) != std::string::npos;
    });
  };
  ASSERT_EQ(pool({"transfer", "a"}).exit_code, 0);
  support::WireClient watcher(hosts_["b"]->socket());
  ASSERT_FALSE(watcher.call(support::kWatch, support::zstrings({"/lost", "t"})).is_error());
  ASSERT_NO_FATAL_FAILURE(take_backup());
  ASSERT_TRUE(call(support::kWrite, support::zstrings({"/lost/child"})));
  ASSERT_TRUE(history_has("/lost/child"));
  const auto receives = [&watcher](const std::string& path) {
    return eventually([&] {
      (void)watcher.call(support::kRead, support::zstrings({"/x"}));
      return std::ranges::count(watcher.take_events(), path,
                                [](const auto& event) { return event.path; }) > 0;
    });
  };
  ASSERT_TRUE(receives("/lost/child"));
  power_off(*hosts_["a"]);
  ASSERT_NO_FATAL_FAILURE(restore_backup());
  adopt({"b"});
  EXPECT_THAT(pool({"recover", "--accept-loss", "--from-etcd"}).err,
              HasSubstr("pool release a --already-fenced'"));
  ASSERT_EQ(pool_on("b", {"release", "a", "--already-fenced"}).exit_code, 0);
  ASSERT_TRUE(eventually([&] {
    return pool({"recover", "--accept-loss", "--from-etcd"}).exit_code == 0;
  }));
  EXPECT_TRUE(receives("/lost"));
  // Without a jump, these would take the sequence numbers of the lost records.
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(write(std::to_string(i)));
  hosts_["a"]->start();
  adopt({"a"});
  ASSERT_TRUE(eventually([&] { return pool({"transfer", "a"}).exit_code == 0; }));
  // An earlier write could become part of the gap commit.
  ASSERT_TRUE(history_has("gap: "));
  ASSERT_TRUE(call(support::kWrite, support::zstrings({"/after"})));
  EXPECT_TRUE(history_has("/after"));
  const std::string repository = hosts_["a"]->state_dir() + "/history.git";
  EXPECT_THAT(run_program({"git", "--git-dir", repository, "ls-tree", "HEAD"}).out,
              testing::Not(HasSubstr("lost")));
}

TEST_F(Leadership, RestoreWithSameClusterIdIsDetectedAfterBackupWasServed) {
  start_etcd();
  ASSERT_NO_FATAL_FAILURE(start_hosts({}));
  ASSERT_NO_FATAL_FAILURE(take_backup());
  ASSERT_TRUE(write("after the backup"));
  hosts_["a"]->replicator().signal(SIGTERM);
  ASSERT_EQ(hosts_["a"]->replicator().wait(support::kDefaultTimeout), 0);
  ASSERT_NO_FATAL_FAILURE(restore_backup("etcd-cluster"));  // etcd's default token
  add("b");
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(write("diverged"));
  hosts_["a"]->start();
  ASSERT_TRUE(logs_eventually("b", "a has changes that etcd lacks"));
  const CompletedProcess result = pool({"recover", "--accept-loss", "--from", "a"});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_EQ(read(), "after the backup");
  EXPECT_TRUE(logs_eventually("b", "discarding the acknowledged writes from #"));
  EXPECT_THAT(hosts_["a"]->log(), testing::Not(HasSubstr("with a loss")));
}

}  // namespace
}  // namespace vxs::test
