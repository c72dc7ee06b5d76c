#include "daemon/transport/quorum.hh"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <utility>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"

namespace vxs::daemon {
namespace {

Result<void> apply_lease_messages(Lease& lease, store::Journal& journal) {
  VXS_TRY(lease.receive());
  const Seq quorum_seq = lease.seq().value_or(0);
  if (quorum_seq > journal.last_seq()) {
    return rejected(
        fmt::format("vxenstored-replicate reports records up to #{}, but the local journal ends at "
                    "#{}, so they belong to different stores",
                    quorum_seq, journal.last_seq()));
  }
  journal.set_replicated_seq(quorum_seq);
  return {};
}

}  // namespace

Result<void> await_quorum(Lease& lease, store::Journal& journal, Clock& clock,
                          supervisor::Client& supervisor) {
  constexpr int kPollTimeoutMs = 100;
  const Seq last_seq = journal.last_seq();
  const std::int64_t warn_at_us = clock.monotonic_us() + 1'000'000;
  lease.request(last_seq);
  for (bool warned = false;;) {
    VXS_TRY(apply_lease_messages(lease, journal));
    if (lease.seq() && *lease.seq() >= last_seq) return {};
    pollfd poll_fd{lease.fd(), POLLIN, 0};
    (void)::poll(&poll_fd, 1, kPollTimeoutMs);
    if (clock.monotonic_us() >= warn_at_us && !std::exchange(warned, true)) {
      spdlog::warn(
          "waiting for an etcd quorum to store the journal up to #{}; clients are blocked until "
          "then",
          last_seq);
    }
    supervisor.heartbeat();
  }
}

void receive_lease_or_exit(Lease& lease, store::Journal& journal, supervisor::Client& supervisor) {
  const auto applied = apply_lease_messages(lease, journal);
  if (applied) return;
  spdlog::critical("{}; exiting immediately because the store cannot be served without a lease",
                   applied.error().text());
  supervisor.stopping();
  logging::stop();
  ::_exit(EXIT_FAILURE);
}

}  // namespace vxs::daemon
