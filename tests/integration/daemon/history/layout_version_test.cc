// The daemon refuses a history in an unknown layout but keeps serving Xenstore.
#include <gmock/gmock.h>

#include <filesystem>

#include "tests/support/eventually.hh"
#include "tests/support/history/unknown_layout.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

namespace fs = std::filesystem;

void expect_unknown_layout_is_refused(bool journal_survives) {
  support::VxenstoredProcess daemon;
  ASSERT_TRUE(daemon.terminate());
  fs::remove_all(daemon.history_dir());
  if (!journal_survives) fs::remove_all(daemon.journal_dir());
  ASSERT_NO_FATAL_FAILURE(history_test::make_layout3_repository(daemon.history_dir()));
  const std::string before = history_test::list_files(daemon.history_dir());

  daemon.restart();
  support::WireClient client(daemon.socket_path());
  EXPECT_EQ(support::write(client, "/a", "1"), "");
  EXPECT_EQ(support::read(client, "/a"), "1");
  EXPECT_TRUE(support::eventually([&] {
    return daemon.output().find("unsupported history layout version 3") != std::string::npos;
  })) << daemon.output();
  ASSERT_TRUE(daemon.terminate());
  EXPECT_EQ(history_test::list_files(daemon.history_dir()), before);

  // Following the advice in the message starts a new history.
  fs::rename(daemon.history_dir(), daemon.dir() + "/old.git");
  daemon.restart();
  support::WireClient next(daemon.socket_path());
  EXPECT_TRUE(support::eventually([&] {
    support::request_history_publish(next);
    return history_test::git(daemon.history_dir(), "show main:a").text == "1\n";
  })) << daemon.output();
}

TEST(LayoutVersion, DaemonServesAndLeavesVersion3Unchanged) {
  expect_unknown_layout_is_refused(true);
}

TEST(LayoutVersion, DaemonDoesNotRecoverFromVersion3) { expect_unknown_layout_is_refused(false); }

}  // namespace
}  // namespace vxs::daemon
