// The main loop of kill_soak. Clients send requests while the daemon is killed repeatedly. At
// intervals, the loop waits for all clients to become idle, and then checks the contents of the
// store and the resource usage of the daemon and the supervisor.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "tests/crash/preserved/client_pool.hh"
#include "tests/crash/preserved/history_killer.hh"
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
  // Advances the toolstack and the clients by one step, waiting at most `max_wait_time`.
  void run_once(std::chrono::milliseconds max_wait_time, std::vector<int> extra_fds);
  // Quiesces the clients, checks the store and the resource usage, and then resumes the load.
  void run_full_check();
  // Quiesces the clients, and compares the store with their acknowledged writes.
  void check_store();
  void resume_load();
  // Stops the load and waits until the clients and the toolstack are idle.
  void quiesce();
  [[nodiscard]] bool is_quiesced() const;
  // Checks that the two counters of each CounterPair are equal, and that their value is consistent
  // with the number of commits.
  void check_pairs(support::WireClient& client);
  void check_daemon_counts(support::WireClient& client);
  void wait_for_history_idle();
  // Checks that the newest commit has the store's tree. A change that the history dropped without a
  // gap commit, which is a snapshot, would make them differ.
  void check_history();
  void sample_resources();

  Options options_;
  std::unique_ptr<support::FakeMachine> machine_;
  Host host_;
  // Number of connections that the daemon has before any client connects (the dom0 kernel's ring).
  std::uint64_t baseline_connections_ = 0;
  std::unique_ptr<Toolstack> toolstack_;
  std::unique_ptr<ClientPool> pool_;
  std::unique_ptr<Killer> killer_;
  HistoryKiller history_killer_;
  LeakDetector daemon_leaks_, history_leaks_, supervisor_leaks_;
  std::uint64_t full_checks_ = 0;
  std::uint64_t checked_kills_ = 0, checked_seq_ = 0;  // At the last check_store().
  Clock::duration duration_{};
};

}  // namespace vxs::test::preserved
