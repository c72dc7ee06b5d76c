// Detects disk stalls, so that a test can distinguish a slow disk from a slow daemon.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

namespace vxs::support {

// Repeatedly syncs a temporary file in `directory` on a background thread until it is destroyed.
class DiskStallMonitor {
 public:
  explicit DiskStallMonitor(const std::string& directory)
      : thread_([this, directory](const std::stop_token& stop) { run(directory, stop); }) {}

  // Returns true if any sync, including the current one, has taken at least one second.
  [[nodiscard]] bool stall_detected() const { return is_stalled() || was_stalled_; }

 private:
  using Clock = std::chrono::steady_clock;

  [[nodiscard]] bool is_stalled() const {
    return Clock::now() - sync_start_.load() >= std::chrono::seconds(1);
  }
  void run(const std::string& directory, const std::stop_token& stop) {
    const int file = ::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    while (!stop.stop_requested()) {
      if (::write(file, "x", 1) == 1) (void)::fdatasync(file);
      if (is_stalled()) was_stalled_ = true;
      sync_start_ = Clock::now();
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
    }
    ::close(file);
  }

  std::atomic<Clock::time_point> sync_start_ = Clock::now();
  std::atomic<bool> was_stalled_ = false;
  std::jthread thread_;
};

}  // namespace vxs::support
