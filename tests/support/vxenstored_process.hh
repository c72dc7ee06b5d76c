// Runs this build's vxenstored as a host does: a supervisor, a daemon and a history process. All of
// their files are in a private directory.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::support {

struct VxenstoredOptions {
  std::vector<std::string> args{};           // Appended to the standard arguments.
  std::map<std::string, std::string> env{};  // Set in addition to XENSTORED_RUNDIR.
  std::string parent_dir = "/tmp";           // Parent of the private directory.
  std::chrono::milliseconds start_timeout = kDefaultTimeout;
  // Prepended to the command line, for example {"/usr/bin/prlimit", "--nofile=64"}.
  std::vector<std::string> wrapper{};
  // Directory of a fake machine (fake_machine.hh). If set, the daemon runs with `--xen on` and
  // libfakexen.so preloaded. Otherwise it runs with `--xen off`.
  std::string machine{};
  std::string program{};  // The binary; this build's if empty.
  // The test makes a process crash, hang or fail. Sanitizer reports still fail the test.
  bool expects_crashes = false;
};

// Returns `log` from the first line that reports a sanitizer finding or, unless `expects_crashes`,
// a crash or hang of the daemon or the history process. Returns "" if there is none. SIGKILL and
// SIGTRAP (crash_points.hh) do not count, because they come from tests.
std::string find_crash_report(const std::string& log, bool expects_crashes = false);
// Fails the current test if find_crash_report() finds anything. Outside a test, aborts instead.
void expect_no_crash(const std::string& log, bool expects_crashes = false);

// Runs `vxenstored --no-fork` with XENSTORED_RUNDIR=dir(), the paths below and `--backoff-max
// 20ms`. Its stdout and stderr are written to output_path().
class VxenstoredProcess {
 public:
  // Starts the daemon and waits until it replies to READ /. Throws std::runtime_error with the
  // daemon's output if it fails to start, or with a build hint if the binary is missing.
  explicit VxenstoredProcess(VxenstoredOptions options = {});
  // Calls terminate(), and then expect_no_crash(), because clients do not notice a crash. A crash
  // of the supervisor also fails the test.
  ~VxenstoredProcess();
  VxenstoredProcess(const VxenstoredProcess&) = delete;
  VxenstoredProcess& operator=(const VxenstoredProcess&) = delete;

  // The supervisor forwards SIGTERM, SIGINT, SIGHUP, SIGUSR1 and SIGUSR2 to the daemon.
  [[nodiscard]] ChildProcess& supervisor() { return *process_; }
  [[nodiscard]] pid_t supervisor_pid() const { return process_->pid(); }
  // These wait until the process exists, and throw std::runtime_error on timeout.
  [[nodiscard]] pid_t daemon_pid() const;
  [[nodiscard]] pid_t history_pid() const;

  [[nodiscard]] const std::string& dir() const { return dir_.path(); }
  [[nodiscard]] std::string socket_path() const { return dir() + "/socket"; }
  [[nodiscard]] std::string state_dir() const { return dir() + "/state"; }
  [[nodiscard]] std::string runtime_dir() const { return dir() + "/.vxenstored"; }
  [[nodiscard]] std::string journal_dir() const { return runtime_dir() + "/journal"; }
  [[nodiscard]] std::string history_dir() const { return state_dir() + "/history.git"; }
  [[nodiscard]] std::string output_path() const { return dir() + "/output"; }
  // Returns the output so far. The daemon and the supervisor log asynchronously, so this first lets
  // them write their queued messages.
  [[nodiscard]] std::string output() const;
  [[nodiscard]] VxenstoredOptions& options() { return options_; }

  // Suspends the daemon with SIGSTOP. The supervisor still accepts connections.
  void stop_daemon() const { stop_process(daemon_pid()); }
  void resume_daemon() const;

  // Sends SIGKILL to the daemon and returns its PID.
  pid_t kill_daemon_nowait() const;
  // Kills the daemon and waits until it has been reaped. Does not wait for its replacement.
  void kill_daemon() const;
  // Suspends the supervisor and kills the daemon. No daemon starts until resume_supervisor().
  void kill_and_hold() const;
  void resume_supervisor() const;
  // Kills only the supervisor, and waits until the daemon accepts clients itself.
  void kill_supervisor();

  // Kills all processes at once, which closes every connection. The directories are kept.
  void kill9();
  // Calls kill9(), then starts again with the same directories. Throws like the constructor.
  void restart();

  // Sends SIGTERM to the supervisor and returns its waitpid() status, or nullopt after `timeout`.
  // Then kills any remaining processes.
  std::optional<int> terminate(std::chrono::milliseconds timeout = kDefaultTimeout);

 private:
  void start();

  VxenstoredOptions options_;
  TempDir dir_;
  std::optional<ChildProcess> process_;
  pid_t orphan_ = 0;  // The daemon, after kill_supervisor().
  int supervisor_crash_signal_ = 0;
};

}  // namespace vxs::support
