// Starts, monitors and kills a program under test.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace vxs::support {

struct Command {
  std::vector<std::string> argv;           // argv[0] is the path of the program.
  std::map<std::string, std::string> env;  // Overrides or extends the caller's environment.
  std::vector<std::string> unset;          // Variables to remove from the environment.
  std::string output;                      // File for stdout and stderr; inherited if empty.
  // Set this for vxenstored, whose daemon would outlive a killed supervisor. The child then leads
  // a process group, kill9() kills the whole group, and the parent-death signal is SIGTERM.
  bool is_group = false;
};

// Owns a child process and kills it on destruction. The kernel also kills the child if the thread
// that started it exits. Not thread-safe.
class ChildProcess {
 public:
  // Throws std::runtime_error if fork() fails. If exec fails, the child exits with status 127.
  explicit ChildProcess(const Command& command);
  ~ChildProcess();
  ChildProcess(ChildProcess&& other) noexcept;
  ChildProcess& operator=(ChildProcess&& other) noexcept;

  [[nodiscard]] pid_t pid() const { return pid_; }

  // Returns true if the child is still running. Reaps it if it has exited.
  [[nodiscard]] bool running();

  void signal(int number) const;

  // Waits for the child to exit and returns its waitpid() status, or nullopt on timeout. Later
  // calls return the same status.
  std::optional<int> wait(std::chrono::milliseconds timeout);

  // Sends SIGKILL and reaps the child. Also waits for the rest of its group, if it leads one.
  void kill9();

 private:
  pid_t pid_ = -1;
  bool has_group_ = false;
  std::optional<int> status_;
};

}  // namespace vxs::support
