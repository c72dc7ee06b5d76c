// The main loop of kill_soak: apply load, kill the daemon, restart it and verify its state.
#pragma once

#include <chrono>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/crash/load_client.hh"
#include "tests/crash/soak_options.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {

class Soak {
 public:
  explicit Soak(const SoakOptions& options);

  // Runs all iterations. Throws std::runtime_error if data was lost or corrupted.
  void run();
  // Returns a summary such as "50 kills, 12345 acknowledged changes verified, ...".
  [[nodiscard]] std::string statistics() const;
  // Returns the daemon's output, for failure reports.
  [[nodiscard]] std::string output() const { return daemon_.output(); }

 private:
  using Milliseconds = std::chrono::duration<double, std::milli>;

  void set_up();
  void load_and_kill();
  void restart();
  // Checks that the restarted daemon has recovered the changes that the clients expect.
  void verify();
  // Checks that the history passes fsck, matches the store and still contains all of `heads_`.
  void check_repository();
  // Adds the current head of `main` to `heads_`.
  void record_head();
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  SoakOptions options_;
  std::mt19937_64 random_;
  SharedLoad shared_;
  std::vector<std::unique_ptr<LoadClient>> clients_;
  support::VxenstoredProcess daemon_;
  std::set<std::string> heads_;  // Commits that have been the head of `main`.
  std::uint64_t last_seq_ = 0;
  std::uint64_t verified_changes_ = 0;
  int kills_in_recovery_ = 0, kills_in_shutdown_ = 0, checks_ = 0;
  std::vector<double> restarts_ms_;
  double slowest_catch_up_ms_ = 0;
};

}  // namespace vxs::test
