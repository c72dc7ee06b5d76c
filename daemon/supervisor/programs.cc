#include "daemon/supervisor/programs.hh"

#include <cassert>

#include <spdlog/spdlog.h>

#include "store/crash_point.hh"

namespace vxs::supervisor {

void Programs::take_argument(std::string word) {
  if (words_.size() < kArgumentsMax) words_.push_back(std::move(word));
}

void Programs::take_exec(Message& message) {
  auto words = std::exchange(words_, {});
  // If the request is invalid, the current binary is restarted when the daemon exits. It then
  // detects that the new binary was never started.
  if (!message.fd || words.empty() || previous_) {
    spdlog::error("supervisor: ignoring an invalid request to start a new binary");
    return;
  }
  Program named{Binary(std::move(message.fd)), std::move(words)};
  if ((message.flags & kInUse) != 0) {
    current_ = std::move(named);
    return;
  }
  next_ = std::move(named);
  patience_ = std::chrono::microseconds(message.value);
  same_formats_ = (message.flags & kSameFormats) != 0;
  VXS_CRASH_POINT("supervisor-exec-read");
}

void Programs::begin_trial() {
  spdlog::info("supervisor: live update: starting {}", next_->binary.path());
  previous_ = std::exchange(current_, std::move(*next_));
  next_.reset();
  start_flags_ = kUpdateTrial;
  trial_until_ = Clock::now() + patience_;
  timed_out_ = false;
  VXS_CRASH_POINT("supervisor-trial-started");
}

void Programs::taken_over() {
  if (!previous_) return;
  if (!same_formats_) end_trial();
  VXS_CRASH_POINT("supervisor-taken-over");
  spdlog::info("supervisor: live update: {} took over", current_.binary.path());
}

void Programs::end_trial() noexcept {
  start_flags_ = 0;
  previous_.reset();
  trial_until_.reset();
}

bool Programs::check_time(Clock::time_point now) {
  if (!trial_until_ || now < *trial_until_) return false;
  trial_until_.reset();
  timed_out_ = true;
  return true;
}

void Programs::go_back(int status) {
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
