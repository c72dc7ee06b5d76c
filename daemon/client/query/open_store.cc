#include "daemon/client/query/open_store.hh"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <optional>

#include "store/base/descriptor.hh"
#include "store/base/unix_socket.hh"

extern "C" {  // xenstore.h does not declare C linkage
#include <xenstore.h>
}

namespace vxs::client {
namespace {

/// Points libxenstore at `socket` for the lifetime of this object. The previous value is restored
/// because later code may need to connect to a different daemon.
class ScopedSocketPath {
 public:
  explicit ScopedSocketPath(const std::string& socket) {
    if (const char* const previous = std::getenv(kName)) previous_ = previous;
    setenv(kName, socket.c_str(), 1);
  }
  ~ScopedSocketPath() { previous_ ? setenv(kName, previous_->c_str(), 1) : unsetenv(kName); }
  ScopedSocketPath(const ScopedSocketPath&) = delete;
  ScopedSocketPath& operator=(const ScopedSocketPath&) = delete;

 private:
  static constexpr const char* kName = "XENSTORED_PATH";
  std::optional<std::string> previous_;
};

bool is_access_denied(int error) { return error == EACCES || error == EPERM; }

tl::unexpected<Error> connect_error(const std::string& socket, int error) {
  return os_error("cannot connect to", socket, error);
}

/// Returns the errno of connecting to `socket`, or 0 on success.
int probe_socket(const std::string& socket) {
  const auto probe = connect_unix(socket, SOCK_STREAM);
  return probe ? 0 : probe.error();
}

}  // namespace

std::optional<Error> connect_permission_error(const std::string& socket) {
  if (::faccessat(AT_FDCWD, socket.c_str(), W_OK, AT_EACCESS) == 0 || !is_access_denied(errno)) {
    return std::nullopt;
  }
  return connect_error(socket, errno).value();
}

void StoreCloser::operator()(xs_handle* handle) const noexcept { xs_close(handle); }

Result<StoreHandle> open_store(const std::string& socket) {
  if (auto denied = connect_permission_error(socket)) return tl::unexpected(*std::move(denied));
  // libxenstore would write its requests to any kind of file. If the socket is missing, it would
  // fall back to the kernel's xenbus device, which may lead to a different store.
  const Descriptor file(::open(socket.c_str(), O_PATH | O_CLOEXEC));
  struct stat info {};
  if (!file || ::fstat(file.get(), &info) != 0) return connect_error(socket, errno);
  const bool is_xenbus = socket == "/dev/xen/xenbus" || socket == "/proc/xen/xenbus";
  if (!S_ISSOCK(info.st_mode) && !is_xenbus) return connect_error(socket, ECONNREFUSED);
  // Unlike `socket`, this path cannot be redirected after the check.
  const ScopedSocketPath environment("/proc/self/fd/" + std::to_string(file.get()));
  StoreHandle handle(xs_open(0));
  if (handle) return handle;
  // xs_open() falls back to the kernel's device, so its errno does not describe the socket.
  const int fallback_error = errno;
  const int error = probe_socket(socket);
  return connect_error(socket, error != 0 ? error : fallback_error);
}

Result<std::optional<std::string>> read_node(xs_handle* store, const std::string& path) {
  unsigned int size = 0;
  const MallocPtr<void> value(xs_read(store, XBT_NULL, path.c_str(), &size));
  if (value) return std::string(static_cast<const char*>(value.get()), size);
  if (errno == ENOENT) return std::nullopt;
  return os_error("cannot read", path, errno);
}

}  // namespace vxs::client
