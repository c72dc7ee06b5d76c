#pragma once
// Child processes for benchmarks.

#include <sys/types.h>

#include <csignal>
#include <filesystem>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace vxs::bench {

struct Command {
  std::vector<std::string> arguments;  // The first element is the path of the program.
  // Added to the inherited environment.
  std::vector<std::pair<std::string, std::string>> environment;
  std::filesystem::path log;          // Receives standard output and standard error.
  int parent_death_signal = SIGKILL;  // Sent to the child when the parent exits.
  std::filesystem::path cgroup{};     // If not empty, the cgroup directory in which the child runs.
};

// A child process, which is signalled if the parent exits. Destroying this object kills it and its
// descendants.
class Process {
 public:
  // Throws BenchError if fork() fails. If exec fails, the child exits with status 127.
  explicit Process(const Command& command);
  // Runs `body` in a forked child, which inherits only the standard descriptors and exits with the
  // value that `body` returns.
  explicit Process(const std::function<int()>& body);
  ~Process();
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  [[nodiscard]] pid_t pid() const { return pid_; }
  // Returns true if the child is still running. Reaps the child if it has exited.
  [[nodiscard]] bool running();
  // Sends `signal` and waits for the child to exit, sending SIGKILL to it and its descendants after
  // `timeout_ms`. Does nothing if the child has already exited.
  void stop(int signal, int timeout_ms);

 private:
  pid_t pid_ = -1;
  bool reaped_ = false;
};

}  // namespace vxs::bench
