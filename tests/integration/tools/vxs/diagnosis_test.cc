// Tests how `vxs why` and `vxs vms` read a history: related domains, orphaned nodes, gaps, and the
// limits on hostile input. tests/recordings and the unit tests cover the rules themselves.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>

#include <fstream>

#include "store/base/text.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::history_test {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

constexpr std::uint8_t kPoweroff = 0, kReboot = 1, kSuspend = 2, kCrash = 3;  // SHUTDOWN_*

class VxsDiagnosisTest : public HistoryFixture {
 protected:
  VxsDiagnosisTest() { scenario.write("/local/domain/0/name", "Domain-0"); }

  static std::string home(DomId domid) { return fmt::format("/local/domain/{}", domid); }
  static std::string uuid(DomId domid) {
    return fmt::format("{:08}-0000-4000-8000-0000000000aa", domid);
  }
  static std::string backend(DomId domid, DomId host = 0) {
    return fmt::format("{}/backend/vif/{}/0", home(host), domid);
  }

  /// Creates a VM with a vif whose backend is ready.
  void create(DomId domid, const std::string& name, DomId host = 0) {
    scenario.write(home(domid), "");
    scenario.write("/vm/" + uuid(domid) + "/name", name);
    scenario.write(home(domid) + "/name", name);
    scenario.write(home(domid) + "/vm", "/vm/" + uuid(domid));
    scenario.write(home(domid) + "/domid", std::to_string(domid));
    scenario.state(
        store::DomainIntroduced{.domid = domid, .incarnation = domid, .connection = domid});
    scenario.write(home(domid) + "/device/vif/0/backend", backend(domid, host));
    scenario.write(home(domid) + "/device/vif/0/state", "1");
    scenario.write(backend(domid, host) + "/state", "2");
  }
  void start(DomId domid, const std::string& name, DomId host = 0) {
    create(domid, name, host);
    scenario.write(home(domid) + "/device/vif/0/state", "4", domid);
    scenario.write(backend(domid, host) + "/state", "4", host);
  }
  void destroy(DomId domid) {
    scenario.remove(fmt::format("/local/domain/0/backend/vif/{}", domid));
    scenario.remove("/vm/" + uuid(domid));
    scenario.remove(home(domid));
    scenario.state(store::DomainRemoved{domid});
  }
  void stop(DomId domid, std::uint8_t reason) {
    scenario.state(store::DomainShutdown{domid, true, reason});
    destroy(domid);
  }
  void wait(std::int64_t seconds) {
    const std::int64_t step_us = std::exchange(scenario.time_step_us, seconds * 1'000'000);
    for (const char* const value : {"a", "b"}) {
      scenario.write("/tool/clock", value);
      scenario.time_step_us = step_us;
    }
  }

  /// Runs vxs, and joins its output into one line that starts with the exit status.
  std::string vxs(std::vector<std::string> arguments) {
    flush();
    arguments.insert(arguments.begin(), {"--repository", repository});
    const test::VxsResult result = test::run_vxs(arguments);
    return fmt::format("{} {}", result.exit_code,
                       fmt::join(split_words(result.out + result.err), " "));
  }
};

TEST_F(VxsDiagnosisTest, FindsOldestAndNewestOfManyVms) {
  for (DomId domid = 1; domid <= 40; ++domid) start(domid, fmt::format("vm{}", domid));
  EXPECT_THAT(vxs({"why", "vm1"}), HasSubstr("vm1 (dom1)"));
  EXPECT_THAT(vxs({"why", "vm40"}), HasSubstr("vm40 (dom40)"));
  EXPECT_THAT(vxs({"why"}), HasSubstr("among 40 VMs"));
}

TEST_F(VxsDiagnosisTest, LostDriverDomainIsTheCauseAndListsItsClients) {
  start(1, "netvm");
  start(2, "app", 1);
  start(3, "other");
  scenario.write(backend(3, 1) + "/state", "4", 1);  // The frontend does not link to this one.
  EXPECT_THAT(vxs({"why", "netvm"}),
              AllOf(HasSubstr("It serves these VMs: app (dom2): vif0"), Not(HasSubstr("other"))));
  wait(600);
  destroy(1);
  EXPECT_THAT(vxs({"why", "app"}),
              StartsWith("1 app (dom2) lost vif0: driver domain netvm (dom1)"));
  EXPECT_THAT(vxs({"vms", "app"}), HasSubstr("vif0 FAILED"));
  EXPECT_THAT(vxs({"why", "netvm"}),
              AllOf(StartsWith("0 "), HasSubstr("It served these VMs: app")));
  EXPECT_THAT(vxs({"why", "app", "--at", "@1700000100"}), StartsWith("0 "));
}

TEST_F(VxsDiagnosisTest, ExhaustedDriverDomainIsTheCause) {
  start(1, "netvm");
  create(2, "app", 1);
  scenario.state(store::RequestRefused{1, 1, "WRITE", "ENOSPC",
                                       "/local/domain/1/backend/vif/2/0/feature-sg", "nodes", 60});
  EXPECT_THAT(vxs({"why", "app"}),
              AllOf(StartsWith("1 "), HasSubstr("netvm (dom1) exceeded its 'nodes' quota of 60")));
  EXPECT_THAT(vxs({"why", "netvm"}), StartsWith("1 netvm (dom1) cannot serve its backends"));
}

TEST_F(VxsDiagnosisTest, OrphanedNodesAreFoundEverywhere) {
  start(1, "netvm");
  start(2, "app", 1);
  const std::vector<std::string> roots{"/local/domain/0/data/vchan/2",
                                       "/local/domain/0/device-model/2", "/libxl/2",
                                       "/xenops/domain/2", "/xapi/" + uuid(2)};
  for (const std::string& root : roots) scenario.write(root + "/state", "1");
  scenario.write("/local/domain/1/backend/vbd/77", "");
  scenario.write("/local/domain/0/backend/vbd/78", "");
  EXPECT_THAT(vxs({"vms", "--orphans"}),
              AllOf(HasSubstr("not in the history: 1 orphaned node /local/domain/1/backend/vbd/77"),
                    Not(HasSubstr("app")), Not(HasSubstr("78"))));
  scenario.remove(home(2));
  scenario.state(store::DomainRemoved{2});
  const std::string output = vxs({"vms", "--orphans", "app"});
  for (const std::string& root : roots) EXPECT_THAT(output, HasSubstr(root + " 2 nodes"));
  EXPECT_THAT(output,
              AllOf(HasSubstr("/vm/" + uuid(2)), HasSubstr("/local/domain/1/backend/vif/2 3 nodes"),
                    Not(HasSubstr(uuid(1)))));
  EXPECT_THAT(vxs({"why"}), HasSubstr("left 8 subtrees behind"));
}

TEST_F(VxsDiagnosisTest, OnlyVmDirectoryIsLeftBehind) {
  start(2, "app");
  scenario.write("/xapi/" + uuid(2) + "/private", "x");
  destroy(2);
  EXPECT_THAT(vxs({"vms", "--orphans"}),
              AllOf(HasSubstr("app (dom2)"), Not(HasSubstr("not in the history"))));
}

TEST_F(VxsDiagnosisTest, NameIsAmbiguousOnlyIfSeveralDomainsExist) {
  start(1, "web");
  scenario.state(store::DomainRemoved{1});  // Its nodes remain.
  create(6, "web");
  scenario.write(backend(6) + "/hotplug-error", "no bridge br0");
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("1 web (dom6) failed to start"));
  start(7, "web");
  EXPECT_THAT(vxs({"why", "web"}), AllOf(StartsWith("2 "), HasSubstr("ambiguous"),
                                         HasSubstr("web (dom7), web (dom6) hint: ")));
  EXPECT_THAT(vxs({"why", uuid(6)}), StartsWith("1 web (dom6)"));
  EXPECT_THAT(vxs({"why", "absent"}), AllOf(StartsWith("5 "), HasSubstr("cannot find VM")));
}

TEST_F(VxsDiagnosisTest, OverviewListsRecentFailuresAndCurrentWaits) {
  create(1, "old");
  scenario.write(backend(1) + "/hotplug-error", "no bridge");
  destroy(1);
  start(2, "stuck");
  scenario.write(home(2) + "/control/shutdown", "poweroff");
  start(3, "fine");
  wait(2 * 86'400);
  for (DomId domid = 10; domid < 14; ++domid) {
    create(domid, "looping");
    wait(5);
    scenario.state(store::DomainShutdown{domid, true, kCrash});
    destroy(domid);
  }
  create(20, "booting");
  const std::string output = vxs({"why"});
  EXPECT_THAT(output,
              AllOf(StartsWith("1 2 failed, 1 in progress among 7 VMs"),
                    HasSubstr("looping (dom13) is in a crash loop: the guest crashed 4 times"),
                    HasSubstr("stuck (dom2) failed to shut down"),
                    HasSubstr("booting (dom20) is starting")));
  EXPECT_THAT(output,
              AllOf(Not(HasSubstr("old")), Not(HasSubstr("fine")), Not(HasSubstr("(dom12)"))));
  EXPECT_THAT(vxs({"why", "--since", "1"}), HasSubstr("old (dom1) failed to start"));
  EXPECT_THAT(vxs({"why", "booting"}), StartsWith("4 "));
}

TEST_F(VxsDiagnosisTest, ShortRunsAreALoopWhateverTheShutdownReason) {
  for (DomId domid = 1; domid <= 3; ++domid) {
    start(domid, "web");
    EXPECT_THAT(vxs({"why", "web"}), StartsWith("0 "));
    stop(domid, kReboot);
  }
  EXPECT_THAT(
      vxs({"why", "web"}),
      StartsWith("1 web (dom3) is in a restart loop: the guest rebooted by itself 3 times"));
  for (DomId domid = 4; domid < 16; ++domid) {
    start(domid, "web");
    stop(domid, kPoweroff);
  }
  EXPECT_THAT(vxs({"why"}),
              AllOf(StartsWith("1 1 failed among 15 VMs"), HasSubstr("counting only from dom5")));
  start(16, "web");
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("5 "));
  wait(60);
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("0 "));
}

TEST_F(VxsDiagnosisTest, RequestedRebootsAreNotALoop) {
  for (DomId domid = 1; domid <= 4; ++domid) {
    start(domid, "web");
    scenario.write(home(domid) + "/control/shutdown", "reboot");
    scenario.write(home(domid) + "/control/shutdown", "", domid);
    stop(domid, kReboot);
  }
  EXPECT_THAT(vxs({"why"}), StartsWith("0 "));
  EXPECT_THAT(vxs({"why", "web"}),
              AllOf(HasSubstr("previous instance, dom3,"), HasSubstr("rebooted on request")));
}

TEST_F(VxsDiagnosisTest, StartAfterSaveIsARestoreUnlessTheGuestBoots) {
  for (DomId domid = 1; domid <= 4; ++domid) {
    start(domid, "web");
    stop(domid, kSuspend);
  }
  EXPECT_THAT(vxs({"why"}), StartsWith("0 "));
  wait(86'400);
  start(5, "web");
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("0 web (dom5) is running (probably restored)"));
  scenario.write(home(5) + "/control/feature-poweroff", "1", 5);
  EXPECT_THAT(vxs({"why", "web"}), AllOf(HasSubstr("suspended"), Not(HasSubstr("restore"))));
}

TEST_F(VxsDiagnosisTest, GuestInheritsTheFindingsOfItsStubDomain) {
  start(2, "web");
  start(3, "web-dm");
  scenario.write(home(2) + "/image/device-model-domid", "3");
  scenario.write(home(3) + "/device-model/2/state", "running", 3);
  scenario.write(home(3) + "/device/vif/0/state", "5", 3);
  wait(900);
  const std::string headline = "web (dom2) depends on stub domain web-dm (dom3), which lost vif0";
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("1 " + headline));
  EXPECT_THAT(vxs({"why"}), HasSubstr(headline));
  // The guest has unplugged its emulated network card.
  scenario.write(backend(3) + "/state", "6");
  scenario.write(home(3) + "/device/vif/0/state", "6", 3);
  wait(900);
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("0 "));
  EXPECT_THAT(vxs({"why", "web-dm"}), StartsWith("0 "));
}

TEST_F(VxsDiagnosisTest, OverviewIncludesTheDevicesOfDom0) {
  const std::string disk = home(0) + "/backend/qdisk/0/51712";
  scenario.write(home(0) + "/device/vbd/51712/backend", disk);
  scenario.write(home(0) + "/device/vbd/51712/state", "3");
  scenario.write(disk + "/state", "2");
  wait(600);
  EXPECT_THAT(vxs({"why"}), AllOf(StartsWith("1 "), HasSubstr("(dom0) failed to attach xvda")));
  scenario.write(disk + "/state", "4");
  scenario.write(home(0) + "/device/vbd/51712/state", "4");
  EXPECT_THAT(vxs({"why"}), StartsWith("0 "));
}

TEST_F(VxsDiagnosisTest, LastChangeBeforeCrashIsOnlyContext) {
  create(1, "web");
  scenario.write(home(1) + "/memory/target", "1048576");
  scenario.write(home(1) + "/device/vif/0/state", "4", 1);
  scenario.write(backend(1) + "/state", "4");
  wait(600);
  store::Origin& origin = scenario.write(home(1) + "/memory/target", "4096").commit.origin;
  origin.pid = 812;
  origin.command = "xl";
  scenario.write(home(1) + "/data/updated", "1", 1);
  stop(1, kCrash);
  EXPECT_THAT(vxs({"why", "web"}),
              AllOf(StartsWith("1 web (dom1) crashed: the guest had been running"),
                    HasSubstr("may be unrelated, was 500 ms before the crash"),
                    HasSubstr("set memory/target to 4096")));
  start(2, "web");
  stop(2, kCrash);
  EXPECT_THAT(vxs({"why", "web"}),
              AllOf(HasSubstr("before this start: crashed"), Not(HasSubstr("last change"))));
}

TEST_F(VxsDiagnosisTest, GapMakesTheFateOfVanishedVmUnknown) {
  create(1, "lost");
  create(2, "survivor");
  flush();
  const Seq first_missing = scenario.last_seq() + 1;
  destroy(1);
  scenario.write(home(2) + "/device/vif/0/state", "4", 2);
  scenario.write(backend(2) + "/state", "4");
  start(3, "newcomer");
  added_records = scenario.records().size();
  const std::vector<store::DomainSnapshot> domains{{.domid = 2, .incarnation = 2},
                                                   {.domid = 3, .incarnation = 3}};
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), scenario.last_seq(), 1'700'000'100'000'000,
                                   first_missing, scenario.last_seq(), 9, "low disk space",
                                   domains));
  EXPECT_THAT(vxs({"why", "lost"}), StartsWith("5 lost (dom1) cannot be diagnosed"));
  EXPECT_THAT(vxs({"why", "survivor"}),
              AllOf(StartsWith("0 "), HasSubstr("has a gap"), Not(HasSubstr("connected after"))));
  EXPECT_THAT(vxs({"why", "newcomer"}), AllOf(StartsWith("0 "), HasSubstr("Started before ")));
  EXPECT_THAT(vxs({"vms"}), AllOf(HasSubstr("newcomer (dom3) - >"), HasSubstr("vif0 up running")));
}

TEST_F(VxsDiagnosisTest, HostRebootEndsVms) {
  start(1, "web");
  flush();
  store::StartRecord reboot = scenario.start("boot-1").start;
  reboot.boot_id = "boot-1";
  added_records = scenario.records().size();
  ASSERT_TRUE(writer->add_reset(reboot, reboot.seq));
  EXPECT_THAT(vxs({"why", "web"}), StartsWith("0 web (dom1) was ended by a host reboot"));
  EXPECT_THAT(vxs({"vms"}), HasSubstr("ended by a host reboot"));
}

TEST_F(VxsDiagnosisTest, SquashedRecordsGiveTheSameDiagnosis) {
  writer->set_lag(600'000);
  constexpr DomId kToolstack = 7;  // Not dom0, whose changes are not squashed immediately.
  scenario.write(home(3) + "/name", "web", kToolstack);
  scenario.write(home(3) + "/device/vif/0/backend", backend(3), kToolstack);
  scenario.write(backend(3) + "/hotplug-error", "no bridge", kToolstack);
  scenario.remove(home(3), kToolstack);
  scenario.write("/a", "1", kToolstack);
  const std::string output = vxs({"why", "3"});
  ASSERT_THAT(log("--format=%B"), HasSubstr("Squashed: "));
  EXPECT_THAT(output, AllOf(StartsWith("1 web (dom3) failed to start"), HasSubstr("no bridge")));
}

TEST_F(VxsDiagnosisTest, FloodByOneGuestDoesNotAffectAnother) {
  start(5, "evil");
  create(4, "victim");
  for (int i = 0; i < 1200; ++i) {
    if (i == 600) scenario.write(backend(4) + "/hotplug-error", "no bridge");
    scenario.write(home(5) + "/error/backend/vif/4/0/error", "22 forged " + std::to_string(i), 5);
    scenario.write(home(5) + "/device/vif/0/state", i % 2 == 0 ? "1" : "4", 5);
  }
  EXPECT_THAT(vxs({"why", "victim"}), AllOf(StartsWith("1 "), HasSubstr("no bridge"),
                                            Not(HasSubstr("forged")), Not(HasSubstr("gap"))));
  EXPECT_THAT(vxs({"why", "evil"}), AllOf(StartsWith("0 "), HasSubstr("gap")));
}

TEST_F(VxsDiagnosisTest, MemoryIsBoundedOnDeepAndWideTrees) {
  scenario.keep_versions = false;
  start(4, "web");
  start(5, "evil");
  std::string chain;
  for (int i = 0; i < 950; ++i) chain += "/a";
  for (int i = 0; i < 12; ++i) {
    for (const char* const directory : {"/error", "/device/vif/0"}) {
      scenario.write(home(5) + directory + chain, "", 5);
      scenario.remove(home(5) + directory + "/a", 5);
    }
  }
  for (int i = 0; i < 900; ++i)
    scenario.write(fmt::format("{}/device/vif/{}/state", home(5), i + 1), std::string(2000, 'x'),
                   5);
  flush();
  for (const char* const command : {"vms", "why", "why evil", "diff --starts web evil"}) {
    const Output result = shell(fmt::format("ulimit -d 49152; {} --repository {} {}",
                                            test::vxs_binary(), repository, command));
    EXPECT_EQ(result.status, 0) << command << ": " << result.text.substr(0, 500);
  }
}

TEST_F(VxsDiagnosisTest, SlowSpanIsComparedWithOtherVms) {
  for (DomId domid = 1; domid <= 3; ++domid) start(domid, fmt::format("fast{}", domid));
  create(4, "slow");
  wait(90);
  scenario.write(home(4) + "/device/vif/0/state", "4", 4);
  scenario.write(backend(4) + "/state", "4");
  EXPECT_THAT(vxs({"why", "slow"}), HasSubstr("to boot; the median on this host is 250 ms"));
  EXPECT_THAT(vxs({"why", "fast1"}), Not(HasSubstr("Slow")));
}

TEST_F(VxsDiagnosisTest, DumpOfBackendsAloneShowsTheirErrors) {
  const std::string dump = scratch.path() + "/dump", output = scratch.path() + "/dump.git";
  std::ofstream(dump) << "/local/domain/0/backend/vif/4/0/state = \"2\"\n"
                         "/local/domain/0/backend/vif/4/0/hotplug-error = \"no bridge\"\n"
                         "/local/domain/0/backend/vif/5/0/state = \"4\"\n";
  ASSERT_EQ(test::run_vxs({"ingest", "--output", output, dump}).exit_code, 0);
  repository = output;
  EXPECT_THAT(vxs({"why"}), AllOf(StartsWith("1 1 failed, 1 unknown among 2 VMs dom4 "),
                                  HasSubstr("no bridge"), Not(HasSubstr("behind"))));
  EXPECT_THAT(vxs({"why", "5"}), AllOf(StartsWith("5 "), HasSubstr("frontend is not shown")));
}

}  // namespace
}  // namespace vxs::history_test
