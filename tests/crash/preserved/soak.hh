// The main loop of the soak test. Runs the load and the kills, and periodically quiesces all
// clients for a full check of the store and of resource usage.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "tests/crash/preserved/client_pool.hh"
#include "tests/crash/preserved/host.hh"
#include "tests/crash/preserved/killer.hh"
#include "tests/crash/preserved/options.hh"
#include "tests/crash/preserved/resources.hh"
#include "tests/crash/preserved/toolstack.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test::preserved {

class Soak {
 public:
  // Starts the daemon and creates the initial nodes. Throws std::runtime_error.
  explicit Soak(const Options& options);

  // Throws Violation if a check fails, and std::runtime_error for any other failure.
  void run();

  // See Killer::verify_crash_points().
  [[nodiscard]] std::string verify_crash_points() const { return killer_->verify_crash_points(); }
  // Returns a multi-line report.
  [[nodiscard]] std::string summary() const;
  [[nodiscard]] std::string output() const { return host_.output(); }

 private:
  void run_once(std::chrono::milliseconds max_wait_time, std::vector<int> extra_fds);
  void run_full_check();
  void quiesce();
  [[nodiscard]] bool is_quiesced() const;
  void check_pairs(support::WireClient& client);
  void check_daemon_counts(support::WireClient& client);
  void wait_for_history_idle();
  void sample_resources();

  Options options_;
  std::unique_ptr<support::FakeMachine> machine_;
  Host host_;
  // Connections that the daemon starts with (the dom0 kernel).
  std::uint64_t baseline_connections_ = 0;
  std::unique_ptr<Toolstack> toolstack_;
  std::unique_ptr<ClientPool> pool_;
  std::unique_ptr<Killer> killer_;
  LeakDetector daemon_leaks_, supervisor_leaks_;
  std::uint64_t full_checks_ = 0;
  Clock::duration duration_{};
};

}  // namespace vxs::test::preserved
