#include "replication/health/lock_checks.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <set>

#include "replication/health/host_checks.hh"

namespace vxs::replication {
namespace {

/// The time that a toolstack normally needs to finish a start or a migration once it has the lock.
constexpr std::int64_t kToolstackSeconds = 10;
constexpr std::int64_t kMaxLockReportAgeSeconds = 30;
constexpr const char* kTwoWritersAdvice =
    "This can corrupt data. Stop all but one of these VMs immediately, then check their "
    "filesystems.";

std::string list_holders(const Holders& holders) {
  std::vector<std::string> names;
  for (const Holder& holder : holders) {
    names.push_back(
        fmt::format("{} on {}{}", holder.vm, holder.host, holder.is_saved() ? " (saved)" : ""));
  }
  return fmt::format("{}", fmt::join(names, " and "));
}

/// Returns no holders if the lock is missing or malformed.
Holders holders_of(const PoolContents& pool, const std::string& disk) {
  const auto lock = pool.locks.table.find(disk);
  return lock == pool.locks.table.end() ? Holders() : lock->second.value_or(Holders());
}

class LockChecks {
 public:
  LockChecks(const PoolContents& pool, const std::vector<PoolStore>& live_hosts,
             ChangeTracker& tracker, client::PoolStatus& status)
      : pool_(pool), live_hosts_(live_hosts), tracker_(tracker), status_(status) {}

  void run() {
    if (pool_.locks.blocked) {
      status_.add(
          "locks-blocked", fmt::format("Disks cannot be locked: {}.", *pool_.locks.blocked),
          "Running VMs are unaffected. The pool's lists of locks and VMs may be incomplete.");
    }
    for (const auto& [disk, holders] : pool_.locks.table) {
      if (holders) {
        check_lock(disk, *holders);
      } else {
        status_.add_failed_check("a disk lock", malformed_lock(disk).text(),
                                 "No VM can take that lock.");
      }
    }
    for (const PoolStore& host : live_hosts_) {
      check_sync(host);
      check_vms(host);
    }
    check_duplicates();
  }

 private:
  /// `message` identifies the condition, so it must not contain an age.
  void add_if_lasting(client::KnownProblem problem, const std::string& message,
                      const std::string& advice) {
    if (tracker_.lasts(message)) status_.add(problem, message, advice);
  }

  void check_lock(const std::string& disk, const Holders& holders) {
    if (has_two_writers(holders)) {
      status_.add("disk-two-writers",
                  fmt::format("{} can write to the same disk, {}.", list_holders(holders), disk),
                  kTwoWritersAdvice);
    }
    for (const Holder& holder : holders) {
      const std::string release = fmt::format("'vxs pool release {} --disk {}'", holder.host, disk);
      const auto host = std::ranges::find(live_hosts_, holder.host, &PoolStore::name);
      const bool is_used_by_other = std::ranges::any_of(holders, [&](const Holder& other) {
        return !other.is_saved() && (other.host != holder.host || other.uuid != holder.uuid);
      });
      if (find_member(pool_.members, holder.host) == nullptr) {
        status_.add("lock-mismatch",
                    fmt::format("Disk {} is locked for {} by {}, which is not a member.", disk,
                                holder.vm, holder.host),
                    fmt::format("If that host is powered off, run {}.", release));
      } else if (holder.is_saved() && is_used_by_other) {
        status_.add(
            "lock-mismatch",
            fmt::format("Disk {} of a saved VM is in use: it is locked by {}.", disk,
                        list_holders(holders)),
            fmt::format("Do not restore the memory image. Delete it, and run {}.", release));
      } else if (holder.is_saved()) {
        status_.add(
            "lock-saved",
            fmt::format("{} is saved on {}, and keeps disk {} locked.", holder.vm, holder.host,
                        disk),
            fmt::format("Restore it there, or delete its memory image and run {}.", release));
      } else if (!holder.draining.empty()) {
        add_if_lasting("lock-mismatch",
                       fmt::format("Disk {} is {}.", disk, describe_holder(holder)),
                       fmt::format("To end the lock, {}.", holder_advice(disk, holder)));
      } else if (host != live_hosts_.end()) {
        check_holder(disk, holder, *host);
      }
    }
  }

  void check_holder(const std::string& disk, const Holder& holder, const PoolStore& host) {
    if (std::abs(host.read_at - holder.since) <= kToolstackSeconds) return;
    if (holder.state == Holder::State::kIncoming) {
      return add_unfinished_migration(host, holder.uuid, holder.vm, "receiver");
    }
    // check_hosts() and check_vms() report these two cases.
    if (!host.error.empty() || !host.xenstore.unreachable_since.empty()) return;
    const auto report = pool_.host_reports.find(host.name);
    if (report != pool_.host_reports.end() && !report->second.lists_vms) {
      return status_.add_failed_check("the locks of " + host.name, "it does not list its VMs",
                                      "Set vms = true in [replication] on that host.");
    }
    const auto vm = std::ranges::find(host.vms, holder.uuid, &VmEntry::uuid);
    if (vm != host.vms.end() && std::ranges::count(vm->disks, disk) != 0) return;
    add_if_lasting(
        "lock-mismatch",
        fmt::format("Disk {} is locked for {} on {}, but that VM {}.", disk, holder.vm, host.name,
                    vm == host.vms.end() ? "is not running there" : "does not have the disk"),
        "Unless the VM is starting or rebooting, its hotplug script has not released the lock. "
        "See 'Troubleshoot disk locks' in /usr/share/doc/vxenstored/how-to/disk-locks.md.");
  }

  void add_unfinished_migration(const PoolStore& host, const std::string& uuid,
                                const std::string& name, const char* role) {
    if (!migrations_.emplace(host.name, uuid).second) return;
    status_.add("migration-unfinished",
                fmt::format("{} on {} is the {} of a migration that has not finished.", name,
                            host.name, role),
                "If the migration was cancelled, run 'xl list' on both hosts, and destroy the "
                "domain that is "
                "paused or suspended. Never let both domains run.");
  }

  void check_sync(const PoolStore& host) {
    if (find_member(pool_.members, host.name) == nullptr) return;
    const LockReport* latest = nullptr;
    for (const LockReport& report : pool_.locks.reports) {
      if (report.host == host.name && (latest == nullptr || report.revision > latest->revision))
        latest = &report;
    }
    if (pool_.locks.reports.empty() && pool_.locks.table.empty()) return;  // locks are not in use
    if (latest == nullptr || std::abs(host.read_at - latest->time) > kMaxLockReportAgeSeconds) {
      add_if_lasting("lock-mismatch", host.name + " is not synchronising its disk locks.",
                     service_log_advice(host.name));
    } else if (!latest->error.empty()) {
      status_.add(
          "lock-mismatch",
          fmt::format("{} has a problem with its disk locks: {}.", host.name, latest->error),
          service_log_advice(host.name));
    }
  }

  void check_vms(const PoolStore& host) {
    if (!host.xenstore.unreachable_since.empty()) {
      return status_.add_failed_check(
          "the VMs of " + host.name,
          "its Xenstore has been unreachable since " + host.xenstore.unreachable_since,
          "Run 'vxs status' on that host.");
    }
    for (const VmEntry& vm : host.vms) {
      const std::string& name = vm.name;
      const std::string label = fmt::format("{} (dom{})", name.empty() ? vm.uuid : name, vm.domid);
      const std::int64_t age = host.read_at - parse_timestamp(vm.since).value_or(0);
      if (name.ends_with("--incoming") && std::abs(age) > kToolstackSeconds) {
        add_unfinished_migration(host, vm.uuid, label, "receiver");
      } else if (name.ends_with("--migratedaway") && tracker_.lasts(host.name + ' ' + label)) {
        add_unfinished_migration(host, vm.uuid, label, "sender");
      }
      for (const std::string& disk : vm.disks) check_writer(host, label, disk);
      for (const std::string& disk : vm.pool_disks) check_has_lock(host, label, disk);
    }
  }

  void check_has_lock(const PoolStore& host, const std::string& vm, const std::string& disk) {
    // While locks are blocked, the table is incomplete and no other host can take the disk.
    if (pool_.locks.blocked || pool_.locks.table.contains(disk)) return;
    add_if_lasting(
        "disk-unlocked",
        fmt::format("{} on {} uses block-pool, but its disk {} has no lock.", vm, host.name, disk),
        "Another host could attach the disk. Shut the VM down and start it again.");
  }

  /// Reports a VM that bypasses a lock, whether or not it uses block-pool.
  void check_writer(const PoolStore& host, const std::string& vm, const std::string& disk) {
    const Holders holders = holders_of(pool_, disk);
    const auto permits = [&](const Holder& holder) {
      return holder.host == host.name && !holder.is_saved();
    };
    if (holders.empty() || std::ranges::any_of(holders, permits)) return;
    add_if_lasting("disk-unlocked",
                   fmt::format("{} on {} can write to disk {}, which is locked by {}.", vm,
                               host.name, disk, list_holders(holders)),
                   "This can corrupt data. Stop that VM, and add script=block-pool to its disk.");
  }

  void check_duplicates() {
    const auto is_reported = [this](const std::string& disk) {
      return has_two_writers(holders_of(pool_, disk));
    };
    for (const DuplicateVm& duplicate : find_duplicate_vms(live_hosts_)) {
      if (duplicate.disks.empty()) {
        status_.add("duplicate-vm", describe_instances(duplicate) + ".", kTwoWritersAdvice);
      } else if (!std::ranges::all_of(duplicate.disks, is_reported)) {
        status_.add("disk-two-writers", describe_instances(duplicate) + ".", kTwoWritersAdvice);
      }
    }
  }

  const PoolContents& pool_;
  const std::vector<PoolStore>& live_hosts_;
  ChangeTracker& tracker_;
  client::PoolStatus& status_;
  std::set<std::pair<std::string, std::string>> migrations_;  ///< the hosts and UUIDs reported
};

}  // namespace

void check_locks(const PoolContents& pool, const std::vector<PoolStore>& live_hosts,
                 ChangeTracker& tracker, client::PoolStatus& status) {
  status.disk_locks = pool.locks.table.size();
  LockChecks(pool, live_hosts, tracker, status).run();
}

void check_own_locks(const PoolSnapshot& snapshot, client::PoolStatus& status) {
  if (!snapshot.own_locks) {
    return status.add_failed_check("this host's disk locks", snapshot.own_locks.error().text(),
                                   "Run 'vxenstored-replicate lock sync' as root.");
  }
  for (const LocalLock& lock : snapshot.own_locks->locks) {
    if (lock.state != LocalLock::State::kUnlocked || !lock.is_in_use()) continue;
    const Holders holders =
        snapshot.contents ? holders_of(*snapshot.contents, lock.disk) : Holders();
    if (std::ranges::count(holders, lock.holder.id, &Holder::id) != 0) continue;
    status.add(
        "disk-unlocked",
        fmt::format("{} on this host can write to disk {} without its lock.", lock.holder.vm,
                    lock.disk),
        "Make sure that no other host uses the disk. The lock is taken when etcd is available.");
  }
}

}  // namespace vxs::replication
