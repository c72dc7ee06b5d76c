// Tests for domain state across a daemon restart. Replaying a real journal must reproduce the
// previous state, and domains that are still running must get back their rings, watches and
// permissions (A25).
//
// IDs such as A25 in test names refer to docs/internals/conformance.md.
#include <filesystem>
#include <random>

#include "daemon/client/lists.hh"
#include "store/base/env.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/support/temp_dir.hh"
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// Runs the server on a real journal. The journal files and the hypervisor survive a restart.
class Restart : public LifecycleTest {
 protected:
  Restart() {
    core.reset();
    rings.rings.clear();
    open({});
  }
  ~Restart() override {
    core.reset();
    real_journal_.reset();
  }

  // Simulates `kill -9` followed by a start. Only the journal is left of the old process.
  void restart() {
    state_before_restart_ = core->domains.state();
    core.reset();
    real_journal_.reset();
    rings.rings.clear();
    (void)rings.take_log();
    open({});
    ring_log_ = rings.take_log();
  }
  void open(daemon::ServerOptions options) {
    store::JournalOptions journal_options;
    journal_options.directory = directory_.path() + "/journal";
    journal_options.segment_bytes = 1U << 20;
    journal_options.budget_bytes = 64U << 20;
    journal_options.boot_id = "boot";
    report_ = {};
    store::Tree tree = initial_tree();
    auto opened = store::open_journal(*env_, journal_options, perms, tree, report_);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    real_journal_ = std::move(*opened);
    ASSERT_TRUE(real_journal_->append_is_durable());
    options.first_connection = report_.last_connection + 1;
    core = std::make_unique<DaemonCore>(*real_journal_, &hypervisor, rings, perms, stats,
                                        std::move(tree), real_journal_->last_seq(), options);
    replayed_state_ = report_.system;
    server().recover(report_.system, hypervisor.list(), [this] { return attach_dom0_ring(); });
    server().clean_up_dead_domains();
    dom0 = &socket();
  }
  daemon::Connection& ring(DomId domid) { return *rings.rings.at(domid).connection; }

  std::unique_ptr<Env> env_ = make_posix_env();
  const support::TempDir directory_{"/dev/shm"};
  std::unique_ptr<store::Journal> real_journal_;
  store::RecoveryReport report_;
  store::SystemState state_before_restart_;
  store::SystemState replayed_state_;
  std::vector<std::string> ring_log_;
};

TEST_F(Restart, A25_RestoresRingsWatchesAndTargets) {
  auto& guest5 = guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"6", "5"}), "OK");
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  EXPECT_EQ(put("/local/domain/5", {"n5"}), "OK");
  EXPECT_EQ(watch(guest5, "data", "relative"), "OK");
  EXPECT_EQ(watch(guest5, "/local/domain/5/data", "absolute"), "OK");
  EXPECT_EQ(watch(guest5, "/", "deep", 4), "OK");
  EXPECT_EQ(watch(guest5, "/", "flat", 1), "OK");
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"5", "watches", "7"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"nodes", "55"}), "OK");
  const auto incarnation = guest5.caller().incarnation;
  const auto id = guest5.id();
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_THAT(ring_log_, ElementsAre("attach 0 1", "resumed 0", "attach 5 3", "resumed 5",
                                     "attach 6 3", "resumed 6"));
  EXPECT_EQ(ring(5).id(), id);
  EXPECT_EQ(ring(5).caller().incarnation, incarnation);
  EXPECT_GT(dom0->id(), ring(6).id());
  EXPECT_EQ(read(ring(5), "/mine"), "v");
  EXPECT_EQ(read(ring(6), "/mine"), "v");
  EXPECT_EQ(write(*dom0, "/local/domain/5/data", "x"), "OK");
  EXPECT_THAT(take_events(ring(5)), ElementsAre("data relative", "/local/domain/5/data absolute",
                                                "/local/domain/5/data deep"));
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"5", "watches"}), "7");
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"5", "nodes"}), "8192");
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"nodes"}), "55");
  expect_index_matches();
}

TEST_F(Restart, ReloadedQuotaAppliesToDomainsWithoutOverride) {
  using config::Quota;
  (void)guest(5);
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"5", "nodes", "99"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"nodes", "55"}), "OK");
  (void)guest(6, 2);
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"6", "nodes"}), "55");
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"watches", "7"}), "OK");
  const auto quota = [this](const char* domid) {
    return call(*dom0, wire::kGetQuota, {domid, "nodes"});
  };
  // configure_quota() simulates a reload. The second call restores the default, which restart()
  // also uses as the configured value.
  ASSERT_TRUE(server().quotas().configure_quota(Quota::kNodes, 700));
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"nodes"}), "700");
  EXPECT_EQ(quota("5"), "99");
  EXPECT_EQ(quota("6"), "700");
  ASSERT_TRUE(server().quotas().configure_quota(Quota::kNodes, 8192));
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(call(*dom0, wire::kGetQuota, {"nodes"}), "8192");
    EXPECT_EQ(call(*dom0, wire::kGetQuota, {"watches"}), "7") << "not changed by the reload";
    EXPECT_EQ(quota("5"), "99");
    EXPECT_EQ(quota("6"), "8192");
    restart();
    EXPECT_TRUE(replayed_state_ == state_before_restart_);
  }
}

TEST_F(Restart, H2_G8_QuotaSetReachesRunningGuestsWithoutIndividualQuota) {
  const auto set_watches = [this](const char* value) {
    EXPECT_EQ(call(*dom0, wire::kControl, {"quota", "set", "watches", value}), "OK");
  };
  (void)guest(5);
  set_watches("1");
  (void)guest(6, 2);
  (void)guest(7, 3);
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"7", "watches", "1"}), "OK");
  for (const DomId domid : std::initializer_list<DomId>{5, 6, 7}) {
    EXPECT_EQ(watch(ring(domid), "w", "1"), "OK");
    EXPECT_EQ(watch(ring(domid), "w", "2"), "ENOSPC");
  }
  set_watches("2");
  EXPECT_EQ(watch(ring(5), "w", "2"), "OK");
  EXPECT_EQ(watch(ring(6), "w", "2"), "OK");
  EXPECT_EQ(watch(ring(7), "w", "2"), "ENOSPC");
  restart();
  EXPECT_EQ(watch(ring(5), "w", "3"), "ENOSPC");
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"6", "watches"}), "2");
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"7", "watches"}), "1");
}

TEST_F(Restart, Dom0KernelKeepsBackendWatch) {
  auto& kernel = ring(0);
  EXPECT_EQ(watch(kernel, "/local/domain/0/backend", "k"), "OK");
  restart();
  EXPECT_EQ(write(*dom0, "/local/domain/0/backend/vbd/1/0/state", "1"), "OK");
  EXPECT_THAT(take_events(ring(0)), ElementsAre("/local/domain/0/backend/vbd/1/0/state k"));
}

TEST_F(Restart, F8_CleansUpAndAnnouncesDomainDestroyedDuringRestart) {
  (void)guest(5);
  auto& other = guest(6, 2);
  EXPECT_EQ(watch(other, "@releaseDomain", "r"), "OK");
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  EXPECT_EQ(put("/list", {"n0", "r5", "r6"}), "OK");
  hypervisor.domain_table.erase(5);
  restart();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
  EXPECT_EQ(get_perms("/list"), "n0 r6");
  EXPECT_THAT(take_events(ring(6)), ElementsAre("@releaseDomain r"));
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_FALSE(replayed_state_.domains.contains(5));
}

TEST_F(Restart, RecordsNewPortOfTheHostsRing) {
  dom0_port = 9;
  restart();
  restart();
  EXPECT_EQ(replayed_state_.domains.at(0).remote_port, 9U);
}

TEST_F(Restart, F8_J7_ChangedHandleOrReplacedRingMeansNewDomain) {
  (void)guest(5);
  (void)guest(6, 2);
  EXPECT_EQ(put("/five", {"n5"}), "OK");
  EXPECT_EQ(put("/six", {"n6"}), "OK");
  hypervisor.create_domain(5, 9);
  rings.replaced.insert(6);
  restart();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(is_introduced(6), "F");
  EXPECT_EQ(read(*dom0, "/five"), "ENOENT");
  EXPECT_EQ(read(*dom0, "/six"), "ENOENT");
}

class UnattachedRing : public Restart {
 protected:
  // Creates a guest with a node and a watch, then restarts the daemon so that attaching the guest's
  // ring fails with ENOMEM.
  void restart_out_of_memory() {
    EXPECT_EQ(watch(guest(5), "/mine", "w"), "OK");
    EXPECT_EQ(put("/mine", {"n5"}), "OK");
    rings.out_of_memory.insert(5);
    restart();
  }
  void advance_one_second() {
    core->clock.now_us += 1'000'000;
    (void)server().tick();
  }
};

// Regression test: any failure to attach a ring at start-up (out of memory or descriptors) was
// treated as the domain's destruction, and all nodes of a running guest were removed.
TEST_F(UnattachedRing, Bug_OutOfMemoryAtStartupDoesNotRemoveDomain) {
  restart_out_of_memory();
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  EXPECT_EQ(core->observer.errors.size(), 1U);
  restart();  // the watch must also survive a second restart
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_TRUE(core->domains.state() == state_before_restart_);
  advance_one_second();
  EXPECT_FALSE(rings.rings.contains(5));
  EXPECT_EQ(write(*dom0, "/mine/new", "x"), "OK");
  rings.out_of_memory.clear();
  advance_one_second();
  ASSERT_TRUE(rings.rings.contains(5));
  EXPECT_THAT(take_events(ring(5)), ElementsAre("/mine/new w"));
  EXPECT_EQ(write(ring(5), "/mine", "x"), "OK");
  EXPECT_THAT(take_events(ring(5)), ElementsAre("/mine w"));
  EXPECT_TRUE(core->domains.state() == state_before_restart_);
}

// Regression test: dom0's session was discarded, including the watch that its kernel uses to detect
// new devices.
TEST_F(UnattachedRing, Bug_Dom0KeepsSessionUntilRingIsAttached) {
  EXPECT_EQ(watch(ring(0), "/backend", "k"), "OK");
  const auto id = ring(0).id();
  rings.out_of_memory.insert(0);
  for (int i = 0; i < 2; ++i) {
    restart();
    EXPECT_TRUE(replayed_state_ == state_before_restart_);
    server().close_lost_sessions();
    EXPECT_TRUE(core->domains.state() == state_before_restart_);
    EXPECT_EQ(core->observer.errors.size(), 1U);
  }
  EXPECT_EQ(write(*dom0, "/backend/vbd", "1"), "OK");
  advance_one_second();
  EXPECT_FALSE(rings.rings.contains(0));
  rings.out_of_memory.clear();
  advance_one_second();
  ASSERT_TRUE(rings.rings.contains(0));
  EXPECT_EQ(ring(0).id(), id);
  EXPECT_TRUE(ring(0).caller().privileged);
  EXPECT_THAT(take_events(ring(0)), ElementsAre("/backend/vbd k"));
  EXPECT_EQ(write(*dom0, "/backend/vbd", "2"), "OK");
  EXPECT_THAT(take_events(ring(0)), ElementsAre("/backend/vbd k"));
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
}

TEST_F(UnattachedRing, Dom0RingIsServedOnceAvailable) {
  core.reset();
  rings.rings.clear();
  std::filesystem::remove_all(directory_.path());
  std::filesystem::create_directory(directory_.path());
  rings.without_port.insert(0);
  open({});
  advance_one_second();
  EXPECT_EQ(is_introduced(0), "T");
  EXPECT_FALSE(rings.rings.contains(0));
  rings.without_port.clear();
  advance_one_second();
  ASSERT_TRUE(rings.rings.contains(0));
  EXPECT_EQ(watch(ring(0), "/backend", "k"), "OK");
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(write(*dom0, "/backend", "1"), "OK");
  EXPECT_THAT(take_events(ring(0)), ElementsAre("/backend k"));
}

TEST_F(UnattachedRing, F3_ReintroductionResetsSession) {
  restart_out_of_memory();
  EXPECT_EQ(introduce(5, 4), "EINVAL");
  rings.out_of_memory.clear();
  EXPECT_EQ(introduce(5, 4), "OK");
  EXPECT_EQ(rings.rings.at(5).port, 4U);
  EXPECT_EQ(write(ring(5), "/mine", "x"), "OK");
  EXPECT_THAT(take_events(ring(5)), IsEmpty()) << "the session was reset";
  advance_one_second();
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(server().watches().size(), 0U);
}

TEST_F(UnattachedRing, F8_RemovesDomainIfDestroyedOrRingIsReplaced) {
  restart_out_of_memory();
  rings.out_of_memory = {};
  rings.replaced.insert(5);
  advance_one_second();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
  rings.replaced = {};
  restart_out_of_memory();
  destroy_domain(5);
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
  rings.out_of_memory = {};
  advance_one_second();
  EXPECT_FALSE(rings.rings.contains(5));
}

TEST_F(Restart, F8_UniqueIdTakesPrecedenceOverPort) {
  hypervisor.create_domain(5, 1, 77);
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  rings.without_port.insert(5);
  rings.replaced.insert(5);
  restart();
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(read(*dom0, "/mine"), "v");
}

// Regression test: a unique ID known to only one side was treated as a different domain. The state
// stream of C xenstored contains unique IDs, but libxenctrl does not report them.
TEST_F(Restart, Bug_F8_IgnoresUniqueIdKnownToOnlyOneSide) {
  hypervisor.create_domain(5, 1, 77);
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  for (const std::uint64_t reported_id : {0U, 77U, 0U}) {
    hypervisor.create_domain(5, 1, reported_id);
    restart();
    scan();
    EXPECT_EQ(is_introduced(5), "T") << reported_id;
    EXPECT_EQ(read(*dom0, "/mine"), "v") << reported_id;
    EXPECT_TRUE(replayed_state_ == state_before_restart_);
  }
  hypervisor.create_domain(5, 1, 78);
  restart();
  EXPECT_EQ(is_introduced(5), "F") << "the recorded unique id is still compared";
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
}

TEST_F(Restart, F8_FallsBackOnRingIfXenReportsNoUniqueId) {
  hypervisor.create_domain(5, 1, 77);
  hypervisor.create_domain(6, 2, 78);
  for (const DomId domid : {DomId{5}, DomId{6}}) EXPECT_EQ(introduce(domid), "OK");
  EXPECT_EQ(put("/five", {"n5"}), "OK");
  EXPECT_EQ(put("/six", {"n6"}), "OK");
  hypervisor.create_domain(5, 1);
  hypervisor.create_domain(6, 2);
  rings.replaced.insert(5);
  rings.out_of_memory.insert(6);
  restart();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(read(*dom0, "/five"), "ENOENT");
  EXPECT_EQ(is_introduced(6), "T");
  rings.out_of_memory = {};
  rings.replaced.insert(6);
  core->clock.now_us += 1'000'000;
  (void)server().tick();
  EXPECT_EQ(is_introduced(6), "F");
  EXPECT_EQ(read(*dom0, "/six"), "ENOENT");
}

TEST_F(Restart, F8_RecordsUniqueIdWhenFirstReported) {
  (void)guest(5);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  hypervisor.create_domain(5, 1, 77);
  restart();
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(replayed_state_.domains.at(5).unique_id, 77U);
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  hypervisor.create_domain(5, 1, 78);
  restart();
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
}

// Regression test: a reintroduction with a port that could not be bound was accepted, and the next
// start treated that port as proof that the guest had been destroyed.
TEST_F(Restart, Bug_NeverBoundPortDoesNotRemoveDomain) {
  (void)guest(5);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  rings.unbindable_ports.insert(9);
  EXPECT_EQ(introduce(5, 9), "OK");
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  EXPECT_EQ(introduce(5, 10), "OK");
  EXPECT_EQ(read(ring(5), "/mine"), "v");
}

TEST_F(Restart, A17_DisabledRingStaysDisabledUntilReintroduced) {
  server().disable_ring(guest(5));
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_FALSE(ring(5).ready());
  EXPECT_EQ(introduce(5), "OK");
  restart();
  EXPECT_TRUE(ring(5).ready());
}

TEST_F(Restart, F1_NotYetIntroducedDomainKeepsPermissionsAndFeatures) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(put("/a", {"n0", "r5"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kSetFeature, {"5", "2"}), "OK");
  restart();
  EXPECT_TRUE(replayed_state_ == state_before_restart_);
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(read(ring(5), "/a"), "v");
  EXPECT_EQ(call(ring(5), wire::kGetFeature, ""), "2");
}

TEST_F(Restart, F13_DoesNotAnnounceShutdownTwice) {
  (void)guest(5);
  hypervisor.domain_table[5].shutdown = true;
  scan();
  restart();
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  scan();
  EXPECT_THAT(take_events(*dom0), IsEmpty());
}

TEST_F(Restart, RemovesNodesOfUnknownDomains) {
  (void)guest(5);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  EXPECT_EQ(put("/list", {"n0", "r5"}), "OK");
  const store::Tree tree = core->head.tree();
  core = std::make_unique<DaemonCore>(*real_journal_, &hypervisor, rings, perms, stats, tree,
                                      real_journal_->last_seq());
  rings.rings.clear();
  server().recover({}, hypervisor.list(), [this] { return attach_dom0_ring(); });
  server().clean_up_dead_domains();
  dom0 = &socket();
  EXPECT_EQ(read(*dom0, "/mine"), "ENOENT");
}

// Applies random lifecycle operations. Replay must always reproduce the previous state, and the
// node index must match the tree.
TEST_F(Restart, RandomLifecyclesReplayToSameState) {
  for (unsigned seed = 1; seed <= 6; ++seed) {
    std::mt19937 random(seed);
    const auto random_below = [&](unsigned n) { return static_cast<unsigned>(random() % n); };
    std::uint8_t handle_byte = 0;
    for (int step = 0; step < 400; ++step) {
      const auto domid = static_cast<DomId>(1 + random_below(6));
      const std::string text = std::to_string(domid);
      const std::string path = fmt::format("/d{}/{}", random_below(6), random_below(5));
      const auto served = rings.rings.find(domid);
      daemon::Connection* client = served != rings.rings.end() &&
                                           served->second.connection != nullptr &&
                                           served->second.connection->ready()
                                       ? served->second.connection
                                       : nullptr;
      switch (random_below(16)) {
        case 0:
          hypervisor.create_domain(domid,
                                   ++handle_byte);  // a new instance, not yet seen by the daemon
          break;
        case 1:
          hypervisor.domain_table.erase(domid);
          if (random_below(2) == 0) scan();
          break;
        case 2:
        case 3:
          (void)introduce(domid, 1 + random_below(9));
          break;
        case 4:
          (void)release(domid);
          break;
        case 5:
          (void)put(path, {random_below(2) == 0 ? "n0" : "b" + text,
                           "r" + std::to_string(1 + random_below(6))});
          break;
        case 6:
          if (hypervisor.domain_table.contains(domid))
            hypervisor.domain_table[domid].shutdown = random_below(2) == 0;
          scan();
          break;
        case 7:
          if (hypervisor.domain_table.contains(domid)) hypervisor.set_handle(domid, ++handle_byte);
          server().lifecycle().refresh_handles();
          (void)call(*dom0, wire::kResume, {text});
          break;
        case 8:
          (void)call(*dom0, wire::kSetTarget, {text, std::to_string(1 + random_below(6))});
          break;
        case 9:
          (void)call(*dom0, random_below(2) == 0 ? wire::kSetFeature : wire::kResume, {text, "14"});
          break;
        case 10:
          (void)call(*dom0, wire::kSetQuota, {text, "watches", std::to_string(random_below(99))});
          if (random_below(4) == 0)
            (void)call(*dom0, wire::kSetQuota, {"nodes", std::to_string(random_below(99))});
          break;
        case 11:
          if (client != nullptr) (void)watch(*client, path, std::to_string(random_below(3)));
          break;
        case 12:
          if (client != nullptr)
            (void)call(*client, wire::kUnwatch, {path, std::to_string(random_below(3))});
          break;
        case 13:
          if (client != nullptr && random_below(3) == 0)
            (void)call(*client, wire::kResetWatches, {""});
          if (client != nullptr) (void)write(*client, path + "/x", "y");
          break;
        case 14:
          if (client != nullptr && random_below(3) == 0) server().disable_ring(*client);
          if (random_below(3) == 0) (void)call(*dom0, wire::kRm, {path});
          break;
        default:
          if (random_below(4) == 0) {
            restart();
            ASSERT_TRUE(replayed_state_ == state_before_restart_)
                << "seed " << seed << " step " << step;
          }
          break;
      }
      if (step % 20 == 0) expect_index_matches();
    }
  }
}

TEST_F(Restart, CleansUpGuestThatDiedWithMoreNodesThanOneBatch) {
  (void)guest(5);
  ASSERT_EQ(put("/nodes", {"n0", "r5"}), "OK");
  for (int i = 0; i < 5000; ++i) {
    ASSERT_EQ(write(*dom0, fmt::format("/nodes/{}/{}", i % 100, i), ""), "OK");
  }
  ASSERT_EQ(put("/owned/a", {"n5"}), "OK");
  ASSERT_EQ(put("/owned/b/c", {"n5"}), "OK");
  hypervisor.domain_table.erase(5);
  restart();
  EXPECT_EQ(get_perms("/nodes/99/4999"), "n0");
  EXPECT_EQ(read(*dom0, "/owned/a"), "ENOENT");
  EXPECT_EQ(read(*dom0, "/owned/b/c"), "ENOENT");
  EXPECT_FALSE(server().has_more_work());
}

TEST_F(Restart, KeepsImportedNodesOfAReservedDomid) {
  const std::vector<protocol::PermEntry> reserved{{.domid = kDomIdFirstReserved}};
  const store::Change create{.kind = store::ChangeKind::kCreate,
                             .implicit = false,
                             .path = "/imported",
                             .value = "v",
                             .perms = perms.intern(reserved)};
  ASSERT_TRUE(server().commit_daemon({&create, 1}, "import"));
  restart();
  EXPECT_EQ(read(*dom0, "/imported"), "v");
  EXPECT_THAT(core->observer.warnings, IsEmpty());
}

TEST_F(Restart, ReportsTheSubtreesThatAGuestOwns) {
  (void)guest(5);
  ASSERT_EQ(put("/owned", {"n5"}), "OK");
  ASSERT_EQ(put("/readable", {"n0", "r5"}), "OK");
  ASSERT_EQ(set_perms(*dom0, "@releaseDomain", {"n5"}), "OK");
  for (const char* path : {"/owned/a", "/owned/b"}) ASSERT_EQ(write(*dom0, path, ""), "OK");
  restart();
  EXPECT_EQ(call(*dom0, wire::kControl, {"vxs-nodes", "5"}),
            client::to_text(client::OwnedSubtree{.path = "/owned", .nodes = 3, .children = 2}));
}

}  // namespace
}  // namespace vxs::test
