// Uses ptrace to stop a process at a crash point, so that a test can kill another process at
// exactly that moment.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

namespace vxs::test::kept {

// Must be used only by the thread that created it. The traced process must be our child, and no
// other code may wait for it while it is traced.
class Standstill {
 public:
  enum class Who : std::uint8_t {
    kItself,    // The process stops when it reaches the point.
    kNewChild,  // The next child that it forks dies of SIGTRAP at the point.
  };
  // Throws std::runtime_error if the process cannot be traced.
  Standstill(pid_t pid, std::string program, std::vector<std::uint64_t> places, Who who);
  // Disarms the point and resumes the process.
  ~Standstill();
  Standstill(const Standstill&) = delete;
  Standstill& operator=(const Standstill&) = delete;

  // Returns true once the process has stopped at the point, or has forked the child. Does not
  // block. Throws std::runtime_error if the process has exited.
  [[nodiscard]] bool reached();

 private:
  void set_in_child();
  void let_go();

  pid_t pid_;
  std::string program_;
  std::vector<std::uint64_t> places_;
  Who who_;
  bool stopped_ = false;
};

}  // namespace vxs::test::kept
