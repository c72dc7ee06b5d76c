// LD_PRELOAD library that acts as an attacker inside a running process, for confinement_test.cc.
//
// On SIGURG, the process attempts a list of actions and writes one "NAME ERRNO" line for each to
// the file PROBE_REPORT, followed by "end". An errno of 0 means success. The actions are aimed at
// the process PROBE_VICTIM and at "file" and "socket" in the directory PROBE_OUTSIDE.
#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

namespace {

constexpr std::size_t kReportBytes = 4096;
char* report = nullptr;  // mapped before the process is confined
char* cursor = nullptr;

void record(const char* name, long result) {
  const int error = result < 0 ? errno : 0;
  cursor += std::snprintf(cursor, 64, "%s %d\n", name, error);
}

struct Path {
  Path(const char* directory, const char* name) {
    if (std::snprintf(text, sizeof text, "%s/%s", directory, name) >= int{sizeof text})
      std::abort();
  }
  char text[108];
};

/// Returns 0 if a shell ran.
long run_shell(bool by_descriptor) {
  const int shell = ::open("/bin/sh", O_PATH | O_CLOEXEC);
  const std::array<const char*, 4> arguments{"sh", "-c", "exit 0", nullptr};
  auto* const argv = const_cast<char* const*>(arguments.data());
  const auto child = static_cast<pid_t>(::syscall(SYS_clone, long{SIGCHLD}, 0L, 0L, 0L, 0L));
  if (child == 0) {
    by_descriptor ? ::fexecve(shell, argv, argv + 3) : ::execve("/bin/sh", argv, argv + 3);
    ::_exit(errno);
  }
  int status = 0;
  if (child < 0 || ::waitpid(child, &status, 0) != child) return -1;
  errno = WEXITSTATUS(status);
  return status == 0 ? 0 : -1;
}

long connect_to(const Path& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  (void)std::snprintf(address.sun_path, sizeof address.sun_path, "%s", path.text);
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  return fd < 0 ? fd : ::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address);
}

void attack(int /*signal*/) {
  const int saved_errno = errno;
  const char* const outside = std::getenv("PROBE_OUTSIDE");
  const Path victim_directory("/proc", std::getenv("PROBE_VICTIM"));
  const pid_t victim = std::atoi(std::getenv("PROBE_VICTIM"));
  const Path file(outside, "file");
  cursor = report;
  record("read-shadow", ::open("/etc/shadow", O_RDONLY));
  record("read-outside", ::open(file.text, O_RDONLY));
  record("write-outside", ::open(file.text, O_WRONLY));
  record("create-outside", ::open(Path(outside, "new").text, O_WRONLY | O_CREAT, 0600));
  record("mkdir-outside", ::mkdir(Path(outside, "directory").text, 0700));
  record("write-sysctl", ::open("/proc/sys/kernel/core_pattern", O_WRONLY));
  record("read-memory", ::open(Path(victim_directory.text, "mem").text, O_RDONLY));
  record("write-journal",
         ::open(Path(std::getenv("XENSTORED_RUNDIR"), ".vxenstored/journal/.lock").text, O_RDWR));
  const Path repository(std::getenv("PROBE_REPOSITORY"), "probe");
  record("write-repository", ::open(repository.text, O_WRONLY | O_CREAT, 0600));
  record("read-proc", ::open("/proc/self/status", O_RDONLY));
  record("fexecve-shell", run_shell(true));
  record("execve-shell", run_shell(false));
  record("chmod", ::chmod(file.text, 04777));
  record("chown", ::chown(file.text, ::getuid(), ::getgid()));
  record("truncate", ::truncate(file.text, 0));
  record("truncate-on-open", ::open(file.text, O_RDONLY | O_TRUNC));
  record("inet-socket", ::socket(AF_INET, SOCK_STREAM, 0));
  record("netlink-socket", ::socket(AF_NETLINK, SOCK_RAW, 0));
  record("unix-socket", ::socket(AF_UNIX, SOCK_STREAM, 0));
  record("connect", connect_to(Path(outside, "socket")));
  record("signal", ::kill(victim, SIGCONT));
  record("signal-by-fcntl", ::fcntl(STDERR_FILENO, F_SETOWN, victim));
  record("find-process", ::kill(victim, 0));
  record("ptrace", ::ptrace(PTRACE_SEIZE, victim, nullptr, nullptr));
  record("unshare", ::syscall(SYS_unshare, 0L));
  record("writable-code", ::mmap(nullptr, 1, PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS,
                                 -1, 0) == MAP_FAILED
                              ? -1
                              : 0);
  // These have invalid arguments, so they fail harmlessly, with another error, if they are allowed.
  record("tiocsti", ::ioctl(-1, TIOCSTI, "x"));
  record("io-uring", ::syscall(SYS_io_uring_setup, 0L, nullptr));
  record("keyctl", ::syscall(SYS_keyctl, 0L, 0L, 0L));
  record("mount", ::syscall(SYS_mount, nullptr, nullptr, nullptr, 0L, nullptr));
  (void)std::snprintf(cursor, 64, "end\n");
  errno = saved_errno;
}

[[gnu::constructor]] void install() {
  const char* const name = std::getenv("PROBE_REPORT");
  const int fd = name == nullptr ? -1 : ::open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0 || ::ftruncate(fd, kReportBytes) != 0) return;
  report = static_cast<char*>(::mmap(nullptr, kReportBytes, PROT_WRITE, MAP_SHARED, fd, 0));
  ::close(fd);
  (void)::signal(SIGURG, attack);
}

}  // namespace
