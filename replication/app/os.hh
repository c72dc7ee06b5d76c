// Operating system wrappers for the replicator: child processes, signals, clocks and polling.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replication/leader/leader.hh"
#include "store/base/descriptor.hh"

namespace vxs::replication {

struct Command {
  std::vector<std::string> arguments;  ///< argv; the program is looked up in PATH
  /// Variables to add to the inherited environment.
  std::vector<std::pair<std::string, std::string>> environment{};
  bool survives_parent =
      false;             ///< if false, the child is killed when the parent's main thread exits
  std::string output{};  ///< file to append stdout and stderr to; empty to inherit them
};

/// A child process. The destructor kills it if it is still running.
class Subprocess {
 public:
  /// Starts the command. If it cannot be executed, wait() returns 127.
  explicit Subprocess(const Command& command);
  ~Subprocess();
  Subprocess(const Subprocess&) = delete;
  Subprocess& operator=(const Subprocess&) = delete;

  /// Returns a descriptor that becomes readable when the child exits.
  [[nodiscard]] int fd() const noexcept { return exit_fd_.get(); }
  void signal(int number) const noexcept;
  /// Waits for the child to exit and returns its exit status, or 128 plus the signal number if it
  /// was killed. Returns nullopt on timeout. A negative `timeout` waits indefinitely.
  std::optional<int> wait(std::chrono::milliseconds timeout);

 private:
  pid_t pid_ = -1;
  Descriptor exit_fd_;
  std::optional<int> status_;
};

/// Receives SIGTERM, SIGINT and SIGHUP through a signalfd. Create it before starting any thread,
/// because threads inherit the signal mask.
class Signals {
 public:
  Signals();
  /// Returns a descriptor that is readable while a signal is pending.
  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  /// Consumes one pending signal without blocking. Returns false if there is none.
  [[nodiscard]] bool consume() const noexcept;

 private:
  Descriptor fd_;
};

/// Reads CLOCK_BOOTTIME.
[[nodiscard]] Time now() noexcept;
/// Returns the wall-clock time in UTC, e.g. "2026-12-19T23:00:01Z".
[[nodiscard]] std::string current_timestamp();

/// Waits until one of the descriptors is readable or `deadline` passes, but at most 60 seconds.
void wait_readable(const std::vector<int>& descriptors, Time deadline) noexcept;

}  // namespace vxs::replication
