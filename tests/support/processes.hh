// Finds and controls processes that need not be children of the test.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <string>
#include <vector>

namespace vxs::support {

// Returns the children of `parent`, including zombies. Those of one thread are ordered by age.
std::vector<pid_t> children_of(pid_t parent);
// Returns the members of a process group that have not exited.
std::vector<pid_t> members_of(pid_t group);

// Returns the daemon of `supervisor`, or 0 if it has none. The daemon may be starting or a zombie.
pid_t daemon_of(pid_t supervisor);
// Returns true if `pid` is a history process.
bool is_history_process(pid_t pid);
// Returns the /proc path of the session area held by `supervisor`, or "" if it has none.
std::string session_area_path(pid_t supervisor);

// Returns true if all threads of the process have exited, even if it has not been reaped yet.
bool has_exited(pid_t pid);
// Sends SIGSTOP and waits until the process has stopped or exited. Throws std::runtime_error on
// timeout, or if the process does not exist.
void stop_process(pid_t pid);

// Returns the state of the main thread as in proc(5), such as 'S' or 'T', or 'X' if it is gone.
char process_state(pid_t pid);
// Waits until the main thread needs neither a CPU nor the disk. Sending data or a signal wakes its
// receiver at once, so an event loop has then done all that it can with earlier input. Throws
// std::runtime_error on timeout.
void wait_until_asleep(pid_t pid);
// Waits until each thread in turn is asleep or has had 20 ms of CPU time. Unlike
// wait_until_asleep(), this also suits a process that is never idle. Does nothing if the process
// does not exist.
void yield_to(pid_t pid);

struct SchedStat {
  std::chrono::microseconds cpu_time{};
  std::chrono::microseconds wait_time{};  // Runnable, but waiting for a CPU.
};
// Returns the totals of one thread, or zeros if it is gone. A PID selects the main thread.
SchedStat read_schedstat(pid_t thread);

// Measures elapsed time without the time that the creating thread and the main threads of
// `processes` wait for a CPU. An upper bound on it therefore also holds on a busy machine.
class Stopwatch {
 public:
  explicit Stopwatch(std::vector<pid_t> processes);
  // Always positive. Too low if several of the threads have waited at the same time.
  [[nodiscard]] std::chrono::microseconds elapsed() const;

 private:
  [[nodiscard]] std::chrono::microseconds total_wait_time() const;

  std::vector<pid_t> threads_;
  std::chrono::microseconds initial_wait_time_{};
  std::chrono::steady_clock::time_point start_;
};

}  // namespace vxs::support
