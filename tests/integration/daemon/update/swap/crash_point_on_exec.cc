#include "tests/integration/daemon/update/swap/crash_point_on_exec.hh"

#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <stdexcept>
#include <utility>

#include "tests/support/crash_points.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

[[noreturn]] void fail(const std::string& reason) {
  throw std::runtime_error("cannot arm crash point on exec: " + reason);
}

bool is_event(int status, int event) { return status >> 16 == event; }

void resume(pid_t pid, int status) {
  // A stop that is not a ptrace event was caused by a signal, which must be delivered.
  (void)ptrace(PTRACE_CONT, pid, nullptr, status >> 16 != 0 ? 0 : WSTOPSIG(status));
}

}  // namespace

CrashPointOnExec::CrashPointOnExec(pid_t pid, std::string program,
                                   std::vector<std::uint64_t> addresses, Target target)
    : pid_(pid), program_(std::move(program)), addresses_(std::move(addresses)), target_(target) {
  const long options = PTRACE_O_TRACEEXEC | (target == Target::kChild ? PTRACE_O_TRACEFORK : 0);
  if (ptrace(PTRACE_SEIZE, pid, nullptr, options) != 0) fail(std::strerror(errno));
}

int CrashPointOnExec::next_stop(pid_t pid) const {
  int status = 0;
  if (!support::eventually([&] { return waitpid(pid, &status, WNOHANG | __WALL) == pid; })) {
    fail("timed out waiting for the process");
  }
  if (!WIFSTOPPED(status)) fail("the process exited");
  return status;
}

void CrashPointOnExec::await_exec(pid_t pid) const {
  for (;;) {
    const int status = next_stop(pid);
    if (is_event(status, PTRACE_EVENT_EXEC)) return;
    resume(pid, status);
  }
}

void CrashPointOnExec::wait_and_arm() {
  await_exec(pid_);
  pid_t target_pid = pid_;
  // The first child imports the state, and executes no program.
  for (bool is_first = true; target_ == Target::kChild && target_pid == pid_; is_first = false) {
    (void)ptrace(PTRACE_CONT, pid_, nullptr, 0);
    int status = next_stop(pid_);
    while (!is_event(status, PTRACE_EVENT_FORK)) {
      resume(pid_, status);
      status = next_stop(pid_);
    }
    unsigned long child = 0;
    (void)ptrace(PTRACE_GETEVENTMSG, pid_, nullptr, &child);
    const auto child_pid = static_cast<pid_t>(child);
    is_first ? void(next_stop(child_pid)) : await_exec(child_pid);
    if (!is_first &&
        std::filesystem::equivalent("/proc/" + std::to_string(child) + "/exe", program_))
      target_pid = child_pid;
    (void)ptrace(PTRACE_DETACH, target_pid == child_pid ? pid_ : child_pid, nullptr, 0);
  }
  const bool armed = preserved::set_crash_point(target_pid, program_, addresses_);
  (void)ptrace(PTRACE_DETACH, target_pid, nullptr, 0);
  if (!armed) fail("a different program was executed, or its memory is not writable");
}

}  // namespace vxs::test
