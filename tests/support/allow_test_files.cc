// Part of each LD_PRELOAD library that opens its own files inside the confined daemon. It adds
// those files to the Landlock ruleset just before the daemon enforces it, so that the daemon needs
// no option for tests and the rest of its policy stays in effect.
#include <dlfcn.h>
#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdarg>
#include <cstdint>
#include <cstdlib>

// Sanitizer builds are not confined.
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)

namespace {

using SystemCall = long(long, ...);

constexpr long kLandlockAddRule = 445;
constexpr long kLandlockRestrictSelf = 446;
constexpr std::uint64_t kReadAndWrite = 0x6;
/// Also listing, and creating and removing files and FIFOs.
constexpr std::uint64_t kUseDirectory = kReadAndWrite | 0x528;

void allow_path_in(const char* variable, std::uint64_t rights, long ruleset, SystemCall* call) {
  const char* const path = std::getenv(variable);
  if (path == nullptr) return;
  const struct [[gnu::packed]] {
    std::uint64_t rights;
    std::int32_t fd;
  } rule{rights, ::openat(AT_FDCWD, path, O_PATH | O_CLOEXEC)};
  (void)call(kLandlockAddRule, ruleset, 1L, &rule, 0L);
  ::close(rule.fd);
}

}  // namespace

extern "C" long syscall(long number, ...) noexcept {
  // A guarded static could call this function again to wait on a futex.
  static constinit std::atomic<SystemCall*> next = nullptr;
  if (next == nullptr) next = reinterpret_cast<SystemCall*>(::dlsym(RTLD_NEXT, "syscall"));
  std::array<long, 6> args{};
  va_list list;
  va_start(list, number);
  for (long& arg : args) arg = va_arg(list, long);
  va_end(list);
  if (number == kLandlockRestrictSelf) {
    allow_path_in("FAKEXEN_DIR", kUseDirectory, args[0], next);
    for (const char* file :
         {"FAKE_BOOT_ID_FILE", "PLANTED_BUG_KILL_FILE", "FAKE_CLOCK_FILE", "FAILING_NEW_FILE"}) {
      allow_path_in(file, kReadAndWrite, args[0], next);
    }
  }
  return next.load()(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

#endif
