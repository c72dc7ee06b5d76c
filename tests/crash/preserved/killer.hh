// Kills the daemon, or all processes, repeatedly, and detects when a daemon is serving again.
#pragma once

#include <memory>
#include <optional>
#include <random>
#include <vector>

#include "tests/crash/preserved/client_pool.hh"
#include "tests/crash/preserved/crash_point_plan.hh"
#include "tests/crash/preserved/host.hh"
#include "tests/crash/preserved/link.hh"

namespace vxs::test::preserved {

class Killer {
 public:
  // `connect` opens the connection used to probe the daemon after each kill. `options`, `host` and
  // `pool` must outlive the killer.
  Killer(const Options& options, Host& host, ClientPool& pool, Connect connect);

  // Performs any work that is due. Throws Violation if the daemon does not recover or closes the
  // probe connection.
  void run_once(Time now);
  // Descriptors that become readable when run_once() has work to do.
  [[nodiscard]] std::vector<int> descriptors() const;
  // How long the caller may wait before the next call to run_once().
  [[nodiscard]] std::chrono::milliseconds max_wait(Time now) const;

  // True once the requested number of kills has been reached.
  [[nodiscard]] bool is_done() const;
  [[nodiscard]] bool is_serving() const { return phase_ == Phase::kServing; }
  [[nodiscard]] bool connected() const { return link_ != nullptr; }
  // Schedules the next kill at a random delay from `now`.
  void schedule_kill(Time now);
  [[nodiscard]] std::uint64_t kills_in_recovery() const { return kills_in_recovery_; }
  [[nodiscard]] std::uint64_t kills_in_shutdown() const { return kills_in_shutdown_; }
  // Returns the --crash-points summary, or "" without that option. Throws Violation if the
  // supervisor logged a different number of crashes than expected.
  [[nodiscard]] std::string verify_crash_points() const;

 private:
  enum class Phase : std::uint8_t { kServing, kShuttingDown, kDying, kDown };

  void kill(Time now);
  // Kills all processes and starts them again, sometimes with further kills during recovery.
  void restart_all();
  void request_live_update();
  void send();
  void on_daemon_exit(Time now);
  void on_recovered(Time now);
  void poll_recovery(Time now);
  void connect();
  void send_probe();
  void receive(Time now);
  Time random_kill_time(Time now);
  [[nodiscard]] bool can_kill() const;

  const Options& options_;
  Host& host_;
  ClientPool& pool_;
  Connect connect_;
  std::mt19937_64 random_;
  std::unique_ptr<Link> link_;
  std::optional<RequestTracker> tracker_;
  Phase phase_ = Phase::kServing;
  Pidfd victim_;
  Time killed_at_{}, exited_at_{}, kill_at_{}, retry_at_{};
  bool kill_during_recovery_ = false;  // Kill the next daemon during its recovery.
  std::optional<Time> kill_again_at_;
  std::uint64_t kills_in_recovery_ = 0, kills_in_shutdown_ = 0;
  std::optional<CrashPointPlan> plan_;
};

}  // namespace vxs::test::preserved
