// Tests live updates that are refused or rolled back. The old binary must keep serving.
//
// IDs such as H4 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <map>

#include "daemon/supervisor/protocol/elf_note.hh"
#include "tests/integration/daemon/update/update_fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

using support::Frame;
using testing::HasSubstr;
using testing::Not;

/// A client with a committed write and an open transaction, both of which must survive.
struct Session {
  explicit Session(WireClient connected) : client(std::move(connected)) {
    (void)client.call(support::kWrite, zstrings({"/committed"}) + "1");
    tx = static_cast<std::uint32_t>(
        std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload));
    (void)client.call(support::kWrite, zstrings({"/pending"}) + "2", tx);
  }
  void expect_nothing_lost() {
    EXPECT_EQ(client.call(support::kRead, zstrings({"/committed"})).payload, "1");
    EXPECT_EQ(client.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "");
    EXPECT_EQ(client.call(support::kRead, zstrings({"/pending"})).payload, "2");
  }
  WireClient client;
  std::uint32_t tx = 0;
};

std::map<std::string, std::string> read_directory_files(const std::string& directory) {
  std::map<std::string, std::string> files;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    if (!entry.is_regular_file()) continue;
    files[entry.path()] = support::contents(entry.path());
  }
  return files;
}

class LiveUpdateRefused : public LiveUpdate {
 protected:
  explicit LiveUpdateRefused(std::vector<std::string> extra_args = {})
      : LiveUpdate(std::move(extra_args)) {}
  /// Runs an update whose new binary never becomes ready, and checks that it is rolled back.
  void expect_rollback(std::vector<std::string> args, const std::string& reason) {
    Session session(client());
    const pid_t before = daemon();
    const Result result = update(std::move(args));
    EXPECT_EQ(result.code, 3);
    EXPECT_THAT(result.output, HasSubstr("The update failed and was rolled back"));
    EXPECT_THAT(result.output, HasSubstr(reason));
    expect_old_binary_restarted(before);
    session.expect_nothing_lost();
  }
  /// Runs an update that must be refused without stopping the daemon.
  void expect_refusal(std::vector<std::string> args, const std::string& reason) {
    Session session(client());
    const pid_t before = daemon();
    const Result result = update(std::move(args));
    EXPECT_EQ(result.code, 3);
    EXPECT_THAT(result.output, HasSubstr(reason));
    EXPECT_EQ(daemon(), before);
    session.expect_nothing_lost();
  }
};

TEST_F(LiveUpdateRefused, H4_RejectsMissingOrNonExecutableFile) {
  expect_refusal({supervisor.dir() + "/missing"}, "File not accessible.");
  std::ofstream(supervisor.dir() + "/text") << "text\n";
  expect_refusal({supervisor.dir() + "/text"}, "File not executable.");
  expect_refusal({supervisor.dir()}, "File not executable.");
}

// Regression test: C xenstored exited after the handover, leaving the host's store empty.
TEST_F(LiveUpdateRefused, Bug_RejectsCXenstoredWithoutXen) {
  expect_refusal({support::xen_program("xenstored")}, "The daemon is running without Xen");
}

TEST_F(LiveUpdateRefused, H4_RejectsConcurrentSession) {
  WireClient other = client();
  ASSERT_EQ(other.call(support::kControl, zstrings({"live-update", "-f", dummy_binary()})).payload,
            std::string("OK\0", 3));
  expect_refusal({dummy_binary()}, "live-update session already active.");
}

// Regression test: a binary that failed after taking over was restarted indefinitely.
TEST_F(LiveUpdateRefused, Bug_H5_RollsBackIfBinaryExitsBeforeServing) {
  for (const std::string when : {"immediately", "inherited", "taken-over"}) {
    SCOPED_TRACE(when);
    set_dummy_mode(when + " exit 7");
    expect_rollback({dummy_binary()}, "the new binary exited with status 7");
    set_dummy_mode(when + " exit 0");
    expect_rollback({dummy_binary()}, "the new binary exited with status 0");
    set_dummy_mode(when + " signal 9");
    expect_rollback({dummy_binary()}, "the new binary was killed by signal 9");
  }
}

// When the new binary fails, the update marker already holds "OK" and the binary's first record is
// in the journal.
TEST_F(LiveUpdateRefused, Bug_H5_RollsBackIfVxenstoredFailsAfterTakeover) {
  // The pid file is written only when the daemon can serve, so a FIFO there causes a late failure.
  const std::string fifo_path = supervisor.dir() + "/fifo";
  ASSERT_EQ(::mkfifo(fifo_path.c_str(), 0600), 0);
  expect_rollback({"-c",
                   "--xen off --state-dir " + supervisor.state_dir() + " --journal-dir " +
                       supervisor.journal_dir() + " --pid-file " + fifo_path,
                   copy_vxenstored("next")},
                  "the new binary exited with status 1.");
}

// With an incompatible version, clients would lose their connections or the new daemon would lose
// the state that it cannot read.
TEST_F(LiveUpdateRefused, H5_RejectsIncompatibleVersions) {
  using Note = process::ElfNote;
  const auto copy_with = [&](const std::string& name, const std::function<void(Note&)>& change) {
    const std::string path = copy_vxenstored(name);
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    std::string program(64 * 1024, '\0');  // the daemon searches only this far for the note
    file.read(program.data(), std::ssize(program));
    const std::string note_header("\x0b\0\0\0\x14\0\0\0\1\0\0\0vxenstored\0\0", 24);
    const std::size_t pos = program.find(note_header);
    EXPECT_NE(pos, std::string::npos);
    Note note;
    std::memcpy(&note, program.data() + pos + note_header.size(), sizeof note);
    change(note);
    file.seekp(static_cast<std::streamoff>(pos + note_header.size()));
    file.write(reinterpret_cast<const char*>(&note), sizeof note);
    return path;
  };
  expect_refusal({copy_with("old-state", [](Note& note) { --note.state_format; })},
                 "The file is an older vxenstored: it supports state format");
  expect_refusal({copy_with("old-protocol", [](Note& note) { --note.protocol; })},
                 "The file uses supervisor protocol version 2");
  expect_refusal(
      {copy_with("older", [](Note& note) { --note.session_area; })},
      "The file is an older vxenstored that cannot restore the running daemon's connections.");
  expect_refusal(
      {copy_with("newer", [](Note& note) { note.oldest_session_area = ++note.session_area; })},
      "The file is a newer vxenstored that cannot restore the running daemon's connections.");
}

TEST_F(LiveUpdateRefused, H5_RollsBackTruncatedBinary) {
  const std::string truncated = copy_vxenstored("truncated");
  std::filesystem::resize_file(truncated, 256 * 1024);  // keeps the ELF note and part of the code
  expect_rollback({truncated}, "the new binary ");
}

TEST_F(LiveUpdateRefused, H5_RollsBackIfJournalDiffers) {
  expect_rollback({"-c",
                   "--xen off --state-dir " + supervisor.state_dir() + " --journal-dir " +
                       supervisor.dir() + "/other",
                   copy_vxenstored("next")},
                  "recovered the state at #0");
}

TEST_F(LiveUpdateRefused, H5_RollsBackOnInvalidOptions) {
  expect_rollback({"-c", "--nonsense", copy_vxenstored("next")},
                  "the new binary exited with status 1: ");
}

// The two journals have the same number of records but produce different trees.
TEST_F(LiveUpdateRefused, H5_RollsBackIfTreeDiffersAtSameSeq) {
  support::VxenstoredOptions options;
  options.parent_dir = support::scratch_parent();
  support::VxenstoredProcess other(options);
  const auto seq = [](WireClient& client) { return test::status_number(client, "seq"); };
  WireClient live_client = client();
  WireClient other_client(other.socket_path());
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(write(live_client, "/value", "one"), "");
    ASSERT_EQ(write(other_client, "/value", "two"), "");
  }
  while (seq(live_client) < seq(other_client)) ASSERT_EQ(write(live_client, "/value", "one"), "");
  while (seq(other_client) < seq(live_client)) ASSERT_EQ(write(other_client, "/value", "two"), "");
  other.kill9();
  const auto journal = read_directory_files(other.journal_dir());
  const pid_t before = daemon();
  const Result result = update(
      {"-c",
       "--xen off --state-dir " + supervisor.state_dir() + " --journal-dir " + other.journal_dir(),
       copy_vxenstored("next")});
  EXPECT_EQ(result.code, 3);
  EXPECT_THAT(result.output, HasSubstr("the recovered tree differs from the old daemon's"));
  expect_old_binary_restarted(before);
  EXPECT_EQ(read(live_client, "/value"), "one");
  EXPECT_TRUE(read_directory_files(other.journal_dir()) == journal)
      << "the new binary must not write before it takes over";
}

// Regression test: vxenstored passed oxenstored's compatibility check but then exited immediately,
// leaving the host without Xenstore.
TEST(Oxenstored, Bug_H13_HandsOverOnlyIfVxenstoredCanStart) {
  const support::TempDir dir(support::scratch_parent());
  auto oxenstored = support::StockDaemon::start_oxenstored(dir.path());
  WireClient client(oxenstored.socket_path());
  ASSERT_EQ(client.call(support::kWrite, zstrings({"/a"}) + "1").error(), "");
  const std::string vxenstored = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  UpdateCommand refused(dir.path(), {"-c", "--no-such-option", vxenstored});
  EXPECT_EQ(refused.wait(), 3);
  EXPECT_THAT(refused.output(), HasSubstr("exited with code 1"));
  EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "1");
  UpdateCommand accepted(dir.path(), {vxenstored});
  EXPECT_EQ(accepted.wait(), 0) << accepted.output();
  EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "1");
  oxenstored.process().signal(SIGTERM);
  EXPECT_TRUE(oxenstored.process().wait(support::kDefaultTimeout).has_value());
}

class LiveUpdateHangs : public LiveUpdateRefused {
 protected:
  LiveUpdateHangs() : LiveUpdateRefused({"-w", "update=2"}) {}
};

TEST_F(LiveUpdateHangs, Bug_H5_KillsHungBinary) {
  for (const std::string when : {"immediately", "inherited", "taken-over"}) {
    SCOPED_TRACE(when);
    set_dummy_mode(when + " hang");
    expect_rollback({dummy_binary()}, "the new binary was not ready in time");
  }
}

}  // namespace
}  // namespace vxs::test
