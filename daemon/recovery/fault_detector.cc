#include "daemon/recovery/fault_detector.hh"

#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>

namespace vxs::daemon {
namespace {

constexpr std::array kFaultSignals{SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT};

// A signal handler can reach only global state.
volatile std::uint32_t* fault_flag = nullptr;
std::array<struct sigaction, kFaultSignals.size()> previous_fault_actions;
/// Lets the handler run after a stack overflow. Its pages are untouched until then.
std::array<char, 64 * 1024> fault_stack;

void restore_fault_actions() {
  for (std::size_t i = 0; i < kFaultSignals.size(); ++i)
    ::sigaction(kFaultSignals[i], &previous_fault_actions[i], nullptr);
}

void on_fault_signal(int number, siginfo_t* info, void* /*context*/) {
  const pid_t pid = ::getpid();
  const bool was_sent = info->si_code <= 0;
  const bool is_own = !was_sent || info->si_pid == pid;
  const bool is_watchdog = was_sent && number == SIGABRT && info->si_pid == ::getppid();
  if (is_watchdog || (is_own && ::syscall(SYS_gettid) == pid)) *fault_flag = 1;
  restore_fault_actions();
  // A faulting instruction is executed again, so the core dump shows the original fault.
  if (was_sent) (void)::raise(number);
}

}  // namespace

FaultDetector::FaultDetector(std::uint32_t& flag) noexcept {
  fault_flag = &flag;
  stack_t stack{};
  if (::sigaltstack(nullptr, &stack) == 0 && (stack.ss_flags & SS_DISABLE) != 0) {
    stack.ss_sp = fault_stack.data();
    stack.ss_flags = 0;
    stack.ss_size = fault_stack.size();
    ::sigaltstack(&stack, nullptr);
  }
  struct sigaction action {};
  action.sa_sigaction = on_fault_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (std::size_t i = 0; i < kFaultSignals.size(); ++i)
    ::sigaction(kFaultSignals[i], &action, &previous_fault_actions[i]);
}

FaultDetector::~FaultDetector() { restore_fault_actions(); }

}  // namespace vxs::daemon
