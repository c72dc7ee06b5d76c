// Checks that commit subjects describe changes in terms of VMs and devices where the paths allow
// it.
#include "tests/store/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

using store::ChangeKind;
using store::CommitKind;

const std::string kHome = "/local/domain/3";
const std::string kFront = "/local/domain/3/device/vif/0";
const std::string kBack = "/local/domain/0/backend/vif/3/0";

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
  static OwnedRecord& by(OwnedRecord& record, std::string_view command,
                         std::string_view started_by = {}) {
    record.commit.origin.pid = 812;
    record.commit.origin.command = command;
    record.commit.origin.started_by = started_by;
    return record;
  }
  void create_vm(const std::string& name) {
    by(scenario.commit({create(kHome), create(kHome + "/name", name), create(kHome + "/device"),
                        create("/libxl/3"), create("/vm/1a2b"), create("/vm/1a2b/uuid", "1a2b")},
                       CommitKind::kTransaction),
       "xl");
  }
  void add_vif() {
    by(scenario.commit(
           {create(kHome + "/device/vif", "", true), create(kFront), create(kFront + "/state", "1"),
            create("/local/domain/0/backend/vif", "", true),
            create("/local/domain/0/backend/vif/3", "", true), create(kBack),
            create(kBack + "/state", "1")},
           CommitKind::kTransaction),
       "xl");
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
  scenario.write(kBack + "/state", "2");
  EXPECT_EQ(subject(), "dom0: set vif0 backend to InitWait on web2 (dom3)\n");
  by(scenario.write(kBack + "/hotplug-status", "connected"), "xenstore-write",
     "unit=systemd-udevd.service pid=790 command=vif-bridge");
  EXPECT_EQ(subject(), "vif-bridge: set vif0 hotplug-status to connected on web2 (dom3)\n");
  by(scenario.write("/tool/x", "1"), "xenstore-write",
     "unit=command=xl.service pid=790 command=sh");
  EXPECT_EQ(subject(), "sh: create /tool/x 1\n") << "unit names are untrusted";
  scenario.write(kFront + "/state", "4", 3);
  EXPECT_EQ(subject(), "web2 (dom3): set vif0 frontend to Connected\n");
  by(scenario.write(kFront + "/state", "5"), "xl");
  EXPECT_EQ(subject(), "xl: set vif0 frontend to Closing on web2 (dom3)\n");
  scenario.write(kHome + "/data/ready", "1", 3);
  EXPECT_EQ(subject(), "web2 (dom3): create data/ready 1\n");
  by(scenario.commit({{ChangeKind::kRemove, kFront, "", {}, false},
                      {ChangeKind::kRemove, kBack, "", {}, false}},
                     CommitKind::kTransaction),
     "xl");
  EXPECT_EQ(subject(), "xl: remove vif0 from web2 (dom3)\n");
  by(scenario.remove(kHome), "xl");
  EXPECT_EQ(subject(), "xl: remove web2 (dom3)\n");
  by(scenario.remove("/libxl/3"), "xl");
  EXPECT_EQ(subject(), "xl: rm /libxl/3\n");
  EXPECT_EQ(complaints(repository), "");
}

TEST_F(SubjectTest, SummarisesUnrelatedChangesByLargestGroups) {
  create_vm("web2");
  scenario.commit({create(kHome + "/a"), create(kHome + "/b"), create("/libxl/3/c"),
                   create("/vm/1a2b/d"), create("/vm/1a2b/e"), create("/tool")},
                  CommitKind::kTransaction);
  EXPECT_EQ(subject(), "dom0: update 3 nodes of web2 (dom3), 2 under /vm/1a2b, 1 elsewhere\n");
}

TEST_F(SubjectTest, IgnoresMisleadingVmNamesAndEscapesBytes) {
  create_vm("dom7");
  EXPECT_EQ(subject(), "xl: create dom3\n");
  scenario.write(kHome + "/name", "a\x1b[2J\nSeq: 9");
  flush();
  add_vif();
  EXPECT_EQ(subject(), "xl: add vif0 to \"a\\x1b[2J\\nSeq: 9\" (dom3)\n");
  scenario.write(kHome + "/name", "daemon");
  flush();
  scenario.write(kFront + "/state", "4", 3);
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
  EXPECT_EQ(update(kBack, "a", 0), "dom0: update 2 nodes of vif0 backend on web2 (dom3)\n");
  EXPECT_EQ(update(kFront, "a", 3), "web2 (dom3): update 2 nodes of vif0 frontend\n");
  EXPECT_EQ(update(kHome, "a", 0), "dom0: update 2 nodes of web2 (dom3) under /local/domain/3\n");
  EXPECT_EQ(update(kHome, "b", 3), "web2 (dom3): update 2 nodes under /local/domain/3\n");
}

TEST_F(SubjectTest, TruncatesLongGuestControlledNames) {
  create_vm("web2");
  scenario.write(kHome + "/device/" + std::string(200, 'x') + "/" + std::string(300, 'y'), "1", 3);
  EXPECT_EQ(subject(), "web2 (dom3): add " + std::string(32, 'x') + "…/" + std::string(32, 'y') +
                           "… to web2 (dom3)\n");
}

// The VM name in a subject must not depend on when the writer was opened.
TEST_F(SubjectTest, UsesCurrentVmNameAfterRestartAndRename) {
  create_vm("web2");
  flush();
  reopen();
  by(scenario.remove(kHome), "xl");
  EXPECT_EQ(subject(), "xl: remove web2 (dom3)\n");
  scenario.write(kHome + "/name", "db1");
  flush();
  scenario.write(kHome + "/x", "1", 3);
  EXPECT_EQ(subject(), "db1 (dom3): create x 1\n");
}

}  // namespace
}  // namespace vxs::history_test
