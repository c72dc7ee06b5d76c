// usage: old_kernel PROGRAM [ARGUMENT...]
//
// Runs a program under a seccomp filter that emulates Linux 4.19, the kernel of XCP-ng 8.3. Newer
// system calls fail with ENOSYS in the program and all its descendants. Of the flags that were
// later added to older calls, only MFD_NOEXEC_SEAL, which vxenstored uses, is rejected.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdio>

namespace {

// pidfd_send_signal (Linux 5.1). From this call onwards, all architectures use the same numbers.
constexpr unsigned kFirstNewSyscall = 424;
// MFD_NOEXEC_SEAL (Linux 6.3).
constexpr unsigned kNoExecSeal = 8;
// Offset of the low 32 bits of the second argument on a little-endian CPU.
constexpr unsigned kSecondArgument = offsetof(seccomp_data, args) + sizeof(seccomp_data::args[0]);

bool install_filter() {
  std::array<sock_filter, 8> instructions{{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, kFirstNewSyscall, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_memfd_create, 0, 3),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, kSecondArgument),
      BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, kNoExecSeal, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  }};
  const sock_fprog program{.len = instructions.size(), .filter = instructions.data()};
  return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
         ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

/// Returns true if the filter is in effect.
bool filter_works() {
  return ::syscall(kFirstNewSyscall, -1, 0, nullptr, 0) == -1 && errno == ENOSYS &&
         ::memfd_create("new", kNoExecSeal) == -1 && errno == EINVAL &&
         ::close(::memfd_create("old", MFD_CLOEXEC)) == 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2) {
    std::fputs("usage: old_kernel PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  if (!install_filter()) {
    std::perror("old_kernel: seccomp");
    return 1;
  }
  if (!filter_works()) {
    std::fputs("old_kernel: the seccomp filter has no effect\n", stderr);
    return 1;
  }
  ::execvp(argv[1], argv + 1);
  std::perror(argv[1]);
  return 127;
}
