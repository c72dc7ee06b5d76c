// Work that a guest causes outside its own requests: its pending watch events, and the clean-up
// after its destruction. That work must be bounded, and must cost other clients nothing.
#include <random>
#include <set>

#include "tests/integration/abuse/collusion_fixture.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/status_field.hh"

namespace vxs::abuse {
namespace {

using testing::HasSubstr;
using testing::Not;

class IndirectWork : public Collusion {
 protected:
  /// Unread events do not expire, however slow the machine is.
  explicit IndirectWork(const std::string& config = "")
      : Collusion(config + "\n[timeout]\nwatch-event = '0s'\nupdate = '60s'\n") {
    support::reserve_shared_memory();
    create_shared_directory();
  }

  /// Adds three guests whose watches are all on /shared.
  void add_watchers() {
    for (int i = 0; i < 3; ++i) {
      FakeGuest& guest = add_guest();
      watch_count_ = fill_watch_quota(guest, 300).size();
      ASSERT_GE(watch_count_, 500U);
      watchers_.push_back(guest.domid());
    }
  }
  void expect_every_watch_fired() {
    for (const std::uint32_t domid : watchers_) {
      std::set<std::string> tokens;
      for (const Event& event : guests_.at(domid).drain()) {
        ASSERT_THAT(event.path, testing::StartsWith("/shared"));
        tokens.insert(event.token);
      }
      EXPECT_EQ(tokens.size(), watch_count_) << "dom" << domid;
    }
  }
  void expect_shared_nodes_removed() {
    for (unsigned i = 0; i < kSharedDirectories; ++i)
      ASSERT_EQ(call(dom0_, kDirectory, {fmt::format("/shared/{}", i)}), "");
  }

  /// Returns text that Git cannot compress much.
  std::string long_name() {
    std::string name(1900, ' ');
    for (char& c : name) c = static_cast<char>('a' + random_() % 26);
    return name;
  }
  void create_long_shared_nodes(FakeGuest& guest, unsigned count) {
    for (unsigned i = 0; i < count; ++i)
      ASSERT_EQ(mkdir(guest, shared_node(guest.domid(), i) + long_name()), kOk);
  }
  /// Adds four guests, and makes `guest` list them in the permissions of `count` new nodes.
  std::vector<std::uint32_t> add_listed_guests(FakeGuest& guest, unsigned count) {
    std::vector<std::uint32_t> domids;
    std::string permissions = fmt::format("n{}", guest.domid());
    for (int i = 0; i < 4; ++i)
      permissions += fmt::format(" r{}", domids.emplace_back(add_guest().domid()));
    EXPECT_EQ(mkdir(guest, "data"), kOk);
    EXPECT_EQ(set_perms(guest, "data", permissions), kOk);
    for (unsigned i = 0; i < count; ++i)
      EXPECT_EQ(mkdir(guest, fmt::format("data/{}/{}", i / 40, long_name())), kOk);
    return domids;
  }

  void await_history() {
    ASSERT_TRUE(eventually([&] { return status(dom0_, "history-lag-records") == 0; }));
  }
  std::string git(const std::string& arguments) {
    await_history();
    return history_test::git_ok(daemon_.history_dir(), arguments);
  }

  std::vector<std::uint32_t> watchers_;

 private:
  std::size_t watch_count_ = 0;
  std::minstd_rand random_;
};

// --- Pending events ----------------------------------------------------------------

class PendingEvents : public IndirectWork {
 protected:
  void begin_commits() {
    send_large_commits(watchers_);
    for (const std::uint32_t domid : watchers_)
      ASSERT_TRUE(eventually([&] { return read(dom0_, shared_node(domid, 0)) == "v"; }));
  }
  void finish_commits() {
    for (const std::uint32_t domid : watchers_) EXPECT_EQ(guests_.at(domid).reply().payload, kOk);
    expect_every_watch_fired();
  }
};

TEST_F(PendingEvents, Bug_DoNotMultiplyTheTimeOrMemoryOfARestart) {
  add_watchers();
  FakeGuest& writer = add_guest();
  const std::string innermost = create_heavy_chain(writer, "heavy", 480);
  const microseconds control = restart();
  begin_commits();
  for (int i = 0; i < 200; ++i) ASSERT_EQ(write(writer, innermost, std::to_string(i)), kOk);
  const long peak_before = peak_memory();
  expect_bounded_delay(restart(), control);
  EXPECT_LE(peak_memory() / kMiB, (2 * peak_before + kSnapshotLimit) / kMiB);
  finish_commits();
}

// A live update waits for a checkpoint.
TEST_F(PendingEvents, Bug_DoNotHoldUpACheckpointOrALiveUpdate) {
  add_watchers();
  const microseconds control = live_update();
  begin_commits();
  expect_bounded_delay(live_update(), control);
  finish_commits();
}

TEST_F(PendingEvents, Bug_SmallUnreadEventsStayWithinTheHeapBound) {
  FakeGuest& guest = add_guest();
  for (int i = 0; i < 500; ++i) ASSERT_EQ(watch(guest, "a", std::to_string(i)), kOk);
  for (int i = 0; i < 800; ++i) {
    ASSERT_EQ(write(dom0_, fmt::format("{}/a/{}", home(guest), i), ""), kOk);
    peak_growth_ = std::max(peak_growth_, heap() - idle_heap_);
  }
  EXPECT_LE(peak_growth_, kQuotaMultiple * memory_quota_);
}

// --- Clean-up: events --------------------------------------------------------------

class CleanUpEvents : public IndirectWork {
 protected:
  /// Adds devices of other VMs while guests end whose nodes `kernel` watches. Linux ignores an
  /// event whose path does not name a device.
  void expect_every_device_reported(FakeGuest& kernel) {
    create(home(kernel) + "/backend", fmt::format("n{}", kernel.domid()));
    std::vector<std::uint32_t> owners;
    for (int i = 0; i < 3; ++i) {
      FakeGuest& owner = add_guest();
      create_long_shared_nodes(owner, 250);
      owners.push_back(owner.domid());
    }
    ASSERT_EQ(watch(kernel, "backend", std::string(500, 'b')), kOk);
    // Several watches reach the kernel's limits with fewer nodes.
    for (int i = 0; i < 16; ++i) ASSERT_EQ(watch(kernel, "/shared", std::to_string(i)), kOk);
    std::set<std::string> missed;
    for (const std::uint32_t owner : owners) {
      destroy({owner});
      for (int i = 0; i < 10; ++i) {
        const std::string path = fmt::format("backend/vif/{}/0/state", 100 + missed.size());
        ASSERT_EQ(write(dom0_, home(kernel) + '/' + path, "1"), kOk);
        missed.insert(path);
      }
    }
    for (const Event& event : kernel.drain()) missed.erase(event.path);
    EXPECT_EQ(missed.size(), 0U);
    expect_shared_nodes_removed();
  }
};

TEST_F(CleanUpEvents, Bug_HideNoDeviceFromDom0) {
  FakeGuest kernel(machine_.machine(), 0);
  expect_every_device_reported(kernel);
}

TEST_F(CleanUpEvents, Bug_HideNoDeviceFromADriverDomain) {
  expect_every_device_reported(add_guest());
}

TEST_F(CleanUpEvents, Bug_DoNotStallOtherClients) {
  FakeGuest& owner = add_guest();
  for (unsigned i = 0; i < 4000; ++i) ASSERT_EQ(mkdir(owner, shared_node(owner.domid(), i)), kOk);
  add_watchers();
  expect_bounded_delay(destroy({owner.domid()}));
  expect_shared_nodes_removed();
  expect_every_watch_fired();
}

// --- Clean-up: journal -------------------------------------------------------------

class CleanUpJournal : public IndirectWork {
 protected:
  CleanUpJournal() : IndirectWork("journal-max-size = '4MiB'\n[history]\nguest-burst = '256KiB'") {}

  void expect_dom0_unaffected_by_end_of(const std::vector<std::uint32_t>& domids) {
    await_history();
    std::size_t accepted = 0;
    std::map<std::string, int> errors;
    destroy(domids, [&] {
      // Large values do not fit into a nearly full journal, but must not fill it themselves.
      const std::string value = fmt::format("{:{}}", accepted, accepted < 100 ? 4000 : 1);
      const std::string reply = write(dom0_, "/tool/counter", value);
      reply == kOk ? (void)++accepted : (void)++errors[reply];
    });
    EXPECT_THAT(errors, testing::IsEmpty());
    EXPECT_EQ(git("log --grep='^gap: ' --format=%s main"), "");
    EXPECT_EQ(std::stoul(git("rev-list --count main -- tool/counter")), accepted);
  }
};

TEST_F(CleanUpJournal, Bug_PermissionEntriesCostDom0NoWrite) {
  FakeGuest& guest = add_guest();
  expect_dom0_unaffected_by_end_of(add_listed_guests(guest, 1500));
  EXPECT_EQ(call(guest, kGetPerms, {"data/0"}), zstrings({"n1"}));
}

TEST_F(CleanUpJournal, Bug_RemovalsCostDom0NoWrite) {
  create_long_shared_nodes(add_guest(), 3000);
  expect_dom0_unaffected_by_end_of({1});
  expect_shared_nodes_removed();
}

// --- Clean-up: history -------------------------------------------------------------

class CleanUpHistory : public IndirectWork {
 protected:
  static constexpr long kQuota = 128 * 1024;

  CleanUpHistory() : IndirectWork(fmt::format("[history]\nguest-burst = '{}KiB'", kQuota / 1024)) {}

  /// Exhausts the guest's history quota and its reserve.
  void exhaust_quota(FakeGuest& guest) {
    for (int i = 0; i < 20; ++i) {
      for (int n = 0; n < 60; ++n)
        ASSERT_EQ(write(guest, fmt::format("error/{}", n), long_name().substr(0, 500)), kOk);
      if (i % 5 == 4) await_history();
    }
    ASSERT_EQ(status_field(control(dom0_, {"vxs-status"}), "history-over-quota-domains"),
              fmt::format("dom{}", guest.domid()));
  }
  /// Destroys guests, and returns the size of the objects that this adds to the history.
  long history_cost_of_ending(const std::vector<std::uint32_t>& domids) {
    const std::string before = history_test::lines(git("rev-parse main")).front();
    destroy(domids);
    return std::stol(git("rev-list --objects --disk-usage main ^" + before));
  }
};

TEST_F(CleanUpHistory, Bug_PermissionEntriesDoNotBypassTheQuota) {
  FakeGuest& guest = add_guest();
  exhaust_quota(guest);
  EXPECT_LT(history_cost_of_ending(add_listed_guests(guest, 600)), kQuota);
}

TEST_F(CleanUpHistory, RemovalsDoNotBypassTheQuota) {
  FakeGuest& guest = add_guest();
  exhaust_quota(guest);
  create_long_shared_nodes(guest, 600);
  EXPECT_LT(history_cost_of_ending({guest.domid()}), kQuota);
  expect_shared_nodes_removed();
}

TEST_F(CleanUpHistory, QuotaOfDeadDriverDomainHidesNoRemovalOfADevice) {
  FakeGuest& driver = add_guest();
  FakeGuest& frontend = add_guest();
  // The vif's own directory is removed, whereas the vbd disappears with an ancestor.
  create("/local/domain/1", "n0 r1");
  create("/local/domain/1/error", "n1");
  create("/local/domain/1/backend/vbd", "n1");
  const auto backend = [](const char* type) {
    return fmt::format("/local/domain/1/backend/{}/2/0", type);
  };
  for (const char* type : {"vif", "vbd"}) {
    const std::string device = fmt::format("/local/domain/2/device/{}/0", type);
    create(backend(type), "n1 r2");
    ASSERT_EQ(write(dom0_, device + "/backend", backend(type)), kOk);
    ASSERT_EQ(write(dom0_, backend(type) + "/frontend", device), kOk);
    ASSERT_EQ(write(dom0_, backend(type) + "/state", "4"), kOk);
    ASSERT_EQ(watch(frontend, backend(type) + "/state", type), kOk);
  }
  exhaust_quota(driver);
  create_long_shared_nodes(driver, 600);
  (void)frontend.drain();

  destroy({driver.domid()});
  const std::vector<Event> events = frontend.drain();
  for (const char* type : {"vif", "vbd"}) {
    const std::string state = backend(type) + "/state";
    EXPECT_THAT(events, testing::Contains(Event{state, type}));
    const std::string removal = git(fmt::format(
        "log --diff-filter=D --no-renames --format=%B main -- '*/backend/{}/*/state'", type));
    EXPECT_NE(removal, "") << type;
    EXPECT_THAT(removal, Not(HasSubstr("Aggregated:")));
  }
}

}  // namespace
}  // namespace vxs::abuse
