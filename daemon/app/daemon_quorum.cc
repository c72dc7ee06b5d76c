// Support for --durability quorum. A record is durable, and may be revealed to clients, only when
// the replicator reports that a quorum has stored it (docs/explanation/architecture.md, "Quorum").
#include <fmt/format.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "daemon/app/daemon.hh"
#include "daemon/host/logging/log.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// The local journal may contain records that the other hosts do not have. If this host was
/// partitioned from them, another host may even be the leader by now.
Result<void> Daemon::await_quorum() {
  constexpr int kPollTimeoutMs = 100;
  const Seq last_seq = journal().last_seq();
  const std::int64_t warn_at_us = clock_.monotonic_us() + 1'000'000;
  lease_->request(last_seq);
  for (bool warned = false;;) {
    if (const auto received = receive_lease(); !received) return rejected(received.error());
    if (lease_->seq() && *lease_->seq() >= last_seq) return {};
    pollfd poll_fd{lease_->fd(), POLLIN, 0};
    (void)::poll(&poll_fd, 1, kPollTimeoutMs);
    if (clock_.monotonic_us() >= warn_at_us && !std::exchange(warned, true)) {
      spdlog::warn(
          "waiting for an etcd quorum to store the journal up to #{}; clients are blocked until "
          "then",
          last_seq);
    }
    send_heartbeat();
  }
}

Result<void, std::string> Daemon::receive_lease() {
  VXS_TRY(lease_->receive());
  const Seq quorum_seq = lease_->seq().value_or(0);
  if (quorum_seq > journal().last_seq()) {
    return tl::unexpected(
        fmt::format("vxenstored-replicate reports records up to #{}, but the local journal ends at "
                    "#{}, so they belong to different stores",
                    quorum_seq, journal().last_seq()));
  }
  journal().set_replicated_seq(quorum_seq);
  if (sockets_) sockets_->on_lease_renewed();
  return {};
}

/// Without the replicator no record can become durable, and another host may become the leader. The
/// daemon therefore exits without a clean shutdown and tells the supervisor not to restart it.
/// Clients that are waiting for a reply are disconnected.
void Daemon::receive_lease_or_exit() {
  const auto received = receive_lease();
  if (received) return;
  spdlog::critical("{}; exiting immediately because the store cannot be served without a lease",
                   received.error());
  if (supervisor_ != nullptr) supervisor_->stopping();
  logging::stop();
  ::_exit(EXIT_FAILURE);
}

}  // namespace vxs::daemon
