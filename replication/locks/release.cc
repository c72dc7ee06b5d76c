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

/// The steps of release_hosts() for one host, in order.
class HostRelease {
 public:
  HostRelease(Etcd& etcd, const Machine& caller, const ReleaseRequest& request)
      : etcd_(etcd), caller_(caller), request_(request) {}

  /// `is_awaited` is set if the release is to end a generation's wait for the host.
  Result<void> prepare(bool is_awaited) {
    is_awaited_ = is_awaited;
    VXS_TRY(retry_for(request_.timeout, [this] { return select(); }));
    if (needs_silence() && request_.host == caller_.host &&
        (needs_dead_host_ || writing_boots_.contains(caller_.boot_id))) {
      return rejected("it is this host",
                      "shut down the VM, or release the lock of a saved VM with --disk");
    }
    return {};
  }

  /// Returns the time to wait before the next call, or zero once the host counts as silent.
  Result<std::chrono::microseconds> poll_silence() {
    if (!needs_silence()) return {};
    const std::int64_t revision = VXS_TRY(retry_for(request_.timeout, [this] {
      auto latest = read_heartbeats();
      if (!latest) watch_ = {};
      return latest;
    }));
    const auto verdict = watch_.observe(revision, interval_);
    if (verdict == HeartbeatWatch::Verdict::kSilent) return {};
    if (verdict == HeartbeatWatch::Verdict::kUndecided)
      return std::chrono::microseconds(interval_) / 4;
    return rejected(request_.host + " is sending heartbeats, so its VMs may be running",
                    is_awaited_
                        ? "let it report its locks: " + rejoin_advice(first_view_, {request_.host})
                        : "check the host's name; shut down the VMs there, or power the host off");
  }

  [[nodiscard]] Result<void> fence() const {
    if (!needs_silence()) return {};
    if (request_.fence) return request_.fence();
    if (needs_dead_host_ && request_.check_is_off) return request_.check_is_off();
    return {};
  }

  Result<void> release_locks() {
    for (const auto& lock : locks_) {
      VXS_TRY(retry_for(request_.timeout, [&] { return release(lock.first, lock.second); }));
      if (!request_.on_released) continue;
      for (const Holder& holder : lock.second) request_.on_released(lock.first, holder);
    }
    if (request_.on_kept) {
      for (const auto& [disk, holder] : kept_) request_.on_kept(disk, holder);
    }
    return add_to_list();
  }

 private:
  [[nodiscard]] bool needs_silence() const {
    return request_.disk.empty() || !writing_boots_.empty();
  }

  /// Determines the scope of the release.
  Result<void> select() {
    const LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
    const LockTable table = VXS_TRY(read_lock_table(etcd_));
    first_view_ = view;
    for (const auto& [disk, holders] : table) {
      if (!request_.disk.empty() && disk != request_.disk) continue;
      if (!holders && disk == request_.disk) return tl::unexpected(malformed_lock(disk));
      for (const Holder& holder : holders.value_or(Holders{})) {
        if (holder.host != request_.host) continue;
        if (holder.is_saved() && request_.disk.empty() && !is_awaited_) {
          kept_.emplace(disk, holder);
          continue;
        }
        locks_[disk].push_back(holder);
        if (!holder.is_saved()) writing_boots_.insert(holder.boot_id);
      }
    }
    if (locks_.empty() && kept_.empty() && !is_awaited_) {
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
    Transaction guarded;
    for (const Holder& holder : selected) {
      if (holder.is_saved()) continue;
      const LockReport* const found = view.find_report(holder.boot_id);
      const LockReport report = found != nullptr ? *found : LockReport{holder.host, holder.boot_id};
      if (report.revision > silent_until_) {
        return rejected("it has resumed its heartbeats",
                        "check that the host is powered off, and repeat this command");
      }
      guarded.guards.push_back({report.key(), report.revision});
    }
    return update_lock(etcd_, disk, std::move(guarded), [&](Holders& holders) -> Result<void> {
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
           .generation_id = first_view_.generation.id,
           .host = request_.host,
           .disk = request_.disk.empty() ? ForcedRelease::kAllDisks : request_.disk});
    }));
    return retry_for(request_.timeout, [&]() -> Result<void> {
      LockView view = VXS_TRY(read_lock_view(etcd_, request_.host));
      return publish_releases(etcd_, view, updated.releases);
    });
  }

  Etcd& etcd_;
  const Machine& caller_;
  const ReleaseRequest& request_;
  std::map<std::string, Holders> locks_;  ///< the holders to remove, by disk
  std::set<std::string> writing_boots_;   ///< the boots of those that are not saved
  std::map<std::string, Holder> kept_;    ///< the saved holders that remain, by disk
  bool is_awaited_ = false;
  HeartbeatWatch watch_;
  bool needs_dead_host_ = true;  ///< otherwise only `writing_boots_` must be silent
  LockView first_view_;          ///< as select() has read it
  std::chrono::milliseconds interval_ = kLockHeartbeatInterval;
  std::int64_t silent_until_ = 0;  ///< etcd's revision at the last poll_silence()
};

/// Returns the machines that `requests` declare dead in a blocked generation: all or none.
Result<std::set<std::string>> select_awaited(const LockView& view, const Machine& caller,
                                             const std::vector<ReleaseRequest>& requests) {
  std::set<std::string> missing = view.generation.awaited(view.observation.members), named;
  missing.erase(caller.host);
  bool uses_fence = false;
  for (const ReleaseRequest& request : requests) {
    if (!request.disk.empty() || !missing.contains(request.host)) continue;
    named.insert(request.host);
    if (request.fence) uses_fence = true;
  }
  if (named.empty() || (named == missing && !uses_fence)) return named;
  return rejected(
      fmt::format("{}, so all missing machines must be off at the same time, which a fence "
                  "command does not ensure",
                  view.generation.blocked_by),
      fmt::format("if they are running, {}. {}", rejoin_advice(view, missing),
                  release_advice(missing)));
}

Result<void> await_silence(std::vector<HostRelease>& releases) {
  for (;;) {
    std::chrono::microseconds pause{};
    for (HostRelease& release : releases) {
      const auto wanted = VXS_TRY(release.poll_silence());
      pause = std::max(pause, wanted);
    }
    if (pause.count() == 0) return {};
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

Result<std::set<std::string>> release_hosts(Etcd& etcd, const Machine& caller,
                                            const std::vector<ReleaseRequest>& requests) {
  const auto timeout = requests.front().timeout;
  const auto read_view = [&] { return HostLocks(etcd, caller).checked_view(); };
  const LockView first = VXS_TRY(retry_for(timeout, read_view));
  std::set<std::string> awaited = VXS_TRY(select_awaited(first, caller, requests));
  std::vector<HostRelease> releases;
  for (const ReleaseRequest& request : requests)
    VXS_TRY(releases.emplace_back(etcd, caller, request).prepare(awaited.contains(request.host)));
  VXS_TRY(await_silence(releases));
  VXS_TRY(retry_for(timeout, read_view));  // silence in another cluster proves nothing
  for (const HostRelease& release : releases) VXS_TRY(release.fence());
  for (HostRelease& release : releases) VXS_TRY(release.release_locks());
  if (awaited.empty()) return awaited;
  VXS_TRY(retry_for(timeout, [&]() -> Result<void> {
    LockView view = VXS_TRY(read_view());
    LockGeneration generation = view.generation;
    if (generation.id != first.generation.id)
      return rejected("etcd was restored in the meantime", "repeat this command");
    VXS_TRY(select_awaited(view, caller, requests));
    for (const std::string& host : awaited) generation.account_for(host, view.observation.members);
    return write_generation(etcd, view, generation);
  }));
  return awaited;
}

}  // namespace vxs::replication
