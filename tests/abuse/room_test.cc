// Guests generate journal records as fast as they can while journal space is scarce and the history
// writer is short of CPU time. dom0's writes must still succeed, and each must appear in Git.
#include <algorithm>
#include <array>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>

#include "tests/abuse/fixture.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::abuse {
namespace {

/// Returns the duration of a flood. tests/long sets VXS_ROOM_SECONDS=600.
seconds flood_time(int otherwise) {
  const char* const wanted = std::getenv("VXS_ROOM_SECONDS");
  return seconds(wanted != nullptr ? std::atoi(wanted) : otherwise);
}

std::string run(const std::string& command) {
  std::string text;
  FILE* pipe = popen(command.c_str(), "r");
  if (pipe == nullptr) return text;
  std::array<char, 65536> chunk;
  while (const std::size_t count = fread(chunk.data(), 1, chunk.size(), pipe)) {
    text.append(chunk.data(), count);
  }
  pclose(pipe);
  return text;
}

std::string random_text(std::mt19937_64& random, std::size_t size) {
  std::string text(size, ' ');
  for (char& c : text) c = static_cast<char>('a' + random() % 26);
  return text;
}

/// Keeps all CPUs busy while the object exists.
class Busy {
 public:
  explicit Busy(unsigned threads = 2 * std::thread::hardware_concurrency()) {
    for (unsigned i = 0; i < threads; ++i) {
      threads_.emplace_back([this] {
        while (!ended_) {
        }
      });
    }
  }
  ~Busy() {
    ended_ = true;
    for (auto& thread : threads_) thread.join();
  }
  Busy(const Busy&) = delete;
  Busy& operator=(const Busy&) = delete;

 private:
  std::atomic<bool> ended_ = false;
  std::vector<std::thread> threads_;
};

class Room : public Abuse {
 protected:
  using Abuse::Abuse;

  /// An action that a guest repeats until the flood ends or a WireError is thrown.
  using Act = std::function<void(FakeGuest& guest)>;

  /// Makes dom0 write consecutive numbers while `guests` run `attack`, and checks that every write
  /// succeeds.
  void write_beside(const std::vector<std::uint32_t>& guests, const Act& act, seconds time,
                    milliseconds pause) {
    std::atomic<bool> stop = false;
    std::atomic<long> acts = 0;
    std::vector<std::thread> threads;
    for (const std::uint32_t domid : guests) {
      threads.emplace_back([&, domid] {
        try {
          for (; !stop; ++acts) act(guest(domid));
        } catch (const WireError& error) {
          if (!stop) ADD_FAILURE() << "dom" << domid << ": " << error.what();
        }
      });
    }
    const auto until = steady_clock::now() + time;
    microseconds slowest{};
    while (steady_clock::now() < until && refused_ == 0) {
      const auto began = steady_clock::now();
      const std::string answer = write(dom0(), kNumbered, number(++written_));
      slowest =
          std::max(slowest, std::chrono::duration_cast<microseconds>(steady_clock::now() - began));
      if (answer != kOk) {
        ++refused_;
        ADD_FAILURE() << "dom0 write " << written_ << " failed: " << answer;
      }
      std::this_thread::sleep_for(pause);
    }
    stop = true;
    // A guest that is waiting for journal space resumes no later than the next write by any client.
    for (auto& thread : threads) thread.join();
    std::printf("  %d dom0 writes, slowest %ld us; %ld guest iterations\n", written_,
                static_cast<long>(slowest.count()), acts.load());
  }

  /// Checks that each of dom0's writes has its own commit.
  void all_are_in_history() {
    const auto began = steady_clock::now();
    EXPECT_TRUE(eventually([&] { return status(dom0(), "history-lag") == 0; }));
    std::printf("  history caught up after %ld ms\n",
                static_cast<long>(
                    std::chrono::duration_cast<milliseconds>(steady_clock::now() - began).count()));
    // An epoch may have ended (docs/reference/git-format.md). The rollup/1m branch may not exist
    // yet, so it is excluded with a glob.
    const std::string single = " main --glob='refs/epochs/*' --not --branches='rollup/1[m]'";
    const std::string log =
        run("git -C " + daemon().history_dir() + " log --author='^dom0 ' --format=%B" + single);
    int missing = 0;
    for (int i = 1; i <= written_; ++i) {
      if (log.find("→" + number(i) + '\n') == std::string::npos &&
          log.find(' ' + number(i) + '\n') == std::string::npos) {
        ++missing;
      }
    }
    EXPECT_EQ(missing, 0) << "total writes: " << written_;
    EXPECT_EQ(log.find("Squashed:"), std::string::npos)
        << "dom0 did not cause the lag, so its commits must not be squashed";
    EXPECT_EQ(run("git -C " + daemon().history_dir() + " log --grep='^gap: ' --format=%s" + single),
              "");
    EXPECT_EQ(rm(dom0(), kNumbered), kOk);
  }

  static std::string number(int i) { return "number-" + std::to_string(i) + "-of-dom0"; }
  static constexpr const char* kNumbered = "/numbered";

  int written_ = 0;
  int refused_ = 0;
};

// --- Minimum journal size --------------------------------------------------------

/// Writes a configuration file that sets the minimum journal size, and returns its path.
std::string smallest_budget() {
  static const TempDir directory("/dev/shm");
  std::string path = directory.path() + "/budget.toml";
  std::ofstream(path) << "journal-max-size = '4M'\n";
  return path;
}

class Trace : public Room {
 protected:
  Trace() : Room({"--config", smallest_budget()}) {}
  void SetUp() override {
    Room::SetUp();
    add_guest(kBad);
  }
};

TEST_F(Trace, G3_DeepPathFloodHidesNoDom0Writes) {
  std::string path = "d";
  for (int i = 1; i < 900; ++i) path += "/d";
  {
    const Busy busy;
    write_beside(
        {kBad},
        [&](FakeGuest& guest) {
          EXPECT_EQ(mkdir(guest, path), kOk);
          EXPECT_EQ(rm(guest, "d"), kOk);
        },
        flood_time(10), milliseconds(20));
  }
  all_are_in_history();
}

TEST_F(Trace, G3_LargeValueFloodHidesNoDom0Writes) {
  std::mt19937_64 random{1};
  int turn = 0;
  {
    const Busy busy;
    write_beside(
        {kBad},
        [&](FakeGuest& guest) {
          const std::string path = "f/" + std::to_string(turn++ % 380);
          EXPECT_EQ(write(guest, path, random_text(random, 2000)), kOk);
        },
        flood_time(10), milliseconds(20));
  }
  all_are_in_history();
}

// --- Small /run ------------------------------------------------------------------

/// Mounts a file system the size of /run in a 512 MB dom0, which is a tenth of its memory.
class HasSmallRun {
 protected:
  HasSmallRun() {
    test::leave_mount_namespace();
    mount_.emplace(place_.path() + "/run", 51U << 20);
  }
  TempDir place_;
  std::optional<test::SmallMount> mount_;
};

class SmallRun : private HasSmallRun, public Room {
 protected:
  SmallRun() : Room({"--journal-dir", place_.path() + "/run/journal"}) {}
};

TEST_F(SmallRun, G4_Dom0WritesSucceedWithSixteenGuestsAtQuota) {
  constexpr int kGuests = 16;
  constexpr int kNodes = 970;  // leaves quota for the domain path and the directories
  const auto name = [](int i) {
    return "n/" + std::to_string(i / 40) + '/' + std::to_string(i % 40);
  };
  std::vector<std::uint32_t> guests;
  for (int i = 0; i < kGuests; ++i) {
    guests.push_back(kBad + static_cast<std::uint32_t>(i));
    add_guest(guests.back());
  }
  const std::string value(1900, 'v');
  const auto time = flood_time(15);
  const auto end = steady_clock::now() + time;
  std::atomic<long> begun = 0;
  std::atomic<long> ready = 0;
  std::atomic<long> commits = 0;
  std::atomic<long> refused = 0;
  const auto act = [&](FakeGuest& guest) {
    if (steady_clock::now() >= end) return;  // leave the nodes in place
    const long round = begun++ / kGuests;
    const std::uint32_t tx = start(guest);
    for (int i = 0; i < kNodes; ++i) {
      EXPECT_EQ(write(guest, name(i), value + std::to_string(round), tx), kOk);
    }
    // Wait for the other guests, so that all commit at the same time.
    ++ready;
    while (ready < (round + 1) * kGuests && steady_clock::now() < end) {
      std::this_thread::sleep_for(milliseconds(1));
    }
    ++(commit(guest, tx) == kOk ? commits : refused);
    for (int i = 0; i < kNodes && steady_clock::now() < end; i += 5) {
      EXPECT_EQ(write(guest, name(i), std::to_string(round) + value), kOk);
    }
    if (steady_clock::now() < end) {
      EXPECT_EQ(rm(guest, "n"), kOk);
    }
  };
  write_beside(guests, act, time, milliseconds(5));
  std::printf("  %ld transactions, %ld rejected\n", commits.load(), refused.load());
  EXPECT_EQ(refused, 0);
  EXPECT_GE(commits, kGuests);
  // The state is 30 MB, so a second checkpoint does not fit in /run.
  const std::string newest = read(dom0(), kNumbered);
  EXPECT_EQ(daemon().terminate(), 0);
  EXPECT_FALSE(std::filesystem::is_empty(daemon().state_dir() + "/checkpoints"));
  daemon().restart();
  reconnect_dom0();
  EXPECT_EQ(read(dom0(), kNumbered), newest);
  all_are_in_history();
}

}  // namespace
}  // namespace vxs::abuse
