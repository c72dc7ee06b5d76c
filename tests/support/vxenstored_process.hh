// Runs this build's vxenstored with all of its files in a private directory.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::support {

struct VxenstoredOptions {
  std::vector<std::string> args{};           // Appended to the standard arguments.
  std::map<std::string, std::string> env{};  // Set in addition to XENSTORED_RUNDIR.
  std::string parent_dir = "/tmp";           // Parent of the private directory.
  std::chrono::milliseconds start_timeout = kDefaultTimeout;
  // Prepended to the command line, for example {"/usr/bin/strace", "-f"}.
  std::vector<std::string> wrapper{};
  // Directory of a fake machine (fake_machine.hh). If set, the daemon runs with `--xen on` and
  // libfakexen.so preloaded. Otherwise it runs with `--xen off`.
  std::string machine{};
};

// Runs `$VXS_BUILD_DIR/daemon/vxenstored --no-fork --xen off|on --state-dir <dir>/state
// --journal-dir <dir>/.vxenstored/journal --pid-file <dir>/pid` with XENSTORED_RUNDIR=<dir>. Its
// stdout and stderr are written to <dir>/output.
class VxenstoredProcess {
 public:
  // Starts the daemon and waits until it replies to READ /. Throws std::runtime_error with the
  // daemon's output if it fails to start, or with a build hint if the binary is missing.
  explicit VxenstoredProcess(VxenstoredOptions options = {});

  [[nodiscard]] pid_t pid() const { return process_->pid(); }
  [[nodiscard]] ChildProcess& process() { return *process_; }
  [[nodiscard]] const std::string& dir() const { return dir_.path(); }
  [[nodiscard]] std::string socket_path() const { return dir() + "/socket"; }
  [[nodiscard]] std::string state_dir() const { return dir() + "/state"; }
  [[nodiscard]] std::string runtime_dir() const { return dir() + "/.vxenstored"; }
  [[nodiscard]] std::string journal_dir() const { return runtime_dir() + "/journal"; }
  [[nodiscard]] std::string history_dir() const { return state_dir() + "/history.git"; }
  [[nodiscard]] std::string output_path() const { return dir() + "/output"; }
  // Returns the output so far. The daemon logs asynchronously, so this first waits until the output
  // stops growing.
  [[nodiscard]] std::string output() const;
  [[nodiscard]] VxenstoredOptions& options() { return options_; }

  // Sends SIGKILL and reaps the daemon. Its directories are kept.
  void kill9();

  // Kills the daemon if it is still running, then starts it again with the same directories. Throws
  // like the constructor.
  void restart();

  // Sends SIGTERM and returns the waitpid() status. After `timeout`, sends SIGKILL and returns
  // nullopt.
  std::optional<int> terminate(std::chrono::milliseconds timeout = kDefaultTimeout);

 private:
  void start();

  VxenstoredOptions options_;
  TempDir dir_;
  std::optional<ChildProcess> process_;
};

}  // namespace vxs::support
