#include "replication/locks/release.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <thread>

namespace vxs::replication {
namespace {

/// Silence proves nothing while etcd rejects writes, so a release tests that with this key.
constexpr const char* kWriteProbeKey = "/vxs/lock/probe";

/// One run of release_host().
class HostRelease {
 public:
  HostRelease(Etcd& etcd, const Machine& caller, const ReleaseRequest& request)
      : etcd_(etcd), caller_(caller), request_(request) {}

  Result<bool> run() {
    VXS_TRY(retry_for(request_.timeout, [this] { return select(); }));
    if (request_.disk.empty() || !writing_boots_.empty()) {
      if (request_.host == caller_.host &&
          (needs_dead_host_ || writing_boots_.contains(caller_.boot_id))) {
        return rejected("it is this host",
                        "shut down the VM, or release the lock of a saved VM with --disk");
      }
      VXS_TRY(await_silence());
      VXS_TRY(retry_for(request_.timeout, [this] { return check_one_cluster(etcd_); }));
      if (request_.fence) {
        VXS_TRY(request_.fence());
      } else if (needs_dead_host_ && request_.check_is_off) {
        VXS_TRY(request_.check_is_off());
      }
    }
    for (const auto& lock : locks_) {
      VXS_TRY(retry_for(request_.timeout, [&] { return release(lock.first, lock.second); }));
      if (!request_.on_released) continue;
      for (const Holder& holder : lock.second) request_.on_released(lock.first, holder);
    }
    VXS_TRY(add_to_list());
    if (waiting_epoch_.empty()) return false;
    VXS_TRY(retry_for(request_.timeout, [this] { return declare_dead(); }));
    return true;
  }

 private:
  /// Determines the scope of the release.
  Result<void> select() {
    VXS_TRY(check_one_cluster(etcd_));
    const LockView own = VXS_TRY(HostLocks(etcd_, caller_).checked_view());
    const LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
    const LockTable table = VXS_TRY(read_lock_table(etcd_));
    first_view_ = view;
    for (const auto& [disk, holders] : table) {
      if (!request_.disk.empty() && disk != request_.disk) continue;
      if (!holders && disk == request_.disk) return tl::unexpected(malformed_lock(disk));
      for (const Holder& holder : holders.value_or(Holders{})) {
        if (holder.host != request_.host) continue;
        locks_[disk].push_back(holder);
        if (!holder.is_saved()) writing_boots_.insert(holder.boot_id);
      }
    }
    if (request_.disk.empty() &&
        own.epoch.awaited(own.observation.members).contains(request_.host)) {
      waiting_epoch_ = own.epoch.id;
    }
    if (locks_.empty() && waiting_epoch_.empty()) {
      return not_found(fmt::format("{} holds no {}", request_.host,
                                   request_.disk.empty() ? "locks" : "lock on that disk"),
                       "'vxs pool locks' lists the hosts and the disks");
    }
    const auto is_writing = [this](const LockReport& report) {
      return writing_boots_.contains(report.boot_id);
    };
    needs_dead_host_ = request_.disk.empty() || request_.fence || view.reports.empty() ||
                       std::ranges::any_of(view.reports, is_writing);
    return {};
  }

  Result<void> await_silence() {
    for (HeartbeatWatch watch;; std::this_thread::sleep_for(interval_ / 4)) {
      const std::int64_t revision = VXS_TRY(retry_for(request_.timeout, [&] {
        auto latest = read_heartbeats();
        if (!latest) watch = {};
        return latest;
      }));
      const auto verdict = watch.observe(revision, interval_);
      if (verdict == HeartbeatWatch::Verdict::kSilent) return {};
      if (verdict == HeartbeatWatch::Verdict::kAlive) {
        return rejected(
            "it is sending heartbeats, so its VMs may be running",
            waiting_epoch_.empty()
                ? "check the host's name; shut down the VMs there, or power the host off"
                : "let it report its locks: repeat 'vxs pool add NAME ADDRESS' and 'vxs pool join' "
                  "for it");
      }
    }
  }

  /// Returns the revision of the latest heartbeat that would forbid the release.
  Result<std::int64_t> read_heartbeats() {
    const Transaction probe{.puts = {{kWriteProbeKey, caller_.host}}};
    VXS_TRY(commit_or_fail(etcd_, probe));
    const LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
    silent_until_ = view.observation.revision;
    std::int64_t latest = 0;
    if (needs_dead_host_ && request_.other_heartbeats)
      latest = VXS_TRY(request_.other_heartbeats());
    if (!view.reports.empty())
      interval_ = std::ranges::max(view.reports, {}, &LockReport::interval).interval;
    for (const LockReport& report : view.reports) {
      if (needs_dead_host_ || writing_boots_.contains(report.boot_id))
        latest = std::max(latest, report.revision);
    }
    return latest;
  }

  /// Removes `selected` from a lock, unless a boot that writes to it has sent another heartbeat.
  Result<void> release(const std::string& disk, const Holders& selected) {
    const LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
    std::vector<Guard> guards;
    for (const Holder& holder : selected) {
      if (holder.is_saved()) continue;
      const LockReport* const found = view.find_report(holder.boot_id);
      const LockReport report = found != nullptr ? *found : LockReport{holder.host, holder.boot_id};
      if (report.revision > silent_until_) {
        return rejected("it has resumed its heartbeats",
                        "check that the host is powered off, and repeat this command");
      }
      guards.push_back({report.key(), report.revision});
    }
    return update_lock(etcd_, disk, std::move(guards), [&](Holders& holders) -> Result<void> {
      std::erase_if(holders, [&selected](const Holder& holder) {
        return std::ranges::count(selected, holder.id, &Holder::id) > 0;
      });
      return {};
    });
  }

  /// Makes the release outlast a restore of etcd. The caller may be the only survivor.
  Result<void> add_to_list() {
    const LocalLocks updated = VXS_TRY(update_local_locks(caller_, [&](LocalLocks& local) {
      for (const auto& [disk, holders] : locks_) {
        for (const Holder& holder : holders) {
          std::erase_if(local.locks, [&holder](const LocalLock& lock) {
            return lock.is_saved() && lock.holder.id == holder.id;
          });
        }
      }
      const ReleaseList known = merge_releases(first_view_.releases, local.releases);
      local.releases.insert(
          {.number = known.empty() ? 1 : known.rbegin()->number + 1,
           .epoch_id = first_view_.epoch.id,
           .host = request_.host,
           .disk = request_.disk.empty() ? ForcedRelease::kAllDisks : request_.disk});
    }));
    return retry_for(request_.timeout, [&]() -> Result<void> {
      LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
      return publish_releases(etcd_, view, updated.releases);
    });
  }

  Result<void> declare_dead() {
    LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
    if (view.epoch.id != waiting_epoch_)
      return rejected("etcd was restored in the meantime", "repeat this command");
    Epoch epoch = view.epoch;
    epoch.account_for(request_.host, view.observation.members);
    return write_epoch(etcd_, view, epoch);
  }

  Etcd& etcd_;
  const Machine& caller_;
  const ReleaseRequest& request_;
  std::map<std::string, Holders> locks_;  ///< the holders to remove, by disk
  std::set<std::string> writing_boots_;   ///< the boots of those that are not saved
  std::string waiting_epoch_;             ///< the ID of the epoch, if it waits for the host
  bool needs_dead_host_ = true;           ///< otherwise only `writing_boots_` must be silent
  LockView first_view_;                   ///< as select() has read it
  std::chrono::milliseconds interval_ = kLockHeartbeatInterval;
  std::int64_t silent_until_ = 0;  ///< etcd's revision at the end of await_silence()
};

}  // namespace

Result<bool> release_host(Etcd& etcd, const Machine& caller, const ReleaseRequest& request) {
  return HostRelease(etcd, caller, request).run();
}

}  // namespace vxs::replication
