// Tests that `vxs restore` neither gives the nodes of one VM to another nor repeats a request.
#include <gmock/gmock.h>

#include <csignal>
#include <string>
#include <vector>

#include "daemon/client/status.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::eventually;
using support::zstrings;
using testing::HasSubstr;

class RestoreTest : public testing::Test {
 protected:
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  void put(const std::string& path, const std::string& value) {
    ASSERT_EQ(support::write(client_, path, value), "");
  }
  client::Status status() {
    return client::parse_status(client_.call(support::kControl, zstrings({"vxs-status"})).payload);
  }
  /// Waits until the history is complete, and returns its newest sequence number.
  std::string sync() {
    EXPECT_TRUE(eventually([&] { return status().history_lag_records == 0; }));
    return std::to_string(status().history_seq.value_or(0));
  }
  void stop_history_process() {
    ASSERT_EQ(::kill(static_cast<pid_t>(status().history_pid.value()), SIGSTOP), 0);
  }
  void remove(const std::string& path) {
    ASSERT_EQ(client_.call(support::kRm, zstrings({path})).error(), "");
  }
  void start_vm(const std::string& name) {
    machine_.create_domain(5);
    put("/local/domain/5/name", name);
    const support::FakeGuest guest(machine_.machine(), 5);
    ASSERT_EQ(client_.call(support::kIntroduce, guest.introduce_payload()).error(), "");
  }
  /// Leaves the VM's nodes behind.
  void destroy_vm() {
    machine_.destroy(5);
    ASSERT_TRUE(eventually([&] {
      return client_.call(support::kIsDomainIntroduced, zstrings({"5"})).payload.starts_with('F');
    }));
  }
  void expect_refused(const std::string& path, const std::string& revision,
                      const std::string& reason) {
    const std::string before = support::read(client_, path);
    const VxsResult result = vxs({"restore", path, "--at", revision, "--apply"});
    EXPECT_EQ(result.exit_code, 1) << path << result.err;
    EXPECT_THAT(result.out, HasSubstr("refused: " + reason)) << path;
    EXPECT_EQ(support::read(client_, path), before) << path;
  }
  void expect_restored(const std::string& path, const std::string& revision,
                       const std::string& value) {
    const VxsResult result = vxs({"restore", path, "--at", revision, "--apply"});
    EXPECT_EQ(result.exit_code, 0) << result.out << result.err;
    EXPECT_EQ(support::read(client_, path), value);
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm", .machine = machine_.dir()}};
  support::WireClient client_{daemon_.socket_path()};
};

TEST_F(RestoreTest, RefusesEveryPathOfReusedDomid) {
  const std::vector<std::string> paths{"/local/domain/5/data/owner",
                                       "/local/domain/0/backend/vbd/5/768/params",
                                       "/local/domain/5/backend/vif/6/0/mac",
                                       "/local/domain/0/error/backend/vbd/5/768/error",
                                       "/local/domain/0/device-model/5/state",
                                       "/libxl/5/type",
                                       "/xenops/domain/5/owner"};
  start_vm("alice");
  for (const std::string& path : paths) put(path, "alice");
  put("/tool/5/owner", "alice");
  const std::string revision = sync();
  destroy_vm();
  for (const std::string& path : paths) remove(path);
  expect_refused(paths[0], revision, "the node belonged to alice (dom5), which has been destroyed");
  start_vm("bob");
  put(paths[0], "bob");
  put("/tool/5/owner", "bob");
  sync();
  for (const std::string& path : paths) {
    expect_refused(path, revision,
                   "the domid was reused: the node belonged to alice (dom5), and now belongs to a "
                   "later domain, bob (dom5)");
  }
  expect_restored("/tool/5/owner", revision, "alice");
}

TEST_F(RestoreTest, RefusesReusedDomidThatWasNeverIntroduced) {
  put("/local/domain/5/data/owner", "alice");
  const std::string revision = sync();
  remove("/local/domain/5");
  put("/local/domain/5/data/owner", "bob");
  sync();
  expect_refused("/local/domain/5/data/owner", revision, "the domid was reused");
}

TEST_F(RestoreTest, RefusesReuseThatIsNotInHistoryYet) {
  const std::string path = "/local/domain/5/data/owner";
  start_vm("alice");
  put(path, "alice");
  const std::string revision = sync();
  remove(path);
  sync();
  stop_history_process();
  destroy_vm();
  start_vm("bob");
  expect_refused(path, revision, "the domid may have been reused");
}

TEST_F(RestoreTest, RestoresRenamedVmWhoseDomainPathWasRecreated) {
  start_vm("alice");
  put("/local/domain/5/data/owner", "alice");
  const std::string revision = sync();
  remove("/local/domain/5");
  put("/local/domain/5/name", "renamed");
  sync();
  expect_restored("/local/domain/5/data/owner", revision, "alice");
}

TEST_F(RestoreTest, IgnoresDeadPermissionEntries) {
  start_vm("alice");
  put("/tool/a/b", "old");
  ASSERT_EQ(client_.call(support::kSetPerms, zstrings({"/tool/a/b", "n0", "b5"})).error(), "");
  const std::string while_alive = sync();
  destroy_vm();
  start_vm("bob");
  const std::string revision = sync();
  EXPECT_THAT(vxs({"ls", "-p", "/tool/a", "--at", while_alive}).out, HasSubstr("b5"));
  EXPECT_THAT(vxs({"ls", "-p", "/tool/a"}).out, HasSubstr("(n0)"));
  put("/tool/a/b", "new");
  sync();
  expect_restored("/tool/a/b", revision, "old");
  const std::string before_removal = sync();
  remove("/tool/a/b");
  sync();
  expect_restored("/tool/a/b", before_removal, "old");
  EXPECT_EQ(client_.call(support::kGetPerms, zstrings({"/tool/a/b"})).payload, zstrings({"n0"}));
}

TEST_F(RestoreTest, RefusesRequestsToVm) {
  const std::string home = "/local/domain/5/";
  const std::vector<std::string> paths{home + "control/shutdown", home + "control/sysrq",
                                       home + "memory/target", home + "cpu/1/availability",
                                       "/local/domain/0/device-model/5/command"};
  start_vm("web");
  for (const std::string& path : paths) put(path, "request");
  put(home + "control/feature-poweroff", "1");
  const std::string revision = sync();
  for (const std::string& path : paths) put(path, "");
  put(home + "control/feature-poweroff", "0");
  const std::string idle = sync();
  for (const std::string& path : paths) expect_refused(path, revision, "the node carries requests");
  remove(paths[0]);
  expect_refused(paths[0], revision, "the node carries requests");
  expect_restored(paths[0], idle, "");
  expect_restored(home + "control/feature-poweroff", revision, "1");
}

TEST_F(RestoreTest, ListsTheNodesThatItKeeps) {
  put("/tool/kept/old", "1");
  const std::string before = sync();
  put("/tool/kept/new/child", "1");
  sync();
  EXPECT_THAT(vxs({"restore", "/tool/kept", "--at", before, "--apply"}).err,
              testing::EndsWith(":\n    xenstore-rm /tool/kept/new\nnothing else to restore\n"));
  EXPECT_EQ(support::read(client_, "/tool/kept/new/child"), "1");
}

}  // namespace
}  // namespace vxs::test
