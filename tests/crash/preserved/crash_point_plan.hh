// Crashes the daemon at each named crash point in turn (--crash-points).
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/crash/preserved/host.hh"
#include "tests/crash/preserved/options.hh"
#include "tests/crash/preserved/request_tracker.hh"
#include "tests/support/crash_point_tracer.hh"
#include "tests/support/crash_points.hh"

namespace vxs::test::preserved {

// A crash point and the way to reach it.
struct CrashStep {
  DocumentedCrashPoint point;
  bool via_live_update = false;  // Reached by a live update, not by a kill or the client load.
};
// Returns all steps that apply to these options. Start-up points appear twice: once after SIGKILL,
// and once in the new daemon of a live update.
std::vector<CrashStep> crash_steps(const Options& options);

class CrashPointPlan {
 public:
  // `options` and `host` must outlive the plan. Throws std::runtime_error if a documented point is
  // missing from the binary.
  CrashPointPlan(const Options& options, const Host& host);

  // Arms the next crash point. If the point is reached during a restart, also kills `victim`, the
  // current daemon. Returns true if the caller must now request a live update to update_file().
  [[nodiscard]] bool arm_next(const Pidfd& victim, Time now);
  [[nodiscard]] const std::string& update_file() const { return program_; }
  // Checks the reply to `live-update -s`. Returns an error message, or "" if it is as expected.
  [[nodiscard]] std::string check_update_reply(const std::string& reply);
  // Returns true, once, if the update was refused because replication is slow. This is allowed, and
  // the caller should request the update again.
  [[nodiscard]] bool consume_update_retry();

  // If the supervisor has just stopped at the armed point, kills the daemon, resumes the supervisor
  // and returns true. Throws Violation on a timeout, like check_timeout().
  [[nodiscard]] bool poll_supervisor(const Pidfd& victim, Time now);
  [[nodiscard]] bool is_tracing_supervisor() const { return tracer_ != nullptr; }
  // Throws Violation if the armed point was not reached in time.
  void check_timeout(Time now) const;
  // Called when the daemon passed to arm_next() has exited.
  void on_daemon_exit();
  // Called when a daemon is serving again. Throws Violation if it should have crashed during
  // start-up.
  void on_recovered();

  // Number of crashes at crash points that the supervisor should have logged so far.
  [[nodiscard]] std::size_t expected_logged_crashes() const {
    return crash_count_ - unlogged_crash_count_;
  }
  [[nodiscard]] std::size_t steps_started() const { return next_step_; }
  [[nodiscard]] std::string summary() const;

 private:
  [[nodiscard]] bool is_armed_at_exec() const;
  [[nodiscard]] bool is_supervisor_point() const;
  void arm_in_supervisor(const Pidfd& victim);

  const Options& options_;
  const Host& host_;
  std::string program_;
  CrashPointOffsets offsets_;
  std::vector<CrashStep> steps_;
  std::size_t next_step_ = 0;
  const CrashStep* current_step_ = nullptr;
  std::unique_ptr<CrashPointTracer> tracer_;
  std::optional<Time> deadline_;
  bool update_refused_ = false;
  std::size_t crash_count_ = 0, unlogged_crash_count_ = 0;
};

}  // namespace vxs::test::preserved
