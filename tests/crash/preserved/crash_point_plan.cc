#include "tests/crash/preserved/crash_point_plan.hh"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <stdexcept>
#include <utility>

#include "tests/support/daemon_ready.hh"
#include "tests/support/requests.hh"

namespace vxs::test::preserved {
namespace {

using Phase = DocumentedCrashPoint::Phase;

bool runs_in_supervisor(Phase phase) {
  return phase == Phase::kSupervisorServing || phase == Phase::kSupervisorStart ||
         phase == Phase::kSupervisorUpdate || phase == Phase::kSupervisorTrial ||
         phase == Phase::kChild;
}

// Returns text that the reply to `live-update -s` must contain.
std::string expected_reply(const DocumentedCrashPoint& point) {
  if (point.phase == Phase::kCheckpoint) return "Not in live-update session.";
  if (point.name == "exec-args-sent" || point.name == "update-marker-stored") {
    return "the old daemon crashed before the new binary was started";
  }
  const bool in_new_daemon = point.phase == Phase::kStart || point.phase == Phase::kTrial ||
                             point.phase == Phase::kOutcome;
  // Once READY has been sent the old daemon exits, so the update succeeds.
  return in_new_daemon && point.name != "ready-sent" ? "the new binary was killed by signal 5"
                                                     : "OK";
}

}  // namespace

std::vector<CrashStep> crash_steps(const Options& options) {
  auto points = parse_crash_point_list(support::required_env("VXS_SOURCE_DIR") +
                                       "/docs/internals/crash-points.md");
  std::erase_if(points, [&](const DocumentedCrashPoint& point) {
    const bool needs_guests = point.phase == Phase::kRing || point.phase == Phase::kRingReset;
    // A supervisor crash would close this test's connections. manager_test.cc covers these points.
    const bool crashes_supervisor =
        point.phase == Phase::kSupervisorNoDaemon || point.phase == Phase::kSupervisorManaged;
    const bool needs_hot_swap =
        point.phase == Phase::kHandover || point.phase == Phase::kTakeover ||
        point.phase == Phase::kSupervisorSwap;  // This test has no C xenstored.
    return crashes_supervisor || needs_hot_swap || (needs_guests && options.guests == 0);
  });
  std::vector<CrashStep> steps;
  for (const DocumentedCrashPoint& point : points) {
    // A live update starts by writing a checkpoint.
    const bool needs_live_update =
        point.phase == Phase::kUpdate || point.phase == Phase::kTrial ||
        point.phase == Phase::kOutcome || point.phase == Phase::kCheckpoint ||
        point.phase == Phase::kSupervisorUpdate || point.phase == Phase::kSupervisorTrial;
    steps.push_back({.point = point, .via_live_update = needs_live_update});
    if (point.phase == Phase::kStart) steps.push_back({.point = point, .via_live_update = true});
  }
  // Run the checkpoint points last, right after a live update. That update has just written a
  // checkpoint, so no periodic checkpoint can reach the point first, and no kill has left a partial
  // checkpoint behind.
  std::ranges::stable_partition(
      steps, [](const CrashStep& step) { return step.point.phase != Phase::kCheckpoint; });
  // A daemon that finds a partial checkpoint writes no new checkpoint for ten seconds. A crash at
  // checkpoint-written leaves a partial one, so that point must be the very last.
  std::ranges::stable_partition(
      steps, [](const CrashStep& step) { return step.point.name != "checkpoint-written"; });
  return steps;
}

CrashPointPlan::CrashPointPlan(const Options& options, const Host& host)
    : options_(options),
      host_(host),
      program_(support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored"),
      offsets_(read_crash_points(program_)),
      steps_(crash_steps(options)) {
  for (const CrashStep& step : steps_) {
    if (!offsets_.contains(step.point.name)) {
      throw std::runtime_error("crash point not found in the binary: " + step.point.name);
    }
  }
}

bool CrashPointPlan::is_armed_at_exec() const {
  const Phase phase = current_step_->point.phase;
  return phase == Phase::kStart || phase == Phase::kRestart || phase == Phase::kTrial ||
         phase == Phase::kOutcome;
}

bool CrashPointPlan::is_supervisor_point() const {
  return runs_in_supervisor(current_step_->point.phase);
}

bool CrashPointPlan::arm_next(const Pidfd& victim, Time now) {
  current_step_ = &steps_[next_step_++ % steps_.size()];
  const std::string& name = current_step_->point.name;
  deadline_.reset();
  if (is_supervisor_point()) {
    arm_in_supervisor(victim);
  } else if (is_armed_at_exec()) {
    std::ofstream(options_.control_file) << name << '\n';
    if (!current_step_->via_live_update) victim.kill9();
  } else if (!set_crash_point(victim.pid(), program_, offsets_.at(name))) {
    throw std::runtime_error("cannot arm crash point " + name);
  }
  // The client load continually exercises the code at every point, so the point must be reached
  // within the timeout.
  if (current_step_->via_live_update || !is_armed_at_exec()) {
    deadline_ = now + std::chrono::seconds(options_.timeout_s);
  }
  return current_step_->via_live_update;
}

std::string CrashPointPlan::check_update_reply(const std::string& reply) {
  update_refused_ = options_.ha_store && reply.starts_with("Timed out waiting for the latest");
  if (update_refused_) return "";
  const std::string expected = expected_reply(current_step_->point);
  if (reply.find(expected) != std::string::npos) return "";
  // The supervisor was stopped, so the new daemon may or may not have become ready before it was
  // killed.
  const bool may_be_killed = current_step_->point.phase == Phase::kSupervisorTrial;
  if (may_be_killed && reply.find("the new binary was killed by signal 9") != std::string::npos)
    return "";
  return "crash point " + current_step_->point.name + ": unexpected live-update reply: " + reply;
}

bool CrashPointPlan::consume_update_retry() { return std::exchange(update_refused_, false); }

void CrashPointPlan::check_timeout(Time now) const {
  if (!deadline_ || now < *deadline_) return;
  throw Violation("timed out waiting for crash point " + current_step_->point.name);
}

void CrashPointPlan::arm_in_supervisor(const Pidfd& victim) {
  const Phase phase = current_step_->point.phase;
  const auto mode = phase == Phase::kChild ? CrashPointTracer::Mode::kCrashNextChild
                                           : CrashPointTracer::Mode::kStopProcess;
  tracer_ = std::make_unique<CrashPointTracer>(host_.supervisor(), program_,
                                               offsets_.at(current_step_->point.name), mode);
  if (phase == Phase::kSupervisorStart || phase == Phase::kChild) victim.kill9();
}

bool CrashPointPlan::poll_supervisor(const Pidfd& victim, Time now) {
  if (!tracer_) return false;
  if (!tracer_->reached()) {
    check_timeout(now);
    return false;
  }
  const Phase phase = current_step_->point.phase;
  if (phase == Phase::kSupervisorServing || phase == Phase::kSupervisorUpdate) {
    victim.kill9();
  } else if (phase != Phase::kChild) {
    host_.starting_daemon().kill9();
  }
  tracer_.reset();
  deadline_.reset();
  ++crash_count_;
  if (phase != Phase::kChild) ++unlogged_crash_count_;  // The daemon died of SIGKILL, not SIGTRAP.
  return true;
}

void CrashPointPlan::on_daemon_exit() {
  if (is_supervisor_point()) return;  // Already counted by poll_supervisor().
  if (!std::exchange(deadline_, std::nullopt) || is_armed_at_exec()) return;
  ++crash_count_;
  // Once the daemon has sent EXEC, the supervisor ignores its exit status, so this crash is not
  // logged.
  if (current_step_->point.name == "update-exec-sent") ++unlogged_crash_count_;
}

void CrashPointPlan::on_recovered() {
  deadline_.reset();
  if (current_step_ == nullptr || !is_armed_at_exec()) return;
  if (std::filesystem::exists(options_.control_file)) {
    throw Violation("crash point " + current_step_->point.name + " was not armed");
  }
  ++crash_count_;
}

std::string CrashPointPlan::summary() const {
  return std::to_string(crash_count_) + " crashes at " + std::to_string(steps_.size()) +
         " crash points";
}

}  // namespace vxs::test::preserved
