// The program that the supervisor starts as the daemon. A live update changes it.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/message.hh"

namespace vxs::supervisor {

struct Program {
  Binary binary;
  std::vector<std::string> arguments;
};

/// During a live update there are two programs: the new one is on trial, and if it does not take
/// over in time, the old one comes back (message.hh has the sequence). One thread.
class Programs {
 public:
  using Clock = std::chrono::steady_clock;

  explicit Programs(Program first) : current_(std::move(first)) {}

  /// The program that the next start runs, and the flags of its START.
  [[nodiscard]] const Program& current() const noexcept { return current_; }
  [[nodiscard]] std::uint16_t start_flags() const noexcept { return start_flags_; }

  // --- what the daemon says --------------------------------------------------
  void begin() { words_.clear(); }  ///< it was started
  void take_argument(std::string word);
  void take_exec(Message& message);
  /// The daemon goes on after EXEC: it was told too late that the order arrived, and gave it up.
  void drop_order() noexcept { next_.reset(); }
  /// The new program changes the state from now on.
  void taken_over();
  /// The new program is kept.
  void end_trial() noexcept;

  // --- a daemon has ended ----------------------------------------------------
  /// It named another program.
  [[nodiscard]] bool has_order() const noexcept { return next_.has_value(); }
  void begin_trial();
  [[nodiscard]] bool is_on_trial() const noexcept { return previous_.has_value(); }
  /// The new program ended, with this wait status. REQUIRES is_on_trial().
  void go_back(int status);

  [[nodiscard]] std::optional<Clock::time_point> trial_until() const noexcept {
    return trial_until_;
  }
  /// True once, when the new program is not ready in time.
  [[nodiscard]] bool check_time(Clock::time_point now);

 private:
  Program current_;
  std::uint16_t start_flags_ = 0;
  std::vector<std::string> words_;   ///< ARGUMENTs that wait for their EXEC
  std::optional<Program> next_;      ///< named by EXEC
  std::optional<Program> previous_;  ///< while current_ is on trial
  std::chrono::microseconds patience_{0};
  bool same_formats_ = false;  ///< the old program can read what the new one writes
  std::optional<Clock::time_point> trial_until_;
  bool timed_out_ = false;
};

}  // namespace vxs::supervisor
