// Fixture for attacks by several guests that stay within their quotas.
#pragma once

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>

#include "tests/integration/abuse/commit_time.hh"
#include "tests/integration/abuse/requests.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::abuse {

using namespace support;
using std::chrono::microseconds;

constexpr long kMiB = 1024 * 1024;
/// The bound in docs/explanation/security.md: this many memory quotas for each guest, and the limit
/// on old versions of the tree.
constexpr long kQuotaMultiple = 4;
constexpr long kSnapshotLimit = 16 * kMiB;

inline std::string chain(std::string path, unsigned levels) {
  while (levels-- > 0) path += "/a";
  return path;
}

class Collusion : public testing::Test {
 protected:
  /// `config` is the text of the configuration file.
  explicit Collusion(const std::string& config = "")
      : daemon_({.args = {"--config", write_config(config)},
                 .parent_dir = support::scratch_parent(),
                 .machine = machine_.dir()}) {}
  std::string write_config(const std::string& text) const {
    std::string path = config_dir_.path() + "/vxenstored.toml";
    std::ofstream(path) << text;
    return path;
  }

  void TearDown() override {
    EXPECT_EQ(control(dom0_, {"check"}), "OK");
    if (HasFailure()) std::printf("daemon log:\n%s\n", daemon_.output().c_str());
  }

  static std::string home(const FakeGuest& guest) {
    return fmt::format("/local/domain/{}", guest.domid());
  }
  /// Creates a guest with the lowest free domid.
  FakeGuest& add_guest() {
    std::uint32_t domid = 1;
    while (guests_.contains(domid)) ++domid;
    machine_.create_domain(domid);
    FakeGuest& guest = guests_.try_emplace(domid, machine_.machine(), domid).first->second;
    EXPECT_EQ(mkdir(dom0_, home(guest)), kOk);
    EXPECT_EQ(set_perms(dom0_, home(guest), fmt::format("n{}", domid)), kOk);
    EXPECT_EQ(call(dom0_, kIntroduce, std::string_view(guest.introduce_payload())), kOk);
    return guest;
  }
  /// Destroys guests, and repeats `meanwhile` until they have been released. Returns the longest
  /// CPU time that the daemon uses between two replies to dom0.
  microseconds destroy(
      const std::vector<std::uint32_t>& domids, const std::function<void()>& meanwhile = [] {}) {
    const pid_t daemon = daemon_.daemon_pid();
    microseconds last = read_schedstat(daemon).cpu_time;
    microseconds longest{};
    for (const std::uint32_t domid : domids) guests_.erase(domid);
    machine_.destroy(domids);
    for (const std::uint32_t domid : domids) {
      EXPECT_TRUE(eventually([&] {
        meanwhile();
        const std::string reply = call(dom0_, kIsDomainIntroduced, {std::to_string(domid)});
        const microseconds now = read_schedstat(daemon).cpu_time;
        longest = std::max(longest, now - std::exchange(last, now));
        return reply == zstrings({"F"});
      }));
      EXPECT_TRUE(machine_.wait_until_gone(domid));
    }
    return longest;
  }
  void create(const std::string& path, const std::string& permissions) {
    ASSERT_EQ(mkdir(dom0_, path), kOk);
    ASSERT_EQ(set_perms(dom0_, path, permissions), kOk);
  }

  /// Returns the path of a guest's node in /shared. The subdirectories belong to dom0, so each node
  /// has to be removed separately.
  static std::string shared_node(std::uint32_t domid, unsigned number) {
    return fmt::format("/shared/{}/{}-{}", number % kSharedDirectories, domid, number);
  }
  void create_shared_directory() {
    create("/shared", "b0");
    for (unsigned i = 0; i < kSharedDirectories; ++i) create(fmt::format("/shared/{}", i), "b0");
  }
  /// Watches /shared until a quota is reached. Returns the watches.
  static std::vector<Event> fill_watch_quota(FakeGuest& guest, std::size_t token_size) {
    for (std::vector<Event> watches;;) {
      const std::string token = std::string(token_size, 't') + std::to_string(watches.size());
      if (watch(guest, "/shared", token) != kOk) {
        (void)guest.drain();
        return watches;
      }
      watches.push_back({"/shared", token});
    }
  }
  /// Makes the guests commit a large transaction each in /shared, at the same moment. Does not wait
  /// for the replies.
  void send_large_commits(const std::vector<std::uint32_t>& domids) {
    std::map<std::uint32_t, std::uint32_t> transactions;
    for (const std::uint32_t domid : domids) {
      const auto tx = transactions[domid] = start_tx(guests_.at(domid));
      for (unsigned i = 0; i < 900 && tx != 0; ++i)
        write(guests_.at(domid), shared_node(domid, i), "v", tx);
    }
    daemon_.stop_daemon();
    for (const auto& [domid, tx] : transactions)
      guests_.at(domid).send({.type = kTransactionEnd, .tx_id = tx, .payload = zstrings({"T"})});
    daemon_.resume_daemon();
  }

  static void share_home(FakeGuest& guest, bool shared) {
    set_perms(guest, home(guest), fmt::format("{}{}", shared ? 'b' : 'n', guest.domid()));
  }
  /// Creates nested nodes with large values. Each write to the innermost one copies all of them.
  static std::string create_heavy_chain(FakeGuest& guest, std::string path, unsigned levels) {
    while (levels-- > 0) write(guest, path += "/a", std::string(2000, 'v'));
    return path;
  }

  long heap() const { return memory("RssAnon:"); }
  long peak_memory() const { return memory("VmHWM:"); }
  long memory(std::string_view field) const {
    std::ifstream file(fmt::format("/proc/{}/status", daemon_.daemon_pid()));
    long kib = 0;
    for (std::string word; file >> word;) {
      if (word == field) file >> kib;
    }
    EXPECT_GT(kib, 0);
    return kib * 1024;
  }
  void expect_bounded_heap() {
    peak_growth_ = std::max(peak_growth_, heap() - idle_heap_);
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
    ASSERT_LE(peak_growth_, kQuotaMultiple * memory_quota_ * std::ssize(guests_) + kSnapshotLimit);
#endif
  }

  /// Kills the daemon, and returns the CPU time that its successor uses until dom0 has a reply.
  std::chrono::microseconds restart() {
    daemon_.kill_daemon();
    EXPECT_EQ(read(dom0_, "/"), "");
    return read_schedstat(daemon_.daemon_pid()).cpu_time;
  }
  /// Returns the CPU time that the old and the new daemon use until the reply.
  microseconds live_update() {
    const pid_t before = daemon_.daemon_pid();
    const microseconds start = read_schedstat(before).cpu_time;
    const std::string program = std::filesystem::read_symlink(fmt::format("/proc/{}/exe", before));
    EXPECT_EQ(control(dom0_, {"live-update", "-f", program}), "OK");
    dom0_.send({.type = kControl, .payload = zstrings({"live-update", "-s", "-t", "60"})});
    microseconds end = start;
    EXPECT_TRUE(eventually([&] {
      end = std::max(end, read_schedstat(before).cpu_time);
      return has_exited(before);
    }));
    EXPECT_EQ(dom0_.reply().payload, kOk);
    return end - start + read_schedstat(daemon_.daemon_pid()).cpu_time;
  }
  /// Checks that a restart costs about the same with and without the guests' open transactions.
  void expect_restart_ignores_transactions(const std::function<void()>& abort_all) {
    const auto best = [this] { return std::min({restart(), restart(), restart()}).count(); };
    live_update();  // writes a checkpoint, so that every restart recovers the same records
    const long with_us = best();
    abort_all();
    ASSERT_EQ(status(dom0_, "open-transactions"), 0);
    const long without_us = best();
    std::printf("  restart: %ld us with transactions, %ld us without\n", with_us, without_us);
    EXPECT_LE(with_us, 2 * without_us + 10'000);
  }
  /// Exceeds the limit on the number of bases, so that all older transactions are rebased soon.
  void provoke_rebases() {
    for (const auto tx : std::exchange(dom0_transactions_, {})) EXPECT_EQ(commit(dom0_, tx), kOk);
    for (int i = 0; i < 65; ++i) {
      ASSERT_EQ(write(dom0_, "/tool/clock", ""), kOk);
      dom0_transactions_.push_back(start_tx(dom0_));
    }
  }

  static constexpr unsigned kSharedDirectories = 40;

  TempDir config_dir_;
  FakeMachine machine_;
  VxenstoredProcess daemon_;
  WireClient dom0_{daemon_.socket_path()};
  std::map<std::uint32_t, FakeGuest> guests_;
  std::vector<std::uint32_t> dom0_transactions_;
  const long memory_quota_ = std::stol(call(dom0_, kGetQuota, {"memory"}));
  const long idle_heap_ = heap();
  long peak_growth_ = 0;
};

}  // namespace vxs::abuse
