#include "daemon/supervisor/kept_descriptors.hh"

#include <fcntl.h>
#include <linux/kcmp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <utility>

#include "daemon/process/listen_socket.hh"
#include "store/base/crash_point.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {
namespace {

bool is_listening(int fd) {
  int listening = 0;
  socklen_t size = sizeof(listening);
  return ::getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listening, &size) == 0 && listening != 0;
}

bool is_socket(int fd) {
  int type = 0;
  socklen_t size = sizeof(type);
  return ::getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) == 0;
}

/// Returns true if both descriptors refer to the same open file description.
bool is_same_file(int first, int second) {
  // fstat() would block on a file system that is not responding. Comparing inodes is also not
  // enough for a device: each open handle has its own event channels.
  if (!is_socket(first) || !is_socket(second))
    return ::syscall(SYS_kcmp, ::getpid(), ::getpid(), KCMP_FILE, first, second) == 0;
  struct stat a {};
  struct stat b {};
  return ::fstat(first, &a) == 0 && ::fstat(second, &b) == 0 && a.st_ino == b.st_ino;
}

/// Clients see the pid of the last process that called listen() (SO_PEERCRED), so call it again to
/// report the supervisor instead of a daemon that may have exited. The socket is also made
/// non-blocking, so that accept() cannot block if the client has already disconnected.
void claim_listener(const std::string& name, int fd) {
  if (!name.starts_with(kListenPrefix) || !is_listening(fd)) return;
  (void)::listen(fd, process::kListenBacklog);
  (void)::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
}

}  // namespace

void KeptDescriptors::adopt_stored(std::vector<KeptDescriptor> passed) {
  for (KeptDescriptor& descriptor : passed) {
    auto [name, fd] = std::move(descriptor);
    claim_listener(name, fd.get());
    kept_.insert_or_assign(std::move(name), std::move(fd));
  }
  find_listeners();
}

void KeptDescriptors::keep(const std::string& name, Descriptor fd) {
  claim_listener(name, fd.get());
  unclaimed_.erase(name);
  // A restarted daemon resends the descriptors that it inherited. Replacing such a descriptor would
  // briefly remove it from the service manager's store.
  if (const int kept = find(name); kept >= 0 && is_same_file(kept, fd.get())) return;
  manager_.remove(name);
  kept_.insert_or_assign(name, std::move(fd));
  manager_.store(name);
  if (name.starts_with(kListenPrefix)) find_listeners();
}

void KeptDescriptors::keep_new_client(const std::string& name, Descriptor fd) {
  kept_.emplace(name, std::move(fd));
  manager_.store_later(name);
}

bool KeptDescriptors::release(const std::string& name) {
  const auto released = kept_.extract(name);
  if (!released) return false;
  VXS_CRASH_POINT("supervisor-released");
  manager_.remove(name);
  if (name.starts_with(kClientPrefix)) return true;
  find_listeners();
  // systemd ignores a descriptor that it already stores under another name. If the daemon has just
  // renamed this one, as it does with the socket after a hot swap, the store no longer contains it.
  for (const auto& [other, fd] : kept_) {
    if (!other.starts_with(kClientPrefix) && is_same_file(fd.get(), released.mapped().get()))
      manager_.store_again(other);
  }
  return true;
}

std::string KeptDescriptors::prepare_exec() const {
  std::string variable = std::string(kKeptVariable) + '=';
  for (const auto& [name, fd] : kept_) {
    (void)::fcntl(fd.get(), F_SETFD, 0);
    variable += std::to_string(fd.get()) + '=' + name + ':';
  }
  return variable;
}

void KeptDescriptors::cancel_exec() const {
  for (const auto& [name, fd] : kept_) (void)::fcntl(fd.get(), F_SETFD, FD_CLOEXEC);
}

void KeptDescriptors::restore_after_exec() {
  const char* const variable = std::getenv(kKeptVariable);
  if (variable == nullptr) return;
  const std::string list = variable;
  ::unsetenv(kKeptVariable);
  for (std::string_view entry : split_nonempty(list, ':')) {
    const int fd = parse_integer<int>(consume_until(entry, '=')).value_or(-1);
    const std::string name(entry);
    if (::fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) continue;
    kept_.insert_or_assign(name, Descriptor(fd));
    manager_.mark_stored(name);
    unclaimed_.insert(name);
  }
  find_listeners();
}

void KeptDescriptors::release_unclaimed() {
  for (const std::string& name : std::exchange(unclaimed_, {})) release(name);
}

std::string KeptDescriptors::socket_path() const {
  for (const int fd : listeners_) {
    sockaddr_un address{};
    socklen_t size = sizeof(address);
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 &&
        address.sun_family == AF_UNIX && address.sun_path[0] == '/') {
      return {address.sun_path, ::strnlen(address.sun_path, sizeof(address.sun_path))};
    }
  }
  return {};
}

int KeptDescriptors::find(const std::string& name) const {
  const auto found = kept_.find(name);
  return found == kept_.end() ? -1 : found->second.get();
}

void KeptDescriptors::find_listeners() {
  listeners_.clear();
  for (auto it = kept_.lower_bound(std::string(kListenPrefix));
       it != kept_.end() && it->first.starts_with(kListenPrefix); ++it) {
    if (is_listening(it->second.get())) listeners_.push_back(it->second.get());
  }
}

}  // namespace vxs::supervisor
