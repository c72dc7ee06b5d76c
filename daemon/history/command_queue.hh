// The administrative commands that wait for the history process.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "store/base/error_text.hh"

namespace vxs::daemon::history {

namespace pb {
class Progress;
}

/// Keeps the most recent commands and their results. Not thread-safe.
class CommandQueue {
 public:
  static constexpr const char* kPending = "pending";
  static constexpr const char* kDone = "done";

  struct Command {
    std::uint64_t id = 0;
    std::vector<std::string> args;
    std::string status;
  };

  /// Queues a command and returns its ID. `args` is "pin NAME COMMIT", "unpin NAME", "redact
  /// RULE...", "drop [EPOCH]..." or "set-aside EPOCH...", split into words, and must not be empty.
  [[nodiscard]] std::uint64_t add(std::vector<std::string> args);
  /// Returns the status of a command: "pending", "done" or "error " and encode_error(). Returns
  /// "unknown" if the command was given to a previous daemon or has been evicted from the queue.
  [[nodiscard]] std::string status(std::uint64_t id) const;

  /// Returns the oldest pending command, or null.
  [[nodiscard]] const Command* next() const;
  /// Updates the status of the last executed command.
  void update(const pb::Progress& progress);

 private:
  std::deque<Command> commands_;
  std::uint64_t last_id_ = 0;
};

}  // namespace vxs::daemon::history
