#include "daemon/supervisor/program_selector.hh"

#include <cassert>

#include <spdlog/spdlog.h>

#include "store/base/crash_point.hh"

namespace vxs::supervisor {

void ProgramSelector::add_argument(std::string argument) {
  if (pending_args_.size() < kMaxArguments) pending_args_.push_back(std::move(argument));
}

void ProgramSelector::handle_exec(Message& message) {
  auto args = std::exchange(pending_args_, {});
  // If the request is invalid, the current binary is restarted when the daemon exits. The restarted
  // daemon then detects that the new binary was never started.
  if (!message.fd || args.empty() || previous_) {
    spdlog::error("supervisor: ignoring an invalid request to start a new binary");
    return;
  }
  Program requested{Binary(std::move(message.fd)), std::move(args)};
  if ((message.flags & kAlreadyRunningFlag) != 0) {
    current_ = std::move(requested);
    return;
  }
  next_ = std::move(requested);
  trial_timeout_ = std::chrono::microseconds(message.value);
  same_formats_ = (message.flags & kSameFormats) != 0;
  VXS_CRASH_POINT("supervisor-exec-read");
}

void ProgramSelector::begin_trial() {
  spdlog::info("supervisor: live update: starting {}", next_->binary.path());
  previous_ = std::exchange(current_, std::move(*next_));
  next_.reset();
  start_flags_ = kUpdateTrial;
  trial_deadline_ = Clock::now() + trial_timeout_;
  timed_out_ = false;
  VXS_CRASH_POINT("supervisor-trial-started");
}

void ProgramSelector::taken_over() {
  if (!previous_) return;
  if (!same_formats_) end_trial();
  VXS_CRASH_POINT("supervisor-taken-over");
  spdlog::info("supervisor: live update: {} took over", current_.binary.path());
}

void ProgramSelector::end_trial() noexcept {
  start_flags_ = 0;
  previous_.reset();
  trial_deadline_.reset();
}

bool ProgramSelector::check_deadline(Clock::time_point now) {
  if (!trial_deadline_ || now < *trial_deadline_) return false;
  trial_deadline_.reset();
  timed_out_ = true;
  return true;
}

void ProgramSelector::roll_back(int status) {
  assert(is_on_trial());
  current_ = std::move(*previous_);
  end_trial();
  spdlog::error("supervisor: live update failed ({}); rolling back to {}",
                timed_out_ ? "the new binary was not ready in time" : describe_status(status),
                current_.binary.path());
  start_flags_ = timed_out_ ? kUpdateFailed + kUpdateTimedOut : kUpdateFailed;
  VXS_CRASH_POINT("supervisor-falling-back");
}

}  // namespace vxs::supervisor
