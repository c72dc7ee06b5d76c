// Preloaded into the daemon: the machine's boot id stands in the file that OTHER_BOOT names, and
// its name is OTHER_HOST.
#include <dlfcn.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>

// What an ifstream of libstdc++ opens its file with: one of these two, by its version.
extern "C" FILE* fopen64(const char* path, const char* mode) {
  using Open = FILE*(const char*, const char*);
  static auto* const next = reinterpret_cast<Open*>(::dlsym(RTLD_NEXT, "fopen64"));
  const char* const boot = std::getenv("OTHER_BOOT");
  const bool asked = boot != nullptr && std::strcmp(path, "/proc/sys/kernel/random/boot_id") == 0;
  return next(asked ? boot : path, mode);
}

extern "C" FILE* fopen(const char* path, const char* mode) { return fopen64(path, mode); }

extern "C" int gethostname(char* name, std::size_t size) noexcept {
  using Ask = int(char*, std::size_t);
  static auto* const next = reinterpret_cast<Ask*>(::dlsym(RTLD_NEXT, "gethostname"));
  const char* const host = std::getenv("OTHER_HOST");
  if (host == nullptr) return next(name, size);
  return std::snprintf(name, size, "%s", host) < 0 ? -1 : 0;
}
