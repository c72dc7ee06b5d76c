// LD_PRELOAD library that simulates a reboot or another host. The boot ID is read from the file
// named by FAKE_BOOT_ID_FILE, and the host name is taken from FAKE_HOSTNAME.
#include <dlfcn.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>

// Depending on the libstdc++ version, std::ifstream calls either fopen64() or fopen().
extern "C" FILE* fopen64(const char* path, const char* mode) {
  using Open = FILE*(const char*, const char*);
  static auto* const next = reinterpret_cast<Open*>(::dlsym(RTLD_NEXT, "fopen64"));
  const char* const boot_id_file = std::getenv("FAKE_BOOT_ID_FILE");
  const bool redirect =
      boot_id_file != nullptr && std::strcmp(path, "/proc/sys/kernel/random/boot_id") == 0;
  return next(redirect ? boot_id_file : path, mode);
}

extern "C" FILE* fopen(const char* path, const char* mode) { return fopen64(path, mode); }

extern "C" int gethostname(char* name, std::size_t size) noexcept {
  using GetHostname = int(char*, std::size_t);
  static auto* const next = reinterpret_cast<GetHostname*>(::dlsym(RTLD_NEXT, "gethostname"));
  const char* const host = std::getenv("FAKE_HOSTNAME");
  if (host == nullptr) return next(name, size);
  return std::snprintf(name, size, "%s", host) < 0 ? -1 : 0;
}
