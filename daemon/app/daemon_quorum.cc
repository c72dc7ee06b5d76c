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

namespace vxs::daemon {

/// The local journal may contain records that the other hosts do not have. If this host was
/// partitioned from them, another host may even be the leader by now.
process::StartResult<void> Daemon::await_quorum() {
  constexpr int kLookMs = 100;
  const Seq last = journal().last_seq();
  const std::int64_t says_at = clock_.monotonic_us() + 1'000'000;
  grant_->ask_for(last);
  for (bool said = false;;) {
    if (const auto heard = hear_replicator(); !heard) return process::start_error(heard.error());
    if (grant_->seq() && *grant_->seq() >= last) return {};
    pollfd watched{grant_->fd(), POLLIN, 0};
    (void)::poll(&watched, 1, kLookMs);
    if (clock_.monotonic_us() >= says_at && !std::exchange(said, true)) {
      spdlog::warn(
          "waiting for an etcd quorum to store the journal up to #{}; clients are blocked until "
          "then",
          last);
    }
    say_alive();
  }
}

tl::expected<void, std::string> Daemon::hear_replicator() {
  if (auto received = grant_->receive(); !received) return received;
  const Seq granted = grant_->seq().value_or(0);
  if (granted > journal().last_seq()) {
    return tl::unexpected(
        fmt::format("vxenstored-replicate reports records up to #{}, but the local journal ends at "
                    "#{}, so they belong to different stores",
                    granted, journal().last_seq()));
  }
  journal().quorum_has(granted);
  if (sockets_) sockets_->granted();
  return {};
}

/// Without the replicator no record can become durable, and another host may become the leader. The
/// daemon therefore exits without a clean shutdown and tells the supervisor not to restart it.
/// Clients that are waiting for a reply are disconnected.
void Daemon::take_grant() {
  const auto heard = hear_replicator();
  if (heard) return;
  spdlog::critical("{}; exiting immediately because the store cannot be served without a lease",
                   heard.error());
  if (supervisor_ != nullptr) supervisor_->stopping();
  logging::stop();
  ::_exit(EXIT_FAILURE);
}

}  // namespace vxs::daemon
