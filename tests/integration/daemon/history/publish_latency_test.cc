// Measures the time from a change being acknowledged to its commit appearing on `main` while a
// reader is polling. tests/bench/instructions.cc checks the limit of one second, on a manual clock.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <deque>
#include <string>
#include <thread>
#include <vector>

#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"
#include "tests/support/eventually.hh"
#include "tests/support/long_run.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;
using support::WireClient;
using support::zstrings;

#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr bool kCheckTiming = false;
#else
constexpr bool kCheckTiming = true;
#endif

constexpr int kCommitsPerMs = 5;
constexpr milliseconds kPollInterval{5};

// Returns the duration of the measurement: 3 seconds, or VXS_SIZE if set.
std::chrono::seconds measurement_duration() { return std::chrono::seconds(support::run_size(3)); }

// Generates 5,000 single-write commits per second until it is stopped or destroyed.
class Writer {
 public:
  explicit Writer(const std::string& socket) : thread_([this, socket] { run(socket); }) {}
  ~Writer() { (void)stop(); }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;
  // Stops the thread and returns the number of commits.
  long stop() {
    stop_ = true;
    if (thread_.joinable()) thread_.join();
    return commits_;
  }

 private:
  void run(const std::string& socket) {
    WireClient client(socket);
    for (auto due = steady_clock::now(); !stop_; due += milliseconds(1)) {
      // Delay: paces the load.
      std::this_thread::sleep_until(due);
      for (int i = 0; i < kCommitsPerMs; ++i) {
        const long number = commits_ + i;
        const std::string path = "/load/" + std::to_string(number % 1000);
        client.send({.type = support::kWrite,
                     .req_id = 1,
                     .tx_id = 0,
                     .payload = zstrings({path}) + std::to_string(number)});
      }
      for (int i = 0; i < kCommitsPerMs; ++i) {
        if (client.reply().is_error()) ADD_FAILURE() << "write failed";
      }
      commits_ += kCommitsPerMs;
    }
  }

  std::atomic<bool> stop_ = false;
  long commits_ = 0;    // accessed only by the thread until it is joined
  std::thread thread_;  // declared last because it uses the other members
};

// Opens the repository and returns the value of /mark on `main`, or 0 if it does not exist yet.
int mark_on_main(const std::string& repository) {
  const auto opened = store::reader::Repository::open(repository);
  if (!opened) return 0;
  const auto main = opened->main_head();
  if (!main) return 0;
  const auto head = store::reader::read_commit_head(*opened, *main);
  if (!head) return 0;
  const store::reader::TreeView tree(*opened, head->tree);
  const auto mark = tree.find("/mark");
  if (!mark || !*mark) return 0;
  const std::string text = tree.value(**mark).value_or("");
  int number = 0;
  (void)std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

// Repeatedly writes /mark and polls `main` for the new values. Returns the latencies in ascending
// order.
std::vector<milliseconds> measure_latencies(const support::VxenstoredProcess& daemon) {
  struct Mark {
    int number;
    steady_clock::time_point acknowledged;
  };
  WireClient client(daemon.socket_path());
  std::deque<Mark> pending;
  std::vector<milliseconds> latencies;
  const auto until = steady_clock::now() + measurement_duration();
  for (int next = 1; steady_clock::now() < until || !pending.empty(); ++next) {
    if (steady_clock::now() < until) {
      const std::string value = zstrings({"/mark"}) + std::to_string(next);
      EXPECT_EQ(client.call(support::kWrite, value).error(), "");
      pending.push_back({next, steady_clock::now()});
    }
    support::request_history_publish(client);
    const int seen = mark_on_main(daemon.history_dir());
    const auto now = steady_clock::now();
    for (; !pending.empty() && pending.front().number <= seen; pending.pop_front()) {
      latencies.push_back(
          std::chrono::duration_cast<milliseconds>(now - pending.front().acknowledged));
    }
    if (now > until + std::chrono::minutes(kCheckTiming ? 1 : 10)) {
      ADD_FAILURE() << pending.size() << " marks never appeared on main";
      break;
    }
    // Delay: the sampling interval.
    std::this_thread::sleep_for(kPollInterval);
  }
  std::sort(latencies.begin(), latencies.end());
  return latencies;
}

TEST(PublishLatency, EveryChangeAppearsAt5000CommitsPerSecond) {
  support::reserve_shared_memory();
  const support::VxenstoredProcess daemon({.parent_dir = "/dev/shm"});
  Writer writer(daemon.socket_path());
  const auto begin = steady_clock::now();
  const std::vector<milliseconds> latencies = measure_latencies(daemon);
  const std::chrono::duration<double> elapsed = steady_clock::now() - begin;
  const double rate = static_cast<double>(writer.stop()) / elapsed.count();
  ASSERT_FALSE(latencies.empty());
  std::printf("%.0f commits/s; visible after %ld ms (median of %zu), at most %ld ms\n", rate,
              static_cast<long>(latencies[latencies.size() / 2].count()), latencies.size(),
              static_cast<long>(latencies.back().count()));
  if (!kCheckTiming) return;
  EXPECT_LE(latencies.back(), support::kDefaultTimeout);
}

}  // namespace
}  // namespace vxs::daemon
