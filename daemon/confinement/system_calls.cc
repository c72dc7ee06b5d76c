#include "daemon/confinement/system_calls.hh"

#include <fcntl.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <initializer_list>
#include <memory>

namespace vxs::confinement {
namespace {

// Other architectures have further names for some calls, and order the arguments differently.
#if defined(__x86_64__) || defined(__aarch64__)
constexpr bool kArchitectureSupported = true;
#else
constexpr bool kArchitectureSupported = false;
#endif

/// Matches if the bits `mask` of argument `index` equal `value`.
scmp_arg_cmp masked(unsigned index, std::uint64_t mask, std::uint64_t value) {
  return {.arg = index, .op = SCMP_CMP_MASKED_EQ, .datum_a = mask, .datum_b = value};
}

/// Matches an argument of type int. The upper half of its register is undefined.
scmp_arg_cmp int_equals(unsigned index, int value) {
  return masked(index, 0xffff'ffff, static_cast<std::uint32_t>(value));
}

using Filter = std::unique_ptr<void, void (*)(scmp_filter_ctx)>;

class AllowList {
 public:
  AllowList() : filter_(::seccomp_init(SCMP_ACT_ERRNO(ENOSYS)), &::seccomp_release) {
    // By default, libseccomp kills a thread that uses the calls of another ABI, such as i386.
    valid_ = filter_ && ::seccomp_attr_set(filter_.get(), SCMP_FLTATR_ACT_BADARCH,
                                           SCMP_ACT_ERRNO(ENOSYS)) == 0;
  }

  /// Allows the call if all `conditions` match. Several rules for one call are alternatives.
  void allow_if(const char* name, std::initializer_list<scmp_arg_cmp> conditions) {
    const int number = ::seccomp_syscall_resolve_name(name);
    if (number < 0) return;  // This architecture does not have the call.
    valid_ = valid_ && ::seccomp_rule_add_array(filter_.get(), SCMP_ACT_ALLOW, number,
                                                static_cast<unsigned>(conditions.size()),
                                                conditions.begin()) == 0;
  }
  void allow(std::initializer_list<const char*> names) {
    for (const char* name : names) allow_if(name, {});
  }
  /// Allows the call if argument `index` has one of `values`.
  void allow_values(const char* name, unsigned index, std::initializer_list<int> values) {
    for (const int value : values) allow_if(name, {int_equals(index, value)});
  }
  /// Allows open() and openat() if the bits `mask` of their flags equal `value`.
  void allow_open(std::uint64_t mask, std::uint64_t value) {
    allow_if("open", {masked(1, mask, value)});
    allow_if("openat", {masked(2, mask, value)});
  }

  [[nodiscard]] bool install() { return valid_ && ::seccomp_load(filter_.get()) == 0; }

 private:
  Filter filter_;
  bool valid_ = false;
};

constexpr std::uint64_t kNamespaceFlags = CLONE_NEWCGROUP | CLONE_NEWIPC | CLONE_NEWNET |
                                          CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWUSER | CLONE_NEWUTS;

/// Memory, threads, clocks, signal handlers and the process's own attributes.
void allow_runtime(AllowList& list) {
  list.allow({"brk", "munmap", "mremap", "madvise", "msync"});
  for (const char* name : {"mmap", "mprotect"}) {  // never both writable and executable
    list.allow_if(name, {masked(2, PROT_EXEC, 0)});
    list.allow_if(name, {masked(2, PROT_WRITE, 0)});
  }
  list.allow({"futex", "set_robust_list", "rseq", "sched_yield", "sched_getaffinity", "getcpu"});
  list.allow({"clock_gettime", "clock_getres", "gettimeofday", "time", "nanosleep",
              "clock_nanosleep", "pause", "restart_syscall"});
  list.allow(
      {"rt_sigaction", "rt_sigprocmask", "rt_sigreturn", "sigaltstack", "exit", "exit_group"});
  list.allow({"getpid", "getppid", "gettid", "getuid", "geteuid", "getgid", "getegid", "getrusage",
              "getrlimit", "getrandom", "getcwd", "sysinfo", "uname", "umask"});
  list.allow_if("clone", {masked(0, kNamespaceFlags | CLONE_THREAD, CLONE_THREAD)});
  list.allow_values("prlimit64", 0, {0});
  list.allow_if("setpriority", {int_equals(0, PRIO_PROCESS), int_equals(1, 0)});
  list.allow_values("prctl", 0, {PR_SET_NAME, PR_GET_NAME});
  list.allow_values("tgkill", 0, {::getpid()});
  list.allow_values("kill", 0, {::getpid()});
}

/// Descriptors that are already open.
void allow_descriptors(AllowList& list) {
  list.allow({"read", "readv", "pread64", "write", "writev", "pwrite64", "lseek", "close", "dup",
              "dup2", "dup3", "pipe2", "eventfd2", "poll", "ppoll"});
  list.allow({"sendmsg", "sendto", "recvmsg", "recvfrom", "shutdown"});
  list.allow({"fstat", "fstatfs", "getdents64", "flock", "fsync", "fdatasync", "ftruncate",
              "fallocate", "fadvise64"});
  // Not F_SETOWN, F_SETSIG or F_SETLEASE, which send signals to other processes or block them.
  list.allow_values("fcntl", 1,
                    {F_DUPFD_CLOEXEC, F_GETFD, F_SETFD, F_GETFL, F_SETFL, F_OFD_GETLK, F_OFD_SETLK,
                     F_ADD_SEALS, F_GET_SEALS});
}

void allow_reading_files(AllowList& list) {
  list.allow({"stat", "lstat", "newfstatat", "statx", "statfs", "access", "faccessat", "faccessat2",
              "readlink", "readlinkat"});
  // Before Linux 6.2, Landlock lets O_RDONLY | O_TRUNC empty any readable file.
  list.allow_open(O_ACCMODE | O_CREAT | O_TRUNC, O_RDONLY);
}

/// Omits the calls that change a file's mode, owner, times or attributes, and truncate(). Landlock
/// does not restrict them.
void allow_writing_files(AllowList& list) {
  list.allow_open(O_ACCMODE, O_WRONLY);
  list.allow_open(O_ACCMODE, O_RDWR);
  list.allow({"mkdir", "mkdirat", "rmdir", "unlink", "unlinkat", "rename", "renameat", "renameat2",
              "link", "linkat"});
}

/// Unix sockets without connect(), because services such as systemd and D-Bus obey any client that
/// has uid 0, which the daemon keeps if its user does not exist. Datagram sockets are for syslog.
void allow_serving(AllowList& list) {
  list.allow_values("socket", 0, {AF_UNIX});
  list.allow_values("socketpair", 0, {AF_UNIX});
  list.allow({"listen", "accept4", "getsockname", "getsockopt", "setsockopt", "sendmmsg"});
  list.allow({"epoll_create1", "epoll_ctl", "epoll_wait", "epoll_pwait", "epoll_pwait2",
              "signalfd4", "timerfd_create", "timerfd_settime", "memfd_create"});
}

/// The ioctls of libxenevtchn ('E') and libxengnttab ('G'), and the hypercall of libxencall. The
/// other privcmd ioctls, which map the memory of guests, are not allowed.
void allow_xen(AllowList& list) {
  constexpr std::uint64_t kType = 0xff00;
  constexpr std::uint64_t kTypeAndNumber = 0xffff;
  list.allow_if("ioctl", {masked(1, kType, std::uint64_t{'E'} << 8U)});
  list.allow_if("ioctl", {masked(1, kType, std::uint64_t{'G'} << 8U)});
  list.allow_if("ioctl", {masked(1, kTypeAndNumber, std::uint64_t{'P'} << 8U)});
  // tests/fakexen implements event channels with FIFOs.
  list.allow_if("mknodat", {masked(2, S_IFMT, S_IFIFO)});
}

}  // namespace

// clone3() is never allowed, because a filter cannot read its flags. The C library then uses
// clone().
bool restrict_system_calls(Role role) {
  if (!kArchitectureSupported) return false;
  AllowList list;
  allow_runtime(list);
  allow_descriptors(list);
  allow_reading_files(list);
  if (role != Role::kHistoryReader) allow_writing_files(list);
  if (role == Role::kDaemon) {
    allow_serving(list);
    allow_xen(list);
  }
  return list.install();
}

void reject_blocking_getrandom() {
  const Filter filter(::seccomp_init(SCMP_ACT_ALLOW), &::seccomp_release);
  const scmp_arg_cmp may_block = masked(2, GRND_NONBLOCK, 0);
  if (filter && ::seccomp_rule_add_array(filter.get(), SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(getrandom),
                                         1, &may_block) == 0) {
    (void)::seccomp_load(filter.get());
  }
}

}  // namespace vxs::confinement
