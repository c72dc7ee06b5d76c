// Runs the vxenstored from this build, with or without its supervisor.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <optional>
#include <string>

#include "tests/crash/preserved/options.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test::preserved {

// Owns a pidfd for a process that need not be our child. Unlike a PID, a pidfd cannot come to refer
// to a different process.
class Pidfd {
 public:
  Pidfd() = default;
  // The result is empty if the process no longer exists.
  explicit Pidfd(pid_t pid);
  ~Pidfd();
  Pidfd(Pidfd&& other) noexcept;
  Pidfd& operator=(Pidfd&& other) noexcept;

  [[nodiscard]] explicit operator bool() const { return fd_ >= 0; }
  // Becomes readable when the process exits.
  [[nodiscard]] int fd() const { return fd_; }
  [[nodiscard]] pid_t pid() const { return pid_; }
  [[nodiscard]] bool has_exited() const;
  void signal(int number) const;
  void kill9() const { signal(SIGKILL); }

 private:
  int fd_ = -1;
  pid_t pid_ = -1;
};

class Host {
 public:
  // Starts the daemon and waits until it serves requests. `machine` is the directory of a fake Xen
  // machine, or "" for none. Throws std::runtime_error.
  Host(const Options& options, const std::string& machine);
  // Shuts down cleanly, then sends SIGKILL to the daemon if it is still running.
  ~Host();
  Host(const Host&) = delete;
  Host& operator=(const Host&) = delete;

  [[nodiscard]] std::string socket_path() const { return process_.socket_path(); }
  // Returns the current daemon process, or an empty Pidfd if none is running.
  [[nodiscard]] Pidfd daemon() const;
  // Returns the daemon's history process, or an empty Pidfd if none is running.
  [[nodiscard]] Pidfd history_process() const;
  [[nodiscard]] std::string history_dir() const { return process_.history_dir(); }
  [[nodiscard]] std::optional<pid_t> supervisor() const;
  // Returns the supervisor's most recent child, whichever binary it is running.
  [[nodiscard]] Pidfd newest_child() const;
  // Restarts an unsupervised daemon that has exited, and waits until it serves requests.
  void restart() { process_.restart(); }
  // Throws std::runtime_error if the supervisor has exited.
  void check_supervisor();
  // Counts the occurrences of `needle` in the output of the daemon and the supervisor.
  [[nodiscard]] std::size_t count_in_output(const std::string& needle) const;
  // Returns the tail of the output of the daemon and the supervisor.
  [[nodiscard]] std::string output() const;

 private:
  bool supervised_;
  support::VxenstoredProcess process_;
};

}  // namespace vxs::test::preserved
