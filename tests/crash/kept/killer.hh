// Kills the daemon repeatedly, and detects when it is serving again.
#pragma once

#include <memory>
#include <optional>
#include <random>
#include <vector>

#include "tests/crash/kept/crowd.hh"
#include "tests/crash/kept/host.hh"
#include "tests/crash/kept/link.hh"
#include "tests/crash/kept/point_plan.hh"

namespace vxs::test::kept {

class Killer {
 public:
  // `connect` opens the connection used to probe the daemon after each kill. `options`, `host` and
  // `pool` must outlive the killer.
  Killer(const Options& options, Host& host, Crowd& crowd, Connect connect);

  // Performs any work that is due. Throws Violation if the daemon does not recover or closes the
  // probe connection.
  void turn(Time now);
  // Descriptors that become readable when run_once() has work to do.
  [[nodiscard]] std::vector<int> descriptors() const;
  // How long the caller may wait before the next call to run_once().
  [[nodiscard]] std::chrono::milliseconds idle(Time now) const;

  // True once the requested number of kills has been reached.
  [[nodiscard]] bool is_done() const;
  [[nodiscard]] bool serves() const { return phase_ == Phase::kServing; }
  [[nodiscard]] bool connected() const { return link_ != nullptr; }
  // Schedules the next kill at a random delay from `now`.
  void rest(Time now);
  [[nodiscard]] std::uint64_t in_recovery() const { return in_recovery_; }
  // Returns the --crash-points summary, or "" without that option. Throws Violation if the
  // supervisor logged a different number of crashes than expected.
  [[nodiscard]] std::string points() const;

 private:
  enum class Phase : std::uint8_t { kServing, kDying, kDown };

  void kill(Time now);
  void ask_for_update();
  void send();
  void on_death(Time now);
  void on_served(Time now);
  void watch_recovery(Time now);
  void connect();
  void ask();
  void listen(Time now);
  void lost(Time now);
  Time soon(Time now);
  [[nodiscard]] bool may_strike() const;

  const Options& options_;
  Host& host_;
  Crowd& crowd_;
  Connect connect_;
  std::mt19937_64 random_;
  std::unique_ptr<Link> link_;
  std::optional<Conversation> talk_;
  Phase phase_ = Phase::kServing;
  Pidfd victim_;
  Time killed_at_{}, died_at_{}, kill_at_{}, try_at_{};
  bool again_ = false;  // Kill the next daemon during its recovery.
  std::optional<Time> kill_again_at_;
  std::uint64_t in_recovery_ = 0;
  std::optional<PointPlan> plan_;
};

}  // namespace vxs::test::kept
