// Tests vxenstored-archive, the script that pushes a host's history to a Git server, with real
// daemons and stock git. Also verifies the systemd units for replication.
// tests/integration/daemon/history/followers_test.py covers histories that expire.
#include <gmock/gmock.h>
#include <unistd.h>

#include <fstream>
#include <regex>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::AllOf;
using testing::HasSubstr;

class Archive : public testing::Test {
 protected:
  // Runs the script for the host's own history, as the systemd unit does.
  CompletedProcess push(const VxenstoredProcess& host, const std::string& archive) {
    return run_program({"/usr/bin/env", "ARCHIVE=" + archive, "HISTORY=" + host.history_dir(),
                        required_env("VXS_SOURCE_DIR") + "/systemd/vxenstored-archive"});
  }
  static std::string git(const std::string& repository, std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"git", "--git-dir", repository});
    return run_program(arguments).out;
  }
  void create_server(const std::string& object_format) {
    ASSERT_EQ(run_program({"git", "init", "--bare", "--object-format=" + object_format,
                           "--initial-branch=main", server_})
                  .exit_code,
              0);
  }
  // Writes `value` to /a and waits until the change is in the history.
  static void write_and_wait(const VxenstoredProcess& host, const std::string& value) {
    WireClient client(host.socket_path());
    ASSERT_EQ(write(client, "/a", value), "");
    ASSERT_TRUE(eventually([&] {
      request_history_publish(client);
      return git(host.history_dir(), {"show", "main:a"}) == value + "\n";
    }));
  }

  TempDir dir_;
  const std::string server_ = dir_.path() + "/server.git", url_ = "file://" + server_;
};

TEST_F(Archive, PushesUnrelatedHistoryToNewBranch) {
  create_server("sha1");
  const VxenstoredProcess host, other;
  write_and_wait(host, "one");
  ASSERT_EQ(push(host, url_).err, "");
  write_and_wait(host, "two");
  ASSERT_EQ(push(host, url_).err, "");
  const std::string host_head = git(host.history_dir(), {"rev-parse", "main"});
  EXPECT_EQ(git(server_, {"rev-parse", "main"}), host_head);
  EXPECT_EQ(git(server_, {"fsck", "--strict"}), "");

  // A reinstalled host, or a second host with the same URL, must not overwrite the existing
  // history.
  write_and_wait(other, "three");
  const CompletedProcess first = push(other, url_);
  EXPECT_EQ(first.exit_code, 0);
  EXPECT_THAT(first.err, AllOf(HasSubstr("another history"), HasSubstr("new branch main-2")));
  write_and_wait(other, "four");
  EXPECT_EQ(push(other, url_).err, "");
  EXPECT_EQ(git(server_, {"rev-parse", "main"}), host_head);
  EXPECT_EQ(git(server_, {"for-each-ref", "--format=%(objectname)", "refs/heads/main-*"}),
            git(other.history_dir(), {"rev-parse", "main"}));
}

TEST_F(Archive, ReportsConfigurationAndConnectionErrors) {
  const VxenstoredProcess host;
  write_and_wait(host, "one");
  const auto expect_failure = [&](const std::string& archive, int exit_code, const char* message) {
    const CompletedProcess result = push(host, archive);
    EXPECT_EQ(result.exit_code, exit_code) << archive;
    EXPECT_THAT(result.err, HasSubstr(message)) << archive;
  };
  expect_failure("", 2, "no Git server is configured: set ARCHIVE=URL");
  expect_failure("host-a", 2, "invalid ARCHIVE 'host-a': expected");
  expect_failure("--upload-pack=x", 2, "invalid ARCHIVE '--upload-pack=x': expected");
  expect_failure("https://me:secret@archive/a.git", 2, "the URL contains a password");
  expect_failure(url_, 1, ("cannot list the refs of " + url_ + ": ").c_str());
  create_server("sha256");
  expect_failure(url_, 2, "the archive uses SHA-256, but the history uses SHA-1");
}

TEST(ReplicationUnits, PassSystemdVerifyAndUseValidCommands) {
  const TempDir dir;
  std::vector<std::string> verify{"/usr/bin/systemd-analyze", "verify", "--man=no"};
  const std::regex command("ExecStart=/usr/(?:sbin|lib/vxenstored)/([a-z-]+)( [a-z]+)?");
  for (const char* unit :
       {"vxenstored-archive.service", "vxenstored-archive.timer", "vxenstored-replicate.service",
        "vxenstored-replicate-wait.service", "vxenstored-ha.service"}) {
    const std::string text = support::contents(required_env("VXS_SOURCE_DIR") + "/systemd/" + unit);
    ASSERT_THAT(text, HasSubstr("Description=")) << unit;
    if (std::smatch match; std::regex_search(text, match, command) && match[2].matched) {
      const CompletedProcess help = run_program({match[1], match[2].str().substr(1), "--help"});
      EXPECT_EQ(help.exit_code, 0) << help.err;
    }
    // Replace the command, because systemd-analyze checks that the executable exists.
    std::ofstream(dir.path() + "/" + unit)
        << std::regex_replace(text, command, "ExecStart=/bin/true");
    verify.push_back(dir.path() + "/" + unit);
  }
  if (access(verify[0].c_str(), X_OK) != 0) support::missing_package("systemd");
  const CompletedProcess result = run_program(verify);
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_EQ(result.err, "");
}

}  // namespace
}  // namespace vxs::test
