// Uses ptrace to stop a process at a crash point, so that a test can kill another process at
// exactly that moment.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

namespace vxs::test::preserved {

// Must be used only by the thread that created it. The traced process must be our child, and no
// other code may wait for it while it is traced.
class CrashPointTracer {
 public:
  enum class Mode : std::uint8_t {
    kStopProcess,     // The process stops when it reaches the point.
    kCrashNextChild,  // The next child that it forks dies of SIGTRAP at the point.
  };
  // Throws std::runtime_error if the process cannot be traced.
  CrashPointTracer(pid_t pid, std::string program, std::vector<std::uint64_t> offsets, Mode mode);
  // Disarms the point and resumes the process.
  ~CrashPointTracer();
  CrashPointTracer(const CrashPointTracer&) = delete;
  CrashPointTracer& operator=(const CrashPointTracer&) = delete;

  // Returns true once the process has stopped at the point, or has forked the child. Does not
  // block. Throws std::runtime_error if the process has exited.
  [[nodiscard]] bool reached();

 private:
  void arm_in_child();
  void detach();

  pid_t pid_;
  std::string program_;
  std::vector<std::uint64_t> offsets_;
  Mode mode_;
  bool stopped_ = false;
};

}  // namespace vxs::test::preserved
