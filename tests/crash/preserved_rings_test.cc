// Tests that killing the daemon is transparent to guests on rings. The daemon and its supervisor
// run as real processes on a fake machine, and the test process acts as the guests. IDs such as A20
// refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <thread>

#include "tests/fakexen/guest_modes.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using support::FakeGuest;
using support::Frame;
using support::GuestPage;
using support::WireClient;
using support::zstrings;

class PreservedRings : public testing::Test {
 protected:
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", supervised_.output().c_str());
  }

  FakeGuest& add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    EXPECT_EQ(support::create_domain_path(dom0_, domid), "");
    auto guest = std::make_unique<FakeGuest>(machine_.machine(), domid);
    EXPECT_EQ(dom0_.call(support::kIntroduce, guest->introduce_payload()).error(), "");
    return *(guests_[domid] = std::move(guest));
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess supervised_{{.parent_dir = "/dev/shm", .machine = machine_.dir()}};
  WireClient dom0_{supervised_.socket_path()};
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
};

TEST_F(PreservedRings, PreservesInFlightGuestState) {
  FakeGuest& guest = add_guest(1);
  const std::string large(4000, 'l');
  ASSERT_EQ(write(dom0_, "/local/domain/1/large", large), "");
  const std::string guest_value(1900, 'm');  // Close to the largest value that a guest may write.
  ASSERT_EQ(guest.call(support::kWatch, zstrings({"watched", "token"})).error(), "");
  (void)guest.drain();
  for (int round = 0; round < 4; ++round) {
    const std::string name = std::to_string(round);
    const auto tx = static_cast<std::uint32_t>(
        std::stoul(guest.call(support::kTransactionStart, zstrings({""})).payload));
    ASSERT_EQ(write(guest, "tx/" + name, "v1", tx), "");

    // Send part of a request that is larger than the ring, and kill the daemon once it has consumed
    // that part.
    const std::string request =
        support::encode({support::kWrite, 70, 0, zstrings({"part"}) + name + guest_value});
    std::size_t sent = guest.send_some(std::string_view(request).substr(0, 900));
    ASSERT_TRUE(eventually([&] {
      return guest.page().get(GuestPage::kReqCons) == guest.page().get(GuestPage::kReqProd);
    }));
    supervised_.kill_daemon();
    guest.send_bytes(std::string_view(request).substr(sent));
    EXPECT_EQ(guest.reply().req_id, 70U);

    // Pipeline three requests. The ring has space for only a quarter of the first reply.
    for (std::uint32_t id = 1; id <= 3; ++id) {
      guest.send({support::kRead, 80 + id, 0, zstrings({"large"})});
    }
    ASSERT_TRUE(eventually([&] {
      return guest.page().get(GuestPage::kRspProd) - guest.page().get(GuestPage::kRspCons) == 1024;
    }));
    supervised_.kill_daemon();
    ASSERT_EQ(write(dom0_, "/local/domain/1/watched/" + name, "v"), "");
    supervised_.kill_daemon();
    for (std::uint32_t id = 1; id <= 3; ++id) {
      const Frame reply = guest.reply();
      EXPECT_EQ(reply.req_id, 80 + id);
      EXPECT_TRUE(reply.payload == large);
    }
    std::set<std::string> events;
    for (const auto& event : guest.drain()) events.insert(event.path + " " + event.token);
    EXPECT_TRUE(events.contains("watched/" + name + " token"));

    EXPECT_EQ(read(guest, "tx/" + name, tx), "v1");
    EXPECT_EQ(read(guest, "tx/" + name), "ENOENT");
    supervised_.kill_daemon();
    EXPECT_EQ(guest.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "");
    EXPECT_EQ(read(guest, "tx/" + name), "v1");
    EXPECT_TRUE(read(guest, "part") == name + guest_value);
    EXPECT_FALSE(guest.receive(20ms).has_value()) << "unexpected extra reply";
  }
}

TEST_F(PreservedRings, BusyGuestsGetCorrectRepliesAcrossManyKills) {
  constexpr std::uint32_t kGuests = 3;
  for (std::uint32_t domid = 1; domid <= kGuests; ++domid) add_guest(domid);
  std::atomic<bool> done = false;
  std::atomic<std::uint64_t> iterations = 0;
  std::vector<std::string> errors(kGuests + 1);
  std::vector<std::thread> threads;
  for (std::uint32_t domid = 1; domid <= kGuests; ++domid) {
    threads.emplace_back([&, domid] {
      fakexen::BusyGuest busy(*guests_.at(domid), domid);
      try {
        while (!done) {
          busy.step();
          ++iterations;
        }
      } catch (const support::WireError& error) {
        errors[domid] = error.what();
      }
    });
  }
  for (int i = 0; i < 25; ++i) {
    const std::uint64_t before = iterations;
    eventually([&] { return iterations > before + 3; });
    // Delay: varies the moment of the kill.
    std::this_thread::sleep_for(std::chrono::microseconds(777 * (i % 9)));
    supervised_.kill_daemon();
  }
  done = true;
  for (auto& thread : threads) thread.join();
  for (const auto& error : errors) EXPECT_EQ(error, "");
  EXPECT_GT(iterations, 50U);
}

TEST_F(PreservedRings, A24_PreservesDom0KernelRing) {
  FakeGuest kernel(machine_.machine(), 0);
  ASSERT_EQ(kernel.call(support::kWatch, zstrings({"backend", "k"})).error(), "");
  (void)kernel.drain();
  for (int i = 0; i < 5; ++i) {
    supervised_.kill_daemon();
    const std::string name = "/local/domain/0/backend/" + std::to_string(i);
    ASSERT_EQ(write(dom0_, name, "v"), "");
    ASSERT_EQ(write(kernel, "/node", std::to_string(i)), "");
    bool received = false;
    for (const auto& event : kernel.drain())
      received |= event.path == "backend/" + std::to_string(i);
    EXPECT_TRUE(received) << i;
  }
}

TEST_F(PreservedRings, A20_ReconnectAfterKillResetsSession) {
  FakeGuest& guest = add_guest(1);
  ASSERT_EQ(guest.call(support::kWatch, zstrings({"w", "t"})).error(), "");
  for (int i = 0; i < 3; ++i) {
    guest.send_some(support::encode({support::kRead, 9, 0, zstrings({"w"})}));
    supervised_.kill_daemon();
    guest.page().set(GuestPage::kConnection, 1);
    guest.notify();
    ASSERT_TRUE(guest.wait_for_field(GuestPage::kConnection, 0));
    guest.reinitialise();
    EXPECT_EQ(guest.call(support::kWatch, zstrings({"w", "t"})).error(), "")
        << "the reconnect must remove the old watch";
    (void)guest.drain();
  }
}

TEST_F(PreservedRings, F8_HandlesDomainDestructionAndDomidReuseAcrossKills) {
  add_guest(1);
  add_guest(2);
  ASSERT_EQ(dom0_.call(support::kWatch, zstrings({"@releaseDomain", "release"})).error(), "");
  (void)dom0_.drain();
  ASSERT_EQ(write(*guests_.at(1), "secret", "old domain secret"), "");
  supervised_.kill_daemon();
  guests_.erase(1);
  machine_.destroy(1);
  EXPECT_TRUE(machine_.wait_until_gone(1));
  std::size_t released = 0;
  EXPECT_TRUE(eventually([&] {
    for (const auto& event : dom0_.drain()) released += event.token == "release" ? 1 : 0;
    return released > 0;
  }));
  EXPECT_EQ(read(dom0_, "/local/domain/1/secret"), "ENOENT");
  FakeGuest& second = add_guest(1);
  EXPECT_EQ(read(second, "secret"), "ENOENT");
  supervised_.kill_daemon();
  EXPECT_EQ(write(second, "key", "1"), "");
  EXPECT_EQ(write(*guests_.at(2), "key", "1"), "");
}

TEST_F(PreservedRings, RepeatedKillsLeakNoEventChannels) {
  FakeGuest& guest = add_guest(1);
  const auto count_bound_ports = [&] {
    int count = 0;
    for (fakexen::Port port = 1; port < 128; ++port) {
      const auto status = machine_.machine().port_status(0, port);
      count += status && status->kind != fakexen::kClosed ? 1 : 0;
    }
    return count;
  };
  ASSERT_EQ(write(guest, "a", "1"), "");
  const int before = count_bound_ports();
  for (int i = 0; i < 15; ++i) {
    supervised_.kill_daemon();
    ASSERT_EQ(write(guest, "a", std::to_string(i)), "");
  }
  EXPECT_EQ(count_bound_ports(), before);
}

}  // namespace
}  // namespace vxs::test
