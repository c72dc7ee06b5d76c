// Usage: crash_runner CONTROL PROGRAM ARGUMENTS...
//
// Executes PROGRAM in place, so that it remains the supervisor's direct child. If the file CONTROL
// exists and names a crash point, the file is deleted and the point is armed before PROGRAM's first
// instruction. A helper process does this: it traces the runner until the exec, arms the point and
// detaches.
//
// The runner carries vxenstored's ELF note and ignores a leading -N, so it can also be the target
// of a live update.
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <exception>
#include <fstream>
#include <string>
#include <string_view>

#include "tests/support/crash_points.hh"

namespace {

using vxs::test::preserved::read_crash_points;
using vxs::test::preserved::set_crash_point;

// Reads the crash point's name and deletes the file, so that the point is armed only once.
std::string consume_control_file(const std::string& control) {
  std::ifstream file(control);
  std::string name;
  file >> name;
  if (!name.empty()) (void)unlink(control.c_str());
  return name;
}

// Runs in the tracer. Writes a byte to `ready` once it has attached and the runner may exec.
int arm_at_exec(pid_t runner, const std::string& program, const std::string& name, int ready) {
  const auto points = read_crash_points(program);
  const auto found = points.find(name);
  if (found == points.end()) {
    (void)std::fprintf(stderr, "crash_runner: unknown crash point %s\n", name.c_str());
    return 1;
  }
  if (ptrace(PTRACE_SEIZE, runner, nullptr, PTRACE_O_TRACEEXEC) != 0) {
    std::perror("crash_runner: ptrace");
    return 1;
  }
  if (write(ready, "g", 1) != 1) return 1;
  for (int status = 0; waitpid(runner, &status, __WALL) == runner && WIFSTOPPED(status);) {
    if (status >> 8 == (SIGTRAP | (PTRACE_EVENT_EXEC << 8))) {
      const bool armed = set_crash_point(runner, program, found->second);
      if (!armed)
        (void)std::fprintf(stderr, "crash_runner: cannot arm crash point %s\n", name.c_str());
      (void)ptrace(PTRACE_DETACH, runner, nullptr, nullptr);
      return armed ? 0 : 1;
    }
    (void)ptrace(PTRACE_CONT, runner, nullptr, WSTOPSIG(status));
  }
  return 1;
}

// Starts the tracer. Returns once it has attached or failed.
void start_tracer(const std::string& program, const std::string& name) {
  int ready_pipe[2];
  if (pipe2(ready_pipe, O_CLOEXEC) != 0) return;
  const pid_t runner = getpid();
  (void)prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
  const pid_t child = fork();
  if (child == 0) {
    // Fork twice, so that the daemon does not inherit a child that it did not start.
    if (fork() != 0) _exit(0);
    // Close the descriptors inherited from the supervisor.
    for (int fd = 3; fd < 1024; ++fd) {
      if (fd != ready_pipe[1]) (void)close(fd);
    }
    int code = 1;
    try {
      code = arm_at_exec(runner, program, name, ready_pipe[1]);
    } catch (const std::exception& error) {
      (void)std::fprintf(stderr, "crash_runner: %s\n", error.what());
    }
    _exit(code);
  }
  close(ready_pipe[1]);
  (void)waitpid(child, nullptr, 0);
  char byte = 0;
  (void)!read(ready_pipe[0], &byte, 1);
  close(ready_pipe[0]);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc > 1 && std::string_view(argv[1]) == "-N") {
    --argc;
    ++argv;
  }
  if (argc < 3) {
    (void)std::fprintf(stderr, "usage: crash_runner CONTROL PROGRAM ARGUMENTS...\n");
    return 2;
  }
  const std::string point = consume_control_file(argv[1]);
  if (!point.empty()) start_tracer(argv[2], point);
  execv(argv[2], argv + 2);
  std::perror("crash_runner: exec");
  return 127;
}
