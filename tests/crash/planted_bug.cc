// LD_PRELOAD library that plants a crash in the daemon, for preserved_poison_test.cc. The process
// aborts when memcpy() or memmove() copies data that starts with kTrigger.
//
// - PLANTED_BUG_THREAD=<name> restricts the bug to the thread with that name.
// - PLANTED_BUG_KILL_FILE=<file> simulates external kills instead: the first three triggers raise
//   SIGKILL, and later ones are harmless. The size of the file counts the triggers.
// - PLANTED_BUG_TRIGGER=<text> replaces kTrigger.
// - PLANTED_BUG_ARM_FILE=<file> restricts the bug to the time while the file exists. Its size
// selects
//   the effect: an entry of Effect.
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <cstring>

#include "tests/crash/planted_bug.hh"

namespace {
constexpr char kTrigger[] = "trigger for the planted bug";
const char* trigger = kTrigger;
std::size_t trigger_size = sizeof kTrigger - 1;

[[gnu::constructor]] void read_trigger() {
  const char* const text = std::getenv("PLANTED_BUG_TRIGGER");
  if (text == nullptr) return;
  trigger = text;
  trigger_size = std::strlen(text);
}

bool is_triggered(const void* from, std::size_t size) {
  if (size < trigger_size) return false;
  const auto* bytes = static_cast<const char*>(from);
  for (std::size_t i = 0; i < trigger_size; ++i) {
    if (bytes[i] != trigger[i]) return false;
  }
  const char* const thread = std::getenv("PLANTED_BUG_THREAD");
  if (thread == nullptr) return true;
  char name[16] = {};
  ::prctl(PR_GET_NAME, name);
  return std::strcmp(name, thread) == 0;
}

void cause(vxs::test::Effect effect) {
  using enum vxs::test::Effect;
  if (effect == kAbort) std::abort();
  if (effect == kFault) {
    volatile char* volatile nowhere = nullptr;
    *nowhere = 0;
  }
  if (effect == kStop) ::kill(::getpid(), SIGSTOP);
  while (effect == kHang) ::pause();
}

void crash() {
  if (const char* const arm_file = std::getenv("PLANTED_BUG_ARM_FILE")) {
    struct stat status {};
    if (::stat(arm_file, &status) == 0) cause(static_cast<vxs::test::Effect>(status.st_size));
    return;
  }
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
