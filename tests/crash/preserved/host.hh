// The vxenstored under test. Unlike VxenstoredProcess, it never waits for a process to appear.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <csignal>
#include <optional>
#include <set>
#include <string>

#include "tests/crash/preserved/options.hh"
#include "tests/integration/daemon/app/quorum/replicator.hh"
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

  [[nodiscard]] std::string socket_path() const { return process_.socket_path(); }
  // Returns the current daemon process, or an empty Pidfd if none is running.
  [[nodiscard]] Pidfd daemon() const;
  // Returns the history process, or an empty Pidfd if none is running.
  [[nodiscard]] Pidfd history_process() const;
  [[nodiscard]] std::string history_dir() const { return process_.history_dir(); }
  [[nodiscard]] pid_t supervisor() const { return process_.supervisor_pid(); }
  // Returns the daemon even if the supervisor has only just forked it.
  [[nodiscard]] Pidfd starting_daemon() const;
  void begin_shutdown() { process_.supervisor().signal(SIGTERM); }
  void kill_all() { process_.kill9(); }
  // Kills any remaining processes, starts vxenstored and waits until it serves requests. Returns
  // false after `timeout`. Throws std::runtime_error if it exits.
  bool restart(std::chrono::milliseconds timeout);
  // Throws std::runtime_error if the supervisor has exited.
  void check_supervisor();
  // Remembers the current head of the history's `main` branch.
  void record_head();
  // Throws std::runtime_error unless the history passes fsck and contains every recorded head.
  void check_repository();
  // Counts the occurrences of `needle` in the output of the daemon and the supervisor.
  [[nodiscard]] std::size_t count_in_output(const std::string& needle) const;
  // Returns the tail of the output of the daemon and the supervisor.
  [[nodiscard]] std::string output() const;

 private:
  RemoteStore remote_;
  std::optional<Replicator> replicator_;
  support::VxenstoredProcess process_;
  std::set<std::string> heads_;
};

}  // namespace vxs::test::preserved
