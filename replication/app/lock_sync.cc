#include "replication/app/lock_sync.hh"

#include <cerrno>
#include <condition_variable>
#include <mutex>
#include <set>

#include "daemon/logging/spdlog.hh"

namespace vxs::replication {
namespace {

/// Sends a heartbeat to a cluster that this host refuses to use. That may be the restored one, in
/// which the host must not appear dead.
Result<void> send_heartbeat_to(const std::string& url, const Options& options,
                               const Machine& machine) {
  ClientOptions client = options.etcd;
  client.members = {url};
  client.endpoint_cache.clear();
  const auto etcd = VXS_TRY(connect(client));
  return HostLocks(*etcd, machine, options.locks.interval)
      .send_heartbeat_only("it does not use this etcd cluster");
}

Result<void> sync_until_stopped(const Options& options, const std::stop_token& stop) {
  const auto etcd = VXS_TRY(connect(options.etcd));
  const Machine machine = VXS_TRY(options.machine());
  HostLocks locks(*etcd, machine, options.locks.interval);
  std::set<std::string> logged;
  LockView pool;  // the latest that was readable
  bool is_available = true;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  for (std::condition_variable_any stopped; !stop.stop_requested();) {
    // A second timeout would delay the heartbeats to a restored cluster.
    if (is_available) pool = read_lock_view(*etcd, machine.host).value_or(pool);
    const auto result = pool.has_witness(machine.host) ? locks.sync_witness()
                                                       : locks.sync(options.locks.interval / 4);
    std::set<std::uint64_t> others;
    for (const EtcdReply& reply : etcd->probe(etcd_machines(pool))) {
      if (reply.is_separate && others.insert(reply.cluster).second)
        (void)send_heartbeat_to(reply.url, options, machine);
    }
    is_available =
        result || result.error().kind != Error::Kind::kIo || result.error().code == EBUSY;
    // The mirror logs the outages of etcd. Until `pool` is read, a witness acts as a host.
    if (is_available && !pool.voters.empty()) {
      const auto problems = result ? result->problems : std::vector{result.error().text()};
      for (const std::string& problem : problems) {
        if (logged.insert(problem).second) spdlog::error("disk locks: {}", problem);
      }
      if (problems.empty() && !result->is_watching) logged.clear();
    }
    stopped.wait_for(lock, stop, options.locks.interval, [] { return false; });
  }
  return {};
}

}  // namespace

LockSync::LockSync(const Options& options) {
  if (!options.locks.is_synced) return;
  thread_ = std::jthread([&options](const std::stop_token& stop) {
    const Result<void> result = sync_until_stopped(options, stop);
    if (!result) spdlog::error("cannot synchronise the disk locks: {}", result.error().text());
  });
}

}  // namespace vxs::replication
