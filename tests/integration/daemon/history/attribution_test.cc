// Tests that a commit identifies the script that ran xenstore-write, and not only xenstore-write
// itself.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/history/git_tool.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

using history_test::git;
using support::eventually;

class Attribution : public ::testing::Test {
 protected:
  std::string trailer(const std::string& name, const std::string& path) {
    return git(daemon_.history_dir(), "log -1 --format='%(trailers:key=" + name +
                                          ",valueonly,separator=)' main -- '" + path + "'")
        .text;
  }
  bool wait_for_commit(const std::string& path) {
    support::WireClient client(daemon_.socket_path());
    return eventually([&] {
      support::request_history_publish(client);
      return git(daemon_.history_dir(), "cat-file -e main:" + path).status == 0;
    });
  }
  support::VxenstoredProcess daemon_;
};

TEST_F(Attribution, RecordsScriptThatStartedClient) {
  support::require_package("xenstore-utils", "command -v xenstore-write");
  const std::string script = daemon_.dir() + "/vif-bridge";
  std::ofstream(script) << "#!/bin/sh\nxenstore-write /hotplug-status connected\nexit 0\n";
  std::filesystem::permissions(script, std::filesystem::perms::owner_all);
  ASSERT_EQ(
      history_test::shell("XENSTORED_PATH='" + daemon_.socket_path() + "' '" + script + "'").status,
      0);
  ASSERT_TRUE(wait_for_commit("hotplug-status"));
  EXPECT_TRUE(trailer("Connection", "hotplug-status").ends_with(" command=xenstore-write\n"));
  const std::string started_by = trailer("Started-By", "hotplug-status");
  EXPECT_TRUE(started_by.ends_with(" command=vif-bridge\n") &&
              started_by.find("pid=") != std::string::npos)
      << started_by;
}

TEST_F(Attribution, ScriptIsTheAuthorOfEveryCommitOfATool) {
  // The daemon identifies a tool by the name of its process.
  std::string own_name;
  std::getline(std::ifstream("/proc/self/comm"), own_name);
  std::ofstream("/proc/self/comm") << "xenstore-write";
  support::WireClient client(daemon_.socket_path());
  EXPECT_EQ(support::write(client, "/first", "1"), "");
  EXPECT_EQ(support::write(client, "/second", "2"), "");
  std::ofstream("/proc/self/comm") << own_name;
  ASSERT_TRUE(wait_for_commit("second"));
  const std::string author = git(daemon_.history_dir(), "log -1 --format=%an main").text;
  EXPECT_TRUE(trailer("Started-By", "first").ends_with(" command=" + author)) << author;
}

TEST_F(Attribution, OnlyFirstCommitHasStartedByAndLaterCommitsReferToIt) {
  support::WireClient client(daemon_.socket_path());
  ASSERT_EQ(support::write(client, "/first", "1"), "");
  ASSERT_EQ(support::write(client, "/second", "2"), "");
  ASSERT_TRUE(wait_for_commit("second"));
  EXPECT_NE(trailer("Started-By", "first"), "\n");
  EXPECT_EQ(trailer("Started-By", "second"), "\n");
  const std::string seq = trailer("Seq", "first");
  EXPECT_NE(
      trailer("Connection", "second").find(" first=" + seq.substr(0, seq.size() - 1) + " command="),
      std::string::npos);
}

}  // namespace
}  // namespace vxs::daemon
