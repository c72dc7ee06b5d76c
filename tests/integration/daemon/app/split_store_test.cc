// Tests for a split store (A4, I1), where the daemon runs in a domain other than the privileged
// control domain. They use a fake Xen machine that provides the rings of both domains.
//
// IDs such as A4 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <stdexcept>
#include <thread>

#include "daemon/client/status.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/stock_host.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
using testing::Not;

constexpr std::uint32_t kStoreDomid = 3;

std::string request(FrameClient& client, std::uint32_t type, std::string_view payload,
                    std::uint32_t tx = 0) {
  const Frame frame = client.call(type, payload, tx);
  return frame.is_error() ? frame.error() : std::string(frame.payload.c_str());
}
std::string request(FrameClient& client, std::uint32_t type,
                    std::initializer_list<std::string_view> strings) {
  return request(client, type, std::string_view(zstrings(strings)));
}
std::string write_reply(FrameClient& client, std::string_view path, std::string_view value = "v") {
  return request(client, kWrite, std::string_view(zstrings({path}) + std::string(value)));
}
/// Waits for a watch event. Returns an empty Event on timeout.
Event next_event(FrameClient& client) {
  std::vector<Event> events;
  return eventually([&] { return !(events = client.drain()).empty(); }) ? events.front() : Event();
}

class SplitStore : public testing::Test {
 protected:
  SplitStore() {
    machine_.create_domain(kStoreDomid);
    EXPECT_TRUE(machine_.machine().make_store_domain(kStoreDomid));
  }

  /// Only the kernel of the hardware domain offers its ring to the daemon.
  void start(std::vector<std::string> args, bool hardware_domain = false) {
    VxenstoredOptions options;
    options.args = {"--history", "off"};
    options.args.insert(options.args.end(), args.begin(), args.end());
    options.env["FAKEXEN_DOMID"] = std::to_string(kStoreDomid);
    if (hardware_domain) options.env["FAKEXEN_HARDWARE_DOMAIN"] = "1";
    options.env.insert(env_.begin(), env_.end());
    options.machine = machine_.dir();
    daemon_.emplace(options);
  }
  FakeGuest kernel_ring(std::uint32_t domid) { return {machine_.machine(), domid}; }
  WireClient socket() { return WireClient(daemon_->socket_path()); }
  /// Creates a guest and its domain path, and introduces it through `control`.
  FakeGuest guest(FrameClient& control, std::uint32_t domid) {
    machine_.create_domain(domid);
    FakeGuest created(machine_.machine(), domid);
    make_domain_path(control, domid);
    EXPECT_EQ(request(control, kIntroduce, std::string_view(created.introduce_payload())), "OK");
    return created;
  }
  void make_domain_path(FrameClient& control, std::uint32_t domid) {
    const std::string domain_path = "/local/domain/" + std::to_string(domid);
    EXPECT_EQ(request(control, kMkdir, {domain_path}), "OK");
    EXPECT_EQ(request(control, kSetPerms, {domain_path, "n" + std::to_string(domid)}), "OK");
  }

  FakeMachine machine_;
  std::map<std::string, std::string> env_;  ///< Additional variables for start().
  std::optional<VxenstoredProcess> daemon_;
};

/// dom0 is the control domain. The daemon is given only its event channel port, as by
/// init-xenstore-domain.
class SplitStoreWithDom0 : public SplitStore {
 protected:
  SplitStoreWithDom0() { start({"--event", "1"}); }
  FakeGuest dom0_ = kernel_ring(0);
};

class SplitStoreWithOwnRing : public SplitStore {
 protected:
  SplitStoreWithOwnRing() {
    start({"--master-domid", "3", "--priv-domid", "0", "--event", "1"}, true);
  }
  FakeGuest dom0_ = kernel_ring(0);
};

/// Checks that `client` is denied all privileged operations (B0.3).
void expect_no_privilege(FrameClient& client) {
  EXPECT_EQ(request(client, kControl, {"check"}), "EACCES");
  EXPECT_EQ(request(client, kIntroduce, {"7", "1", "1"}), "EACCES");
  EXPECT_EQ(request(client, kRelease, {"7"}), "EACCES");
  EXPECT_EQ(request(client, kResume, {"7"}), "EACCES");
  EXPECT_EQ(request(client, kSetTarget, {"7", "8"}), "EACCES");
  EXPECT_EQ(request(client, kIsDomainIntroduced, {"0"}), "EACCES");
  EXPECT_EQ(request(client, kSetFeature, {"7", "1"}), "EACCES");
  EXPECT_EQ(request(client, kGetFeature, {"7"}), "EACCES");
  EXPECT_EQ(request(client, kGetQuota, ""), "EACCES");
  EXPECT_EQ(request(client, kSetQuota, {"nodes", "1"}), "EACCES");
  EXPECT_EQ(request(client, kRead, {"/"}), "EACCES");
  EXPECT_EQ(write_reply(client, "/denied"), "EACCES");
  EXPECT_EQ(request(client, kSetPerms, {"@releaseDomain", "b0"}), "EACCES");
}

/// Checks that `client` can exceed the guest quotas of 512 watches and 2,000-byte values (G1).
void expect_no_quota(FrameClient& client) {
  for (int i = 0; i < 514; ++i) {
    ASSERT_EQ(request(client, kWatch, {"w/" + std::to_string(i), "t"}), "OK") << i;
  }
  EXPECT_EQ(write_reply(client, "large", std::string(3000, 'x')), "OK");
}

TEST_F(SplitStoreWithDom0, A4_ControlDomainRingIsPrivilegedAndServedFromStartup) {
  EXPECT_EQ(write_reply(dom0_, "/a"), "OK");
  EXPECT_EQ(request(dom0_, kGetPerms, {"/"}), "n0");
  EXPECT_THAT(request(dom0_, kControl, {"check"}), HasSubstr("OK"));
  EXPECT_EQ(request(dom0_, kIsDomainIntroduced, {"0"}), "T");
  EXPECT_EQ(request(dom0_, kIsDomainIntroduced, {"3"}), "T");
  EXPECT_EQ(request(dom0_, kSetQuota, {"watches", "7"}), "OK");
  auto guest5 = guest(dom0_, 5);
  EXPECT_EQ(write_reply(guest5, "data"), "OK");
  EXPECT_EQ(request(dom0_, kRead, {"/local/domain/5/data"}), "v");
  for (int i = 0; i < 130; ++i) {
    ASSERT_EQ(request(dom0_, kWatch, {"/w/" + std::to_string(i), "t"}), "OK") << "G1: no quota";
  }
}

TEST_F(SplitStoreWithDom0, A4_SocketsActAsStoreDomainWithFullPrivilege) {
  auto client = socket();
  EXPECT_EQ(write_reply(client, "mine"), "OK");
  EXPECT_EQ(request(dom0_, kRead, {"/local/domain/3/mine"}), "v")
      << "C4: relative to the store domain's path";
  EXPECT_THAT(request(client, kControl, {"check"}), HasSubstr("OK"));
  auto guest5 = guest(client, 5);
  EXPECT_EQ(write_reply(guest5, "data"), "OK");
  EXPECT_EQ(request(client, kRead, {"/local/domain/5/data"}), "v");
  expect_no_quota(client);
}

TEST_F(SplitStoreWithDom0, A24_StoreDomainWithoutRingIsHealthy) {
  for (int run = 0; run < 2; ++run) {
    if (run != 0) daemon_->restart();
    auto client = socket();
    const auto status = client::parse_status(request(client, kControl, {client::kStatusCommand}));
    EXPECT_EQ(status.host_ring_state, client::RingState::kOk);
    EXPECT_EQ(status.rings, 1U);
    EXPECT_THAT(daemon_->output(), Not(HasSubstr("cannot attach")));
  }
}

TEST_F(SplitStoreWithOwnRing, A24_StoreDomainRingHasNeitherPrivilegeNorQuotas) {
  auto kernel = kernel_ring(kStoreDomid);
  expect_no_privilege(kernel);
  make_domain_path(dom0_, kStoreDomid);
  EXPECT_EQ(write_reply(kernel, "mine"), "OK");
  auto client = socket();
  EXPECT_EQ(request(client, kRead, {"mine"}), "v");
  EXPECT_EQ(request(dom0_, kGetPerms, {"/local/domain/3/mine"}), "n3");
  expect_no_quota(kernel);
}

TEST_F(SplitStoreWithDom0, B15_B16_F5_StoreAndControlDomainsCannotBeReleasedOrTargeted) {
  auto guest5 = guest(dom0_, 5);
  for (const char* domid : {"0", "3"}) {
    EXPECT_EQ(request(dom0_, kRelease, {domid}), "EINVAL") << domid;
    EXPECT_EQ(request(dom0_, kResume, {domid}), "EINVAL") << domid;
    EXPECT_EQ(request(dom0_, kSetTarget, {"5", domid}), "EINVAL") << domid;
    EXPECT_EQ(request(dom0_, kSetTarget, {domid, "5"}), "EINVAL") << domid;
    EXPECT_EQ(request(dom0_, kIntroduce, {domid, "1", "9"}), "EINVAL") << domid;
    EXPECT_EQ(request(dom0_, kIsDomainIntroduced, {domid}), "T") << domid;
  }
  EXPECT_EQ(request(dom0_, kIntroduce, std::string_view(dom0_.introduce_payload())), "OK")
      << "an INTRODUCE with the current port is accepted";
  EXPECT_EQ(request(dom0_, kRelease, {"7"}), "ENOENT");
  EXPECT_EQ(request(dom0_, kSetTarget, {"5", "7"}), "ENOENT");
  EXPECT_EQ(request(dom0_, kRelease, {"5"}), "OK");
  EXPECT_EQ(write_reply(dom0_, "/after"), "OK");
}

TEST_F(SplitStoreWithDom0, F7_F9_StoreDomainDetectsDomainDestruction) {
  std::optional<FakeGuest> guest5(guest(dom0_, 5));
  EXPECT_EQ(write_reply(*guest5, "data"), "OK");
  EXPECT_EQ(request(dom0_, kWatch, {"@releaseDomain", "release"}), "OK");
  (void)dom0_.drain();
  guest5.reset();
  machine_.destroy(5);
  EXPECT_TRUE(machine_.wait_until_gone(5)) << "the ring page must be unmapped";
  EXPECT_EQ(next_event(dom0_).path, "@releaseDomain");
  EXPECT_EQ(request(dom0_, kRead, {"/local/domain/5/data"}), "ENOENT");
}

TEST_F(SplitStoreWithOwnRing, A25_BothRingsKeepWatchesAcrossCrash) {
  auto kernel = kernel_ring(kStoreDomid);
  make_domain_path(dom0_, kStoreDomid);
  auto guest5 = guest(dom0_, 5);
  EXPECT_EQ(request(dom0_, kWatch, {"/local/domain/5/data", "dom0-token"}), "OK");
  EXPECT_EQ(request(kernel, kWatch, {"mine", "store-token"}), "OK");
  (void)dom0_.drain();
  (void)kernel.drain();
  daemon_->restart();
  EXPECT_EQ(write_reply(guest5, "data", "new"), "OK");
  EXPECT_EQ(next_event(dom0_).token, "dom0-token");
  EXPECT_EQ(request(dom0_, kRead, {"/local/domain/5/data"}), "new");
  EXPECT_EQ(write_reply(dom0_, "/local/domain/3/mine"), "OK");
  EXPECT_EQ(next_event(kernel).token, "store-token");
  expect_no_privilege(kernel);
  EXPECT_THAT(request(dom0_, kControl, {"check"}), HasSubstr("OK"));
}

TEST_F(SplitStore, A23_UsesPortFromRingPageOfControlDomainOtherThanDom0) {
  machine_.create_domain(5);
  auto control = kernel_ring(5);
  control.page().set(GuestPage::kEvtchnPort, control.port());
  start({"--master-domid", "3", "--priv-domid", "5", "--keep-orphans"});
  EXPECT_EQ(write_reply(control, "/a"), "OK");
  EXPECT_EQ(request(control, kGetPerms, {"/"}), "n5");
  EXPECT_EQ(request(control, kGetPerms, {"@introduceDomain"}), "n5");

  // In this configuration dom0 is an ordinary domain, except that it cannot be released (F12).
  auto dom0 = kernel_ring(0);
  EXPECT_EQ(request(control, kIntroduce, std::string_view(dom0.introduce_payload())), "OK");
  expect_no_privilege(dom0);
  EXPECT_EQ(request(control, kRelease, {"0"}), "EINVAL");
  EXPECT_EQ(request(control, kRelease, {"5"}), "EINVAL");

  std::optional<FakeGuest> guest6(guest(control, 6));
  EXPECT_EQ(write_reply(*guest6, "data"), "OK");
  guest6.reset();
  machine_.destroy(6);
  EXPECT_TRUE(eventually([&] { return request(control, kIsDomainIntroduced, {"6"}) == "F"; }));
  EXPECT_EQ(request(control, kGetPerms, {"/local/domain/6/data"}), "n5")
      << "F9: the control domain inherits the node";

  // The control domain's handle differs from the handle of dom0, but the daemon must still
  // recognise the control domain after a crash.
  daemon_->restart();
  EXPECT_EQ(request(control, kRead, {"/a"}), "v");
  EXPECT_EQ(request(control, kGetPerms, {"/a"}), "n5");
}

TEST_F(SplitStore, A4_ServesAndLogsErrorWithoutControlDomainRing) {
  start({"--master-domid", "3"});
  auto client = socket();
  EXPECT_EQ(write_reply(client, "/a"), "OK");
  // The log is written asynchronously.
  EXPECT_TRUE(eventually([&] {
    const std::string log = daemon_->output();
    const auto at = log.find("cannot attach the ring of dom0:");
    return at != std::string::npos && log.find("--event", at) != std::string::npos;
  })) << daemon_->output();
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("cannot attach the ring of dom3:")));
}

/// Xen has built the daemon's domain at boot, so the daemon is started without options.
class DetectedDomids : public SplitStore {
 protected:
  DetectedDomids() { machine_.create_domain(5); }

  void boot(const char* release, const char* control, std::vector<std::string> args = {}) {
    daemon_.reset();
    env_ = {{"FAKEXEN_RELEASE", release}, {"FAKEXEN_CONTROL_DOMID", control}};
    start(std::move(args), true);
  }
  /// Returns the domain as which socket clients act, and the permissions of the root.
  std::string domids() {
    auto client = socket();
    const std::string name = "probe" + std::to_string(++probes_);
    EXPECT_EQ(write_reply(client, name), "OK");
    for (const std::string domid : {"0", "3", "5"}) {
      if (request(client, kRead, {"/local/domain/" + domid + "/" + name}) == "v")
        return domid + " " + request(client, kGetPerms, {"/"});
    }
    return "unknown";
  }

 private:
  int probes_ = 0;
};

TEST_F(DetectedDomids, F14_UsesDomidsThatXenReports) {
  for (const char* release : {"4.21", "4.22", "future"}) {
    for (const std::string control : {"0", "3", "5"}) {
      boot(release, control.c_str());
      EXPECT_EQ(domids(), "3 n" + control) << release;
    }
  }
  boot("4.17", "0");
  EXPECT_EQ(domids(), "3 n0");
}

TEST_F(DetectedDomids, F14_OwnRingIsPrivilegedInControlDomain) {
  boot("4.21", "3");
  auto kernel = kernel_ring(kStoreDomid);
  auto guest6 = guest(kernel, 6);
  EXPECT_EQ(write_reply(guest6, "data"), "OK");
  auto dom0 = kernel_ring(0);
  EXPECT_EQ(request(kernel, kIntroduce, std::string_view(dom0.introduce_payload())), "OK");
  expect_no_privilege(dom0);
}

TEST_F(DetectedDomids, F14_OptionsTakePrecedence) {
  boot("4.21", "5", {"--priv-domid", "0"});
  EXPECT_EQ(domids(), "3 n0");
  boot("4.21", "5", {"-m0"});
  EXPECT_EQ(domids(), "0 n5");
  boot("4.21", "none", {"--priv-domid=3"});
  EXPECT_EQ(domids(), "3 n3");
}

TEST_F(DetectedDomids, F14_RefusesWithoutControlDomain) {
  for (const char* release : {"4.21", "4.22"}) {
    EXPECT_THAT([&] { boot(release, "none"); },
                testing::ThrowsMessage<std::runtime_error>(
                    testing::AllOf(HasSubstr("cannot identify the control domain"),
                                   HasSubstr("--master-domid 3 --priv-domid"))));
  }
}

TEST_F(DetectedDomids, F14_RestartKeepsDomidsWhateverXenReports) {
  boot("4.21", "5");
  for (const char* control : {"none", "0"}) {
    daemon_->options().env["FAKEXEN_CONTROL_DOMID"] = control;
    daemon_->restart();
    EXPECT_EQ(domids(), "3 n5") << control;
    auto client = socket();
    EXPECT_EQ(request(client, kRelease, {"5"}), "EINVAL") << control;
  }
}

TEST_F(DetectedDomids, F14_LiveUpdateKeepsDomids) {
  boot("4.21", "3");
  auto client = socket();
  ASSERT_EQ(StockHost::live_update(client, StockHost::vxenstored_binary()), "OK");
  EXPECT_EQ(domids(), "3 n3");
}

TEST_F(DetectedDomids, F14_StockDaemonGetsDomids) {
  boot("4.21", "3");
  auto client = socket();
  ASSERT_EQ(StockHost::live_update(client, StockHost::stock_binary()), "OK") << daemon_->output();
  auto kernel = kernel_ring(kStoreDomid);
  EXPECT_EQ(request(kernel, kIsDomainIntroduced, {"3"}), "T") << "the ring must be privileged";
  daemon_->kill9();  // C xenstored does not handle SIGTERM.
}

TEST_F(DetectedDomids, F14_VxsExportsRingOfStoreDomain) {
  boot("4.21", "3");
  ASSERT_TRUE(daemon_->terminate());
  const auto exported =
      run_vxs({"export", "--journal-dir", daemon_->journal_dir(), daemon_->dir() + "/stream"},
              {{"XENSTORED_RUNDIR", daemon_->dir()}});
  EXPECT_THAT(exported.out, HasSubstr(", 1 ring,")) << "dom0 has no ring\n" << exported.err;
}

TEST(DaemonInDom0, F14_StartsWithoutControlDomain) {
  FakeMachine machine;
  const VxenstoredProcess daemon(
      {.args = {"--history", "off"},
       .env = {{"FAKEXEN_RELEASE", "4.22"}, {"FAKEXEN_CONTROL_DOMID", "none"}},
       .machine = machine.dir()});
  FakeGuest dom0(machine.machine(), 0);
  EXPECT_EQ(request(dom0, kGetPerms, {"/"}), "n0");
}

TEST(VxsInDom0, NamesXenstoreDomain) {
  const TempDir run;
  std::filesystem::create_directory(run.path() + "/xen");
  const auto errors = [&](const char* pid_file, const std::vector<std::string>& arguments) {
    std::ofstream(run.path() + "/xen/xenstored.pid") << pid_file;
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", run.path() + "/xenstored"}}).err;
  };
  const auto names_domain = HasSubstr("Xenstore runs in domain 3\n");
  for (const char* command : {"status", "log", "quota"}) {
    EXPECT_THAT(errors("domid:3\n", {command}), names_domain) << command;
  }
  EXPECT_THAT(errors("3\n", {"log"}), Not(names_domain));
  EXPECT_THAT(errors("domid:3\n", {"log", "--repository", run.path()}), Not(names_domain));
}

}  // namespace
}  // namespace vxs::test
