#include "tools/vxs/output/pager.hh"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/descriptor.hh"

namespace vxs::tools {
namespace {

std::atomic<pid_t> pager_pid{0};  // global because the signal handler needs it

/// Returns the configured pager, or "" for none.
std::string pager_command() {
  for (const char* const name : {"VXS_PAGER", "PAGER"}) {
    if (const char* const value = std::getenv(name)) {
      return std::string_view(value) == "cat" ? "" : value;
    }
  }
  const char* const term = std::getenv("TERM");
  return term == nullptr || std::string_view(term) == "dumb" ? "" : "less";
}

/// Starts `command` with `input` as its standard input. Returns its pid, or 0 on failure.
pid_t spawn_pager(const std::string& command, int input) {
  std::vector<std::string> args{command};
  if (command.find_first_of("|&;<>()$`\\\"' \t\n*?[#~=") != std::string::npos) {
    // The trap keeps the shell alive when Ctrl-C is typed in the pager. Status 127 means that the
    // program was not found.
    args = {"/bin/sh", "-c", "trap : INT QUIT\n" + command + "\n[ $? -ne 127 ] || exec cat"};
  }
  std::vector<char*> argv;
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  pid_t pid = 0;
  const int error = ::posix_spawnp(&pid, argv[0], &actions, nullptr, argv.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  return error == 0 ? pid : 0;
}

/// Returns the pager's wait status, or 0 if there is no pager.
int wait_for_pager() {
  int status = 0;
  const pid_t pid = pager_pid;
  while (pid != 0 && ::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  pager_pid = 0;
  return status;
}

/// Delays termination until the pager has exited. Otherwise the pager and the user's shell would
/// both read from the terminal.
void terminate_after_pager(int signal) {
  ::close(STDOUT_FILENO);
  ::close(STDERR_FILENO);
  wait_for_pager();
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

/// Makes `fd` a copy of `target`. Returns a copy of the original `fd`, or -1 if nothing changed.
int redirect_descriptor(int fd, int target) {
  const int saved = ::fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  if (saved >= 0) ::dup2(target, fd);
  return saved;
}

void restore_descriptor(int fd, int saved) {
  if (saved < 0) return;
  ::dup2(saved, fd);
  ::close(saved);
}

}  // namespace

Pager::Pager() {
  const std::string command = pager_command();
  std::array<int, 2> pipe_fds{};
  if (command.empty() || ::pipe2(pipe_fds.data(), O_CLOEXEC) != 0) return;
  const Descriptor read_end(pipe_fds[0]);
  const Descriptor write_end(pipe_fds[1]);
  // F: exit if the output fits on one screen. R: show colours. X: do not clear the screen.
  ::setenv("LESS", "FRX", /*overwrite=*/0);
  pager_pid = spawn_pager(command, read_end.get());
  if (pager_pid == 0) return;
  saved_stdout_ = redirect_descriptor(STDOUT_FILENO, write_end.get());
  if (::isatty(STDERR_FILENO) == 1) {
    saved_stderr_ = redirect_descriptor(STDERR_FILENO, write_end.get());
  }
  for (const int signal : {SIGINT, SIGQUIT, SIGTERM, SIGHUP}) {
    std::signal(signal, terminate_after_pager);
  }
}

Pager::~Pager() {
  restore_descriptor(STDOUT_FILENO, saved_stdout_);
  restore_descriptor(STDERR_FILENO, saved_stderr_);
  if (const int status = wait_for_pager(); WIFEXITED(status) && WEXITSTATUS(status) != 0) {
    std::fprintf(stderr, "vxs: warning: the pager exited with status %d; try --no-pager\n",
                 WEXITSTATUS(status));
  }
}

}  // namespace vxs::tools
