#include "tools/vxs/health/probe.hh"

#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>

#include "store/base/subprocess.hh"

namespace vxs::tools {
namespace {

/// The child closes the inherited descriptors, so that a reader of this program's output does not
/// wait for it. Its exit closes `pipe`.
[[noreturn]] void run_probe(int pipe, const std::function<void()>& access) noexcept {
  ::dup2(pipe, STDIN_FILENO);
  ::closefrom(STDOUT_FILENO);
  access();
  ::_exit(0);
}

}  // namespace

bool finishes_within(std::chrono::milliseconds timeout, const std::function<void()>& access) {
  auto pipe = make_pipe();
  const pid_t child = pipe ? ::fork() : -1;
  if (child < 0) return true;
  if (child == 0) run_probe(pipe->write_end.get(), access);
  pipe->write_end.reset();
  pollfd exited{pipe->read_end.get(), POLLIN, 0};
  int ready = 0;
  do {
    ready = ::poll(&exited, 1, static_cast<int>(timeout.count()));
  } while (ready < 0 && errno == EINTR);
  if (ready <= 0) ::kill(child, SIGKILL);
  ::waitpid(child, nullptr, ready > 0 ? 0 : WNOHANG);
  return ready != 0;
}

}  // namespace vxs::tools
