// Tests recovery after a kill or a clean shutdown, with the journal, checkpoints and history
// intact, damaged or missing.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include "tests/support/eventually.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

struct JournalSetup {
  std::string name;
  std::string parent_dir;
};

std::string try_write(WireClient& client, const std::string& path, const std::string& value,
                      std::uint32_t tx_id = 0) {
  return client.call(support::kWrite, zstrings({path}) + value, tx_id).error();
}
void assert_ok(const support::Frame& reply) { ASSERT_EQ(reply.error(), ""); }

std::uint64_t highest_generation(const StoreDump& dump) {
  std::uint64_t highest = 0;
  for (const auto& [path, node] : dump) highest = std::max(highest, node.generation);
  return highest;
}

void flip_byte(const fs::path& file, std::uint64_t offset) {
  std::fstream stream(file, std::ios::in | std::ios::out | std::ios::binary);
  stream.seekg(static_cast<std::streamoff>(offset));
  const int byte = stream.get();
  stream.seekp(static_cast<std::streamoff>(offset));
  stream.put(static_cast<char>(byte ^ 0x10));
  ASSERT_TRUE(stream.good()) << file;
}

std::vector<fs::path> files_with_prefix(const std::string& directory, const std::string& prefix) {
  std::vector<fs::path> files;
  for (const auto& entry : fs::directory_iterator(directory)) {
    if (entry.path().filename().string().starts_with(prefix)) files.push_back(entry.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

std::string read_file(const fs::path& file) {
  std::string bytes(fs::file_size(file), '\0');
  std::ifstream stream(file, std::ios::binary);
  stream.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  return bytes;
}

// Returns the offset of the last non-zero byte, which marks the end of the data in a segment.
std::uint64_t end_of_data(const fs::path& file) {
  const std::string bytes = read_file(file);
  return bytes.find_last_not_of('\0');
}

class Recovery : public testing::TestWithParam<JournalSetup> {
 protected:
  Recovery() : daemon_(options()) {}

  static VxenstoredOptions options() {
    VxenstoredOptions options;
    options.parent_dir = GetParam().parent_dir;
    return options;
  }

  WireClient client() { return WireClient(daemon_.socket_path()); }
  StoreDump dump() {
    auto conn = client();
    return dump_store(conn);
  }
  std::string log_since(std::size_t log_offset) { return daemon_.output().substr(log_offset); }
  // Waits for the message, because the daemon logs asynchronously.
  void expect_logged_since(std::size_t log_offset, const std::string& message) {
    const auto is_logged = [&] { return log_since(log_offset).find(message) != std::string::npos; };
    EXPECT_TRUE(support::eventually(is_logged)) << message << " not found in:\n"
                                                << log_since(log_offset);
  }

  // Runs a mixed workload under `root`: writes in unsorted order, removals, permission changes
  // (including a special node), a merged transaction and a conflicting one.
  void populate(const std::string& root) {
    auto conn = client();
    auto other = client();
    for (int i = 0; i < 40; ++i) {
      ASSERT_EQ(
          try_write(conn, root + "/dir" + std::to_string(i % 5) + "/k" + std::to_string(40 - i),
                    std::string(static_cast<std::size_t>(i * 7), static_cast<char>(i))),
          "");
    }
    assert_ok(conn.call(support::kRm, zstrings({root + "/dir3"})));
    assert_ok(conn.call(support::kRm, zstrings({root + "/dir1/k39"})));
    assert_ok(conn.call(support::kSetPerms, zstrings({root + "/dir2", "n5", "r7", "b9"})));
    assert_ok(conn.call(support::kSetPerms, zstrings({"@introduceDomain", "n0", "r3"})));
    assert_ok(conn.call(support::kMkdir, zstrings({root + "/dir2/node"})));
    for (const bool conflict : {false, true}) {
      const auto id = static_cast<std::uint32_t>(
          std::stoul(conn.call(support::kTransactionStart, zstrings({""})).payload));
      assert_ok(conn.call(support::kRead, zstrings({root + "/dir4/k1"}), id));
      ASSERT_EQ(try_write(conn, root + "/tx/a", "from the transaction", id), "");
      ASSERT_EQ(try_write(other, root + (conflict ? "/dir4/k1" : "/common"), "competing"), "");
      const auto end_reply = conn.call(support::kTransactionEnd, zstrings({"T"}), id);
      ASSERT_EQ(end_reply.error(), conflict ? "EAGAIN" : "");
    }
  }

  void wait_for_history_sync() {
    auto conn = client();
    ASSERT_TRUE(support::eventually([&] {
      return status_number(conn, "history-seq") >= status_number(conn, "seq");
    })) << "the history did not catch up:\n"
        << daemon_.output();
  }

  void expect_history_matches_store() {
    wait_for_history_sync();
    EXPECT_EQ(fsck(daemon_.history_dir()), "");
    EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump(), "/a/common"), "");
  }

  void expect_still_on_main(const std::string& commit) {
    EXPECT_TRUE(history_commits(daemon_.history_dir()).contains(commit)) << commit;
  }

  // Checks that a new write gets a generation above `min_generation` and reaches the history.
  void expect_writes_continue(std::uint64_t min_generation) {
    {
      auto conn = client();
      ASSERT_EQ(try_write(conn, "/a/common", "later"), "");
      EXPECT_GT(dump_store(conn, "/a/common").begin()->second.generation, min_generation);
    }
    expect_history_matches_store();
  }

  void stop_cleanly() {
    const auto status = daemon_.terminate();
    ASSERT_TRUE(status.has_value()) << daemon_.output();
    ASSERT_EQ(*status, 0) << daemon_.output();
  }

  VxenstoredProcess daemon_;
};

TEST_P(Recovery, AfterKill9_SameTreeAndGenerations) {
  populate("/a");
  wait_for_history_sync();
  const auto head = main_head(daemon_.history_dir());
  populate("/b");
  const auto before = dump();
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  expect_still_on_main(head);
}

TEST_P(Recovery, AfterCleanStop_SameTreeAndGenerations) {
  wait_for_history_sync();  // Ensures that `main` exists even if the shutdown times out waiting for
                            // the history.
  populate("/a");
  const auto before = dump();
  stop_cleanly();
  const auto head = main_head(daemon_.history_dir());
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  expect_still_on_main(head);
}

TEST_P(Recovery, AfterCleanStop_StoredWritesWereAcknowledged) {
  for (int i = 0; i < 6; ++i) {
    const std::string path = "/a/stop" + std::to_string(i);
    auto conn = client();
    conn.send(
        {.type = support::kWrite, .req_id = 1, .tx_id = 0, .payload = zstrings({path}) + "v"});
    // Delay: varies the moment of the stop.
    std::this_thread::sleep_for(std::chrono::microseconds(300 * i));
    stop_cleanly();
    bool replied = false;
    try {
      replied = conn.receive().has_value();
    } catch (const support::WireError&) {  // The connection was closed without a reply.
    }
    daemon_.restart();
    const bool stored = dump().contains(path);
    EXPECT_EQ(stored, replied) << path
                               << (stored ? " was stored without a reply"
                                          : " was acknowledged but lost");
  }
}

TEST_P(Recovery, AfterMixedRestarts_SameTreeAndGenerations) {
  populate("/a");
  const auto before = dump();
  for (int i = 0; i < 4; ++i) {
    if (i % 2 == 0) stop_cleanly();
    daemon_.restart();
    EXPECT_EQ(difference(before, dump()), "") << "start " << i;
  }
  expect_writes_continue(highest_generation(before));
}

TEST_P(Recovery, AfterLossOfHistory_RebuildsHistoryFromCompleteJournal) {
  populate("/a");
  wait_for_history_sync();
  const auto before = dump();
  daemon_.kill9();
  fs::remove_all(daemon_.history_dir());
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  EXPECT_NE(git(daemon_.history_dir(), "log --format=%s main").text.find("initial tree"),
            std::string::npos);
}

TEST_P(Recovery, AfterLossOfHistory_RecordsGapIfJournalIsIncomplete) {
  populate("/a");
  stop_cleanly();
  daemon_.restart();
  // The first run is now in a checkpoint and in the history, so its segments can be deleted.
  wait_for_history_sync();
  stop_cleanly();
  daemon_.restart();
  wait_for_history_sync();
  populate("/b");
  const auto before = dump();
  daemon_.kill9();
  fs::remove_all(daemon_.history_dir());
  for (const auto& file : files_with_prefix(daemon_.journal_dir(), "segment-")) {
    // Delete the segments that the checkpoint covers, in case the daemon has not done so yet.
    if (file == files_with_prefix(daemon_.journal_dir(), "segment-").back()) break;
    if (read_file(file).find("initial tree") != std::string::npos) fs::remove(file);
  }
  const auto log_offset = daemon_.output().size();
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  EXPECT_EQ(git(daemon_.history_dir(), "rev-list --max-parents=0 --count main").text, "1\n");
  expect_logged_since(log_offset, "history: recorded #1..#");
}

TEST_P(Recovery, AfterLossOfJournalAndCheckpoints_RestoresFromHistoryWithHigherGenerations) {
  populate("/a");
  wait_for_history_sync();
  const auto before = dump();
  const auto head = main_head(daemon_.history_dir());
  daemon_.kill9();
  fs::remove_all(daemon_.journal_dir());
  const auto log_offset = daemon_.output().size();
  daemon_.restart();
  const auto after = dump();
  EXPECT_EQ(difference(before, after, false), "");
  for (const auto& [path, node] : after) {
    if (path.starts_with('/')) {
      EXPECT_GT(node.generation, highest_generation(before)) << path;
    }
  }
  expect_logged_since(log_offset, "latest commit");
  expect_writes_continue(highest_generation(after));
  expect_still_on_main(head);
  // The gap commit must not give a count, because it is unknown.
  const auto log = git(daemon_.history_dir(), "log --format=%B main").text;
  EXPECT_NE(log.find("Reason: journal and checkpoints were lost"), std::string::npos);
  EXPECT_EQ(log.find("Missing-Changes:"), std::string::npos);
  // The restored state must survive another restart.
  const auto restored = dump();
  daemon_.restart();
  EXPECT_EQ(difference(restored, dump()), "");
}

TEST_P(Recovery, AfterLossOfJournalAndHistory_StartsWithInitialTree) {
  populate("/a");
  daemon_.kill9();
  fs::remove_all(daemon_.journal_dir());
  fs::remove_all(daemon_.state_dir());
  daemon_.restart();
  const auto after = dump();
  EXPECT_EQ(after.at("/").children, std::vector<std::string>{"tool"});
  EXPECT_EQ(after.size(), 5U);  // "/", "/tool", "/tool/xenstored" and the two special nodes.
  expect_writes_continue(0);
}

// Regression test: the current state was replaced with that of a stale history, because the history
// had higher sequence numbers.
TEST_P(Recovery, Bug_StaleHistoryDoesNotReplaceNewerState) {
  populate("/a");
  populate("/old");
  wait_for_history_sync();
  const auto head = main_head(daemon_.history_dir());
  daemon_.kill9();
  fs::remove_all(daemon_.journal_dir());
  const auto args = daemon_.options().args;
  daemon_.options().args.insert(daemon_.options().args.end(), {"--history", "off"});
  daemon_.restart();
  {
    auto conn = client();
    ASSERT_EQ(try_write(conn, "/a/common", "written with --history off"), "");
  }
  const auto before = dump();
  ASSERT_FALSE(before.contains("/old"));
  daemon_.options().args = args;
  // Twice, kill the daemon before the history can record anything. Then let the history catch up.
  for (const bool kill_immediately : {true, true, false}) {
    const auto log_offset = daemon_.output().size();
    daemon_.restart();
    EXPECT_EQ(difference(before, dump()), "") << log_since(log_offset);
    if (!kill_immediately) expect_history_matches_store();
  }
  expect_still_on_main(head);
  const auto log = git(daemon_.history_dir(), "log --format=%B main").text;
  EXPECT_NE(log.find("Reason: history was disabled"), std::string::npos);
  expect_writes_continue(highest_generation(before));
  stop_cleanly();
  daemon_.restart();
  const auto after = dump();
  expect_writes_continue(highest_generation(after));
}

// The new journal reuses sequence numbers that the history already contains, but for different
// records. These records must not be appended to the history as if they continued it.
TEST_P(Recovery, StaleHistoryWithLowerSeqContinuesFromCurrentState) {
  {
    auto conn = client();
    ASSERT_EQ(try_write(conn, "/old", "1"), "");
  }
  wait_for_history_sync();
  daemon_.kill9();
  fs::remove_all(daemon_.journal_dir());
  const auto args = daemon_.options().args;
  daemon_.options().args.insert(daemon_.options().args.end(), {"--history", "off"});
  daemon_.restart();
  populate("/a");
  const auto before = dump();
  daemon_.options().args = args;
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  const auto log = git(daemon_.history_dir(), "log --format=%B main").text;
  EXPECT_NE(log.find("Reason: history was disabled"), std::string::npos);
}

TEST_P(Recovery, HistoryRecordsChangesMadeWhileDisabled) {
  populate("/a");
  wait_for_history_sync();
  const auto args = daemon_.options().args;
  daemon_.options().args.insert(daemon_.options().args.end(), {"--history", "off"});
  daemon_.restart();
  {
    auto conn = client();
    ASSERT_EQ(try_write(conn, "/a/untracked", "1"), "");
  }
  const auto before = dump();
  daemon_.options().args = args;
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_writes_continue(highest_generation(before));
  const auto log = git(daemon_.history_dir(), "log --format=%s main").text;
  EXPECT_NE(log.find(" create /a/untracked"), std::string::npos) << log;
}

TEST_P(Recovery, DamagedJournal_ServesReadOnlyAndLeavesFilesUnchanged) {
  populate("/a");
  wait_for_history_sync();
  daemon_.kill9();
  const auto segment = files_with_prefix(daemon_.journal_dir(), "segment-").front();
  const auto end = end_of_data(segment);
  ASSERT_GT(end, 6000U);
  flip_byte(segment, 4096 + (end - 4096) / 2);
  const auto damaged = read_file(segment);
  const auto names = files_with_prefix(daemon_.journal_dir(), "");

  const auto log_offset = daemon_.output().size();
  daemon_.restart();
  {
    auto conn = client();
    const auto after = dump_store(conn);
    EXPECT_TRUE(after.contains("/a/dir0/k40"));  // Written before the damaged record.
    EXPECT_EQ(try_write(conn, "/a/refused", "x"), "EIO");
    EXPECT_EQ(conn.call(support::kRm, zstrings({"/a"})).error(), "EIO");
    const auto id = static_cast<std::uint32_t>(
        std::stoul(conn.call(support::kTransactionStart, zstrings({""})).payload));
    EXPECT_EQ(try_write(conn, "/a/refused", "x", id), "");
    EXPECT_EQ(conn.call(support::kTransactionEnd, zstrings({"T"}), id).error(), "EIO");
    EXPECT_EQ(difference(after, dump_store(conn)), "");
    EXPECT_EQ(status_value(conn, "journal-state"), "failing");
    expect_logged_since(log_offset, "error");
    expect_logged_since(log_offset, segment.filename().string());
  }
  // Delay: two housekeeping ticks, which must not touch the journal.
  std::this_thread::sleep_for(std::chrono::milliseconds(600));
  stop_cleanly();
  EXPECT_EQ(files_with_prefix(daemon_.journal_dir(), ""), names);
  EXPECT_EQ(read_file(segment), damaged);
}

TEST_P(Recovery, DamagedJournal_LogsEffectOfRemovingIt) {
  populate("/a");
  wait_for_history_sync();
  daemon_.kill9();
  const auto segment = files_with_prefix(daemon_.journal_dir(), "segment-").front();
  flip_byte(segment, 4096 + (end_of_data(segment) - 4096) / 2);
  const auto expect_hint = [this, args = daemon_.options().args](
                               std::vector<std::string> extra_args, const std::string& hint) {
    daemon_.options().args = args;
    daemon_.options().args.insert(daemon_.options().args.end(), extra_args.begin(),
                                  extra_args.end());
    const auto log_offset = daemon_.output().size();
    daemon_.restart();
    expect_logged_since(log_offset, "restart: " + hint);
  };
  expect_hint({}, "the state will be restored from the history");
  expect_hint({"--on-reboot", "reset"},
              "the store will start empty, or from the history with --on-reboot restore");
  expect_hint({"--history", "off"},
              "the store will start empty because there is no history to restore it from");
  // Check that the last hint was accurate: without the journal, the store starts empty.
  daemon_.kill9();
  fs::remove_all(daemon_.journal_dir());
  daemon_.restart();
  EXPECT_FALSE(dump().contains("/a"));
}

TEST_P(Recovery, DamagedNewestCheckpoint_FallsBackToOlderCheckpoint) {
  populate("/a");
  stop_cleanly();
  daemon_.restart();
  populate("/b");
  const auto before = dump();
  stop_cleanly();
  const auto checkpoints = files_with_prefix(daemon_.journal_dir(), "checkpoint-");
  ASSERT_EQ(checkpoints.size(), 2U);
  flip_byte(checkpoints.back(), fs::file_size(checkpoints.back()) / 2);
  const auto log_offset = daemon_.output().size();
  daemon_.restart();
  EXPECT_EQ(difference(before, dump()), "");
  expect_logged_since(log_offset, checkpoints.back().filename().string());
  expect_writes_continue(highest_generation(before));
}

TEST_P(Recovery, AfterLossOfSegments_RestoresLatestCommitInsteadOfOlderCheckpoint) {
  populate("/a");
  std::uint64_t highest = 0;
  for (int i = 0; i < 3; ++i) {
    {
      auto conn = client();
      ASSERT_EQ(try_write(conn, "/a/common", "run " + std::to_string(i)), "");
    }
    wait_for_history_sync();
    const auto before = dump();
    const auto head = main_head(daemon_.history_dir());
    daemon_.kill9();
    for (const auto& file : files_with_prefix(daemon_.journal_dir(), "segment-")) fs::remove(file);
    daemon_.restart();
    const auto after = dump();
    EXPECT_EQ(difference(before, after, false), "") << "kill " << i;
    EXPECT_GT(highest_generation(after), highest_generation(before));
    highest = highest_generation(after);
    expect_still_on_main(head);
  }
  expect_writes_continue(highest);
}

INSTANTIATE_TEST_SUITE_P(Kinds, Recovery,
                         testing::Values(JournalSetup{"Tmpfs", "/dev/shm"},
                                         JournalSetup{"Linked", "/var/tmp"}),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace vxs::test
