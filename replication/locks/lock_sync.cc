#include "replication/locks/lock_sync.hh"

#include <cerrno>
#include <condition_variable>
#include <mutex>
#include <set>

#include "daemon/logging/spdlog.hh"

namespace vxs::replication {

Result<void> sync_locks(const Machine& machine, std::chrono::milliseconds interval,
                        const ConnectToEtcd& connect, const std::stop_token& stop) {
  const auto etcd = VXS_TRY(connect(""));
  HostLocks locks(*etcd, machine, interval);
  std::set<std::string> logged;
  LockView pool;  // the latest that was readable
  bool is_available = true;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  for (std::condition_variable_any stopped; !stop.stop_requested();) {
    // A second timeout would delay the heartbeats to a restored cluster.
    if (is_available) pool = read_lock_view(*etcd, machine.host).value_or(pool);
    const auto result =
        pool.has_witness(machine.host) ? locks.sync_witness() : locks.sync(interval / 4);
    std::set<std::uint64_t> others;
    for (const EtcdReply& reply : etcd->probe(etcd_machines(pool))) {
      if (!reply.is_separate || !others.insert(reply.cluster).second) continue;
      // That cluster may be the restored one, in which this host must not appear dead.
      if (const auto other = connect(reply.url)) {
        (void)HostLocks(**other, machine, interval)
            .send_heartbeat_only("it does not use this etcd cluster");
      }
    }
    is_available =
        result || result.error().kind != Error::Kind::kIo || result.error().code == EBUSY;
    // The agent logs the outages of etcd. Until `pool` is read, a witness acts as a host.
    if (is_available && !pool.voters.empty()) {
      const auto problems = result ? result->problems : std::vector{result.error().text()};
      for (const std::string& problem : problems) {
        if (logged.insert(problem).second) spdlog::error("disk locks: {}", problem);
      }
      if (problems.empty() && !result->is_watching) logged.clear();
    }
    stopped.wait_for(lock, stop, interval, [] { return false; });
  }
  return {};
}

}  // namespace vxs::replication
