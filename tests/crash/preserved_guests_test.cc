// Tests that a restarted daemon handles the changes to domains, rings and socket clients that
// occurred while it was down. IDs such as F8 refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::Frame;
using support::FrameClient;
using support::GuestPage;
using support::WireClient;
using support::zstrings;

class WhileDown : public testing::Test {
 protected:
  static constexpr std::uint32_t kGuest = 5, kOtherGuest = 6;

  void SetUp() override {
    ASSERT_EQ(write(dom0_, "/shared", ""), "");
    ASSERT_EQ(set_perms("/shared", {"b0"}), "");
    add_guest(kOtherGuest);
    add_guest(kGuest);
    // With a depth argument, the event path includes the domid (D18).
    ASSERT_EQ(dom0_.call(support::kWatch, zstrings({"@releaseDomain", "release", "1"})).error(),
              "");
    (void)dom0_.drain();
  }

  void TearDown() override {
    resume_supervisor();
    // Shut down cleanly. If the supervisor were killed, the daemon would outlive the test.
    if (!HasFatalFailure()) {
      EXPECT_TRUE(dom0_.call(support::kControl, zstrings({"check"})).payload.starts_with("OK"));
    }
    EXPECT_TRUE(supervised_.terminate(support::kDefaultTimeout).has_value());
    if (HasFailure()) std::printf("daemon output:\n%s\n", supervised_.output().c_str());
  }

  /// Kills the daemon and prevents a restart until resume_supervisor().
  void kill_and_hold() { supervised_.kill_and_hold(); }
  void resume_supervisor() { supervised_.resume_supervisor(); }

  // --- Toolstack operations ---
  FakeGuest& add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    return introduce(domid);
  }
  FakeGuest& introduce(std::uint32_t domid) {
    auto& guest = guests_[domid];
    guest = std::make_unique<FakeGuest>(machine_.machine(), domid);
    EXPECT_EQ(dom0_.call(support::kIntroduce, guest->introduce_payload()).error(), "");
    return *guest;
  }
  FakeGuest& guest() { return *guests_.at(kGuest); }
  FakeGuest& other_guest() { return *guests_.at(kOtherGuest); }
  /// Destroys a domain. Xen frees it immediately because its ring page is not mapped.
  void destroy(std::uint32_t domid) {
    guests_.erase(domid);
    machine_.destroy(domid);
    EXPECT_TRUE(machine_.wait_until_gone(domid));
  }
  bool is_introduced(std::uint32_t domid) {
    return dom0_.call(support::kIsDomainIntroduced, zstrings({std::to_string(domid)})).payload ==
           std::string("T\0", 2);
  }
  std::string set_perms(const std::string& path, std::initializer_list<std::string_view> perms) {
    return dom0_.call(support::kSetPerms, zstrings({path}) + zstrings(perms)).error();
  }
  /// Waits until `client` has received `event`. Returns false on timeout.
  bool wait_for_event(FrameClient& client, const Event& event) {
    return support::eventually([&] {
      const auto events = client.drain();
      return std::find(events.begin(), events.end(), event) != events.end();
    });
  }
  [[nodiscard]] std::uint64_t status(const std::string& key) { return status_number(dom0_, key); }

  // --- Requests ---
  static std::string watch(FrameClient& client, std::string_view path, std::string_view token) {
    return client.call(support::kWatch, zstrings({path, token})).error();
  }
  static std::string encode_write(std::string_view path, std::uint32_t req_id = 1) {
    return support::encode({.type = support::kWrite,
                            .req_id = req_id,
                            .tx_id = 0,
                            .payload = zstrings({path}) + "written"});
  }
  /// Registers a watch, writes in a transaction that stays open, and sends a partial request.
  /// Returns the transaction ID.
  std::uint32_t create_session_state(FrameClient& client) {
    EXPECT_EQ(watch(client, "/shared", "old-token"), "");
    const std::uint32_t tx = begin(client);
    EXPECT_EQ(write(client, "/shared/in-tx", "v", tx), "");
    (void)client.drain();
    client.send_bytes(encode_write("/shared/part").substr(0, 25));
    return tx;
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess supervised_{
      {.args = {"--backoff-max", "0ms"}, .parent_dir = "/dev/shm", .machine = machine_.dir()}};
  WireClient dom0_{supervised_.socket_path()};
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
};

// --- Domains ---

TEST_F(WhileDown, F9_CleansUpDestroyedDomain) {
  ASSERT_EQ(write(guest(), "/shared/dom5/child", "v"), "");
  ASSERT_EQ(write(dom0_, "/acl-5", "v"), "");
  ASSERT_EQ(set_perms("/acl-5", {"n0", "r5"}), "");
  (void)create_session_state(guest());
  const auto watches = status("watches");
  kill_and_hold();
  destroy(kGuest);
  resume_supervisor();
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  EXPECT_FALSE(is_introduced(kGuest));
  EXPECT_TRUE(is_introduced(kOtherGuest));
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "ENOENT");
  EXPECT_EQ(read(dom0_, "/shared/in-tx"), "ENOENT");
  EXPECT_EQ(dom0_.call(support::kGetPerms, zstrings({"/acl-5"})).payload, zstrings({"n0"}));
  EXPECT_EQ(status("watches"), watches - 1);
  EXPECT_EQ(status("open-transactions"), 0U);
  EXPECT_EQ(write(other_guest(), "/shared/dom6", "v"), "");
}

TEST_F(WhileDown, F8_NewDomainWithSameDomidInheritsNothing) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  ASSERT_EQ(write(dom0_, "/acl-5", "v"), "");
  ASSERT_EQ(set_perms("/acl-5", {"n0", "b5"}), "");
  const std::uint32_t tx = create_session_state(guest());
  const auto watches = status("watches");
  kill_and_hold();
  // The old domain's last request is discarded with its ring page.
  destroy(kGuest);
  machine_.create_domain(kGuest);
  {
    // The new domain has not been introduced, so its request must be ignored.
    FakeGuest successor(machine_.machine(), kGuest);
    (void)successor.send_some(encode_write("/shared/too-early"));
  }
  resume_supervisor();
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  EXPECT_FALSE(is_introduced(kGuest));
  EXPECT_EQ(status("watches"), watches - 1);
  FakeGuest& successor = introduce(kGuest);
  EXPECT_EQ(read(dom0_, "/shared/too-early"), "ENOENT");
  EXPECT_EQ(read(dom0_, "/shared/part"), "ENOENT");
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "ENOENT");
  EXPECT_EQ(read(successor, "/acl-5"), "EACCES");
  EXPECT_EQ(write(successor, "/acl-5", "x"), "EACCES");
  EXPECT_EQ(end(successor, tx), "ENOENT");
  EXPECT_EQ(write(successor, "/shared/new", "v"), "");
  EXPECT_EQ(watch(successor, "/shared", "old-token"), "")
      << "EEXIST means that the old domain's watch was inherited";
  EXPECT_EQ(successor.drain(), (std::vector<Event>{{"/shared", "old-token"}}));
  EXPECT_EQ(begin(successor), 1U);
}

TEST_F(WhileDown, F8_NewDomainWithQueuedIntroduceInheritsNothing) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  ASSERT_EQ(write(dom0_, "/acl-5", "v"), "");
  ASSERT_EQ(set_perms("/acl-5", {"n0", "b5"}), "");
  const std::uint32_t tx = create_session_state(guest());
  kill_and_hold();
  destroy(kGuest);
  machine_.create_domain(kGuest);
  FakeGuest successor(machine_.machine(), kGuest);
  dom0_.send({.type = support::kIntroduce,
              .req_id = 77,
              .tx_id = 0,
              .payload = successor.introduce_payload()});
  resume_supervisor();
  const Frame reply = dom0_.reply();
  EXPECT_EQ(reply.req_id, 77U);
  EXPECT_EQ(reply.error(), "");
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  EXPECT_TRUE(is_introduced(kGuest));
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "ENOENT");
  EXPECT_EQ(read(successor, "/acl-5"), "EACCES");
  EXPECT_EQ(end(successor, tx), "ENOENT");
  EXPECT_EQ(watch(successor, "/shared", "old-token"), "");
  EXPECT_EQ(write(successor, "/shared/new", "v"), "");
}

TEST_F(WhileDown, F7_ReportsShutdownAndKeepsDomain) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  kill_and_hold();
  machine_.shutdown(kGuest);
  resume_supervisor();
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  EXPECT_TRUE(is_introduced(kGuest));
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "v");
  machine_.destroy(kGuest);
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
}

TEST_F(WhileDown, F7_IgnoresLifecycleOfUnintroducedDomain) {
  kill_and_hold();
  machine_.create_domain(9);
  machine_.destroy(9);
  machine_.create_domain(9);
  resume_supervisor();
  FakeGuest& late = introduce(9);
  EXPECT_EQ(write(late, "/shared/dom9", "v"), "");
}

// --- Rings ---

TEST_F(WhileDown, A20_ReconnectResetsSession) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  const std::uint32_t tx = create_session_state(guest());
  kill_and_hold();
  guest().page().set(GuestPage::kConnection, 1);
  guest().notify();
  resume_supervisor();
  EXPECT_TRUE(guest().wait_for_field(GuestPage::kConnection, 0));
  for (const auto index :
       {GuestPage::kReqCons, GuestPage::kReqProd, GuestPage::kRspCons, GuestPage::kRspProd}) {
    EXPECT_EQ(guest().page().get(index), 0U);
  }
  guest().reinitialise();
  EXPECT_EQ(end(guest(), tx), "ENOENT");
  EXPECT_EQ(write(guest(), "/shared/new", "v"), "");
  EXPECT_EQ(guest().drain(100ms), std::vector<Event>{}) << "the guest's watches must be removed";
  EXPECT_EQ(read(guest(), "/shared/part"), "ENOENT");
  EXPECT_EQ(read(guest(), "/shared/dom5"), "v") << "the guest's nodes must be kept";
}

TEST_F(WhileDown, F3_SoftResetAndReintroductionResetSession) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  const std::uint32_t tx = create_session_state(guest());
  machine_.shutdown(kGuest, support::kSoftReset);
  ASSERT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  // A daemon that is killed before it has marked the event as sent may send it again. A reply to a
  // later request shows that the daemon is past that point.
  ASSERT_EQ(read(dom0_, "/shared/dom5"), "v");
  kill_and_hold();
  ASSERT_TRUE(machine_.machine().soft_reset(kGuest));
  resume_supervisor();
  // xenopsd reads from the store before it allocates the new port.
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "v");
  ASSERT_TRUE(machine_.machine().alloc_store_port(kGuest));
  guest().reinitialise();
  EXPECT_EQ(dom0_.call(support::kIntroduce, guest().introduce_payload()).error(), "");
  EXPECT_EQ(dom0_.drain(100ms), std::vector<Event>{}) << "unexpected @releaseDomain event";
  EXPECT_EQ(end(guest(), tx), "ENOENT");
  EXPECT_EQ(write(guest(), "/shared/new", "v"), "");
  EXPECT_EQ(guest().drain(100ms), std::vector<Event>{}) << "the guest's watches must be removed";
  EXPECT_EQ(read(guest(), "/shared/part"), "ENOENT");
  EXPECT_EQ(read(guest(), "/shared/dom5"), "v");
  machine_.shutdown(kGuest, support::kReboot);
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
}

TEST_F(WhileDown, F3_CancelledSuspendKeepsWatchesAndTransactions) {
  ASSERT_EQ(watch(guest(), "/shared/watched", "token"), "");
  const std::uint32_t tx = begin(guest());
  machine_.shutdown(kGuest, support::kSuspend);
  ASSERT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  // A daemon that is killed before it has marked the event as sent may send it again. A reply to a
  // later request shows that the daemon is past that point.
  ASSERT_EQ(read(dom0_, "/shared/dom5"), "ENOENT");
  kill_and_hold();
  machine_.resume(kGuest);
  resume_supervisor();
  EXPECT_EQ(dom0_.call(support::kIntroduce, guest().introduce_payload()).error(), "");
  EXPECT_EQ(watch(guest(), "/shared/watched", "token"), "EEXIST");
  EXPECT_EQ(end(guest(), tx), "");
}

TEST_F(WhileDown, ServesGuestThatMovedToAnotherPort) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  const auto port = machine_.machine().move_store_port(kGuest);
  ASSERT_TRUE(port);
  guest().reinitialise();
  kill_and_hold();
  resume_supervisor();
  EXPECT_EQ(read(guest(), "/shared/dom5"), "v");
  EXPECT_EQ(machine_.machine().port_status(kGuest, *port)->kind, fakexen::kInterdomain);
}

TEST_F(WhileDown, A10_QueuedRequestsGetOneReplyEachInOrder) {
  const std::uint32_t tx = begin(guest());
  ASSERT_EQ(write(guest(), "/shared/in-tx", "v", tx), "");
  ASSERT_EQ(watch(guest(), "/shared/node", "t"), "");
  (void)guest().drain();
  kill_and_hold();
  for (std::uint32_t id = 101; id <= 108; ++id) {
    guest().send_bytes(encode_write("/shared/n" + std::to_string(id), id));
  }
  const std::string half = encode_write("/shared/part", 109);
  guest().send_bytes(half.substr(0, 20));
  resume_supervisor();
  for (std::uint32_t id = 101; id <= 108; ++id) EXPECT_EQ(guest().reply().req_id, id);
  guest().send_bytes(half.substr(20));
  EXPECT_EQ(guest().reply().req_id, 109U);
  EXPECT_EQ(read(guest(), "/shared/part"), "written");
  ASSERT_EQ(write(dom0_, "/shared/node", "v"), "");
  EXPECT_TRUE(wait_for_event(guest(), {"/shared/node", "t"}));
  EXPECT_EQ(end(guest(), tx), "");
  EXPECT_EQ(read(dom0_, "/shared/in-tx"), "v");
  EXPECT_FALSE(guest().receive(100ms).has_value()) << "unexpected extra reply";
}

// --- Socket clients ---

TEST_F(WhileDown, A12_ExecutesCompleteRequestsOfClosedClientAndDropsItsSession) {
  const auto watches = status("watches");
  const auto connections = status("connections");
  {
    WireClient client(supervised_.socket_path());
    EXPECT_EQ(watch(client, "/shared", "old-token"), "");
    const std::uint32_t tx = begin(client);
    EXPECT_EQ(write(client, "/shared/in-tx", "v", tx), "");
    kill_and_hold();
    client.send_bytes(encode_write("/shared/one", 1));
    client.send_bytes(encode_write("/shared/two", 2));
    client.send_bytes(encode_write("/shared/part", 3).substr(0, 25));
  }
  resume_supervisor();
  EXPECT_TRUE(support::eventually([&] { return status("connections") == connections; }));
  EXPECT_EQ(status("watches"), watches);
  EXPECT_EQ(status("open-transactions"), 0U);
  EXPECT_EQ(read(dom0_, "/shared/one"), "written");
  EXPECT_EQ(read(dom0_, "/shared/two"), "written");
  EXPECT_EQ(read(dom0_, "/shared/part"), "ENOENT");
  EXPECT_EQ(read(dom0_, "/shared/in-tx"), "ENOENT");
}

TEST_F(WhileDown, A12_ExecutesRequestOfClientThatConnectedAndClosed) {
  kill_and_hold();
  {
    WireClient client(supervised_.socket_path());
    client.send_bytes(encode_write("/shared/oneshot"));
  }
  resume_supervisor();
  EXPECT_TRUE(support::eventually([&] { return read(dom0_, "/shared/oneshot") == "written"; }));
}

// --- Domain identity ---

TEST_F(WhileDown, F8_HandleChangeKeepsDomainState) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  ASSERT_EQ(watch(guest(), "/shared/watched", "token"), "");
  machine_.set_handle(kGuest, {0xa1});
  ASSERT_EQ(set_perms("/shared", {"b0", "b5"}), "");
  kill_and_hold();
  machine_.set_handle(kGuest, {0xa2});
  resume_supervisor();
  EXPECT_EQ(read(guest(), "/shared/dom5"), "v");
  EXPECT_EQ(watch(guest(), "/shared/watched", "token"), "EEXIST");
  EXPECT_TRUE(dom0_.drain().empty()) << "unexpected @releaseDomain event";
}

TEST_F(WhileDown, F8_J7_DomainReusingDomidAndHandleInheritsNothing) {
  ASSERT_EQ(write(guest(), "/shared/dom5", "v"), "");
  const fakexen::Uuid handle = machine_.machine().domain(kGuest)->handle;
  kill_and_hold();
  destroy(kGuest);
  machine_.create_domain(kGuest, handle);
  resume_supervisor();
  EXPECT_TRUE(wait_for_event(dom0_, {"@releaseDomain/5", "release"}));
  EXPECT_FALSE(is_introduced(kGuest));
  EXPECT_EQ(read(dom0_, "/shared/dom5"), "ENOENT");
}

// Restarts the supervisor too, so the event channels do not stay bound.
class FullRestart : public testing::Test {
 protected:
  FullRestart() {
    WireClient dom0(daemon_.socket_path());
    EXPECT_EQ(support::create_domain_path(dom0, 5), "");
    EXPECT_EQ(dom0.call(support::kIntroduce, guest_.introduce_payload()).error(), "");
    EXPECT_EQ(write(guest_, "node", "v"), "");
  }
  bool wait_for_log(std::string_view text) {
    return support::eventually([&] { return daemon_.output().find(text) != std::string::npos; });
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm", .machine = machine_.dir()}};
  FakeGuest guest_{machine_.machine(), machine_.create_domain(5).domid};
};

TEST_F(FullRestart, CleanShutdownRecordsNewHandle) {
  machine_.set_handle(5, {0xa1});
  ASSERT_TRUE(daemon_.terminate());
  daemon_.restart();
  EXPECT_EQ(read(guest_, "node"), "v");
}

TEST_F(FullRestart, IdleDaemonRecordsNewHandle) {
  machine_.set_handle(5, {0xa1});
  ASSERT_TRUE(wait_for_log("dom5 changed its handle"));
  // The reply shows that the new handle has been journalled.
  ASSERT_EQ(write(guest_, "node", "w"), "");
  daemon_.restart();
  EXPECT_EQ(read(guest_, "node"), "w");
}

TEST_F(FullRestart, F8_UnverifiedHandleChangeIsLoggedAsNewDomain) {
  ASSERT_TRUE(daemon_.terminate());
  machine_.set_handle(5, {0xa1});
  daemon_.restart();
  WireClient dom0(daemon_.socket_path());
  EXPECT_EQ(read(dom0, "/local/domain/5/node"), "ENOENT");
  EXPECT_TRUE(wait_for_log("dom5 is treated as a new domain: its handle changed"));
}

// --- Connection slots ---

// The file size limit reduces the session area to 256 slots.
TEST(SlotLimit, ServesDom0WhenGuestSlotsAreExhausted) {
  constexpr std::uint32_t kGuests = 223;  // 256 slots, minus 32 reserved and 1 for dom0's ring.
  support::FakeMachine machine;
  support::VxenstoredProcess daemon({.parent_dir = "/dev/shm",
                                     .wrapper = {"/usr/bin/prlimit", "--fsize=48000000000"},
                                     .machine = machine.dir()});
  const auto introduce = [&](WireClient& dom0, std::uint32_t domid) {
    const FakeGuest guest(machine.machine(), domid);
    return dom0.call(support::kIntroduce, guest.introduce_payload()).error();
  };
  for (std::uint32_t domid = 1; domid <= kGuests + 1; ++domid) machine.create_domain(domid);
  {
    WireClient dom0(daemon.socket_path());
    for (std::uint32_t domid = 1; domid <= kGuests; ++domid) ASSERT_EQ(introduce(dom0, domid), "");
  }
  FakeGuest kernel(machine.machine(), 0);
  for (const char* const round : {"first start", "after a restart"}) {
    SCOPED_TRACE(round);
    std::vector<std::unique_ptr<WireClient>> clients;
    for (int i = 0; i < 25; ++i) {
      clients.push_back(std::make_unique<WireClient>(daemon.socket_path()));
      ASSERT_EQ(write(*clients.back(), "/a", round), "");
    }
    EXPECT_EQ(introduce(*clients.front(), kGuests + 1), "ENOSPC");
    EXPECT_EQ(read(kernel, "/a"), round);
    EXPECT_TRUE(support::eventually([&] {
      return daemon.output().find("no free connection slot (224 of 224 ring slots") !=
             std::string::npos;
    }));
    daemon.restart();
  }
}

}  // namespace
}  // namespace vxs::test
