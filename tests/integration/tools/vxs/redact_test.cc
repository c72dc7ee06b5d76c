// Tests of `vxs redact` with the daemon, and of the scan that selects the epochs to delete.
#include <gmock/gmock.h>
#include <pty.h>
#include <unistd.h>

#include <filesystem>
#include <random>

#include "store/base/descriptor.hh"
#include "store/history/reader/secret_scan.hh"
#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::history_test {
namespace {

using store::reader::Exposure;
using testing::HasSubstr;

/// Searches every object and every file, without using the code under test.
bool repository_has_secret(const std::string& repository) {
  return git_ok(repository, "cat-file --batch-all-objects --batch").find("hunter2") !=
             std::string::npos ||
         shell("grep -rqsa hunter2 " + repository).status == 0;
}

class RedactCommandTest : public testing::Test {
 protected:
  [[nodiscard]] test::VxsResult vxs(const std::vector<std::string>& arguments) const {
    return test::run_vxs(arguments, environment_);
  }
  void put(const std::string& path, const std::string& value) const {
    support::WireClient client(daemon_.socket_path());
    ASSERT_EQ(support::write(client, path, value), "");
    // vxs waits for the history, once the daemon has created it.
    ASSERT_TRUE(support::eventually([&] { return vxs({"read", path}).exit_code == 0; }));
  }
  void pin_and_end_epoch(const std::string& name) const {
    ASSERT_EQ(vxs({"pin", "add", name}).exit_code, 0);
    ASSERT_THAT(vxs({"redact", "--yes", "/unused"}).out, HasSubstr("Deleted 0 epochs."));
  }
  [[nodiscard]] bool has_secret() const { return repository_has_secret(daemon_.history_dir()); }

  /// Runs `vxs redact /tool/x` on a terminal, and calls `answer` at each prompt.
  std::string redact_on_terminal(const std::function<std::string()>& answer) {
    int controller = -1, terminal = -1;
    EXPECT_EQ(::openpty(&controller, &terminal, nullptr, nullptr, nullptr), 0);
    const Descriptor close_controller(controller), close_terminal(terminal);
    support::Command command;
    command.argv = {"/bin/sh", "-c",
                    R"(exec <"$1" >"$1" 2>&1; "$0" redact /tool/x; echo "exit $?!")",
                    test::vxs_binary(), ::ttyname(terminal)};
    command.env = environment_;
    const support::ChildProcess child(command);
    std::string output;
    for (char c = 0; ::read(controller, &c, 1) == 1 && c != '!';) {
      if (!(output += c).ends_with("[y/N] ")) continue;
      const std::string line = answer() + '\n';
      EXPECT_EQ(::write(controller, line.data(), line.size()), std::ssize(line));
    }
    return output;
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
  std::map<std::string, std::string> environment_{{"XENSTORED_RUNDIR", daemon_.dir()},
                                                  {"XENSTORED_PATH", ""}};
};

TEST_F(RedactCommandTest, DeletesOnlyAffectedEpochsAndTheirCopies) {
  put("/tool/other", "early");
  pin_and_end_epoch("early");
  put("/tool/x", "hunter2");
  pin_and_end_epoch("written");
  put("/tool/other", "middle");
  pin_and_end_epoch("present");
  put("/tool/x", "");
  pin_and_end_epoch("erased");
  put("/tool/other", "late");
  pin_and_end_epoch("late");
  git_ok(daemon_.history_dir(),
         "pack-objects -q --all " + daemon_.history_dir() + "/objects/pack/pack </dev/null");

  const std::string preview = vxs({"redact", "--dry-run", "/tool/x"}).out;
  EXPECT_THAT(preview, HasSubstr("3 of 6 epochs"));
  EXPECT_THAT(preview, HasSubstr("will be lost: written, present, erased\nArchives and clones"));
  EXPECT_EQ(vxs({"redact", "/tool/x"}).exit_code, 2);
  ASSERT_TRUE(has_secret());

  const auto result = vxs({"redact", "--yes", "/tool/x"});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_FALSE(has_secret());
  for (const std::string pin : {"early", "late"})
    EXPECT_EQ(vxs({"read", "--at", pin, "/tool/other"}).out, pin + '\n');
  EXPECT_EQ(fsck_errors(daemon_.history_dir()), "");
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("no problems found"));
  EXPECT_THAT(vxs({"redact", "--yes", "/tool/x"}).out, HasSubstr("Deleted 0 epochs."));
}

TEST_F(RedactCommandTest, SaysThatAPathExcludesItsChildren) {
  put("/tool/db/login", "hunter2");
  EXPECT_THAT(vxs({"redact", "--dry-run", "/"}).out, HasSubstr("specify '/**'"));
  EXPECT_THAT(vxs({"redact", "--yes", "/tool/db"}).out, HasSubstr("specify '/tool/db/**'"));
  ASSERT_TRUE(has_secret());
  EXPECT_THAT(vxs({"redact", "--yes", "/tool/db/**"}).out, testing::Not(HasSubstr("nodes below")));
  EXPECT_FALSE(has_secret());
}

TEST_F(RedactCommandTest, AsksAgainBeforeDeletingMoreAndCanBeRepeated) {
  put("/tool/other", "1");
  EXPECT_THAT(redact_on_terminal([] { return ""; }), HasSubstr("nothing was changed\r\nexit 1"));
  int prompts = 0;
  const std::string output = redact_on_terminal([&] {
    put("/tool/x", "hunter2");
    return ++prompts == 1 ? "y" : "n";
  });
  EXPECT_EQ(prompts, 2);
  EXPECT_THAT(output, HasSubstr("nothing was deleted\r\nexit 1"));
  EXPECT_TRUE(has_secret());
  daemon_.kill9();
  daemon_.restart();
  EXPECT_THAT(redact_on_terminal([] { return "y"; }),
              testing::ContainsRegex("Deleted 1 epoch.*exit 0"));
  EXPECT_FALSE(has_secret());
}

TEST_F(RedactCommandTest, RefusesRepositoryThatDaemonDoesNotWrite) {
  put("/tool/x", "hunter2");
  const std::string copy = daemon_.dir() + "/copy.git";
  ASSERT_TRUE(daemon_.terminate());
  std::filesystem::copy(daemon_.history_dir(), copy, std::filesystem::copy_options::recursive);
  daemon_.restart();
  EXPECT_THAT(vxs({"--repository", copy, "redact", "--yes", "/tool/x"}).err,
              HasSubstr("the running daemon writes"));
  EXPECT_TRUE(has_secret());
}

class SecretScanTest : public HistoryFixture {
 protected:
  SecretScanTest() {
    for (const char* path : {"/tool/other", "/tool/x", "/tool/params"}) scenario.write(path, "");
    flush();
  }
  std::vector<store::Epoch> epochs() {
    store::RepositoryFiles files(*env, repository, false);
    return store::read_epochs(files).value();
  }
  Exposure scan_current_epoch(const std::string& rule = "/tool/x") {
    flush();
    return store::reader::SecretScanner(repository, store::Redaction({rule}))
        .scan(epochs().back())
        .value();
  }
  static OwnedChange set(std::string path, std::string value) {
    return {.path = std::move(path), .value = std::move(value), .perms = {}};
  }
  /// Commits a transaction whose message does not list `changes`.
  void commit_unlisted(std::vector<OwnedChange> changes) {
    for (std::size_t i = 0; i < store::kMaxRequests; ++i)
      changes.insert(changes.begin(), set("/tool/other", std::to_string(i)));
    scenario.commit(std::move(changes), store::CommitKind::kTransaction);
  }
  /// Ends the epoch by size, so that the commit of `change` is the first of the next one.
  void start_epoch_with(const std::function<void()>& change) {
    adjust_options = [](store::HistoryOptions& options) { options.max_size = 1U << 20U; };
    reopen();
    std::mt19937 random(1);
    std::string value(4000, 0);
    for (int i = 0; i < 12; ++i) {
      std::ranges::generate(value, [&random] { return static_cast<char>(random()); });
      scenario.write("/tool/other", value);
    }
    change();
    flush();
    ASSERT_EQ(epochs().size(), 2U);
    ASSERT_TRUE(writer->drop_epochs({1}));
    ASSERT_TRUE(repository_has_secret(repository));
  }
};

TEST_F(SecretScanTest, FindsUnreachableCommit) {
  const std::string head = git_ok(repository, "rev-parse main").substr(0, 40);
  scenario.write("/tool/x", "hunter2");
  flush();
  git_ok(repository, "update-ref refs/heads/main " + head);
  EXPECT_EQ(scan_current_epoch(), Exposure::kCertain);
}

TEST_F(SecretScanTest, FindsFailedTransaction) {
  scenario.conflict({set("/tool/x", "hunter2")}, 0, scenario.last_seq(), "/tool/x", 0);
  EXPECT_EQ(scan_current_epoch(), Exposure::kCertain);
  EXPECT_EQ(scan_current_epoch("/tool/y"), Exposure::kNone);
}

TEST_F(SecretScanTest, FindsUnlistedRequests) {
  commit_unlisted({set("/tool/params", "harmless")});
  EXPECT_EQ(scan_current_epoch(), Exposure::kNone);
  commit_unlisted({set("/tool/x", "hunter2"), set("/tool/x", "")});
  EXPECT_EQ(scan_current_epoch(), Exposure::kNone);
  EXPECT_FALSE(repository_has_secret(repository));
  commit_unlisted({set("/tool/x", "hunter2")});
  EXPECT_EQ(scan_current_epoch(), Exposure::kCertain);
}

TEST_F(SecretScanTest, FindsCredentialsBeyondTruncation) {
  const std::string target = "rbd:" + std::string(60, 'a');
  scenario.write("/tool/params", target);
  EXPECT_EQ(scan_current_epoch("credentials"), Exposure::kNone);
  scenario.commit({set("/tool/params", target + ":key=hunter2"), set("/tool/params", "")},
                  store::CommitKind::kTransaction);
  flush();
  EXPECT_FALSE(repository_has_secret(repository));
  scenario.commit({set("/tool/params", "iscsi://u%hunter2" + std::string(60, 'p') + "@h"),
                   set("/tool/params", "")},
                  store::CommitKind::kTransaction);
  EXPECT_EQ(scan_current_epoch("credentials"), Exposure::kPossible);
  scenario.write("/tool/params", target + ":key=hunter2");
  EXPECT_EQ(scan_current_epoch("credentials"), Exposure::kCertain);
}

TEST_F(SecretScanTest, FindsHashOfOmittedValue) {
  adjust_options = [](store::HistoryOptions& options) {
    options.guest_burst_bytes = options.guest_bytes_per_day = 1;
  };
  reopen();
  scenario.write("/tool/other", "exhausts the quota", 5);
  scenario.write("/tool/x", "hunter2", 5);
  flush();
  ASSERT_TRUE(writer->flush_aggregate(store::HistoryWriter::kShutdownTime));
  EXPECT_EQ(scan_current_epoch(), Exposure::kCertain);
  EXPECT_THAT(log("-1"), HasSubstr("<omitted> 7 bytes"));
}

TEST_F(SecretScanTest, FindsOldValueInBoundary) {
  scenario.write("/tool/x", "hunter2");
  start_epoch_with([this] { scenario.write("/tool/x", ""); });
  EXPECT_EQ(scan_current_epoch(), Exposure::kCertain);
}

TEST_F(SecretScanTest, FindsOldCredentialInBoundary) {
  scenario.write("/tool/params", "iscsi://u%hunter2" + std::string(60, 'p') + "@h");
  start_epoch_with([this] { scenario.write("/tool/params", ""); });
  EXPECT_EQ(scan_current_epoch("credentials"), Exposure::kPossible);
}

TEST_F(SecretScanTest, FindsNameOfVmThatBoundaryRemoves) {
  scenario.write("/local/domain/5/name", "hunter2");
  start_epoch_with([this] { scenario.remove("/local/domain/5"); });
  EXPECT_EQ(scan_current_epoch("/local/domain/*/name"), Exposure::kPossible);
  EXPECT_EQ(scan_current_epoch("/local/domain/6/name"), Exposure::kNone);
}

}  // namespace
}  // namespace vxs::history_test
