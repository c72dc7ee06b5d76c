// Tests of the vxs commands that need a running daemon: wait, watches, restore and report.
#include <gmock/gmock.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <future>
#include <nlohmann/json.hpp>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::read;
using support::write;
using support::zstrings;
using testing::HasSubstr;
using testing::Not;

class LiveTest : public testing::Test {
 protected:
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  [[nodiscard]] std::future<VxsResult> start(const std::vector<std::string>& arguments) const {
    return std::async(std::launch::async, [this, arguments] { return vxs(arguments); });
  }
  /// Waits until a client has a watch on `path`.
  void await_watch(const std::string& path) const {
    EXPECT_TRUE(support::eventually([&] { return vxs({"watches", path}).exit_code == 0; }));
  }
  /// Waits until `path` has `value` in the history.
  void await_history(const std::string& path, const std::string& value) const {
    EXPECT_TRUE(support::eventually([&] { return vxs({"read", path}).out == value + "\n"; }));
  }
  [[nodiscard]] std::string head_seq() const {
    return std::to_string(SampleTest::parse_json_lines(vxs({"--json", "log", "-n", "1"}).out)
                              .at(0)["seq"]
                              .get<std::uint64_t>());
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
  support::WireClient client_{daemon_.socket_path()};
};

TEST_F(LiveTest, WaitReturnsWhenNodeHasValue) {
  ASSERT_EQ(write(client_, "/local/domain/7/name", "web1"), "");
  const std::string state = "/local/domain/7/device/vif/0/state";
  ASSERT_EQ(write(client_, state, "1"), "");
  auto waiting = start({"wait", "web1:device/vif/0/state = 4", "--timeout", "60s"});
  await_watch(state);
  ASSERT_EQ(write(client_, state, "2"), "");
  ASSERT_EQ(write(client_, state, "4"), "");
  const VxsResult outcome = waiting.get();
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_EQ(outcome.out, state + " = 4\n");
}

TEST_F(LiveTest, WaitAcceptsVmThatDoesNotExistYet) {
  auto waiting = start({"--json", "wait", "web2:data/ready"});
  await_watch("/local/domain");
  ASSERT_EQ(write(client_, "/local/domain/8/name", "web2"), "");
  ASSERT_EQ(write(client_, "/local/domain/8/data/ready", "1"), "");
  const VxsResult outcome = waiting.get();
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_EQ(SampleTest::parse_json_lines(outcome.out).at(0)["path"], "/local/domain/8/data/ready");
}

TEST_F(LiveTest, WaitTimesOut) {
  ASSERT_EQ(write(client_, "/tool/x", "1"), "");
  VxsResult outcome;
  // On a loaded machine, the timeout can expire before the daemon's first reply. Retry if vxs
  // reports that.
  (void)support::eventually([&] {
    outcome = vxs({"wait", "/tool/x = 2", "--timeout", "1s"});
    EXPECT_EQ(outcome.exit_code, 1);
    return outcome.err.find("the daemon is not responding") == std::string::npos;
  });
  EXPECT_THAT(outcome.err,
              HasSubstr("timed out after 1s waiting for '/tool/x = 2': currently /tool/x = 1"));
  EXPECT_EQ(vxs({"wait", "/tool/x != 2"}).exit_code, 0);
  EXPECT_EQ(vxs({"wait", "!/tool/y"}).exit_code, 0);
  EXPECT_EQ(vxs({"wait", "web1@22:35:x"}).exit_code, 2);
  EXPECT_EQ(vxs({"wait", "/tool/x", "--timeout", "soon"}).exit_code, 2);
}

TEST_F(LiveTest, WatchesListsClientsAndEventCounts) {
  EXPECT_EQ(vxs({"watches", "/tool/x"}).exit_code, 1);
  for (int i = 0; i < 200; ++i) {
    const std::string token = "token " + std::to_string(i) + std::string(40, 'x');
    ASSERT_FALSE(client_.call(support::kWatch, zstrings({"/tool", token})).is_error());
  }
  ASSERT_EQ(write(client_, "/tool/x", "1"), "");
  const auto watches = SampleTest::parse_json_lines(vxs({"--json", "watches", "/tool/x"}).out);
  ASSERT_EQ(watches.size(), 200U) << "the list spans several replies";
  EXPECT_EQ(watches[0]["path"], "/tool");
  EXPECT_EQ(watches[0]["triggers_on"], "change");
  EXPECT_EQ(watches[0]["pid"], getpid());
  EXPECT_EQ(watches[0]["delivered"], 400);
  EXPECT_THAT(vxs({"watches", "/tool/x"}).out,
              testing::MatchesRegex(
                  "CLIENT +FROM +PATH\n.* /tool\n\nEvents[^\n]*\n[^\n]*: 400 delivered[^\n]*\n"));
  EXPECT_EQ(SampleTest::parse_json_lines(vxs({"--json", "watches", "/"}).out).at(0)["triggers_on"],
            "removal");
}

TEST_F(LiveTest, RestoreRefusesNodesChangedByOtherClients) {
  ASSERT_EQ(write(client_, "/tool/a", "1"), "");
  ASSERT_EQ(write(client_, "/tool/b", "1"), "");
  await_history("/tool/b", "1");
  const std::string revision = head_seq();
  ASSERT_EQ(write(client_, "/tool/a", "2"), "");
  await_history("/tool/a", "2");
  // `vxs restore` undoes the changes of whichever client made the first change after the revision.
  VxsResult outcome = vxs({"restore", "/tool/a", "--at", revision, "--apply"});
  EXPECT_EQ(outcome.exit_code, 0) << outcome.out << outcome.err;
  EXPECT_EQ(read(client_, "/tool/a"), "1");
  await_history("/tool/a", "1");

  ASSERT_EQ(write(client_, "/tool/a", "3"), "");
  await_history("/tool/a", "3");
  const std::string later_revision = head_seq();
  ASSERT_EQ(write(client_, "/tool/b", "4"), "");
  await_history("/tool/b", "4");
  const std::string value_before_dry_run = read(client_, "/tool/b");
  EXPECT_THAT(vxs({"restore", "/tool/b", "--at", later_revision, "--dry-run"}).err,
              HasSubstr("dry run"));
  EXPECT_EQ(read(client_, "/tool/b"), value_before_dry_run);
  // Make vxs the first writer after the revision. The test's next write then counts as a change by
  // another client.
  outcome = vxs({"restore", "/tool/b", "--at", later_revision, "--apply"});
  EXPECT_EQ(read(client_, "/tool/b"), "1") << outcome.out << outcome.err;
  await_history("/tool/b", "1");
  ASSERT_EQ(write(client_, "/tool/b", "5"), "");
  await_history("/tool/b", "5");
  const std::string path = "/tool/b";
  const std::string before = std::to_string(
      SampleTest::parse_json_lines(vxs({"--json", "log", "--by", "vxs", "-n", "1", path}).out)
          .at(0)["seq"]
          .get<std::uint64_t>() -
      1);
  outcome = vxs({"restore", path, "--at", before, "--apply"});
  EXPECT_EQ(outcome.exit_code, 1);
  EXPECT_THAT(outcome.out, HasSubstr("refused: "));
  EXPECT_EQ(read(client_, path), "5");
  EXPECT_EQ(vxs({"restore", path, "--at", before, "--apply", "--force"}).exit_code, 0);
  EXPECT_EQ(read(client_, path), "4");
}

// Regression test: `vxs restore` did not check which client had removed a node. The test removes
// the node's parent, because a commit lists only the root of a removed subtree.
TEST_F(LiveTest, Bug_RestoreRefusesNodesRemovedByOtherClients) {
  ASSERT_EQ(write(client_, "/tool/a/b", "1"), "");
  await_history("/tool/a/b", "1");
  const std::string revision = head_seq();
  ASSERT_EQ(write(client_, "/tool/a/b", "2"), "");
  await_history("/tool/a/b", "2");
  const std::string remove_command =
      "XENSTORED_PATH=" + daemon_.socket_path() + " xenstore-rm /tool/a";
  ASSERT_EQ(std::system(remove_command.c_str()), 0);
  EXPECT_TRUE(support::eventually([&] { return vxs({"ls", "/tool/a"}).exit_code != 0; }));
  const VxsResult outcome = vxs({"restore", "/tool/a", "--at", revision, "--apply"});
  EXPECT_EQ(outcome.exit_code, 1) << outcome.out;
  EXPECT_THAT(outcome.out, HasSubstr("removed the node later, in #"));
  EXPECT_EQ(read(client_, "/tool/a/b"), "ENOENT");
}

// Regression test: `vxs restore` overwrote another client's recent write that had not reached the
// history yet.
TEST_F(LiveTest, Bug_RestoreDoesNotOverwriteChangesNotYetInHistory) {
  ASSERT_EQ(write(client_, "/tool/a", "1"), "");
  await_history("/tool/a", "1");
  const std::string revision = head_seq();
  ASSERT_EQ(write(client_, "/tool/a", "2"), "");
  await_history("/tool/a", "2");
  const std::string write_command =
      "XENSTORED_PATH=" + daemon_.socket_path() + " xenstore-write /tool/a 3";
  ASSERT_EQ(std::system(write_command.c_str()), 0);
  const VxsResult outcome = vxs({"restore", "/tool/a", "--at", revision, "--apply"});
  EXPECT_EQ(outcome.exit_code, 1) << outcome.out;
  EXPECT_THAT(outcome.out, HasSubstr("refused: "));
  EXPECT_EQ(read(client_, "/tool/a"), "3");
}

TEST_F(LiveTest, RestoreRefusesForeignHistory) {
  ASSERT_EQ(write(client_, "/tool/a", "1"), "");
  await_history("/tool/a", "1");
  const support::TempDir dir;
  const std::string copy = dir.path() + "/history.git";
  copy_from_daemon(daemon_, daemon_.history_dir(), copy);
  ASSERT_FALSE(client_.call(support::kRm, zstrings({"/tool/a"})).is_error());
  const VxsResult outcome =
      vxs({"--repository", copy, "restore", "/tool/a", "--at", "now", "--apply"});
  EXPECT_EQ(outcome.exit_code, 1);
  EXPECT_THAT(outcome.err, HasSubstr("use --force to restore from another history"));
  EXPECT_EQ(read(client_, "/tool/a"), "ENOENT");
}

TEST_F(LiveTest, RestoreRefusesDeviceNodes) {
  const std::string state = "/local/domain/7/device/vif/0/state";
  ASSERT_EQ(write(client_, state, "1"), "");
  await_history(state, "1");
  const std::string revision = head_seq();
  ASSERT_EQ(write(client_, state, "4"), "");
  await_history(state, "4");
  const VxsResult outcome = vxs({"restore", state, "--at", revision, "--apply"});
  EXPECT_EQ(outcome.exit_code, 1);
  EXPECT_THAT(outcome.out, HasSubstr("refused: a driver uses this node"));
  EXPECT_EQ(read(client_, state), "4");
}

TEST_F(LiveTest, WaitAcceptsDoubleEquals) {
  ASSERT_EQ(write(client_, "/tool/x", "1"), "");
  EXPECT_EQ(vxs({"wait", "/tool/x == 1", "--timeout", "60s"}).exit_code, 0);
}

TEST_F(LiveTest, OutputFilesReplaceOnlyRegularFiles) {
  const std::string link = daemon_.dir() + "/link";
  std::filesystem::create_symlink("/dev/null", link);
  EXPECT_THAT(vxs({"export", link}).err, HasSubstr("not a regular file"));
  EXPECT_TRUE(std::filesystem::is_symlink(link));
  EXPECT_THAT(vxs({"export", "/nonexistent/x"}).err, HasSubstr("cannot write /nonexistent/x: "));
}

TEST_F(LiveTest, VmNamesThatResembleOtherArguments) {
  int domid = 0;
  for (const std::string name : {"main", "today", "a@b", "a:b", "a..b", "mail"}) {
    const std::string path = "/local/domain/" + std::to_string(++domid);
    ASSERT_EQ(write(client_, path + "/name", name), "");
    ASSERT_EQ(write(client_, path + "/data", "/local/domain/0"), "");
    await_history(path + "/name", name);
  }
  for (const std::string name : {"main", "today"}) {
    EXPECT_THAT(vxs({"log", name}).err, HasSubstr("use '--vm " + name + "' or '--until "));
  }
  for (const std::string name : {"a@b", "a:b", "a..b"}) {
    EXPECT_EQ(vxs({"log", name}).exit_code, 0) << name;
  }
  EXPECT_THAT(vxs({"why", "a@b"}).out, HasSubstr("(dom3)"));
  EXPECT_THAT(vxs({"blame", "mail"}).err, HasSubstr("did you mean 'mail:'?"));
  EXPECT_THAT(vxs({"diff", "HEAD", "HEAD", "mail"}).err, HasSubstr("did you mean 'mail:'?"));
  EXPECT_THAT(vxs({"restore", "mail", "--at", "HEAD"}).err, HasSubstr("did you mean 'mail:'?"));
  const VxsResult starts = vxs({"diff", "--starts", "mail", "main"});
  EXPECT_THAT(starts.out, HasSubstr("main (dom1)")) << starts.err;
  EXPECT_THAT(starts.out, Not(HasSubstr("/data")));
}

TEST_F(LiveTest, OnelineLogShowsHotplugErrorOfNewDevice) {
  const std::string backend = "/local/domain/0/backend/vif/7/0/";
  ASSERT_EQ(write(client_, "/local/domain/7/name", "web1"), "");
  const std::string script = "XENSTORED_PATH=" + daemon_.socket_path() + " xenstore-write " +
                             backend + "frontend /local/domain/7/device/vif/0 " + backend +
                             "state 1 " + backend + "hotplug-status error";
  ASSERT_EQ(std::system(script.c_str()), 0);
  await_history(backend + "state", "1");
  EXPECT_THAT(vxs({"log", "--oneline", "-n", "1"}).out, HasSubstr("hotplug-status=error"));
}

}  // namespace
}  // namespace vxs::test
