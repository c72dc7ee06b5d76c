// Interposes libc's file functions. Xen's files in /proc and /dev are emulated, and its directories
// under /var are redirected to the private directory FAKEXEN_RUNDIR.
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstdarg>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>

#include "tests/fakexen/current_machine.hh"

namespace {

using vxs::fakexen::current_domid;
using vxs::fakexen::current_machine;
using vxs::fakexen::Machine;

using namespace std::string_view_literals;

struct Prefix {
  std::string_view from;
  std::string_view to;  // appended to FAKEXEN_RUNDIR
};
constexpr Prefix kRedirects[] = {
    {"/var/run/xenstored", ""},
    {"/var/run/xen", "/xen"},
    {"/var/log/xen", "/log"},
    {"/var/lib/xen", "/lib"},
};

// Returns `path` with any redirection applied.
std::string redirect_path(const char* path) {
  const std::string_view view(path);
  // The oxenstored of Xen 4.20 loads its plugins from this path, even if it was only unpacked.
  if (view.starts_with("/usr/lib/xen-") && view.find("/ocaml/") != std::string_view::npos) {
    if (const char* root = std::getenv("FAKEXEN_ROOT")) return std::string(root).append(view);
  }
  const char* rundir = std::getenv("FAKEXEN_RUNDIR");
  if (rundir == nullptr) return std::string(view);
  for (const Prefix& prefix : kRedirects) {
    if (!view.starts_with(prefix.from)) continue;
    const std::string_view suffix = view.substr(prefix.from.size());
    if (!suffix.empty() && suffix.front() != '/') continue;
    return std::string(rundir).append(prefix.to).append(suffix);
  }
  return std::string(view);
}

// Callers keep the result, because the benchmark would charge each lookup to the daemon.
template <typename Function>
Function* real_function(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

// Returns a memfd that contains `content`, positioned at offset 0. Returns -1 and sets errno on
// failure.
int memory_file(const char* name, std::string_view content) {
  const int fd = memfd_create(name, 0);
  if (fd < 0) return -1;
  if (pwrite(fd, content.data(), content.size(), 0) != static_cast<ssize_t>(content.size())) {
    close(fd);
    return -1;
  }
  return fd;
}

// Opens one of the emulated Xen files. Returns -2 if `path` is not one of them or there is no fake
// machine, in which case the caller opens the real file.
int open_xen_file(std::string_view path) {
  Machine* machine = current_machine();
  if (machine == nullptr) return -2;
  // Linux offers its ring, and reports control_d, only in the hardware domain.
  const bool is_hardware_domain =
      current_domid() == 0 || std::getenv("FAKEXEN_HARDWARE_DOMAIN") != nullptr;
  if (!is_hardware_domain && path.starts_with("/proc/xen/xsd_"sv)) {
    errno = ENOENT;
    return -1;
  }
  if (path == "/proc/xen/xsd_port"sv) {
    const auto domain = machine->domain(current_domid());
    return memory_file("xsd_port", std::to_string(domain ? domain->store_port : 0));
  }
  if (path == "/proc/xen/xsd_kva"sv) return machine->open_ring_file(current_domid());
  if (path == "/proc/xen/capabilities"sv)
    return memory_file("capabilities", is_hardware_domain ? "control_d\n" : "");
  if (path == "/dev/xen/evtchn"sv) return memory_file("evtchn", "");
  return -2;
}

using OpenFunction = int(const char*, int, ...);
using FopenFunction = FILE*(const char*, const char*);

bool is_xen_path(std::string_view path) {
  return path.starts_with("/proc/xen/"sv) || path.starts_with("/dev/xen/"sv);
}

int intercept_open(OpenFunction* real, const char* path, int flags, mode_t mode) {
  const int emulated_fd = is_xen_path(path) ? open_xen_file(path) : -2;
  if (emulated_fd != -2) return emulated_fd;
  return real(redirect_path(path).c_str(), flags, mode);
}

FILE* intercept_fopen(FopenFunction* real, const char* path, const char* mode) {
  const int emulated_fd = is_xen_path(path) ? open_xen_file(path) : -2;
  if (emulated_fd != -2) return emulated_fd < 0 ? nullptr : fdopen(emulated_fd, mode);
  return real(redirect_path(path).c_str(), mode);
}

mode_t read_mode_argument(int flags, va_list arguments) {
  const bool has_mode = (flags & (O_CREAT | __O_TMPFILE)) != 0;
  return has_mode ? va_arg(arguments, mode_t) : 0;
}

}  // namespace

extern "C" {

int open(const char* path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = read_mode_argument(flags, arguments);
  va_end(arguments);
  static const auto real = real_function<OpenFunction>("open");
  return intercept_open(real, path, flags, mode);
}

int open64(const char* path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = read_mode_argument(flags, arguments);
  va_end(arguments);
  static const auto real = real_function<OpenFunction>("open64");
  return intercept_open(real, path, flags, mode);
}

FILE* fopen(const char* path, const char* mode) {
  static const auto real = real_function<FopenFunction>("fopen");
  return intercept_fopen(real, path, mode);
}
FILE* fopen64(const char* path, const char* mode) {
  static const auto real = real_function<FopenFunction>("fopen64");
  return intercept_fopen(real, path, mode);
}

DIR* opendir(const char* path) {
  static const auto real = real_function<DIR*(const char*)>("opendir");
  return real(redirect_path(path).c_str());
}

void* dlopen(const char* path, int flags) noexcept {
  static const auto real = real_function<void*(const char*, int)>("dlopen");
  return real(path == nullptr ? nullptr : redirect_path(path).c_str(), flags);
}

int mkdir(const char* path, mode_t mode) noexcept {
  static const auto real = real_function<int(const char*, mode_t)>("mkdir");
  return real(redirect_path(path).c_str(), mode);
}

int chmod(const char* path, mode_t mode) noexcept {
  static const auto real = real_function<int(const char*, mode_t)>("chmod");
  return real(redirect_path(path).c_str(), mode);
}

int unlink(const char* path) noexcept {
  static const auto real = real_function<int(const char*)>("unlink");
  return real(redirect_path(path).c_str());
}

int access(const char* path, int mode) noexcept {
  static const auto real = real_function<int(const char*, int)>("access");
  return real(redirect_path(path).c_str(), mode);
}

int rename(const char* from, const char* to) noexcept {
  static const auto real = real_function<int(const char*, const char*)>("rename");
  return real(redirect_path(from).c_str(), redirect_path(to).c_str());
}

int stat(const char* __restrict path, struct stat* __restrict info) noexcept {
  static const auto real = real_function<int(const char*, struct stat*)>("stat");
  return real(redirect_path(path).c_str(), info);
}

int stat64(const char* __restrict path, struct stat64* __restrict info) noexcept {
  static const auto real = real_function<int(const char*, struct stat64*)>("stat64");
  return real(redirect_path(path).c_str(), info);
}

int bind(int fd, const struct sockaddr* address, socklen_t length) noexcept {
  static const auto real = real_function<int(int, const struct sockaddr*, socklen_t)>("bind");
  if (address->sa_family != AF_UNIX || length <= offsetof(sockaddr_un, sun_path) + 1) {
    return real(fd, address, length);
  }
  sockaddr_un target{};
  std::memcpy(&target, address, length < sizeof(target) ? length : sizeof(target) - 1);
  const std::string path = redirect_path(target.sun_path);
  if (path.size() >= sizeof(target.sun_path)) {
    errno = ENAMETOOLONG;
    return -1;
  }
  std::memcpy(target.sun_path, path.c_str(), path.size() + 1);
  return real(fd, reinterpret_cast<const struct sockaddr*>(&target),
              static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size() + 1));
}

}  // extern "C"
