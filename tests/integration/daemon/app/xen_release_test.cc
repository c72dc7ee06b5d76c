// Tests the daemon on each kind of Xen release, both in dom0 and in a Xenstore domain. These differ
// in the hypercalls that describe a domain; see daemon/xen/domain_list.hh.
//
// IDs such as F8 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>

#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {
namespace {

/// The parameters are FAKEXEN_RELEASE and the domain in which the daemon runs.
class XenRelease : public testing::TestWithParam<std::tuple<std::string, std::uint32_t>> {
 protected:
  void SetUp() override {
    const auto& [release, store_domid] = GetParam();
    support::VxenstoredOptions options{.parent_dir = "/dev/shm", .machine = machine_.dir()};
    options.args = {"--history", "off"};
    options.env["FAKEXEN_RELEASE"] = release;
    if (store_domid != 0) {
      machine_.create_domain(store_domid);
      ASSERT_TRUE(machine_.machine().make_store_domain(store_domid));
      options.env["FAKEXEN_DOMID"] = std::to_string(store_domid);
      options.args.insert(options.args.end(), {"--event", "1"});
    }
    daemon_.emplace(options);
    for (const std::uint32_t domid : {5U, 6U, 7U, 9U}) add_guest(domid);
    // With a depth argument, the event path includes the domid (D18).
    ASSERT_EQ(dom0_.call(support::kWatch, support::zstrings({"@releaseDomain", "t", "1"})).error(),
              "");
    (void)dom0_.drain();
  }

  void TearDown() override {
    if (HasFailure() && daemon_) std::printf("daemon output:\n%s\n", daemon_->output().c_str());
  }

  void add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    auto& guest = guests_.try_emplace(domid, machine_.machine(), domid).first->second;
    ASSERT_EQ(support::create_domain_path(dom0_, domid), "");
    ASSERT_EQ(dom0_.call(support::kIntroduce, guest.introduce_payload()).error(), "");
    ASSERT_EQ(support::write(guest, "node", "v"), "");
  }
  void destroy(std::uint32_t domid) {
    guests_.erase(domid);
    machine_.destroy(domid);
    ASSERT_TRUE(machine_.wait_until_gone(domid));
  }
  std::string node_of(std::uint32_t domid) {
    return support::read(dom0_, "/local/domain/" + std::to_string(domid) + "/node");
  }
  /// Waits until @releaseDomain has fired for each of `domids`, and for no other domain.
  void expect_released(const std::set<std::uint32_t>& domids) {
    std::set<std::string> expected, paths;
    for (const auto domid : domids) expected.insert("@releaseDomain/" + std::to_string(domid));
    (void)support::eventually([&] {
      for (const support::Event& event : dom0_.drain()) paths.insert(event.path);
      return paths.size() >= expected.size();
    });
    EXPECT_EQ(paths, expected);
  }

  support::FakeMachine machine_;
  std::optional<support::VxenstoredProcess> daemon_;
  support::FakeGuest dom0_{machine_.machine(), 0};
  std::map<std::uint32_t, support::FakeGuest> guests_;
};

TEST_P(XenRelease, F7_F14_DetectsShutdownAndDestruction) {
  EXPECT_EQ(dom0_.call(support::kIntroduce, support::zstrings({"8", "1", "1"})).error(), "EINVAL");
  EXPECT_EQ(support::create_domain_path(dom0_, 8), "ENOENT")
      << "dom8 must not be mistaken for dom9";
  machine_.shutdown(5);
  expect_released({5});
  EXPECT_EQ(node_of(5), "v");
  destroy(6);
  expect_released({6});
  EXPECT_EQ(node_of(6), "ENOENT");
  EXPECT_EQ(support::read(guests_.at(7), "node"), "v");

  const std::string log = daemon_->output();
  EXPECT_THAT(log, testing::Not(testing::HasSubstr("cannot")));
  EXPECT_EQ(log.find("unknown sysctl and domctl") != std::string::npos,
            std::get<0>(GetParam()) == "future");
}

TEST_P(XenRelease, F7_F8_DetectsChangesDuringCrash) {
  daemon_->kill_and_hold();
  machine_.shutdown(5);
  destroy(6);
  destroy(7);
  machine_.create_domain(7);
  // Clear Xen's change indicators, as C xenstored would before a hot swap.
  std::set<std::uint32_t> changed;
  while (const auto domid = machine_.machine().take_changed_domain()) changed.insert(*domid);
  EXPECT_THAT(changed, testing::IsSupersetOf({5U, 6U, 7U}));
  daemon_->resume_supervisor();

  expect_released({5, 6, 7});
  EXPECT_EQ(node_of(5), "v");
  EXPECT_EQ(node_of(6), "ENOENT");
  EXPECT_EQ(node_of(7), "ENOENT");
  EXPECT_EQ(support::read(guests_.at(9), "node"), "v");
}

// Toolstacks resume a domain before they send RESUME, so it can shut down again in between.
TEST_P(XenRelease, F13_ReportsShutdownThatPrecedesResume) {
  machine_.shutdown(5, support::kSuspend);
  expect_released({5});
  machine_.resume(5);
  machine_.shutdown(5, support::kCrash);
  ASSERT_TRUE(machine_.wait_until_virq_handled());
  ASSERT_EQ(dom0_.call(support::kResume, support::zstrings({"5"})).error(), "");
  expect_released({5});
}

TEST_P(XenRelease, F3_CancelledSuspendKeepsWatches) {
  support::FakeGuest& guest = guests_.at(5);
  const auto watch = [&] {
    return guest.call(support::kWatch, support::zstrings({"w", "t"})).error();
  };
  ASSERT_EQ(watch(), "");
  machine_.shutdown(5, support::kSuspend);
  expect_released({5});
  machine_.resume(5);
  ASSERT_EQ(dom0_.call(support::kIntroduce, guest.introduce_payload()).error(), "");
  EXPECT_EQ(watch(), "EEXIST");
}

// A full restart closes the event channels, so only the unique ID or the handle identifies a
// domain.
TEST_P(XenRelease, F8_J7_IdentifiesDomainsAfterFullRestart) {
  const std::string& release = std::get<0>(GetParam());
  const bool has_unique_ids = release != "4.17" && release != "4.20";
  const fakexen::Uuid handle = machine_.machine().domain(6)->handle;
  ASSERT_TRUE(daemon_->terminate());
  machine_.set_handle(5, {0xa1});
  destroy(6);
  support::FakeGuest successor(machine_.machine(), machine_.create_domain(6, handle).domid);
  successor.page().set(support::GuestPage::kReqCons, 1);  // the ring looks as if it had been in use
  daemon_->restart();

  EXPECT_EQ(support::read(guests_.at(7), "node"), "v");
  if (!has_unique_ids) return;
  EXPECT_EQ(support::read(guests_.at(5), "node"), "v");
  EXPECT_EQ(node_of(6), "ENOENT");
}

INSTANTIATE_TEST_SUITE_P(All, XenRelease,
                         testing::Combine(testing::Values("4.17", "4.20", "4.21", "4.22",
                                                          "future-sysctl", "future"),
                                          testing::Values(0U, 3U)),
                         [](const auto& test) {
                           std::string name = std::get<0>(test.param);
                           std::ranges::replace_if(
                               name, [](char c) { return c == '.' || c == '-'; }, '_');
                           return name + (std::get<1>(test.param) == 0 ? "_dom0" : "_store_domain");
                         });

}  // namespace
}  // namespace vxs::test
