#include "daemon/update/live_updater.hh"

#include <fmt/format.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "daemon/update/build_elf_note.hh"
#include "daemon/update/handover_to_stock.hh"
#include "protocol/escape.hh"
#include "store/base/clocks.hh"
#include "store/base/crash_point.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

/// The exit status after a handover. It is non-zero so that a supervisor that did not receive EXEC
/// restarts the current binary.
constexpr int kHandoverExitStatus = supervisor::kPlannedRestartExitCode;

}  // namespace

LiveUpdater::LiveUpdater(LiveUpdate& session, supervisor::Client& supervisor,
                         std::chrono::seconds timeout, Hooks hooks)
    : session_(session), supervisor_(supervisor), hooks_(std::move(hooks)) {
  set_start_timeout(timeout);
}

UpdateHost::FileStatus LiveUpdater::check_file(const std::string& file) {
  const auto program = supervisor_.open(supervisor::MessageType::kOpenProgram, file);
  // If the supervisor is unavailable, begin() reports that.
  if (program || program.error().code == EIO) return FileStatus::kOk;
  return program.error().code == ENOEXEC ? FileStatus::kNotExecutable : FileStatus::kNotAccessible;
}

Result<void> LiveUpdater::begin(const UpdateRequest& request) {
  auto opened = supervisor_.open(supervisor::MessageType::kOpenProgram, request.file);
  if (!opened) {
    VXS_TRY(hooks_.check_update_allowed());
    if (opened.error().code == EIO)
      return rejected("Cannot open the file: " + opened.error().text() + '.');
    return rejected(opened.error().code == ENOEXEC ? "File not executable."
                                                   : "File not accessible.");
  }
  Descriptor program = *std::move(opened);
  const auto note = process::read_elf_note(program.get());
  spdlog::info("live update to {} ({})", protocol::escaped(request.file),
               note ? "vxenstored" : "not vxenstored");
  if (!note) {
    if (swap_ == nullptr) {
      return rejected(
          "The file is not a vxenstored binary, and a hot swap to another xenstored is not "
          "available.");
    }
    auto started = swap_->begin(request, std::move(program));
    swapping_ = started.has_value();
    if (swapping_) hooks_.schedule_step();
    return started;
  }
  VXS_TRY(process::check_successor(kBuildElfNote, *note));
  VXS_TRY(hooks_.check_update_allowed());
  if (const auto restartable = supervisor_.check_restart(); !restartable) {
    return rejected(
        fmt::format("A failed update could not be rolled back: {}.", restartable.error().text()));
  }
  request_ = request;
  program_ = std::move(program);
  same_formats_ = note->state_format == kBuildElfNote.state_format &&
                  note->session_area == kBuildElfNote.session_area;
  checkpoint_requested_ = false;
  awaits_history_ = true;
  start_checkpoint_timeout(request.timeout_s);
  hooks_.schedule_step();
  return {};
}

void LiveUpdater::start_checkpoint_timeout(std::uint32_t requested_s) {
  // The deadline ensures that the requester gets a reply even if the disk hangs. The timeout given
  // with `live-update -t` is meant for open transactions, so it can extend the deadline but not
  // shorten it.
  checkpoint_deadline_ = std::chrono::steady_clock::now() +
                         std::max(std::chrono::seconds(requested_s), start_timeout_);
}

void LiveUpdater::cancel() {
  if (std::exchange(swapping_, false)) swap_->cancel();
  clear_request();
}

void LiveUpdater::clear_request() {
  request_.reset();
  program_.reset();
  hooks_.resume_history();
}

void LiveUpdater::fail(const std::string& text) {
  spdlog::error("live update: {}", text);
  clear_request();
  session_.finish(text);
}

void LiveUpdater::outcome_consumed() {
  outcome_consumed_ = true;
  hooks_.schedule_step();
}

bool LiveUpdater::step() {
  if (std::exchange(outcome_consumed_, false)) hooks_.release_marker();
  if (swapping_) {
    swapping_ = swap_->step();
    if (!swapping_) hooks_.resume_history();
    return swapping_;
  }
  if (!request_) return false;
  if (awaits_history_ && !hooks_.finish_history(new_command_line())) {
    start_checkpoint_timeout(request_->timeout_s);
    return true;
  }
  awaits_history_ = false;
  if (hooks_.checkpoint_busy()) {
    if (std::chrono::steady_clock::now() < checkpoint_deadline_) return true;
    fail("Timed out writing a checkpoint before the update.");
    return false;
  }
  // A checkpoint is optional. It shortens the pause, because the new daemon has fewer records to
  // replay.
  if (!std::exchange(checkpoint_requested_, true) && hooks_.start_checkpoint()) return true;
  hand_over();
  return false;
}

std::vector<std::string> LiveUpdater::new_command_line() const {
  auto current = supervisor::current_args();
  if (!request_->command_line || current.empty()) return current;
  std::vector<std::string> result{current.front()};
  for (auto& arg : swap::split_args(*request_->command_line, " \t\n\v\f\r"))
    result.push_back(std::move(arg));
  return result;
}

void LiveUpdater::hand_over() {
  auto marker = hooks_.stop();
  if (!marker) return fail(marker.error().text());
  marker->connection = request_->connection;
  marker->ordinal = request_->ordinal;
  marker->version = version();
  const auto fd = marker->write();
  if (!fd) return fail("Cannot create the update marker: out of memory or file descriptors.");
  (void)supervisor_.keep(kUpdateMarkerName, fd.get());
  VXS_CRASH_POINT("update-marker-stored");
  if (!supervisor_.exec(std::move(program_), new_command_line(), start_timeout_, same_formats_)) {
    supervisor_.release(kUpdateMarkerName);
    return fail(
        "Cannot send the new binary to the supervisor: the supervisor is not responding, or the "
        "command line is too long.");
  }
  VXS_CRASH_POINT("update-exec-sent");
  const auto now_us = static_cast<double>(clock_us(CLOCK_MONOTONIC));
  spdlog::info("live update: stopped in {:.1f} ms at #{}; handing over to the new binary",
               (now_us - static_cast<double>(marker->stopped_us)) / 1e3, marker->seq);
  logging::stop();
  // Exit without cleaning up. The new daemon recovers the state exactly as it would after SIGKILL.
  ::_exit(kHandoverExitStatus);
}

}  // namespace vxs::daemon
