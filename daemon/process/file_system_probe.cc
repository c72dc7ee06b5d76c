#include "daemon/process/file_system_probe.hh"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "store/base/process_exit.hh"
#include "store/base/subprocess.hh"

namespace vxs::process {
namespace {

/// The child closes the inherited descriptors, so that it holds no lock or connection, and a reader
/// of this program's output does not wait for it.
[[noreturn]] void run_probe(int pipe, const std::function<void()>& access) noexcept {
  (void)::prctl(PR_SET_NAME, "vxs-probe");
  ::dup2(pipe, STDIN_FILENO);
  // The kernel sends this signal when the last reader closes the pipe.
  (void)::fcntl(STDIN_FILENO, F_SETOWN, ::getpid());
  (void)::fcntl(STDIN_FILENO, F_SETSIG, SIGKILL);
  (void)::fcntl(STDIN_FILENO, F_SETFL, O_ASYNC);
  ::closefrom(STDOUT_FILENO);
  access();
  ::_exit(0);
}

}  // namespace

FileSystemProbe::FileSystemProbe(const std::function<void()>& access) {
  auto pipe = make_pipe();
  if (!pipe) return;
  child_ = ::fork();
  if (child_ == 0) run_probe(pipe->write_end.get(), access);
  if (child_ > 0) pipe_ = std::move(pipe->read_end);
}

bool FileSystemProbe::finishes_within(std::chrono::milliseconds timeout) {
  if (!pipe_) return true;
  pollfd exited{pipe_.get(), POLLIN, 0};
  int ready = 0;
  do {
    ready = ::poll(&exited, 1, static_cast<int>(timeout.count()));
  } while (ready < 0 && errno == EINTR);
  if (ready <= 0) return false;
  pipe_.reset();
  (void)reap_child(child_);
  return true;
}

}  // namespace vxs::process
