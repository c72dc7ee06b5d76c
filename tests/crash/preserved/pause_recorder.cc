#include "tests/crash/preserved/pause_recorder.hh"

#include <algorithm>
#include <cstdio>

namespace vxs::test::preserved {
namespace {

double to_ms(Clock::duration time) {
  return std::chrono::duration<double, std::milli>(time).count();
}

}  // namespace

std::string format_distribution(std::vector<double> values) {
  if (values.empty()) return "none";
  std::sort(values.begin(), values.end());
  const auto percentile = [&values](std::size_t percent) {
    return values[std::min(values.size() - 1, values.size() * percent / 100)];
  };
  char text[160];
  (void)std::snprintf(text, sizeof text, "p50 %.1f p90 %.1f p99 %.1f max %.1f ms (n=%zu)",
                      percentile(50), percentile(90), percentile(99), values.back(), values.size());
  return text;
}

void PauseRecorder::on_killed(Time now) {
  if (window_ && !window_->recovered_at) return;
  finish();
  window_ = Window{.killed_at = now, .recovered_at = std::nullopt, .max_wait_ms = 0};
}

void PauseRecorder::on_recovered(Time now) {
  if (!window_ || window_->recovered_at) return;
  window_->recovered_at = now;
  recovery_times_.push_back(to_ms(now - window_->killed_at));
}

void PauseRecorder::on_reply(Time since, Time now) {
  // The kill delayed only those requests that were sent before the daemon recovered.
  if (!window_ || (window_->recovered_at && since >= *window_->recovered_at)) return;
  window_->max_wait_ms =
      std::max(window_->max_wait_ms, to_ms(now - std::max(since, window_->killed_at)));
}

void PauseRecorder::finish() {
  if (window_) max_waits_.push_back(window_->max_wait_ms);
  window_.reset();
}

}  // namespace vxs::test::preserved
