// Validates FakeMachine and FakeGuest against the stock daemons, which were written for real Xen.
// IDs such as A24 refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <optional>

#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::support {
namespace {

using Events = std::vector<Event>;

class StockRings : public ::testing::Test {
 protected:
  void SetUp() override { start(); }
  virtual void start() { daemon_.emplace(StockDaemon::start_c(dir_.path(), "", machine_.dir())); }
  [[nodiscard]] WireClient connect() const { return WireClient(daemon_->socket_path()); }

  // Creates a guest and its domain path, and introduces it.
  FakeGuest add_guest(uint32_t domid) {
    machine_.create_domain(domid);
    WireClient dom0 = connect();
    EXPECT_EQ(create_domain_path(dom0, domid), "");
    FakeGuest result(machine_.machine(), domid);
    EXPECT_EQ(dom0.call(kIntroduce, result.introduce_payload()).payload, zstrings({"OK"}));
    return result;
  }

  FakeMachine machine_;
  TempDir dir_;
  std::optional<StockDaemon> daemon_;
};

class OxenstoredRings : public StockRings {
 protected:
  void start() override {
    daemon_.emplace(StockDaemon::start_oxenstored(dir_.path(), "", machine_.dir()));
  }
};

std::string write_payload(std::string path, std::string_view value) {
  path.push_back('\0');
  return path.append(value);
}

TEST_F(StockRings, A24_ServesDom0KernelRing) {
  FakeGuest kernel(machine_.machine(), 0);
  EXPECT_EQ(kernel.call(kWrite, write_payload("/a", "v")).payload, zstrings({"OK"}));
  EXPECT_EQ(connect().call(kRead, zstrings({"/a"})).payload, "v");
}

TEST_F(StockRings, A10_TransfersMessagesLargerThanRing) {
  FakeGuest kernel(machine_.machine(), 0);
  const std::string value(4000, 'x');
  EXPECT_EQ(kernel.call(kWrite, write_payload("/a", value)).payload, zstrings({"OK"}));
  for (int i = 0; i < 20; ++i) EXPECT_EQ(kernel.call(kRead, zstrings({"/a"})).payload, value);
}

TEST_F(StockRings, F2_ServesGuestOnlyAfterIntroduce) {
  machine_.create_domain(5);
  FakeGuest unintroduced(machine_.machine(), 5);
  unintroduced.send({kGetDomainPath, 1, 0, zstrings({"5"})});
  EXPECT_EQ(unintroduced.receive(std::chrono::milliseconds(50)), std::nullopt);
  machine_.destroy(5);
  ASSERT_TRUE(machine_.wait_until_gone(5));
  FakeGuest guest5 = add_guest(5);
  EXPECT_EQ(guest5.call(kWrite, write_payload("name", "five")).payload, zstrings({"OK"}));
  EXPECT_EQ(guest5.call(kRead, zstrings({"/local/domain/5/name"})).payload, "five");
}

TEST_F(StockRings, B14_IntroduceFailsWithoutPageOrPort) {
  machine_.create_domain(5, {}, false);
  WireClient dom0 = connect();
  EXPECT_EQ(dom0.call(kIntroduce, zstrings({"5", "1", "1"})).error(), "EINVAL");
  EXPECT_EQ(dom0.call(kIntroduce, zstrings({"6", "1", "1"})).error(), "EINVAL");
  const auto guest6 = machine_.create_domain(6);
  EXPECT_EQ(
      dom0.call(kIntroduce, zstrings({"6", "1", std::to_string(guest6.store_port + 1)})).error(),
      "EINVAL");
}

TEST_F(StockRings, C9_EnforcesGuestPermissions) {
  FakeGuest guest5 = add_guest(5);
  FakeGuest guest6 = add_guest(6);
  guest5.call(kWrite, write_payload("node", "v"));
  EXPECT_EQ(guest6.call(kRead, zstrings({"/local/domain/5/node"})).error(), "EACCES");
  EXPECT_EQ(guest5.call(kSetPerms, zstrings({"node", "n5", "r6"})).payload, zstrings({"OK"}));
  EXPECT_EQ(guest6.call(kRead, zstrings({"/local/domain/5/node"})).payload, "v");
  EXPECT_EQ(guest6.call(kWrite, write_payload("/local/domain/5/node", "w")).error(), "EACCES");
  EXPECT_EQ(guest5.call(kIntroduce, guest5.introduce_payload()).error(), "EACCES");
}

TEST_F(StockRings, D3_DeliversWatchEventsToIdleGuest) {
  FakeGuest guest5 = add_guest(5);
  guest5.call(kWatch, zstrings({"x", "t"}));
  EXPECT_EQ(guest5.drain(), (Events{{"x", "t"}}));
  connect().call(kWrite, write_payload("/local/domain/5/x/y", "v"));
  const auto event = guest5.receive();
  ASSERT_TRUE(event);
  EXPECT_EQ(event->payload, zstrings({"x/y", "t"}));
}

TEST_F(StockRings, E5_GuestTransactionsCommitAndConflict) {
  FakeGuest guest5 = add_guest(5);
  const auto start = [&] {
    return static_cast<uint32_t>(
        std::stoul(guest5.call(kTransactionStart, zstrings({""})).payload.c_str()));
  };
  const uint32_t first = start();
  guest5.call(kWrite, write_payload("x", "1"), first);
  EXPECT_EQ(guest5.call(kRead, zstrings({"x"})).error(), "ENOENT");
  EXPECT_EQ(guest5.call(kTransactionEnd, zstrings({"T"}), first).payload, zstrings({"OK"}));
  EXPECT_EQ(guest5.call(kRead, zstrings({"x"})).payload, "1");
  const uint32_t second = start();
  guest5.call(kRead, zstrings({"x"}), second);
  connect().call(kWrite, write_payload("/local/domain/5/x", "2"));
  guest5.call(kWrite, write_payload("x", "3"), second);
  EXPECT_EQ(guest5.call(kTransactionEnd, zstrings({"T"}), second).error(), "EAGAIN");
}

TEST_F(StockRings, D17_ReportsIntroductionShutdownAndDestruction) {
  WireClient dom0 = connect();
  dom0.call(kWatch, zstrings({"@introduceDomain", "i"}));
  dom0.call(kWatch, zstrings({"@releaseDomain", "r"}));
  dom0.drain();
  FakeGuest guest5 = add_guest(5);
  EXPECT_EQ(dom0.drain(), (Events{{"@introduceDomain", "i"}}));
  machine_.shutdown(5);
  EXPECT_EQ(dom0.receive()->payload, zstrings({"@releaseDomain", "r"}));
  EXPECT_EQ(dom0.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
  machine_.destroy(5);
  EXPECT_TRUE(machine_.wait_until_gone(5));
  EXPECT_EQ(dom0.receive()->payload, zstrings({"@releaseDomain", "r"}));
  EXPECT_EQ(dom0.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"F"}));
  EXPECT_THROW(guest5.call(kRead, zstrings({"x"})), WireError);
}

TEST_F(StockRings, ReportsCrashAsShutdown) {
  WireClient dom0 = connect();
  FakeGuest guest5 = add_guest(5);
  dom0.call(kWatch, zstrings({"@releaseDomain", "r"}));
  dom0.drain();
  machine_.shutdown(5, kCrash);
  EXPECT_EQ(dom0.receive()->payload, zstrings({"@releaseDomain", "r"}));
}

TEST_F(StockRings, F7_DyingDomainRemainsUntilPageIsUnmapped) {
  FakeGuest guest5 = add_guest(5);
  daemon_->process().signal(SIGSTOP);
  machine_.destroy(5);
  EXPECT_FALSE(machine_.wait_until_gone(5, std::chrono::milliseconds(50)));
  EXPECT_THROW(machine_.create_domain(5), std::system_error);
  daemon_->process().signal(SIGCONT);
  EXPECT_TRUE(machine_.wait_until_gone(5));
}

TEST_F(StockRings, F8_ReusedDomidGetsNewHandleAndEmptyPage) {
  FakeGuest old_guest = add_guest(5);
  old_guest.call(kWrite, write_payload("x", "old"));
  machine_.destroy(5);
  ASSERT_TRUE(machine_.wait_until_gone(5));
  FakeGuest new_guest = add_guest(5);
  EXPECT_EQ(new_guest.call(kRead, zstrings({"x"})).error(), "ENOENT");
  EXPECT_THROW(old_guest.call(kRead, zstrings({"x"})), WireError);
}

TEST_F(StockRings, F3_SoftResetAndReintroductionResetRing) {
  FakeGuest guest5 = add_guest(5);
  guest5.call(kWrite, write_payload("x", "v"));
  machine_.shutdown(5, kSoftReset);
  machine_.soft_reset(5);
  guest5.reinitialise();
  EXPECT_EQ(connect().call(kIntroduce, guest5.introduce_payload()).payload, zstrings({"OK"}));
  EXPECT_EQ(guest5.page().get(GuestPage::kReqProd), 0U);
  EXPECT_EQ(guest5.call(kRead, zstrings({"x"})).payload, "v");
}

TEST_F(StockRings, A17_InvalidIndexDisablesRingAndKeepsDomain) {
  FakeGuest guest5 = add_guest(5);
  guest5.page().set(GuestPage::kReqProd, guest5.page().get(GuestPage::kReqCons) + kRingSize + 1);
  guest5.notify();
  EXPECT_TRUE(guest5.wait_for_field(GuestPage::kError, 2));
  EXPECT_EQ(connect().call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
}

TEST_F(StockRings, F11_DestroysGuestTogetherWithStubDomain) {
  FakeGuest guest5 = add_guest(5);
  FakeGuest stub = add_guest(6);
  WireClient dom0 = connect();
  EXPECT_EQ(dom0.call(kSetTarget, zstrings({"6", "5"})).payload, zstrings({"OK"}));
  EXPECT_EQ(stub.call(kWrite, write_payload("/local/domain/5/x", "v")).payload, zstrings({"OK"}));
  machine_.destroy({5, 6});
  EXPECT_TRUE(machine_.wait_until_gone(5));
  EXPECT_TRUE(machine_.wait_until_gone(6));
  EXPECT_EQ(dom0.call(kIsDomainIntroduced, zstrings({"6"})).payload, zstrings({"F"}));
}

TEST_F(StockRings, PortsCanBeReboundAfterDaemonIsKilled) {
  FakeGuest guest5 = add_guest(5);
  auto& machine = machine_.machine();
  EXPECT_EQ(machine.port_status(5, guest5.port())->kind, fakexen::kInterdomain);
  daemon_->process().kill9();
  EXPECT_EQ(machine.port_status(5, guest5.port())->kind, fakexen::kUnbound);
  TempDir second;
  daemon_.emplace(StockDaemon::start_c(second.path(), "", machine_.dir()));
  EXPECT_EQ(connect().call(kIntroduce, guest5.introduce_payload()).payload, zstrings({"OK"}));
  EXPECT_EQ(guest5.call(kRead, zstrings({"/tool"})).error(), "EACCES");
  FakeGuest kernel(machine, 0);
  EXPECT_EQ(kernel.call(kRead, zstrings({"/tool"})).payload, "");
}

TEST_F(OxenstoredRings, ServesDom0AndGuests) {
  FakeGuest kernel(machine_.machine(), 0);
  EXPECT_EQ(kernel.call(kWrite, write_payload("/a", "v")).payload, zstrings({"OK"}));
  FakeGuest guest5 = add_guest(5);
  EXPECT_EQ(guest5.page().get(GuestPage::kFeatures), 1U);  // A19
  EXPECT_EQ(guest5.call(kWrite, write_payload("x", "v")).payload, zstrings({"OK"}));
  EXPECT_EQ(connect().call(kRead, zstrings({"/local/domain/5/x"})).payload, "v");
}

TEST_F(OxenstoredRings, F7_ReportsShutdownAndDestruction) {
  WireClient dom0 = connect();
  FakeGuest guest5 = add_guest(5);
  dom0.call(kWatch, zstrings({"@releaseDomain", "r"}));
  dom0.drain();
  machine_.shutdown(5);
  EXPECT_EQ(dom0.receive()->payload, zstrings({"@releaseDomain", "r"}));
  machine_.destroy(5);
  EXPECT_EQ(dom0.receive()->payload, zstrings({"@releaseDomain", "r"}));
  EXPECT_TRUE(machine_.wait_until_gone(5));
}

// A22, F4: oxenstored maps the ring by frame number, whereas C xenstored uses the grant reference.
TEST_F(OxenstoredRings, IntroduceFailsWithWrongFrameNumber) {
  const auto guest5 = machine_.create_domain(5);
  EXPECT_EQ(
      connect().call(kIntroduce, zstrings({"5", "1", std::to_string(guest5.store_port)})).error(),
      "EINVAL");
}

}  // namespace
}  // namespace vxs::support
