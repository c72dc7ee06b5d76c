#include "replication/locks/host_locks.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <set>
#include <tuple>
#include <utility>

#include "protocol/escape.hh"
#include "replication/locks/confirmation.hh"
#include "replication/pool/members.hh"
#include "store/base/error_text.hh"

namespace vxs::replication {
namespace {

/// A scan reads every lock in the pool, so an idle host makes one only after this many intervals.
constexpr int kIntervalsPerScan = 15;

bool has_holder(const Holders& holders, const std::string& id) {
  return std::ranges::find(holders, id, &Holder::id) != holders.end();
}

/// Returns whether a device of the lock is still open.
bool has_open_device(const LocalLock& lock) {
  return lock.devices.size() > lock.holder.draining.size();
}

bool is_kept(const LocalLock& lock) {
  return lock.kept_until != std::chrono::steady_clock::time_point{};
}

/// Lets `device` write to the disk of `lock`. It replaces the draining devices of that disk, which
/// must not keep a lock for a reboot or a saved image after the disk has been used again.
void take_over_disk(LocalLocks& local, LocalLock& lock, const std::string& device) {
  for (LocalLock& other : local.locks) {
    if (other.disk != lock.disk) continue;
    for (const std::string& closed : std::exchange(other.holder.draining, {}))
      other.devices.erase(closed);
  }
  lock.devices.insert(device);
}

/// Returns whether the request starts a VM on this host. The others come from a boot loader in
/// dom0, the receiver of a migration, or a VM that already runs or reboots here.
bool starts_vm(const LocalLocks& local, const Attachment& attachment) {
  const auto runs_here = [&attachment](const LocalLock& lock) {
    return lock.state == LocalLock::State::kLocked && lock.holder.uuid == attachment.uuid &&
           (is_kept(lock) || (lock.domid == attachment.domid && has_open_device(lock)));
  };
  return attachment.domid != 0 && !attachment.is_receiver &&
         std::ranges::none_of(local.locks, runs_here);
}

/// Applies check_vm_is_unique() to the pending lock `id`, if it starts a VM.
Result<Transaction> check_start(Etcd& etcd, const LocalLocks& local, const Attachment& attachment,
                                const std::string& id) {
  const LocalLock* const lock = local.find(id);
  if (lock == nullptr || !starts_vm(local, attachment)) return Transaction();
  return check_vm_is_unique(etcd, lock->holder, attachment.may_share_name);
}

/// Adds the device to a lock that this host already has for the VM. Returns false if there is none.
bool reuse_lock(LocalLocks& local, const Attachment& attachment) {
  for (LocalLock& lock : local.locks) {
    if (lock.disk != attachment.disk || lock.state != LocalLock::State::kLocked) continue;
    if (lock.holder.is_saved()) continue;
    if (is_kept(lock) && attachment.is_restore) continue;  // the VM has run since it was saved
    if (lock.holder.uuid == attachment.uuid && (is_kept(lock) || lock.domid == attachment.domid)) {
      lock.domid = attachment.domid;
      lock.kept_until = {};
    } else if (!is_kept(lock) || attachment.domid != 0) {
      // pygrub attaches the disk to dom0 between the two domains of a reboot.
      continue;
    }
    take_over_disk(local, lock, attachment.device);
    return true;
  }
  return false;
}

/// Returns the element of `local` for a new request.
LocalLock& add_pending_lock(LocalLocks& local, const Machine& machine,
                            const Attachment& attachment) {
  Holder holder{.host = machine.host,
                .boot_id = machine.boot_id,
                .id = local.id_prefix + random_lock_id(),
                .uuid = attachment.uuid,
                .since = std::time(nullptr),
                .vm = protocol::escaped(attachment.vm).substr(0, kMaxVmNameBytes)};
  local.locks.push_back({.disk = attachment.disk,
                         .domid = attachment.domid,
                         .devices = {attachment.device},
                         .holder = std::move(holder)});
  return local.locks.back();
}

/// Lets a pending lock write to its disk, which invalidates the saved images that depend on it.
/// Returns false if the device has been detached.
bool start_writing(LocalLocks& local, const std::string& id, LocalLock::State state) {
  LocalLock* const lock = local.find(id);
  if (lock == nullptr || lock->devices.empty()) return false;
  lock->state = state;
  take_over_disk(local, *lock, std::string(*lock->devices.begin()));
  std::erase_if(local.locks, [disk = lock->disk](const LocalLock& other) {
    return other.disk == disk && other.is_saved();
  });
  return true;
}

/// Checks an override against the local record, which is the only evidence without etcd.
Result<void> check_override(const LocalLocks& local, const Attachment& attachment) {
  const auto is_saved_here = [&attachment](const LocalLock& lock) {
    return lock.disk == attachment.disk && lock.holder.uuid == attachment.uuid && lock.is_saved() &&
           lock.state == LocalLock::State::kLocked;
  };
  if (!attachment.is_restore || std::ranges::any_of(local.locks, is_saved_here)) return {};
  return rejected(
      "this host has no record of saving the VM",
      "if the disk has not changed since the image was saved, set VXS_RESTORE_UNCHECKED=1 for xl");
}

/// Keeps the later observation, because several processes may finish out of order.
void remember_observation(LocalLocks& local, const Observation& seen) {
  const Observation& last = local.last_seen;
  if (std::tie(seen.generation_number, seen.revision) >
      std::tie(last.generation_number, last.revision)) {
    local.last_seen = seen;
  }
}

bool is_from_earlier_boot(const Holder& holder, const Machine& machine, const LocalLocks& local) {
  return holder.host == machine.host && holder.boot_id != machine.boot_id &&
         local.boots.contains(holder.boot_id) && !holder.is_saved();
}

bool must_report(const Machine& machine, const LockView& view) {
  return !view.generation.is_open() &&
         view.generation.awaited(view.observation.members).contains(machine.host);
}

/// Marks this machine's saved holders and removes its obsolete ones. Without `view`, the holders of
/// earlier boots remain. REQUIRES: `local` was loaded after `holders` was read.
void tidy_holders(Holders& holders, const Machine& machine, const LocalLocks& local,
                  const LockView* view) {
  const bool is_contested = has_two_writers(holders);
  std::erase_if(holders, [&](const Holder& holder) {
    // The other writer invalidates a saved image.
    if (const LocalLock* const lock = local.find(holder.id))
      return lock->is_saved() && is_contested;
    // A backup may contain a saved lock that has since been used or released.
    if (holder.is_saved() && holder.host == machine.host && view != nullptr &&
        must_report(machine, *view)) {
      return true;
    }
    if (holder.boot_id == machine.boot_id) return holder.id.starts_with(local.id_prefix);
    return is_from_earlier_boot(holder, machine, local) && view != nullptr &&
           view->find_report(holder.boot_id) == nullptr;
  });
  for (Holder& holder : holders) {
    const LocalLock* const lock = local.find(holder.id);
    if (lock == nullptr) continue;
    if (lock->is_saved()) holder.state = Holder::State::kSaved;
    holder.draining = lock->holder.draining;
  }
  complete_migrations(holders);
}

/// Removes the saved holder that `claim` restores.
Result<void> consume_saved_holder(Holders& holders, const Holder& claim) {
  const auto count = std::erase_if(holders, [&claim](const Holder& holder) {
    return holder.is_saved() && holder.host == claim.host && holder.uuid == claim.uuid;
  });
  // A conflict is the more useful error, and the caller reports it.
  if (count > 0 || find_conflict(holders, claim) != nullptr) return {};
  for (const Holder& holder : holders) {
    if (!holder.draining.empty())
      return rejected(describe_holder(holder), "repeat this command when they have completed");
  }
  return rejected(
      "it is not reserved for this saved VM, so it may have changed since the image was saved",
      "start the VM with 'xl create', or set VXS_RESTORE_UNCHECKED=1 for xl if the disk is "
      "unchanged");
}

tl::unexpected<Error> conflict_error(const std::string& disk, const Holders& holders,
                                     const Holder& conflict) {
  std::string text = describe_holder(conflict);
  for (const Holder& other : holders) {
    if (other.state == Holder::State::kIncoming && other != conflict)
      text += ", and " + describe_holder(other);
  }
  if (!conflict.is_saved() && conflict.draining.empty() && holders.size() > 1)
    return rejected(text);
  return rejected(text, holder_advice(disk, conflict));
}

/// Refuses an override if etcd lists another holder, even if etcd cannot grant locks.
Result<void> check_listed_holders(Etcd& etcd, const Machine& machine, const Attachment& attachment,
                                  const std::string& id) {
  return update_lock(etcd, attachment.disk, {}, [&](const Holders& listed) -> Result<void> {
    const LocalLocks local = VXS_TRY(update_local_locks(machine));
    const LocalLock* const lock = local.find(id);
    if (lock == nullptr || has_holder(listed, id)) return {};
    Holders holders = listed;
    const LockView without_earlier_boots{};
    tidy_holders(holders, machine, local, &without_earlier_boots);
    Holder claim = lock->holder;
    if (attachment.is_receiver) claim.state = Holder::State::kIncoming;
    // A restored etcd may lack the saved holder.
    if (attachment.is_restore) (void)consume_saved_holder(holders, claim);
    const Holder* const other = find_conflict(holders, claim);
    if (other != nullptr) return conflict_error(attachment.disk, holders, *other);
    VXS_TRY(check_start(etcd, local, attachment, id));
    return {};
  });
}

std::string describe_two_writers(const std::string& disk, const Holders& holders) {
  std::vector<std::string> writers;
  for (const Holder& holder : holders) writers.push_back(describe_holder(holder));
  return hinted(fmt::format("disk {} has several writers: {}", disk, fmt::join(writers, ", and ")),
                "destroy all but one of the VMs at once");
}

/// Returns the disks whose locks differ from the local record, or need attention.
std::set<std::string> disks_to_sync(const LockTable& table, const Machine& machine,
                                    const LocalLocks& local, const LockView& view) {
  std::set<std::string> disks;
  for (const auto& [disk, holders] : table) {
    if (!holders) continue;
    Holders tidied = *holders;
    tidy_holders(tidied, machine, local, &view);
    if (tidied != *holders) disks.insert(disk);
  }
  for (const LocalLock& lock : local.locks) {
    if (!lock.is_in_use() && !lock.is_saved()) continue;
    const auto entry = table.find(lock.disk);
    const Holders holders = entry == table.end() ? Holders{} : entry->second.value_or(Holders{});
    if (!has_holder(holders, lock.holder.id) || has_two_writers(holders) ||
        lock.state == LocalLock::State::kUnlocked) {
      disks.insert(lock.disk);
    }
  }
  return disks;
}

}  // namespace

Result<LocalLock::State> HostLocks::attach(const Attachment& attachment,
                                           std::chrono::milliseconds timeout) {
  std::string id;
  VXS_TRY(update_local_locks(machine_, [&](LocalLocks& local) {
    if (!reuse_lock(local, attachment))
      id = add_pending_lock(local, machine_, attachment).holder.id;
  }));
  if (id.empty()) return LocalLock::State::kLocked;
  Result<void> outcome = retry_for(timeout, [&] { return try_grant(attachment, id); });
  if (outcome) return LocalLock::State::kLocked;

  const bool is_unavailable = outcome.error().kind == Error::Kind::kIo;
  VXS_TRY(update_local_locks(machine_, [&](LocalLocks& local) {
    if (is_unavailable && attachment.override_unavailable) {
      outcome = check_override(local, attachment);
      if (outcome && start_writing(local, id, LocalLock::State::kUnlocked)) return;
      if (outcome) outcome = rejected("the device was detached in the meantime");
    }
    if (LocalLock* const lock = local.find(id)) {
      lock->devices.clear();
      // The new holder may have replaced the saved one in etcd.
      if (attachment.is_restore && (is_unavailable || outcome.error().code == EEXIST))
        lock->holder.state = Holder::State::kSaved;
    }
  }));
  VXS_TRY(outcome);
  return LocalLock::State::kUnlocked;
}

Result<void> HostLocks::try_grant(const Attachment& attachment, const std::string& id) {
  if (attachment.override_unavailable)
    VXS_TRY(check_listed_holders(etcd_, machine_, attachment, id));
  const LockView view = VXS_TRY(check_ready());
  const auto check_vm = [&]() -> Result<Transaction> {
    const LocalLocks local = VXS_TRY(update_local_locks(machine_));
    return check_start(etcd_, local, attachment, id);
  };
  const Result<Transaction> unique = check_vm();
  const auto add_claim = [&](Holders& holders) -> Result<void> {
    const LocalLocks local = VXS_TRY(update_local_locks(machine_));
    tidy_holders(holders, machine_, local, &view);
    const LocalLock* const lock = local.find(id);
    if (lock == nullptr || has_holder(holders, id)) return {};
    Holder claim = lock->holder;
    if (attachment.is_receiver) claim.state = Holder::State::kIncoming;
    if (attachment.is_restore) VXS_TRY(consume_saved_holder(holders, claim));
    if (const Holder* const other = find_conflict(holders, claim)) {
      if (is_from_earlier_boot(*other, machine_, local)) {
        return io_error("this host is still confirming that its previous boot has ended");
      }
      return conflict_error(attachment.disk, holders, *other);
    }
    // A conflict on the disk itself is the more useful error.
    if (!unique) return tl::unexpected(unique.error());
    holders.push_back(std::move(claim));
    return {};
  };
  Transaction grant = unique.value_or(Transaction());
  grant.guards.push_back(view.generation_guard);
  VXS_TRY(update_lock(etcd_, attachment.disk, std::move(grant), add_claim));
  // Overrides, and hosts that run 0.6.0, add holders without failing those guards.
  VXS_TRY(check_vm());

  // The commit may have reached another cluster than the first check did. Also, a sync does not
  // report a pending lock, so the grant is void once this host has started to report to a new
  // generation.
  const LockView after = VXS_TRY(checked_view());
  Result<void> outcome;
  VXS_TRY(update_local_locks(machine_, [&](LocalLocks& local) {
    if (after.generation.id != view.generation.id || local.generation_id != view.generation.id) {
      outcome = io_error("etcd was restored during the request");
    } else if (start_writing(local, id, LocalLock::State::kLocked)) {
      remember_observation(local, after.observation);
    } else {
      outcome = rejected("the device was detached in the meantime");
    }
  }));
  return outcome;
}

Result<std::optional<std::string>> HostLocks::begin_drain(const std::string& device) {
  std::optional<std::string> disk;
  const auto mark = [&](LocalLocks& local) {
    for (LocalLock& lock : local.locks) {
      if (!lock.is_in_use() || !lock.devices.contains(device)) continue;
      lock.holder.draining.insert(device);
      // The counters include the writes of the other device, which will wait for both.
      const auto keeps_disk = [&lock](const LocalLock& other) {
        return other.disk == lock.disk && other.state == LocalLock::State::kLocked &&
               has_open_device(other);
      };
      if (std::ranges::none_of(local.locks, keeps_disk)) disk = lock.disk;
    }
  };
  VXS_TRY(update_local_locks(machine_, mark, LockUpdate::kDetach));
  return disk;
}

bool HostLocks::is_draining(const std::string& device) const {
  const auto local = read_local_locks(machine_.run_dir);
  return !local || std::ranges::any_of(local->locks, [&device](const LocalLock& lock) {
    return lock.holder.draining.contains(device);
  });
}

Result<void> HostLocks::detach(const Detachment& detachment, std::chrono::milliseconds timeout) {
  std::map<std::string, std::string> disks;  // by holder ID
  const auto remove_device = [&](LocalLocks& local) {
    for (LocalLock& lock : local.locks) {
      if (lock.holder.draining.erase(detachment.device) == 0 && detachment.has_drained) continue;
      if (lock.devices.erase(detachment.device) == 0) continue;
      disks[lock.holder.id] = lock.disk;
      if (detachment.is_saved) {
        lock.holder.state = Holder::State::kSaved;
      } else if (detachment.keep.count() > 0 && lock.state == LocalLock::State::kLocked) {
        lock.kept_until = std::chrono::steady_clock::now() + detachment.keep;
      }
    }
  };
  const LocalLocks updated =
      VXS_TRY(update_local_locks(machine_, remove_device, LockUpdate::kDetach));
  const auto tidy = [this](Holders& holders) -> Result<void> {
    const LocalLocks local = VXS_TRY(update_local_locks(machine_));
    tidy_holders(holders, machine_, local, nullptr);
    return {};
  };
  return retry_for(timeout, [&]() -> Result<void> {
    for (const auto& [id, disk] : disks) {
      const LocalLock* const lock = updated.find(id);
      if (lock == nullptr || lock->is_saved()) VXS_TRY(update_lock(etcd_, disk, {}, tidy));
    }
    return {};
  });
}

Result<LockView> HostLocks::checked_view() {
  LocalLocks local = VXS_TRY(update_local_locks(machine_));
  Result<LockView> view = read_lock_view(etcd_, machine_.host);
  if (!view) {
    watches_.clear();
    return view;
  }
  if (view->has_witness(machine_.host))
    return rejected("this machine is a witness", "run this command on one of the pool's hosts");
  // A generation would not wait for this host's locks.
  if (!view->observation.members.contains(machine_.host))
    return rejected(not_a_member(machine_.host));
  VXS_TRY(check_confirmed(etcd_, machine_, view->observation.cluster.id));
  if (has_rejoined(view->generation, view->observation, local.last_seen, view->added_at)) {
    VXS_TRY(update_local_locks(machine_, [&local](LocalLocks& record) {
      if (record.last_seen == local.last_seen) record.last_seen = {};
    }));
    local.last_seen = {};
    scan_.reset();
  }
  LockGeneration generation =
      check_generation(view->generation, view->observation, local.last_seen);
  // A witness has no locks to report, so it only needs to join.
  std::erase_if(generation.lost_hosts, [&view](const std::string& name) {
    return view->has_witness(name) && view->has_voter(name);
  });
  VXS_TRY(write_generation(etcd_, *view, generation));
  return view;
}

Result<LockView> HostLocks::check_ready() {
  LockView view = VXS_TRY(checked_view());
  const LocalLocks local = VXS_TRY(update_local_locks(machine_));
  const bool is_only_boot =
      view.reports.size() == 1 && view.reports.front().boot_id == machine_.boot_id;
  if (!view.generation.is_open() || local.generation_id != view.generation.id || !is_only_boot ||
      local.releases != view.releases) {
    // The host's service normally does this, but a start must not depend on it.
    VXS_TRY(sync({}));
    view = VXS_TRY(checked_view());
    // Another host may have brought back a release, and opened the generation, since that sync.
    if (view.generation.is_open() && local.releases != view.releases) VXS_TRY(sync({}));
  }
  if (!view.generation.is_open()) return tl::unexpected(blocked_error(view.generation, view));
  return view;
}

Result<LockSyncResult> HostLocks::sync(std::chrono::milliseconds timeout) {
  return retry_for(timeout, [this]() -> Result<LockSyncResult> {
    Result<LockSyncResult> result = try_sync();
    if (result) return result;
    scan_.reset();
    if (result.error().code != EAGAIN) watches_.clear();
    if (result.error().kind == Error::Kind::kDamaged) {
      // The host cannot report its locks, but its VMs are still running.
      VXS_TRY(send_heartbeat_only(result.error().text()));
    } else if (result.error().code == EBUSY) {
      VXS_TRY(send_heartbeat_only(result.error().message));
    }
    return result;
  });
}

Result<void> HostLocks::send_heartbeat_only(const std::string& problem) {
  LockView view = VXS_TRY(read_lock_view(etcd_, machine_.host));
  if (!view.observation.members.contains(machine_.host) && !view.has_witness(machine_.host))
    return rejected(not_a_member(machine_.host));
  return send_heartbeat(view, problem, false);
}

Result<LockSyncResult> HostLocks::sync_witness() {
  LockView view = VXS_TRY(read_lock_view(etcd_, machine_.host));
  const Result<void> confirmed = check_confirmed(etcd_, machine_, view.observation.cluster.id);
  VXS_TRY(send_heartbeat(view, "", confirmed.has_value()));
  VXS_TRY(confirmed);
  return LockSyncResult();
}

Result<LockSyncResult> HostLocks::try_sync() {
  LockView view = VXS_TRY(checked_view());
  LockSyncResult result;
  VXS_TRY(watch_other_boots(view, result));
  const LocalLocks local = VXS_TRY(update_local_locks(
      machine_, [&view](LocalLocks& record) { record.generation_id = view.generation.id; }));
  VXS_TRY(publish_releases(etcd_, view, local.releases));
  for (const ForcedRelease& release : view.releases) {
    if (release.host != machine_.host || local.releases.contains(release)) continue;
    scan_.reset();
    // Otherwise, the locks in etcd show the effect of the release.
    if (release.generation_id != view.generation.id || must_report(machine_, view))
      VXS_TRY(repeat_release(release, view));
  }
  if (!scan_ || scan_->generation_id != view.generation.id || scan_->version != local.version ||
      !scan_->problems.empty() ||
      std::chrono::steady_clock::now() - scan_->time >= interval_ * kIntervalsPerScan) {
    scan_ = VXS_TRY(scan(view));
  }
  result.problems.insert(result.problems.end(), scan_->problems.begin(), scan_->problems.end());
  LockGeneration generation = view.generation;
  generation.account_for(machine_.host, view.observation.members);
  VXS_TRY(write_generation(etcd_, view, generation));

  view.observation.sequence = std::max(view.observation.sequence, local.last_seen.sequence) + 1;
  VXS_TRY(send_heartbeat(view, local.warning, true));
  const LocalLocks updated = VXS_TRY(update_local_locks(machine_, [&view](LocalLocks& record) {
    remember_observation(record, view.observation);
    record.releases = merge_releases(record.releases, view.releases);
  }));
  if (!updated.warning.empty()) result.problems.push_back(updated.warning);
  return result;
}

Result<void> HostLocks::watch_other_boots(LockView& view, LockSyncResult& result) {
  const LockReport* const own = view.find_report(machine_.boot_id);
  const std::uint64_t own_sequence = own == nullptr ? 0 : own->sequence;
  for (const LockReport& report : std::vector(view.reports)) {
    if (report.boot_id == machine_.boot_id) continue;
    const auto verdict = watches_[report.boot_id].observe(report.revision, report.interval);
    if (verdict == HeartbeatWatch::Verdict::kAlive) {
      // If that boot is in the local record, this machine's disk is a copy of the other one's.
      VXS_TRY(update_local_locks(
          machine_, [&report](LocalLocks& local) { local.boots.erase(report.boot_id); }));
      result.problems.push_back(
          hinted("another machine is also named " + machine_.host, "shut down one of them"));
    } else if (verdict == HeartbeatWatch::Verdict::kUndecided || own_sequence < report.sequence) {
      result.is_watching = true;
    } else {
      const Transaction removal{.guards = {{report.key(), report.revision}},
                                .deleted_keys = {report.key()}};
      VXS_TRY(commit_or_fail(etcd_, removal));
      view.reports.erase(std::ranges::find(view.reports, report.boot_id, &LockReport::boot_id));
      watches_.erase(report.boot_id);
      scan_.reset();
    }
  }
  return {};
}

Result<void> HostLocks::repeat_release(const ForcedRelease& release, const LockView& view) {
  VXS_TRY(update_local_locks(machine_, [&release](LocalLocks& local) {
    std::erase_if(local.locks, [&release](const LocalLock& lock) {
      return lock.is_saved() && release.covers(lock.disk);
    });
  }));
  const auto is_ended = [this](const Holder& holder) {
    return holder.is_saved() && holder.host == machine_.host;
  };
  const auto remove = [&is_ended](Holders& holders) -> Result<void> {
    std::erase_if(holders, is_ended);
    return {};
  };
  const LockTable table = VXS_TRY(read_lock_table(etcd_));
  for (const auto& [disk, holders] : table) {
    if (holders && release.covers(disk) && std::ranges::any_of(*holders, is_ended))
      VXS_TRY(update_lock(etcd_, disk, {.guards = {view.generation_guard}}, remove));
  }
  return {};
}

Result<HostLocks::Scan> HostLocks::scan(const LockView& view) {
  const LockTable table = VXS_TRY(read_lock_table(etcd_));
  const LocalLocks local = VXS_TRY(update_local_locks(machine_));
  Scan result{view.generation.id, local.version, {}, std::chrono::steady_clock::now()};
  for (const std::string& disk : disks_to_sync(table, machine_, local, view)) {
    if (const auto entry = table.find(disk); entry != table.end() && !entry->second) {
      result.problems.push_back(malformed_lock(disk).text());
      continue;
    }
    const Holders holders = VXS_TRY(sync_disk(disk, view));
    // Until every host has reported, the other holder may be an obsolete one from the backup.
    if (has_two_writers(holders) && view.generation.is_open())
      result.problems.push_back(describe_two_writers(disk, holders));
  }
  if (!view.generation.is_open()) result.generation_id.clear();  // so the next sync scans again
  return result;
}

Result<Holders> HostLocks::sync_disk(const std::string& disk, const LockView& view) {
  // Only a lock that was saved before etcd is read can be judged by its absence there.
  const LocalLocks before = VXS_TRY(update_local_locks(machine_));
  // If etcd has lost none of this host's writes, a missing saved lock was released deliberately.
  // A restore keeps the revisions, so they show whether a removal has deleted its heartbeats.
  const bool was_removed =
      view.observation.sequence == 0 && view.added_at > before.last_seen.revision;
  const bool reinstates_saved =
      view.observation.is_behind(before.last_seen) && !was_removed && must_report(machine_, view);
  Holders result;
  const Transaction guarded{.guards = {view.generation_guard}};
  VXS_TRY(update_lock(etcd_, disk, guarded, [&](Holders& holders) -> Result<void> {
    const LocalLocks local = VXS_TRY(update_local_locks(machine_));
    tidy_holders(holders, machine_, local, &view);
    for (const LocalLock& lock : local.locks) {
      if (lock.disk != disk || has_holder(holders, lock.holder.id)) continue;
      if (lock.is_in_use()) {
        // This is a fact, not a request. It exposes a second writer and invalidates saved images.
        std::erase_if(holders, [](const Holder& holder) { return holder.is_saved(); });
        holders.emplace_back(lock.holder).state = Holder::State::kRunning;
      } else if (reinstates_saved && lock.state == LocalLock::State::kLocked && holders.empty()) {
        holders.push_back(lock.holder);
      }
    }
    result = holders;
    return {};
  }));
  VXS_TRY(update_local_locks(machine_, [&](LocalLocks& local) {
    std::erase_if(local.locks, [&](const LocalLock& lock) {
      // The commit of a failed restore may still replace the saved holder with this one.
      if (lock.state == LocalLock::State::kPending &&
          std::ranges::any_of(result, &Holder::is_saved))
        return false;
      const LocalLock* const earlier = before.find(lock.holder.id);
      return lock.disk == disk && earlier != nullptr && earlier->is_saved() &&
             !has_holder(result, lock.holder.id);
    });
    for (LocalLock& lock : local.locks) {
      if (lock.state == LocalLock::State::kPending || !has_holder(result, lock.holder.id)) continue;
      lock.state =
          has_two_writers(result) ? LocalLock::State::kUnlocked : LocalLock::State::kLocked;
    }
  }));
  return result;
}

Result<void> HostLocks::send_heartbeat(LockView& view, const std::string& error, bool confirms) {
  // A witness holds no locks, so all of its boots share one key.
  const LockReport report{.host = machine_.host,
                          .boot_id = view.has_witness(machine_.host) ? "witness" : machine_.boot_id,
                          .sequence = view.observation.sequence,
                          .interval = interval_,
                          .time = std::time(nullptr),
                          .error = protocol::escaped(error),
                          .is_confirmed = confirms};
  // The second guard keeps a delayed commit from lowering the sequence, as a restore would.
  const LockReport* const previous = view.find_report(report.boot_id);
  const Transaction transaction{
      .guards = {view.generation_guard,
                 {report.key(), previous == nullptr ? 0 : previous->revision}},
      .puts = {{report.key(), report.value()}}};
  view.observation.revision = VXS_TRY(commit_or_fail(etcd_, transaction));
  return {};
}

}  // namespace vxs::replication
