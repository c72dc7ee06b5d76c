// The status line of a command that runs for a long time.
#pragma once

#include <chrono>
#include <cstddef>
#include <ostream>
#include <streambuf>
#include <string_view>

#include "store/base/descriptor.hh"

namespace vxs::tools {

/// Shows the current activity on a terminal, and erases it before any other text appears there.
/// Does nothing if there is no terminal, or the command is a background job. Not thread-safe.
class Progress : private std::streambuf {
 public:
  using Clock = std::chrono::steady_clock;

  /// `errors` is the stream that writes to `fd`, and must outlive this object. The line stays on
  /// that terminal if `fd` is redirected later. It first appears after `delay`.
  Progress(int fd, std::ostream& errors, Clock::duration delay);
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;
  ~Progress() override;

  [[nodiscard]] bool is_enabled() const noexcept { return static_cast<bool>(terminal_); }
  /// Updates the line, at most ten times a second. `activity` is one line of printable ASCII.
  void show(std::string_view activity);
  /// Call this before `text` is written to the descriptor `fd`.
  void before_output(int fd, std::string_view text);
  /// Erases the line for good. Call this before waiting for events indefinitely.
  void end();

 private:
  /// Runs before each write to `errors_`.
  int sync() override;
  void erase();

  Descriptor terminal_;
  std::ostream& errors_;
  std::ostream hook_{this};
  std::ostream* previous_tie_ = nullptr;
  Clock::duration delay_;
  Clock::time_point start_ = Clock::now();
  Clock::time_point next_ = start_ + delay_;  ///< The earliest time of the next update.
  std::size_t piped_lines_ = 0;
  bool is_visible_ = false;
  bool is_mid_line_ = false;  ///< The output has left the cursor after some text.
};

}  // namespace vxs::tools
