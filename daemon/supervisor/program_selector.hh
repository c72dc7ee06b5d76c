// Selects the binary that the supervisor starts as the daemon. The selection changes in a live
// update, and if a library upgrade has made the running version unloadable.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/next_step.hh"
#include "daemon/supervisor/protocol/message.hh"

namespace vxs::supervisor {

struct Program {
  Binary binary;
  std::vector<std::string> arguments;
};

/// Returns the file that is now installed at the path of `binary` if `binary` can no longer be
/// loaded, and otherwise nullopt. `binary` is the running `daemon` or its history program.
///
/// Fails with ENOEXEC if a replacement is needed but there is none, it cannot be loaded either, or
/// the installed version cannot use the state of `daemon`. Blocks like Binary::check_loadable().
[[nodiscard]] Result<std::optional<Binary>> find_replacement(const Binary& binary,
                                                             const Binary& daemon);
/// Applies and logs the result of find_replacement(). Call this before starting `binary`, so that
/// no failed start counts as a crash. Runs nothing unless the file has been replaced.
void replace_if_unloadable(Binary& binary, const Binary& daemon);

/// During a live update the new binary runs on trial and the old one is retained, so that the
/// supervisor can roll back if the new one does not take over in time. message.hh describes the
/// sequence. Not thread-safe.
class ProgramSelector {
 public:
  using Clock = std::chrono::steady_clock;

  explicit ProgramSelector(Program initial) : current_(std::move(initial)) {}

  /// The program to run at the next start, and the flags for its START message.
  [[nodiscard]] const Program& current() const noexcept { return current_; }
  [[nodiscard]] std::uint16_t start_flags() const noexcept { return start_flags_; }

  /// Call this before each start. Switches to the installed version if necessary.
  void prepare_start();
  /// Replaces the command line of the current program.
  void set_arguments(std::vector<std::string> arguments) {
    current_.arguments = std::move(arguments);
  }

  // --- Messages from the daemon ----------------------------------------------
  void add_argument(std::string argument);
  void handle_exec(Message& message);
  /// Cancels the update requested by EXEC. A daemon normally exits after EXEC. If it sends another
  /// message instead, it timed out while sending EXEC and has abandoned the update.
  void cancel_update() noexcept { next_.reset(); }
  /// Handles TAKEN_OVER: the new binary is about to modify the state.
  void taken_over();
  /// Commits to the current binary and discards the rollback state.
  void end_trial() noexcept;

  // --- After the daemon has exited -------------------------------------------
  [[nodiscard]] Update update() const noexcept;
  /// Requires Update::kRequested.
  void begin_trial();
  [[nodiscard]] bool is_on_trial() const noexcept { return previous_.has_value(); }
  /// Reverts to the old binary after the new one exited with wait status `status`. Requires
  /// is_on_trial().
  void roll_back(int status);

  [[nodiscard]] std::optional<Clock::time_point> trial_deadline() const noexcept {
    return trial_deadline_;
  }
  /// Returns true, only once, if the new binary has missed its deadline.
  [[nodiscard]] bool check_deadline(Clock::time_point now);

 private:
  Program current_;
  std::uint16_t start_flags_ = 0;
  std::vector<std::string> pending_args_;  ///< ARGUMENT values for the next EXEC.
  std::optional<Program> next_;            ///< Requested by EXEC.
  std::optional<Program> previous_;        ///< Set while current_ is on trial.
  std::chrono::microseconds trial_timeout_{0};
  bool same_formats_ = false;  ///< The old binary can read the state that the new one writes.
  std::optional<Clock::time_point> trial_deadline_;
  bool timed_out_ = false;
};

}  // namespace vxs::supervisor
