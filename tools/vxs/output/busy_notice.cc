#include "tools/vxs/output/busy_notice.hh"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>
#include <string_view>

namespace vxs::tools {

void schedule_busy_notice(int fd, std::chrono::milliseconds cpu_time) {
  if (::isatty(fd) != 1) return;
  struct sigaction action {};
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  action.sa_sigaction = [](int, siginfo_t* info, void*) {
    constexpr std::string_view kText = "vxs: note: still working; this can take minutes\n";
    const int saved = errno;
    if (::write(info->si_value.sival_int, kText.data(), kText.size()) < 0) errno = saved;
  };
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = SIGVTALRM;
  event.sigev_value.sival_int = ::fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  const int ms = static_cast<int>(cpu_time.count());
  const itimerspec once{{}, {ms / 1000, ms % 1000 * 1'000'000L}};
  // Unlike that of setitimer(), this timer does not survive exec().
  if (timer_t timer{}; ::sigaction(SIGVTALRM, &action, nullptr) == 0 &&
                       ::timer_create(CLOCK_PROCESS_CPUTIME_ID, &event, &timer) == 0)
    ::timer_settime(timer, 0, &once, nullptr);
}

void cancel_busy_notice() { std::signal(SIGVTALRM, SIG_IGN); }

}  // namespace vxs::tools
