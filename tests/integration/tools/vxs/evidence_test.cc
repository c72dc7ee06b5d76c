// Tests how vxs shows refused requests, request counters, owned nodes and a VM's nodes outside its
// domain path.
#include <gmock/gmock.h>

#include <deque>
#include <nlohmann/json.hpp>

#include "store/history/format/refusal.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using testing::ContainsRegex;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

TEST(RefusalText, RoundTripsAndRejectsMalformedText) {
  using store::Refusal;
  const Refusal quota{"WRITE", "ENOSPC", "/a", "nodes", 60, 12};
  EXPECT_EQ(store::format_refusal(quota), "refused WRITE /a ENOSPC quota=nodes limit=60 ×12");
  for (const Refusal& refusal : {quota, Refusal{"INTRODUCE", "EACCES", "", "", 0, 1},
                                 Refusal{"A B", "E\n", "@x y ×2\\", "q=\xff", 1, 2}}) {
    EXPECT_EQ(store::parse_refusal(store::format_refusal(refusal)), refusal);
  }
  EXPECT_TRUE(store::parse_refusal("refused READ /a EACCES newer=field"));
  for (const char* text : {"released", "refused ", "refused READ", "refused READ /a",
                           "refused READ /a EACCES ×0", "refused READ /a ENOSPC limit=x"}) {
    EXPECT_FALSE(store::parse_refusal(text)) << text;
  }
}

class LiveEvidence : public testing::Test {
 protected:
  LiveEvidence() {
    // The daemon creates the repository in the background.
    EXPECT_TRUE(support::eventually([&] { return run({"log"}).exit_code == 0; }));
  }
  [[nodiscard]] VxsResult run(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  support::FakeGuest& start_guest(std::uint32_t domid, const std::string& name) {
    machine_.create_domain(domid);
    EXPECT_EQ(support::create_domain_path(dom0_, domid), "");
    support::write_or_throw(dom0_, "/local/domain/" + std::to_string(domid) + "/name", name);
    support::FakeGuest& guest = guests_.emplace_back(machine_.machine(), domid);
    EXPECT_EQ(dom0_.call(support::kIntroduce, guest.introduce_payload()).error(), "");
    return guest;
  }
  [[nodiscard]] std::string vxs(const std::vector<std::string>& arguments) const {
    VxsResult result;
    // vxs waits only briefly for a history that lags, and then warns.
    EXPECT_TRUE(support::eventually([&] {
      result = run(arguments);
      return result.err.find("recent changes may be missing") == std::string::npos;
    }));
    EXPECT_EQ(result.exit_code, 0) << result.err;
    return result.out;
  }
  [[nodiscard]] nlohmann::json first_object(std::vector<std::string> arguments) const {
    arguments.emplace_back("--json");
    return SampleTest::parse_json_lines(vxs(arguments)).at(0);
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess daemon_{
      {.args = {"--entry-nb", "60"}, .parent_dir = "/dev/shm", .machine = machine_.dir()}};
  support::WireClient dom0_{daemon_.socket_path()};
  std::deque<support::FakeGuest> guests_;
};

TEST_F(LiveEvidence, TopFindsGuestThatReadsInLoop) {
  EXPECT_EQ(support::read(start_guest(1, "quiet"), "name"), "quiet");
  support::FakeGuest& busy = start_guest(2, "busy");
  for (int i = 0; i < 2000; ++i) ASSERT_EQ(support::read(busy, "name"), "busy");
  const std::string output = vxs({"top"});
  EXPECT_THAT(SampleTest::lines(output).at(2),
              ContainsRegex(" 2000 +0 +0  busy \\(dom2\\) +/local/domain/2/name$"));
  EXPECT_THAT(output, HasSubstr("CHANGES"));
  EXPECT_EQ(first_object({"top"})["requests"], 2000);
  EXPECT_EQ(first_object({"quota", "busy"})["requests"], 2000);
  EXPECT_EQ(first_object({"top", "clients"})["schema"], "top/v1");
  EXPECT_THAT(vxs({"--repository", daemon_.history_dir(), "top"}), Not(HasSubstr("REQUESTS")));
}

TEST_F(LiveEvidence, DeniedWriteIsInLogAndSurvivesRestart) {
  support::FakeGuest& guest = start_guest(1, "win");
  const std::string path = "/local/domain/1/control/shutdown";
  support::write_or_throw(dom0_, path, "poweroff");
  ASSERT_EQ(dom0_.call(support::kSetPerms, support::zstrings({path, "n0", "r1"})).error(), "");
  for (int i = 0; i < 50; ++i) ASSERT_EQ(support::write(guest, "control/shutdown", ""), "EACCES");
  const auto recorded = [&] {
    int count = 0;
    for (const auto& entry : SampleTest::parse_json_lines(vxs({"--json", "log", "--op=refused"}))) {
      if (entry.contains("refusal")) count += entry["refusal"]["count"].get<int>();
    }
    return count;
  };
  EXPECT_TRUE(support::eventually([&] { return recorded() == 50; }));
  EXPECT_THAT(vxs({"metrics"}), HasSubstr("\nvxenstored_refused_requests_total 50\n"));
  daemon_.restart();
  EXPECT_EQ(recorded(), 50);
  EXPECT_THAT(
      vxs({"log", "--vm", "win"}),
      HasSubstr("win (dom1): WRITE win:control/shutdown refused: permission denied (EACCES)\n"));
  (void)vxs({"fsck"});
}

TEST_F(LiveEvidence, LogNotesDenialJustBeforeGrant) {
  support::FakeGuest& guest = start_guest(1, "app");
  support::write_or_throw(dom0_, "/tool/port", "7");
  ASSERT_EQ(support::write(guest, "/tool/port", ""), "EACCES");
  const auto perms = support::zstrings({"/tool/port", "n0", "b1"});
  ASSERT_EQ(dom0_.call(support::kSetPerms, perms).error(), "");
  EXPECT_THAT(vxs({"log", "--races"}), HasSubstr("granted the permission"));
}

TEST_F(LiveEvidence, TopAndLogAgreeOnSuspicionsInSquashedCommits) {
  support::FakeGuest& guest = start_guest(1, "app");
  for (int i = 1; i <= 700; ++i) {
    (void)support::write(guest, "data/x", std::to_string(i));
    if (i % 50 == 0) support::write_or_throw(dom0_, "/local/domain/1/data/x", "host");
  }
  const auto entries = SampleTest::parse_json_lines(vxs({"--json", "log", "--races"}));
  EXPECT_LE(entries.size(), 27U) << "the number of changes of writer";
  EXPECT_EQ(first_object({"top", "conflicts"})["suspicion_count"], entries.size());
}

TEST_F(LiveEvidence, QuotaShowsWhichSubtreeFillsDriverDomain) {
  support::FakeGuest& netvm = start_guest(1, "netvm");
  for (int domid = 100; domid < 156; ++domid) {
    support::write_or_throw(dom0_, "/local/domain/1/backend/vif/" + std::to_string(domid), "");
  }
  // A node that the guest may read but does not own is not counted.
  support::write_or_throw(dom0_, "/local/domain/1/backend/vif/foreign", "");
  const auto perms = support::zstrings({"/local/domain/1/backend/vif/foreign", "n0", "r1"});
  ASSERT_EQ(dom0_.call(support::kSetPerms, perms).error(), "");
  (void)start_guest(2, "app");
  ASSERT_EQ(support::write(netvm, "backend/vif/2/0/feature-sg", "1"), "ENOSPC");
  const std::string refusal =
      "WRITE /local/domain/1/backend/vif/2/0/feature-sg refused: "
      "'nodes' quota of 60 exceeded (ENOSPC)\n";
  const std::string output = vxs({"quota", "netvm"});
  EXPECT_THAT(output, HasSubstr("57 nodes in backend/vif (56 children)\n    3 nodes elsewhere\n"));
  EXPECT_THAT(output, HasSubstr(refusal));
  EXPECT_THAT(vxs({"quota"}), HasSubstr("57 nodes in backend/vif"));
  EXPECT_THAT(vxs({"quota", "app"}), Not(HasSubstr("Recent refusals")));
  EXPECT_THAT(vxs({"log", "--vm", "app"}), HasSubstr("netvm (dom1): " + refusal));
}

TEST_F(LiveEvidence, ShowExplainsDenialAndUnfiredWatch) {
  support::FakeGuest& guest = start_guest(1, "app");
  ASSERT_EQ(
      start_guest(2, "watcher").call(support::kWatch, support::zstrings({"/tool", "t"})).error(),
      "");
  support::write_or_throw(dom0_, "/tool/port", "7");
  const auto change = first_object({"show", "HEAD"});
  EXPECT_EQ(change["watches"]["denied"].size(), 1U);
  EXPECT_THAT(vxs({"show", "HEAD"}), HasSubstr("/tool  no permission to read /tool/port"));
  support::write_or_throw(dom0_, "/tool/port", "8");
  for (const char* path : {"/tool/port", "/tool/port/missing"}) {
    ASSERT_EQ(support::write(guest, path, ""), "EACCES");
    const auto denial = first_object({"show", "HEAD"})["details"]["denial"];
    EXPECT_EQ(denial["path"], "/tool/port");
    EXPECT_EQ(denial["set_seq"], change["seq"]);
    EXPECT_THAT(vxs({"show", "HEAD"}), HasSubstr("had the permissions n0"));
  }
}

TEST_F(LiveEvidence, OmittedRefusalsAreCountedBeforeTheRelease) {
  support::FakeGuest& guest = start_guest(1, "app");
  for (int i = 0; i < 50; ++i) ASSERT_EQ(support::write(guest, "/tool", ""), "EACCES");
  ASSERT_EQ(dom0_.call(support::kRelease, support::zstrings({"1"})).error(), "");
  EXPECT_THAT(run({"log", "--op", "refused", "--vm", "app"}).err,
              HasSubstr("at least 47 refused requests were omitted"));
  EXPECT_THAT(run({"status"}).out, HasSubstr("47 refused requests omitted"));
}

class RecordedEvidence : public history_test::HistoryFixture {
 protected:
  static constexpr const char* kUuid = "11111111-2222-4333-8444-555555555555";

  void create_vm(DomId domid, const std::string& name, const std::string& uuid) {
    const std::string domain_path = "/local/domain/" + std::to_string(domid);
    scenario.write(domain_path + "/name", name);
    scenario.write(domain_path + "/vm", "/vm/" + uuid);
  }
  std::string vxs(std::vector<std::string> arguments) {
    flush();
    arguments.insert(arguments.begin(), {"--repository", repository});
    const VxsResult run = run_vxs(arguments);
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return run.out;
  }
  /// Returns the values "v1", "v2", ... in the output of `vxs log --vm`, oldest first.
  std::string logged_values(const std::string& vm) {
    std::string values;
    for (const std::string& line : SampleTest::lines(vxs({"log", "-r", "--vm", vm}))) {
      for (const char digit : std::string("123456789")) {
        if (line.find(std::string(" v") + digit) != std::string::npos) values += digit;
      }
    }
    return values;
  }
  void expect_vm_filter_follows_uuid() {
    const std::string uuid = kUuid;
    const std::string other = "2" + uuid.substr(1);
    create_vm(1, "web", uuid);
    create_vm(11, "other", other);
    scenario.write("/local/domain/12/name", "web-dm");
    scenario.write("/vm/" + uuid + "/rtc/timeoffset", "v1");
    scenario.write("/xapi/" + uuid + "/private/vif/0/bridge", "v2");
    scenario.write("/xenops/domain/1/device/vif/0/id", "v3");
    scenario.write("/local/domain/0/device-model/1/state", "v4");
    scenario.write("/local/domain/12/device-model/1/state", "v5");
    scenario.write("/xapi/" + other + "/private/vif/0/bridge", "v6");
    scenario.write("/xenops/domain/11/device/vif/0/id", "v7");
    scenario.write("/local/domain/0/device-model/11/state", "v8");
    scenario.remove("/local/domain/1");
    create_vm(2, "web", uuid);  // The VM has rebooted.
    scenario.write("/vm/" + uuid + "/x", "v9");
    EXPECT_EQ(logged_values("1"), "12345");
    EXPECT_EQ(logged_values("web/1"), "12345");
    EXPECT_EQ(logged_values("other"), "678");
    EXPECT_EQ(logged_values(uuid), "9");
  }
};

TEST_F(RecordedEvidence, LogOfVmIncludesToolstackNodes) { expect_vm_filter_follows_uuid(); }

TEST_F(RecordedEvidence, LogOfVmIncludesCleanUpButNotSuccessors) {
  const std::string uuid = kUuid;
  create_vm(1, "web", uuid);                   // 1, 2
  scenario.write("/xapi/" + uuid + "/a", "");  // 3
  scenario.write("/xenops/domain/1/a", "");    // 4
  scenario.remove("/local/domain/1");          // 5
  scenario.remove("/xapi/" + uuid);            // 6
  scenario.remove("/xenops/domain/1");         // 7
  create_vm(2, "web", uuid);                   // 8, 9
  scenario.write("/xapi/" + uuid + "/a", "");  // 10
  scenario.remove("/xapi/" + uuid);            // 11
  create_vm(1, "db", "2" + uuid.substr(1));    // 12, 13
  scenario.write("/xenops/domain/1/a", "");    // 14
  EXPECT_THAT(SampleTest::seqs(vxs({"log", "-r", "web/1"})),
              ElementsAre("1", "2", "3", "4", "5", "6", "7"));
  EXPECT_THAT(SampleTest::seqs(vxs({"log", "-r", "db"})), ElementsAre("12", "13", "14"));
}

TEST_F(RecordedEvidence, RefusalIsCommitWithoutChanges) {
  create_vm(1, "web", kUuid);
  scenario.state(store::RequestRefused{.domid = 1,
                                       .incarnation = 7,
                                       .request = "WATCH",
                                       .error = "ENOSPC",
                                       .path = "/a",
                                       .quota = "watches",
                                       .limit = 128});
  EXPECT_THAT(SampleTest::seqs(vxs({"log", "--by", "web", "--grep", "watches"})), ElementsAre("3"));
  EXPECT_THAT(SampleTest::seqs(vxs({"log", "/local"})), ElementsAre("2", "1"));
  EXPECT_THAT(vxs({"show", "HEAD"}), HasSubstr("quota=watches"));
  EXPECT_EQ(log("-1 --format='%s|%(trailers:key=Domain,key=Incarnation,separator=|)' --stat main"),
            "web (dom1): refused WATCH /a ENOSPC quota=watches limit=128|Domain: 1|"
            "Incarnation: 7\n");
}

}  // namespace
}  // namespace vxs::test
