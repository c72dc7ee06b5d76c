// Implements libxenevtchn on top of the fake machine.
#include <dlfcn.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <memory>

#include "tests/fakexen/current_machine.hh"

extern "C" {
#include <xenevtchn.h>
}

// libxenevtchn's opaque handle type. It represents one open instance of the event channel device.
struct xenevtchn_handle {
  vxs::fakexen::Machine& machine;
  int fd;
  uint32_t number;
};

namespace {

using vxs::fakexen::current_domid;
using vxs::fakexen::current_machine;
using vxs::fakexen::simulate_system_call;
using vxs::fakexen::to_c_result;

// The descriptors of this process's handles, each plus 1. An entry of 0 is free.
std::array<std::atomic<int>, vxs::fakexen::kHandles> device_fds;

void replace_device_entry(int from, int to) {
  for (std::atomic<int>& entry : device_fds) {
    int expected = from;
    if (entry.compare_exchange_strong(expected, to)) return;
  }
}

// Creates a handle that takes ownership of `fd`. The caller releases it with xenevtchn_close().
xenevtchn_handle* make_handle(int fd) {
  const auto number = current_machine()->find_handle(fd);
  if (!number) {
    errno = number.error();
    return nullptr;
  }
  replace_device_entry(0, fd + 1);
  return std::make_unique<xenevtchn_handle>(xenevtchn_handle{*current_machine(), fd, *number})
      .release();
}

}  // namespace

extern "C" {

xenevtchn_handle* xenevtchn_open(xentoollog_logger*, unsigned int flags) {
  if (current_machine() == nullptr || (flags & ~static_cast<unsigned>(XENEVTCHN_NO_CLOEXEC)) != 0) {
    errno = current_machine() == nullptr ? ENOENT : EINVAL;
    return nullptr;
  }
  const auto fd =
      current_machine()->open_handle((flags & XENEVTCHN_NO_CLOEXEC) == 0, current_domid());
  if (!fd) {
    errno = fd.error();
    return nullptr;
  }
  return make_handle(*fd);
}

xenevtchn_handle* xenevtchn_fdopen(xentoollog_logger*, int fd, unsigned flags) {
  if (current_machine() == nullptr || flags != 0) {
    errno = EINVAL;
    return nullptr;
  }
  return make_handle(fd);
}

int xenevtchn_close(xenevtchn_handle* handle) {
  if (handle == nullptr) return 0;
  const std::unique_ptr<xenevtchn_handle> owned(handle);
  replace_device_entry(owned->fd + 1, 0);
  close(owned->fd);
  owned->machine.reap();
  return 0;
}

int xenevtchn_fd(xenevtchn_handle* handle) { return handle->fd; }

xenevtchn_port_or_error_t xenevtchn_bind_interdomain(xenevtchn_handle* handle, uint32_t domid,
                                                     evtchn_port_t port) {
  return to_c_result(handle->machine.bind_interdomain(handle->number, domid, port));
}

xenevtchn_port_or_error_t xenevtchn_bind_virq(xenevtchn_handle* handle, unsigned int virq) {
  return to_c_result(handle->machine.bind_virq(handle->number, virq));
}

int xenevtchn_unbind(xenevtchn_handle* handle, evtchn_port_t port) {
  return to_c_result(handle->machine.unbind(handle->number, port));
}

int xenevtchn_notify(xenevtchn_handle* handle, evtchn_port_t port) {
  simulate_system_call();
  return to_c_result(handle->machine.notify(handle->number, port));
}

int xenevtchn_unmask(xenevtchn_handle* handle, evtchn_port_t port) {
  simulate_system_call();
  handle->machine.unmask(handle->number, port);
  return 0;
}

// Like Linux's device, the descriptor of a handle unmasks the ports that are written to it, up to
// one page of them per call.
ssize_t write(int fd, const void* bytes, size_t size) {
  using Write = ssize_t(int, const void*, size_t);
  static std::atomic<Write*> real_write = nullptr;
  if (fd >= 0 && std::count(device_fds.begin(), device_fds.end(), fd + 1) != 0) {
    if (const auto handle = current_machine()->find_handle(fd)) {
      size =
          std::min(size, vxs::fakexen::kPageSize) / sizeof(evtchn_port_t) * sizeof(evtchn_port_t);
      for (size_t offset = 0; offset < size; offset += sizeof(evtchn_port_t)) {
        evtchn_port_t port = 0;
        std::memcpy(&port, static_cast<const char*>(bytes) + offset, sizeof(port));
        current_machine()->unmask(*handle, port);
      }
      return static_cast<ssize_t>(size);
    }
  }
  if (real_write == nullptr) real_write = reinterpret_cast<Write*>(dlsym(RTLD_NEXT, "write"));
  return real_write.load()(fd, bytes, size);
}

// Like the real function, this blocks unless the caller has made the descriptor non-blocking.
xenevtchn_port_or_error_t xenevtchn_pending(xenevtchn_handle* handle) {
  evtchn_port_t port = 0;
  const ssize_t bytes_read = read(handle->fd, &port, sizeof(port));
  if (bytes_read == static_cast<ssize_t>(sizeof(port))) return static_cast<int>(port);
  if (bytes_read >= 0) errno = EIO;
  return -1;
}

}  // extern "C"
