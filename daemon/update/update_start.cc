#include "daemon/update/update_start.hh"

#include <cassert>

#include <fmt/format.h>
#include <sys/wait.h>

#include "daemon/logging/spdlog.hh"
#include "store/base/crash_point.hh"
#include "store/base/version.hh"
#include "store/state/system_state.hh"

namespace vxs::daemon {
namespace {

using supervisor::UpdateRole;
using Stage = UpdateMarker::Stage;

/// Describes why the new binary did not take over, based on the supervisor's START message.
std::string describe_failure(UpdateRole role, int status) {
  if (role == UpdateRole::kNone) return "the old daemon crashed before the new binary was started";
  if (role == UpdateRole::kTimedOut) return "the new binary was not ready in time";
  if (WIFSIGNALED(status))
    return fmt::format("the new binary was killed by signal {}", WTERMSIG(status));
  return fmt::format("the new binary exited with status {}", WEXITSTATUS(status));
}

}  // namespace

Result<void> UpdateStart::load_marker(supervisor::InheritedState& inherited) {
  role_ = inherited.update;
  marker_fd_ = inherited.take(kUpdateMarkerName);
  if (marker_fd_) marker_ = UpdateMarker::read(marker_fd_.get());
  if (!marker_) {
    if (role_ == UpdateRole::kTrial) {
      return rejected("cannot read the update marker from the old daemon");
    }
    if (marker_fd_) supervisor_.release(kUpdateMarkerName);
    return {};
  }
  if (role_ == UpdateRole::kTrial) return check_supported_version(marker_->version);
  if (marker_->stage == Stage::kFailed) return {};
  const bool is_prepared = marker_->stage == Stage::kPrepared;
  if (role_ == UpdateRole::kNone && !is_prepared) return {};  // The update succeeded.
  std::string reason = describe_failure(role_, inherited.previous_status);
  // In kTakenOver the text is the new daemon's unsent "OK" reply, not an error.
  if (is_prepared && !marker_->text.empty()) reason += ": " + marker_->text;
  marker_->stage = Stage::kFailed;
  marker_->text = "The update failed and was rolled back: " + reason + ".";
  if (!marker_->version.empty() && marker_->version != version()) {
    marker_->text += fmt::format(" The installed version, {}, is now running instead of {}.",
                                 version(), marker_->version);
  }
  (void)marker_->write_to(marker_fd_.get());
  return {};
}

Result<void> UpdateStart::confirm(const store::Tree& tree, const store::RecoveryReport& report) {
  assert(on_trial());
  if (report.last_seq != marker_->seq) {
    return damaged(fmt::format("recovered the state at #{}, but the old daemon stopped at #{}",
                               report.last_seq, marker_->seq));
  }
  if (tree.state_hash() != marker_->tree_hash) {
    return damaged("the recovered tree differs from the old daemon's");
  }
  if (store::state_hash(report.system) != marker_->system_hash) {
    return damaged("the recovered domains, watches or quotas differ from the old daemon's");
  }
  VXS_CRASH_POINT("trial-confirmed");
  // Update the marker before notifying the supervisor. A daemon that later finds kTakenOver, with
  // no failure flag in its START message, can then conclude that the update succeeded.
  marker_->stage = Stage::kTakenOver;
  marker_->text = "OK";
  bool notified = marker_->write_to(marker_fd_.get());
  VXS_CRASH_POINT("trial-marked");
  notified = notified && supervisor_.taken_over();
  VXS_CRASH_POINT("trial-taken-over");
  if (!notified) return io_error("cannot confirm the takeover to the supervisor");
  confirmed_ = true;
  return {};
}

void UpdateStart::report_outcome(Server& server) {
  if (!marker_) return;
  if (role_ == UpdateRole::kTrial) {
    spdlog::info("live update: took over from version {} at #{}", marker_->version, marker_->seq);
  } else if (marker_->stage == Stage::kFailed) {
    spdlog::error("live update: {}", marker_->text);
  }
  const Connection* requester = server.find_connection(marker_->connection);
  const bool requester_known = marker_->connection != 0;
  if (requester_known && (requester == nullptr || requester->ordinal >= marker_->ordinal)) {
    return release_marker();
  }
  server.live_update().set_outcome(
      {.connection = marker_->connection, .ordinal = marker_->ordinal, .text = marker_->text});
  VXS_CRASH_POINT("update-outcome-known");
}

void UpdateStart::log_pause(std::int64_t now_us) const {
  if (!marker_ || role_ == UpdateRole::kNone) return;
  spdlog::info("live update: clients waited {:.1f} ms",
               static_cast<double>(now_us - marker_->stopped_us) / 1000.0);
}

void UpdateStart::release_marker() {
  supervisor_.release(kUpdateMarkerName);
  marker_fd_.reset();
}

}  // namespace vxs::daemon
