// Crashes the daemon at each named crash point in turn (--crash-points).
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/crash/kept/conversation.hh"
#include "tests/crash/kept/crash_points.hh"
#include "tests/crash/kept/host.hh"
#include "tests/crash/kept/options.hh"
#include "tests/crash/kept/standstill.hh"

namespace vxs::test::kept {

// A crash point and the way to reach it.
struct PointStep {
  ListedPoint point;
  bool by_update = false;  // Reached by a live update, not by a kill or the client load.
};
// Returns all steps that apply to these options. Start-up points appear twice: once after SIGKILL,
// and once in the new daemon of a live update.
std::vector<PointStep> steps_for(const Options& options);

class PointPlan {
 public:
  // `options` and `host` must outlive the plan. Throws std::runtime_error if a documented point is
  // missing from the binaries.
  PointPlan(const Options& options, const Host& host);

  // Arms the next crash point. If the point is reached during a restart, also kills `victim`.
  // Returns true if the caller must now request a live update with the arguments below.
  [[nodiscard]] bool strike(const Pidfd& victim, Time now);
  // Arguments for `live-update -f` and `live-update -c`.
  [[nodiscard]] const std::string& update_file() const { return runner_; }
  [[nodiscard]] const std::string& update_line() const { return line_; }
  // Checks the reply to `live-update -s`. Returns an error message, or "" if it is as expected.
  [[nodiscard]] std::string judge_update(const std::string& answer);
  // Returns true, once, if the update was refused because the disk is slow. This is allowed, and
  // the caller should request the update again.
  [[nodiscard]] bool asks_again();

  // If the supervisor has just stopped at the armed point, kills the daemon, resumes the supervisor
  // and returns true. Throws Violation on a timeout, like check_timeout().
  [[nodiscard]] bool watch_supervisor(const Pidfd& victim, Time now);
  [[nodiscard]] bool watches_supervisor() const { return standstill_ != nullptr; }
  // Throws Violation if the armed point was not reached in time.
  void check_patience(Time now) const;
  // Called when the daemon passed to arm_next() has exited.
  void died();
  // Called when a daemon is serving again. Throws Violation if it should have crashed during
  // start-up.
  void served();

  // Number of crashes at crash points that the supervisor should have logged so far.
  [[nodiscard]] std::size_t told() const { return met_ - untold_; }
  [[nodiscard]] std::size_t strikes() const { return next_; }
  [[nodiscard]] std::string summary() const;

 private:
  [[nodiscard]] bool is_set_at_exec() const;
  [[nodiscard]] bool is_of_supervisor() const;
  void set_in_supervisor(const Pidfd& victim);

  const Options& options_;
  const Host& host_;
  std::string program_;
  std::string supervisor_;
  std::string runner_;
  std::string line_;
  PointPlaces places_;
  PointPlaces supervisor_places_;
  std::vector<PointStep> steps_;
  std::size_t next_ = 0;
  const PointStep* current_ = nullptr;
  std::unique_ptr<Standstill> standstill_;
  std::optional<Time> give_up_at_;
  bool refused_ = false;
  std::size_t met_ = 0, untold_ = 0;
};

}  // namespace vxs::test::kept
