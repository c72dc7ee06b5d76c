#include "replication/pool/os.hh"

#include <poll.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <ctime>

#include "replication/pool/leader_key.hh"
#include "store/base/clocks.hh"

namespace vxs::replication {
namespace {

sigset_t termination_signals() {
  sigset_t mask;
  ::sigemptyset(&mask);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&mask, number);
  return mask;
}

}  // namespace

Signals::Signals() {
  const sigset_t mask = termination_signals();
  ::sigprocmask(SIG_BLOCK, &mask, nullptr);
  fd_.reset(::signalfd(-1, &mask, SFD_CLOEXEC | SFD_NONBLOCK));
}

bool Signals::consume() const noexcept {
  signalfd_siginfo info{};
  return ::read(fd_.get(), &info, sizeof info) == sizeof info;
}

void Signals::unblock() noexcept {
  const sigset_t mask = termination_signals();
  ::sigprocmask(SIG_UNBLOCK, &mask, nullptr);
}

Time now() noexcept { return Time(since_boot_us()); }

std::string current_timestamp() { return format_timestamp(std::time(nullptr)); }

void wait_readable(const std::vector<int>& descriptors, Time deadline) noexcept {
  std::vector<pollfd> poll_fds;
  poll_fds.reserve(descriptors.size());
  for (const int fd : descriptors) poll_fds.push_back({.fd = fd, .events = POLLIN, .revents = 0});
  const Time remaining = std::clamp(deadline - now(), Time::zero(), Time(std::chrono::seconds(60)));
  const timespec timeout{.tv_sec = remaining.count() / 1'000'000,
                         .tv_nsec = remaining.count() % 1'000'000 * 1'000};
  (void)::ppoll(poll_fds.data(), poll_fds.size(), &timeout, nullptr);
}

}  // namespace vxs::replication
