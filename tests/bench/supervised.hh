#pragma once
// Runs vxenstored under its supervisor for the restart and live update benchmarks, optionally with
// guests on a fake Xen machine.

#include <chrono>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "tests/bench/server.hh"

namespace vxs::bench {

// Returns the text after the last occurrence of `prefix` in `log`, up to `end` or the end of the
// line. Returns "?" if `prefix` does not occur.
[[nodiscard]] std::string last_log_field(const std::string& log, std::string_view prefix,
                                         std::string_view end);

class SupervisedDaemon {
 public:
  // Starts the supervisor and waits until the daemon replies. Throws BenchError on failure. If
  // `guests` is set, the daemon uses the fake Xen library, whose machine initially has only dom0.
  SupervisedDaemon(const ServerPaths& paths, bool guests);
  // Shuts down cleanly, then kills any remaining processes that use the scratch directory.
  ~SupervisedDaemon();
  SupervisedDaemon(const SupervisedDaemon&) = delete;
  SupervisedDaemon& operator=(const SupervisedDaemon&) = delete;

  [[nodiscard]] std::string socket_path() const { return directory_.path() / "run" / "socket"; }
  [[nodiscard]] std::string machine_directory() const { return directory_.path() / "machine"; }
  [[nodiscard]] pid_t supervisor() const { return process_->pid(); }
  // Returns the PID of the current daemon, or nullopt if no daemon is running.
  [[nodiscard]] std::optional<pid_t> daemon() const;
  // Waits until a daemon is running and returns its PID. Throws BenchError on failure.
  [[nodiscard]] pid_t wait_for_daemon() const;

  // Sends SIGKILL to the daemon and returns the time at which it was sent. Sets `pidfd` to a
  // descriptor that becomes readable when the daemon has exited. The caller must close it.
  std::chrono::steady_clock::time_point kill_daemon(int& pidfd);
  // Stops the supervisor with SIGTERM, which makes the daemon write a checkpoint, and starts a new
  // one.
  void restart_cleanly();

  // Returns the combined log of the supervisor and its daemons.
  [[nodiscard]] std::string log() const;

 private:
  void start();
  void stop();

  ServerPaths paths_;
  bool guests_;
  ScratchDirectory directory_;
  std::unique_ptr<Process> process_;
};

}  // namespace vxs::bench
