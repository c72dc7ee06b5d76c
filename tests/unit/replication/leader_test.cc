// Unit tests of Leader, Agent and Bootstrap, using an in-memory etcd that replies immediately.
// Also tests the leader key format and the linearizability checker.
#include "replication/ha/leader.hh"

#include <gmock/gmock.h>

#include <algorithm>
#include <cstdio>
#include <functional>

#include "replication/ha/bootstrap.hh"
#include "replication/ha/recovery.hh"
#include "replication/pool/agent.hh"
#include "store/state/seq_jump.hh"
#include "tests/support/replication/fake_etcd.hh"
#include "tests/support/replication/journal_builder.hh"
#include "tests/support/replication/linearizable.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::test {
namespace {

using namespace replication;
using std::chrono::milliseconds;
using testing::HasSubstr;
using State = LeaderKey::State;

constexpr Time kTtl = milliseconds(1000);

// A simulated host with its own journal directory and clock.
struct Host {
  explicit Host(FakeEtcd& cluster, std::string host_name)
      : etcd(cluster), name(std::move(host_name)) {}

  ReplicatorOptions options() {
    return {.store = "s",
            .host = name,
            .id = name + std::to_string(++starts),
            .ttl = kTtl,
            .interval = kTtl / 6,
            .journal_dir = "/d",
            .last_written = leader_marker};
  }
  void start() { start(options()); }
  void start(const ReplicatorOptions& replicator) {
    const Lineage witnessed =
        *parse_lineage(format_lineage(leader ? leader->witnessed() : Lineage()));
    leader.emplace(env, replicator, witnessed, *last_seq(env, "/d"));
  }
  // Only the state directory survives a reboot.
  void reboot() {
    const auto names = env.list_directory("/d").value_or(std::vector<std::string>());
    for (const std::string& file : names) journal.remove(file);
    leader_marker.reset();
    start();
  }

  // Executes the state machine's actions for `duration`, in steps of 1 ms. Returns nullopt if it is
  // still running, "exited" if it has exited, and the reason if it has failed.
  std::optional<std::string> run(Time duration) { return run(*leader, duration); }
  std::optional<std::string> run(Replicator& replicator, Time duration) {
    for (const Time end = now + duration; now < end; now += milliseconds(1)) {
      Action action = replicator.next_action(now, "t");
      if (auto* failure = std::get_if<Fail>(&action)) return failure->reason;
      if (std::holds_alternative<Exit>(action)) return "exited";
      if (auto* read = std::get_if<ReadRequest>(&action)) {
        const bool is_journal = read->from.starts_with(journal_prefix("s"));
        replicator.on_reply(now, now,
                            is_journal && read_journal ? read_journal(*read) : etcd.read(*read));
      }
      if (auto* commit = std::get_if<Commit>(&action)) {
        replicator.on_reply(now, now, etcd.commit(*commit->transaction));
      }
      if (std::get_if<Install>(&action) != nullptr) install();
      if (auto* step_down = std::get_if<StepDown>(&action)) {
        step_down_reason = step_down->reason;
      }
      if (replicator.is_active()) leader_marker = replicator.key();
    }
    return std::nullopt;
  }
  void install() {
    ++restores;
    const auto old = env.list_directory("/d").value_or(std::vector<std::string>());
    for (const std::string& file : old) journal.remove(file);
    leader_marker.reset();
    const auto names = *env.list_directory("/d.new");
    for (const std::string& file : names) (void)env.rename_file("/d.new/" + file, "/d/" + file);
    leader->on_installed();
  }

  FakeEtcd& etcd;
  std::string name;
  store::test::FaultEnv env;
  JournalBuilder journal{env, "/d"};
  std::optional<LeaderKey> leader_marker;
  std::optional<Leader> leader;
  std::function<Result<Page>(const ReadRequest&)> read_journal;  // replaces etcd if set
  std::string step_down_reason;
  Time now = milliseconds(100'000);
  int starts = 0, restores = 0;
};

class LeaderTest : public testing::Test {
 protected:
  // Host a starts as the leader of a store that has two records.
  void SetUp() override {
    for (const char* name : {"a", "b", "c"}) add_member(name);
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
    EXPECT_TRUE(a_.leader->is_active());
    a_.journal.begin_segment(1, 11);
    a_.journal.append(1, "one");
    a_.journal.append(2, "two");
    a_.leader->wake();
    EXPECT_EQ(a_.run(milliseconds(20)), std::nullopt);
    EXPECT_EQ(a_.leader->lease().seq, 2u);
  }

  // Runs the hosts concurrently. All other hosts are hung or powered off meanwhile.
  void run(const std::vector<Host*>& hosts, Time duration) {
    Time now{};
    for (const Host* host : {&a_, &b_, &c_}) now = std::max(now, host->now);
    for (Host* host : hosts) host->now = now;
    for (Time elapsed{}; elapsed < duration; elapsed += milliseconds(1)) {
      for (Host* host : hosts) ASSERT_EQ(host->run(milliseconds(1)), std::nullopt) << host->name;
    }
  }
  void run_all(Time duration) { run({&a_, &b_, &c_}, duration); }
  // Makes the leader `host` commit a record in a new segment.
  void write(Host& host, const std::string& value) {
    ASSERT_TRUE(host.leader->is_active()) << host.name;
    const Seq seq = host.leader->lease().seq + 1;
    ++segments_;
    host.journal.begin_segment(segments_, 11 + segments_, seq);
    host.journal.append(seq, value);
    host.leader->wake();
    run({&host}, milliseconds(10));
    ASSERT_EQ(host.leader->lease().seq, seq);
  }
  void start_standbys() {
    b_.start();
    c_.start();
    run_all(milliseconds(50));
  }
  void add_member(const std::string& name) {
    put(member_key_name(name), "address=" + name + ".test");
  }
  void wipe_store() { (void)etcd_.commit({.deleted_prefixes = {"/vxs/store/"}}); }
  // Like run(), but the hosts probe the leader and carry out handovers. `blocked` lists the
  // connections that fail, such as "ba" from b to a.
  void run_with_firewall(const std::vector<Host*>& hosts, const std::string& blocked,
                         Time duration) {
    for (Time elapsed{}; elapsed < duration; elapsed += kTtl / 10) {
      for (Host* host : hosts) {
        const std::string link = host->name + host->leader->latest_seen().host;
        host->leader->set_leader_unreachable(blocked.find(link) != std::string::npos);
        host->leader->hand_over(host->now);
      }
      run(hosts, kTtl / 10);
    }
  }
  StoreState state() { return *parse_state_reply("s", *etcd_.read(state_request("s"))); }
  bool etcd_has(const std::string& value) {
    return std::ranges::any_of(etcd_.keys(), [&](const auto& entry) {
      return entry.second.value.find(value) != std::string::npos;
    });
  }
  void put_key(const LeaderKey& key) { put(leader_key_name("s"), format_leader_key(key)); }
  void put(const std::string& key, const std::string& value) {
    (void)etcd_.commit({.puts = {{key, value}}});
  }
  // Acts as `vxs pool recover --accept-loss`.
  void accept_loss(const std::string& source) {
    LeaderKey key = *state().key;
    ASSERT_EQ(key.state, LeaderKey::State::kRecovering);
    key.accepts_loss = true;
    key.successor = source;
    put_key(key);
  }

  FakeEtcd etcd_;
  Host a_{etcd_, "a"}, b_{etcd_, "b"}, c_{etcd_, "c"};
  std::uint64_t segments_ = 1;
};

TEST_F(LeaderTest, FailsOverOnlyAfterTtlExpires) {
  b_.start();
  EXPECT_EQ(b_.run(kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.leader->is_active());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(b_.leader->lease().seq, 2u);
  EXPECT_EQ(b_.leader->key().term, 2u);
  // The old leader detects the failover on its next transaction.
  EXPECT_EQ(a_.run(milliseconds(200)), std::nullopt);
  EXPECT_THAT(a_.step_down_reason, HasSubstr("b is now the leader of store 's' (term 2)"));
  EXPECT_FALSE(a_.leader->is_active());
}

TEST_F(LeaderTest, FailsOverImmediatelyAfterResignation) {
  a_.journal.append(3, std::string(12 * kMaxChunkBytes, 'x'));
  a_.leader->resign();
  EXPECT_EQ(a_.run(milliseconds(50)), "exited");
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(b_.leader->lease().seq, 3u);
}

TEST_F(LeaderTest, IdleLeaderCommitsOnlyItsHeartbeats) {
  const std::int64_t revision = state().lineage.revision;
  for (int i = 0; i < 100; ++i) {
    a_.leader->wake();
    run({&a_}, kTtl / 100);
  }
  EXPECT_THAT(state().lineage.revision - revision, testing::AllOf(testing::Ge(5), testing::Le(7)));
}

TEST_F(LeaderTest, RestartedLeaderResumesWithoutRestore) {
  a_.journal.append(3, "not replicated");
  a_.start();
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_EQ(a_.restores, 1);  // the only restore was during the initial start
  EXPECT_EQ(a_.leader->lease().seq, 3u);
}

TEST_F(LeaderTest, WipedEtcdIsNotMistakenForEmptyStore) {
  wipe_store();
  a_.start();
  run({&a_}, 3 * kTtl);
  EXPECT_FALSE(a_.leader->is_active());
  EXPECT_THAT(a_.leader->obstacle(),
              testing::AllOf(HasSubstr("waiting for a report from b, c"),
                             HasSubstr("a has the newest data (#2 of term 1)")));
  b_.start();
  c_.start();
  run_all(kTtl);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_TRUE(etcd_has("two"));
}

// Regression test: if etcd was wiped, a host that had only ever been a standby created an empty
// store after restarting.
TEST_F(LeaderTest, Bug_CandidateRemembersLastSeenLeaderKey) {
  b_.start();
  run({&b_}, milliseconds(50));
  wipe_store();
  b_.reboot();
  run({&b_}, 3 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
  EXPECT_THAT(b_.leader->obstacle(), HasSubstr("but b has seen #2 of term 1"));
}

// Regression test: after etcd was wiped, bootstrapping used a lower term than the host had already
// seen, so the host then rejected the store as outdated.
TEST_F(LeaderTest, Bug_BootstrapUsesHigherTermThanHostHasSeen) {
  for (int starts = 0; starts < 3; ++starts) {
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  }
  ASSERT_EQ(a_.leader->key().term, 4u);
  wipe_store();
  Bootstrap bootstrap(a_.env, a_.options(), 2);
  EXPECT_EQ(a_.run(bootstrap, kTtl), "exited");
  EXPECT_EQ(bootstrap.key().term, 5u);
  b_.start();
  run({&b_}, milliseconds(50));
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(b_.leader->lease().seq, 2u);
  // A host that has witnessed the old store cannot verify that the new one has all of its changes.
  a_.start();
  run({&a_}, milliseconds(50));
  accept_loss("");
  run({&a_}, 2 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_EQ(a_.leader->lease().seq, 2u);
}

TEST_F(LeaderTest, BootstrapReplacesOnlyTheNamedTermOfAStoppedStore) {
  b_.journal.begin_segment(1, 21);
  b_.journal.append(1, "replacement");
  Bootstrap unnamed(b_.env, b_.options(), 1), misnamed(b_.env, b_.options(), 1, 2);
  for (Bootstrap* const bootstrap : {&unnamed, &misnamed})
    EXPECT_THAT(b_.run(*bootstrap, kTtl).value_or(""), HasSubstr("(host a, #2): use --replace 1"));

  Bootstrap while_serving(b_.env, b_.options(), 1, 1);
  EXPECT_EQ(b_.run(while_serving, kTtl / 2), std::nullopt);
  run({&a_}, kTtl / 2);
  EXPECT_THAT(b_.run(while_serving, kTtl).value_or(""), HasSubstr("a is serving store 's'"));
  EXPECT_TRUE(etcd_has("two"));
  EXPECT_FALSE(etcd_has("replacement"));

  const Lineage before = state().lineage;
  Bootstrap after_stop(b_.env, b_.options(), 1, 1);
  EXPECT_EQ(b_.run(after_stop, 2 * kTtl), "exited");
  EXPECT_FALSE(etcd_has("two"));
  EXPECT_TRUE(etcd_has("replacement"));
  EXPECT_EQ(state().key->state, State::kResigned);
  EXPECT_EQ(state().lineage.generation, before.generation + 1);
  EXPECT_EQ(state().lineage.min_seq, 2 + store::kSeqJump);
}

TEST_F(LeaderTest, JournalWhoseStoreIsMissingIsEvidenceOfALoss) {
  wipe_store();
  a_.leader.reset();  // Its state directory is lost too.
  a_.leader_marker.reset();
  a_.start();
  run({&a_}, kTtl);
  EXPECT_FALSE(a_.leader->is_active());
  EXPECT_EQ(state().key->state, State::kRecovering);
}

TEST_F(LeaderTest, UnreadableJournalAcknowledgesNothingAndSoonEndsTheTerm) {
  const auto append_unreadable = [&](Seq seq) {
    a_.journal.append(seq, "value");
    a_.env.fail(store::test::kRead, 1, EIO, true);
    a_.leader->wake();
    run({&a_}, 3 * kTtl);
    EXPECT_TRUE(a_.leader->is_active());
    EXPECT_EQ(a_.leader->lease().seq, seq - 1);
  };
  append_unreadable(3);
  a_.env.clear_faults();
  run({&a_}, kTtl);
  EXPECT_EQ(a_.leader->lease().seq, 3U);
  append_unreadable(4);
  run({&a_}, 3 * kTtl / 2);
  EXPECT_FALSE(a_.leader->is_active());
  EXPECT_EQ(state().key->seq, 3U);
  b_.start();
  run({&b_}, 2 * kTtl);
  EXPECT_TRUE(b_.leader->is_active());
}

// Regression test: if a standby had a shorter `ttl` than the leader, it failed over while the
// leader was healthy.
TEST_F(LeaderTest, Bug_CandidateHonoursLongerTtlOfLeader) {
  ReplicatorOptions long_ttl = a_.options();
  long_ttl.ttl = 5 * kTtl;
  long_ttl.interval = long_ttl.ttl / 6;
  a_.start(long_ttl);
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(5 * kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.leader->is_active());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, WipedEtcdStopsRunningLeader) {
  wipe_store();
  run({&a_}, kTtl);
  EXPECT_FALSE(a_.leader->is_active());
  EXPECT_THAT(a_.step_down_reason, HasSubstr("the leader key of store 's' is missing"));
}

// --- Formats

TEST_F(LeaderTest, RejectsUnknownKeyFormatAndLeavesItUnchanged) {
  for (const char* name : {"/vxs/store/s/leader", "/vxs/store/s/writer"}) {
    etcd_.keys().erase(leader_key_name("s"));
    put(name, "format=3 host=a id=1 term=1 state=resigned");
    const auto revision = etcd_.read({.from = name})->revision;
    Agent agent(b_.options());
    Bootstrap bootstrap(b_.env, b_.options(), 1);
    b_.start();
    run({&b_}, 2 * kTtl);
    for (const std::string& message :
         {b_.run(agent, kTtl).value_or(""), b_.run(bootstrap, kTtl).value_or(""),
          b_.leader->obstacle()}) {
      EXPECT_THAT(message, HasSubstr("unsupported format of store 's'"));
    }
    EXPECT_EQ(etcd_.read({.from = name})->revision, revision);
  }
}

TEST_F(LeaderTest, HostThatNeverServesDoesNotLockOutOthers) {
  b_.read_journal = [](const ReadRequest&) { return Result<Page>(io_error("timeout")); };
  b_.start();
  run({&b_}, 3 * kTtl);
  ASSERT_EQ(state().key->host, "b");
  run({&a_}, 2 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
}

TEST_F(LeaderTest, HostThatCannotReadJournalFormatStandsBy) {
  LeaderKey key = *state().key;
  EXPECT_EQ(key.journal_format, "4.1");
  key.journal_format = "99.1";
  key.state = State::kResigned;
  put_key(key);
  b_.start();
  run({&b_}, 3 * kTtl);
  EXPECT_EQ(state().key, key);
  EXPECT_THAT(b_.leader->obstacle(), HasSubstr("unsupported journal format 99.1"));
}

// --- Restoring etcd from a backup

TEST_F(LeaderTest, RestoreIsRepairedOnceAllMembersHaveReported) {
  const FakeEtcd backup = etcd_;
  write(a_, "after the backup");
  etcd_.restore(backup, false);
  b_.start();  // has seen nothing newer than the backup
  run({&a_, &b_}, 5 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
  EXPECT_THAT(b_.leader->obstacle(),
              testing::AllOf(HasSubstr("waiting for a report from c"),
                             HasSubstr("a has the newest data (#3 of term 1)"),
                             HasSubstr("--accept-loss --from a'")));
  c_.start();
  run_all(kTtl);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_EQ(b_.leader->obstacle(), "");
  run({&b_}, 2 * kTtl);
  EXPECT_EQ(b_.leader->lease().seq, 3u);
}

TEST_F(LeaderTest, RestoreAdviceNamesLastLeaderOnEveryHost) {
  b_.start();
  run({&b_}, 2 * kTtl);
  const FakeEtcd backup = etcd_;
  write(b_, "after the backup");
  run({&a_, &b_}, kTtl);
  etcd_.restore(backup, false);
  run({&a_, &b_}, kTtl);
  for (const Host* host : {&a_, &b_}) {
    EXPECT_THAT(host->leader->obstacle(), HasSubstr("b has the newest data (#3 of term 2)"));
  }
  accept_loss("b");
  run({&a_, &b_}, 2 * kTtl);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_TRUE(etcd_has("after the backup"));
}

TEST_F(LeaderTest, RestoreWithNewClusterIdIsDetectedByHostThatSawNothing) {
  const FakeEtcd backup = etcd_;
  write(a_, "after the backup");
  etcd_.restore(backup, true);
  c_.start();
  run({&c_}, 5 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
  EXPECT_EQ(c_.restores, 0);
}

TEST_F(LeaderTest, RestoreIsDetectedFromHeartbeatsAlone) {
  const FakeEtcd backup = etcd_;
  b_.start();
  run({&a_, &b_}, kTtl);
  write(a_, "not seen by b");
  etcd_.restore(backup, false);
  run({&b_}, 3 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
}

TEST_F(LeaderTest, RestoreAfterRebootOfAllHostsNeedsAdministrator) {
  const FakeEtcd backup = etcd_;
  write(a_, "after the backup");
  etcd_.restore(backup, false);
  for (Host* host : {&a_, &b_, &c_}) host->reboot();
  run_all(5 * kTtl);
  EXPECT_THAT(
      c_.leader->obstacle(),
      testing::AllOf(HasSubstr("etcd has the newest data (#2 of term 1), but a has seen #3"),
                     HasSubstr("--accept-loss --from-etcd'")));
  accept_loss("");
  run({&b_, &c_}, 2 * kTtl);
  EXPECT_EQ(state().key->state, State::kServing);
  // The accepted loss must not suspend the store again when its witness returns.
  const std::uint64_t term = state().key->term;
  a_.reboot();
  run_all(3 * kTtl);
  EXPECT_EQ(state().key->term, term);
  // Restoring the same backup again is a new loss.
  etcd_.restore(backup, false);
  run({&a_}, 3 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
}

TEST_F(LeaderTest, RestoreIsDetectedAfterTermAndSeqHaveOvertaken) {
  const FakeEtcd backup = etcd_;
  write(a_, "lost branch");
  etcd_.restore(backup, false);
  for (int starts = 0; starts < 3; ++starts) {
    c_.start();
    run({&c_}, 2 * kTtl);
    write(c_, "new branch");
  }
  b_.start();
  run_all(5 * kTtl);
  EXPECT_EQ(state().key->state, State::kRecovering);
  EXPECT_FALSE(c_.leader->is_active());
  EXPECT_THAT(b_.leader->obstacle(),
              HasSubstr("a has changes that etcd lacks (up to #3 of term 1), but etcd may have "
                        "changes that a lacks (up to #5 of term 4)"));
  accept_loss("a");
  run_all(3 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_TRUE(etcd_has("lost branch"));
  EXPECT_FALSE(etcd_has("new branch"));
}

TEST_F(LeaderTest, ReusedRevisionDoesNotPassGuard) {
  LeaderKey other = *state().key;
  other.host = other.id = "c";
  ++other.term;
  etcd_.keys().at(leader_key_name("s")).value = format_leader_key(other);
  run({&a_}, kTtl / 2);
  EXPECT_THAT(a_.step_down_reason, HasSubstr("c is now the leader"));
}

TEST_F(LeaderTest, InterruptedUploadIsNeverServedAndStartsAgain) {
  a_.journal.checkpoint(2, 5, std::string(2'000'000, 'c'));
  wipe_store();
  a_.start();
  run({&a_}, milliseconds(10));
  b_.start();
  c_.start();
  for (int i = 0; i < 5000 && state().key->state != State::kUploading; ++i)
    run_all(milliseconds(1));
  run({&a_}, milliseconds(5));
  ASSERT_EQ(state().key->state, State::kUploading);
  run({&b_, &c_}, 5 * kTtl);
  EXPECT_EQ(b_.restores + c_.restores, 0);
  a_.start();
  run_all(2 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
}

TEST_F(LeaderTest, RejectsJournalWithMissingCommittedRecords) {
  etcd_.keys().erase(etcd_.keys().lower_bound("/vxs/store/s/journal/"));
  b_.start();
  run({&b_}, 5 * kTtl);
  EXPECT_EQ(b_.restores, 0);
  EXPECT_EQ(state().key->state, State::kRecovering);
  c_.start();
  run_all(2 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_TRUE(etcd_has("two"));
}

TEST(LineageTest, KeepsNewestTermsAndRoundTrips) {
  Lineage lineage{.generation = 2, .cluster = ~std::uint64_t{0}, .revision = 9};
  lineage.add({1, "first", 1});
  const Lineage old = lineage;
  for (std::uint64_t term = 2; term <= Lineage::kMaxTerms; ++term) lineage.add({term, "x", term});
  EXPECT_TRUE(lineage.contains(old));
  lineage.add({100, "x", 100});
  EXPECT_FALSE(lineage.contains(old));
  EXPECT_EQ(parse_lineage(format_lineage(lineage)), lineage);
  // A host that was away for longer than the lineage reaches back must be able to rejoin.
  StoreState etcd;
  etcd.lineage = lineage;
  etcd.cluster = lineage.cluster;
  EXPECT_EQ(detect_rollback(etcd, old), "");
  for (const char* bad : {"", "generation=x", "generation=1 terms=1:a", "generation=1 terms=,,"}) {
    EXPECT_EQ(parse_lineage(bad), std::nullopt) << bad;
  }
}

TEST(LineageTest, NamesExactlyTheWritesThatARecoveryDiscards) {
  const Lineage witnessed{.terms = {{1, "a", 5}, {2, "b", 9}}};
  const auto discarded = [&](std::uint64_t generation, std::vector<Lineage::Term> terms) {
    return describe_discarded(witnessed, {.generation = generation, .terms = std::move(terms)});
  };
  EXPECT_EQ(discarded(0, {{1, "a", 5}}), "");
  EXPECT_EQ(discarded(1, {{1, "a", 5}, {2, "b", 9}, {3, "c", 9}}), "");
  EXPECT_THAT(discarded(1, {{1, "a", 5}, {2, "b", 8}}), HasSubstr("#9 to at least #9 of term 2"));
  EXPECT_THAT(discarded(1, {{1, "a", 7}, {2, "other", 20}}), HasSubstr("from #6 to"));
  EXPECT_THAT(discarded(1, {{1, "other", 20}}), HasSubstr("cannot tell"));
  EXPECT_EQ(describe_discarded({.terms = {{1, "a", 5}, {2, "b", 5}}},
                               {.generation = 1, .terms = {{1, "a", 5}}}),
            "");
}

// --- Leaders that cannot serve

TEST_F(LeaderTest, RestoreSurvivesCompactionBeforeEveryPage) {
  for (int i = 0; i < 40; ++i) write(a_, "x");
  int pages = 0;
  b_.read_journal = [&](const ReadRequest& request) {
    ++pages;
    put("/other", "");
    etcd_.compact(etcd_.read({.from = "/other"})->revision);
    return etcd_.read(request);
  };
  b_.start();
  run({&b_}, 2 * kTtl);
  EXPECT_GT(pages, 1);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(*last_seq(b_.env, "/d"), 42u);
}

TEST_F(LeaderTest, LeaderThatCannotDownloadJournalResigns) {
  b_.read_journal = [](const ReadRequest&) { return Result<Page>(io_error("timeout")); };
  b_.start();
  run({&b_}, 2 * kTtl);
  ASSERT_EQ(state().key->host, "b");
  c_.start();
  run({&b_, &c_}, 4 * kTtl);
  EXPECT_TRUE(c_.leader->is_active());
  EXPECT_THAT(b_.leader->obstacle(), HasSubstr("no progress"));
}

TEST_F(LeaderTest, FailingHostRetriesWithinFiveSecondsButLetsOthersGoFirst) {
  for (int failures = 0; failures < 8; ++failures) {
    a_.leader->give_up(a_.now, "broken");
    run({&a_}, kTtl - milliseconds(10));
    EXPECT_EQ(state().key->state, State::kResigned);
    EXPECT_EQ(a_.leader->obstacle(), "broken");
    run({&a_}, milliseconds(4200));
    ASSERT_TRUE(a_.leader->is_active()) << failures;
  }
  b_.start();
  a_.leader->give_up(a_.now, "broken");
  run({&a_, &b_}, kTtl / 2);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, HandsOverToNamedSuccessorOrElseToAnyMember) {
  start_standbys();
  const auto hand_over = [&](Host& from, const std::string& to, const std::vector<Host*>& running) {
    (void)etcd_.commit(handover_transaction("s", from.leader->key(), to));
    run(running, kTtl);
    ASSERT_EQ(from.leader->due_handover().value_or(Handover()).successor, to);
    from.leader->hand_over(from.now);
  };
  hand_over(a_, "c", {&a_, &b_, &c_});
  run({&a_, &b_}, kTtl / 2);
  run_all(kTtl);
  EXPECT_TRUE(c_.leader->is_active());
  EXPECT_FALSE(c_.leader->due_handover());
  hand_over(c_, "a", {&b_, &c_});
  run({&c_, &b_}, 2 * kTtl);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, AgentCannotUseNameOfHaStore) {
  Agent agent(b_.options());
  EXPECT_THAT(b_.run(agent, kTtl).value_or(""), HasSubstr("as an HA store: choose another name"));
}

TEST_F(LeaderTest, AgentDeletesOldJournalAndCommitsQueuedChanges) {
  std::optional<Agent> agent;
  const auto start = [&] {
    ReplicatorOptions options = b_.options();
    options.store = "b";
    agent.emplace(options);
    EXPECT_EQ(b_.run(*agent, milliseconds(50)), std::nullopt);
    ASSERT_TRUE(agent->is_active());
  };
  const auto value = [&](const std::string& key) { return etcd_.read({.from = key})->keys; };
  const std::string chunk = "/vxs/store/b/journal/segment-0000000001/0000000000";
  ASSERT_EQ(etcd_.commit({.puts = {{chunk, "secret"}}}).error, "");
  start();
  EXPECT_TRUE(value(chunk).empty());
  agent->queue_changes({.deleted_prefixes = {}, .puts = {{"/x", "1"}, {"/y", "2"}}});
  agent->resign();
  EXPECT_EQ(b_.run(*agent, milliseconds(50)), "exited");
  EXPECT_EQ(value("/x").at(0).value, "1");

  start();
  agent->queue_changes({.deleted_prefixes = {"/x"}, .puts = {}});
  EXPECT_TRUE(agent->has_queued_changes());
  EXPECT_EQ(b_.run(*agent, milliseconds(5)), std::nullopt);
  EXPECT_FALSE(agent->has_queued_changes());
  EXPECT_TRUE(value("/x").empty());
  EXPECT_EQ(value("/y").size(), 1u);
  const auto heartbeat = agent->key().heartbeat;
  EXPECT_EQ(b_.run(*agent, kTtl), std::nullopt);
  EXPECT_THAT(agent->key().heartbeat - heartbeat, testing::AllOf(testing::Ge(5u), testing::Le(7u)));
}

// --- Membership and reachability

TEST_F(LeaderTest, RunningHostsFollowMembershipAndAddresses) {
  start_standbys();
  EXPECT_EQ(b_.leader->latest_seen().address, "a.test:2390");
  add_member("d");
  put(member_key_name("a"), "address=[::1]:7");
  run_all(2 * kTtl);
  for (const Host* host : {&a_, &b_}) EXPECT_EQ(host->leader->members().size(), 4u);
  EXPECT_EQ(b_.leader->latest_seen().address, "[::1]:7");
  EXPECT_EQ(state().key->term, 1u);
}

TEST_F(LeaderTest, OnlyMemberWithValidAddressLeads) {
  etcd_.keys().erase(member_key_name("a"));
  put(member_key_name("b"), "address=unix:/run/socket");
  b_.start();
  run({&a_, &b_}, 5 * kTtl);
  EXPECT_FALSE(a_.leader->is_active() || b_.leader->is_active());
  EXPECT_THAT(a_.leader->obstacle(), HasSubstr("a is not a member"));
  EXPECT_THAT(b_.leader->obstacle(), HasSubstr("invalid value of /vxs/pool/member/b"));
  add_member("b");
  run({&a_, &b_}, 2 * kTtl);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, RecoveryWaitsForMemberThatBackupLacks) {
  etcd_.keys().erase(member_key_name("c"));
  const FakeEtcd backup = etcd_;
  add_member("c");
  start_standbys();
  run({&c_}, 2 * kTtl);
  write(c_, "seen by neither a nor b");
  etcd_.restore(backup, true);
  a_.start();
  b_.start();
  run({&a_, &b_}, 3 * kTtl);
  EXPECT_THAT(a_.leader->obstacle(), HasSubstr("waiting for a report from c"));
  add_member("c");
  run_all(3 * kTtl);
  EXPECT_TRUE(etcd_has("seen by neither a nor b"));
}

TEST_F(LeaderTest, ReplacementOfTheLastLeaderDoesNotProveThatAJournalIsComplete) {
  start_standbys();
  const FakeEtcd backup = etcd_;
  run({&c_}, 2 * kTtl);
  write(c_, "seen by neither a nor b");
  etcd_.restore(backup, true);
  c_.leader.reset();
  c_.reboot();
  a_.start();
  run_all(5 * kTtl);
  EXPECT_THAT(a_.leader->obstacle(), HasSubstr("no journal is known to be complete"));
  accept_loss("a");
  run_all(3 * kTtl);
  EXPECT_TRUE(a_.leader->is_active());
}

TEST_F(LeaderTest, LeaderResignsOnlyIfMostRunningStandbysCannotReachIt) {
  start_standbys();
  run_with_firewall({&a_, &b_, &c_}, "ba ca", 3 * kTtl);
  run_with_firewall({&a_, &b_, &c_}, "ba", 8 * kTtl);
  EXPECT_EQ(state().key->term, 1u);
  run_with_firewall({&a_, &b_}, "ba", 8 * kTtl);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, LastReportsOfFailedStandbysDoNotDeposeLeader) {
  start_standbys();
  run_with_firewall({&a_, &b_, &c_}, "ba ca", kTtl / 2);
  run_with_firewall({&a_}, "", 8 * kTtl);
  EXPECT_EQ(state().key->term, 1u);
}

TEST_F(LeaderTest, LeadershipSettlesIfNoHostCanReachAnother) {
  start_standbys();
  run_with_firewall({&a_, &b_, &c_}, "ab ac ba bc ca cb", 30 * kTtl);
  EXPECT_EQ(state().key->term, 3u);
  EXPECT_TRUE(c_.leader->is_active());
  run({&a_}, 2 * kTtl);  // an unreachable leader is better than none
  EXPECT_TRUE(a_.leader->is_active());
}

TEST(LeaderKeyTest, RoundTripsAsTextAndIgnoresUnknownFields) {
  const LeaderKey key{.host = "a",
                      .id = "5f3a",
                      .term = 12,
                      .heartbeat = 3456,
                      .seq = 1234,
                      .state = LeaderKey::State::kServing,
                      .time = "2026-12-19T23:00:01Z"};
  const std::string text =
      "format=2 host=a id=5f3a term=12 heartbeat=3456 seq=1234 state=serving "
      "time=2026-12-19T23:00:01Z";
  EXPECT_EQ(format_leader_key(key), text);
  EXPECT_EQ(parse_leader_key(text + " new=1"), key);
  for (const char* bad :
       {"", "format=2 host=a", "format=2 host=a id=b term=x state=serving",
        "format=2 host=a id=b term=1 state=unknown", "format=2 id=b term=1 state=serving",
        "host=a id=b term=1 state=serving", "format=3 host=a id=b term=1 state=serving",
        "format=2 host=a id=b term=1 state=resigned successor=a;reboot"}) {
    EXPECT_EQ(parse_leader_key(bad), std::nullopt) << bad;
  }
}

TEST(LinearizableTest, AcceptsValidAndRejectsInvalidHistories) {
  const auto write = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = true};
  };
  const auto read = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = false};
  };
  EXPECT_EQ(find_violation({write(1, 1, 2), read(1, 3, 4), write(2, 5, 6), read(2, 7, 8)}), "");
  EXPECT_EQ(find_violation({read(0, 1, 2), write(1, 1, 9), read(1, 3, 4), read(1, 5, 6)}), "");
  // Concurrent writes may take effect in either order.
  EXPECT_EQ(find_violation({write(1, 1, 5), write(2, 1, 5), read(1, 6, 7)}), "");
  // A write with an unknown outcome may take effect later, or never.
  EXPECT_EQ(find_violation({write(1, 1, kNever), read(0, 2, 3), read(1, 4, 5)}), "");
  EXPECT_EQ(find_violation({write(1, 1, kNever), read(0, 2, 3), read(0, 8, 9)}), "");

  EXPECT_NE(find_violation({write(1, 1, 2), write(2, 3, 4), read(1, 5, 6)}), "");
  EXPECT_NE(find_violation({write(1, 1, 2), read(0, 3, 4)}), "");
  EXPECT_NE(find_violation({write(1, 1, kNever), read(1, 2, 3), read(0, 4, 5)}), "");
  EXPECT_NE(
      find_violation({write(1, 1, 9), write(2, 1, 9), read(1, 2, 3), read(2, 4, 5), read(1, 6, 7)}),
      "");
  EXPECT_NE(find_violation({write(1, 1, 2), read(1, 9, 10), write(2, 4, 5)}), "");
  EXPECT_NE(find_violation({read(1, 1, 2), write(1, 3, 4)}), "");
}

TEST_F(LeaderTest, PublishesOverdraftOfRecordsAndCheckpointsWithoutDelayingThem) {
  start_standbys();
  a_.journal.append(3, std::string(kHaBurstBytes - kHaBytesPerSecond, 'r'));
  run_all(milliseconds(400));
  ASSERT_EQ(a_.leader->lease().seq, 3u);
  EXPECT_EQ(state().key->overdraft_ms, 0u);

  a_.journal.checkpoint(3, 5, std::string(4 * kHaBytesPerSecond, 'c'));
  run_all(milliseconds(600));
  EXPECT_NEAR(b_.leader->latest_seen().overdraft_ms, 2500, 600);
  write(a_, "not delayed");
  run_all(4 * kTtl);
  EXPECT_EQ(a_.leader->key().term, 1u);
  EXPECT_EQ(b_.leader->latest_seen().overdraft_ms, 0u);
}

// Uploading a 30 MB checkpoint takes 480 transactions. Records that are written in the meantime
// must not wait for it.
TEST_F(LeaderTest, LargeCheckpointDelaysWritesByAtMostFourTransactions) {
  a_.journal.checkpoint(2, 5, std::string(30'000'000, 'c'));
  Seq seq = 2;
  int transactions = 0, max_waits = 0, waits = -1;
  for (Time now = a_.now; waits != 0 || seq < 300; now += milliseconds(1)) {
    Action action = a_.leader->next_action(now, "t");
    if (const auto* read = std::get_if<ReadRequest>(&action)) {
      a_.leader->on_reply(now, now, etcd_.read(*read));
      continue;
    }
    auto* const commit = std::get_if<Commit>(&action);
    ASSERT_TRUE(commit != nullptr || std::holds_alternative<Wait>(action));
    if (commit == nullptr) continue;
    // Worst case: the write arrives just after a transaction has been sent.
    if (seq < 300 && a_.leader->lease().seq == seq) {
      ++seq;
      a_.journal.append(seq, std::string(seq * 100, 'r'));
      a_.leader->wake();
      waits = 0;
    }
    a_.leader->on_reply(now, now, etcd_.commit(*commit->transaction));
    ++transactions;
    max_waits = std::max(max_waits, ++waits);
    if (a_.leader->lease().seq == seq) waits = 0;
  }
  EXPECT_GT(transactions, 480);
  std::printf("longest wait: %d of %d transactions\n", max_waits, transactions);
  EXPECT_LE(max_waits, 4);
}

}  // namespace
}  // namespace vxs::test
