#include "replication/app/lock_sync.hh"

#include <condition_variable>
#include <mutex>
#include <set>

#include "daemon/logging/spdlog.hh"

namespace vxs::replication {
namespace {

Result<void> sync_until_stopped(const Options& options, const std::stop_token& stop) {
  const auto etcd = VXS_TRY(connect(options.etcd));
  const Machine machine = VXS_TRY(options.machine());
  HostLocks locks(*etcd, machine, options.locks.interval);
  std::set<std::string> logged;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  for (std::condition_variable_any stopped; !stop.stop_requested();) {
    const auto result = locks.sync(options.locks.interval / 4);
    // The mirror logs the outages of etcd.
    if (result || result.error().kind != Error::Kind::kIo) {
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
