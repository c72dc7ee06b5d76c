#include "daemon/process/signals.hh"

#include <pthread.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <cerrno>
#include <initializer_list>
#include <string>

namespace vxs::process {
namespace {

/// The sigqueue() value of a stop request: "stop" in ASCII.
constexpr int kStopRequestValue = 0x73746f70;

}  // namespace

void prepare_signals(bool keep_blocked) {
  struct sigaction action {};
  action.sa_handler = SIG_DFL;
  for (const int signal : {SIGHUP, SIGTERM, SIGINT, SIGCHLD}) ::sigaction(signal, &action, nullptr);
  action.sa_handler = SIG_IGN;
  for (const int signal : {SIGPIPE, SIGXFSZ}) ::sigaction(signal, &action, nullptr);
  if (keep_blocked) return;
  sigset_t empty_set;
  ::sigemptyset(&empty_set);
  ::pthread_sigmask(SIG_SETMASK, &empty_set, nullptr);
}

Result<Descriptor> open_signals() {
  sigset_t set;
  ::sigemptyset(&set);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2}) ::sigaddset(&set, number);
  ::pthread_sigmask(SIG_BLOCK, &set, nullptr);
  Descriptor fd(::signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!fd) return os_error("cannot create a signalfd", errno);
  return fd;
}

std::optional<Signal> read_signal(const Descriptor& signals) {
  signalfd_siginfo info{};
  if (::read(signals.get(), &info, sizeof(info)) != sizeof(info)) return std::nullopt;
  return Signal{.number = static_cast<int>(info.ssi_signo),
                .sender = static_cast<pid_t>(info.ssi_pid),
                .is_stop_request = info.ssi_code == SI_QUEUE && info.ssi_int == kStopRequestValue};
}

Result<void> request_stop(pid_t pid) {
  if (::sigqueue(pid, SIGTERM, sigval{.sival_int = kStopRequestValue}) == 0) return {};
  const int error = errno;
  return os_error("cannot signal process " + std::to_string(pid), error);
}

ScopedSignalBlock::ScopedSignalBlock() noexcept {
  sigset_t all;
  ::sigfillset(&all);
  ::sigemptyset(&old_mask_);
  ::pthread_sigmask(SIG_SETMASK, &all, &old_mask_);
}

ScopedSignalBlock::~ScopedSignalBlock() { ::pthread_sigmask(SIG_SETMASK, &old_mask_, nullptr); }

std::uint64_t raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return 0;
  const rlim_t old_limit = limit.rlim_cur;
  limit.rlim_cur = limit.rlim_max;
  return ::setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : old_limit;
}

}  // namespace vxs::process
