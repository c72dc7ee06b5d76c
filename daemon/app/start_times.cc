#include "daemon/app/start_times.hh"

#include <fmt/format.h>
#include <time.h>

namespace vxs::daemon {
namespace {

std::chrono::nanoseconds cpu_time() {
  timespec time{};
  (void)::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

double milliseconds(std::chrono::steady_clock::duration time) {
  return std::chrono::duration<double, std::milli>(time).count();
}

}  // namespace

StartTimes::StartTimes() : start_(Clock::now()), last_(start_), last_cpu_(cpu_time()) {
  steps_ = fmt::format("linking -/{:.1f}", milliseconds(last_cpu_));
}

void StartTimes::mark(std::string_view step) {
  const auto now = Clock::now();
  const auto cpu = cpu_time();
  steps_ += fmt::format(", {} {:.1f}/{:.1f}", step, milliseconds(now - last_),
                        milliseconds(cpu - last_cpu_));
  last_ = now;
  last_cpu_ = cpu;
}

std::string StartTimes::summary() const {
  return fmt::format(
      "start-up took {:.1f} ms from main() at {:.6f} s (monotonic); wall/CPU ms per step: {}",
      milliseconds(last_ - start_), milliseconds(start_.time_since_epoch()) / 1000, steps_);
}

}  // namespace vxs::daemon
