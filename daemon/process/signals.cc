#include "daemon/process/signals.hh"

#include <pthread.h>
#include <sys/resource.h>

#include <initializer_list>

namespace vxs::process {

void prepare_signals() {
  struct sigaction action {};
  action.sa_handler = SIG_DFL;
  for (const int signal : {SIGHUP, SIGTERM, SIGINT, SIGCHLD}) ::sigaction(signal, &action, nullptr);
  action.sa_handler = SIG_IGN;
  for (const int signal : {SIGPIPE, SIGXFSZ}) ::sigaction(signal, &action, nullptr);
  sigset_t empty_set;
  ::sigemptyset(&empty_set);
  ::pthread_sigmask(SIG_SETMASK, &empty_set, nullptr);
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
