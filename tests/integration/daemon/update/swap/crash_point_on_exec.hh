// Arms a crash point in a program that is not running yet, by tracing the process that will execute
// it, such as C xenstored before a hot swap.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

namespace vxs::test {

// Must only be used by the thread that created it, because that thread is the tracer.
class CrashPointOnExec {
 public:
  enum class Target : std::uint8_t {
    kProcess,  // The traced process, when it executes `program`.
    kChild,    // The first daemon that it then starts.
  };
  // Starts tracing `pid`. `addresses` are the locations of the crash point in `program`. Throws
  // std::runtime_error if the process cannot be traced.
  CrashPointOnExec(pid_t pid, std::string program, std::vector<std::uint64_t> addresses,
                   Target target);
  // Waits for the exec, arms the crash point before the program's first instruction, and detaches
  // from all processes. Throws std::runtime_error on timeout, or if a different program is
  // executed.
  void wait_and_arm();

 private:
  // Waits for the next ptrace stop and returns its wait status. The process remains stopped.
  int next_stop(pid_t pid) const;
  void await_exec(pid_t pid) const;

  pid_t pid_;
  std::string program_;
  std::vector<std::uint64_t> addresses_;
  Target target_;
};

}  // namespace vxs::test
