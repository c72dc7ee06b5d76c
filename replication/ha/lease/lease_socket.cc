#include "replication/ha/lease/lease_socket.hh"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "daemon/client/lease_protocol.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {

Result<Descriptor> listen_for_daemon(const std::string& path) {
  (void)::unlink(path.c_str());
  auto socket = bind_unix(path, SOCK_SEQPACKET);
  if (!socket || ::chmod(path.c_str(), 0600) != 0 || ::listen(socket->get(), SOMAXCONN) != 0) {
    return os_error("cannot listen on", path, socket ? errno : socket.error());
  }
  return *std::move(socket);
}

Descriptor accept_daemon(const Descriptor& listener) {
  return Descriptor(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
}

Result<LeaseSocket> LeaseSocket::listen(const std::string& run_dir) {
  Descriptor socket = VXS_TRY(listen_for_daemon(run_dir + "/" + client::kLeaseSocketName));
  return LeaseSocket(std::move(socket));
}

std::vector<int> LeaseSocket::descriptors() const {
  if (!daemon_) return {listener_.get()};
  return {listener_.get(), daemon_.get()};
}

bool LeaseSocket::receive() {
  while (Descriptor connection = accept_daemon(listener_)) {
    daemon_ = std::move(connection);  // the previous daemon has exited or is being replaced
    sent_ = {};
    has_recovered_ = false;
  }
  bool is_waiting = false;
  while (daemon_) {
    Seq last_seq = 0;
    const ssize_t size = ::recv(daemon_.get(), &last_seq, sizeof last_seq, MSG_TRUNC);
    if (size < 0 && errno == EINTR) continue;
    if (size < 0 && errno == EAGAIN) break;
    if (size != sizeof last_seq) daemon_.reset();
    is_waiting = is_waiting || size == sizeof last_seq;
  }
  has_received_ = has_received_ || is_waiting;
  return is_waiting;
}

bool LeaseSocket::check_progress() {
  int unread_bytes = 0;
  const bool has_read_all = daemon_ && sent_ != Lease() &&
                            ::ioctl(daemon_.get(), SIOCOUTQ, &unread_bytes) == 0 &&
                            unread_bytes == 0;
  const bool has_progressed = std::exchange(has_received_, false) || has_read_all;
  has_recovered_ = has_recovered_ || has_read_all;
  return has_progressed;
}

void LeaseSocket::kill_daemon() {
  (void)receive();  // an open connection shows that the pid has not been reused
  ucred peer{};
  socklen_t size = sizeof peer;
  if (daemon_ && ::getsockopt(daemon_.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
      peer.pid > 0) {
    (void)::kill(peer.pid, SIGKILL);
  }
}

void LeaseSocket::send(const Lease& lease) {
  if (!daemon_ || lease == sent_) return;
  const client::LeaseMessage message{.seq = lease.seq, .expiry_us = lease.expiry.count()};
  if (::send(daemon_.get(), &message, sizeof message, MSG_NOSIGNAL) == sizeof message)
    sent_ = lease;
}

}  // namespace vxs::replication
