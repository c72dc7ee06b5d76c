#include "tests/support/crash_point_tracer.hh"

#include <sys/ptrace.h>
#include <sys/wait.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <stdexcept>
#include <utility>

#include "tests/support/crash_points.hh"

namespace vxs::test::preserved {
namespace {

[[noreturn]] void fail(const std::string& cause) {
  throw std::runtime_error("cannot stop process at crash point: " + cause);
}

}  // namespace

CrashPointTracer::CrashPointTracer(pid_t pid, std::string program,
                                   std::vector<std::uint64_t> offsets, Mode mode)
    : pid_(pid), program_(std::move(program)), offsets_(std::move(offsets)), mode_(mode) {
  const long options = mode == Mode::kCrashNextChild ? PTRACE_O_TRACEFORK : 0;
  if (ptrace(PTRACE_SEIZE, pid, nullptr, options) != 0) fail(std::strerror(errno));
  if (mode == Mode::kStopProcess && !set_crash_point(pid, program_, offsets_)) {
    detach();
    fail("cannot write to its memory");
  }
}

CrashPointTracer::~CrashPointTracer() { detach(); }

bool CrashPointTracer::reached() {
  if (stopped_) return true;
  for (int status = 0; waitpid(pid_, &status, WNOHANG | __WALL) == pid_;) {
    if (!WIFSTOPPED(status)) fail("the process exited");
    const int event = status >> 16;
    if (event == PTRACE_EVENT_FORK) {
      arm_in_child();
      return stopped_ = true;
    }
    if (event == 0 && WSTOPSIG(status) == SIGTRAP) return stopped_ = true;
    (void)ptrace(PTRACE_CONT, pid_, nullptr, event != 0 ? 0 : WSTOPSIG(status));
  }
  return false;
}

void CrashPointTracer::arm_in_child() {
  unsigned long message = 0;
  (void)ptrace(PTRACE_GETEVENTMSG, pid_, nullptr, &message);
  const auto child = static_cast<pid_t>(message);
  int status = 0;
  if (waitpid(child, &status, __WALL) != child || !WIFSTOPPED(status)) fail("its child exited");
  const bool armed = set_crash_point(child, program_, offsets_);
  (void)ptrace(PTRACE_DETACH, child, nullptr, nullptr);
  if (!armed) fail("cannot write to its child's memory");
}

void CrashPointTracer::detach() {
  int status = 0;
  if (!stopped_) {
    if (ptrace(PTRACE_INTERRUPT, pid_, nullptr, nullptr) != 0) return;  // The process has exited.
    if (waitpid(pid_, &status, __WALL) != pid_ || !WIFSTOPPED(status)) return;
  }
  if (mode_ == Mode::kStopProcess) (void)clear_crash_point(pid_, program_, offsets_);
  const bool forward_signal = !stopped_ && status >> 16 == 0 && WSTOPSIG(status) != SIGTRAP;
  (void)ptrace(PTRACE_DETACH, pid_, nullptr, forward_signal ? WSTOPSIG(status) : 0);
}

}  // namespace vxs::test::preserved
