#include "replication/app/pool_monitor.hh"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <mutex>
#include <system_error>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "protocol/escape.hh"
#include "replication/grpc/certificate.hh"
#include "replication/health/pool_checks.hh"
#include "replication/locks/confirmation.hh"
#include "replication/pool/os.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kChecksPerEtcdSurvey = 3;

/// Every host reads the whole pool, so the interval grows with the pool to limit etcd's load.
std::chrono::seconds pool_check_interval(const PoolSnapshot& snapshot) {
  const auto hosts = snapshot.contents ? std::ssize(snapshot.contents->members) : 0;
  return std::chrono::seconds(std::clamp<std::int64_t>(hosts, 3, 30));
}

/// The checks report a missing report, and the next call retries.
void publish_host_report(Etcd& etcd, PoolSnapshot& snapshot) {
  if (!snapshot.contents || find_member(snapshot.contents->members, snapshot.host) == nullptr)
    return;
  auto& reports = snapshot.contents->host_reports;
  if (reports.contains(snapshot.host) && reports[snapshot.host] == snapshot.own_report) return;
  if (commit_or_fail(etcd, host_report_transaction(snapshot.host, snapshot.own_report))) {
    reports[snapshot.host] = snapshot.own_report;
  }
}

void publish_peer_report(Etcd& etcd, const PoolSnapshot& snapshot) {
  if (!snapshot.contents || !snapshot.etcd) return;
  const auto update = peer_report_update(snapshot.contents->peer_reports, snapshot.host,
                                         {snapshot.time, snapshot.etcd->peer_links});
  if (update) (void)etcd.commit(*update);  // The checks report a missing report.
}

/// Owns the file of daemon/client/pool_status.hh.
class PoolStatusFile {
 public:
  PoolStatusFile(std::string path, const CopyService& copies)
      : path_(std::move(path)), copies_(copies) {}
  ~PoolStatusFile() { (void)std::remove(path_.c_str()); }
  PoolStatusFile(const PoolStatusFile&) = delete;
  PoolStatusFile& operator=(const PoolStatusFile&) = delete;

  void write(client::PoolStatus status) {
    status.is_witness = copies_.is_witness();
    (void)process::make_directory(std::filesystem::path(path_).parent_path(),
                                  process::kPublicDirectoryMode);
    const auto written = replace_file(path_, client::to_text(status));
    if (std::exchange(is_failing_, !written) || written) return;
    spdlog::warn("cannot write {}: {}", path_, std::generic_category().message(written.error()));
  }
  void write_no_result(const std::string& cause) {
    client::PoolStatus status;
    status.add_failed_check("the pool", cause, "Run 'vxs pool status'.");
    write(status);
  }

 private:
  const std::string path_;
  const CopyService& copies_;
  bool is_failing_ = false;
};

}  // namespace

void monitor_pool(const std::stop_token& stop, const Options& options, bool lists_vms,
                  const std::string& socket, const CopyService& copies) {
  PoolStatusFile file(client::pool_status_path(socket), copies);
  file.write_no_result("vxenstored-replicate has only just started");
  ClientOptions client = options.etcd;
  client.call_timeout = std::max(client.call_timeout, std::chrono::milliseconds(1000));
  auto etcd = connect(client);
  PoolChecker checker;
  PoolSnapshot snapshot;
  snapshot.own_report.lists_vms = lists_vms;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  for (std::uint64_t checks = 0;;) {
    // The first pause allows the service to send its first heartbeats.
    const auto pause = checks == 0 || !checker.is_settled() ? std::chrono::seconds(1)
                                                            : pool_check_interval(snapshot);
    if (stopped.wait_for(lock, stop, pause, [&stop] { return stop.stop_requested(); })) return;
    if (!etcd) {
      file.write_no_result(etcd.error().text());
      etcd = connect(client);
      continue;
    }
    if (checks++ % kChecksPerEtcdSurvey == 0 || !snapshot.contents)
      snapshot.etcd = (*etcd)->health();
    if (stop.stop_requested()) return;
    const bool was_readable = snapshot.contents.has_value();
    refresh_snapshot(**etcd, options, snapshot);
    // The checks compare the two, so the survey must not predate a loss of the quorum.
    if (was_readable && !snapshot.contents) snapshot.etcd = (*etcd)->health();
    publish_host_report(**etcd, snapshot);
    publish_peer_report(**etcd, snapshot);
    snapshot.copies = copies.survey();
    file.write(checker.check(snapshot, now()));
  }
}

void refresh_snapshot(Etcd& etcd, const Options& options, PoolSnapshot& snapshot) {
  HostReport& report = snapshot.own_report;
  report.certificate_error.clear();
  const auto expiry = [&report](const std::string& path) -> std::int64_t {
    if (path.empty()) return 0;
    const auto time = certificate_expiry(path);
    if (!time) report.certificate_error = protocol::escaped(time.error().text());
    return time.value_or(0);
  };
  report.certificate_expiry = expiry(options.etcd.cert);
  report.ca_expiry = expiry(options.etcd.ca);
  snapshot.host = options.name;
  snapshot.uses_own_etcd = options.uses_own_etcd();
  snapshot.time = std::time(nullptr);
  if (options.locks.is_synced) snapshot.own_locks = read_local_locks(options.locks.run_dir);
  snapshot.contents = read_pool_contents(etcd);
  if (!snapshot.contents || !options.locks.is_synced) return;
  PoolLocks& locks = snapshot.contents->locks;
  const auto confirmed = options.machine().and_then(
      [&](const Machine& machine) { return check_confirmed(etcd, machine, locks.cluster); });
  // The host's heartbeat reports damaged records.
  if (!confirmed && confirmed.error().code == EBUSY) locks.blocked = confirmed.error().text();
}

}  // namespace vxs::replication
