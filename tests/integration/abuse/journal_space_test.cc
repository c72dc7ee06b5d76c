// Guests generate journal records as fast as they can while journal space is scarce and the history
// writer is short of CPU time. dom0's writes must still succeed, and each must appear in Git.
//
// IDs in test names, such as G3, refer to docs/internals/conformance.md.
#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>

#include "tests/integration/abuse/fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shell.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::abuse {
namespace {

/// Returns the duration of a flood. `tests/long hostile` extends it.
seconds flood_time(int default_seconds) { return seconds(support::run_size(default_seconds)); }

std::string random_text(std::mt19937_64& random, std::size_t size) {
  std::string text(size, ' ');
  for (char& c : text) c = static_cast<char>('a' + random() % 26);
  return text;
}

/// Keeps all CPUs busy while the object exists.
class CpuLoad {
 public:
  explicit CpuLoad(unsigned threads = 2 * std::thread::hardware_concurrency()) {
    for (unsigned i = 0; i < threads; ++i) {
      threads_.emplace_back([this] {
        while (!stop_) {
        }
      });
    }
  }
  ~CpuLoad() {
    stop_ = true;
    for (auto& thread : threads_) thread.join();
  }
  CpuLoad(const CpuLoad&) = delete;
  CpuLoad& operator=(const CpuLoad&) = delete;

 private:
  std::atomic<bool> stop_ = false;
  std::vector<std::thread> threads_;
};

class JournalSpace : public Abuse {
 protected:
  using Abuse::Abuse;

  /// An action that a guest repeats until the flood ends or a WireError is thrown.
  using Attack = std::function<void(FakeGuest& guest)>;

  /// Makes dom0 write consecutive numbers while `guests` run `attack`, and checks that every write
  /// succeeds.
  void write_during_flood(const std::vector<std::uint32_t>& guests, const Attack& attack,
                          seconds time, milliseconds pause) {
    std::atomic<bool> stop = false;
    std::atomic<long> iterations = 0;
    std::vector<std::thread> threads;
    for (const std::uint32_t domid : guests) {
      threads.emplace_back([&, domid] {
        try {
          for (; !stop; ++iterations) attack(guest(domid));
        } catch (const WireError& error) {
          if (!stop) ADD_FAILURE() << "dom" << domid << ": " << error.what();
        }
      });
    }
    const auto until = steady_clock::now() + time;
    microseconds slowest{};
    while (steady_clock::now() < until && rejected_writes_ == 0) {
      const auto started = steady_clock::now();
      const std::string reply = write(dom0(), kCounterPath, counter_value(++write_count_));
      slowest = std::max(slowest,
                         std::chrono::duration_cast<microseconds>(steady_clock::now() - started));
      if (reply != kOk) {
        ++rejected_writes_;
        ADD_FAILURE() << "dom0 write " << write_count_ << " failed: " << reply;
      }
      // Delay: paces dom0's writes.
      std::this_thread::sleep_for(pause);
    }
    stop = true;
    // A guest that is waiting for journal space resumes no later than the next write by any client.
    for (auto& thread : threads) thread.join();
    std::printf("  %d dom0 writes, slowest %ld us; %ld guest iterations\n", write_count_,
                static_cast<long>(slowest.count()), iterations.load());
  }

  /// Checks that each of dom0's writes has its own commit.
  void expect_all_writes_in_history() {
    const auto started = steady_clock::now();
    EXPECT_TRUE(eventually([&] { return status(dom0(), "history-lag-records") == 0; }));
    std::printf(
        "  history caught up after %ld ms\n",
        static_cast<long>(
            std::chrono::duration_cast<milliseconds>(steady_clock::now() - started).count()));
    const std::string log = run_in_shell("git --git-dir " + daemon().history_dir() +
                                         " log --author='<dom0@' --format=%B main")
                                .text;
    int missing = 0;
    for (int i = 1; i <= write_count_; ++i) {
      if (log.find("→" + counter_value(i) + '\n') == std::string::npos &&
          log.find(' ' + counter_value(i) + '\n') == std::string::npos) {
        ++missing;
      }
    }
    EXPECT_EQ(missing, 0) << "total writes: " << write_count_;
    EXPECT_EQ(log.find("Squashed:"), std::string::npos)
        << "dom0 did not cause the lag, so its commits must not be squashed";
    EXPECT_EQ(run_in_shell("git --git-dir " + daemon().history_dir() +
                           " log --grep='^gap: ' --format=%s main")
                  .text,
              "");
    EXPECT_EQ(rm(dom0(), kCounterPath), kOk);
  }

  static std::string counter_value(int i) { return "number-" + std::to_string(i) + "-of-dom0"; }
  static constexpr const char* kCounterPath = "/numbered";

  int write_count_ = 0;
  int rejected_writes_ = 0;
};

// --- Minimum journal size --------------------------------------------------------

/// Writes a configuration file that sets the minimum journal size, and returns its path.
std::string minimal_journal_config() {
  static const TempDir directory("/dev/shm");
  std::string path = directory.path() + "/config.toml";
  std::ofstream(path) << "journal-max-size = '4M'\n";
  return path;
}

class MinimalJournal : public JournalSpace {
 protected:
  MinimalJournal() : JournalSpace({"--config", minimal_journal_config()}) {}
  void SetUp() override {
    JournalSpace::SetUp();
    add_guest(kBadDomid);
  }
};

TEST_F(MinimalJournal, G3_DeepPathFloodHidesNoDom0Writes) {
  std::string path = "d";
  for (int i = 1; i < 900; ++i) path += "/d";
  {
    const CpuLoad cpu_load;
    write_during_flood(
        {kBadDomid},
        [&](FakeGuest& guest) {
          EXPECT_EQ(mkdir(guest, path), kOk);
          EXPECT_EQ(rm(guest, "d"), kOk);
        },
        flood_time(support::quick_or_full(2, 10)), milliseconds(20));
  }
  expect_all_writes_in_history();
}

TEST_F(MinimalJournal, G3_LargeValueFloodHidesNoDom0Writes) {
  std::mt19937_64 random{support::run_seed(1)};
  int iteration = 0;
  {
    const CpuLoad cpu_load;
    write_during_flood(
        {kBadDomid},
        [&](FakeGuest& guest) {
          const std::string path = "f/" + std::to_string(iteration++ % 380);
          EXPECT_EQ(write(guest, path, random_text(random, 2000)), kOk);
        },
        flood_time(support::quick_or_full(4, 10)), milliseconds(20));
  }
  expect_all_writes_in_history();
}

// --- Small /run ------------------------------------------------------------------

/// Mounts a 51 MiB file system. That is the size of /run in a 512 MiB dom0 (a tenth of its memory).
class SmallRunMount {
 protected:
  SmallRunMount() { mount_.emplace(temp_dir_.path() + "/run", 51U << 20); }
  TempDir temp_dir_;
  std::optional<test::SmallMount> mount_;
};

class SmallRun : private SmallRunMount, public JournalSpace {
 protected:
  SmallRun() : JournalSpace({"--journal-dir", temp_dir_.path() + "/run/journal"}) {}
};

TEST_F(SmallRun, G4_Dom0WritesSucceedWithSixteenGuestsAtQuota) {
  constexpr int kGuests = 16;
  constexpr int kNodes = 970;  // leaves quota for the domain path and the directories
  const auto name = [](int i) {
    return "n/" + std::to_string(i / 40) + '/' + std::to_string(i % 40);
  };
  std::vector<std::uint32_t> guests;
  for (int i = 0; i < kGuests; ++i) {
    guests.push_back(kBadDomid + static_cast<std::uint32_t>(i));
    add_guest(guests.back());
  }
  const std::string value(1900, 'v');
  const auto time = flood_time(15);
  const auto end = steady_clock::now() + time;
  std::atomic<long> started_count = 0;
  std::atomic<long> ready = 0;
  std::atomic<long> commits = 0;
  std::atomic<long> rejected = 0;
  const auto attack = [&](FakeGuest& guest) {
    if (steady_clock::now() >= end) return;  // leave the nodes in place
    const long round = started_count++ / kGuests;
    const std::uint32_t tx = start_tx(guest);
    for (int i = 0; i < kNodes; ++i) {
      EXPECT_EQ(write(guest, name(i), value + std::to_string(round), tx), kOk);
    }
    // Wait for the other guests, so that all commit at the same time.
    ++ready;
    eventually([&] { return ready >= (round + 1) * kGuests || steady_clock::now() >= end; });
    ++(commit(guest, tx) == kOk ? commits : rejected);
    for (int i = 0; i < kNodes && steady_clock::now() < end; i += 5) {
      EXPECT_EQ(write(guest, name(i), std::to_string(round) + value), kOk);
    }
    if (steady_clock::now() < end) {
      EXPECT_EQ(rm(guest, "n"), kOk);
    }
  };
  write_during_flood(guests, attack, time, milliseconds(5));
  std::printf("  %ld transactions, %ld rejected\n", commits.load(), rejected.load());
  EXPECT_EQ(rejected, 0);
  EXPECT_GE(commits, kGuests);
  // The state is 30 MB, so a second checkpoint does not fit in /run.
  const std::string last_value = read(dom0(), kCounterPath);
  EXPECT_EQ(daemon().terminate(), 0);
  EXPECT_TRUE(std::any_of(std::filesystem::directory_iterator(daemon().state_dir() + "/shutdown"),
                          {}, [](const auto& entry) {
                            return entry.path().filename().string().starts_with("checkpoint-");
                          }));
  daemon().restart();
  reconnect_dom0();
  EXPECT_EQ(read(dom0(), kCounterPath), last_value);
  expect_all_writes_in_history();
}

}  // namespace
}  // namespace vxs::abuse
