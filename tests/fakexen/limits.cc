// oxenstored raises its file descriptor limit to the kernel's maximum, which is not permitted in a
// container. This wrapper clamps the requested limit to the current hard limit.
#include <dlfcn.h>
#include <sys/resource.h>

#include <algorithm>

extern "C" {

int setrlimit(__rlimit_resource_t resource, const struct rlimit* requested) noexcept {
  const auto real = reinterpret_cast<int (*)(__rlimit_resource_t, const struct rlimit*)>(
      dlsym(RTLD_NEXT, "setrlimit"));
  rlimit current{};
  if (resource != RLIMIT_NOFILE || getrlimit(resource, &current) != 0) {
    return real(resource, requested);
  }
  const rlimit allowed{std::min(requested->rlim_cur, current.rlim_max),
                       std::min(requested->rlim_max, current.rlim_max)};
  return real(resource, &allowed);
}

}  // extern "C"
