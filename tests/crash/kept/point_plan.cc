#include "tests/crash/kept/point_plan.hh"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <stdexcept>
#include <utility>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/requests.hh"

namespace vxs::test::kept {
namespace {

using When = ListedPoint::When;

constexpr const char* kSlowDisk =
    "Timed out waiting for the latest journal records to become durable.";

bool supervisor_comes_by(When when) {
  return when == When::kSupervisorServing || when == When::kSupervisorStart ||
         when == When::kSupervisorUpdate || when == When::kSupervisorTrial || when == When::kChild;
}

// Returns text that the reply to `live-update -s` must contain.
std::string expected_answer(const ListedPoint& point) {
  if (point.when == When::kCheckpoint) return "Not in live-update session.";
  if (point.name == "exec-args-sent" || point.name == "update-marker-stored") {
    return "the old daemon crashed before the new binary was started";
  }
  const bool of_new_program =
      point.when == When::kStart || point.when == When::kTrial || point.when == When::kOutcome;
  // Once READY has been sent the old daemon exits, so the update succeeds.
  return of_new_program && point.name != "ready-sent" ? "the new binary was killed by signal 5"
                                                      : "OK";
}

// Returns the command line of a process, with arguments separated by spaces.
std::string command_line_of(pid_t pid) {
  std::string line = support::contents("/proc/" + std::to_string(pid) + "/cmdline");
  while (!line.empty() && line.back() == '\0') line.pop_back();
  std::replace(line.begin(), line.end(), '\0', ' ');
  return line;
}

}  // namespace

std::vector<PointStep> steps_for(const Options& options) {
  auto points = listed_crash_points(support::required_env("VXS_SOURCE_DIR") +
                                    "/docs/internals/crash-points.md");
  const bool disk = options.durability == "disk";
  const bool mapped = !disk && options.journal.starts_with("/dev/shm");
  std::erase_if(points, [&](const ListedPoint& point) {
    const bool of_rings = point.when == When::kRing || point.when == When::kRingReset;
    // A supervisor crash would close this test's connections. manager_test.cc covers these points.
    const bool alone =
        point.when == When::kSupervisorAlone || point.when == When::kSupervisorManaged;
    const bool of_swap = point.when == When::kGiveBack || point.when == When::kTakeOver ||
                         point.when == When::kSupervisorSwap;  // This test has no C xenstored.
    return alone || of_swap || (point.journal == "disk" && !disk) ||
           (point.journal == "mapped" && !mapped) || (of_rings && options.guests == 0);
  });
  std::vector<PointStep> steps;
  for (const ListedPoint& point : points) {
    // A live update starts by writing a checkpoint.
    const bool only_by_update = point.when == When::kUpdate || point.when == When::kTrial ||
                                point.when == When::kOutcome || point.when == When::kCheckpoint ||
                                point.when == When::kSupervisorUpdate ||
                                point.when == When::kSupervisorTrial;
    steps.push_back({.point = point, .by_update = only_by_update});
    if (point.when == When::kStart) steps.push_back({.point = point, .by_update = true});
  }
  // Run the checkpoint points last, right after a live update. That update has just written a
  // checkpoint, so no periodic checkpoint can reach the point first, and no kill has left a partial
  // one.
  std::ranges::stable_partition(
      steps, [](const PointStep& step) { return step.point.when != When::kCheckpoint; });
  // A daemon that finds a partial checkpoint writes no new one for ten seconds, so this point must
  // be the very last.
  std::ranges::stable_partition(
      steps, [](const PointStep& step) { return step.point.name != "checkpoint-written"; });
  return steps;
}

PointPlan::PointPlan(const Options& options, const Host& host)
    : options_(options),
      host_(host),
      program_(support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored"),
      supervisor_(support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-supervise"),
      runner_(support::required_env("VXS_BUILD_DIR") + "/tests/crash/crash_runner"),
      places_(crash_points_of(program_)),
      supervisor_places_(crash_points_of(supervisor_)),
      steps_(steps_for(options)) {
  for (const PointStep& step : steps_) {
    const bool theirs = supervisor_comes_by(step.point.when);
    if (!(theirs ? supervisor_places_ : places_).contains(step.point.name)) {
      throw std::runtime_error("crash point not found in the binary: " + step.point.name);
    }
  }
}

bool PointPlan::is_set_at_exec() const {
  const When when = current_->point.when;
  return when == When::kStart || when == When::kRestart || when == When::kTrial ||
         when == When::kOutcome;
}

bool PointPlan::is_of_supervisor() const { return supervisor_comes_by(current_->point.when); }

bool PointPlan::strike(const Pidfd& victim, Time now) {
  current_ = &steps_[next_++ % steps_.size()];
  const std::string& name = current_->point.name;
  give_up_at_.reset();
  if (current_->by_update) line_ = options_.control + " " + command_line_of(victim.pid());
  if (is_of_supervisor()) {
    set_in_supervisor(victim);
  } else if (is_set_at_exec()) {
    std::ofstream(options_.control) << name << '\n';
    if (!current_->by_update) victim.kill9();
  } else if (!set_crash_point(victim.pid(), program_, places_.at(name))) {
    throw std::runtime_error("cannot arm crash point " + name);
  }
  // The client load continually exercises the code at every point, so the point must be reached
  // within the timeout.
  if (current_->by_update || !is_set_at_exec()) {
    give_up_at_ = now + std::chrono::seconds(options_.patience_s);
  }
  return current_->by_update;
}

std::string PointPlan::judge_update(const std::string& answer) {
  refused_ = answer == support::zstrings({kSlowDisk});
  if (refused_) return "";
  const std::string expected = expected_answer(current_->point);
  if (answer.find(expected) != std::string::npos) return "";
  // The supervisor was stopped, so the new daemon may or may not have become ready before it was
  // killed.
  const bool may_be_killed = current_->point.when == When::kSupervisorTrial;
  if (may_be_killed && answer.find("the new binary was killed by signal 9") != std::string::npos)
    return "";
  return "crash point " + current_->point.name + ": unexpected live-update reply: " + answer;
}

bool PointPlan::asks_again() { return std::exchange(refused_, false); }

void PointPlan::check_patience(Time now) const {
  if (!give_up_at_ || now < *give_up_at_) return;
  throw Violation("timed out waiting for crash point " + current_->point.name);
}

void PointPlan::set_in_supervisor(const Pidfd& victim) {
  const When when = current_->point.when;
  const auto who = when == When::kChild ? Standstill::Who::kNewChild : Standstill::Who::kItself;
  standstill_ = std::make_unique<Standstill>(host_.supervisor().value(), supervisor_,
                                             supervisor_places_.at(current_->point.name), who);
  if (when == When::kSupervisorStart || when == When::kChild) victim.kill9();
}

bool PointPlan::watch_supervisor(const Pidfd& victim, Time now) {
  if (!standstill_) return false;
  if (!standstill_->reached()) {
    check_patience(now);
    return false;
  }
  const When when = current_->point.when;
  if (when == When::kSupervisorServing || when == When::kSupervisorUpdate) {
    victim.kill9();
  } else if (when != When::kChild) {
    host_.youngest().kill9();
  }
  standstill_.reset();
  give_up_at_.reset();
  ++met_;
  if (when != When::kChild) ++untold_;  // The daemon died of SIGKILL, not SIGTRAP.
  return true;
}

void PointPlan::died() {
  if (is_of_supervisor()) return;  // Already counted by poll_supervisor().
  if (!std::exchange(give_up_at_, std::nullopt) || is_set_at_exec()) return;
  ++met_;
  // The daemon crashed after sending EXEC, when the supervisor ignores its exit status.
  if (current_->point.name == "update-exec-sent") ++untold_;
}

void PointPlan::served() {
  give_up_at_.reset();
  if (current_ == nullptr || !is_set_at_exec()) return;
  if (std::filesystem::exists(options_.control)) {
    throw Violation("crash point " + current_->point.name + " was not armed");
  }
  ++met_;
}

std::string PointPlan::summary() const {
  return std::to_string(met_) + " crashes at " + std::to_string(steps_.size()) + " crash points";
}

}  // namespace vxs::test::kept
