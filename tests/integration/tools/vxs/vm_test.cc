// Tests of VM name resolution and `vxs log` filters, on a history produced by the real writer.
#include <gmock/gmock.h>

#include <nlohmann/json.hpp>

#include "tests/support/history/history_fixture.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::history_test {
namespace {

using store::ChangeKind;
using store::CommitKind;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

// web1 is dom1 from #2 to #5, and dom2 from #7. At #6, domid 1 is reused for db. Trailing comments
// give the sequence numbers.
class VxsVmTest : public HistoryFixture {
 protected:
  VxsVmTest() {
    scenario.write("/local/domain/0/name", "Domain-0");                                  // 1
    create_vm(1, "web1");                                                                // 2
    scenario.write("/local/domain/1/data/x", "old", 1);                                  // 3
    set_origin(scenario.write("/local/domain/1/device/vif/0/state", "1"), "xl", 812);    // 4
    set_origin(scenario.remove("/local/domain/1"), "xl", 812);                           // 5
    create_vm(1, "db");                                                                  // 6
    create_vm(2, "web1");                                                                // 7
    scenario.write("/local/domain/1/data/x", "other", 1).commit.origin.incarnation = 2;  // 8
    scenario.write("/local/domain/2/data/x", "new", 2);                                  // 9
    set_origin(scenario.write("/local/domain/2/device/vif/0/bridge", "xenbr7"), "xenstore-write",
               900,
               "pid=790 command=vif-bridge");                      // 10
    scenario.write("/local/domain/2/device/vif/0/state", "4", 2);  // 11
    flush();
  }
  void create_vm(DomId domid, const std::string& name) {
    const std::string domain_path = "/local/domain/" + std::to_string(domid);
    const auto perms = scenario.perms({{0, protocol::Access::kNone, 0}});
    set_origin(scenario.commit({{ChangeKind::kCreate, domain_path, "", perms, false},
                                {ChangeKind::kCreate, domain_path + "/name", name, perms, false}},
                               CommitKind::kTransaction),
               "xl", 812);
  }
  static void set_origin(OwnedRecord& record, std::string_view command, int pid,
                         std::string_view started_by = {}) {
    record.commit.origin.pid = pid;
    record.commit.origin.command = command;
    record.commit.origin.started_by = started_by;
  }
  test::VxsResult vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    return test::run_vxs(arguments);
  }
  /// Runs `vxs log` with `arguments` and returns the sequence numbers that it prints.
  std::vector<Seq> seqs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "log");
    const test::VxsResult run = vxs(arguments);
    EXPECT_TRUE(run.exit_code == 0 || run.exit_code == 1) << run.err;
    std::vector<Seq> result;
    for (const std::string& line : lines(run.out)) result.push_back(std::stoul(line));
    return result;
  }
  std::string value(const std::string& path, const std::string& revision = "now") {
    const test::VxsResult run = vxs({"read", "--at", revision, path});
    return run.exit_code == 0 ? run.out : run.err;
  }
};

TEST_F(VxsVmTest, NamesListsExistingAndPastVmsOnce) {
  const std::string long_name(100, 'x');
  for (const std::string& name : {std::string("with \"quotes\""), long_name, std::string("gone")}) {
    create_vm(3, name);
    scenario.remove("/local/domain/3");
  }
  flush();
  EXPECT_THAT(lines(vxs({"vms", "--names"}).out),
              ElementsAre("db", "web1", "gone", long_name, "with \"quotes\""));
  EXPECT_THAT(lines(vxs({"vms", "--names", "-n", "3"}).out), ElementsAre("db", "web1", "gone"));
  EXPECT_THAT(lines(vxs({"vms", "--names", "--existing"}).out), ElementsAre("db", "web1"));
}

TEST_F(VxsVmTest, ActivityCountsCommitsInRange) {
  const auto intervals =
      lines(vxs({"--json", "top", "time", "--since=3", "--until=9", "--intervals=2"}).out);
  EXPECT_THAT(intervals, ElementsAre(HasSubstr(R"("commit_count":3,"first_seq":4,"last_seq":6)"),
                                     HasSubstr(R"("commit_count":3,"first_seq":7,"last_seq":9)")));
  EXPECT_THAT(vxs({"top", "time", "--intervals=1"}).out, HasSubstr(" 11  ####"));
  EXPECT_EQ(vxs({"top", "time", "--since=11"}).exit_code, 1);
  EXPECT_EQ(vxs({"top", "time", "--intervals=0"}).exit_code, 2);
}

TEST_F(VxsVmTest, VmPathResolvesToInstanceAtRevision) {
  EXPECT_EQ(value("web1:data/x"), "new\n");
  EXPECT_EQ(value("web1/2:data/x"), "new\n");
  EXPECT_EQ(value("web1 (dom2):data/x"), "new\n");
  EXPECT_EQ(value("dom1:data/x"), "other\n");
  EXPECT_EQ(value("db:data/x"), "other\n");
  EXPECT_EQ(value("web1:data/x", "3"), "old\n") << "web1 was dom1 at #3";
  EXPECT_THAT(value("nobody:data/x"), HasSubstr("cannot find VM 'nobody'"));
  EXPECT_EQ(vxs({"path", "web1:name"}).out, "local/domain/~0xx/2/name\n");
  EXPECT_THAT(vxs({"blame", "web1:data"}).out, HasSubstr("web1 (dom2)"));
}

TEST_F(VxsVmTest, SeparatesInstancesWithSameNameOrDomid) {
  EXPECT_THAT(seqs({"web1:data"}), ElementsAre(9));
  EXPECT_THAT(seqs({"web1@3:"}), ElementsAre(5, 4, 3, 2));
  EXPECT_THAT(seqs({"web1@3:data/x"}), ElementsAre(5, 3));
  EXPECT_THAT(seqs({"--by", "web1"}), ElementsAre(11, 9));
  EXPECT_THAT(seqs({"--by", "web1/1"}), ElementsAre(3));
  EXPECT_THAT(seqs({"--by", "web1 (dom1)"}), ElementsAre(3));
  EXPECT_THAT(seqs({"--by", "dom1"}), ElementsAre(8, 3));
  EXPECT_THAT(seqs({"--by", "dom1@6"}), ElementsAre(8));
}

TEST_F(VxsVmTest, DestroyedVmDoesNotResolveToReusedDomid) {
  scenario.remove("/local/domain/2");  // 12
  create_vm(2, "other");               // 13
  flush();
  EXPECT_EQ(value("web1:name", "11"), "web1\n");
  EXPECT_THAT(value("web1:name"), HasSubstr("web1:name does not exist at revision now"));
  EXPECT_EQ(value("dom2:name"), "other\n");
  const test::VxsResult blame = vxs({"blame", "web1:name"});
  EXPECT_THAT(blame.err, HasSubstr("the VM has been destroyed; showing web1:name at #11"));
  EXPECT_THAT(blame.out, HasSubstr("name = web1"));
  EXPECT_THAT(vxs({"read", "web1:name"}).err, HasSubstr("use '--at 11' for its last state"));
  EXPECT_THAT(vxs({"path", "web1:name"}).err, HasSubstr("web1:name: the VM does not exist"));
  const test::VxsResult diff = vxs({"diff", "11", "now", "web1:name"});
  EXPECT_THAT(diff.out, HasSubstr("web1"));
  EXPECT_THAT(diff.out, Not(HasSubstr("other")));
  EXPECT_THAT(test::run_vxs({"--state-dir", scratch.path(), "quota", "web1"}).err,
              HasSubstr("web1: the VM no longer exists"));
}

TEST_F(VxsVmTest, TopCountsInstancesSeparatelyAndHonoursRange) {
  Seq before = 0;
  for (const Incarnation incarnation : {5U, 7U}) {
    create_vm(3, "test" + std::to_string(incarnation));
    scenario.state(store::DomainIntroduced{
        .domid = 3, .incarnation = incarnation, .connection = incarnation, .handle = {}});
    before = scenario.last_seq();
    for (Incarnation i = 0; i < 10 * incarnation; ++i) {
      scenario.write("/local/domain/3/x", std::to_string(i), 3).commit.origin.incarnation =
          incarnation;
    }
    scenario.remove("/local/domain/3");
    scenario.state(store::DomainRemoved{3});
  }
  flush();
  const std::string output = vxs({"--json", "top"}).out;
  EXPECT_THAT(
      output,
      HasSubstr(R"-("author":"test5 (dom3)","path":"/local/domain/3/x","change_count":50,)-"));
  EXPECT_THAT(
      output,
      HasSubstr(R"-("author":"test7 (dom3)","path":"/local/domain/3/x","change_count":70,)-"));
  EXPECT_THAT(
      vxs({"top", "--since", std::to_string(before + 10), "--until", std::to_string(before + 40)})
          .out,
      testing::StartsWith("30 changes"));
}

TEST_F(VxsVmTest, VmWithChangedUuidIsFoundByEitherUuid) {
  const std::string temporary_uuid = "a1000000-0000-0000-0000-000000000000";
  const std::string final_uuid = "A2000000-0000-0000-0000-000000000000";
  create_vm(3, "moved");
  scenario.state(
      store::DomainIntroduced{.domid = 3, .incarnation = 9, .connection = 9, .handle = {0xa1}});
  scenario.state(store::DomainDiscovered{.domid = 3, .incarnation = 9, .handle = {0xa2}});
  flush();
  const auto expect_found = [&] {
    const std::string listed = vxs({"vms", "moved"}).out;
    EXPECT_EQ(listed.find("moved (dom3)"), listed.rfind("moved (dom3)")) << listed;
    EXPECT_THAT(listed, HasSubstr("moved (dom3)"));
    for (const std::string& uuid : {temporary_uuid, final_uuid}) {
      EXPECT_EQ(vxs({"vms", uuid}).out, listed);
      EXPECT_THAT(vxs({"why", uuid}).out, HasSubstr("moved"));
      EXPECT_THAT(seqs({"--vm", uuid, "--op", "uuid-changed"}), ElementsAre(14));
    }
  };
  expect_found();
  scenario.remove("/local/domain/3");
  scenario.state(store::DomainRemoved{3});
  create_vm(3, "successor");
  flush();
  expect_found();
  EXPECT_EQ(vxs({"why", "a3000000-0000-0000-0000-000000000000"}).exit_code, 5);
}

TEST_F(VxsVmTest, DistinguishesNamesWithLongCommonPrefix) {
  const std::string prefix(40, 'v');  // Commit messages truncate names this long.
  create_vm(3, prefix + "-one");      // 12
  create_vm(4, prefix + "-two");      // 13
  flush();
  EXPECT_EQ(value(prefix + "-one:name"), prefix + "-one\n");
  EXPECT_EQ(value(prefix + "-two:name"), prefix + "-two\n");
  EXPECT_THAT(value(prefix + "-three:name"), HasSubstr("cannot find VM"));
  scenario.remove("/local/domain/3");  // 14
  flush();
  EXPECT_THAT(value(prefix + "-one:name"), HasSubstr("does not exist at revision"));
  EXPECT_THAT(seqs({"--by", prefix + "-two"}), ElementsAre());
  EXPECT_THAT(seqs({prefix + "-one:"}), ElementsAre(14, 12));
}

TEST_F(VxsVmTest, WhyEscapesGuestControlCharacters) {
  const std::string forged = "9\nall-is\twell";
  scenario.write("/local/domain/2/device/vif/0/state", forged, 2);
  flush();
  const test::VxsResult run = vxs({"why", "web1", "vif"});
  EXPECT_THAT(run.out, HasSubstr("9\\nall-is\\twell")) << run.err;
  EXPECT_THAT(run.out, Not(HasSubstr("\nall-is")));
}

TEST_F(VxsVmTest, WhyFindsVmCreatedInSquashedCommit) {
  writer->set_lag(600'000);
  constexpr DomId kToolstack = 7;  // Not dom0, whose changes are not squashed immediately.
  scenario.write("/a", "1", kToolstack);
  scenario.write("/local/domain/3/name", "proxy1", kToolstack);
  scenario.write("/local/domain/3/device/vif/0/state", "1", kToolstack);
  scenario.write("/a", "2", kToolstack);
  flush();
  ASSERT_THAT(log("-1 --format=%B"), HasSubstr("Squashed: "));
  EXPECT_THAT(vxs({"why", "proxy1"}).out, HasSubstr("proxy1 (dom3)")) << vxs({"why", "proxy1"}).err;
}

TEST_F(VxsVmTest, RemovalInTheSameSquashedCommitDoesNotEndTheNextVm) {
  writer->set_lag(600'000);
  constexpr DomId kToolstack = 7;
  scenario.write("/a", "1", kToolstack);
  scenario.remove("/local/domain/2", kToolstack);
  scenario.write("/local/domain/2/name", "next", kToolstack);
  scenario.write("/local/domain/2/data/x", "own", kToolstack);
  flush();
  ASSERT_THAT(log("-1 --format=%B"), HasSubstr("Squashed: 12..15"));
  writer->set_lag(0);
  scenario.write("/local/domain/2/data/x", "later");
  flush();
  EXPECT_EQ(value("next:data/x"), "later\n");
  EXPECT_THAT(seqs({"next"}), ElementsAre(16, 15, 14));
}

TEST_F(VxsVmTest, WhyAcceptsUnconnectedImplicitDevice) {
  scenario.write("/libxl/2/type", "hvm");
  scenario.write("/local/domain/2/device/vkbd/0/state", "1");
  flush();
  const test::VxsResult run = vxs({"why", "web1", "vkbd"});
  EXPECT_THAT(run.out, HasSubstr("guest can run without one")) << run.err;
  EXPECT_EQ(run.exit_code, 0);
}

TEST_F(VxsVmTest, LogFiltersByAuthorOperationValueAndPath) {
  EXPECT_THAT(seqs({"--by", "xl"}), ElementsAre(7, 6, 5, 4, 2));
  EXPECT_THAT(seqs({"--by", "vif-bridge"}), ElementsAre(10));
  EXPECT_THAT(seqs({"--by", "900"}), ElementsAre(10));
  EXPECT_THAT(seqs({"--by", "web1"}), ElementsAre(11, 9));
  EXPECT_THAT(seqs({"--op", "rm"}), ElementsAre(5));
  EXPECT_THAT(seqs({"--value", "xenbr7"}), ElementsAre(10));
  EXPECT_THAT(seqs({"--value", "xenbr7", "/local/domain/1"}), ElementsAre());
  EXPECT_THAT(seqs({"/local/domain/*/data/x"}), ElementsAre(9, 8, 5, 3));
  EXPECT_THAT(seqs({"/local/domain/*/device/**", "web1:data"}), ElementsAre(11, 10, 9, 5, 4));
  EXPECT_THAT(seqs({"web1:device/*/0/state"}), ElementsAre(11));
  EXPECT_THAT(seqs({"--since", "2", "--until", "4"}), ElementsAre(4, 3));
  EXPECT_EQ(vxs({"log", "a*"}).exit_code, 2);
  EXPECT_THAT(vxs({"log", "web9"}).err, HasSubstr("no VM or pin is named 'web9'"));
  EXPECT_THAT(vxs({"log", "web1/9", "data"}).err, HasSubstr("the name and domid 'web1/9'"));
}

TEST_F(VxsVmTest, LogSelectsClientsByParentUnitAndLogin) {
  set_origin(scenario.write("/a", "1"), "xl", 901,
             "login=1234 unit=cron.service pid=700 command=bash");  // 12
  set_origin(scenario.write("/a", "2"), "xenstore-write", 902,
             "unit=command=xl.service pid=700 command=bash");                // 13
  set_origin(scenario.write("/a", "3"), "qemu", 903, "pid=901 command=xl");  // 14
  flush();
  EXPECT_THAT(seqs({"--by", "bash"}), ElementsAre(13, 12));
  EXPECT_THAT(seqs({"--by", "cron.service"}), ElementsAre(12));
  EXPECT_THAT(seqs({"--by", "login=1234"}), ElementsAre(12));
  EXPECT_THAT(seqs({"--by", "xl", "/a"}), ElementsAre(12));
  EXPECT_THAT(seqs({"--by", "700"}), ElementsAre(13));
  EXPECT_THAT(seqs({"--by", "902"}), ElementsAre(13));
  EXPECT_THAT(seqs({"--by", "xl.service"}), ElementsAre());
}

TEST_F(VxsVmTest, LogFindsValueTruncatedInCommitMessage) {
  scenario.write("/tool/long", std::string(100, 'a') + "needle");
  std::vector<OwnedChange> changes;
  for (int i = 0; i < 100; ++i) {
    changes.push_back({ChangeKind::kCreate, "/many" + std::to_string(i),
                       i == 99 ? "hay needle" : "hay",
                       scenario.perms({{0, protocol::Access::kNone, 0}}), false});
  }
  scenario.commit(std::move(changes), CommitKind::kTransaction);
  flush();
  EXPECT_THAT(seqs({"--value", "needle"}), ElementsAre(13, 12));
}

TEST_F(VxsVmTest, TerminalLogIsCompactAndFoldsLongLines) {
  const auto terminal = [&](std::vector<std::string> arguments, const std::string& columns = "") {
    arguments.insert(arguments.begin(), {"--repository", repository, "log"});
    return test::run_vxs_on_terminal(arguments,
                                     {{"NO_COLOR", "1"}, {"TZ", "UTC"}, {"COLUMNS", columns}})
        .out;
  };
  EXPECT_EQ(terminal({"--since", "7"}),
            "2023-11-14\r\n"
            "22:13:22.750 #11 web1 (dom2)  vif0 frontend 4 Connected\r\n"
            "22:13:22.500 #10 vif-bridge   web1 (dom2) vif0 frontend bridge xenbr7\r\n"
            "22:13:22.250 #9  web1 (dom2)  create web1:data/x new\r\n"
            "22:13:22.000 #8  db (dom1)    create db:data/x other\r\n");
  EXPECT_THAT(terminal({"-n", "1", "--commits"}),
              HasSubstr(log("-1 --format=%h --abbrev=10").substr(0, 10)));
  EXPECT_THAT(terminal({"/local/domain/1"}), HasSubstr("xl           web1 (dom1) remove\r\n"));
  EXPECT_THAT(terminal({"--since", "10"}, "50"),
              HasSubstr("frontend 4\r\n               Connected\r\n"));
  EXPECT_THAT(vxs({"log"}).out, Not(HasSubstr("#11"))) << "pipes get the full format";
}

TEST_F(VxsVmTest, LogAcceptsVmOperand) {
  EXPECT_THAT(seqs({"web1"}), ElementsAre(11, 10, 9, 7));
  EXPECT_THAT(seqs({"web1/1"}), ElementsAre(5, 4, 3, 2));
  EXPECT_THAT(seqs({"web1@5^"}), ElementsAre(5, 4, 3, 2));
  EXPECT_THAT(seqs({"web1", "9..", "-1"}), ElementsAre(11));
  EXPECT_THAT(seqs({"web1", "db", "7.."}), ElementsAre(11, 10, 9, 8));
}

TEST_F(VxsVmTest, LogFindsNodesThatWereRemovedWithAnAncestor) {
  EXPECT_THAT(seqs({"--op", "rm", "web1/1:data/x"}), ElementsAre(5));
  EXPECT_THAT(seqs({"--op", "rm", "/local/domain/*/data/x"}), ElementsAre(5));
  EXPECT_THAT(seqs({"--op", "rm", "dom1:data/x", "/tool"}), ElementsAre(5));
  EXPECT_THAT(seqs({"--op", "rm", "dom1:data/never-existed"}), ElementsAre());
  scenario.remove("/local/domain");  // 12
  flush();
  EXPECT_THAT(seqs({"--op", "rm", "dom2"}), ElementsAre(12));
  EXPECT_THAT(seqs({"--op", "rm", "dom9"}), ElementsAre());
}

TEST_F(VxsVmTest, LogOfAPathListsAWriteOfTheSameValue) {
  scenario.write("/local/domain/2/data/x", "new");  // 12
  flush();
  EXPECT_THAT(seqs({"web1:data/x"}), ElementsAre(12, 9));
}

TEST_F(VxsVmTest, LogSelectsBothEndsOfADeviceAndItsErrors) {
  scenario.write("/local/domain/0/backend/vif/2/0/state", "4");         // 12
  scenario.write("/local/domain/0/backend/qdisk/2/51712/state", "4");   // 13
  scenario.write("/local/domain/2/error/device/vif/0/error", "22", 2);  // 14
  flush();
  for (const char* const device : {"vif0", "vif/0", "vif2.0", "eth0", "vif"})
    EXPECT_THAT(seqs({"web1", device}), ElementsAre(14, 12, 11, 10)) << device;
  EXPECT_THAT(seqs({"2", "xvda"}), ElementsAre(13));
  EXPECT_THAT(seqs({"web1/1", "vif", "0"}), ElementsAre(5, 4));
  EXPECT_THAT(vxs({"log", "web1", "vif1"}).err, HasSubstr("for device 'vif1'"));
  EXPECT_THAT(vxs({"log", "9"}).err, HasSubstr("of dom9; for those up to #9, use ..9"));
}

TEST_F(VxsVmTest, LogFindsADriverDomainEvenIfACommitListsTooFewRequests) {
  const auto perms = scenario.perms({{0, protocol::Access::kNone, 0}});
  const std::string listed = "/local/domain/1/backend/vif/2/1";
  const std::string unlisted = "/local/domain/9/backend/vif/2/5";
  scenario.write(listed, "");                         // 12
  scenario.write("/local/domain/9/backend/vif", "");  // 13
  scenario.write("/filler", "");                      // 14
  std::vector<OwnedChange> changes;
  for (int i = 0; i < 100; ++i)
    changes.push_back({ChangeKind::kCreate, "/filler/" + std::to_string(i), "", perms, false});
  changes.push_back({ChangeKind::kCreate, "/local/domain/9/backend/vif/2", "", perms, false});
  changes.push_back({ChangeKind::kCreate, unlisted, "", perms, false});
  changes.push_back({ChangeKind::kCreate, "/local/domain/2/device/vif/5", "", perms, false});
  changes.push_back(
      {ChangeKind::kCreate, "/local/domain/2/device/vif/5/backend", unlisted, perms, false});
  scenario.commit(changes, CommitKind::kTransaction);  // 15
  // Only a domain that has one of its backends can report errors for a VM.
  scenario.write("/local/domain/9/error/backend/vif/2/5/error", "22", 9);  // 16
  scenario.write("/local/domain/1/error/backend/vif/2/1/error", "22", 1);  // 17
  scenario.write("/local/domain/7/error/backend/vif/2/0/error", "22", 7);  // 18
  flush();
  EXPECT_THAT(seqs({"web1", "-n", "3"}), ElementsAre(17, 16, 15));

  // The guest cannot use up the search for its drivers.
  scenario.remove("/local/domain/2/device/vif/5", 2);
  for (int i = 0; i < 1100; ++i) {
    scenario.write("/local/domain/2/device/vif/0/x", "", 2);
    scenario.remove("/local/domain/2/device/vif/0/x", 2);
  }
  flush();
  EXPECT_THAT(seqs({"web1", "--by", "9"}), ElementsAre(16));
}

TEST_F(VxsVmTest, ByAcceptsEveryPrintedAuthorAndTopAgreesWithLog) {
  set_origin(scenario.write("/a", "1"), "a@b [\tc]", 5);
  OwnedRecord& remote = scenario.write("/a", "2");
  set_origin(remote, "xapi", 6);
  remote.commit.origin.host = "xen2";
  set_origin(scenario.write("/a", "3"), "", 0);
  flush();
  for (const char* const view : {"clients", "commands"}) {
    const auto rows = lines(vxs({"--json", "top", view}).out);
    EXPECT_GE(rows.size(), 7U);
    for (const std::string& line : rows) {
      const auto row = nlohmann::json::parse(line);
      EXPECT_EQ(seqs({"--by", row["author"].get<std::string>()}).size(), row["change_count"])
          << line;
    }
  }
  EXPECT_THAT(seqs({"--by", "vif-bridge[7…"}), ElementsAre(10));
  EXPECT_THAT(seqs({"--by", "web1 (d…"}), ElementsAre(11, 9, 3));
  EXPECT_THAT(seqs({"--by", "xl[813]"}), ElementsAre());
  EXPECT_THAT(seqs({"--by", "xapi@xen3"}), ElementsAre());
  EXPECT_THAT(vxs({"top"}).out, testing::StartsWith(std::to_string(seqs({}).size()) + " changes"));
  scenario.remove("/local/domain/1");
  flush();
  EXPECT_THAT(seqs({"--by", "db"}), ElementsAre(8)) << "a destroyed VM";
}

TEST_F(VxsVmTest, TopTakesTheFiltersOfLog) {
  EXPECT_THAT(vxs({"top", "paths", "web1", "vif0"}).out, testing::StartsWith("2 changes"));
  EXPECT_THAT(vxs({"top", "time", "--by", "xl", "--intervals=1"}).out, HasSubstr(" 5  ####"));
  EXPECT_EQ(lines(vxs({"--json", "top", "web1", "-1"}).out).size(), 1U);
  EXPECT_EQ(vxs({"top", "time", "-n", "5"}).exit_code, 2);
  EXPECT_THAT(test::run_vxs({"top", "requests", "web1"}).err,
              HasSubstr("cannot filter 'top requests'"));
}

TEST_F(VxsVmTest, AtSelectsThePastInEveryCommand) {
  EXPECT_EQ(vxs({"ls", "-f", "web1:data", "--at", "3"}).out, "/local/domain/1/data/x = \"old\"\n");
  EXPECT_THAT(vxs({"blame", "web1:data/x", "--at", "4"}).out, HasSubstr("x = old"));
  EXPECT_EQ(vxs({"vms", "--names", "--at", "5"}).out, "web1\n");
  for (const char* const argument : {"--at=4", "web1@4"}) {
    EXPECT_THAT(
        vxs({"vms", argument}).out,
        testing::AllOf(HasSubstr("web1 (dom1)"), Not(HasSubstr("db")), Not(HasSubstr("dom2"))));
  }
}

TEST_F(VxsVmTest, TimeOfDayRefersToTheLastDayOfACopy) {
  EXPECT_EQ(value("web1:data/x", "22:13:20.750Z"), "old\n");
  EXPECT_THAT(seqs({"--since", "22:13:22.500Z"}), ElementsAre(11, 10));
  EXPECT_THAT(seqs({"web1@22:13:20.750Z"}), ElementsAre(5, 4, 3, 2));
}

TEST_F(VxsVmTest, StatusDescribesACopy) {
  const test::VxsResult run = vxs({"status"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.out, HasSubstr("last change  #11 at 2023-11-14"));
  EXPECT_THAT(run.out, Not(HasSubstr("systemctl")));
}

TEST_F(VxsVmTest, RemovedCommandsNameTheirSuccessors) {
  EXPECT_THAT(vxs({"at", "3", "ls", "/"}).err,
              HasSubstr("unknown command 'at'; did you mean 'ls --at REV'"));
  EXPECT_THAT(vxs({"conflicts"}).err, HasSubstr("did you mean 'log --failed'"));
}

TEST_F(VxsVmTest, BlameAndLogShowTheSameAuthor) {
  EXPECT_THAT(vxs({"blame", "web1:device/vif/0/bridge"}).out, HasSubstr(" vif-bridge "));
  EXPECT_THAT(vxs({"log", "web1:device/vif/0/bridge"}).out, HasSubstr(" vif-bridge"));
}

TEST_F(VxsVmTest, LogListsTheKeysOfSmallCommitsAndMarksErrors) {
  const std::string backend = "/local/domain/0/backend/vif/2/0/";
  const std::string message = "/etc/xen/scripts/vif-bridge failed: could not find bridge vmnet7";
  const auto perms = scenario.perms({{0, protocol::Access::kNone, 0}});
  scenario.write(backend + "state", "2");
  set_origin(
      scenario.commit({{ChangeKind::kCreate, backend + "hotplug-error", message, perms, false},
                       {ChangeKind::kCreate, backend + "hotplug-status", "error", perms, false}},
                      CommitKind::kTransaction),
      "xenstore-write", 901, "pid=791 command=vif-bridge");
  flush();
  const std::string error = "hotplug-error=\"" + message + '"';
  EXPECT_EQ(vxs({"log", "--oneline", "-1"}).out,
            "#13 vif-bridge: web1 (dom2) vif0 backend " + error + ", hotplug-status=error\n");
  EXPECT_THAT(vxs({"--color=always", "log", "-1"}).out, HasSubstr("\x1b[31mvif0 backend"));
  const std::string terminal = test::run_vxs_on_terminal({"--repository", repository, "log", "-1"},
                                                         {{"NO_COLOR", "1"}, {"COLUMNS", "100"}})
                                   .out;
  EXPECT_THAT(terminal, HasSubstr("vif-bridge   ERROR web1 (dom2) vif0 backend\r\n"));
  EXPECT_THAT(terminal, HasSubstr("  " + error + "\r\n"));
  EXPECT_THAT(seqs({"--grep", "vmnet[0-9]$"}), ElementsAre(13)) << "truncated in the message";
}

}  // namespace
}  // namespace vxs::history_test
