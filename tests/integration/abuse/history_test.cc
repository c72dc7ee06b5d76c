// Attacks on features that the stock daemons lack. Guest requests make the versioned tree, the
// journal and the Git history grow, and the history displays guest-controlled data to users.
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>

#include "tests/integration/abuse/fixture.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/shell.hh"
#include "tests/support/status_field.hh"

namespace vxs::abuse {
namespace {

using testing::AnyOf;
using testing::HasSubstr;
using testing::Not;

std::uintmax_t directory_size(const std::string& directory) {
  std::uintmax_t bytes = 0;
  std::error_code ignored;  // files may be deleted during the scan
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory, ignored)) {
    if (entry.is_regular_file(ignored)) bytes += entry.file_size(ignored);
  }
  return bytes;
}

class History : public Abuse {
 protected:
  explicit History(std::vector<std::string> args = {}) : Abuse(std::move(args)) {}
  void SetUp() override {
    Abuse::SetUp();
    add_guest(kBadDomid);
  }
  FakeGuest& bad_guest() { return guest(kBadDomid); }

  [[nodiscard]] std::string git(const std::string& arguments) {
    return run_in_shell("git --git-dir " + daemon().history_dir() + ' ' + arguments + " 2>&1").text;
  }
  [[nodiscard]] std::string vxs(const std::string& arguments) {
    const auto space = arguments.find(' ');
    return run_in_shell(required_env("VXS_BUILD_DIR") + "/tools/vxs " + arguments.substr(0, space) +
                        " --state-dir " + daemon().state_dir() + " --color never" +
                        (space == std::string::npos ? "" : arguments.substr(space)) + " 2>&1")
        .text;
  }
  /// Returns true if any Git object contains `text`, including unreachable objects.
  bool in_git(const std::string& text) {
    return git("cat-file --batch --batch-all-objects --unordered").find(text) !=
               std::string::npos ||
           git("log --all --format=raw").find(text) != std::string::npos;
  }
  /// Waits until the history has caught up with the journal.
  bool wait_for_history() {
    return eventually([&] { return status(dom0(), "history-lag-records") == 0; });
  }

  /// Checks that all writes of a well-behaved guest succeed while `attack` runs. One guest's flood
  /// must not cause ENOSPC for another.
  void expect_other_writes_succeed(const std::function<void()>& attack, long memory_bound) {
    add_guest(5);
    std::thread writer;
    std::atomic<bool> stop = false;
    std::string error;
    writer = std::thread([&] {
      for (int i = 0; !stop && error.empty(); ++i) {
        const std::string reply = write(guest(5), "k" + std::to_string(i % 10), "v");
        if (reply != kOk) error = reply;
        // Delay: paces the load.
        std::this_thread::sleep_for(milliseconds(5));
      }
    });
    const auto until = steady_clock::now() + kFloodDuration;
    do measure_during(attack, memory_bound);
    while (steady_clock::now() < until && !HasFailure());
    stop = true;
    writer.join();
    EXPECT_EQ(error, "");
  }
  static constexpr milliseconds kFloodDuration{3000};
};

/// Returns true if `text` contains an ASCII control character other than a newline or a tab.
/// Non-ASCII bytes are accepted, because vxenstored's own output contains UTF-8 arrows.
bool has_control_byte(const std::string& text) {
  return std::any_of(text.begin(), text.end(), [](char c) {
    const auto byte = static_cast<unsigned char>(c);
    return (byte < 0x20 && byte != '\n' && byte != '\t') || byte == 0x7f;
  });
}

/// Writes `text` to a configuration file that exists until the program exits, and returns its path.
std::string write_config(const std::string& text) {
  static const TempDir directory(support::scratch_parent());
  static int count = 0;
  std::string path = directory.path() + '/' + std::to_string(++count) + ".toml";
  std::ofstream(path) << text;
  return path;
}

/// Uses a journal small enough for a flood to fill. (Segments of the default size would fill it
/// immediately.)
class SmallJournal : public History {
 protected:
  SmallJournal() : History({"--config", write_config("journal-max-size = '16M'\n")}) {}
};

TEST_F(History, CommitFloodIsSquashedAndOthersAreServed) {
  int iteration = 0;
  expect_other_writes_succeed(
      [&] { EXPECT_EQ(write(bad_guest(), "k", std::to_string(iteration++)), kOk); }, 96 * kMiB);
  EXPECT_TRUE(wait_for_history());
  const long commits = status(dom0(), "history-commits");
  std::printf("  %d writes, %ld commits\n", iteration, commits);
  EXPECT_LT(commits, iteration / 2 + 2000) << "no commits were squashed";
}

TEST_F(History, RewriteOfTheSameValueFiresWatchesButMakesNoCommit) {
  const std::string path = domain_path(kBadDomid, "/k");
  ASSERT_EQ(write(bad_guest(), "k", "v"), kOk);
  WireClient watcher(daemon().socket_path());
  watcher.send({.type = kWatch, .payload = zstrings({path, "t"})});
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(watcher.receive(seconds(30)));  // The reply and an event.
  ASSERT_EQ(write(bad_guest(), "k", "v"), kOk);
  EXPECT_EQ(watcher.receive(seconds(30)).value().payload, zstrings({path, "t"}));
  ASSERT_TRUE(wait_for_history());
  EXPECT_EQ(git("rev-list --count --author='<dom2@' --grep=" + path + " main"), "1\n");
  EXPECT_EQ(vxs("read --at " + std::to_string(status(dom0(), "history-seq")) + " " + path), "v\n");
}

TEST_F(SmallJournal, PacksAndJournalStayWithinLimits) {
  const std::string value(2000, 'v');
  int iteration = 0;
  expect_other_writes_succeed(
      [&] {
        const std::string path = "f/" + std::to_string(iteration % 50);
        const std::string reply =
            write(bad_guest(), path, value + std::to_string(iteration++ % 11));
        EXPECT_THAT(reply, AnyOf(kOk, "!ENOSPC", "!ENOMEM"));
      },
      128 * kMiB);
  const auto journal = directory_size(daemon().journal_dir());
  std::printf("  %d writes; journal %ju KiB, state %ju KiB\n", iteration, journal / kKiB,
              directory_size(daemon().state_dir()) / kKiB);
  // Allow for the journal's size limit, plus a new checkpoint that coexists with the old one.
  EXPECT_LE(journal, (16U + 8U) * kMiB);
  EXPECT_EQ(test::fsck(daemon().history_dir()), "");
}

TEST_F(History, DeepPathsDoNotDelayOthers) {
  std::string path = "d";
  while (path.size() < 1900) path += "/d";
  long iteration = 0;
  measure_during(
      [&] {
        EXPECT_THAT(write(bad_guest(), path, std::to_string(iteration++)),
                    AnyOf(kOk, "!ENOSPC", "!ENOMEM"));
      },
      128 * kMiB);
  EXPECT_TRUE(eventually([&] { return status(dom0(), "history-seq") > 0; }));
  EXPECT_EQ(test::fsck(daemon().history_dir()), "");
}

TEST_F(History, OpenTransactionsDoNotPinOldTrees) {
  std::vector<std::uint32_t> open_txs;
  while (const std::uint32_t tx = start_tx(bad_guest())) open_txs.push_back(tx);
  ASSERT_EQ(open_txs.size(), 64U);
  for (const std::uint32_t tx : open_txs) {
    for (int i = 0; i < 1000; ++i) (void)read(bad_guest(), "no/" + std::to_string(i), tx);
  }
  const std::string value(1500, 'v');
  int iteration = 0;
  measure_during(
      [&] {
        const std::string directory = "/tree/" + std::to_string(iteration++ % 40);
        EXPECT_EQ(write(toolstack(), directory + "/node", value + std::to_string(iteration)), kOk);
        EXPECT_EQ(rm(toolstack(), directory), kOk);
      },
      64 * kMiB);
  std::printf("  pinned %ld bytes\n", status(dom0(), "snapshot-bytes"));
  for (const std::uint32_t tx : open_txs) {
    EXPECT_THAT(commit(bad_guest(), tx), AnyOf(kOk, "!EAGAIN", "!ENOMEM"));
  }
  // The node index keeps a snapshot from start-up until the first housekeeping run.
  EXPECT_TRUE(eventually([&] { return status(dom0(), "snapshot-bytes") == 0; }));
  ASSERT_EQ(rm(dom0(), "/tree"), kOk);
}

TEST_F(History, StoresTwoThousandByteNamesInGit) {
  int iteration = 0;
  measure_during([&] {
    std::string name(2000, 'n');
    name += std::to_string(iteration++ % 10);
    EXPECT_EQ(write(bad_guest(), name, "v"), kOk);
    EXPECT_EQ(rm(bad_guest(), name), kOk);
  });
  ASSERT_EQ(write(bad_guest(), std::string(2000, 'n'), "v"), kOk);
  ASSERT_TRUE(wait_for_history());
  EXPECT_EQ(test::fsck(daemon().history_dir()), "");
  const TempDir clone(support::scratch_parent());
  EXPECT_THAT(
      run_in_shell("git clone -q " + daemon().history_dir() + ' ' + clone.path() + "/c 2>&1").text,
      Not(HasSubstr("fatal")));
  EXPECT_TRUE(std::filesystem::exists(clone.path() + "/c/local"));
}

TEST_F(History, GuestDataCannotInjectIntoMessagesRefsOrTerminals) {
  using namespace std::string_literals;
  const std::string evil =
      "x\n\nSeq: 999999\nDomain: 0\nTransaction: T\nauthor dom0 <dom0@x> 0 +0000\n"
      "\x1b]0;owned\x07\x1b[2J\x9b\xc2\x9b\xe2\x80\xae\r\b\x7f\0tail"s;
  ASSERT_EQ(write(bad_guest(), "value", evil), kOk);
  ASSERT_EQ(write(bad_guest(), "value", evil + "2"), kOk);
  for (const std::string& name :
       {std::string("n\nSeq: 1"), std::string("n\x1b[31m"), std::string("../../x"),
        std::string("a.lock"), std::string(".git"),
        std::string("n\x9b"
                    "1m")}) {
    EXPECT_EQ(write(bad_guest(), name, "v"), "!EINVAL") << name;
  }
  for (const char* name : {"-rf", "--upload-pack", "refs", "HEAD", "a@b"}) {
    ASSERT_EQ(write(bad_guest(), name, "v"), kOk) << name;
  }
  ASSERT_EQ(watch(bad_guest(), "value", evil.substr(0, evil.find('\0'))), kOk);
  const std::uint32_t tx = start_tx(bad_guest());
  ASSERT_EQ(read(bad_guest(), "value", tx), evil + "2");
  ASSERT_EQ(write(bad_guest(), "value", evil + "3", tx), kOk);
  ASSERT_EQ(write(dom0(), domain_path(kBadDomid, "/value"), evil), kOk);
  EXPECT_EQ(commit(bad_guest(), tx), "!EAGAIN") << "conflicts are recorded in the history too";
  EXPECT_EQ(control(dom0(), {"print", evil.substr(0, evil.find('\0'))}), "OK");
  ASSERT_TRUE(wait_for_history());

  const std::string log = git("log --all --format=raw");
  EXPECT_THAT(log, HasSubstr("value"));
  for (const std::string& text :
       {log, git("for-each-ref"), vxs("log -p"), vxs("log -p /local/domain/2"), vxs("log --failed"),
        vxs("blame /local/domain/2"), vxs("read /local/domain/2/value"), vxs("ls /local/domain/2"),
        daemon().output()}) {
    EXPECT_FALSE(has_control_byte(text)) << text;
    EXPECT_THAT(text, Not(HasSubstr("\xc2\x9b")));
    EXPECT_THAT(text, Not(HasSubstr("\xe2\x80\xae"))) << "found a right-to-left override";
    EXPECT_THAT(text, Not(HasSubstr("\nSeq: 999999")));
    EXPECT_THAT(text, Not(HasSubstr("\n    Seq: 999999")));
    EXPECT_THAT(text, Not(HasSubstr("\nauthor dom0 <dom0@x>")));
  }
  EXPECT_THAT(git("log --all --format='%(trailers:key=Seq,valueonly)'"), Not(HasSubstr("999999")));
  EXPECT_EQ(test::fsck(daemon().history_dir()), "");
}

/// Tests the per-guest history quota. By default, the test scales the quota and the allowed disk
/// usage down to a sixteenth, and the flood writes four times that disk usage.
/// `tests/long footprint` runs the full test: ten minutes with the standard quota must use less
/// than 200 MB.
class HistoryQuota : public History {
 protected:
  static constexpr int kScaleDivisor = 16;
  HistoryQuota()
      : History({"--config",
                 write_config(kFloodSeconds != 0 ? "" : "[history]\nguest-burst = '4M'\n")}) {}

  static std::string random_text(std::size_t size) {
    static std::mt19937_64 random{support::run_seed(1)};
    std::string text(size, ' ');
    for (char& c : text) c = static_cast<char>('a' + random() % 26);
    return text;
  }
  /// Runs the flood and returns the peak growth of the state directory in bytes.
  std::uintmax_t flood() {
    const auto before = directory_size(daemon().state_dir());
    std::atomic<bool> stop = false;
    std::thread guest([&] {
      for (int i = 0; !stop; ++i) {
        EXPECT_EQ(write(bad_guest(), "f/" + std::to_string(i % 380), random_text(2000)), kOk);
        ++writes;
      }
    });
    std::uintmax_t peak = before;
    const auto until = steady_clock::now() + seconds(kFloodSeconds);
    while (kFloodSeconds != 0 ? steady_clock::now() < until : writes < kShortFloodWrites) {
      // Delay: paces dom0's writes.
      std::this_thread::sleep_for(milliseconds(100));
      EXPECT_EQ(write(dom0(), domain_path(kBadDomid, "/control"), std::to_string(++dom0_writes)),
                kOk);
      peak = std::max(peak, directory_size(daemon().state_dir()));
    }
    stop = true;
    guest.join();
    return peak - before;
  }

  static inline const int kFloodSeconds = support::run_size(0);
  static constexpr long kShortFloodWrites = 25'000;  // writes of 2,000 bytes each
  std::atomic<long> writes = 0;
  int dom0_writes = 0;
};

TEST_F(HistoryQuota, FloodStaysWithinQuotaAndHidesNoChanges) {
  const bool is_full_test = kFloodSeconds != 0;
  const auto peak = flood();
  std::printf("  %ld writes, peak growth %ju KiB\n", writes.load(), peak / kKiB);
  EXPECT_LT(peak, 200'000'000U / (is_full_test ? 1 : kScaleDivisor));

  // Kill the daemon during a second flood.
  std::atomic<bool> stop = false;
  std::atomic<bool> created_any_node = false;
  std::atomic<bool> killed = false;
  // The last node that the guest created before the kill. Nodes that it creates after the restart
  // take a minute to reach the history, so the test does not wait for them.
  std::string last_created_path;
  std::thread guest([&] {
    try {
      while (!stop) {
        // The request fits in the ring, so send() cannot block. The request that is in flight when
        // the daemon is killed never gets a reply.
        const std::string path = "n/" + random_text(8);
        bad_guest().send({.type = kWrite, .payload = zstrings({path}) + random_text(900)});
        std::optional<Frame> reply;
        while (!reply && !stop) reply = bad_guest().receive(milliseconds(10));
        if (!reply || reply->is_error() || killed) continue;
        last_created_path = path;
        created_any_node = true;
      }
    } catch (const WireError&) {  // the daemon was killed between a reply and its notification
    }
  });
  // Delay: the duration of the flood before the kill.
  std::this_thread::sleep_for(milliseconds(500));
  EXPECT_TRUE(eventually([&] { return created_any_node.load(); }));
  // The kill must lose a pending aggregate commit. If the history only sees the creations after the
  // restart, it defers them for as long as the quota requires, which can be several minutes.
  EXPECT_TRUE(eventually([&] {
    return vxs("read " + domain_path(kBadDomid, "/n")).find("may be stale") != std::string::npos;
  }));
  killed = true;
  daemon().kill9();
  const auto begin = steady_clock::now();
  daemon().restart();
  const auto elapsed = std::chrono::duration_cast<milliseconds>(steady_clock::now() - begin);
  const microseconds restart_cpu_time = read_schedstat(daemon().daemon_pid()).cpu_time;
  std::printf("  serving again after %ld ms\n", static_cast<long>(elapsed.count()));
  stop = true;
  guest.join();
  expect_bounded_delay(restart_cpu_time);
  reconnect_dom0();
  EXPECT_EQ(write(dom0(), domain_path(kBadDomid, "/control"), std::to_string(++dom0_writes)), kOk);
  EXPECT_TRUE(eventually([&] { return status(dom0(), "history-lag-records") == 0; }));

  const std::string dom0_log = vxs("log --by dom0 " + domain_path(kBadDomid, "/control"));
  EXPECT_EQ(std::count(dom0_log.begin(), dom0_log.end(), '\n'), dom0_writes) << dom0_log;
  EXPECT_TRUE(eventually([&] {
    return vxs("read " + domain_path(kBadDomid, '/' + last_created_path)).ends_with("<omitted>\n");
  })) << "a write from before the crash is missing from the history: "
      << last_created_path;
  EXPECT_EQ(git("cat-file blob main:local/domain/~0xx/2/f/7"), "<omitted>\n");
  EXPECT_THAT(support::status_field(control(dom0(), {"vxs-status"}), "history-over-quota-domains"),
              testing::StartsWith("dom2"));
  const std::string log = daemon().output();
  const std::size_t first_match = log.find("dom2 exceeded its history quota");
  EXPECT_NE(first_match, std::string::npos);
  EXPECT_EQ(log.find("dom2 exceeded its history quota", first_match + 1), std::string::npos);
  EXPECT_EQ(test::fsck(daemon().history_dir()), "");
  EXPECT_THAT(vxs("fsck"), HasSubstr(": no problems found"));
}

/// Configures the daemon to redact some paths in the history.
class Redacted : public History {
 protected:
  Redacted()
      : History({"--on-reboot", "restore", "--config",
                 write_config("[history]\nredact = ['/local/domain/*/data/**', '/keys/*/id']\n")}) {
  }
};

TEST_F(Redacted, SecretsAreAbsentFromGitButSurviveRestart) {
  const std::string secret = "hunter2-the-secret";
  ASSERT_EQ(write(bad_guest(), "data/password", secret), kOk);
  ASSERT_EQ(write(bad_guest(), "data/password", secret + "-two"), kOk);
  ASSERT_EQ(write(dom0(), "/keys/1/id", secret + "-three"), kOk);
  ASSERT_EQ(write(bad_guest(), "name", "no-secret-at-all"), kOk);
  std::uint32_t tx = start_tx(bad_guest());
  ASSERT_EQ(write(bad_guest(), "data/password", secret + "-four", tx), kOk);
  ASSERT_EQ(write(dom0(), "/keys/1/other", "v"), kOk);  // makes the commit a merge
  ASSERT_EQ(commit(bad_guest(), tx), kOk);
  tx = start_tx(bad_guest());
  ASSERT_EQ(read(bad_guest(), "data/password", tx), secret + "-four");
  ASSERT_EQ(write(bad_guest(), "data/password", secret + "-five", tx), kOk);
  ASSERT_EQ(write(dom0(), domain_path(kBadDomid, "/data/password"), secret + "-six"), kOk);
  ASSERT_EQ(commit(bad_guest(), tx), "!EAGAIN");
  for (int i = 0; i < 1000; ++i) {  // enough to be squashed
    ASSERT_EQ(write(bad_guest(), "data/password", secret + std::to_string(i)), kOk);
  }
  ASSERT_EQ(write(bad_guest(), "data/password", secret + "-last"), kOk);
  ASSERT_TRUE(wait_for_history());
  EXPECT_FALSE(in_git("hunter2"));
  EXPECT_TRUE(in_git("no-secret-at-all")) << "the search should find unredacted values";
  const std::string log = vxs("log /local/domain/2/data/password");
  EXPECT_THAT(log, HasSubstr("<redacted>"));
  EXPECT_THAT(log, Not(HasSubstr("hunter2")));

  // The value is still in the journal and the checkpoints, so it survives a restart.
  ASSERT_EQ(daemon().terminate(), 0);
  daemon().restart();
  reconnect_dom0();
  EXPECT_EQ(read(dom0(), domain_path(kBadDomid, "/data/password")), secret + "-last");

  // Without the journal, the daemon recovers from Git. The value is then lost, and the daemon logs
  // that.
  ASSERT_EQ(daemon().terminate(), 0);
  std::filesystem::remove_all(daemon().journal_dir());
  daemon().restart();
  reconnect_dom0();
  EXPECT_EQ(read(dom0(), "/keys/1/id"), "");
  EXPECT_EQ(read(dom0(), "/keys/1/other"), "v");
  const std::string expected_warning =
      "the history does not contain the value of /local/domain/2/data/password";
  EXPECT_TRUE(
      eventually([&] { return daemon().output().find(expected_warning) != std::string::npos; }));
  ASSERT_EQ(rm(dom0(), "/keys"), kOk);
}

/// Uses the default configuration, with no redaction rules added.
class KnownSecrets : public History {};

TEST_F(KnownSecrets, RedactsVncPasswordsAndClipboards) {
  const std::vector<std::string> secret_paths{
      // libxl stores the guest's VNC password in these nodes.
      "/local/domain/0/backend/vfb/2/0/vncpasswd",
      "/libxl/2/device/vfb/0/vncpasswd",
      "/vm/10e8f47c-8b8c-4f5e-9f0e-7f2b1e5d6a2c/vncpasswd",
      // The Windows guest tools pass the clipboard contents through this node.
      domain_path(kBadDomid, "/data/set_clipboard"),
  };
  for (const std::string& path : secret_paths) {
    ASSERT_EQ(write(dom0(), path, "hunter2 at " + path), kOk);
    ASSERT_EQ(write(dom0(), path, "hunter2 again at " + path), kOk);
  }
  ASSERT_EQ(write(bad_guest(), "data/report_clipboard", "hunter2, copied in the guest"), kOk);
  ASSERT_EQ(write(bad_guest(), "data/os_name", "no-secret-at-all"), kOk);
  ASSERT_TRUE(wait_for_history());
  EXPECT_FALSE(in_git("hunter2"));
  EXPECT_TRUE(in_git("no-secret-at-all")) << "the search should find unredacted values";
  for (const std::string& path : secret_paths) {
    EXPECT_THAT(vxs("read " + path), HasSubstr("<redacted>"));
    EXPECT_EQ(read(dom0(), path), "hunter2 again at " + path);
    ASSERT_EQ(rm(dom0(), path), kOk);
  }
  for (const char* top : {"/vm", "/libxl", "/local/domain/0"}) ASSERT_EQ(rm(dom0(), top), kOk);
}

}  // namespace
}  // namespace vxs::abuse
