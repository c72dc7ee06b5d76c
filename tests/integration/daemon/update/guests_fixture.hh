// Fixture for live update tests with guests whose rings have data in flight.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "tests/integration/daemon/update/update_fixture.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/requests.hh"

namespace vxs::test {

using support::FakeGuest;
using support::Frame;
using support::GuestPage;

class LiveUpdateGuests : public WithMachine, public LiveUpdate {
 protected:
  explicit LiveUpdateGuests(support::VxenstoredOptions options = {})
      : LiveUpdate(on_machine(std::move(options), machine_)), dom0_(supervisor.socket_path()) {}

  FakeGuest& add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    EXPECT_EQ(support::create_domain_path(dom0_, domid), "");
    EXPECT_EQ(write(dom0_, "/local/domain/" + std::to_string(domid) + "/large", large_value_), "");
    auto guest = std::make_unique<FakeGuest>(machine_.machine(), domid);
    EXPECT_EQ(dom0_.call(support::kIntroduce, guest->introduce_payload()).error(), "");
    EXPECT_EQ(guest->call(support::kWatch, zstrings({"watched", "token"})).error(), "");
    (void)guest->drain();
    return *(guests_[domid] = std::move(guest));
  }

  /// Puts the rings into every possible in-flight state. The caller replaces the daemon and then
  /// calls finish_in_flight().
  void start_in_flight(const std::string& name) {
    name_ = name;
    // dom1 has sent part of a request that is larger than the ring, and the daemon has read that
    // part.
    FakeGuest& partial = *guests_.at(1);
    partial_tx_ = start_tx(partial);
    ASSERT_EQ(write(partial, "in/" + name, "one", partial_tx_), "");
    frame_ = support::encode({support::kWrite, 70, 0, zstrings({"half"}) + name + long_value_});
    sent_ = partial.send_some(std::string_view(frame_).substr(0, 900));
    ASSERT_TRUE(eventually([&] {
      return partial.page().get(GuestPage::kReqCons) == partial.page().get(GuestPage::kReqProd);
    }));
    // dom2 has pipelined requests whose replies it has not read, with an event queued behind them.
    FakeGuest& full = *guests_.at(2);
    full_tx_ = start_tx(full);
    ASSERT_EQ(write(full, "in/" + name, "two", full_tx_), "");
    for (std::uint32_t id = 81; id <= 83; ++id) {
      full.send({.type = support::kRead, .req_id = id, .tx_id = 0, .payload = zstrings({"large"})});
    }
    ASSERT_TRUE(eventually([&] {
      return full.page().get(GuestPage::kRspProd) - full.page().get(GuestPage::kRspCons) == 1024;
    }));
    ASSERT_EQ(write(dom0_, "/local/domain/2/watched/" + name, "v"), "");
    // dom3 has an unread event.
    ASSERT_EQ(write(dom0_, "/local/domain/3/watched/" + name, "v"), "");
  }
  void finish_in_flight() {
    FakeGuest& partial = *guests_.at(1);
    partial.send_bytes(std::string_view(frame_).substr(sent_));
    EXPECT_EQ(partial.reply().req_id, 70U);
    EXPECT_TRUE(read(partial, "half") == name_ + long_value_);
    FakeGuest& full = *guests_.at(2);
    for (std::uint32_t id = 81; id <= 83; ++id) {
      const Frame reply = full.reply();
      EXPECT_EQ(reply.req_id, id);
      EXPECT_TRUE(reply.payload == large_value_);
    }
    for (const std::uint32_t domid : {2U, 3U}) expect_event(domid);
    EXPECT_EQ(read(partial, "in/" + name_), "ENOENT");
    EXPECT_EQ(read(partial, "in/" + name_, partial_tx_), "one");
    EXPECT_EQ(commit(partial, partial_tx_), "");
    EXPECT_EQ(read(partial, "in/" + name_), "one");
    EXPECT_EQ(commit(full, full_tx_), "");
    EXPECT_EQ(read(full, "in/" + name_), "two");
    // The watches are still registered.
    for (const std::uint32_t domid : {1U, 2U, 3U}) {
      EXPECT_EQ(
          write(dom0_, "/local/domain/" + std::to_string(domid) + "/watched/" + name_, "again"),
          "");
      expect_event(domid);
      EXPECT_FALSE(guests_.at(domid)->receive(20ms).has_value()) << "unexpected extra reply";
    }
  }
  void expect_event(std::uint32_t domid) {
    FakeGuest& guest = *guests_.at(domid);
    std::set<std::string> events;
    EXPECT_TRUE(eventually([&] {
      for (const auto& event : guest.drain()) events.insert(event.path + " " + event.token);
      return !events.empty();
    })) << domid;
    EXPECT_EQ(events, std::set<std::string>{"watched/" + name_ + " token"}) << domid;
  }

  const std::string large_value_ = std::string(4000, 'l');
  const std::string long_value_ = std::string(1900, 'm');  // close to a guest's node size limit
  WireClient dom0_;
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;

 private:
  static support::VxenstoredOptions on_machine(support::VxenstoredOptions options,
                                               const support::FakeMachine& machine) {
    options.parent_dir = support::scratch_parent();
    options.machine = machine.dir();
    return options;
  }

  std::string name_;
  std::string frame_;
  std::size_t sent_ = 0;
  std::uint32_t partial_tx_ = 0;
  std::uint32_t full_tx_ = 0;
};

}  // namespace vxs::test
