// Checks that commit subjects describe changes in terms of VMs and devices where the paths allow
// it.
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

using store::ChangeKind;
using store::CommitKind;

const std::string kDomainPath = "/local/domain/3";
const std::string kFrontend = "/local/domain/3/device/vif/0";
const std::string kBackend = "/local/domain/0/backend/vif/3/0";

class SubjectTest : public HistoryFixture {
 protected:
  SubjectTest() {
    for (const char* path : {"/local/domain/0/backend", "/libxl", "/vm"}) scenario.write(path, "");
    flush();
  }
  OwnedChange create(const std::string& path, const std::string& value = "",
                     bool implicit = false) {
    return {ChangeKind::kCreate, path, value, scenario.perms({{0, protocol::Access::kNone, 0}}),
            implicit};
  }
  static OwnedRecord& set_process(OwnedRecord& record, std::string_view command,
                                  std::string_view started_by = {}) {
    record.commit.origin.pid = 812;
    record.commit.origin.command = command;
    record.commit.origin.started_by = started_by;
    return record;
  }
  void create_vm(const std::string& name) {
    set_process(scenario.commit({create(kDomainPath), create(kDomainPath + "/name", name),
                                 create(kDomainPath + "/device"), create("/libxl/3"),
                                 create("/vm/1a2b"), create("/vm/1a2b/uuid", "1a2b")},
                                CommitKind::kTransaction),
                "xl");
  }
  void add_vif() {
    set_process(scenario.commit({create(kDomainPath + "/device/vif", "", true), create(kFrontend),
                                 create(kFrontend + "/state", "1"),
                                 create("/local/domain/0/backend/vif", "", true),
                                 create("/local/domain/0/backend/vif/3", "", true),
                                 create(kBackend), create(kBackend + "/state", "1")},
                                CommitKind::kTransaction),
                "xl");
  }
  std::string author() {
    flush();
    return lines(log("-1 --format='%an <%ae>' main")).at(0);
  }
  std::string subject() {
    flush();
    return log("-1 --format=%s main");
  }
};

TEST_F(SubjectTest, DescribesVmLifecycle) {
  create_vm("web2");
  EXPECT_EQ(subject(), "xl: create web2 (dom3)\n");
  add_vif();
  EXPECT_EQ(subject(), "xl: add vif0 to web2 (dom3)\n");
  scenario.write(kBackend + "/state", "2");
  EXPECT_EQ(subject(), "dom0: set vif0 backend to InitWait on web2 (dom3)\n");
  set_process(scenario.write(kBackend + "/hotplug-status", "connected"), "xenstore-write",
              "unit=systemd-udevd.service pid=790 command=vif-bridge");
  EXPECT_EQ(subject(), "vif-bridge: set vif0 hotplug-status to connected on web2 (dom3)\n");
  set_process(scenario.write("/tool/x", "1"), "xenstore-write",
              "unit=command=xl.service pid=790 command=sh");
  EXPECT_EQ(subject(), "sh: create /tool/x 1\n") << "unit names are untrusted";
  scenario.write(kFrontend + "/state", "4", 3);
  EXPECT_EQ(subject(), "web2 (dom3): set vif0 frontend to Connected\n");
  set_process(scenario.write(kFrontend + "/state", "5"), "xl");
  EXPECT_EQ(subject(), "xl: set vif0 frontend to Closing on web2 (dom3)\n");
  scenario.write(kDomainPath + "/data/ready", "1", 3);
  EXPECT_EQ(subject(), "web2 (dom3): create data/ready 1\n");
  set_process(scenario.commit({{ChangeKind::kRemove, kFrontend, "", {}, false},
                               {ChangeKind::kRemove, kBackend, "", {}, false}},
                              CommitKind::kTransaction),
              "xl");
  EXPECT_EQ(subject(), "xl: remove vif0 from web2 (dom3)\n");
  set_process(scenario.remove(kDomainPath), "xl");
  EXPECT_EQ(subject(), "xl: remove web2 (dom3)\n");
  set_process(scenario.remove("/libxl/3"), "xl");
  EXPECT_EQ(subject(), "xl: rm /libxl/3\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(SubjectTest, ChangeOfAMediumHasNoOtherChanges) {
  const std::string drive = "/local/domain/0/backend/qdisk/3/5632";
  create_vm("web2");
  for (const std::string& path :
       {drive + "/params", drive + "/type", drive + "/mode", kBackend + "/type"})
    scenario.write(path, "old");
  const auto subject_with = [&](const std::string& other) {
    const std::string value = std::to_string(scenario.last_seq());
    set_process(scenario.commit({{ChangeKind::kWrite, drive + "/params", value, {}, false},
                                 {ChangeKind::kWrite, other, value, {}, false}},
                                CommitKind::kTransaction),
                "xl");
    return subject();
  };
  EXPECT_EQ(subject_with(drive + "/type"), "xl: change medium of hdc on web2 (dom3)\n");
  for (const std::string& other : {drive + "/mode", kBackend + "/type"})
    EXPECT_EQ(subject_with(other).find("medium"), std::string::npos) << other;
}

// tests/integration/races/recording_test.py checks the patterns against the real libxl.
TEST_F(SubjectTest, NamesToolstackOperationsUnlessAGuestImitatesThem) {
  const auto write = [](const std::string& path, const std::string& value) {
    return OwnedChange{ChangeKind::kWrite, path, value, {}, false};
  };
  const auto rm = [](const std::string& path) {
    return OwnedChange{ChangeKind::kRemove, path, "", {}, false};
  };
  const std::string& home = kDomainPath;
  const std::vector<std::pair<std::string, std::vector<OwnedChange>>> operations = {
      {"build",
       {create(home + "/store", "", true), create(home + "/store/ring-ref", "7"),
        create(home + "/domid", "3")}},
      {"set memory 1→2 on", {write(home + "/memory/target", "2"), create("/vm/1a2b/memory")}},
      {"set online vCPUs on",
       {write(home + "/cpu/0/availability", "online"),
        write(home + "/cpu/1/availability", "offline")}},
      {"rename from web to", {write(home + "/name", "web2"), create("/vm/1a2b/name", "web2")}},
      {"unplug vif0 from", {create(kBackend + "/online", "0"), write(kBackend + "/state", "5")}},
      {"force-unplug vif0 from",
       {rm(kFrontend), rm(home + "/device/vif"), write(kBackend + "/online", "0")}},
      {"remove vif0 from",
       {rm(kBackend), rm("/local/domain/0/backend/vif/3"), rm("/local/domain/0/backend/vif")}},
  };
  for (const DomId author : {DomId{0}, DomId{3}}) {
    create_vm("web");
    add_vif();
    for (const char* key : {"/memory/target", "/cpu/0/availability", "/cpu/1/availability"}) {
      scenario.write(home + key, "1");
    }
    for (const auto& [name, changes] : operations) {
      scenario.commit(changes, CommitKind::kTransaction, author, scenario.last_seq());
      const std::string expected = author == 0 ? "dom0: " + name + " web" : "(dom3): update ";
      const std::string actual = subject();
      EXPECT_NE(actual.find(expected), std::string::npos) << name << ": " << actual;
    }
    for (const char* path : {"/local/domain/3", "/libxl/3", "/vm/1a2b"}) scenario.remove(path);
  }
}

TEST_F(SubjectTest, NameOfAnOperationConcealsNoOtherChange) {
  create_vm("web2");
  add_vif();
  const auto subject_of = [&](const std::vector<OwnedChange>& changes, DomId author) {
    scenario.commit(changes, CommitKind::kTransaction, author, scenario.last_seq());
    return subject();
  };
  EXPECT_EQ(subject_of({create(kFrontend + "/feature-a"), create(kFrontend + "/ring-ref")}, 3),
            "web2 (dom3): publish vif0 frontend features\n");
  EXPECT_EQ(subject_of({create(kFrontend + "/feature-b"),
                        {ChangeKind::kWrite, kFrontend + "/state", "6", {}, false}},
                       3),
            "web2 (dom3): update 2 nodes of vif0 frontend\n");
  EXPECT_EQ(subject_of({{ChangeKind::kRemove, kFrontend, "", {}, false},
                        {ChangeKind::kRemove, "/local/domain/0/backend", "", {}, false}},
                       0),
            "dom0: update 2 nodes: backend, /local/domain/3/device/vif/0\n");
}

TEST_F(SubjectTest, SummarisesUnrelatedChangesByLargestGroups) {
  create_vm("web2");
  scenario.commit({create(kDomainPath + "/a"), create(kDomainPath + "/b"), create("/libxl/3/c"),
                   create("/vm/1a2b/d"), create("/vm/1a2b/e"), create("/tool")},
                  CommitKind::kTransaction);
  EXPECT_EQ(subject(), "dom0: update 3 nodes of web2 (dom3), 2 under /vm/1a2b, 1 elsewhere\n");
}

TEST_F(SubjectTest, IgnoresMisleadingVmNamesAndEscapesBytes) {
  create_vm("dom7");
  EXPECT_EQ(subject(), "xl: create dom3\n");
  scenario.write(kDomainPath + "/name", "a\x1b[2J\nSeq: 9");
  flush();
  add_vif();
  EXPECT_EQ(subject(), "xl: add vif0 to \"a\\x1b[2J\\nSeq: 9\" (dom3)\n");
  scenario.write(kDomainPath + "/name", "daemon");
  flush();
  scenario.write(kFrontend + "/state", "4", 3);
  EXPECT_EQ(subject(), "dom3: set vif0 frontend to Connected\n");
}

TEST_F(SubjectTest, MultiNodeCommitNamesTheVmAndTheDevice) {
  create_vm("web2");
  add_vif();
  const auto update = [&](const std::string& directory, const std::string& key, DomId domid) {
    scenario
        .commit({create(directory + '/' + key + '1'), create(directory + '/' + key + '2')},
                CommitKind::kTransaction)
        .commit.origin.domid = domid;
    return subject();
  };
  EXPECT_EQ(update(kBackend, "a", 0), "dom0: update 2 nodes of vif0 backend on web2 (dom3)\n");
  EXPECT_EQ(update(kFrontend, "a", 3), "web2 (dom3): update 2 nodes of vif0 frontend\n");
  EXPECT_EQ(update(kDomainPath, "a", 0),
            "dom0: update 2 nodes of web2 (dom3) under /local/domain/3\n");
  EXPECT_EQ(update(kDomainPath, "b", 3), "web2 (dom3): update 2 nodes under /local/domain/3\n");
}

TEST_F(SubjectTest, TruncatesLongGuestControlledNames) {
  create_vm("web2");
  scenario.write(kDomainPath + "/device/" + std::string(200, 'x') + "/" + std::string(300, 'y'),
                 "1");
  EXPECT_EQ(subject(), "dom0: add " + std::string(32, 'x') + "…/" + std::string(32, 'y') +
                           "… to web2 (dom3)\n");
}

// The VM name in a subject must not depend on when the writer was opened.
TEST_F(SubjectTest, UsesCurrentVmNameAfterRestartAndRename) {
  create_vm("web2");
  flush();
  reopen();
  set_process(scenario.remove(kDomainPath), "xl");
  EXPECT_EQ(subject(), "xl: remove web2 (dom3)\n");
  scenario.write(kDomainPath + "/name", "db1");
  flush();
  scenario.write(kDomainPath + "/x", "1", 3);
  EXPECT_EQ(subject(), "db1 (dom3): create x 1\n");
}

TEST_F(SubjectTest, AuthorIsTheProgramOrTheVm) {
  create_vm("xl");
  EXPECT_EQ(author(), "xl <dom0@testhost>");
  scenario.write(kDomainPath + "/x", "1", 3);
  EXPECT_EQ(author(), "xl (dom3) <dom3@testhost>");
  scenario.write("/tool/x", "1");
  EXPECT_EQ(author(), "dom0 <dom0@testhost>");
  set_process(scenario.write("/tool/x", "2"), "xenstore-write", "pid=790 command=vif-bridge");
  EXPECT_EQ(author(), "vif-bridge <dom0@testhost>");
  set_process(scenario.write("/tool/x", "3"), " a<b>\n");
  EXPECT_EQ(author(), R"(\x20a\x3cb\x3e\n <dom0@testhost>)");
  scenario.write(kDomainPath + "/name", "xl <dom0@testhost>");
  scenario.write(kDomainPath + "/x", "2", 3);
  EXPECT_EQ(author(), R"("xl \x3cdom0@testhost\x3e" (dom3) <dom3@testhost>)");
  EXPECT_EQ(log("--author='^xl <' --format=%s"), "xl: create xl (dom3)\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(SubjectTest, AuthorOmitsANameThatIsRedactedOrThatAGuestMayWrite) {
  using enum protocol::Access;
  create_vm("web2");
  const auto author_with = [&](std::initializer_list<protocol::PermEntry> entries) {
    scenario.set_perms(kDomainPath + "/name", scenario.perms(entries));
    scenario.write(kDomainPath + "/x", std::to_string(scenario.last_seq()), 3);
    return author();
  };
  EXPECT_EQ(author_with({{3, kNone, 0}}), "dom3 <dom3@testhost>");
  EXPECT_EQ(author_with({{0, kWrite, 0}}), "dom3 <dom3@testhost>");
  EXPECT_EQ(author_with({{0, kNone, 0}, {7, kWrite, 0}}), "dom3 <dom3@testhost>");
  EXPECT_EQ(author_with({{0, kNone, 0}, {3, kRead, 0}}), "web2 (dom3) <dom3@testhost>");
  writer->redact({"/local/domain/*/name"});
  scenario.write(kDomainPath + "/name", "customer");
  EXPECT_EQ(author_with({{0, kNone, 0}}), "dom3 <dom3@testhost>");
}

TEST_F(SubjectTest, SquashedCommitHasAnAuthorOnlyIfItsRecordsAgree) {
  scenario.time_step_us = 0;
  writer->set_lag(60'000'000);
  for (int i = 0; i < 210; ++i) set_process(scenario.write("/a", std::to_string(i)), "xl");
  EXPECT_EQ(author(), "xl <dom0@testhost>");
  ASSERT_GT(writer->stats().squashed, 0U);
  for (const char* command : {"xl", "qemu", "xl"})
    set_process(scenario.write("/a", command), command);
  EXPECT_EQ(author(), "vxenstored <vxenstored@testhost>");
}

TEST_F(SubjectTest, NamesADeviceOnlyIfTheToolstackAttachedTheBackend) {
  create_vm("web2");
  add_vif();
  scenario.write(kFrontend + "/backend", kBackend);
  const std::string forged = "/local/domain/7/backend/vif/3/0";
  const auto forge = [&] {
    scenario.write(forged + "/state", "5", 7);
    scenario.write(forged + "/state", "6", 7);
    scenario.commit({create(forged + "/a"), create(forged + "/b")}, CommitKind::kMerge, 7,
                    scenario.last_seq() - 1);
    scenario.remove(forged, 7);
  };
  forge();
  EXPECT_EQ(subject(), "dom7: rm backend/vif/3/0\n");
  scenario.conflict({create(forged), create(forged + "/a"), create("/b")}, 7, scenario.last_seq(),
                    "/b", 0);
  writer->set_lag(60'000'000);
  forge();
  flush();
  const std::string subjects = log("--all --author='<dom7@' --format=%s");
  EXPECT_EQ(subjects.find("dom3"), std::string::npos) << subjects;
  EXPECT_NE(subjects.find("squash"), std::string::npos) << subjects;

  writer->set_lag(0);
  scenario.write("/libxl/3/device/vbd/768/backend", "/local/domain/7/backend/qdisk/3/768");
  scenario.write("/local/domain/7/backend/qdisk/3/768/state", "2", 7);
  EXPECT_EQ(subject(), "dom7: set hda backend to InitWait on web2 (dom3)\n");
  scenario.remove(kFrontend, 3);
  EXPECT_EQ(subject(), "web2 (dom3): rm device/vif/0\n");
}

}  // namespace
}  // namespace vxs::history_test
