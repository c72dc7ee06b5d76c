// Takes and releases disk locks on behalf of one host. README.md explains why these operations are
// safe to interrupt and to run concurrently.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "replication/locks/local_locks.hh"
#include "replication/locks/lock_store.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// A request to write to a disk.
struct Attachment {
  std::string disk;    ///< the result of identify_disk()
  std::string device;  ///< identifies the backend on this host; one word without commas
  /// The guest, also if the device belongs to its stub domain. 0 for a boot loader in dom0.
  std::uint32_t domid = 0;
  std::string uuid;                   ///< of the VM; one word
  std::string vm;                     ///< the VM's name; any bytes
  bool is_receiver = false;           ///< the toolstack is receiving the VM in a migration
  bool override_unavailable = false;  ///< proceed without the lock if the store is unavailable
};

class HostLocks {
 public:
  /// `own_boots` is the result of recorded_boots(). `run_dir` is the HA store's run directory on
  /// this host.
  HostLocks(std::string host, std::string boot_id, std::set<std::string> own_boots,
            std::string run_dir)
      : host_(std::move(host)),
        boot_id_(std::move(boot_id)),
        run_dir_(std::move(run_dir)),
        own_boots_(std::move(own_boots)) {}

  /// Returns a client of this host's socket whose deadline is `timeout` from now.
  [[nodiscard]] LockStore store(std::chrono::milliseconds timeout) const;

  /// Takes the lock. The device may write to the disk only if this succeeds. Returns kLocked, or
  /// kUnlocked if the override was used. A lock that this host has kept for the VM, or already
  /// holds for the same domain, is reused without contacting the store.
  ///
  /// Errors: kRejected with a message such as "in use by web1 on host-a since 11:40", and the
  /// errors of LockStore::update().
  [[nodiscard]] Result<LocalLock::State> attach(const Attachment& attachment,
                                                std::chrono::milliseconds timeout) const;

  /// Records that `device` no longer writes to its disk, and releases the lock if no other device
  /// needs it. Does nothing for an unknown device. If `keep` is not zero, the lock is kept that
  /// long for the VM's next domain. If the store is unavailable, returns kIo and leaves the release
  /// to sync().
  [[nodiscard]] Result<void> detach(const std::string& device, std::chrono::milliseconds keep,
                                    std::chrono::milliseconds timeout) const;

  /// Releases this host's obsolete locks, including those from earlier boots, and takes the missing
  /// locks of disks that are in use. Returns one error for each disk for which this failed.
  [[nodiscard]] Result<std::vector<Error>> sync(std::chrono::milliseconds timeout) const;

 private:
  Result<LocalLocks> update_local(const std::function<void(LocalLocks&)>& change = {}) const;
  /// REQUIRES: `local` was loaded after `holder` was read from the store.
  [[nodiscard]] bool is_obsolete(const Holder& holder, LocalLocks& local) const;
  /// Removes this host's obsolete holders of `disk`. Unless `id` is empty, also adds the holder of
  /// that local lock, provided that the local lock still exists.
  Result<void> publish(const LockStore& store, const std::string& disk, const std::string& id = {},
                       bool is_receiver = false) const;

  std::string host_, boot_id_, run_dir_;
  std::set<std::string> own_boots_;
};

/// Calls `fence`, and if that succeeds, releases the locks that `host` held before the call. Locks
/// that any host has taken since then remain. Returns the identities of the disks. `timeout`
/// applies separately before and after `fence`. Fails with kNotFound, without calling `fence`, if
/// `host` holds no locks.
[[nodiscard]] Result<std::vector<std::string>> release_host(
    const HostLocks& own, const std::string& host, const std::function<Result<void>()>& fence,
    std::chrono::milliseconds timeout);

/// Formats Holder::since in local time, as "11:40" for today and otherwise as "2026-12-19 11:40".
[[nodiscard]] std::string format_lock_time(std::int64_t since);

}  // namespace vxs::replication
