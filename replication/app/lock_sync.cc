#include "replication/app/lock_sync.hh"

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
  std::vector<std::string> etcd_urls;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  for (std::condition_variable_any stopped; !stop.stop_requested();) {
    auto result = locks.sync(options.locks.interval / 4);
    if (result) etcd_urls = read_etcd_urls(*etcd).value_or(etcd_urls);
    const ClusterSurvey survey = etcd->survey(etcd_urls);
    for (const std::string& url : survey.unused_urls)
      (void)send_heartbeat_to(url, options, machine);
    if (result && survey.conflict) result->problems.push_back(survey.conflict->text());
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
