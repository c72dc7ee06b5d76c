#include "daemon/update/update_start.hh"

#include <cassert>

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>

#include "store/crash_point.hh"
#include "store/system_state.hh"

namespace vxs::daemon {
namespace {

using supervisor::UpdateRole;
using Stage = UpdateNote::Stage;

/// Describes why the new binary did not take over, based on the supervisor's START message.
std::string describe_failure(UpdateRole role, int status) {
  if (role == UpdateRole::kNone) return "the old daemon crashed before the new binary was started";
  if (role == UpdateRole::kTimedOut) return "the new binary was not ready in time";
  if (WIFSIGNALED(status))
    return fmt::format("the new binary was killed by signal {}", WTERMSIG(status));
  return fmt::format("the new binary exited with status {}", WEXITSTATUS(status));
}

}  // namespace

process::StartResult<void> UpdateStart::take_note(supervisor::Inheritance& inheritance) {
  role_ = inheritance.update;
  file_ = inheritance.take(kUpdateName);
  if (file_) note_ = UpdateNote::read(file_.get());
  if (!note_) {
    if (role_ == UpdateRole::kTrial) {
      return process::start_error("cannot read the update marker from the old daemon");
    }
    if (file_) supervisor_->release(kUpdateName);
    return {};
  }
  if (role_ == UpdateRole::kTrial || note_->stage == Stage::kFailed) return {};
  const bool is_prepared = note_->stage == Stage::kPrepared;
  if (role_ == UpdateRole::kNone && !is_prepared) return {};  // The update succeeded.
  std::string why = describe_failure(role_, inheritance.previous_status);
  // In kTakenOver the text is the new daemon's unsent "OK" reply, not an error.
  if (is_prepared && !note_->text.empty()) why += ": " + note_->text;
  note_->stage = Stage::kFailed;
  note_->text = "The update failed and was rolled back: " + why + ".";
  (void)note_->write_to(file_.get());
  return {};
}

tl::expected<void, std::string> UpdateStart::confirm(const store::Tree& tree,
                                                     const store::RecoveryReport& report) {
  assert(on_trial());
  if (report.last_seq != note_->seq) {
    return tl::unexpected(
        fmt::format("recovered the state at #{}, but the old daemon stopped at #{}",
                    report.last_seq, note_->seq));
  }
  if (tree.state_hash() != note_->tree_hash) {
    return tl::unexpected(std::string("the recovered tree differs from the old daemon's"));
  }
  if (store::state_hash(report.system) != note_->system_hash) {
    return tl::unexpected(
        std::string("the recovered domains, watches or quotas differ from the old daemon's"));
  }
  VXS_CRASH_POINT("trial-confirmed");
  // Update the marker before notifying the supervisor. A daemon that later finds this stage, and is
  // not told of a failure, can then conclude that it is the new binary.
  note_->stage = Stage::kTakenOver;
  note_->text = "OK";
  bool told = note_->write_to(file_.get());
  VXS_CRASH_POINT("trial-marked");
  told = told && supervisor_->taken_over();
  VXS_CRASH_POINT("trial-taken-over");
  if (!told) return tl::unexpected(std::string("cannot confirm the takeover to the supervisor"));
  confirmed_ = true;
  return {};
}

void UpdateStart::tell_outcome(Server& server) {
  if (!note_) return;
  if (role_ == UpdateRole::kTrial) {
    spdlog::info("live update: took over from version {} at #{}", note_->version, note_->seq);
  } else if (note_->stage == Stage::kFailed) {
    spdlog::error("live update: {}", note_->text);
  }
  const Connection* requester = server.find_connection(note_->connection);
  const bool is_known = note_->connection != 0;
  if (is_known && (requester == nullptr || requester->ordinal >= note_->ordinal)) {
    return forget_note();
  }
  server.live_update().set_outcome(
      {.connection = note_->connection, .ordinal = note_->ordinal, .text = note_->text});
  VXS_CRASH_POINT("update-outcome-known");
}

void UpdateStart::log_pause(std::int64_t now_us) const {
  if (!note_ || role_ == UpdateRole::kNone) return;
  spdlog::info("live update: clients waited {:.1f} ms",
               static_cast<double>(now_us - note_->stopped_us) / 1000.0);
}

void UpdateStart::forget_note() {
  if (supervisor_ != nullptr) supervisor_->release(kUpdateName);
  file_.reset();
}

}  // namespace vxs::daemon
