// Measures the disk writes that the history causes on a quiet host, with 5 changes per second and
// no readers.
#include <gtest/gtest.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/eventually.hh"
#include "tests/support/ext4_disk.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

using std::chrono::steady_clock;
using support::WireClient;
using support::zstrings;

constexpr std::uint64_t kMaxBytesPerChange = 10'000;
constexpr int kChangesPerTenSeconds = 50;

// The nodes of 50 VMs, each with 24 device keys.
class Nodes {
 public:
  explicit Nodes(const std::string& socket) : client_(socket) {
    for (int i = 0; i < kCount; ++i) send("0");
    take_replies();
  }
  // Writes `count` nodes. Consecutive writes go to different VMs.
  void change(int count) {
    for (int i = 0; i < count; ++i) send(std::to_string(++values_ % 1000));
    take_replies();
  }
  std::uint64_t status(const std::string& key) { return test::status_number(client_, key); }

 private:
  static constexpr int kVms = 50, kCount = kVms * 24;

  void send(const std::string& value) {
    const int vm = next_ % kVms + 1, key = next_ / kVms;
    next_ = (next_ + 1) % kCount;
    const std::string path = "/local/domain/" + std::to_string(vm) + "/device/vif/" +
                             std::to_string(key / 6) + "/key" + std::to_string(key % 6);
    client_.send(
        {.type = support::kWrite, .req_id = 1, .tx_id = 0, .payload = zstrings({path}) + value});
    ++pending_;
  }
  void take_replies() {
    for (; pending_ > 0; --pending_) {
      if (client_.reply().is_error()) ADD_FAILURE() << "write failed";
    }
  }

  WireClient client_;
  int next_ = 0, pending_ = 0, values_ = 0;
};

// With VXS_SIZE=1640, the test runs in real time for that many seconds. By default it sends
// ten seconds' worth of changes in a burst and triggers publication with a status request, which
// writes the same data.
TEST(DiskCost, AtMostTenKilobytesPerChangeAtFiveChangesPerSecond) {
  support::Ext4Disk::require_support();
  const support::TempDir dir{support::scratch_parent()};
  const std::string image = dir.path() + "/disk", mounted = dir.path() + "/mounted";
  support::Ext4Disk::create_image(image, 4096);
  const support::Ext4Disk disk(image, mounted);
  // The journal and the sockets are on tmpfs, as on a real host.
  const support::VxenstoredProcess daemon(
      {.args = {"--state-dir", mounted + "/state"}, .parent_dir = support::scratch_parent()});
  Nodes nodes(daemon.socket_path());
  const auto publish = [&] {
    const std::uint64_t seq = nodes.status("seq");
    ASSERT_TRUE(support::eventually([&] { return nodes.status("history-seq") >= seq; }));
  };
  publish();
  const std::uint64_t before = disk.bytes_written();
  int changes = 0;
  const int real_seconds = support::run_size(0);
  if (real_seconds == 0) {
    for (int i = 0; i < 40 && !HasFatalFailure(); ++i, changes += kChangesPerTenSeconds) {
      nodes.change(kChangesPerTenSeconds);
      publish();
    }
  } else {
    const auto begin = steady_clock::now();
    for (; changes < 5 * real_seconds; ++changes) {
      // Delay: paces the load.
      std::this_thread::sleep_until(begin + changes * std::chrono::milliseconds(200));
      nodes.change(1);
    }
    publish();
  }
  const std::uint64_t bytes_per_change =
      (disk.bytes_written() - before) / static_cast<std::uint64_t>(changes);
  std::printf("%d changes, %llu bytes written to disk per change\n", changes,
              static_cast<unsigned long long>(bytes_per_change));
  EXPECT_LE(bytes_per_change, kMaxBytesPerChange);
}

}  // namespace
}  // namespace vxs::daemon
