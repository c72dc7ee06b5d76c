// LD_PRELOAD library that plants a crash in the daemon, for preserved_poison_test.cc. The process
// aborts when memcpy() or memmove() copies data that starts with kTrigger.
//
// - PLANTED_BUG_THREAD=<name> restricts the bug to the thread with that name.
// - PLANTED_BUG_KILL_FILE=<file> simulates external kills instead: the first three triggers raise
//   SIGKILL, and later ones are harmless. The size of the file counts the triggers.
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <cstring>

namespace {
constexpr char kTrigger[] = "trigger for the planted bug";

bool is_triggered(const void* from, std::size_t size) {
  if (size < sizeof kTrigger - 1) return false;
  const auto* bytes = static_cast<const char*>(from);
  for (std::size_t i = 0; i < sizeof kTrigger - 1; ++i) {
    if (bytes[i] != kTrigger[i]) return false;
  }
  const char* const thread = std::getenv("PLANTED_BUG_THREAD");
  if (thread == nullptr) return true;
  char name[16] = {};
  ::prctl(PR_GET_NAME, name);
  return std::strcmp(name, thread) == 0;
}

void crash() {
  const char* const file = std::getenv("PLANTED_BUG_KILL_FILE");
  if (file == nullptr) std::abort();
  const int fd = ::open(file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (::write(fd, "x", 1) != 1) std::abort();
  if (::lseek(fd, 0, SEEK_END) <= 3) ::kill(::getpid(), SIGKILL);
  ::close(fd);
}
}  // namespace

extern "C" void* memcpy(void* __restrict to, const void* __restrict from,
                        std::size_t size) noexcept {
  if (is_triggered(from, size)) crash();
  auto* out = static_cast<volatile char*>(to);
  const auto* in = static_cast<const char*>(from);
  for (std::size_t i = 0; i < size; ++i) out[i] = in[i];
  return to;
}

extern "C" void* memmove(void* to, const void* from, std::size_t size) noexcept {
  if (is_triggered(from, size)) crash();
  auto* out = static_cast<volatile char*>(to);
  const auto* in = static_cast<const char*>(from);
  if (out < in) {
    for (std::size_t i = 0; i < size; ++i) out[i] = in[i];
  } else {
    for (std::size_t i = size; i-- > 0;) out[i] = in[i];
  }
  return to;
}
