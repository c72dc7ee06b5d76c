#include "daemon/transport/lease.hh"

#include "store/base/unix_socket.hh"

#include <sys/socket.h>
#include <time.h>

#include <cerrno>
#include "store/base/clocks.hh"

namespace vxs::daemon {

Result<std::unique_ptr<Lease>> Lease::connect(const std::string& run_dir) {
  const std::string path = run_dir + "/" + kLeaseSocketName;
  auto socket = connect_unix(path, SOCK_SEQPACKET);
  if (!socket) {
    return os_error(
        "--ha-store requires the daemon to be started by 'vxenstored-replicate serve': "
        "cannot connect to " +
            path,
        socket.error());
  }
  return std::unique_ptr<Lease>(new Lease(*std::move(socket)));
}

Result<void> Lease::receive() {
  for (;;) {
    LeaseMessage message;
    const ssize_t size = ::recv(socket_.get(), &message, sizeof message, MSG_TRUNC);
    if (size < 0 && errno == EINTR) continue;
    if (size < 0 && errno == EAGAIN) return {};
    if (size <= 0) return io_error("lost the connection to vxenstored-replicate");
    if (size != sizeof message) {
      return io_error("received an invalid lease message from vxenstored-replicate");
    }
    seq_ = message.seq;
    expiry_us_ = message.expiry_us;
  }
}

std::int64_t Lease::remaining_us() const noexcept { return expiry_us_ - since_boot_us(); }

void Lease::request(Seq last_seq) noexcept {
  if (requested_ == last_seq) return;
  requested_ = last_seq;
  // A full socket is harmless: the replicator then has unread messages, and checks the journal
  // after reading them.
  (void)::send(socket_.get(), &last_seq, sizeof last_seq, MSG_NOSIGNAL);
}

}  // namespace vxs::daemon
