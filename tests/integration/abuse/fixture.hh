// Fixture for tests that attack the daemon. It provides a fake Xen machine, a vxenstored process, a
// dom0 socket client, a well-behaved guest and any number of malicious guests.
// docs/internals/security-tests.md describes the measurements and their limits.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/integration/abuse/commit_time.hh"
#include "tests/integration/abuse/requests.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::abuse {

using namespace support;  // every test uses the message types and the guest classes
using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

constexpr long kKiB = 1024;
constexpr long kMiB = 1024 * kKiB;

/// READ latency, excluding the time that the client or the daemon spent waiting for a CPU.
struct Latency {
  microseconds median{};
  microseconds p99{};
  microseconds longest{};
};

class Abuse : public testing::Test {
 protected:
  /// The domids of the well-behaved guest and of the first malicious guest.
  static constexpr std::uint32_t kGoodDomid = 1;
  static constexpr std::uint32_t kBadDomid = 2;

  /// `args` are added to the daemon's command line.
  explicit Abuse(std::vector<std::string> args = {});
  /// Starts the daemon and the good guest, and measures the baseline latency of that guest and
  /// dom0.
  void SetUp() override;
  /// Destroys all guests. Then checks that the daemon is still running, that CONTROL check returns
  /// OK, and that no nodes, watches, transactions or domains have leaked.
  void TearDown() override;

  /// Creates a domain and its domain path as a toolstack would, and introduces it. Uses the
  /// toolstack() connection.
  FakeGuest& add_guest(std::uint32_t domid);
  /// Creates /local/domain/<domid>, owned by the guest, as required before INTRODUCE.
  void create_domain_path(std::uint32_t domid);
  [[nodiscard]] FakeGuest& guest(std::uint32_t domid) { return *guests_.at(domid); }
  [[nodiscard]] FakeGuest& good_guest() { return guest(kGoodDomid); }
  [[nodiscard]] WireClient& dom0() { return *dom0_; }
  /// A second dom0 connection, for use on the attack thread of measure_during().
  [[nodiscard]] WireClient& toolstack() { return *toolstack_; }
  /// Reopens both dom0 connections after a daemon restart.
  void reconnect_dom0();
  [[nodiscard]] FakeMachine& machine() { return machine_; }
  [[nodiscard]] VxenstoredProcess& daemon() { return *daemon_; }
  static std::string domain_path(std::uint32_t domid, const std::string& suffix = "");

  /// Sends INTRODUCE for an existing guest and returns the reply.
  std::string introduce(FakeGuest& guest);
  /// Destroys the domains, and waits until the daemon has unmapped their ring pages and finished
  /// cleaning up.
  void destroy(const std::vector<std::uint32_t>& domids);
  void destroy(std::uint32_t domid) { destroy(std::vector<std::uint32_t>{domid}); }

  /// Runs `attack` in a loop on a separate thread while measuring the READ latency of the good
  /// guest and dom0. Checks that both stay within the limits and that the daemon's memory usage
  /// grows by at most `memory_bound` bytes. A WireError stops the loop. Returns the number of
  /// iterations.
  long measure_during(const std::function<void()>& attack, long memory_bound = kMemoryBound);

  /// Measures the READ latency of dom0 and the good guest, and checks that the p99 is at most 10
  /// times `commit`, and the maximum at most 40 times. See commit_time().
  void expect_low_latency(microseconds commit);

  /// The maximum memory growth that one guest may cause (docs/internals/security-tests.md).
  static constexpr long kMemoryBound = 24 * kMiB;

  /// Returns the daemon's private memory (RssAnon) in bytes.
  [[nodiscard]] long memory() const;

 private:
  Latency latency(FrameClient& client, const std::string& path, int samples = 150);
  /// Repeats the measurement a few times while it exceeds `limit`, and returns the best values.
  Latency best_latency(FrameClient& client, const std::string& path, const Latency& limit,
                       int samples = 150);
  void expect_within_limit(const char* client_name, const Latency& baseline, const Latency& loaded,
                           const Latency& limit);

  std::vector<std::string> args_;
  FakeMachine machine_;
  std::optional<VxenstoredProcess> daemon_;
  std::optional<WireClient> dom0_;
  std::optional<WireClient> toolstack_;
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
  long nodes_before_ = 0;
  long watches_before_ = 0;
  Latency good_baseline_;
  Latency dom0_baseline_;
};

}  // namespace vxs::abuse
